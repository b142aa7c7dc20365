//! The configuration of a gateway for etcd.

use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;

/// See [`serve`](crate::serve).
#[derive(Clone)]
pub struct Options {
    /// Its entry in the member list.
    pub advertised: Advertised,
    /// `None`: only callers compact.
    pub retention: Option<Retention>,
    /// Gives the current `state_bytes_max` of the service, or 0. It may read a file.
    pub quota_bytes: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Gets the failures of its background work.
    pub warn: Arc<dyn Fn(&str) + Send + Sync>,
}

impl Default for Options {
    fn default() -> Options {
        let (quota_bytes, warn) = (Arc::new(|| 0), Arc::new(|_: &str| ()));
        Options { advertised: Advertised::Nothing, retention: None, quota_bytes, warn }
    }
}

/// The entry of a gateway in the member list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Advertised {
    /// The address at which it listens.
    Address,
    /// Results of [`client_url`].
    Urls(Vec<String>),
    /// No other gateway lists it, and it lists no other.
    Nothing,
}

/// The history that automatic compaction leaves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retention {
    /// That of so much time.
    Period(Duration),
    /// So many revisions before the current one.
    Revisions(i64),
}

/// The URL in the form that clients of etcd expect.
///
/// # Errors
/// No client could connect to it.
pub fn client_url(text: &str) -> Result<String, &'static str> {
    const FORM: &str = "it needs http or https, a host and a port, such as https://10.0.0.1:2379";
    let text = text.trim().trim_end_matches('/').to_ascii_lowercase();
    let uri: Uri = text.parse().map_err(|_| FORM)?;
    match (uri.scheme_str(), uri.host(), uri.port_u16()) {
        (_, Some("0.0.0.0" | "[::]"), _) => Err("name an address at which callers reach this machine"),
        (Some(scheme @ ("http" | "https")), Some(host), Some(port @ 1..))
            if !host.is_empty() && text == format!("{scheme}://{host}:{port}") =>
        {
            Ok(text)
        }
        _ => Err(FORM),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_url_has_a_scheme_a_host_and_a_port() {
        assert_eq!(client_url(" HTTPS://[::1]:2379/").unwrap(), "https://[::1]:2379");
        for bad in ["", "a:1", "http://a", "http://:1", "http://a:0", "http://u@a:1", "http://a:1/v3"] {
            assert!(client_url(bad).is_err(), "{bad}");
        }
        assert!(client_url("http://0.0.0.0:2379").is_err());
    }
}
