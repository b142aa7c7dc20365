//! What a replica knows after a restart.

use super::*;
use crate::record::tests::as_stored;

/// All that binds a replica.
fn promised(replica: &Pbft) -> impl PartialEq + std::fmt::Debug + use<> {
    let state = &replica.state;
    let open = state.ledger.window.iter().filter(|(_, place)| place.prepare_sent.is_some());
    let votes: Vec<_> = open.map(|(slot, place)| (slot, place.prepare_sent, place.commit_sent)).collect();
    let proposed = (state.installed && replica.is_primary()).then(|| replica.proposed.max(replica.decided()));
    (state.view, state.installed, replica.new_view.clone(), replica.decided(), votes, proposed)
}

/// Delivers the messages for which `passes` is true. Before each, all replicas must be able to resume with
/// what they have promised.
fn deliver_and_resume(net: &mut Net, passes: impl Fn(ReplicaId, &Message) -> bool) {
    while let Some((from, to, message)) = net.queue.pop_front() {
        for (me, replica) in net.replicas.iter().enumerate() {
            for records in as_stored(&net.records[me], &replica.standing()) {
                let mut resumed = Pbft::new(replica.state.local.clone(), net.config.clone());
                let decided = resumed.resume(None, records).unwrap();
                assert_eq!((promised(&resumed), &decided), (promised(replica), &net.decided[me]));
            }
        }
        if passes(to, &message) {
            net.deliver(from, to, &message);
        }
    }
}

#[test]
fn a_replica_that_restarts_at_any_point_of_a_view_change_keeps_its_promises() {
    let mut net = Net::new(Config::default());
    net.step(ReplicaId(0), EngineEvent::Offer(entry(1, 1)));
    deliver_and_resume(&mut net, |_, message| !is_commit(message));
    net.step(ReplicaId(0), EngineEvent::Resign);
    deliver_and_resume(&mut net, |_, _| true);
    assert!((0..4).all(|me| net.entries(me).len() == 1 && net.replicas[me].status().view == View(1)));
}

#[test]
fn a_stored_decision_has_its_batch_unless_a_stored_vote_has_it() {
    let mut net = Net::new(Config::default());
    net.cut.push(ReplicaId(3));
    net.offer(0, entry(1, 1));
    net.cut.clear();
    net.pass(2_000);
    let has_batch =
        |me: usize| matches!(net.records[me].last(), Some(Record::Decided { batch: Some(_), .. }));
    assert_eq!([2, 3].map(|me| (net.entries(me).len(), has_batch(me))), [(1, false), (1, true)]);
}

#[test]
fn a_restarted_replica_knows_the_votes_on_which_it_left_a_view() {
    let mut replica = Pbft::new(local(1), Config::default());
    assert_eq!(replica.standing(), [], "the first view needs no record");
    let view_votes = [2, 3].map(|author| ViewChangeVote::sign(&local(author), View(1))).to_vec();
    let records = vec![Record::Entered { view: View(1), view_votes }];
    replica.resume(None, records.clone()).unwrap();
    assert_eq!(replica.standing(), records);
}
