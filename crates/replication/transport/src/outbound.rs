//! The HTTP client for URLs that others have chosen: OpenID providers, webhooks and gateways. It blocks.
//!
//! ```text
//!   Url --> resolve once --> Guard::judge --> connect to the permitted addresses only
//! ```
//!
//! The guard sits inside the resolver, so a name cannot change its address between check and use. No redirect
//! is followed. No error contains the path of a URL, which may be a secret, or the body of an answer.

mod guard;
mod network;
mod url;

use std::io::Read;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use ureq::Agent;
use ureq::config::Config;
pub use ureq::http;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};

pub use self::guard::{BadException, Guard, Refusal};
pub use self::network::{BadNetwork, Network};
pub use self::url::{BadUrl, Url};

/// Sends requests to the addresses that its guard permits. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Outbound {
    guard: Guard,
    bytes_max: u64,
    direct: Agent,
    /// Uses the proxy of the environment, which resolves names by itself.
    proxied: Agent,
}

/// The limits of one request.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// From the lookup of the name to the last byte of the answer.
    pub time: Duration,
    /// Of the body of the answer.
    pub bytes: u64,
}

/// Why a request has no usable answer.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    /// Nothing was sent.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The lookup, the connection or TLS has failed, or the time is over.
    #[error("{0}")]
    Unanswered(String),
    /// Any status but 200.
    #[error("the answer is {}{}", .0, if .0.is_redirection() { ", and no redirect is followed" } else { "" })]
    Status(http::StatusCode),
    /// The body exceeds [`Limits::bytes`].
    #[error("the answer has more than {0} bytes")]
    TooLarge(u64),
}

impl Outbound {
    /// Reads the [certificate authorities](system_roots).
    #[must_use]
    pub fn new(guard: Guard, limits: Limits) -> Outbound {
        let tls = tls(&system_roots());
        let config = || {
            let config = Agent::config_builder().tls_config(tls.clone()).http_status_as_error(false);
            config.max_redirects(0).timeout_global(Some(limits.time))
        };
        let resolver = GuardedResolver(guard.clone());
        let direct = Agent::with_parts(config().proxy(None).build(), DefaultConnector::default(), resolver);
        Outbound { guard, bytes_max: limits.bytes, direct, proxied: config().build().into() }
    }

    /// The body of an answer with the status 200.
    ///
    /// # Errors
    /// Any [`Failure`].
    pub fn get(&self, url: &Url) -> Result<Vec<u8>, Failure> {
        let (head, body) = self.agent(url)?.get(url.uri()).call()?.into_parts();
        if head.status == http::StatusCode::OK { self.read(body) } else { Err(Failure::Status(head.status)) }
    }

    /// The status and the headers of any answer.
    ///
    /// # Errors
    /// [`Failure::Refused`] or [`Failure::Unanswered`].
    pub fn post(
        &self,
        url: &Url,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<http::Response<()>, Failure> {
        let request = self.agent(url)?.post(url.uri());
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        // A connection serves the next request only if the body was read.
        Ok(request.send(body)?.map(|body| drop(self.read(body))))
    }

    fn agent(&self, url: &Url) -> Result<&Agent, Refusal> {
        self.guard.admits(url)?;
        Ok(if self.guard.allows_proxy(url) { &self.proxied } else { &self.direct })
    }

    fn read(&self, body: ureq::Body) -> Result<Vec<u8>, Failure> {
        let (mut reader, mut bytes) = (body.into_reader().take(self.bytes_max.saturating_add(1)), Vec::new());
        reader.read_to_end(&mut bytes).map_err(ureq::Error::from)?;
        if reader.limit() == 0 { Err(Failure::TooLarge(self.bytes_max)) } else { Ok(bytes) }
    }
}

impl Guard {
    /// Looks the host up, and judges its current addresses. It connects to none.
    ///
    /// # Errors
    /// [`Failure::Refused`], or [`Failure::Unanswered`] if the name has no address.
    pub fn check(&self, url: &Url) -> Result<(), Failure> {
        self.admits(url)?;
        let found = format!("{}:{}", url.host(), url.port()).to_socket_addrs().map_err(ureq::Error::Io)?;
        Ok(self.judge(url, &Vec::from_iter(found.map(|address| address.ip()))).map(drop)?)
    }
}

/// The certificate authorities that this machine trusts, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
#[must_use]
pub fn system_roots() -> Vec<Certificate<'static>> {
    let found = rustls_native_certs::load_native_certs().certs;
    found.iter().map(|der| Certificate::from_der(der).to_owned()).collect()
}

