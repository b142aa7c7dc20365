//! What a view change carries over, and which proposals get a vote around it.

use super::*;
use crate::refused::Refused;

pub(super) fn batch(net: &Net, number: u64) -> Batch {
    Batch::new(net.clock, vec![entry(1, number)])
}

fn proposal(view: u64, slot: u64, batch: Batch) -> Message {
    Message::Propose { view: View(view), batches: vec![(Slot(slot), batch)] }
}

/// The view and slot of each stored vote.
fn votes(net: &Net, me: usize) -> Vec<(u64, u64)> {
    let ballot = |record: &RecordOf<Lanes>| match record {
        Record::Voted(vote) => Some((vote.ballot.view.0, vote.ballot.slot.0)),
        _ => None,
    };
    net.records[me].iter().filter_map(ballot).collect()
}

/// The primary of `paxos` has proposed a batch to `voter` alone, resigned, and is gone.
pub(super) fn interrupted(voter: u16) -> Net {
    let mut net = Net::with_window(PAXOS, 1);
    net.cut = vec![ReplicaId(0)];
    net.deliver(ReplicaId(0), ReplicaId(voter), &proposal(0, 1, batch(&net, 1)));
    (1..3).for_each(|to| net.deliver(ReplicaId(0), ReplicaId(to), &SyncMessage::Resigns(View(0)).into()));
    net
}

pub(super) fn is_body(message: &Message) -> bool {
    matches!(message, Message::SyncMessage(SyncMessage::Body { .. }))
}

#[test]
fn a_view_begins_only_when_a_quorum_has_the_batches_that_it_names() {
    for (voter, other) in [(1, 2), (2, 1)] {
        let mut net = interrupted(voter);
        let bodies = net.hold(is_body);
        let waiting = &net.replicas[other];
        assert!(!waiting.acknowledgements.contains_key(&ReplicaId::at(other)));
        assert_eq!(waiting.new_view.is_some(), other == 2, "a coordinator announces nothing without them");
        for (to, body) in bodies {
            net.deliver(ReplicaId(voter), to, &body);
        }
        net.deliver_all();
        assert!((1..3).all(|me| net.entries(me) == [entry(1, 1).digest()]), "no timer is needed");
    }
}

#[test]
fn a_batch_that_nothing_names_is_not_kept() {
    for voter in [1, 2] {
        let mut net = interrupted(voter);
        net.hold(is_body);
        let unasked = batch(&net, 2);
        for me in 1..3 {
            let body = SyncMessage::Body { slot: Slot(1), batch: unasked.clone() }.into();
            net.deliver(ReplicaId(0), ReplicaId::at(me), &body);
            assert_eq!(net.replicas[me].state.body(Slot(1), &unasked.digest()), None);
        }
    }
}

#[test]
fn the_read_index_covers_a_vote_and_is_unknown_between_views() {
    let mut net = interrupted(1);
    assert_eq!([1, 2].map(|me| net.replicas[me].read_index()), [Some(Slot(1)), Some(Slot(0))]);
    let acknowledged = net.hold(|message| matches!(message, Message::Acknowledge { .. }));
    assert_eq!([1, 2].map(|me| net.replicas[me].read_index()), [None, None]);
    for (to, message) in acknowledged {
        net.deliver(ReplicaId(3 - to.0), to, &message);
    }
    assert_eq!([1, 2].map(|me| net.replicas[me].read_index()), [Some(Slot(1)); 2]);
}

#[test]
fn each_lost_message_of_a_view_change_is_repeated() {
    let kinds: [fn(&Message) -> bool; 3] = [
        |message| matches!(message, Message::ViewChange(_)),
        |message| matches!(message, Message::NewView(_)),
        |message| matches!(message, Message::Acknowledge { .. }),
    ];
    for is_lost in kinds {
        let mut net = interrupted(1);
        assert!(!net.hold(is_lost).is_empty());
        net.pass(2 * net.config.status_ms);
        assert!(net.replicas[1..].iter().map(Lanes::status).all(|now| now.view == View(1) && now.installed));
    }
}

