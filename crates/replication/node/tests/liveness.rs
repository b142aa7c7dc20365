//! Replicas learn from their links whether a peer runs.

use smr_consensus::ProtocolName::Paxos;
use smr_node::{Applications, NodeStatus};
use smr_replica::FirstConfiguration;
use smr_transport::frame::read_frame;
use smr_transport::tls::{self, ALPN_PEER, Arrival};
use tokio::time::timeout;

use crate::common::{DEADLINE, Service};

const HOUR_MS: u64 = 3_600_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_primary_whose_links_close_is_replaced_without_a_timeout() {
    let shape = |first: &mut FirstConfiguration| first.config.consensus.patience_ms = HOUR_MS;
    let mut service = Service::under(Paxos, &Applications::builtin(), shape, |_| {}).await;
    let is_linked = |status: &NodeStatus| status.certified && status.peers.iter().all(|peer| peer.connected);
    service.wait("all links", &[0, 1, 2], is_linked).await;
    service.nodes[0] = None;
    service.wait("another primary", &[1, 2], |status| status.primary.0 != 0).await;
    service.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_without_messages_sends_heartbeats() {
    let shape = |first: &mut FirstConfiguration| {
        let config = &mut first.config;
        (config.consensus.patience_ms, config.consensus.status_ms) = (HOUR_MS, HOUR_MS);
        (config.repeat_ms, config.ceremony_ms) = (60_000, 60_000);
    };
    let (_service, late) = Service::begun(Paxos, &Applications::builtin(), shape, |_| {}, 1).await;
    let heartbeat = async {
        let (stream, _) = late[0].listener.accept().await.unwrap();
        let config = tls::server_config(late[0].identity.channel(), &[ALPN_PEER]);
        let (mut link, _) = Arrival::hear(stream).await.unwrap().accept(&config).await.unwrap();
        while !read_frame(&mut link, 1 << 20).await.unwrap().unwrap().is_empty() {}
    };
    timeout(DEADLINE, heartbeat).await.unwrap();
}
