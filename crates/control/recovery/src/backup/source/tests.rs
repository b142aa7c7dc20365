use std::sync::Arc;

use smr_consensus::ProtocolName;
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_crypto::IdentityKey;
use smr_fixtures::node_status;
use smr_node::backup::{Part, Question};
use smr_node::operator::{Answer, Ask};
use smr_node::{Identity, NodeStatus};
use smr_replica::{Config, FirstConfiguration, Scheduling, Snapshot};
use smr_state::Chunk;
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{ALPN_OPERATOR, ChannelKey, accept, server_config};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

/// A replica that sends the snapshot, a section in each answer, after `change` has changed it.
async fn source(snapshot: &Arc<Snapshot>, change: fn(Part) -> Part) -> Client {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::create_or_open(&dir.path().join("r")).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, channel) = (listener.local_addr().unwrap().to_string(), identity.channel().public());
    let snapshot = snapshot.clone();
    tokio::spawn(async move {
        let config = server_config(identity.channel(), &[ALPN_OPERATOR]);
        let (mut stream, _) = accept(&config, listener.accept().await.unwrap().0).await.unwrap();
        while let Ok(Some(question)) = read_frame(&mut stream, 1 << 20).await {
            let data = match serde_json::from_slice::<Ask>(&question) {
                Ok(Ask::Backup(Question::Leaves { block })) => {
                    smr_wire::encode(&snapshot.leaves(block).unwrap())
                }
                Ok(Ask::Backup(Question::Chunks { section, .. })) => {
                    let chunks = snapshot.sections()[section as usize].chunks().to_vec();
                    let of = u8::try_from(chunks.len()).unwrap();
                    smr_wire::encode(&vec![change(Part { section, first: 0, of, chunks })])
                }
                Ok(Ask::Lengths) => {
                    let changed = |length| {
                        change(Part { section: 0, first: 0, of: length, chunks: vec![Chunk::new(vec![]); 2] })
                            .of
                    };
                    snapshot.lengths().into_iter().map(changed).collect()
                }
                // As a replica does that waits for its upgrade.
                Ok(Ask::Chunks { .. }) => {
                    let refusal = Answer::Refused("unknown variant `chunks`".to_owned());
                    write_frame(&mut stream, &serde_json::to_vec(&refusal).unwrap()).await.unwrap();
                    stream.flush().await.unwrap();
                    continue;
                }
                other => panic!("{other:?}"),
            };
            for frame in [serde_json::to_vec(&Answer::Data).unwrap(), data] {
                write_frame(&mut stream, &frame).await.unwrap();
            }
            stream.flush().await.unwrap();
        }
    });
    Client::connect(&address, channel, &ChannelKey::from_seed(&[1; 32]), TIMEOUT).await.unwrap()
}

#[tokio::test]
async fn sections_that_a_replica_changed_come_from_another_one() {
    let section = |number: u8| Section::new(&[0, 1, 2].map(|chunk| Chunk::new(vec![number, chunk])));
    let snapshot = Arc::new(Snapshot::of_sections((0..20).map(section).collect()));
    let checkpoint = Checkpoint { slot: Slot(8), digest: snapshot.digest() };
    let certificate = CheckpointCertificate { checkpoint, votes: Vec::new() };
    let offer = Offer { certificate, count: snapshot.count(), root: snapshot.root() };
    let swapped = |part: Part| {
        let mut chunks = part.chunks;
        chunks.swap(0, 1);
        Part { chunks, ..part }
    };
    let elsewhere = |part: Part| Part { section: part.section + 1, ..part };
    let endless = |part: Part| Part { of: u8::MAX, ..part };
    let changes: [fn(Part) -> Part; 4] = [|part| part, swapped, elsewhere, endless];
    let mut sources = Sources { sources: Vec::new(), faults: 1, last: None };
    for (replica, change) in changes.into_iter().enumerate() {
        sources.sources.push((ReplicaId::at(replica), source(&snapshot, change).await));
    }
    let mut copied = Vec::new();
    let write = |section: &Section, _| {
        copied.push(section.digest());
        Ok::<(), BackupError>(())
    };
    sources.copy(&offer, write).await.unwrap();
    assert_eq!(copied, snapshot.sections().iter().map(Section::digest).collect::<Vec<_>>());
    let left: Vec<ReplicaId> = sources.sources.iter().map(|(replica, _)| *replica).collect();
    assert_eq!(left, [ReplicaId(0)], "the others are not asked again");
    sources.sources.push((ReplicaId(1), source(&snapshot, swapped).await));
    let chunks = snapshot.sections()[7].chunks();
    assert_eq!(
        sources.chunks(7, 0, &Vec::from_iter(chunks.iter().map(Chunk::digest))).await.unwrap(),
        chunks
    );
    sources.sources.insert(0, (ReplicaId(3), source(&snapshot, endless).await));
    assert_eq!(sources.lengths(&offer).await.unwrap(), snapshot.lengths());
}

