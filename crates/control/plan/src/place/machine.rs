//! The addresses of machines and of Docker engines, as texts. Each is checked, so that none can pass as an
//! option of `ssh` or `docker`.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A host name or an IP address, without port. An IPv6 address may be read with or without brackets.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Host {
    Ip(IpAddr),
    /// In small letters.
    Name(String),
}

impl Host {
    /// Address of this machine that no other machine reaches.
    pub const LOOPBACK: Host = Host::Ip(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));

    /// Whether the host is the machine that uses it.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        match self {
            Host::Ip(ip) => ip.to_canonical().is_loopback(),
            Host::Name(name) => name == "localhost" || name.ends_with(".localhost"),
        }
    }

    /// `host:port`, with brackets around an IPv6 address.
    #[must_use]
    pub fn with_port(&self, port: u16) -> String {
        match self {
            Host::Ip(IpAddr::V6(ip)) => format!("[{ip}]:{port}"),
            _ => format!("{self}:{port}"),
        }
    }
}

impl FromStr for Host {
    type Err = BadMachine;

    fn from_str(text: &str) -> Result<Host, BadMachine> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        if let Ok(ip) = bare.unwrap_or(text).parse::<IpAddr>() {
            // Only an IPv6 address has brackets, and no machine has the address "any".
            let fits = (bare.is_none() || ip.is_ipv6()) && !ip.is_unspecified();
            return if fits { Ok(Host::Ip(ip)) } else { Err(BadMachine::Host) };
        }
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
        let is_label = |label: &str| {
            (1..=63).contains(&label.len())
                && label.bytes().all(allowed)
                && !label.starts_with('-')
                && !label.ends_with('-')
        };
        let name = text.strip_suffix('.').unwrap_or(text);
        // Resolvers read a name that ends with a number as an IPv4 address.
        let is_number = name.rsplit('.').next().is_some_and(|last| last.bytes().all(|b| b.is_ascii_digit()));
        if name.len() <= 253 && name.split('.').all(is_label) && !is_number {
            Ok(Host::Name(name.to_ascii_lowercase()))
        } else {
            Err(BadMachine::Host)
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(ip) => ip.fmt(f),
            Host::Name(name) => f.write_str(name),
        }
    }
}

/// A machine that `ssh` reaches. As text: `user@host:port`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SshTarget {
    /// None: `ssh` chooses, as for a host without user.
    pub user: Option<String>,
    pub host: Host,
    /// The host as the user wrote it, without brackets. `ssh` compares it with the `Host` lines of its
    /// configuration, where letter case and a final dot count.
    pub name: String,
    /// None: `ssh` chooses, usually 22.
    pub port: Option<u16>,
}

impl FromStr for SshTarget {
    type Err = BadMachine;

    fn from_str(text: &str) -> Result<SshTarget, BadMachine> {
        let text = text.strip_prefix("ssh://").unwrap_or(text);
        let (user, at) = match text.rsplit_once('@') {
            Some((user, at)) => (Some(user), at),
            None => (None, text),
        };
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
        let is_user = |user: &str| {
            (1..=64).contains(&user.len()) && user.bytes().all(allowed) && !user.starts_with('-')
        };
        if !user.is_none_or(is_user) {
            return Err(BadMachine::User);
        }
        let (written, port) = host_and_port(at)?;
        let name = written.trim_matches(['[', ']']).to_owned();
        Ok(SshTarget { user: user.map(str::to_owned), host: written.parse()?, name, port })
    }
}

impl fmt::Display for SshTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        match self.host {
            Host::Ip(IpAddr::V6(_)) => write!(f, "[{}]", self.name)?,
            _ => f.write_str(&self.name)?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

/// A Docker engine. As text, it has the form of `DOCKER_HOST`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Engine {
    /// The absolute path of a socket on this machine.
    Unix(String),
    /// With TLS.
    Tcp {
        host: Host,
        port: u16,
    },
    Ssh(SshTarget),
}

/// Port of an engine with TLS, as for the `docker` command.
const DOCKER_TLS_PORT: u16 = 2376;

impl FromStr for Engine {
    type Err = BadMachine;

    fn from_str(text: &str) -> Result<Engine, BadMachine> {
        let (scheme, rest) = text.split_once("://").ok_or(BadMachine::Engine)?;
        let at = rest.strip_suffix('/').unwrap_or(rest);
        match scheme.to_ascii_lowercase().as_str() {
            "unix" if rest.starts_with('/') && !at.is_empty() && !rest.chars().any(char::is_control) => {
                Ok(Engine::Unix(rest.to_owned()))
            }
            "tcp" => {
                let (host, port) = host_and_port(at)?;
                Ok(Engine::Tcp { host: host.parse()?, port: port.unwrap_or(DOCKER_TLS_PORT) })
            }
            "ssh" => at.parse().map(Engine::Ssh),
            _ => Err(BadMachine::Engine),
        }
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Engine::Unix(path) => write!(f, "unix://{path}"),
            Engine::Tcp { host, port } => write!(f, "tcp://{}", host.with_port(*port)),
            Engine::Ssh(target) => write!(f, "ssh://{target}"),
        }
    }
}

