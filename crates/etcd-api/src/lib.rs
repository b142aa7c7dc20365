//! etcd's v3 API, in front of a service of [`smr_etcd_store`].
//!
//! ```text
//!   grpc | json -> api -> methods -> kv, leases ----------------> store -> gateway
//!                            `-----> watch -> watchers (pure)       ^
//!                                       `---> feed: one for all ----'
//! ```
//!
//! `check` refuses requests as etcd does, and `failure` has its error texts. `import` copies a running etcd.
//!
//! **Internal to SMRCloud**: its interface may change with any release. See `docs/stability.md`.

mod api;
mod check;
mod failure;
mod feed;
mod grpc;
mod import;
mod json;
mod kv;
mod leases;
mod methods;
mod source;
mod store;
mod watch;
mod watchers;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use smr_gateway::{Gateway, Routes, serve_routes};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

pub use import::{ImportError, Imported, import};
pub use source::Source;

/// Like [`smr_gateway::serve`], for callers of etcd.
///
/// # Errors
/// The address of the listener cannot be read.
pub async fn serve(
    gateway: Gateway,
    listener: TcpListener,
    tls: Option<ServerConfig>,
    stop: impl Future<Output = ()>,
) -> io::Result<()> {
    let (gateway, listen) = (Arc::new(gateway), listener.local_addr()?);
    let api =
        Arc::new(api::Api::new(Arc::clone(&gateway), listen, if tls.is_some() { "https" } else { "http" }));
    let tls = tls.map(|mut config| {
        config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
        TlsAcceptor::from(Arc::new(config))
    });
    // A quiet watcher would resume at its old revision, and find that compacted.
    let routes = Routes::of(&gateway, json::routes(&api), grpc::routes(&api), listen.ip(), Duration::MAX);
    let stop = async {
        stop.await;
        api.stop();
    };
    serve_routes(&gateway, routes, listener, tls, stop).await;
    Ok(())
}
