//! The port of a public gateway: its certificate, and the proxies in front of it.

use std::io;
use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;
use smr_transport::outbound::Network;
use smr_transport::pem::{Credentials, Unusable};
use tokio::net::TcpListener;

use crate::certificate::Certificate;

/// A port that tokens reach only through TLS, loopback or a proxy.
pub struct Entrance {
    pub(super) listener: TcpListener,
    pub(super) certificate: Option<Certificate>,
    pub(super) proxies: Proxies,
    address: SocketAddr,
}

impl Entrance {
    /// The gateway believes `X-Forwarded-For` only from the `proxies`.
    ///
    /// # Errors
    /// The certificate cannot be used, or the port needs one.
    pub fn new(
        listener: TcpListener,
        tls: Option<Credentials>,
        proxies: Vec<Network>,
    ) -> Result<Entrance, BadEntrance> {
        let address = listener.local_addr()?;
        if tls.is_none() && proxies.is_empty() && !address.ip().to_canonical().is_loopback() {
            return Err(BadEntrance::Plain(address));
        }
        let certificate = tls.map(|own| Certificate::read(own, None)).transpose()?;
        Ok(Entrance { listener, certificate, proxies: Proxies(proxies), address })
    }

    /// Calls `warn` if a changed certificate cannot be used.
    #[must_use]
    pub fn warning(self, warn: impl Fn(&str) + Send + Sync + 'static) -> Entrance {
        Entrance { certificate: self.certificate.map(|certificate| certificate.warning(warn)), ..self }
    }

    /// With the port that the system has chosen.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// That address with its scheme.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.certificate.is_some() { "https" } else { "http" }, self.address)
    }
}

/// The reason why a port cannot serve the web.
#[derive(Debug, thiserror::Error)]
pub enum BadEntrance {
    /// The network could read tokens and calls.
    #[error(
        "{0} is not a loopback address, so a public gateway needs --tls-cert and --tls-key, or --proxy with \
         the address of a proxy that has TLS"
    )]
    Plain(SocketAddr),
    /// A file is no certificate or key.
    #[error(transparent)]
    Certificate(#[from] Unusable),
    /// The listener has failed.
    #[error("cannot read the address of the listener: {0}")]
    Listener(#[from] io::Error),
}

pub(super) struct Proxies(Vec<Network>);

impl Proxies {
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(address))
    }

    /// Each proxy appends its peer to `X-Forwarded-For`. The caller may have invented all entries before its
    /// own, so the list is read from its end.
    pub(super) fn caller(&self, mut peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let lines = headers.get_all("x-forwarded-for").iter().rev();
        let mut entries = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
        while self.contains(peer)
            && let Some(earlier) = entries.next().and_then(address_in)
        {
            peer = earlier.to_canonical();
        }
        peer
    }
}

/// Some proxies add the port.
fn address_in(entry: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(entry).ok()?.trim();
    text.parse().or_else(|_| text.parse().map(|address: SocketAddr| address.ip())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_caller_is_the_last_address_that_is_no_proxy() {
        let proxies = Proxies(vec!["10.0.0.0/8".parse().unwrap()]);
        for (peer, lines, caller) in [
            ("192.0.2.1", &["192.0.2.2"][..], "192.0.2.1"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("10.0.0.1", &["192.0.2.9, 192.0.2.2, 10.0.0.2"], "192.0.2.2"),
            ("10.0.0.1", &["192.0.2.9", "[2001:db8::1]:443"], "2001:db8::1"),
            ("10.0.0.1", &["é, 192.0.2.2"], "192.0.2.2"),
            ("10.0.0.1", &["192.0.2.9, unknown"], "10.0.0.1"),
        ] {
            let mut headers = HeaderMap::new();
            lines
                .iter()
                .for_each(|line| _ = headers.append("x-forwarded-for", line.as_bytes().try_into().unwrap()));
            assert_eq!(proxies.caller(peer.parse().unwrap(), &headers).to_string(), caller, "{lines:?}");
        }
    }
}
