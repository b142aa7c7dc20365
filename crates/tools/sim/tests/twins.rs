//! A sample of the twins scenarios for every test run. This command runs all of them:
//! `smrcloud simulate pbft --twins`.

use smr_consensus::ProtocolName;
use smr_sim::trace::Trace;
use smr_sim::twins::{Copies, Twins};
use smr_sim::{Campaign, Summary};

/// Executes the first `count` scenarios. A failure prints the command that repeats it.
fn run(twins: &Twins, count: usize) -> Summary {
    let mut all = Summary::default();
    for number in twins.space().from(0).take(count) {
        match twins.run(number) {
            Ok(summary) => all += summary,
            Err(failure) => panic!("{failure}\nreplay with: {}", failure.replay()),
        }
    }
    all
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn drill_two_machines_with_the_keys_of_one_replica_violate_no_invariant() {
    for rounds in [2, 3] {
        let all = run(&Twins::new(rounds), 2_500);
        assert!(all.commands > 2_500, "{rounds} rounds: only {} commands were executed", all.commands);
        assert!(all.lost > 0 && all.views >= rounds as u64, "nothing was tried in {rounds} rounds");
    }
}

#[test]
fn two_correct_copies_of_a_replica_equivocate_in_one_view() {
    let twins = Twins::new(2);
    let honest = |number: &u64| twins.space().scenario(*number).copies == Copies::Honest;
    let shows = |number: u64| {
        let (result, trace) = twins.run_until(number, u64::MAX, Trace::on());
        assert!(result.is_ok(), "{result:?}");
        trace.lines().iter().any(|line| line.contains("equivocates"))
    };
    assert!(twins.space().from(0).filter(honest).take(200).any(shows), "no replica detected equivocation");
}

#[test]
fn the_same_number_makes_the_same_run_byte_for_byte() {
    let (twins, others) = (Twins::new(3), Twins::new(3));
    others.run(1).expect("it holds");
    for number in [7, 64, 4711] {
        let (first, first_trace) = twins.run_until(number, u64::MAX, Trace::on());
        let (second, second_trace) = others.run_until(number, u64::MAX, Trace::on());
        assert_eq!(first, second);
        assert!(first_trace.lines().len() > 100);
        assert_eq!(first_trace.lines(), second_trace.lines(), "scenario {number}");
    }
}

/// Two copies of a host share one trusted core, because it cannot be copied. The core refuses votes that
/// contradict earlier ones, so the copies cannot equivocate.
#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn two_copies_of_a_host_that_share_a_core_violate_no_invariant() {
    for protocol in [ProtocolName::Minbft, ProtocolName::Ebawa] {
        let campaign = Campaign::new(protocol, 1, None).cloned();
        let mut refused = 0;
        for seed in 1..=40 {
            let (result, trace) = campaign.run_until(seed, u64::MAX, Trace::on());
            assert!(result.is_ok(), "{protocol}, seed {seed}: {result:?}");
            refused += trace.lines().iter().filter(|line| line.contains("is refused by its core")).count();
        }
        assert!(refused > 100, "{protocol}: only {refused} refusals, so the copies hardly did anything");
    }
}
