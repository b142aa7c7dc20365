//! Explores every interleaving of a small case of PBFT, with the engine of production.
//! `crates/tools/sim/README.md` lists what it does not cover.
//!
//! ```text
//!   cargo test -p smr-sim model:: -- --include-ignored --skip extended_           about a minute
//!   cargo test --release -p smr-sim model::extended -- --ignored --nocapture      larger cases, long walks
//! ```
//!
//! The faulty replica can send, in every state and to every correct replica: any proposal, vote or
//! view-change vote; a view change with any subset of the claims that certificates prove; a new view from any
//! quorum; any decision with a certificate. Time-outs may end in any state. The bounds are slots, views and
//! the window.
//!
//! These reductions keep it small:
//!
//! - A state is three numbers, one for each correct replica. Equal replicas that have sent the same messages
//!   share a number. The network is what the others have sent, so it needs no state.
//! - Certificates are compared without their signers, because only the signature check looks at those.
//! - A message that completes nothing commutes with all steps of other replicas. So the messages that
//!   complete something together arrive in one step, in every combination of authors and contents.
//! - A vote or view change that a replica has used can do nothing more there, and is forgotten.
//! - Correct replicas that are never primary within the bounds are interchangeable, so one of two mirrored
//!   states is visited.

#![allow(clippy::unwrap_used, reason = "all of it is a test; clippy knows only functions that are marked so")]

pub(crate) mod choices;
pub(crate) mod compact;
pub(crate) mod explore;
mod facts;
mod faulty;
mod kit;
mod replica;
mod system;

use explore::{assert_safe, explore, explore_deep, explore_part, walks_are_safe};
use kit::{Case, Mistake};
use system::System;

/// One slot and two views.
const SMALL: Case = Case { faulty: 0, slots: 1, views: 2, window: 1, mistake: None };

/// Too large for an exhaustive search.
const LARGE: Case = Case { slots: 2, views: 3, ..SMALL };

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn one_slot_and_two_views_are_safe_when_the_first_primary_lies() {
    assert_safe(&explore(&System::new(Case { faulty: 0, ..SMALL })));
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn one_slot_and_two_views_are_safe_when_the_second_primary_lies() {
    assert_safe(&explore(&System::new(Case { faulty: 1, ..SMALL })));
}

/// The faulty replica is never primary. Another such replica exists, so this covers both.
#[test]
fn one_slot_and_two_views_are_safe_when_a_backup_lies() {
    assert_safe(&explore(&System::new(Case { faulty: 2, ..SMALL })));
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn every_mistake_is_found() {
    for (mistake, faulty) in [
        (Mistake::QuorumOfTwo, 0),
        (Mistake::ForgetsPrepared, 0),
        (Mistake::MixesViews, 1),
        (Mistake::ForgetsBeginning, 1),
    ] {
        let found = explore(&System::new(Case { faulty, mistake: Some(mistake), ..SMALL }));
        assert!(!found.violations.is_empty(), "{mistake:?} is not found: {}", found.summary);
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn short_walks_beyond_the_bounds_are_safe() {
    for faulty in [0, 1, 2] {
        walks_are_safe(&System::new(Case { faulty, ..LARGE }), 1, 2_000);
    }
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_two_slots_and_two_views_are_safe() {
    for faulty in [2, 1] {
        assert_safe(&explore_deep(&System::new(Case { faulty, slots: 2, ..SMALL })));
    }
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_the_first_states_of_larger_cases_are_safe() {
    for (window, faulty) in [(1, 0), (2, 2), (2, 1), (2, 0)] {
        assert_safe(&explore_part(&System::new(Case { faulty, slots: 2, window, ..SMALL })));
    }
}

#[test]
#[ignore = "explores a large case; .ci/full runs it"]
fn extended_long_walks_beyond_the_bounds_are_safe() {
    for (seed, faulty) in (1..=10).flat_map(|seed| [0, 1, 2].map(|faulty| (seed, faulty))) {
        walks_are_safe(&System::new(Case { faulty, ..LARGE }), seed, 20_000);
        walks_are_safe(&System::new(Case { faulty, window: 2, ..LARGE }), seed, 20_000);
    }
}
