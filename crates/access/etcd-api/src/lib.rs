//! etcd's v3 API, in front of a service of [`smr_etcd_store`].
//!
//! ```text
//!   grpc | json -> api -> methods -> kv, leases ----------------> store -> gateway
//!                            `-----> watch -> watchers (pure)       ^
//!                                       `---> feed: one for all ----'
//! ```
//!
//! `lists` reads ranges in pages, `places` and `room` bound the memory of responses, and `pieces` sends them.
//! `scans` fetches the pages, and `relists` updates the `kept_lists` that callers repeat.
//! `feed` keeps a `ring` of events and a `cache` of values, and detects `silence`. `drafts` joins fragments.
//! `locks` and `elections` keep a `queue` of keys. Its waiters share `rosters`, and `deletions` wakes them.
//! `auth` manages users and their `passwords`, and `callers` finds the user of a request.
//! `members` lists the gateways, as `membership` decides. `holds` keep the history for long readers.
//! `check` refuses requests as etcd does, and `failure` has its error texts.
//! `snapshot` writes the file of an etcd, by `schema` and `bolt`. `import` copies one, or a running etcd.

mod alarms;
mod api;
mod auth;
mod bolt;
mod cache;
mod callers;
mod check;
mod compactor;
mod deletions;
mod drafts;
mod elections;
mod failure;
mod feed;
mod grpc;
mod hashes;
mod holds;
mod import;
mod json;
mod kept_lists;
mod kv;
mod leases;
mod lists;
mod locks;
mod members;
mod membership;
mod methods;
mod options;
mod passwords;
mod pieces;
mod places;
mod queue;
mod relists;
mod ring;
mod room;
mod rosters;
mod scans;
mod schema;
mod silence;
mod snapshot;
mod store;
mod watch;
mod watchers;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use smr_gateway::{Gateway, Port, Routes, serve_routes};

pub use import::{Aftermath, ImportError, Imported, Running, SnapshotFile, Source, import};
pub use options::{Advertised, Options, Retention, client_url};

/// Like [`smr_gateway::serve`], for callers of etcd. It needs a runtime with several threads.
///
/// # Errors
/// The address of the listener cannot be read.
pub async fn serve(
    gateway: Gateway,
    port: Port,
    options: Options,
    stop: impl Future<Output = ()>,
) -> io::Result<()> {
    let (gateway, listen) = (Arc::new(gateway), port.listener.local_addr()?);
    let scheme = if port.tls.is_some() { "https" } else { "http" };
    let membership = members::membership(gateway.descriptor(), listen, scheme, options).await;
    let api =
        Arc::new(api::Api::new(store::Store::of_member(Arc::clone(&gateway), membership), listen, scheme));
    // A quiet watcher would resume at its old revision, and find that compacted.
    let routes = Routes::of(json::routes(&api), grpc::routes(&api), port.plain()?, Duration::MAX);
    let stop = async {
        tokio::select! {
            () = stop => members::leave(&api.store).await,
            never = members::attend(&api.store) => match never {},
            never = compactor::run(&api.store) => match never {},
        }
        api.stop();
    };
    serve_routes(&gateway, routes, port, stop).await;
    Ok(())
}
