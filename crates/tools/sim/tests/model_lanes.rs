//! Explores every interleaving of a small case of `lanes`, with the engine and the trusted cores of
//! production. `crates/tools/sim/README.md` lists what it does not cover.
//!
//! ```text
//!   cargo test -p smr-sim model_lanes:: -- --include-ignored --skip extended_     small cases
//!   cargo test --release -p smr-sim model_lanes::extended -- --ignored --nocapture larger cases, long walks
//!   MODEL_CASE="Stable, 2 slots, 3 views, window 1, 0 lies" cargo test ...        only this case
//! ```
//!
//! With trusted cores, one replica is faulty and its core is not. The replica can send every message that its
//! core signed parts of and that a receiver accepts. Without cores all replicas are correct, and any may
//! stop: it then takes no more steps.
//!
//! The reductions are those of the model of PBFT, with three differences:
//!
//! - The faulty replica has a state, because its core remembers.
//! - Votes that a replica keeps are part of its state, although one more of them completes nothing. A message
//!   may carry votes for several slots, of which one completes a slot and another is kept.
//! - A replica receives the batches that it asks for at once.

#![allow(clippy::unwrap_used, reason = "all of it is a test; clippy knows only functions that are marked so")]

mod ear;
mod facts;
mod faulty;
mod kit;
mod lists;
mod numbers;
mod replica;
mod scene;
mod system;
mod urgent;

use kit::{Answers, Case, Steps};
use smr_consensus::lanes::schedule::Schedule;
use system::System;

use crate::model::explore::{Explored, assert_safe, explore, explore_deep, explore_part, walks_are_safe};

/// Two slots and two views.
const SMALL: Case = Case {
    faulty: Some(0),
    schedule: Schedule::Stable,
    slots: 2,
    views: 2,
    window: 1,
    idle: None,
    answers: Answers::AtOnce,
    steps: Steps::All,
};

const SCHEDULES: [Schedule; 2] = [Schedule::Stable, Schedule::Rotating];

/// One replica is faulty, or any may crash.
const FAULTS: [Option<u16>; 4] = [Some(0), Some(1), Some(2), None];

/// The same case for each schedule and fault.
fn all(case: &Case) -> impl Iterator<Item = System> {
    let with = |schedule| FAULTS.map(|faulty| Case { faulty, schedule, ..case.clone() });
    SCHEDULES.map(with).into_iter().flatten().map(System::new)
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_stable_primary_is_safe_with_any_faulty_replica() {
    for faulty in [Some(0), Some(1), Some(2)] {
        assert_safe(&explore(&System::new(Case { faulty, ..SMALL })));
    }
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn turns_are_safe_with_any_faulty_replica() {
    for faulty in [Some(0), Some(1), Some(2)] {
        assert_safe(&explore(&System::new(Case { faulty, schedule: Schedule::Rotating, ..SMALL })));
    }
}

#[test]
fn both_schedules_are_safe_without_cores_if_any_replica_stops() {
    for schedule in SCHEDULES {
        assert_safe(&explore(&System::new(Case { faulty: None, schedule, ..SMALL })));
    }
}

#[test]
fn fewer_steps_show_the_same() {
    show_the_same(&Case { slots: 1, ..SMALL });
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_fewer_steps_show_the_same_of_more_slots_or_views() {
    [Case { slots: 1, views: 3, ..SMALL }, SMALL].iter().for_each(show_the_same);
}

/// Checks that the reduced steps reach all facts that are reachable with all steps.
fn show_the_same(case: &Case) {
    for system in all(case) {
        let every = explore_deep(&system);
        let few = explore_deep(&System::new(Case { steps: Steps::Fewest, ..system.case().clone() }));
        assert_eq!(few.met, every.met, "{}\n{}", few.summary, every.summary);
    }
}

/// Three views are the fewest in which a quorum can report votes of two views for one slot.
#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn few_steps_are_safe() {
    let few = Case { steps: Steps::Fewest, ..SMALL };
    let three_views = Case { slots: 1, views: 3, ..few.clone() };
    for case in [few, Case { faulty: Some(1), ..three_views.clone() }, three_views] {
        assert_safe(&explore_deep(&System::new(case)));
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn short_walks_beyond_the_bounds_are_safe() {
    for window in [1, 2] {
        let case = Case { slots: 3, views: 3, window, ..SMALL };
        all(&case).for_each(|system| walks_are_safe(&system, 1, 2_000));
    }
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_three_slots_and_two_views_are_safe() {
    visit(&Case { slots: 3, ..SMALL });
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_two_slots_and_three_views_are_safe() {
    visit(&Case { views: 3, steps: Steps::Fewest, ..SMALL });
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_the_first_states_of_two_slots_and_three_views_are_safe_with_all_steps() {
    chosen(&Case { views: 3, ..SMALL }).for_each(|system| assert_safe(&explore_part(&system)));
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_the_first_states_of_three_slots_and_a_window_of_two_are_safe() {
    let case = Case { slots: 3, window: 2, steps: Steps::Fewest, ..SMALL };
    chosen(&case).for_each(|system| assert_safe(&explore_part(&system)));
}

/// The first proposer has no entries, so it proposes an empty batch.
#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_an_idle_replica_that_passes_its_turn_is_safe() {
    visit(&Case { window: 2, idle: Some(1), ..SMALL });
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_cores_that_take_their_time_are_safe() {
    visit(&Case { answers: Answers::Later, ..SMALL });
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_long_walks_beyond_the_bounds_are_safe() {
    for (seed, window) in (1..=10).flat_map(|seed| [1, 2].map(|window| (seed, window))) {
        let case = Case { slots: 3, views: 3, window, ..SMALL };
        all(&case).for_each(|system| walks_are_safe(&system, seed, 20_000));
        let idle = Case { idle: Some(1), slots: 4, answers: Answers::Later, ..case };
        all(&idle).for_each(|system| walks_are_safe(&system, seed, 20_000));
    }
}

/// Explores each case completely.
fn visit(case: &Case) {
    chosen(case).for_each(|system| assert_safe(&explore_deep(&system)));
}

/// The case for each schedule and fault. If `MODEL_CASE` is set, only those whose title contains it.
fn chosen(case: &Case) -> impl Iterator<Item = System> {
    let part = std::env::var("MODEL_CASE").unwrap_or_default();
    let chosen: Vec<System> = all(case).filter(|system| system.title().contains(&part)).collect();
    assert!(!chosen.is_empty(), "no case is called {part}");
    chosen.into_iter()
}
