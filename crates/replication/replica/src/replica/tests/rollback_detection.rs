use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::{ProtocolName, Record, Written};
use smr_crypto::{Digest, Signature, Verifier};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::interface::effect::{Effect, Event, Input, Timer};
use crate::interface::message::{Message, PeerMessage};
use crate::interface::status::Halt;
use crate::parts::storage::rollback_detection::PERIODS;
use crate::replica::Replica;
use crate::replica::resuming::Found;

/// Replica 1, whose store knows the checkpoint after slot 8.
fn returning() -> Replica {
    let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Paxos, 1)), Arc::new(Verifier::new(8)));
    let reached = Written { configuration: ConfigurationNumber(0), record: Record::Reached(Slot(8)) };
    let found = Found { records: vec![reached], ..Found::default() };
    Replica::resume(genesis, ReplicaId(1), secrets(1), key(21).public(), verifier, found).expect("in order")
}

fn certificate(slot: u64, authors: [u16; 2]) -> CheckpointCertificate {
    let checkpoint = Checkpoint { slot: Slot(slot), digest: Digest::default() };
    let statement = checkpoint.statement(&genesis(ProtocolName::Paxos, 1).group());
    let vote = |author: u16| {
        let key = key(u8::try_from(author).expect("small"));
        (ReplicaId(author), key.sign(&statement))
    };
    let votes = authors.map(vote);
    CheckpointCertificate { checkpoint, votes: votes.to_vec() }
}

#[test]
fn a_replica_halts_if_its_store_is_older_than_one_of_its_checkpoint_votes() {
    let halts = |slot, authors, vote| {
        let mut replica = returning();
        replica.storage.note_checkpoint_vote(Slot(vote));
        replica.settle_checkpoint(certificate(slot, authors));
        replica.halted().cloned()
    };
    assert_eq!(halts(16, [0, 1], 0), Some(Halt::SetBack(Slot(16))));
    assert_eq!(halts(8, [0, 1], 0), None, "its store knows this one");
    assert_eq!(halts(16, [0, 1], 16), None, "it has just voted for it");
    assert_eq!(halts(16, [0, 2], 0), None, "the others alone have voted");
    let mut replaced = returning();
    let mut of_successor = certificate(16, [0, 1]);
    of_successor.votes[1].1 = Signature([0; 64]);
    replaced.settle_checkpoint(of_successor);
    assert_eq!(replaced.halted(), None, "its successor has voted");
}

#[test]
fn a_replica_that_returns_asks_the_others_for_their_last_certificate() {
    let mut replica = returning();
    let mut asked = 0;
    for _ in 0..2 * PERIODS {
        let mut effects = Vec::new();
        replica.step(Input { clock: Timestamp(1), event: Event::Timer(Timer::Repeat) }, &mut effects);
        asked += effects.iter().filter(|effect| is_question(effect)).count();
    }
    assert_eq!(asked, 2 * PERIODS as usize, "both others, in each of the first periods");
}

fn is_question(effect: &Effect) -> bool {
    matches!(effect, Effect::Send { message: Message::Peer(PeerMessage::CheckpointVote { .. }), .. })
}
