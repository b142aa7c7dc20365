//! Stale and misdirected reads.

use smr_consensus::ProtocolName::{Minbft, Pbft};
use smr_consensus::quorum::Phase;
use smr_consensus::{Message as Ordering, pbft};
use smr_replica::message::PeerMessage;
use smr_replica::{Message, Statement};
use smr_sim::adversary::Forgery;

use super::*;

/// Replica 1 hears nothing of the ordering. Replica 0 is not asked to read, because it knows too much.
fn one_lags(letter: &Letter) -> bool {
    !matches!(
        letter,
        Letter::Peer { to: 1, message: Message::Consensus(_), .. }
            | Letter::Peer { to: 0, message: Message::Peer(PeerMessage::Reads(_)), .. }
    )
}

/// In addition, replica 3 votes, but does not learn the decision.
fn two_lag(letter: &Letter) -> bool {
    match letter {
        Letter::Peer {
            to: 3,
            message: Message::Consensus(Ordering::Pbft(pbft::Message::Vote { ballot, .. })),
            ..
        } => ballot.phase == Phase::Prepare,
        _ => one_lags(letter),
    }
}

#[test]
fn a_lagging_replica_and_a_faulty_one_prove_no_stale_answer() {
    for protocol in [Pbft, Minbft] {
        let lagging = |forgery| {
            let mut world = staged(protocol);
            assert_eq!(call(&mut world, WRITER, "put k new", one_lags), Some("ok"));
            world.set_forgery(LIAR, Some(forgery));
            world
        };
        assert_eq!(call(&mut lagging(Forgery::Quickest), VICTIM, "get k", one_lags), None);
        assert_refused(lagging(Forgery::TooFewSigners), one_lags);
    }
}

#[test]
fn a_replica_that_has_voted_for_a_write_signs_no_read_until_it_has_executed_it() {
    let mut world = staged(Pbft);
    let is_unsigned = |letter: &Letter| {
        two_lag(letter)
            && !matches!(letter, Letter::Peer { message: Message::Peer(PeerMessage::Cosigned { .. }), .. })
    };
    assert_eq!(call(&mut world, WRITER, "put k new", is_unsigned), None);
    // A faulty contact need not wait for n-f equal blocks. It pretends that replica 3 has agreed.
    let pretence = world.waiting().iter().find_map(|letter| match *letter {
        Letter::Peer {
            configuration,
            message: Message::Peer(PeerMessage::Cosigned { slot, digest, .. }),
            ..
        } => {
            let message = Message::Peer(PeerMessage::Agrees { statement: Statement::Block(slot), digest });
            Some(Letter::Peer { from: 3, to: LIAR, configuration, message })
        }
        _ => None,
    });
    world.arrives(pretence.expect("the primary has signed the block"));
    deliver(&mut world, two_lag);
    assert_eq!(answer(&world), Some("ok"));

    // The liar and both lagging replicas would be 2f+1 signers of the old value.
    world.set_forgery(LIAR, Some(Forgery::Quickest));
    assert_eq!(call(&mut world, VICTIM, "get k", two_lag), None);
    deliver(&mut world, all);
    assert_eq!(answer(&world), Some("new"));
}

#[test]
fn signatures_from_before_a_request_prove_nothing() {
    for forgery in [Forgery::AheadOfTime, Forgery::Replayed] {
        let mut world = staged(Pbft);
        world.connect(WRITER, &[0]);
        world.set_forgery(LIAR, Some(forgery));
        assert_eq!(call(&mut world, VICTIM, "get k", all), Some("old"));
        assert_eq!(call(&mut world, WRITER, "put k new", all), Some("ok"));
        assert_refused(world, all);
    }
}

#[test]
fn the_answer_to_another_command_under_the_same_signature_is_refused() {
    let mut world = staged(Pbft);
    world.set_forgery(LIAR, Some(Forgery::OtherCommand));
    assert_refused(world, all);
}

#[test]
fn a_write_that_is_passed_off_as_a_read_is_neither_signed_nor_executed() {
    let mut world = staged(Pbft);
    world.set_forgery(LIAR, Some(Forgery::Quickest));
    let is_no_answer = |letter: &Letter| !matches!(letter, Letter::Peer { to: LIAR, .. });
    assert_eq!(call(&mut world, WRITER, "put k new", is_no_answer), None);
    let declines = |letter: &Letter| {
        matches!(letter, Letter::Peer { message: Message::Peer(PeerMessage::ReadsDeclined(_)), .. })
    };
    assert!(!world.waiting().is_empty() && world.waiting().iter().all(declines), "{:?}", world.waiting());
    assert_eq!(call(&mut world, VICTIM, "get k", all), Some("old"));
}

#[test]
fn wrong_leaves_of_a_peer_send_no_read_to_the_log() {
    let mut world = running(setting(Pbft, LIAR, Misdeed::ForgeReads));
    world.connect(VICTIM, &[1]);
    // The contact avoids the liar, and asks it again only once in a period.
    for _ in 0..20 {
        assert_eq!(write_and_read(&mut world).ordered_reads, 0);
    }
}

#[test]
fn a_primary_that_withholds_proposals_from_f_replicas_delays_no_client_for_a_period() {
    let mut world = running(setting(Pbft, 0, Misdeed::WithholdProposals));
    world.connect(VICTIM, &[2]);
    let Rounds { ordered_reads, median_us } = write_and_read(&mut world);
    assert_eq!((world.view().0, ordered_reads), (0, 0));
    assert!(median_us < world.setting().config.consensus.status_ms * 1000 / 4, "{median_us} us");
}
