//! View changes that a faulty host builds around the honest report of its core.

use super::*;
use crate::refused::Refused;
use crate::trusted_core::Register;

const AUTHOR: usize = 1;
const TO: View = View(3);

fn item(slot: u64, name: &[u8]) -> Item {
    Item { slot: Slot(slot), digest: Digest::of("T", &[name]) }
}

/// A proposal whose core has not signed it.
fn proposed(by: u16, view: u64, item: Item) -> Ground {
    let proposal = Endorsement { view: View(view), items: vec![item], signature: None };
    Ground::Proposed(ReplicaId(by), Arc::new(proposal))
}

/// A view that has begun with these batches, from slot 1 on.
fn begun(net: &Net, view: u64, digests: Vec<Digest>) -> ViewCertificate {
    net.certify(Beginning { view: View(view), digests, ..Beginning::default() })
}

/// The view change of a replica that has voted for the first proposal of view 0.
fn honest(net: &mut Net) -> ViewChange {
    let (view, items) = (View(0), vec![item(1, b"a")]);
    let vote = Operation::Endorse { view, items: items.clone() };
    let proposal = Endorsement { view, items, signature: net.cores[0].attest(&vote).ok() };
    let mut registers = Registers::new(ConfigurationNumber(0), net.config.window_slots);
    registers.apply(&vote).expect("the first vote");
    net.cores[AUTHOR].attest(&vote).expect("the first vote");
    let change = ViewChange {
        author: ReplicaId::at(AUTHOR),
        to: TO,
        lanes: registers.lanes().to_vec(),
        report: net.cores[AUTHOR].attest(&Operation::Leave { to: TO }).expect("a later view"),
        blames: None,
        decided: Slot(0),
        proof: Default::default(),
        grounds: vec![Ground::Proposed(ReplicaId(0), Arc::new(proposal))],
        views: Vec::new(),
        signature: key(0).sign(&Digest::default()),
    };
    change.signed(&net.replicas[AUTHOR].state.local)
}

/// Checks an honest view change that its author has edited, and signed again.
fn check(edit: impl Fn(&mut ViewChange, &Net)) -> Result<(), Refused> {
    let mut net = Net::new(MINBFT);
    let mut change = honest(&mut net);
    edit(&mut change, &net);
    change.signed(&net.replicas[AUTHOR].state.local).check(&net.rules())
}

fn vote(view: u64, item: Item) -> Option<Register> {
    Some(Register { view: View(view), item })
}

#[test]
fn a_host_can_neither_hide_nor_change_the_vote_of_its_core() {
    assert_eq!(check(|_, _| {}), Ok(()));
    let refused = Err(Refused::Signature);
    assert_eq!(check(|it, _| (it.lanes[1], it.grounds) = (None, Vec::new())), refused);
    assert_eq!(check(|it, _| it.lanes[1] = vote(0, item(1, b"b"))), refused);
    assert_eq!(check(|it, _| it.lanes[1] = vote(1, item(1, b"a"))), refused);
    assert_eq!(check(|it, _| it.to = View(4)), refused);
    assert_eq!(check(|it, _| it.grounds = vec![proposed(0, 0, item(1, b"a"))]), refused);
    let calls_it_decided = check(|it, _| (it.decided, it.grounds) = (Slot(1), Vec::new()));
    assert!(calls_it_decided.is_err(), "it has no proof");
}

#[test]
fn a_peer_cannot_change_the_view_change_of_another() {
    let mut net = Net::new(MINBFT);
    let change = ViewChange { blames: Some(ReplicaId(0)), ..honest(&mut net) };
    assert_eq!(change.check(&net.rules()), Err(Refused::Signature));
}

#[test]
fn a_view_change_of_the_wrong_shape_is_refused() {
    let refused = Err(Refused::Shape);
    assert_eq!(check(|it, _| it.blames = Some(ReplicaId(3))), refused);
    assert_eq!(check(|it, _| it.lanes.push(None)), refused);
    assert_eq!(check(|it, _| (it.to, it.lanes[1], it.grounds) = (View(0), None, Vec::new())), refused);
    assert_eq!(check(|it, _| it.lanes.swap(1, 2)), refused);
    assert_eq!(check(|it, _| it.lanes[1] = vote(TO.0, item(1, b"a"))), refused);
    assert_eq!(check(|it, _| it.lanes[1] = vote(0, item(9, b"a"))), refused, "it is beyond the window");
    assert_eq!(check(|it, _| it.grounds.clear()), refused);
}

#[test]
fn a_view_change_shows_only_earlier_views_that_a_quorum_has_begun() {
    let showing = |views: &[u64]| {
        check(|it, net| it.views = views.iter().map(|view| begun(net, *view, Vec::new())).collect())
    };
    assert_eq!(showing(&[1, 2]), Ok(()));
    for views in [&[2, 1][..], &[1, 1], &[0], &[TO.0]] {
        assert_eq!(showing(views), Err(Refused::Shape), "{views:?}");
    }
    let with_another_beginning = check(|it, net| {
        it.views = vec![begun(net, 1, Vec::new())];
        it.views[0].beginning.decided = Slot(5);
    });
    assert!(with_another_beginning.is_err());
}

#[test]
fn a_vote_counts_only_for_the_batch_of_the_beginning_or_of_the_proposer() {
    let mut net = Net::new(MINBFT);
    let (named, later) = (item(1, b"a"), item(2, b"b"));
    let change = ViewChange { views: vec![begun(&net, 1, vec![named.digest])], ..honest(&mut net) };
    let is_right = |view, item, ground| {
        let change = ViewChange { lanes: vec![vote(view, item)], grounds: vec![ground], ..change.clone() };
        change.is_right(Schedule::Stable, &net.group)
    };
    assert!(is_right(1, named, Ground::Recovered) && is_right(1, later, proposed(1, 1, later)));
    assert!(!is_right(1, item(1, b"b"), Ground::Recovered) && !is_right(1, later, Ground::Recovered));
    assert!(!is_right(1, named, proposed(1, 1, named)), "the new view has already fixed this slot");
    assert!(!is_right(1, later, proposed(2, 1, later)), "it is not the proposer");
    assert!(!is_right(1, later, proposed(1, 0, later)), "the proposal is of another view");
    assert!(!is_right(1, later, proposed(1, 1, item(2, b"c"))), "the proposal is for another batch");
    assert!(!is_right(2, later, proposed(2, 2, later)), "nothing shows that its view has begun");
}
