//! What a replica knows after a restart.

use super::views::{batch, interrupted, is_body};
use super::*;
use crate::record::tests::as_stored;
use crate::record::{FOREIGN, Seal};

/// All that binds a replica.
fn promised(replica: &Lanes) -> impl PartialEq + std::fmt::Debug + use<> {
    let Lanes { state, registers, beginning, .. } = replica;
    let open = registers.lanes().iter().flatten().filter(|vote| vote.item.slot > replica.decided());
    let has_announced = registers.begun() == registers.floor();
    let proposed = replica.proposed.max(replica.decided()).max(beginning.bound());
    let view = (state.view, state.installed, beginning.clone(), registers.floor(), has_announced);
    (view, replica.decided(), open.copied().collect::<Vec<_>>(), proposed)
}

/// Delivers all messages. Before each, all replicas must be able to resume with what they have promised.
fn deliver_and_resume(net: &mut Net) {
    while let Some((from, to, message)) = net.queue.pop_front() {
        for (me, replica) in net.replicas.iter().enumerate() {
            for records in as_stored(&net.records[me], &replica.standing()) {
                let (resumed, decided) = net.resumed(me, records).unwrap();
                assert_eq!((promised(&resumed), &decided), (promised(replica), &net.decided[me]));
            }
        }
        if !net.cut.contains(&from) && !net.cut.contains(&to) {
            net.deliver(from, to, &message);
        }
    }
}

#[test]
fn a_replica_that_restarts_at_any_point_of_a_view_change_keeps_its_promises() {
    for voter in [1, 2] {
        let mut net = interrupted(voter);
        deliver_and_resume(&mut net);
        net.step(ReplicaId(1), EngineEvent::Offer(entry(1, 2)));
        net.step(ReplicaId(1), EngineEvent::Resign);
        deliver_and_resume(&mut net);
        assert_eq!((net.replicas[2].status().view, net.entries(2).len()), (View(2), 2));
    }
}

#[test]
fn a_replica_that_restarts_between_views_sends_its_view_change_again() {
    let mut net = interrupted(1);
    net.hold(|message| matches!(message, Message::ViewChange(_)));
    net.restart(2, net.records[2].clone());
    net.deliver_all();
    assert_eq!(net.entries(2), [entry(1, 1).digest()]);
}

#[test]
fn a_batch_is_stored_once_and_before_its_beginning_is_acknowledged() {
    let mut net = interrupted(1);
    let named = batch(&net, 1);
    net.hold(|message| matches!(message, Message::Acknowledge { .. }));
    for (me, held) in [(1, 0), (2, 1)] {
        let (resumed, _) = net.resumed(me, net.records[me].clone()).unwrap();
        assert_eq!(resumed.state.body(Slot(1), &named.digest()), Some(named.clone()));
        assert_eq!(net.records[me].iter().filter(|it| matches!(it, Record::Held { .. })).count(), held);
    }
}

#[test]
fn a_stored_decision_has_its_batch_unless_a_stored_vote_has_it() {
    for kind in [PAXOS, MINBFT] {
        let mut net = Net::new(kind);
        net.cut = vec![ReplicaId(2)];
        net.offer(0, entry(1, 1));
        net.cut.clear();
        net.pass(2_000);
        for (me, has_batch) in [(1, kind == MINBFT), (2, true)] {
            let Some(Record::Decided { batch, .. }) = net.records[me].last() else { panic!("no decision") };
            assert_eq!(batch.is_some(), has_batch);
            assert_eq!(net.resumed(me, net.records[me].clone()).unwrap().1, net.decided[me]);
        }
    }
}

#[test]
fn a_batch_with_a_vote_outlasts_the_proposal_of_a_later_view() {
    let mut net = interrupted(1);
    let voted = batch(&net, 1);
    net.hold(is_body);
    let later = batch(&net, 2);
    let begun = net.certify(Beginning { view: View(3), ..Beginning::default() });
    net.deliver(ReplicaId(0), ReplicaId(1), &Message::Begun(begun));
    net.deliver(
        ReplicaId(0),
        ReplicaId(1),
        &Message::Propose { view: View(3), batches: vec![(Slot(1), later)] },
    );
    assert_eq!(net.replicas[1].state.body(Slot(1), &voted.digest()), Some(voted));
}

#[test]
fn repeated_records_do_no_harm_and_missing_ones_stop_the_replica() {
    let mut net = Net::with_window(PAXOS, 1);
    (1..=3).for_each(|number| net.offer(0, entry(1, number)));
    let decided = |records: Vec<_>| net.resumed(1, records).map(|(_, decided)| decided.len());
    let all = net.records[1].clone();
    assert_eq!(decided([all.clone(), all.clone()].concat()), Ok(3));
    assert_eq!(decided(all[1..].to_vec()), Err(Unfit("a decided batch is missing")));
    let last = net.replicas[1].decision(Slot(3), net.decided[1][2].1.clone()).unwrap();
    assert_eq!(decided(vec![last]), Err(Unfit("a decision is missing")));
}

#[test]
fn a_seal_is_stored_once_and_ends_votes_and_decisions_also_after_a_restart() {
    let mut net = Net::new(MINBFT);
    net.offer(0, entry(1, 1));
    let seal = Seal { configuration: ConfigurationNumber(0), slot: Slot(0), order: None };
    let before = net.records[2].len();
    let stored = vec![Record::Sealed(Seal { slot: Slot(1), ..seal })];
    for _ in 0..2 {
        net.step(ReplicaId(2), EngineEvent::Seal(seal));
        assert_eq!((&net.records[2][before..], net.replicas[2].standing()), (&stored[..], stored.clone()));
    }

    net.restart(2, net.records[2].clone());
    net.offer(0, entry(1, 2));
    net.pass(2_000);
    assert_eq!((net.entries(0).len(), net.entries(2).len(), net.replicas[2].read_index()), (2, 1, None));
    assert_eq!(Net::new(PAXOS).resumed(2, stored).err(), Some(FOREIGN));
}

#[test]
fn the_standing_records_name_only_the_last_view_and_an_earlier_one_changes_nothing() {
    let mut net = interrupted(1);
    net.deliver_all();
    let began = Record::Began(net.replicas[2].begun[&View(1)].clone());
    assert_eq!([0, 2].map(|me| net.replicas[me].standing()), [vec![], vec![began.clone()]]);
    let entered = Record::Entered { view: View(1), view_votes: Vec::new() };
    assert!(net.resumed(2, vec![began, entered.clone()]).unwrap().0.state.installed);
    let (with_a_core, _) = Net::new(MINBFT).resumed(2, vec![entered]).unwrap();
    assert_eq!(with_a_core.state.view, View(0), "its new core is in no view");
}

#[test]
fn a_restarted_proposer_passes_its_turn_if_it_has_voted_in_a_later_slot() {
    let mut net = Net::new((FaultModel::Crash, Schedule::Rotating));
    net.offer(2, entry(1, 1));
    let is_later = |record: &_| matches!(record, Record::Voted(vote) if vote.ballot.slot == Slot(2));
    net.restart(1, net.records[1].iter().filter(|it| is_later(*it)).cloned().collect());
    let passes = |message: &_| matches!(message, Message::Endorse { batches, .. } if batches[..] == [(Slot(1), Batch::nil())]);
    assert!(!net.hold(passes).is_empty());
}
