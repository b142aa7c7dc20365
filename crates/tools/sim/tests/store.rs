//! The store on simulated disks: after crashes, torn writes, failures and damage, every durable record
//! exists, or the store reports its loss.
#![allow(clippy::unwrap_used, reason = "tests")]

mod campaign;

use campaign::{Summary, run, run_to_every_call};

/// Number of seeds in a normal test run.
const SEEDS: u64 = 4_000;

/// Number of seeds with a crash at every disk call.
const SEEDS_TO_EVERY_CALL: u64 = 40;

/// Number of different crashes at each disk call.
const ENDINGS: u64 = 4;

/// Runs a seed. Panics with the command that repeats it if the store loses data.
fn sound(seed: u64) -> Summary {
    let repeat = format!(
        "SMRCLOUD_STORE_FIRST={seed} SMRCLOUD_STORE_SEEDS=1 cargo test -p smr-sim store::nothing \
         -- --ignored"
    );
    run(seed).unwrap_or_else(|failure| panic!("{failure}\nrepeat with: {repeat}"))
}

/// The number in an environment variable, if it is set.
fn asked(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|number| number.parse().unwrap())
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn nothing_durable_is_lost_without_a_report() {
    let seeds = asked("SMRCLOUD_STORE_SEEDS").unwrap_or(SEEDS);
    let first = asked("SMRCLOUD_STORE_FIRST").unwrap_or(1);
    let summary = (first..first + seeds).map(sound).fold(Summary::default(), Summary::and);
    println!("{seeds} seeds from {first}: {summary:?}");
    if seeds < SEEDS {
        return;
    }
    // The runs must contain all of these events, or they prove little.
    for (what, times) in [
        ("durable", summary.durable),
        ("crashes", summary.crashes),
        ("torn", summary.torn),
        ("reported", summary.reported),
        ("skipped", summary.skipped),
        ("kept", summary.kept),
        ("built on", summary.built_on),
        ("unsound", summary.unsound),
        ("errors", summary.errors),
    ] {
        assert!(times > seeds / 10, "{what}: {times} in {seeds} seeds");
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn every_call_of_the_disk_may_be_the_last() {
    let each = |seed| run_to_every_call(seed, ENDINGS).unwrap_or_else(|failure| panic!("{failure}"));
    let summary = (1..=SEEDS_TO_EVERY_CALL).map(each).fold(Summary::default(), Summary::and);
    println!("{SEEDS_TO_EVERY_CALL} seeds: {summary:?}");
    assert!(summary.crashes > SEEDS_TO_EVERY_CALL * ENDINGS * 10, "only {} crashes", summary.crashes);
}

#[test]
fn the_same_seed_has_the_same_result() {
    for seed in 1..=200 {
        assert_eq!(run(seed), run(seed));
    }
}
