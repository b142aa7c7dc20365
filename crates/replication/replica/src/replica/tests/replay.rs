use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::record::Results;
use smr_consensus::{Batch, ProtocolName};
use smr_crypto::{Digest, Signature, Verifier};
use smr_genesis::genesis::{FirstConfiguration, Genesis};
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::interface::effect::{Effect, Event, Input, Timer};
use crate::interface::status::Phase;
use crate::parts::replay::STARVING_PERIODS_MAX;
use crate::replica::Replica;
use crate::state::programs::{Right, Running};
use crate::state::system::history_after;
use crate::witness::{ALL_SLOTS, Accepted, abridged};

const SLOT: Slot = Slot(1);

/// Replica 1 in the replay of a slot whose two commands had the hashes 1 and 2 under program 0.
fn replaying(protocol: ProtocolName, running: Running) -> Replica {
    let first = FirstConfiguration { durable: true, ..FirstConfiguration::clone(&genesis(protocol, 1)) };
    let genesis = Arc::new(Genesis::new(first));
    let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
    let mut replica = Replica::new(genesis, ReplicaId(1), secrets(1), incarnation, verifier).running(running);
    let batch = Batch::new(Timestamp(1), Vec::new());
    let history = abridged(&history_after(&replica.cx.system.history, SLOT, &batch.digest()));
    replica.replaying.add_results(Results { slot: SLOT, history, program: 0, commands: vec![1, 2] });
    replica.slots.add_decided(SLOT, batch);
    step(&mut replica, Event::Start);
    replica
}

fn step(replica: &mut Replica, event: Event) -> Vec<Effect> {
    let mut effects = Vec::new();
    replica.step(Input { clock: Timestamp(1), event }, &mut effects);
    effects
}

fn executed(results: [u64; 2]) -> Event {
    Event::Executed {
        slot: SLOT,
        outcomes: Vec::new(),
        late: Vec::new(),
        results: results.to_vec(),
        words: vec!["get".into(), "sum".into()],
        end: None,
    }
}

#[test]
fn the_first_command_that_differs_is_named_unless_the_program_was_replaced() {
    let names = |program, right| {
        let mut replica = replaying(ProtocolName::Paxos, Running { program: Digest([program; 32]), right });
        step(&mut replica, executed([1, 9]));
        replica.status().replay_differs.map(|difference| difference.command)
    };
    assert_eq!(names(0, Right::Released), Some("sum".into()));
    assert_eq!(names(5, Right::Released), Some("sum".into()), "builds have equal answers");
    assert_eq!(names(5, Right::All), None);
    assert_eq!(names(0, Right::All), Some("sum".into()), "it has executed the slot itself");
}

#[test]
fn a_state_is_taken_only_if_a_correct_signer_confirms_the_witnessed_history() {
    let takes = |protocol, signers: &[u16], confirming: &[u16], confirmed, slot| {
        let mut replica = replaying(protocol, Running::default());
        step(&mut replica, executed([9, 2]));
        confirming.iter().for_each(|peer| replica.replaying.on_history(ReplicaId(*peer), SLOT, confirmed));
        let votes = signers.iter().map(|signer| (ReplicaId(*signer), Signature([0; 64]))).collect();
        let checkpoint = Checkpoint { slot: Slot(slot), digest: Digest::default() };
        replica.replaying.may_take(&CheckpointCertificate { checkpoint, votes }, &replica.cx)
    };
    let (paxos, pbft) = (ProtocolName::Paxos, ProtocolName::Pbft);
    assert!(takes(paxos, &[0, 2], &[2], ALL_SLOTS, 8));
    assert!(!takes(paxos, &[0, 2], &[2], ALL_SLOTS, 0), "the state lies below the slot");
    assert!(!takes(paxos, &[0, 2], &[0, 2], Slot(7), 8), "they differ in a later slot");
    assert!(takes(paxos, &[0, 1], &[], ALL_SLOTS, 8), "it has signed before its restart");
    assert!(!takes(pbft, &[0, 2, 3], &[3], ALL_SLOTS, 8), "one replica may lie");
    assert!(takes(pbft, &[0, 2, 3], &[2, 3], ALL_SLOTS, 8));
}

/// A replica whose replay has starved for the whole timeout.
fn starved() -> Replica {
    let mut replica = replaying(ProtocolName::Paxos, Running::default());
    for event in [Event::TimersDue, Event::Starving] {
        assert_eq!(replica.status().phase, Phase::CatchingUp);
        step(&mut replica, event);
        (0..STARVING_PERIODS_MAX).for_each(|_| drop(step(&mut replica, Event::Timer(Timer::Repeat))));
    }
    replica
}

#[test]
fn a_replay_that_starves_does_not_vote_before_it_has_compared() {
    let mut replica = starved();
    assert!(replica.pauses_ordering());
    let difference = replica.status().replay_differs.expect("it does not end");
    assert_eq!(difference.to_string(), "a command in slot 1 does not end, though it did before");
    assert!(replica.replaying.holds_back(SLOT));
    step(&mut replica, executed([1, 2]));
    assert!(!replica.pauses_ordering() && !replica.replaying.holds_back(SLOT));
}

#[test]
fn a_replay_that_starves_votes_once_the_operator_accepts_it() {
    let mut replica = starved();
    step(&mut replica, Event::AcceptReplay { slot: SLOT, accepted: Accepted::Replay });
    step(&mut replica, Event::Timer(Timer::Repeat));
    assert!(!replica.pauses_ordering());
    step(&mut replica, executed([9, 9]));
    assert_eq!(replica.status().replay_differs, None);
}
