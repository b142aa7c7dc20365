//! URLs, as the HTTP client reads them. A second parser could see another host in the same text.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ureq::http::Uri;

/// An absolute URL of HTTP or HTTPS.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Url {
    uri: Uri,
    host: String,
    port: Option<u16>,
}

/// A text that is no [`Url`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a URL has https:// or http://, a host in ASCII, and perhaps a port and a path")]
pub struct BadUrl;

impl Url {
    /// Whether requests use TLS.
    #[must_use]
    pub fn is_https(&self) -> bool {
        self.uri.scheme_str() == Some("https")
    }

    /// In lower case. An IPv6 address has its brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The stated port, or that of the scheme.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port.unwrap_or(self.default_port())
    }

    /// Scheme, host and port, as a browser sends them in the header `Origin`.
    #[must_use]
    pub fn origin(&self) -> String {
        let scheme = if self.is_https() { "https" } else { "http" };
        let port = self.port.filter(|port| *port != self.default_port()).map(|port| format!(":{port}"));
        format!("{scheme}://{}{}", self.host, port.unwrap_or_default())
    }

    /// Whether it has no user, path or query.
    #[must_use]
    pub fn is_origin(&self) -> bool {
        self.uri.path() == "/" && !self.to_string().contains(['@', '?'])
    }

    /// Whether the host names this machine, by its text alone (RFC 6761, 6.3).
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.ip().map_or_else(|| self.last_label() == "localhost", |ip| ip.to_canonical().is_loopback())
    }

    pub(super) fn uri(&self) -> &Uri {
        &self.uri
    }

    pub(super) fn stated_port(&self) -> Option<u16> {
        self.port
    }

    pub(super) fn ip(&self) -> Option<IpAddr> {
        self.host.trim_matches(['[', ']']).parse().ok()
    }

    /// Whether the host is neither a name nor an address in its usual form. Resolvers differ in how they read
    /// `0x7f.1`, `010.0.0.1` or `2130706433`.
    pub(super) fn has_odd_host(&self) -> bool {
        let last = self.last_label();
        let is_number = last.starts_with("0x") || last.bytes().all(|b| b.is_ascii_digit());
        let is_name = self.host.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b));
        self.ip().is_none() && (is_number || !is_name)
    }

    fn last_label(&self) -> &str {
        self.host.trim_end_matches('.').rsplit('.').next().unwrap_or_default()
    }

    fn default_port(&self) -> u16 {
        if self.is_https() { 443 } else { 80 }
    }
}

impl TryFrom<Uri> for Url {
    type Error = BadUrl;

    fn try_from(uri: Uri) -> Result<Url, BadUrl> {
        let authority = uri.authority().filter(|_| matches!(uri.scheme_str(), Some("http" | "https")));
        let authority = authority.filter(|it| !it.host().is_empty()).ok_or(BadUrl)?;
        let (host, port) = (authority.host().to_ascii_lowercase(), authority.port_u16());
        // `Uri` takes a port that it cannot read for none.
        if port.is_none() && authority.as_str().rsplit('@').next() != Some(authority.host()) {
            return Err(BadUrl);
        }
        Ok(Url { uri, host, port })
    }
}

impl FromStr for Url {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Url, BadUrl> {
        text.trim().parse::<Uri>().map_err(|_| BadUrl)?.try_into()
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.uri.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_the_origin_that_a_browser_gives_it() {
        let origin = |text: &str| text.parse().map(|url: Url| (url.origin(), url.is_origin()));
        assert_eq!(origin(" HTTPS://Shop.Example:443/"), Ok(("https://shop.example".into(), true)));
        assert_eq!(origin("http://[::1]:443"), Ok(("http://[::1]:443".into(), true)));
        assert_eq!(origin("http://a.example:1@b.example"), Ok(("http://b.example".into(), false)));
        for bad in ["", "a.example", "ftp://a", "https://", "https://:1", "https://a:65536", "https://a:b"] {
            assert_eq!(origin(bad), Err(BadUrl), "{bad}");
        }
    }
}
