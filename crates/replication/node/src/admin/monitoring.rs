//! The HTTP endpoint that monitoring reads, of a replica and of the supervisor.
//!
//! | page | answer |
//! | --- | --- |
//! | `/metrics` | numbers in Prometheus' text format |
//! | `/healthz` | 200 if the process works, otherwise 503 and the reason |
//! | `/readyz` | 200 if it serves clients and has links to a quorum, otherwise 503 and the reason |
//!
//! Any user of the machine may read these pages, so they contain neither secrets nor parts of commands.

mod exposition;
mod http;
mod process;
mod replica;

use std::env;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tracing::warn;

use crate::net::port;

pub use exposition::Exposition;
pub use process::metrics as process_metrics;
pub(crate) use replica::ReplicaMonitor;

/// The environment variable with a [`MonitoringAddress`]. Replicas inherit it from `up`.
pub const VARIABLE: &str = "SMRCLOUD_METRICS";

/// What an endpoint reports on.
pub trait Monitored: Send + Sync + 'static {
    fn metrics(&self) -> impl Future<Output = Exposition> + Send;

    /// The error is the reason in words.
    fn health(&self) -> impl Future<Output = Result<(), String>> + Send;

    /// The error is the reason in words.
    fn readiness(&self) -> impl Future<Output = Result<(), String>> + Send;
}

/// Where an endpoint listens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MonitoringAddress {
    Off,
    /// Port 0 takes a free one, and the same one after a restart.
    At(SocketAddr),
}

impl Default for MonitoringAddress {
    /// A free port that only this machine reaches.
    fn default() -> MonitoringAddress {
        MonitoringAddress::At((Ipv4Addr::LOCALHOST, 0).into())
    }
}

impl fmt::Display for MonitoringAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MonitoringAddress::Off => f.write_str("off"),
            MonitoringAddress::At(address) => address.fmt(f),
        }
    }
}

impl FromStr for MonitoringAddress {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<MonitoringAddress, BadAddress> {
        match text {
            "" => Ok(MonitoringAddress::default()),
            "off" => Ok(MonitoringAddress::Off),
            _ => text.parse().map(MonitoringAddress::At).map_err(|_| BadAddress(text.to_owned())),
        }
    }
}

impl MonitoringAddress {
    /// Reads [`VARIABLE`].
    ///
    /// # Errors
    /// Its value is neither an address nor `off`.
    pub fn from_env() -> Result<MonitoringAddress, BadAddress> {
        env::var_os(VARIABLE).unwrap_or_default().to_string_lossy().parse()
    }

    /// Listens there, or at the `previous` port if any one will do and that one is free.
    async fn bind(self, previous: Option<u16>) -> Option<TcpListener> {
        let MonitoringAddress::At(at) = self else { return None };
        if let Some(port) = previous.filter(|_| at.port() == 0)
            && let Ok(listener) = TcpListener::bind((at.ip(), port)).await
        {
            return Some(listener);
        }
        let bound = if at.port() == 0 { port::bind_new(at.ip()).await } else { TcpListener::bind(at).await };
        bound
            .inspect_err(
                |error| warn!(%at, %error, "cannot listen for monitoring; continuing without metrics"),
            )
            .ok()
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{VARIABLE}={0}: expected an address such as 127.0.0.1:9464 or 0.0.0.0:0, or `off`")]
pub struct BadAddress(String);

/// A running endpoint. It ends when this value is dropped.
#[derive(Debug)]
pub struct Endpoint {
    address: SocketAddr,
    serving: JoinHandle<()>,
}

impl Endpoint {
    /// Answers at `address`, if possible at the `previous` port. Returns `None` if monitoring is off or the
    /// address is in use, which is no reason to stop a service.
    pub async fn start(
        address: MonitoringAddress,
        previous: Option<u16>,
        of: Arc<impl Monitored>,
    ) -> Option<Endpoint> {
        let listener = address.bind(previous).await?;
        let address = listener.local_addr().ok()?;
        Some(Endpoint { address, serving: tokio::spawn(http::serve(listener, of)) })
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_and_a_wrong_one_is_refused_with_the_right_form() {
        let read = |text: &str| text.parse::<MonitoringAddress>();
        assert_eq!(read("off"), Ok(MonitoringAddress::Off));
        assert_eq!(read(""), Ok(MonitoringAddress::default()));
        assert_eq!(read("0.0.0.0:9464"), Ok(MonitoringAddress::At(([0, 0, 0, 0], 9464).into())));
        for wrong in ["9464", "localhost:9464", "on", "OFF"] {
            assert!(read(wrong).unwrap_err().to_string().contains("0.0.0.0:0, or `off`"));
        }
    }

    #[tokio::test]
    async fn a_free_port_is_kept_over_restarts_and_a_taken_one_is_given_up() {
        let any = MonitoringAddress::default();
        let first = any.bind(None).await.unwrap();
        let known = first.local_addr().unwrap();
        let port = Some(known.port());
        let moved = any.bind(port).await.unwrap().local_addr().unwrap();
        assert_ne!(moved, known);
        assert!(MonitoringAddress::At(known).bind(None).await.is_none());
        drop(first);
        assert_eq!(any.bind(port).await.unwrap().local_addr().unwrap(), known);
        assert!(MonitoringAddress::Off.bind(port).await.is_none());
    }
}
