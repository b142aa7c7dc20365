//! Decides to which addresses a request may go. It looks up no name.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::network::{Network, is_public};
use super::url::Url;

/// The destinations that an [`Outbound`](super::Outbound) may reach.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Guard(Reach);

#[derive(Clone, PartialEq, Eq, Debug)]
enum Reach {
    Unrestricted,
    Open,
    Public { listed: Vec<Exception>, withheld: Vec<Network> },
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Exception {
    hosts: Hosts,
    /// `None`: all ports.
    port: Option<u16>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Hosts {
    Named(String),
    Within(Network),
}

/// Why a host may not be reached. It names no resolved address, which would reveal the private network.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// All of its addresses are private or special.
    #[error("{0} leads into a private network, and the operator of the offer has not listed it")]
    NotPublic(String),
    /// The network could read and change the exchange.
    #[error("{0} needs https://")]
    Plain(String),
    /// It could be read as several addresses.
    #[error("{0} is neither a name nor an IP address in its usual form")]
    Spelling(String),
}

/// An entry of a list that [`Guard::public_and`] cannot read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0:?} is no host or network; write for example id.internal, id.internal:8443 or 10.1.0.0/16")]
pub struct BadException(String);

impl Guard {
    /// For a URL of the machine's owner: HTTPS to any address, and plain HTTP to loopback.
    #[must_use]
    pub fn open() -> Guard {
        Guard(Reach::Open)
    }

    /// As [`Guard::open`], with plain HTTP to any address.
    #[must_use]
    pub fn unrestricted() -> Guard {
        Guard(Reach::Unrestricted)
    }

    /// For a URL of a customer: HTTPS to public addresses, and both schemes to the listed hosts, hosts with
    /// ports, and networks. An entry with `!` before an address or a network makes that count as private.
    ///
    /// # Errors
    /// The first entry that is none of these.
    pub fn public_and(entries: &[String]) -> Result<Guard, BadException> {
        let (mut listed, mut withheld) = (Vec::new(), Vec::new());
        for entry in entries.iter().map(|entry| entry.trim()) {
            let bad = || BadException(entry.to_owned());
            match entry.strip_prefix('!') {
                Some(network) => withheld.push(network.parse().map_err(|_| bad())?),
                None => listed.push(Exception::read(entry).ok_or_else(bad)?),
            }
        }
        Ok(Guard(Reach::Public { listed, withheld }))
    }

    /// Judges what the text of a URL shows. The addresses of a name may still be refused.
    ///
    /// # Errors
    /// No lookup could make the URL acceptable.
    pub fn admits(&self, url: &Url) -> Result<(), Refusal> {
        let host = url.host().to_owned();
        match &self.0 {
            Reach::Unrestricted => Ok(()),
            _ if url.has_odd_host() => Err(Refusal::Spelling(host)),
            _ if let Some(ip) = url.ip() => self.judge(url, &[ip]).map(drop),
            _ if url.is_loopback() => {
                self.judge(url, &[Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]).map(drop)
            }
            _ if url.is_https() => Ok(()),
            Reach::Public { listed, .. } if listed.iter().any(|it| it.covers(url, |_| true)) => Ok(()),
            _ => Err(Refusal::Plain(host)),
        }
    }

    /// Those of the `resolved` addresses to which a request for `url` may go.
    ///
    /// # Errors
    /// There is none.
    pub fn judge(&self, url: &Url, resolved: &[IpAddr]) -> Result<Vec<IpAddr>, Refusal> {
        let permitted = Vec::from_iter(resolved.iter().copied().filter(|ip| self.permits(url, *ip)));
        match &self.0 {
            _ if !permitted.is_empty() => Ok(permitted),
            Reach::Public { withheld, .. } if !resolved.iter().any(|ip| is_public(*ip, withheld)) => {
                Err(Refusal::NotPublic(url.host().to_owned()))
            }
            _ => Err(Refusal::Plain(url.host().to_owned())),
        }
    }

    /// A proxy would connect to addresses that were not judged, and has another loopback.
    pub(super) fn allows_proxy(&self, url: &Url) -> bool {
        !matches!(self.0, Reach::Public { .. }) && !url.is_loopback()
    }

