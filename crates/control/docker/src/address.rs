//! Where an engine listens, written as in `DOCKER_HOST`.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::str::FromStr;

/// The place of an engine.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Address {
    /// A socket of this machine.
    Unix(PathBuf),
    Tcp(Host, u16),
    /// The engine of another machine, reached through its SSH server.
    Ssh {
        user: Option<String>,
        host: Host,
        port: Option<u16>,
    },
}

/// A name or an IP address. Contains no characters that a program could take for an option or a command. It
/// keeps its letter case, by which `ssh` distinguishes the hosts of its configuration.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Host(String);

/// Text that names no engine.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("`{text}` names no Docker engine: {why}")]
pub struct BadAddress {
    pub text: String,
    pub why: &'static str,
}

const FORMS: &str =
    "write unix:///PATH, tcp://HOST:PORT or ssh://USER@HOST, with an IPv6 address in brackets";

impl FromStr for Address {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Address, BadAddress> {
        let bad = |why| BadAddress { text: text.to_owned(), why };
        let (scheme, place) = text.trim().split_once("://").ok_or(bad(FORMS))?;
        let authority = place.strip_suffix('/').unwrap_or(place);
        match scheme.to_ascii_lowercase().as_str() {
            "unix" if place.starts_with('/') => Ok(Address::Unix(PathBuf::from(place))),
            "unix" => Err(bad("the path of a socket begins with `/`, as in unix:///var/run/docker.sock")),
            "tcp" => {
                let (host, port) = host_and_port(authority).ok_or(bad(FORMS))?;
                let port = port.ok_or(bad("the port is missing; engines with TLS usually have 2376"))?;
                Ok(Address::Tcp(host, port))
            }
            "ssh" => {
                let (user, place) = match authority.rsplit_once('@') {
                    Some((user, place)) => (Some(user.to_owned()), place),
                    None => (None, authority),
                };
                let (host, port) = host_and_port(place).ok_or(bad(FORMS))?;
                if user.as_deref().is_some_and(|user| !is_plain(user)) {
                    return Err(bad("the user's name has characters that `ssh` could misunderstand"));
                }
                Ok(Address::Ssh { user, host, port })
            }
            _ => Err(bad(FORMS)),
        }
    }
}

impl Host {
    /// Whether what is sent there stays on this machine.
    pub(crate) fn is_loopback(&self) -> bool {
        self.0.eq_ignore_ascii_case("localhost")
            || self.0.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    }

    /// Without brackets.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

fn host_and_port(text: &str) -> Option<(Host, Option<u16>)> {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let (host, rest) = rest.split_once(']')?;
            host.parse::<Ipv6Addr>().ok()?;
            (host, if rest.is_empty() { None } else { Some(rest.strip_prefix(':')?) })
        }
        None => match text.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    let is_named = text.starts_with('[') || is_plain(host);
    let port = port.map(|port| port.parse().ok().filter(|port| *port != 0));
    match port {
        Some(None) => None,
        port => is_named.then(|| (Host(host.to_owned()), port.flatten())),
    }
}

/// Whether these are the characters of names, and the first one is not that of an option.
fn is_plain(text: &str) -> bool {
    let is_of_names = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    !text.is_empty() && !text.starts_with('-') && text.chars().all(is_of_names)
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.contains(':') { write!(f, "[{}]", self.0) } else { f.write_str(&self.0) }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Unix(path) => write!(f, "unix://{}", path.display()),
            Address::Tcp(host, port) => write!(f, "tcp://{host}:{port}"),
            Address::Ssh { user, host, port } => {
                f.write_str("ssh://")?;
                user.iter().try_for_each(|user| write!(f, "{user}@"))?;
                write!(f, "{host}")?;
                port.iter().try_for_each(|port| write!(f, ":{port}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_read_as_they_are_written() {
        for text in [
            "unix:///var/run/docker.sock",
            "tcp://10.0.0.1:2376",
            "tcp://[fd00::1]:2376",
            "ssh://admin@rack-1.example:2222",
            "ssh://Rack.Example.",
            "ssh://[fd00::1]",
        ] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        let tidied = " SSH://admin@Rack/ ".parse::<Address>().unwrap();
        assert_eq!(tidied.to_string(), "ssh://admin@Rack");
    }

    #[test]
    fn text_that_names_no_engine_or_hides_an_option_is_refused() {
        for text in [
            "",
            "/var/run/docker.sock",
            "unix://docker.sock",
            "tcp://host",
            "tcp://host:0",
            "tcp://host:65536",
            "tcp://fd00::1:2376",
            "tcp://[fd00::1",
            "ssh://-oProxyCommand=true",
            "ssh://-l@host",
            "ssh://a b@host",
            "ssh://host/run/docker.sock",
            "http://host:80",
        ] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    #[test]
    fn only_this_machine_is_loopback() {
        let is_loopback = |text: &str| match text.parse() {
            Ok(Address::Tcp(host, _)) => host.is_loopback(),
            other => panic!("{other:?}"),
        };
        assert!(
            ["127.0.0.1", "[::1]", "localhost"].iter().all(|host| is_loopback(&format!("tcp://{host}:1")))
        );
        assert!(
            !["10.0.0.1", "[::]", "0.0.0.0", "rack"]
                .iter()
                .any(|host| is_loopback(&format!("tcp://{host}:1")))
        );
    }
}
