//! A replica in memory that lost its trusted core returns with a new one.

use std::net::SocketAddr;
use std::num::NonZeroUsize;

use crate::common::{ADMINISTRATOR, DEADLINE, Service, call, replica_dir};
use smr_consensus::ProtocolName;
use smr_crypto::IdentityKey;
use smr_node::operator::{Client, NodePhase, OperatorError, Order};
use smr_node::serve::GENESIS_FILE;
use smr_node::{Applications, Node, NodeStatus, Provisioned};
use smr_replica::{FirstConfiguration, Genesis, ReadmissionCertificate, ZoneGrant};
use smr_transport::tls::ChannelKey;
use smr_wire::{ConfigurationNumber, ReplicaId, Timestamp};
use tokio::time::timeout;

const ALL: &[usize] = &[0, 1, 2];

/// Restarts replica 1 in its directory, with a new trusted core.
#[expect(clippy::unwrap_used, reason = "what helps a test fails as a test does")]
async fn start_again(service: &mut Service) {
    // The deployment writes this file.
    let genesis = replica_dir(&service.dir, 1).join(GENESIS_FILE);
    std::fs::write(genesis, service.genesis.bytes()).unwrap();
    let address: SocketAddr = service.genesis.members[1].address.parse().unwrap();
    let again = Provisioned::provision(&replica_dir(&service.dir, 1), address).await.unwrap();
    let parts = again.join(Genesis::clone(&service.genesis), NonZeroUsize::MIN).unwrap();
    service.nodes[1] = Some(Node::start(parts, &Applications::builtin()).unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_with_a_new_core_votes_again_once_the_administrator_vouches_for_it() {
    let shape = |genesis: &mut FirstConfiguration| genesis.config.checkpoint_slots = 16;
    let mut service = Service::under(ProtocolName::Ebawa, &Applications::builtin(), shape, |_| {}).await;
    let client = service.client(ALL).await;
    assert_eq!(call(&client, "put a one").await, "ok");

    let gone = service.nodes[1].take().unwrap();
    timeout(DEADLINE, gone.stop()).await.unwrap().unwrap();
    for number in 0..40 {
        assert_eq!(call(&client, &format!("put b {number}")).await, "ok");
    }
    start_again(&mut service).await;
    let follows = |status: &NodeStatus| status.phase == NodePhase::Rejoining && status.executed.0 >= 40;
    let seen = service.wait("it follows", &[1], follows).await;
    assert_eq!(seen[0].configuration, ConfigurationNumber(0));
    let incarnation = seen[0].incarnation;
    assert_ne!(incarnation, service.genesis.members[1].incarnation);

    let administrator = IdentityKey::from_seed(&ADMINISTRATOR);
    let id = service.genesis.service();
    let readmit = |configuration| {
        ReadmissionCertificate::sign(&administrator, id, ReplicaId(1), configuration, incarnation)
    };
    let mut operator = service.operator(1).await;
    operator.readmit(readmit(ConfigurationNumber(7))).await.unwrap();
    operator.readmit(readmit(ConfigurationNumber(0))).await.unwrap();
    let votes = |status: &NodeStatus| {
        status.phase == NodePhase::Ready && status.configuration == ConfigurationNumber(1)
    };
    service.wait("all are in the next configuration", ALL, votes).await;

    // Without a vote of the readmitted replica, nothing would be decided from here on.
    let other = service.nodes[2].take().unwrap();
    timeout(DEADLINE, other.stop()).await.unwrap().unwrap();
    assert_eq!(call(&client, "get b").await, "39");
    assert_eq!(call(&client, "put a two").await, "ok");
    client.close().await;
    service.agree(&[0, 1]).await;
    service.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_supervisor_of_a_zone_readmits_its_replica_and_may_do_nothing_else() {
    const ZONE: [u8; 32] = [78; 32];
    let mut service = Service::under(ProtocolName::Ebawa, &Applications::builtin(), |_| {}, |_| {}).await;
    let (administrator, id) = (IdentityKey::from_seed(&ADMINISTRATOR), service.genesis.service());
    service.wait("a key", ALL, |status| status.certified).await;

    let gone = service.nodes[1].take().unwrap();
    timeout(DEADLINE, gone.stop()).await.unwrap().unwrap();
    start_again(&mut service).await;
    service.wait("it follows", &[1], |status| status.phase == NodePhase::Rejoining).await;

    let zone = ChannelKey::from_seed(&ZONE);
    let replicas = [service.genesis.members[1].identity].into();
    let grant = ZoneGrant::sign(&administrator, id, zone.public(), replicas, Timestamp(u64::MAX));
    let connect = async |replica: usize, key: &ChannelKey| {
        let member = &service.genesis.members[replica];
        Client::connect_in_zone(&member.address, member.channel, key, grant.clone(), DEADLINE).await
    };
    let refusal = |refused: Result<_, OperatorError>| refused.map(drop).unwrap_err().to_string();
    assert!(refusal(connect(2, &zone).await).contains("is not of the zone"));
    assert!(refusal(connect(1, &ChannelKey::from_seed(&[79; 32])).await).contains("for another key"));

    let mut supervisor = connect(1, &zone).await.unwrap();
    for refused in [supervisor.stop().await, supervisor.order(Order::Finish).await] {
        assert!(refused.unwrap_err().to_string().contains("only the administrator"));
    }
    let status = supervisor.status().await.unwrap();
    let readmission = ReadmissionCertificate::sign(
        &IdentityKey::from_seed(&ZONE),
        id,
        status.replica,
        status.configuration,
        status.incarnation,
    );
    supervisor.readmit(readmission).await.unwrap();
    let votes = |status: &NodeStatus| {
        status.phase == NodePhase::Ready && status.configuration == ConfigurationNumber(1)
    };
    service.wait("all are in the next configuration", ALL, votes).await;
    service.stop().await;
}
