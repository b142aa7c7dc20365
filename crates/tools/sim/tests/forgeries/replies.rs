//! Proofs with fewer than f+1 valid signatures of one epoch.

use smr_consensus::ProtocolName::{Minbft, Pbft};
use smr_sim::adversary::{Forgery, Padding};
use smr_sim::world::members::Seat::{New, Present};

use super::*;

#[test]
fn one_reply_key_proves_nothing_however_it_is_padded() {
    for padding in Padding::ALL {
        let mut world = staged(Minbft);
        world.set_forgery(LIAR, Some(Forgery::Invented(padding)));
        assert_refused(world, all);
    }
}

#[test]
fn keys_that_were_stolen_in_two_epochs_prove_nothing() {
    let mut world = running(setting(Pbft, LIAR, Misdeed::FollowScript));
    world.want(Pbft, 1, &[Present, Present, New, Present]);
    run_until(&mut world, |world| world.is_as_wanted() && !world.is_erasing() && has_all_keys(world, [1]));
    // The client learns the new members first. It would otherwise choose among them.
    ask(&mut world, VICTIM, "put k old");
    run_until(&mut world, |world| world.clients().are_done());

    world.spread_intruder(LIAR, 1);
    world.set_forgery(1, Some(Forgery::Invented(Padding::EarlierEpochs)));
    world.connect(VICTIM, &[1]);
    ask(&mut world, VICTIM, "get k");
    run_until(&mut world, |world| world.clients().lies() > 0 || world.clients().are_done());
    assert_eq!((answer(&world), world.clients().lies()), (None, 1));
}

#[test]
fn a_contact_passes_on_no_wrong_signature_of_a_peer() {
    for protocol in [Pbft, Minbft] {
        // A contact tries the signature of the first replica first.
        let mut world = running(setting(protocol, 0, Misdeed::ForgeSignatures));
        world.connect(VICTIM, &[1]);
        write_and_read(&mut world);
        assert_eq!(world.clients().lies(), 0, "{protocol}");
    }
}
