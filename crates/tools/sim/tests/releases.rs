//! Staged releases under load and faults.

use std::ops::RangeInclusive;

use smr_consensus::ProtocolName::{Ebawa, Mencius, Minbft, Paxos, Pbft, Solo};
use smr_sim::releases;
use smr_sim::trace::Trace;

fn run((seeds, trace): (RangeInclusive<u64>, Trace)) {
    let (mut released, mut failures) = (0, 0);
    for seed in seeds {
        let protocol =
            [Paxos, Pbft, Minbft, Mencius, Pbft, Ebawa, Solo][usize::try_from(seed % 7).expect("below 7")];
        let (result, trace) = releases::run(protocol, seed, trace.clone());
        trace.lines().iter().for_each(|line| println!("{line}"));
        failures += u32::from(result.is_err());
        released += result.inspect_err(|why| println!("SEED={seed}, {protocol}: {why}")).unwrap_or(0);
    }
    println!("{released} releases took effect");
    assert_eq!(failures, 0, "repeat a run with its SEED and the test extended_releases");
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_staged_release_ends_and_converts_every_acknowledged_write() {
    run((1..=28, Trace::off()));
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_releases() {
    run(crate::confirmation::seeds(1000));
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_read_on_a_snapshot_sees_all_earlier_writes_in_the_form_of_its_program() {
    for (seed, protocol) in crate::confirmation::seeds(4).0.zip([Paxos, Mencius].into_iter().cycle()) {
        let (result, _) = releases::run_with_reads(protocol, seed, Trace::off());
        result.unwrap_or_else(|why| panic!("seed {seed}, {protocol}: {why}"));
    }
}
