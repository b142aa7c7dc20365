//! What reads without a slot need of the ordering.

use super::*;

/// Orders an entry, and loses the messages that `is_lost` names by sender and receiver.
fn after_losses(is_lost: impl Fn((u16, u16), &Message) -> bool) -> Net {
    let mut net = Net::new(Config::default());
    net.step(ReplicaId(0), EngineEvent::Offer(entry(1, 1)));
    while let Some((from, to, message)) = net.queue.pop_front() {
        if !is_lost((from.0, to.0), &message) {
            net.deliver(from, to, &message);
        }
    }
    net
}

#[test]
fn a_replica_that_the_primary_leaves_out_decides_without_a_timer() {
    assert_eq!(after_losses(|link, _| link == (0, 3)).entries(3), [entry(1, 1).digest()]);
}

#[test]
fn the_read_index_covers_a_commit_vote_also_after_a_restart_and_a_view_change() {
    let mut net =
        after_losses(|_, it| matches!(it, Message::Vote { ballot, .. } if ballot.phase == Phase::Commit));
    assert_eq!((net.replicas[2].decided(), net.replicas[2].read_index()), (Slot(0), Some(Slot(1))));

    let (certificate, batch) =
        net.replicas[2].state.ledger.window.get(Slot(1)).unwrap().prepared.clone().unwrap();
    let vote = Box::new(crate::record::Vote { ballot: certificate.ballot, batch, ground: () });
    let replica = &mut net.replicas[2];
    *replica = Pbft::new(local(2), Config::default());
    replica.resume(None, vec![Record::Voted(vote), Record::Prepared(certificate)]).unwrap();
    assert_eq!(replica.read_index(), Some(Slot(1)));

    net.replicas.iter_mut().for_each(|replica| replica.leave(View(1)));
    assert_eq!(net.replicas[2].read_index(), None);
    let new_view =
        NewView::sign(&local(1), View(1), net.replicas[1..].iter().map(Pbft::view_change).collect());
    net.replicas[2].on_new_view(new_view);
    assert_eq!((net.replicas[2].decided(), net.replicas[2].read_index()), (Slot(0), Some(Slot(1))));
}
