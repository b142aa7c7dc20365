//! Signs and posts one message, by Standard Webhooks 1.0.0: <https://www.standardwebhooks.com>.

use std::time::{Duration, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::hmac;
use serde_json::json;
use smr_client::StreamEvent;
use smr_plan::place::Host;
use smr_text::time::utc;
use ureq::Agent;
use ureq::http::{StatusCode, Uri};

use super::retries::asked_by;
use crate::offer::{system_roots, tls};
use crate::output::Trouble;

/// For the whole of one attempt.
const TIMEOUT: Duration = Duration::from_secs(15);

/// A shorter answer is read, so that the connection serves the next message.
const ANSWER_BYTES_MAX: u64 = 64 << 10;

pub(super) struct Receiver {
    url: Uri,
    secrets: Vec<hmac::Key>,
    agent: Agent,
}

pub(super) enum Rejection {
    Gone,
    /// The reason has no URL, since that may contain a secret.
    Failed {
        why: String,
        retry_after: Duration,
    },
}

impl Receiver {
    pub(super) fn new(url: &str, secrets: &str) -> Result<Receiver, Trouble> {
        let is_http = |url: &Uri| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some();
        let url = url.trim().parse().ok().filter(is_http);
        let url = url.ok_or_else(|| Trouble::new("--to needs a URL that begins with https:// or http://"))?;
        let lines = secrets.lines().map(str::trim).filter(|line| !line.is_empty());
        let secrets =
            lines.map(secret).collect::<Option<Vec<_>>>().filter(|all| !all.is_empty()).ok_or_else(|| {
                Trouble::new("each line of --secret-file has to be `whsec_` and 24 to 64 bytes in Base64")
                    .help("echo whsec_$(openssl rand -base64 32) makes one")
            })?;
        let roots = if url.scheme_str() == Some("https") { system_roots() } else { Vec::new() };
        let config =
            Agent::config_builder().tls_config(tls(&roots)).http_status_as_error(false).max_redirects(0);
        let is_here =
            url.host().and_then(|host| host.parse::<Host>().ok()).is_some_and(|host| host.is_loopback());
        let config = if is_here { config.proxy(None) } else { config };
        Ok(Receiver { url, secrets, agent: config.timeout_global(Some(TIMEOUT)).build().into() })
    }

    pub(super) fn post(&self, id: &str, body: &str) -> Result<(), Rejection> {
        let seconds = smr_node::clock().0 / 1000;
        let request = self.agent.post(&self.url).content_type("application/json").header("webhook-id", id);
        let request = request
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", self.signatures(id, seconds, body));
        let failed = |why, retry_after| Rejection::Failed { why, retry_after };
        let mut response = request
            .send(body)
            .map_err(|error| failed(format!("the receiver does not answer: {error}"), Duration::ZERO))?;
        let _ = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec();
        let now = UNIX_EPOCH + Duration::from_millis(smr_node::clock().0);
        match response.status() {
            status if status.is_success() => Ok(()),
            StatusCode::GONE => Err(Rejection::Gone),
            status => Err(failed(
                format!("the receiver answers {status}"),
                asked_by(status, response.headers(), now),
            )),
        }
    }

    fn signatures(&self, id: &str, seconds: u64, body: &str) -> String {
        let content = format!("{id}.{seconds}.{body}");
        let sign = |secret| format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(secret, content.as_bytes())));
        Vec::from_iter(self.secrets.iter().map(sign)).join(" ")
    }
}

/// `None` for a gap.
pub(super) fn body(stream: &str, StreamEvent { cursor, record }: &StreamEvent) -> Option<String> {
    let (data, time) = (String::from_utf8_lossy(record.value.as_ref()?), utc(record.time).replace(' ', "T"));
    let (kind, ms, number) = (json!(stream), record.time.0 % 1000, cursor.number);
    Some(format!(r#"{{"type":{kind},"timestamp":"{time}.{ms:03}Z","number":{number},"data":{data}}}"#))
}

/// `openssl` wraps a long secret, and a shell joins the lines with spaces.
fn secret(line: &str) -> Option<hmac::Key> {
    let bytes = BASE64_STANDARD.decode(line.strip_prefix("whsec_")?.replace(' ', "")).ok()?;
    (24..=64).contains(&bytes.len()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}
