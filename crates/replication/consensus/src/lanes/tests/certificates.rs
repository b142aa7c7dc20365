//! Certificates and new views that a faulty host puts together from honest statements.

use super::*;
use crate::decision::Decides as _;
use crate::refused::Refused;
use crate::trusted_core::ITEMS_MAX;
use crate::verified::Verify as _;

/// Checks the certificate of the first decision after an edit.
fn check_decision(kind: (FaultModel, Schedule), edit: impl Fn(&mut Certificate)) -> Result<(), Refused> {
    let mut net = Net::new(kind);
    net.offer(0, entry(1, 1));
    let mut certificate = net.replicas[0].state.ledger.log.get(Slot(1)).unwrap().1.clone();
    edit(&mut certificate);
    certificate.check_decides(&net.rules())
}

#[test]
fn a_decision_needs_a_quorum_of_distinct_members_for_its_slot_view_and_batch() {
    for kind in [PAXOS, MINBFT] {
        assert_eq!(check_decision(kind, |_| {}), Ok(()));
        let refused = Err(Refused::Certificate);
        assert_eq!(check_decision(kind, |it| it.votes.truncate(1)), refused);
        assert_eq!(check_decision(kind, |it| it.votes[1] = it.votes[0].clone()), refused);
        assert_eq!(check_decision(kind, |it| it.votes[1].0 = ReplicaId(3)), refused);
        assert_eq!(check_decision(kind, |it| it.view = View(1)), refused);
        assert_eq!(check_decision(kind, |it| it.item.slot = Slot(2)), refused);
        assert_eq!(check_decision(kind, |it| it.item.digest = Digest::default()), refused);
    }
}

#[test]
fn each_vote_of_a_decision_needs_the_signature_of_its_own_core() {
    let refused = Err(Refused::Signature);
    assert_eq!(check_decision(MINBFT, |it| it.votes[1].1 = it.votes[0].1.clone()), refused);
    assert_eq!(check_decision(MINBFT, |it| Arc::make_mut(&mut it.votes[1].1).signature = None), refused);
}

#[test]
fn votes_and_proposals_name_each_slot_once_and_in_order() {
    let net = Net::new(PAXOS);
    let check = |message: Message| message.verify(ReplicaId(0), &net.rules());
    let votes = |slots: &[u64]| {
        let items = slots.iter().map(|slot| Item { slot: Slot(*slot), digest: Digest::default() }).collect();
        let endorsement = Arc::new(Endorsement { view: View(0), items, signature: None });
        check(Message::Endorse { endorsement, batches: Vec::new() })
    };
    let too_many: Vec<u64> = (1..).take(ITEMS_MAX + 1).collect();
    assert_eq!(votes(&too_many[1..]), Ok(()));
    for slots in [&[][..], &[1, 1], &[2, 1], &too_many] {
        assert_eq!(votes(slots), Err(Refused::Shape), "{slots:?}");
    }
    let twice = Message::Propose { view: View(0), batches: vec![(Slot(1), Batch::nil()); 2] };
    assert_eq!(check(twice), Err(Refused::Shape));
}

#[test]
fn a_beginning_names_at_most_two_windows_and_no_more_exclusions_than_members() {
    let net = Net::new(MINBFT);
    let check = |slots, exclusions| {
        let exclusion = schedule::Exclusion { replica: ReplicaId(0), until: Slot(1), again: 0 };
        let (digests, excluded) = (vec![Digest::default(); slots], vec![exclusion; exclusions]);
        net.certify(Beginning { view: View(1), decided: Slot(0), digests, excluded }).check(&net.rules())
    };
    assert_eq!(
        [check(16, 3), check(17, 3), check(16, 4)],
        [Ok(()), Err(Refused::Shape), Err(Refused::Shape)]
    );
}

#[test]
fn a_new_view_needs_a_quorum_of_valid_view_changes_that_the_core_of_its_coordinator_chose() {
    let mut net = Net::new(MINBFT);
    net.step(ReplicaId(0), EngineEvent::Resign);
    net.hold(|message| matches!(message, Message::NewView(_)));
    let all: Vec<ViewChange> = net.replicas[1].changes.values().cloned().collect();
    let scope = Scope { group: &net.group, window_slots: net.config.window_slots, replica: ReplicaId(1) };
    // A core signs the digest of any list.
    let chosen = |changes: &[&ViewChange]| {
        let changes: Vec<ViewChange> = changes.iter().copied().cloned().collect();
        let attestation = key(12).sign(&scope.begin(View(1), &NewView::digest(View(1), &changes)));
        NewView { view: View(1), changes, attestation }
    };
    let check = |changes: &[&ViewChange]| chosen(changes).check(&net.rules());
    assert_eq!(check(&[&all[0], &all[1]]), Ok(()));
    assert_eq!(check(&[&all[0]]), Err(Refused::Certificate));
    assert_eq!(check(&[&all[0], &all[0]]), Err(Refused::Certificate));
    assert_eq!(check(&[&all[0], &ViewChange { to: View(2), ..all[1].clone() }]), Err(Refused::Certificate));
    let edited = ViewChange { blames: Some(ReplicaId(2)), ..all[1].clone() };
    assert_eq!(check(&[&all[0], &edited]), Err(Refused::Signature));
    let second_choice = NewView { changes: all[1..].to_vec(), ..chosen(&[&all[0], &all[1]]) };
    assert_eq!(second_choice.check(&net.rules()), Err(Refused::Signature));
}

#[test]
fn a_peer_can_report_only_a_member_as_absent() {
    let net = Net::new(PAXOS);
    let check = |peer| Message::from(SyncMessage::Misses(ReplicaId(peer))).verify(ReplicaId(0), &net.rules());
    assert_eq!([2, 3].map(check), [Ok(()), Err(Refused::Shape)]);
}

#[test]
fn a_request_for_decisions_counts_as_one_with_a_large_answer() {
    let messages = [SyncMessage::Fetch { after: Slot(0) }, SyncMessage::Resigns(View(0))];
    assert_eq!(messages.map(|message| Message::from(message).asks_for_much()), [true, false]);
}

#[test]
fn a_checked_message_names_its_sender_and_the_configuration_of_the_check() {
    let net = Net::new(PAXOS);
    let group = net.group.renewed(ConfigurationNumber(3), Vec::new());
    let rules = Rules { group: &group, ..net.rules() };
    let checked = Verified::check(ReplicaId(2), Message::Nudge { slot: Slot(1) }, &rules).unwrap();
    assert_eq!((checked.sender(), checked.configuration()), (ReplicaId(2), ConfigurationNumber(3)));
}

#[test]
fn the_first_state_of_a_configuration_is_not_that_of_the_next() {
    let group = Group { opening: Some(Digest::default()), ..Group::clone(&group_of_three()) };
    assert_eq!(group.renewed(ConfigurationNumber(3), Vec::new()).opening, None);
}
