//! Small campaigns for every test run. Large ones are a command: `smrcloud simulate pbft --seeds 10000`.

use smr_consensus::ProtocolName;
use smr_consensus::registry::PROTOCOLS;
use smr_sim::trace::Trace;
use smr_sim::{Campaign, Misdeed, Summary};
use smr_wire::client::FaultModel;

fn campaign(protocol: ProtocolName, faults: u16) -> Campaign {
    Campaign::new(protocol, faults, None)
}

/// Executes the runs with these seeds. A failure prints the command that repeats it.
fn run(campaign: &Campaign, seeds: impl Iterator<Item = u64>) -> Summary {
    let mut all = Summary::default();
    for seed in seeds {
        match campaign.run(seed) {
            Ok(summary) => all += summary,
            Err(failure) => panic!("{failure}\nreplay with: {}", campaign.replay(&failure)),
        }
    }
    all
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn every_protocol_keeps_its_promises_in_chaos() {
    for protocol in PROTOCOLS {
        let faults = protocol.profile().faults_max.min(1);
        let all = run(&campaign(*protocol, faults), 1..=40);
        assert!(all.commands > 40 * 5, "{protocol}: only {} commands were executed", all.commands);
        if faults > 0 {
            assert!(all.lost > 0 && all.views > 0, "{protocol}: no fault occurred, nothing was tested");
        }
    }
}

#[test]
fn atomic_transfers_are_linearizable_and_never_deadlock_in_chaos() {
    const SEEDS: u64 = 8;
    for protocol in [ProtocolName::Paxos, ProtocolName::Pbft] {
        let campaign = campaign(protocol, 1).on_disk().atomic();
        let all = run(&campaign, 1..=SEEDS);
        assert!(all.commands > SEEDS * 100, "{protocol}: only {} commands were executed", all.commands);
        assert!((1..=SEEDS).any(|seed| campaign.setting(seed).scheduling.fills_each_slot()));
        assert!((1..=SEEDS).any(|seed| !campaign.setting(seed).misdeeds.is_empty()));
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn two_faults_of_seven_are_survived() {
    run(&campaign(ProtocolName::Pbft, 2), 1..=6);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn nothing_acknowledged_is_lost_where_machines_come_back_with_their_disks() {
    let bound_by_disk = |protocol: &&ProtocolName| protocol.profile().model != FaultModel::Hybrid;
    for protocol in PROTOCOLS.iter().filter(bound_by_disk) {
        let faults = protocol.profile().faults_max.min(1);
        run(&campaign(*protocol, faults).on_disk(), 5000..5020);
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn nothing_acknowledged_is_lost_where_machines_come_back_with_their_disks_and_other_cores() {
    for protocol in [ProtocolName::Ebawa, ProtocolName::Minbft] {
        run(&campaign(protocol, 1).on_disk(), 4000..4020);
        run(&campaign(protocol, 2).on_disk(), 4000..4004);
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_replica_heals_whose_memory_also_fails_where_states_wait_for_the_disk() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Ebawa] {
        run(&Campaign::new(protocol, 1, Some(Misdeed::FailMemory)).on_disk(), 1000..1015);
    }
}

#[test]
fn large_replies_slow_execution_and_little_room_for_blocks_are_survived() {
    let campaign = campaign(ProtocolName::Pbft, 1);
    let heavy = (1..).filter(|seed| campaign.setting(*seed).value_bytes > 0);
    let all = run(&campaign, heavy.take(15));
    assert!(all.commands > 15 * 5, "only {} commands were executed", all.commands);
}

#[test]
fn a_bank_whose_commands_lock_much_wait_and_are_timed_survives_chaos() {
    let campaign = campaign(ProtocolName::Pbft, 1);
    let of_a_bank = (1..).filter(|seed| campaign.setting(*seed).application == "bank");
    let all = run(&campaign, of_a_bank.take(20));
    assert!(all.commands > 20 * 5, "only {} deposits were made", all.commands);
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn every_misdeed_that_its_fault_model_allows_is_survived_by_every_protocol() {
    for protocol in PROTOCOLS.iter().filter(|protocol| protocol.profile().faults_max > 0) {
        for misdeed in Misdeed::within(protocol.profile().model) {
            run(&Campaign::new(*protocol, 1, Some(*misdeed)), 1000..1004);
        }
    }
}

#[test]
fn the_same_seed_makes_the_same_run_byte_for_byte() {
    let campaign = campaign(ProtocolName::Pbft, 1);
    let of_a_bank = (1..).find(|seed| campaign.setting(*seed).application == "bank").expect("one in eight");
    for seed in [7, 64, 4711, of_a_bank] {
        let (first, first_trace) = campaign.run_until(seed, u64::MAX, Trace::on());
        let (second, second_trace) = campaign.run_until(seed, u64::MAX, Trace::on());
        assert_eq!(first, second);
        assert!(first_trace.lines().len() > 100);
        assert_eq!(first_trace.lines(), second_trace.lines(), "seed {seed}");
    }
    let (_, other) = campaign.run_until(8, u64::MAX, Trace::on());
    let (_, one) = campaign.run_until(7, u64::MAX, Trace::on());
    assert_ne!(one.lines(), other.lines());
}