#[test]
fn a_replica_follows_a_new_view_forwards_and_never_back() {
    let mut net = interrupted(1);
    let (_, new_view) = net.hold(|message| matches!(message, Message::NewView(_))).remove(0);
    net.deliver(ReplicaId(1), ReplicaId(0), &new_view);
    assert_eq!(net.replicas[0].status().view, View(1));

    net.replicas[2].leave(View(2));
    net.deliver(ReplicaId(1), ReplicaId(2), &new_view);
    assert_eq!((net.replicas[2].status().view, &net.replicas[2].new_view), (View(2), &None));
}

#[test]
fn a_second_view_change_shows_the_view_of_each_open_vote() {
    let mut net = interrupted(1);
    net.hold(|message| matches!(message, Message::Endorse { .. }));
    let digests = vec![Digest::of("T", &[b"an unknown batch"])];
    for view in [View(2), View(3)] {
        let begun = net.certify(Beginning { view, digests: digests.clone(), ..Beginning::default() });
        net.deliver(ReplicaId(2), ReplicaId(1), &Message::Begun(begun));
    }
    let replica = &mut net.replicas[1];
    assert_eq!(replica.begun.keys().collect::<Vec<_>>(), [&View(1), &View(3)]);
    replica.leave(View(4));
    let change = &replica.changes[&ReplicaId(1)];
    assert_eq!(change.views.iter().map(|it| it.beginning.view).collect::<Vec<_>>(), [View(1), View(3)]);
    assert!(change.is_right(Schedule::Stable, &net.group));
}

#[test]
fn only_the_first_proposal_of_the_proposer_in_the_current_view_and_window_gets_a_vote() {
    let mut net = Net::new(PAXOS);
    let (me, first, second) = (ReplicaId(1), batch(&net, 1), batch(&net, 2));
    for (from, view, slot) in [(0, 3, 1), (0, 0, 17), (2, 0, 1)] {
        net.deliver(ReplicaId(from), me, &proposal(view, slot, first.clone()));
    }
    assert_eq!(votes(&net, 1), []);
    for batch in [&first, &second, &first, &first] {
        net.deliver(ReplicaId(0), me, &proposal(0, 1, batch.clone()));
    }
    assert_eq!(votes(&net, 1), [(0, 1)]);
    let no_right = EngineObservation::Dropped { from: ReplicaId(2), why: Refused::NoRight };
    let equivocation = EngineObservation::Equivocation { by: ReplicaId(0), view: View(0), slot: Slot(1) };
    assert_eq!(net.reports, [(me, no_right), (me, equivocation)]);
}

#[test]
fn no_proposal_replaces_a_batch_that_the_beginning_names() {
    let mut net = Net::new(PAXOS);
    let digests = vec![batch(&net, 1).digest()];
    let begun = net.certify(Beginning { view: View(3), digests, ..Beginning::default() });
    net.deliver(ReplicaId(0), ReplicaId(1), &Message::Begun(begun));
    for slot in [1, 2] {
        net.deliver(ReplicaId(0), ReplicaId(1), &proposal(3, slot, batch(&net, 2)));
    }
    assert_eq!(votes(&net, 1), [(3, 2)]);
}

#[test]
fn a_batch_may_be_ahead_by_one_skew_in_a_proposal_and_by_two_in_a_view_change() {
    for (extra_ms, is_timely) in [(0, true), (1, false)] {
        let mut net = Net::new(PAXOS);
        let (now, skew_ms) = (net.clock, net.config.skew_max_ms);
        let ahead = |ms| proposal(0, 1, Batch::new(now.plus_ms(ms + extra_ms), Vec::new()));
        net.deliver(ReplicaId(0), ReplicaId(1), &ahead(skew_ms));
        assert_eq!(votes(&net, 1).len(), usize::from(is_timely));

        net.clock = now.plus_ms(2 * skew_ms);
        net.deliver(ReplicaId(0), ReplicaId(2), &ahead(2 * skew_ms));
        let replica = &mut net.replicas[2];
        replica.leave(View(1));
        replica.state.clock = now;
        assert_eq!(replica.has_all_of(&replica.changes[&ReplicaId(2)]), is_timely);
    }
}

