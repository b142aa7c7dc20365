//! etcd's v3 API, in front of a service of [`smr_etcd_store`].
//!
//! ```text
//!   grpc | json -> api -> methods -> kv, leases ----------------> store -> gateway
//!                            `-----> watch -> watchers (pure)       ^
//!                                       `---> feed: one for all ----'
//! ```
//!
//! `lists` reads ranges in pages, `places` and `room` bound the memory of responses, and `pieces` sends them.
//! `feed` keeps a `ring` of events and a `cache` of values, and detects `silence`. `drafts` joins fragments.
//! `locks` and `elections` keep a `queue` of keys, and `deletions` wakes its waiters.
//! `check` refuses requests as etcd does, and `failure` has its error texts. `import` copies a running etcd.
//!
//! **Internal to SMRCloud**: its interface may change with any release. See `docs/stability.md`.

mod api;
mod cache;
mod check;
mod deletions;
mod drafts;
mod elections;
mod failure;
mod feed;
mod grpc;
mod import;
mod json;
mod kv;
mod leases;
mod lists;
mod locks;
mod methods;
mod pieces;
mod places;
mod queue;
mod ring;
mod room;
mod scans;
mod silence;
mod source;
mod store;
mod upgrade;
mod watch;
mod watchers;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use smr_gateway::{Certificate, Gateway, Routes, serve_routes};
use tokio::net::TcpListener;

pub use import::{ImportError, Imported, import};
pub use source::Source;

/// Like [`smr_gateway::serve`], for callers of etcd. It needs a runtime with several threads.
///
/// # Errors
/// The address of the listener cannot be read.
pub async fn serve(
    gateway: Gateway,
    listener: TcpListener,
    tls: Option<Certificate>,
    stop: impl Future<Output = ()>,
) -> io::Result<()> {
    let (gateway, listen) = (Arc::new(gateway), listener.local_addr()?);
    let api =
        Arc::new(api::Api::new(Arc::clone(&gateway), listen, if tls.is_some() { "https" } else { "http" }));
    let plain = tls.is_none().then_some(listen.ip());
    // A quiet watcher would resume at its old revision, and find that compacted.
    let routes = Routes::of(json::routes(&api), grpc::routes(&api), plain, Duration::MAX);
    let stop = async {
        stop.await;
        api.stop();
    };
    serve_routes(&gateway, routes, listener, tls, stop).await;
    Ok(())
}
