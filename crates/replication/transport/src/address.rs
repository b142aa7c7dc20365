//! Addresses as people write them: `host:port`. The host is a name, an IPv4 address, or an IPv6 address in
//! brackets. Only its text is checked here. A name may mean another machine at any time, so
//! [`crate::dial`] looks it up for each connection.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use smr_text::untrusted::one_line;

/// Most characters of a host name (RFC 1035, section 2.3.4, without the root).
const NAME_MAX: usize = 253;

/// Most characters between two dots of a host name.
const LABEL_MAX: usize = 63;

/// Where others reach a listener.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Address {
    host: Host,
    port: u16,
}

impl Address {
    /// The IP address, unless the host is a name.
    #[must_use]
    pub fn ip(&self) -> Option<IpAddr> {
        self.to_string().parse().ok().map(|address: SocketAddr| address.ip())
    }
}

impl FromStr for Address {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Address, BadAddress> {
        let Advertised { host, port } = text.parse()?;
        port.map(|port| Address { host, port }).ok_or_else(|| BadAddress::NoPort(text.to_owned()))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host.0, self.port)
    }
}

/// An address whose port may be left open. It then is the one of the listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Advertised {
    host: Host,
    port: Option<u16>,
}

impl Advertised {
    /// Whether the address holds for one port only, whatever the listener has.
    #[must_use]
    pub fn names_port(&self) -> bool {
        self.port.is_some()
    }

    /// The whole address of a listener at the port `listening`.
    #[must_use]
    pub fn at(self, listening: u16) -> Address {
        Address { host: self.host, port: self.port.unwrap_or(listening) }
    }
}

impl FromStr for Advertised {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Advertised, BadAddress> {
        let is_ipv6 = |text: &str| text.parse::<Ipv6Addr>().is_ok();
        if is_ipv6(text) || text.rsplit_once(':').is_some_and(|(host, _)| is_ipv6(host)) {
            return Err(BadAddress::Brackets(text.to_owned()));
        }
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !text.ends_with(']') => {
                let number = port.parse().ok().filter(|_| port.bytes().all(|byte| byte.is_ascii_digit()));
                (host, Some(number.ok_or_else(|| BadAddress::Port(text.to_owned()))?))
            }
            _ => (text, None),
        };
        Ok(Advertised { host: host.parse()?, port: port.filter(|port| *port != 0) })
    }
}

/// A checked host, in lower case, since names and IPv6 addresses are the same in both.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Host(String);

impl FromStr for Host {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Host, BadAddress> {
        let host = text.to_ascii_lowercase();
        if host.len() > NAME_MAX {
            return Err(BadAddress::Long);
        }
        if host.starts_with('[') {
            // With any port, since the standard library reads the zone of an address only there.
            let address = format!("{host}:1").parse::<SocketAddr>();
            let address = address.map_err(|_| BadAddress::Ip(text.to_owned()))?.to_string();
            return Ok(Host(address.trim_end_matches(":1").to_owned()));
        }
        let name = host.strip_suffix('.').unwrap_or(&host);
        if !name.split('.').all(is_label) {
            return Err(BadAddress::Name(text.to_owned()));
        }
        // Resolvers read `10.1` and `10.0.0.300` as numbers, and some find a surprising machine.
        let last = name.rsplit('.').next().unwrap_or_default();
        let is_number = last.bytes().all(|byte| byte.is_ascii_digit());
        if is_number && host.parse::<Ipv4Addr>().is_err() {
            return Err(BadAddress::Ip(text.to_owned()));
        }
        Ok(Host(host))
    }
}

/// Underscores are against the rule for hosts, but container systems give such names.
fn is_label(label: &str) -> bool {
    (1..=LABEL_MAX).contains(&label.len())
        && !label.starts_with('-')
        && !label.ends_with('-')
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Reason to refuse the text of an address.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadAddress {
    /// Longer than any host name.
    #[error("the address is longer than {NAME_MAX} characters, the most that a host name has")]
    Long,
    /// The port is missing.
    #[error("`{}` has no port: write host:port, for example replica-1.example.org:7000", one_line(.0))]
    NoPort(String),
    /// The port is no number, or too large.
    #[error("`{}` has a wrong port: it is a number up to 65535", one_line(.0))]
    Port(String),
    /// An IPv6 address without brackets, which would hide the port.
    #[error("`{}`: write an IPv6 address in brackets, as in [::1]:7000", one_line(.0))]
    Brackets(String),
    /// It begins like an IP address and is none.
    #[error("`{}` is no IP address", one_line(.0))]
    Ip(String),
    /// A character or the length of a part is not allowed.
    #[error(
        "`{}` is no host name: it has letters from a to z, digits, `-` and `_`, and up to {LABEL_MAX} of them \
         between two dots",
        one_line(.0)
    )]
    Name(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        text.parse::<Address>().map(|address| address.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn names_and_ip_addresses_are_read_and_written_alike() {
        for text in [
            "replica-1.example.org:7000",
            "kv_replica_1:7000",
            "localhost:1",
            "example.org.:7000",
            "10.0.0.7:65535",
            "[::1]:7000",
            "[fe80::1%2]:7000",
        ] {
            assert_eq!(read(text).as_deref(), Ok(text));
        }
        assert_eq!(read("Replica.Example.ORG:70").as_deref(), Ok("replica.example.org:70"));
        assert_eq!(read("[0:0::1]:70").as_deref(), Ok("[::1]:70"));
        assert_eq!("[::1]:7".parse::<Address>().unwrap().ip(), Some("::1".parse().unwrap()));
        assert_eq!("localhost:7".parse::<Address>().unwrap().ip(), None);
    }

    #[test]
    fn a_wrong_address_is_refused_with_the_reason() {
        for (text, reason) in [
            ("replica", "no port"),
            ("replica:0", "no port"),
            ("replica:", "wrong port"),
            ("replica:+7", "wrong port"),
            ("replica:70000", "wrong port"),
            ("::1:7000", "in brackets"),
            ("2001:db8::1", "in brackets"),
            ("2001:db8::", "in brackets"),
            ("[::1:7000", "no IP address"),
            ("[localhost]:7000", "no IP address"),
            ("10.0.0.300:7000", "no IP address"),
            ("10.1:7000", "no IP address"),
            (":7000", "no host name"),
            ("a b:7000", "no host name"),
            ("http://replica:7000", "no host name"),
            ("répliqué:7000", "no host name"),
            ("-a:7000", "no host name"),
            ("a..b:7000", "no host name"),
            ("a\u{1b}[2J:7000", "no host name"),
        ] {
            let said = read(text).unwrap_err();
            assert!(said.contains(reason), "{text}: {said}");
            assert!(!said.contains('\u{1b}'));
        }
        assert!(read(&format!("{}:7000", "a".repeat(64))).unwrap_err().contains("no host name"));
        assert!(read(&format!("{}a:7000", "a.".repeat(130))).unwrap_err().contains("253"));
    }

    #[test]
    fn an_advertised_address_without_a_port_takes_the_one_of_the_listener() {
        let at = |text: &str| text.parse::<Advertised>().unwrap().at(7000).to_string();
        assert_eq!(at("localhost"), "localhost:7000");
        assert_eq!(at("localhost:0"), "localhost:7000");
        assert_eq!(at("[::1]"), "[::1]:7000");
        assert_eq!(at("192.0.2.1:80"), "192.0.2.1:80");
    }
}
