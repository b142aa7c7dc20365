//! The provider's index of packages. No error has its address or its credentials.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::percent_decode_str;
use smr_plan::place::Host;
use ureq::config::RedirectAuthHeaders;
use ureq::http::Response;
use ureq::tls::TlsConfig;
use ureq::{Agent, Body, Error};
use url::Url;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone)]
pub struct Index {
    /// Without credentials.
    url: Url,
    authorization: Option<String>,
    agent: Agent,
}

impl Index {
    /// `None` unless it is a URL of HTTP. A password without a user is a bearer token.
    pub fn new(url: &str, tls: TlsConfig) -> Option<Index> {
        let mut url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy();
        let authorization = match (&*decoded(url.username()), &*decoded(url.password().unwrap_or_default())) {
            ("", "") => None,
            ("", token) => Some(format!("Bearer {token}")),
            (user, password) => {
                Some(format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}"))))
            }
        };
        url.set_username("").and(url.set_password(None)).ok()?;
        let config = Agent::config_builder()
            .tls_config(tls)
            .redirect_auth_headers(RedirectAuthHeaders::SameHost)
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_global(Some(DOWNLOAD_TIMEOUT));
        let is_here = url.host_str()?.parse::<Host>().is_ok_and(|host| host.is_loopback());
        let config = if is_here { config.proxy(None) } else { config };
        Some(Index { url, authorization, agent: config.build().into() })
    }

    pub(super) fn page(&self, path: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(&format!("{}/{path}", self.url.path().trim_end_matches('/')));
        url
    }

    /// `None` if the index has no such page or file.
    pub(super) fn get(&self, url: &Url, accepted: &str) -> Result<Option<Response<Body>>, String> {
        let mut request = self.agent.get(url.as_str()).header("accept", accepted);
        if let Some(authorization) = self.authorization_for(url) {
            request = request.header("authorization", authorization);
        }
        match request.call() {
            Err(Error::StatusCode(404)) => Ok(None),
            response => response.map(Some).map_err(|error| failure(&error)),
        }
    }

    /// An index may keep its files on another host.
    fn authorization_for(&self, url: &Url) -> Option<&str> {
        self.authorization.as_deref().filter(|_| url.origin() == self.url.origin())
    }
}

pub(super) fn failure(error: &Error) -> String {
    match error {
        Error::StatusCode(status) => format!("it answers {status}"),
        Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => "TLS fails".to_owned(),
        Error::Io(error) if error.raw_os_error().is_some() => error.to_string(),
        Error::Timeout(_) | Error::BodyExceedsLimit(_) => error.to_string(),
        _ => "it is out of reach, or its answer is damaged".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_go_only_to_the_origin_of_the_index() {
        for (credentials, header) in [("a:b%40", "Basic YTpiQA=="), (":token", "Bearer token")] {
            let index =
                Index::new(&format!("https://{credentials}@a.invalid/simple"), TlsConfig::default()).unwrap();
            assert_eq!(index.page("six/").as_str(), "https://a.invalid/simple/six/");
            let urls = ["https://a.invalid/x", "http://a.invalid/x", "https://b.invalid/x"];
            assert_eq!(
                urls.map(|url| index.authorization_for(&url.parse().unwrap())),
                [Some(header), None, None]
            );
        }
    }
}
