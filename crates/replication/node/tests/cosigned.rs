//! The proofs that the calls of one client get from four replicas.

use smr_wire::ReplyProof;
use tokio::time::timeout;

use crate::common::{DEADLINE, Service, call};

const ALL: &[usize] = &[0, 1, 2, 3];

async fn counted(service: &Service, name: &str) -> u64 {
    service.wait("a status", ALL, |_| true).await.iter().map(|status| status.counters[name]).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn reads_beside_writes_take_no_slot_and_a_call_for_a_proof_gets_the_service_key() {
    let service = Service::start(|_| {}).await;
    let client = service.client(ALL).await;
    call(&client, "put a one").await;
    let mixed = async {
        while counted(&service, "replies_by_read_quorum").await < 8 {
            let (put, got) = tokio::join!(call(&client, "put b two"), call(&client, "get a"));
            assert_eq!((&*put, &*got), ("ok", "one"));
        }
    };
    timeout(DEADLINE, mixed).await.expect("reads without a slot");
    assert!(counted(&service, "replies_by_reply_keys").await > 0);

    let (proven, got) = tokio::join!(client.call_proven("get b".into()), call(&client, "get b"));
    assert!(matches!(proven.unwrap().proof, ReplyProof::Certified { .. }));
    assert_eq!((&*got, client.stats().lies), ("two", 0));
    service.stop().await;
}
