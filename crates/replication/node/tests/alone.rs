//! A service of one replica whose memory fails. No other replica has its state, but its disk has.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::common::{DEADLINE, Service, call, replica_dir};
use smr_consensus::ProtocolName;
use smr_exec::{Application, Context};
use smr_node::serve::GENESIS_FILE;
use smr_node::{Applications, Ended, Node, Provisioned};
use smr_replica::{FirstConfiguration, Genesis};
use smr_state::RestoreError;
use tokio::time::timeout;

/// Counts commands, and panics instead of making a snapshot once its memory has failed.
struct Counter {
    count: AtomicU64,
    has_failed: Arc<AtomicBool>,
}

impl Application for Counter {
    async fn execute(&self, _: &Context, _: &[u8]) -> Vec<u8> {
        (self.count.fetch_add(1, Ordering::SeqCst) + 1).to_string().into_bytes()
    }

    fn snapshot(&self) -> Vec<u8> {
        assert!(!self.has_failed.load(Ordering::SeqCst), "memory has failed");
        self.count.load(Ordering::SeqCst).to_le_bytes().to_vec()
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let bytes = snapshot.try_into().map_err(|_| RestoreError::new("no count"))?;
        self.count.store(u64::from_le_bytes(bytes), Ordering::SeqCst);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_without_others_ends_when_its_state_is_wrong_and_continues_from_its_disk() {
    let has_failed = Arc::new(AtomicBool::new(false));
    let memory = has_failed.clone();
    let applications =
        Applications::of("counter", move || Counter { count: AtomicU64::new(0), has_failed: memory.clone() });
    let shape = |genesis: &mut FirstConfiguration| {
        (genesis.application, genesis.faults, genesis.durable) = ("counter".to_owned(), 0, true);
        genesis.config.checkpoint_slots = 16;
    };
    let mut service = Service::under(ProtocolName::Solo, &applications, shape, |_| {}).await;
    let client = service.client(&[0]).await;
    let mut answered = 0;
    while answered < 40 {
        answered = call(&client, "").await.parse().unwrap();
    }
    has_failed.store(true, Ordering::SeqCst);
    let mut node = service.nodes[0].take().unwrap();
    let ended = {
        let ended = timeout(DEADLINE, node.ended());
        tokio::pin!(ended);
        loop {
            tokio::select! {
                ended = &mut ended => break ended.unwrap(),
                answer = call(&client, "") => answered = answer.parse().unwrap(),
            }
        }
    };
    assert!(matches!(ended, Err(Ended::Flawed(_))), "{ended:?}");
    drop(node);

    has_failed.store(false, Ordering::SeqCst);
    let dir = replica_dir(&service.dir, 0);
    std::fs::write(dir.join(GENESIS_FILE), service.genesis.bytes()).unwrap();
    let address: SocketAddr = service.genesis.members[0].address.parse().unwrap();
    let again = Provisioned::provision(&dir, address).await.unwrap();
    let parts = again.join(Genesis::clone(&service.genesis), NonZeroUsize::MIN).unwrap();
    service.nodes[0] = Some(Node::start(parts, &applications).unwrap());
    // The last command may have been executed without an answer.
    let next: u64 = call(&client, "").await.parse().unwrap();
    assert!((answered + 1..=answered + 2).contains(&next), "{next} after {answered}");
    service.stop().await;
}