/// The form that a wrong text should have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadMachine {
    #[error("a host is a name such as db1.example.org, or an IP address")]
    Host,
    #[error("a port is a number from 1 to 65535")]
    Port,
    #[error("a user's name has letters, digits, `.`, `_` and `-`")]
    User,
    #[error("an engine is unix:///path, tcp://host:port (with TLS) or ssh://user@host")]
    Engine,
}

/// Splits `host`, `host:port`, or either with an IPv6 address. Without brackets, an IPv6 address has no port.
fn host_and_port(text: &str) -> Result<(&str, Option<u16>), BadMachine> {
    let is_bare_v6 = text.parse::<std::net::Ipv6Addr>().is_ok();
    match text.rsplit_once(':') {
        Some((host, port)) if !is_bare_v6 && !text.ends_with(']') => {
            // A wrong host is the more likely mistake, so it is reported first.
            host.parse::<Host>()?;
            Ok((host, Some(self::port(port).ok_or(BadMachine::Port)?)))
        }
        _ => Ok((text, None)),
    }
}

/// A port that a server can have.
pub(super) fn port(text: &str) -> Option<u16> {
    let port = text.parse().ok().filter(|port| *port > 0);
    port.filter(|_| text.bytes().all(|b| b.is_ascii_digit()))
}

/// Stores a type as the text that it is read from.
macro_rules! stored_as_text {
    ($($stored:ty),*) => {$(
        impl TryFrom<String> for $stored {
            type Error = BadMachine;

            fn try_from(text: String) -> Result<$stored, BadMachine> {
                text.parse()
            }
        }

        impl From<$stored> for String {
            fn from(value: $stored) -> String {
                value.to_string()
            }
        }
    )*};
}

stored_as_text!(Host, SshTarget, Engine);

#[cfg(test)]
mod tests {
    use super::*;

    fn shown<T: FromStr<Err = BadMachine> + ToString>(text: &str) -> Result<String, BadMachine> {
        text.parse::<T>().map(|read| read.to_string())
    }

    #[test]
    fn hosts_are_names_or_addresses_with_or_without_brackets() {
        for (text, host) in [
            ("DB1.Example.org", "db1.example.org"),
            ("db1.example.org.", "db1.example.org"),
            ("10.0.0.1", "10.0.0.1"),
            ("2001:DB8::1", "2001:db8::1"),
            ("[2001:db8::1]", "2001:db8::1"),
            ("my_host", "my_host"),
        ] {
            assert_eq!(shown::<Host>(text), Ok(host.to_owned()));
        }
        let long = format!("{}.org", "a".repeat(64));
        for bad in [
            "",
            ".",
            "a..b",
            "-oProxyCommand=x",
            "a b",
            "a/b",
            "a:1",
            "10.0.0.256",
            "::",
            "[10.0.0.1]",
            "node.1",
            "db-",
            &long,
        ] {
            assert_eq!(bad.parse::<Host>(), Err(BadMachine::Host), "{bad}");
        }
        let local = |text: &str| text.parse::<Host>().expect("a host").is_loopback();
        assert!(["localhost", "127.0.0.2", "::1", "::ffff:127.0.0.1"].into_iter().all(local));
        assert!(!local("localhost.example.org") && !local("10.0.0.1"));
    }

    #[test]
    fn machines_and_engines_read_back_from_their_text() {
        for (text, target) in [
            ("ops@db1:2222", "ops@db1:2222"),
            ("db1", "db1"),
            ("Ops@DB1.Example.org.:22", "Ops@DB1.Example.org.:22"),
            ("ssh://ops@db1", "ops@db1"),
            ("ops@2001:db8::1", "ops@[2001:db8::1]"),
            ("ops@[2001:db8::1]:22", "ops@[2001:db8::1]:22"),
        ] {
            assert_eq!(shown::<SshTarget>(text), Ok(target.to_owned()));
            assert_eq!(shown::<SshTarget>(target), Ok(target.to_owned()));
            assert_eq!(shown::<Engine>(&format!("ssh://{target}/")), Ok(format!("ssh://{target}")));
        }
        for (text, wrong) in [
            ("@db1", BadMachine::User),
            ("-l@db1", BadMachine::User),
            ("ops@", BadMachine::Host),
            ("ops@-v", BadMachine::Host),
            ("ops@db1:0", BadMachine::Port),
            ("ops@db1:ssh", BadMachine::Port),
        ] {
            assert_eq!(shown::<SshTarget>(text), Err(wrong), "{text}");
        }
        for (text, engine) in [
            ("unix:///var/run/docker.sock", "unix:///var/run/docker.sock"),
            ("tcp://db1", "tcp://db1:2376"),
            ("TCP://[::1]:2000", "tcp://[::1]:2000"),
        ] {
            assert_eq!(shown::<Engine>(text), Ok(engine.to_owned()));
        }
        for bad in ["", "db1", "/var/run/docker.sock", "unix://docker.sock", "unix:///", "http://db1"] {
            assert_eq!(shown::<Engine>(bad), Err(BadMachine::Engine), "{bad}");
        }
    }
}
