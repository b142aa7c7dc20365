//! Signs and posts one message, by Standard Webhooks 1.0.0: <https://www.standardwebhooks.com>.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::hmac;
use serde_json::json;
use smr_client::StreamEvent;
use smr_text::time::utc;
use smr_transport::outbound::http::StatusCode;
use smr_transport::outbound::{Guard, Limits, Outbound, Url};

use super::retries::asked_by;

/// For the whole of one attempt. A shorter answer is read, so that the connection serves the next message.
const LIMITS: Limits = Limits { time: Duration::from_secs(15), bytes: 64 << 10 };

const SECRET_PREFIX: &str = "whsec_";

/// A URL that gets signed messages.
pub struct Receiver {
    url: Url,
    secrets: Vec<hmac::Key>,
    outbound: Outbound,
}

/// The sender and the receiver share it.
pub struct Secret(Vec<u8>);

pub(super) enum Rejection {
    Gone,
    /// The reason has no URL, since that may contain a secret.
    Failed {
        why: String,
        retry_after: Duration,
    },
}

impl Receiver {
    /// Each secret signs. The guard judges each connection.
    #[must_use]
    pub fn new(url: Url, secrets: &[Secret], guard: Guard) -> Receiver {
        let secrets = secrets.iter().map(|secret| hmac::Key::new(hmac::HMAC_SHA256, &secret.0)).collect();
        Receiver { url, secrets, outbound: Outbound::new(guard, LIMITS) }
    }

    pub(super) fn post(&self, id: &str, body: &str) -> Result<(), Rejection> {
        let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let (timestamp, signatures) = (seconds.to_string(), self.signatures(id, seconds, body));
        let headers = [
            ("content-type", "application/json"),
            ("webhook-id", id),
            ("webhook-timestamp", &timestamp),
            ("webhook-signature", &signatures),
        ];
        let failed = |why, retry_after| Rejection::Failed { why, retry_after };
        let response = self
            .outbound
            .post(&self.url, &headers, body.as_bytes())
            .map_err(|error| failed(format!("the receiver does not answer: {error}"), Duration::ZERO))?;
        match response.status() {
            status if status.is_success() => Ok(()),
            StatusCode::GONE => Err(Rejection::Gone),
            status => Err(failed(
                format!("the receiver answers {status}"),
                asked_by(status, response.headers(), SystemTime::now()),
            )),
        }
    }

    fn signatures(&self, id: &str, seconds: u64, body: &str) -> String {
        let content = format!("{id}.{seconds}.{body}");
        let sign = |secret| format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(secret, content.as_bytes())));
        Vec::from_iter(self.secrets.iter().map(sign)).join(" ")
    }
}

impl Secret {
    /// The bytes have to be unpredictable.
    #[must_use]
    pub fn new(bytes: [u8; 32]) -> Secret {
        Secret(bytes.into())
    }

    /// `openssl` wraps a long secret, and a shell joins the lines with spaces.
    #[must_use]
    pub fn read(line: &str) -> Option<Secret> {
        let bytes = BASE64_STANDARD.decode(line.strip_prefix(SECRET_PREFIX)?.replace(' ', "")).ok()?;
        (24..=64).contains(&bytes.len()).then_some(Secret(bytes))
    }

    /// As [`Secret::read`] and the libraries of receivers take it.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{SECRET_PREFIX}{}", BASE64_STANDARD.encode(&self.0))
    }
}

/// `None` for a gap.
pub(super) fn body(stream: &str, StreamEvent { cursor, record }: &StreamEvent) -> Option<String> {
    let (data, time) = (String::from_utf8_lossy(record.value.as_ref()?), utc(record.time).replace(' ', "T"));
    let (kind, ms, number) = (json!(stream), record.time.0 % 1000, cursor.number);
    Some(format!(r#"{{"type":{kind},"timestamp":"{time}.{ms:03}Z","number":{number},"data":{data}}}"#))
}
