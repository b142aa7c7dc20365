//! Explores every interleaving of small cases of `docs/internals/confirmation.md`.
//! `crates/tools/sim/README.md` lists the bounds. It models the design, and shares no code with the replica.
//!
//! These reductions keep it small:
//!
//! - The log is agreed, so only its replicated state is kept. Wasted slots and replayed entries change
//!   nothing but the room, and the room can end in any state.
//! - The liar has no state. Its signature counts for every result, doubt and vote, but is never relied on.
//! - Doubts and endorsements follow from the results and votes that were sent. A quorum acts in one step.
//! - An abort reaches all replicas at once, because later results of its slots have no effect.
//! - Checkpoints with no confirmed task between them are one checkpoint.
//! - Correct replicas are interchangeable.

mod case;
mod log;
mod replica;
mod search;
mod steps;
mod system;

use case::Faults::{Byzantine, Cores, Crash};
use case::Program::{Correct, Differs, Hangs, Lucky, SometimesHangs};
use case::{Broken, Case, Violation};
use search::{Counts, search};

const SMALL: Case =
    Case { faults: Crash, program: Correct, tasks: 2, odd_task: 0, restarts: 1, broken: None };

#[test]
fn one_task_survives_a_power_cut_of_all_replicas() {
    assert_sound(Case { tasks: 1, restarts: 3, ..SMALL });
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn two_tasks_survive_a_power_cut_of_all_replicas() {
    assert_sound(Case { restarts: 3, ..SMALL });
}

#[test]
#[ignore = "takes about a minute; .ci/full runs it"]
fn extended_three_tasks_survive_two_restarts() {
    assert_sound(Case { tasks: 3, restarts: 2, ..SMALL });
}

#[test]
fn each_broken_rule_has_a_counterexample() {
    for (broken, faults, program, violation) in [
        (Broken::ReplyBeforeConfirmation, Crash, Differs, Violation::AnswerContradicted),
        (Broken::TooFewResults, Cores, Correct, Violation::Planted),
        (Broken::ConfirmOfAbortedSlot, Byzantine, Correct, Violation::EffectTwice),
        (Broken::ConfirmOfAbortedSlot, Crash, Lucky, Violation::EffectOfCulprit),
        (Broken::ConfirmOfAnotherChain, Crash, Lucky, Violation::AnswerContradicted),
        (Broken::ConfirmOfAnotherChain, Byzantine, Lucky, Violation::AnswerContradicted),
        (Broken::ConfirmOfAnotherChain, Cores, Differs, Violation::AnswerContradicted),
        (Broken::NoAbortInLastSlot, Byzantine, Correct, Violation::Stalled),
        (Broken::NoEndorsement, Byzantine, Lucky, Violation::Stalled),
        (Broken::EndorsementOfOneVote, Cores, Correct, Violation::Planted),
        (Broken::CarriedTwice, Crash, Correct, Violation::EffectTwice),
        (Broken::TooFewObservations, Cores, Correct, Violation::CorrectTaskBlamed),
        (Broken::ObservationOfAnotherChain, Crash, Lucky, Violation::CorrectTaskBlamed),
        (Broken::HangingIsNotOutvoted, Byzantine, SometimesHangs, Violation::Stalled),
        (Broken::OutvotedUntilCheckpoint, Cores, Lucky, Violation::TwoCertificates),
    ] {
        let case = Case { faults, program, broken: Some(broken), ..SMALL };
        match search(&case, |found| found == violation) {
            Ok(counts) => panic!("no {violation:?} in {case:?}: {counts:?}"),
            Err(path) => println!("{path}"),
        }
    }
}

/// Searches each fault model and program, with the odd task in each position.
fn assert_sound(bounds: Case) {
    for faults in [Crash, Byzantine, Cores] {
        let mut sum = Counts::default();
        for program in [Correct, Differs, Lucky, Hangs, SometimesHangs] {
            for odd_task in 0..bounds.tasks {
                let case = Case { faults, program, odd_task, ..bounds };
                let counts = search(&case, |_| true).unwrap_or_else(|path| panic!("{path}"));
                // With cores, the liar can repeat the result of a single replica.
                let has_limits = matches!((program, faults), (Lucky | SometimesHangs, _) | (Differs, Cores));
                assert_eq!(counts.accept_replay + counts.adopt > 0, has_limits, "{case:?}: {counts:?}");
                sum.states += counts.states;
                sum.accept_replay += counts.accept_replay;
                sum.adopt += counts.adopt;
            }
        }
        println!("{faults:?}, {} tasks, {} restarts: {sum:?}", bounds.tasks, bounds.restarts);
    }
}
