//! Objects in an S3 bucket. A signed URL permits its request, so no error contains one.

use std::collections::BTreeSet;
use std::time::Duration;

use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action};
use smr_text::untrusted::one_line;
use smr_transport::outbound::{system_roots, tls};
use ureq::http::{Response, StatusCode};
use ureq::{Agent, Body};
use url::Host;

use super::{Access, Objects};
use crate::cipher::OBJECT_BYTES_MAX;
use crate::error::Error;
use crate::names::KEY;

/// How long a signature is valid.
const VALIDITY: Duration = Duration::from_secs(900);

/// For the lookup of the name, and for the connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// For the body of a request or an answer. A pack needs 70 kB/s.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);

/// Before each repetition of a request that may succeed later.
const PAUSES: [Duration; 3] = [Duration::ZERO, Duration::from_millis(200), Duration::from_secs(1)];

pub(super) struct Bucket {
    bucket: rusty_s3::Bucket,
    prefix: String,
    access: Access,
    agent: Agent,
}

struct Answer {
    status: StatusCode,
    body: Vec<u8>,
}

impl Bucket {
    pub(super) fn new(name: &str, prefix: &str, access: &Access) -> Result<Bucket, Error> {
        let access = access.clone().with_variables();
        let bucket = access.bucket(name)?;
        access.credentials()?;
        let config = Agent::config_builder()
            .tls_config(tls(&system_roots()))
            .http_status_as_error(false)
            .max_redirects(0)
            .timeout_resolve(Some(CONNECT_TIMEOUT))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_send_body(Some(BODY_TIMEOUT))
            .timeout_recv_response(Some(ANSWER_TIMEOUT))
            .timeout_recv_body(Some(BODY_TIMEOUT));
        // The proxy of the environment has another loopback.
        let is_loopback = bucket.base_url().host().is_some_and(|host| match host {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(address) => address.is_loopback(),
            Host::Ipv6(address) => address.is_loopback(),
        });
        let agent = if is_loopback { config.proxy(None) } else { config }.build().into();
        Ok(Bucket { bucket, prefix: prefix.to_owned(), access, agent })
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// The body of a successful answer, or `None` if the answer has the `harmless` code.
    fn ask(
        &self,
        harmless: Option<&str>,
        send: impl Fn(Option<&Credentials>) -> Result<Response<Body>, ureq::Error>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let why = match send(Some(&self.access.credentials()?)).and_then(Answer::read) {
                Ok(answer) if answer.status.is_success() => return Ok(Some(answer.body)),
                Ok(answer) if harmless.is_some() && answer.field("Code") == harmless => return Ok(None),
                Ok(answer) if answer.is_transient() => answer.reason(),
                Ok(answer) => {
                    return Err(Error::Refused(self.bucket.base_url().to_string(), answer.reason()));
                }
                Err(error @ ureq::Error::Timeout(_)) => return Err(self.unavailable(&error.to_string())),
                Err(ureq::Error::BadUri(_)) => return Err(self.unavailable("its URL is not valid")),
                Err(error) => error.to_string(),
            };
            std::thread::sleep(pauses.next().ok_or_else(|| self.unavailable(&why))?);
        }
    }

    fn unavailable(&self, why: &str) -> Error {
        Error::Unavailable(self.bucket.base_url().to_string(), one_line(why.trim_start_matches("io: ")))
    }
}

impl Objects for Bucket {
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let key = self.key(name);
        let send = |credentials: Option<&Credentials>| {
            // All other names are unique.
            if name == KEY {
                let mut action = self.bucket.put_object(credentials, &key);
                action.headers_mut().insert("if-none-match", "*");
                let request = self.agent.put(action.sign(VALIDITY).as_str()).header("if-none-match", "*");
                let response = request.send(bytes)?;
                // A store without conditions relies on the caller, which has just found no key.
                if response.status() != StatusCode::NOT_IMPLEMENTED {
                    return Ok(response);
                }
            }
            self.agent.put(self.bucket.put_object(credentials, &key).sign(VALIDITY).as_str()).send(bytes)
        };
        self.ask((name == KEY).then_some("PreconditionFailed"), send).map(drop)
    }

    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        self.ask(Some("NoSuchKey"), |credentials| {
            self.agent
                .get(self.bucket.get_object(credentials, &self.key(name)).sign(VALIDITY).as_str())
                .call()
        })
    }

    fn list(&self, folder: &str, after: &str) -> Result<Vec<String>, Error> {
        let (mut names, mut tokens, mut token) = (Vec::new(), BTreeSet::new(), None::<String>);
        loop {
            let body = self.ask(None, |credentials| {
                let mut action = self.bucket.list_objects_v2(credentials);
                action.with_prefix(self.key(folder));
                action.with_delimiter("/");
                match &token {
                    Some(token) => action.with_continuation_token(token.clone()),
                    None if after.is_empty() => {}
                    None => action.with_start_after(self.key(after)),
                }
                self.agent.get(action.sign(VALIDITY).as_str()).call()
            })?;
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(&body.unwrap_or_default()))
                .map_err(|_| self.unavailable("its answer is no list of objects; check the endpoint"))?;
            let folders = page.common_prefixes.into_iter().map(|folder| folder.prefix);
            for key in page.contents.into_iter().map(|object| object.key).chain(folders) {
                let name = key.strip_prefix(&self.prefix);
                names.push(name.ok_or_else(|| self.unavailable("it lists another prefix"))?.to_owned());
            }
            token = page.next_continuation_token;
            match &token {
                None => return Ok(names),
                Some(token) if tokens.insert(token.clone()) => {}
                Some(_) => return Err(self.unavailable("its list of objects repeats a page")),
            }
        }
    }

    fn delete(&self, name: &str) -> Result<(), Error> {
        let key = self.key(name);
        let url =
            |credentials: Option<&Credentials>| self.bucket.delete_object(credentials, &key).sign(VALIDITY);
        self.ask(Some("NoSuchKey"), |credentials| self.agent.delete(url(credentials).as_str()).call())
            .map(drop)
    }
}

impl Answer {
    fn read(response: Response<Body>) -> Result<Answer, ureq::Error> {
        let (head, body) = response.into_parts();
        let body = body.into_with_config().limit(OBJECT_BYTES_MAX as u64).read_to_vec()?;
        Ok(Answer { status: head.status, body })
    }

    /// One word from the XML of an error. Its other texts may repeat the request, with a session token.
    fn field(&self, name: &str) -> Option<&str> {
        let (word, _) =
            str::from_utf8(&self.body).ok()?.split_once(&format!("<{name}>"))?.1.split_once('<')?;
        (word.len() <= 64 && word.chars().all(|it| it.is_ascii_alphanumeric() || it == '-')).then_some(word)
    }

    fn is_transient(&self) -> bool {
        self.status.is_server_error()
            || matches!(self.status.as_u16(), 408 | 409 | 429)
            || self.field("Code") == Some("RequestTimeout")
    }

    fn reason(&self) -> String {
        let Some(code) = self.field("Code") else { return self.status.to_string() };
        let help = match code {
            _ if let Some(region) = self.field("Region").filter(|_| code.starts_with("Authorization")) => {
                &format!("; its region is {region}")
            }
            "NoSuchBucket" => "; create the bucket, or correct its name",
            "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" => "; check the credentials",
            "AccessDenied" => "; the credentials must allow to list, read, write and delete objects",
            "PermanentRedirect" => "; check the region",
            "RequestTimeTooSkewed" => "; check the clock of this machine",
            _ => "",
        };
        format!("{code} ({}){help}", self.status.as_u16())
    }
}