/// TLS that trusts only `roots`.
#[must_use]
pub fn tls(roots: &[Certificate<'static>]) -> TlsConfig {
    let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(crate::tls::provider());
    tls.root_certs(RootCerts::new_with_certs(roots)).build()
}

#[derive(Debug)]
struct GuardedResolver(Guard);

impl Resolver for GuardedResolver {
    fn resolve(
        &self,
        uri: &http::Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let url = Url::try_from(uri.clone()).map_err(|bad| ureq::Error::Other(bad.into()))?;
        let found = DefaultResolver::default().resolve(uri, config, timeout)?;
        let judged = self.0.judge(&url, &Vec::from_iter(found.iter().map(SocketAddr::ip)));
        let judged = judged.map_err(|refusal| ureq::Error::Other(refusal.into()))?;
        let mut permitted = self.empty();
        found.iter().filter(|it| judged.contains(&it.ip())).for_each(|it| permitted.push(*it));
        Ok(permitted)
    }
}

impl From<ureq::Error> for Failure {
    fn from(error: ureq::Error) -> Failure {
        match &error {
            ureq::Error::Other(other) if let Some(refusal) = other.downcast_ref::<Refusal>() => {
                refusal.clone().into()
            }
            _ => Failure::Unanswered(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    /// Asks a listed server that writes `answer`, and keeps the connection open.
    fn get(answer: &str, time_ms: u64) -> Result<Vec<u8>, Failure> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, answer) = (listener.local_addr().unwrap().to_string(), format!("HTTP/1.1 {answer}"));
        let server = std::thread::Builder::new().spawn(move || {
            let mut stream = &listener.accept().unwrap().0;
            for _ in BufReader::new(stream).lines().map_while(Result::ok).filter(String::is_empty) {
                stream.write_all(answer.as_bytes()).unwrap();
            }
        });
        server.unwrap();
        let url = format!("http://{address}/").parse().unwrap();
        let limits = Limits { time: Duration::from_millis(time_ms), bytes: 3 };
        Outbound::new(Guard::public_and(&[address]).unwrap(), limits).get(&url)
    }

    #[test]
    fn an_answer_is_bounded_in_size_and_time_and_is_no_redirect() {
        assert_eq!(get("200 OK\r\ncontent-length: 3\r\n\r\nabc", 30_000).unwrap(), b"abc");
        assert_eq!(get("200 OK\r\ncontent-length: 99\r\n\r\nabcd", 30_000), Err(Failure::TooLarge(3)));
        let stalled = get("200 OK\r\ncontent-length: 3\r\n\r\na", 200).unwrap_err();
        assert!(stalled.to_string().contains("timeout"), "{stalled}");
        let moved = get("302 Found\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n", 30_000);
        assert_eq!(moved, Err(Failure::Status(http::StatusCode::FOUND)));
    }

    #[test]
    fn the_resolver_gives_no_address_that_the_guard_refuses() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let limits = Limits { time: Duration::from_secs(10), bytes: 0 };
        let client = Outbound::new(Guard::public_and(&[]).unwrap(), limits);
        let error = client.direct.get(format!("https://{}/", listener.local_addr().unwrap())).call();
        assert_eq!(Failure::from(error.unwrap_err()), Refusal::NotPublic("127.0.0.1".into()).into());
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_err());
    }
}