/// A replica whose status after so many earlier questions is `status`. Returns the last checkpoints that its
/// orders named, once the connection ends.
async fn ordered(status: fn(u64) -> NodeStatus) -> (Client, JoinHandle<Vec<Slot>>) {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::create_or_open(&dir.path().join("r")).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, channel) = (listener.local_addr().unwrap().to_string(), identity.channel().public());
    let replica = tokio::spawn(async move {
        let config = server_config(identity.channel(), &[ALPN_OPERATOR]);
        let (mut stream, _) = accept(&config, listener.accept().await.unwrap().0).await.unwrap();
        let (mut orders, mut asked) = (Vec::new(), 0..);
        while let Ok(Some(question)) = read_frame(&mut stream, 1 << 20).await {
            let answer = match serde_json::from_slice::<Ask>(&question).unwrap() {
                Ask::Status => Answer::Status(Box::new(status(asked.next().unwrap()))),
                Ask::Order(Order::Signed(smr_replica::Order::Checkpoint(order))) => {
                    orders.push(order.last);
                    Answer::Ordered
                }
                _ => Answer::Refused("no snapshot yet".to_owned()),
            };
            write_frame(&mut stream, &serde_json::to_vec(&answer).unwrap()).await.unwrap();
            stream.flush().await.unwrap();
        }
        orders
    });
    (Client::connect(&address, channel, &ChannelKey::from_seed(&[1; 32]), TIMEOUT).await.unwrap(), replica)
}

#[tokio::test]
async fn each_checkpoint_that_comes_too_early_is_followed_by_another_order_until_the_replicas_halt() {
    let (client, replica) = ordered(|asked| {
        let released = [serde_json::json!({ "from": 1, "number": 1, "builds": [] })];
        let programs = serde_json::json!({ "released": released, "checkpoint": 8 + asked, "command": 0 });
        let halted = (asked == 2).then(|| "its state is wrong".to_owned());
        let programs = serde_json::from_value(programs).unwrap();
        NodeStatus { programs, halted, ..node_status(0) }
    })
    .await;
    let administrator = IdentityKey::from_seed(&[1; 32]);
    let first = FirstConfiguration {
        name: "kv".to_owned(),
        application: "kv".to_owned(),
        protocol: ProtocolName::Pbft,
        faults: 0,
        members: Vec::new(),
        administrator: administrator.public(),
        durable: true,
        scheduling: Scheduling { preset: "rounds".to_owned(), primaries: 1, steps: 1 },
        config: Config::default(),
    };
    let genesis = Genesis::new(first);
    let voters = Voters { protocol: genesis.protocol, faults: 0, keys: Vec::new() };
    let mut sources = Sources { sources: vec![(ReplicaId(0), client)], faults: 0, last: None };
    let error = sources.agree(&(administrator, genesis.service()), &genesis, &voters).await.unwrap_err();
    assert!(error.to_string().ends_with("replica 0 cannot continue: its state is wrong"), "{error}");
    drop(sources);
    assert_eq!(replica.await.unwrap(), [8, 9, 10].map(Slot));
}
