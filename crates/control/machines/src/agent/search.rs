//! Finds agents of an administrator whose keys are not known, because the record is old or lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use smr_crypto::PublicKey;
use smr_transport::tls::{ChannelKey, Expect};
use tokio::time::timeout;

use super::Client;
use crate::machine::{Reply, Request};

/// Most connections at a time. A process may often have only 1024 open files.
const CONNECTIONS_MAX: usize = 512;

/// The agents at these addresses that obey `administrator`, by their channel keys, with their deposits. Any
/// program could answer so: only a deposit shows which agents belong to a service.
pub async fn search(
    addresses: BTreeSet<String>,
    administrator: &ChannelKey,
    time_limit: Duration,
) -> BTreeMap<PublicKey, Option<String>> {
    let (addresses, mut found) = (Vec::from_iter(addresses), BTreeMap::new());
    for some in addresses.chunks(CONNECTIONS_MAX) {
        let asking: Vec<_> =
            some.iter().map(|at| timeout(time_limit, deposited(at, administrator))).collect();
        found.extend(join_all(asking).await.into_iter().flatten().flatten());
    }
    found
}

async fn deposited(address: &str, administrator: &ChannelKey) -> Option<(PublicKey, Option<String>)> {
    let mut client = Client::connect_to(address, Expect::Any, administrator).await.ok()?;
    match client.perform(Request::Deposited).await.ok()? {
        Reply::Deposited(text) => Some((client.key, text)),
        _ => None,
    }
}
