//! Services under the setting `confirm`: programs with mistakes, and correct ones.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use smr_consensus::ProtocolName::{self, Ebawa, Mencius, Minbft, Paxos, Pbft, Solo};
use smr_sim::Campaign;
use smr_sim::changes::Changes;
use smr_sim::mistakes::Mistakes;
use smr_sim::trace::Trace;

/// The protocols of each fault model.
const MODELS: [[ProtocolName; 2]; 3] = [[Paxos, Mencius], [Pbft, Pbft], [Minbft, Ebawa]];

/// The campaigns among which the seeds of a fault model take turns.
fn campaigns([one, other]: [ProtocolName; 2]) -> [Campaign; 3] {
    let new = |protocol: ProtocolName| Campaign::new(protocol, protocol.profile().faults_max.min(1), None);
    [new(one).on_disk(), new(other).on_disk(), new(one)]
}

fn turn(seed: u64) -> usize {
    [0, 1, 0, 1, 2][usize::try_from(seed % 5).expect("below 5")]
}

/// `SEED` selects one run, and prints its steps. `SEEDS` sets the number of runs.
pub(crate) fn seeds(usual: u64) -> (RangeInclusive<u64>, Trace) {
    let number = |name| std::env::var(name).ok().map(|text| text.parse().expect("a number"));
    match number("SEED") {
        Some(seed) => (seed..=seed, Trace::on()),
        None => (1..=number("SEEDS").unwrap_or(usual), Trace::off()),
    }
}

/// `MODEL` selects a fault model, such as `Hybrid`.
fn models() -> Vec<[ProtocolName; 2]> {
    let Ok(wanted) = std::env::var("MODEL") else { return MODELS.into() };
    let is_wanted = |[one, _]: &[ProtocolName; 2]| format!("{:?}", one.profile().model) == wanted;
    vec![MODELS.into_iter().find(is_wanted).expect("MODEL is Crash, Byzantine or Hybrid")]
}

/// Prints how the runs of each fault model have ended, and returns the number of culprits.
fn run_mistakes(models: &[[ProtocolName; 2]], seeds: &RangeInclusive<u64>, trace: &Trace) -> usize {
    let (mut failures, mut all_culprits) = (0, 0);
    for &protocols in models {
        let (campaigns, model) = (campaigns(protocols).map(Mistakes::new), protocols[0].profile().model);
        let (mut cures, mut aborts, mut culprits) = (BTreeMap::<_, u64>::new(), 0, 0);
        for seed in seeds.clone() {
            let (result, trace) = campaigns[turn(seed)].run(seed, trace.clone());
            trace.lines().iter().for_each(|line| println!("{line}"));
            match result {
                Ok(ending) => {
                    if let Some(cure) = ending.cure {
                        println!("MODEL={model:?} SEED={seed}: needs {cure:?}");
                    }
                    *cures.entry(ending.cure).or_default() += 1;
                    (aborts, culprits) = (aborts + ending.aborts, culprits + ending.culprits);
                }
                Err(failure) => {
                    println!("MODEL={model:?} SEED={seed}: {failure}");
                    failures += 1;
                }
            }
        }
        println!("{model:?}: {aborts} aborts, {culprits} culprits, runs by their cure: {cures:?}");
        all_culprits += culprits;
    }
    assert_eq!(failures, 0, "repeat a run with its variables and the test extended_mistakes");
    all_culprits
}

fn run_correct(seeds: &RangeInclusive<u64>, trace: &Trace) {
    for protocols in MODELS.into_iter().chain([[Solo; 2]]) {
        let usual = campaigns(protocols).map(Campaign::confirming);
        let atomic = campaigns(protocols).map(|campaign| campaign.confirming().atomic());
        for seed in seeds.clone() {
            let campaign = &if seed % 11 == 1 { &atomic } else { &usual }[turn(seed)];
            let (result, trace) = campaign.run_until(seed, u64::MAX, trace.clone());
            trace.lines().iter().for_each(|line| println!("{line}"));
            result.unwrap_or_else(|failure| panic!("{}, SEED={seed}: {failure}", campaign.protocol));
        }
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn mistakes_have_no_effect_and_a_checkpoint_follows() {
    assert!(run_mistakes(&MODELS, &(1..=20), &Trace::off()) > 60);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_correct_program_gets_no_fault_whatever_faulty_replicas_do() {
    run_correct(&(1..=10), &Trace::off());
}

#[test]
fn a_first_member_without_a_snapshot_resumes_although_the_others_have_changed_the_protocol() {
    let campaign = Campaign::new(Pbft, 1, None).on_disk().confirming();
    campaign.run_until(780, u64::MAX, Trace::off()).0.unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_mistakes() {
    let (seeds, trace) = seeds(5000);
    run_mistakes(&models(), &seeds, &trace);
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_correct_programs() {
    let (seeds, trace) = seeds(1000);
    run_correct(&seeds, &trace);
}

#[test]
#[ignore = "takes a minute; .ci/full runs it"]
fn extended_changes() {
    let changes = Changes::on_disk().confirming();
    for seed in 1..=10 {
        changes.run(seed, Trace::off()).0.unwrap_or_else(|failure| panic!("{failure}"));
    }
}