#[test]
fn a_view_change_does_not_wait_for_a_batch_that_an_installed_state_covers() {
    for (voter, other) in [(1, 2), (2, 1)] {
        let mut net = interrupted(voter);
        let changes = net.hold(|message| matches!(message, Message::ViewChange(_)));
        let checkpoint = Checkpoint { slot: Slot(1), digest: Digest::default() };
        net.step(
            ReplicaId(other),
            EngineEvent::Installed(CheckpointCertificate { checkpoint, votes: vec![] }),
        );
        for (to, change) in changes {
            net.deliver(ReplicaId(3 - to.0), to, &change);
        }
        net.hold(is_body);
        assert!(net.replicas[1..].iter().map(Lanes::status).all(|now| now.view == View(1) && now.installed));
    }
}

#[test]
fn a_view_that_did_not_begin_is_followed_by_the_next() {
    let mut net = interrupted(1);
    let acknowledged = net.hold(|message| matches!(message, Message::Acknowledge { .. }));
    assert_eq!(acknowledged.len(), 2, "each acknowledges once");
    net.replicas[1..].iter_mut().for_each(|replica| replica.leave(View(2)));
    for (to, late) in acknowledged {
        net.deliver(ReplicaId(3 - to.0), to, &late);
    }
    net.pass(net.config.status_ms);
    assert_eq!((net.replicas[1].status().view, net.entries(1)), (View(2), vec![entry(1, 1).digest()]));
}

#[test]
fn the_latest_view_change_and_acknowledgement_of_a_peer_are_kept_until_their_view() {
    let mut net = Net::new(PAXOS);
    let peer = ReplicaId(2);
    let said = [View(1), View(5)].map(|view| {
        net.replicas[2].leave(view);
        let digest = Digest::default();
        let signature = key(3).sign(&ViewCertificate::statement(view, &digest, &net.group));
        let change = Box::new(net.replicas[2].changes[&peer].clone());
        [Message::ViewChange(change), Message::Acknowledge { view, digest, signature }]
    });
    said.iter().rev().flatten().for_each(|message| net.deliver(peer, ReplicaId(0), message));
    for (view, kept) in [(View(1), Some(View(5))), (View(5), None)] {
        let begun = Message::Begun(net.certify(Beginning { view, ..Beginning::default() }));
        net.deliver(peer, ReplicaId(0), &begun);
        let Lanes { changes, acknowledgements, .. } = &net.replicas[0];
        assert_eq!(
            [changes.get(&peer).map(|it| it.to), acknowledgements.get(&peer).map(|it| it.0)],
            [kept; 2]
        );
    }
}

#[test]
fn a_quorum_of_votes_decides_once_their_batch_has_come() {
    let mut net = Net::new(PAXOS);
    let (slot, batch) = (Slot(1), batch(&net, 1));
    let items = vec![Item { slot, digest: batch.digest() }];
    let endorsement = Arc::new(Endorsement { view: View(0), items, signature: None });
    let vote = Message::Endorse { endorsement, batches: Vec::new() };
    (0..2).for_each(|from| net.deliver(ReplicaId(from), ReplicaId(2), &vote));
    assert_eq!(net.decided[2], []);
    net.deliver(ReplicaId(1), ReplicaId(2), &SyncMessage::Body { slot, batch: batch.clone() }.into());
    assert_eq!(net.decided[2], [(slot, batch)]);
}

#[test]
fn a_peer_on_its_way_to_a_later_view_helps_to_start_the_deadline_of_this_one() {
    let mut net = Net::new(PAXOS);
    let (me, peer) = (ReplicaId(0), ReplicaId(2));
    net.replicas[0].leave(View(1));
    net.replicas[2].leave(View(2));
    net.deliver(peer, me, &Message::ViewChange(Box::new(net.replicas[2].changes[&peer].clone())));
    assert!(net.timers.contains_key(&(me, EngineTimer::NewView)));
}
