//! Proposals that leave before they are on disk, and votes that only the primary needs.

use super::*;

const PRIMARY: ReplicaId = ReplicaId(0);

fn net(kind: (FaultModel, Schedule)) -> Net {
    let mut net = Net::new(kind);
    net.deliver_all();
    (0..3).for_each(|me| net.step(ReplicaId(me), EngineEvent::ProposeAhead));
    net
}

fn paxos() -> Net {
    net(PAXOS)
}

/// Starts the primary again with these records. Its unsent messages are lost.
fn restart(net: &mut Net, records: Vec<RecordOf<Lanes>>) {
    net.restart(0, records);
    net.step(PRIMARY, EngineEvent::ProposeAhead);
}

#[test]
fn a_proposal_leaves_after_the_record_of_its_view_and_before_the_vote_for_it() {
    let mut net = paxos();
    let mut effects = EngineEffects::default();
    let event = EngineEvent::Offer(entry(1, 1));
    net.replicas[0].step(EngineInput { clock: net.clock, event }, &mut effects);
    let order = effects.drain().filter_map(|effect| match effect {
        EngineEffect::Persist(Record::ProposesAhead(View(0))) => Some("stores the view"),
        EngineEffect::Broadcast(Message::Propose { .. }) => Some("proposes"),
        EngineEffect::Persist(Record::Voted(_)) => Some("stores the vote"),
        EngineEffect::Broadcast(Message::Endorse { batches, .. }) if batches.is_empty() => Some("votes"),
        _ => None,
    });
    assert_eq!(order.collect::<Vec<_>>(), ["stores the view", "proposes", "stores the vote", "votes"]);
}

#[test]
fn a_proposal_is_no_vote() {
    let mut net = paxos();
    net.step(PRIMARY, EngineEvent::Offer(entry(1, 1)));
    net.deliver_if(|_, message| matches!(message, Message::Propose { .. }));
    assert!(net.records[1].iter().any(|record| matches!(record, Record::Voted(_))));
    assert!(net.decided.iter().all(Vec::is_empty));
}

#[test]
fn all_decide_though_the_backups_do_not_hear_each_other() {
    let mut net = paxos();
    net.step(PRIMARY, EngineEvent::Offer(entry(1, 1)));
    while let Some((from, to, message)) = net.queue.pop_front() {
        assert!(from == PRIMARY || to == PRIMARY, "{from} to {to}: {message:?}");
        net.deliver(from, to, &message);
    }
    assert!(net.decided.iter().all(|decided| decided.len() == 1));
}

#[test]
fn a_primary_that_lost_a_proposal_makes_no_other_in_its_view() {
    let mut net = paxos();
    let (lost, next) = (entry(1, 1), entry(2, 1));
    net.step(PRIMARY, EngineEvent::Offer(lost.clone()));
    net.deliver_if(|_, message| matches!(message, Message::Propose { .. }));
    let standing = net.replicas[0].standing();
    restart(&mut net, standing);
    net.step(PRIMARY, EngineEvent::Offer(next.clone()));
    assert!(!net.queue.iter().any(|(.., message)| matches!(message, Message::Propose { .. })));
    net.deliver_all();
    assert!(net.replicas.iter().all(|replica| replica.status().view == View(1)));
    assert_eq!(net.entries(0), [lost.digest(), next.digest()]);
    net.assert_agreement();
}

#[test]
fn a_restarted_primary_resigns_again_when_it_first_hears_a_peer_and_in_each_period() {
    let mut net = paxos();
    net.offer(0, entry(1, 1));
    let records = net.records[0].clone();
    restart(&mut net, records);
    let resigns = |net: &mut Net| {
        net.queue.drain(..).any(|(.., said)| matches!(said, Message::SyncMessage(SyncMessage::Resigns(_))))
    };
    assert!(resigns(&mut net));
    let status = SyncMessage::Status { view: View(0), installed: true, decided: Slot(1) }.into();
    for (peer, is_first) in [(1, true), (2, true), (1, false)] {
        net.deliver(ReplicaId(peer), PRIMARY, &status);
        assert_eq!(resigns(&mut net), is_first);
    }
    net.pass(net.config.status_ms);
    assert!(net.replicas.iter().map(Lanes::status).all(|now| now.view == View(1) && now.installed));
}

#[test]
fn only_paxos_proposes_ahead_and_trusted_cores_must_sign_each_proposal() {
    for kind in &FAMILY[1..] {
        let mut net = net(*kind);
        (0..3).for_each(|me| net.offer(me, entry(1, u64::from(me) + 1)));
        assert_eq!(net.entries(0).len(), 3);
        assert!(!net.records.concat().iter().any(|record| matches!(record, Record::ProposesAhead(_))));
        let unsigned = Message::Propose { view: View(0), batches: vec![(Slot(9), Batch::nil())] };
        assert_eq!(Verified::check(PRIMARY, unsigned, &net.rules()).is_ok(), kind.0 == FaultModel::Crash);
    }
}