    fn permits(&self, url: &Url, ip: IpAddr) -> bool {
        match &self.0 {
            Reach::Unrestricted => true,
            Reach::Open => url.is_https() || ip.to_canonical().is_loopback(),
            Reach::Public { listed, withheld } => {
                (url.is_https() && is_public(ip, withheld))
                    || listed.iter().any(|it| it.covers(url, |network| network.contains(ip)))
            }
        }
    }
}

impl Exception {
    fn read(text: &str) -> Option<Exception> {
        if let Ok(network) = text.parse() {
            return Some(Exception { hosts: Hosts::Within(network), port: None });
        }
        let url = format!("http://{text}")
            .parse()
            .ok()
            .filter(|url: &Url| url.is_origin() && !url.has_odd_host())?;
        let hosts =
            url.ip().map_or_else(|| Hosts::Named(url.host().to_owned()), |ip| Hosts::Within(ip.into()));
        Some(Exception { hosts, port: url.stated_port() })
    }

    fn covers(&self, url: &Url, resolves_into: impl Fn(&Network) -> bool) -> bool {
        let has_host = match &self.hosts {
            Hosts::Named(name) => name == url.host(),
            Hosts::Within(network) => resolves_into(network),
        };
        has_host && self.port.is_none_or(|port| port == url.port())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(listed: &str) -> Result<Guard, BadException> {
        Guard::public_and(&Vec::from_iter(listed.split_whitespace().map(str::to_owned)))
    }

    #[test]
    fn only_public_and_listed_addresses_of_a_name_remain() {
        let ips =
            |text: &str| Vec::from_iter(text.split_whitespace().map(|ip| ip.parse::<IpAddr>().unwrap()));
        let guard = listing("ID.internal hooks.internal:8443 10.1.0.0/16 [fd00::1]:80 !1.2.3.5").unwrap();
        for (url, resolved, permitted) in [
            ("https://a.example", "10.0.0.1 1.2.3.4 ::1 1.2.3.5 64:ff9b::1.2.3.5", "1.2.3.4"),
            ("http://a.example", "1.2.3.4", ""),
            ("http://id.Internal:9", "10.0.0.1 1.2.3.5", "10.0.0.1 1.2.3.5"),
            ("https://a.id.internal", "10.0.0.1", ""),
            ("https://id.internal@a.example", "10.0.0.1", ""),
            ("https://hooks.internal:8443", "10.0.0.1", "10.0.0.1"),
            ("https://hooks.internal", "10.0.0.1", ""),
            ("http://a.example", "10.1.255.255 10.2.0.0 fd00::1", "10.1.255.255 fd00::1"),
            ("https://a.example", "fd00::1", ""),
        ] {
            let url = url.parse().unwrap();
            let expected = Some(ips(permitted)).filter(|ips| !ips.is_empty());
            assert_eq!(guard.judge(&url, &ips(resolved)).ok(), expected, "{url}");
            assert!(guard.admits(&url).is_ok() && !guard.allows_proxy(&url), "{url}");
        }
    }

    #[test]
    fn the_text_of_a_url_can_suffice_for_a_refusal() {
        for (urls, expected) in [
            ("https://a.example https://1.2.3.4", [true, true]),
            ("http://LOCALHOST. http://a.localhost http://[::1] https://[::ffff:a00:1]", [false, true]),
            ("http://a.example http://1.2.3.4 http://10.0.0.1 http://localhost.example", [false, false]),
            ("https://2130706433 https://0x7f000001 https://0177.0.0.1 https://127.1", [false, false]),
            ("https://0 https://10.0.0.1. https://[fe80::1%25eth0]", [false, false]),
        ] {
            for url in urls.split(' ').map(|url| url.parse::<Url>().unwrap()) {
                let admitted = [listing("").unwrap(), Guard::open()].map(|guard| guard.admits(&url).is_ok());
                assert_eq!(admitted, expected, "{url}");
            }
        }
    }

    #[test]
    fn a_mistyped_exception_is_refused() {
        for bad in ["10.0.0.0/33", "10.1/16", "https://a", "a/b", "*.internal", "a:99999", "a@b", "!a"] {
            assert_eq!(listing(bad), Err(BadException(bad.into())));
        }
    }
}
