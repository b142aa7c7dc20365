//! Reads without a slot where machines may lie, among replicas that do not.

use smr_consensus::ProtocolName::{self, Ebawa, Minbft, Pbft};
use smr_sim::world::World;
use smr_sim::world::faults::Fault;

use crate::reads::{SECOND_US, answer, call, pass, service, take_slots};
use crate::snapshot_reads as atomic;

fn store(protocol: ProtocolName) -> World {
    service(protocol, |_| ())
}

/// Of 50 reads through replica 0: those that take a slot, and those that take over `limit_us`.
fn ordered_and_slow(world: &mut World, limit_us: u64) -> (u32, u32) {
    (0..50).fold((0, 0), |(ordered, slow), _| {
        let (command, began_us) = (world.observer().last_command(), world.now_us());
        assert_eq!(call(world, 0, "get k"), "24");
        let is_slow = world.now_us() > began_us + limit_us;
        pass(world, 20_000);
        (ordered + u32::from(world.observer().last_command() > command), slow + u32::from(is_slow))
    })
}

#[test]
fn reads_take_no_slot_at_rest_and_only_those_for_the_time_on_a_snapshot() {
    for protocol in [Pbft, Minbft, Ebawa] {
        assert_eq!(take_slots(&mut store(protocol)), [false; 3], "{protocol}");
        let (slots, has_commands) = atomic::read_often(atomic::service(protocol, 1, |_| ()));
        let turns = if protocol == Ebawa { 3 } else { 1 };
        assert!((8..=12 * turns).contains(&slots) && !has_commands, "{protocol}: {slots} slots");
    }
}

#[test]
fn a_silent_peer_delays_at_most_one_read_and_sends_none_to_the_log() {
    // The contact prefers at least one of them.
    for victim in [1, 2] {
        let mut world = store(Pbft);
        assert_eq!(ordered_and_slow(&mut world, 10_000), (0, 0));
        world.schedule(world.now_us(), Fault::Pause(victim, 5 * SECOND_US));
        let (ordered, slow) = ordered_and_slow(&mut world, 10_000);
        assert!(ordered == 0 && slow <= 1, "r{victim}: {ordered} ordered, {slow} slow");
    }
}

#[test]
fn with_trusted_cores_reads_take_the_log_at_once_until_a_silent_peer_returns() {
    // A short log would wait for checkpoints to reach the disk.
    let mut world = service(Minbft, |config| config.consensus.log_slots_max = 256);
    world.schedule(world.now_us(), Fault::Pause(2, 3 * SECOND_US));
    assert_eq!(ordered_and_slow(&mut world, 40_000), (50, 1));
    pass(&mut world, 3 * SECOND_US);
    // The first reads are trials.
    assert!(matches!(ordered_and_slow(&mut world, 40_000), (1..=5, 0)));
    assert_eq!(ordered_and_slow(&mut world, 40_000), (0, 0));
}

#[test]
fn rare_reads_with_idempotency_keys_leave_the_log_once_a_silent_peer_returns() {
    let is_ordered = |world: &mut World| {
        let before = world.observer().last_command();
        assert_eq!(atomic::call(world, 0, "audit"), "3 -3 3 0 0 0");
        let is_ordered = world.observer().last_command() > before;
        pass(world, SECOND_US);
        is_ordered
    };
    for protocol in [Minbft, Ebawa] {
        let mut world = atomic::service(protocol, 1, |setting| setting.keyed = true);
        pass(&mut world, SECOND_US);
        world.schedule(world.now_us(), Fault::Pause(2, SECOND_US / 4));
        let ordered = [(); 4].map(|()| is_ordered(&mut world));
        assert_eq!(ordered, [true, true, false, false], "{protocol}: the second read is the trial");
    }
}

#[test]
fn reads_need_no_slot_after_a_view_change_and_with_a_restarted_signer() {
    let mut world = store(Pbft);
    for fault in [Fault::Crash(3, 100_000), Fault::Kill(0)] {
        world.schedule(world.now_us(), fault);
        pass(&mut world, 2 * SECOND_US);
    }
    for value in ["new", "newer"] {
        assert_eq!(call(&mut world, 1, &format!("put k {value}")), "ok");
    }
    pass(&mut world, SECOND_US);
    let written = world.observer().last_command();
    assert_eq!(call(&mut world, 1, "get k"), "newer");
    assert_eq!(world.observer().last_command(), written);
}

#[test]
fn an_endless_read_holds_up_no_other_and_never_enters_the_log() {
    for protocol in [Pbft, Minbft] {
        let mut world = atomic::service(protocol, 1, |_| ());
        let written = world.observer().last_command();
        for _ in 0..2 {
            let (endless, began_us) = (atomic::ask(&mut world, 1, "audit endlessly"), world.now_us());
            assert_eq!(atomic::call(&mut world, 1, "audit"), "3 -3 3 0 0 0");
            assert!(world.now_us() < began_us + SECOND_US / 10, "{protocol}");
            assert!(answer(&mut world, endless).contains("without end"), "{protocol}");
        }
        assert!(!atomic::call(&mut world, 1, "audit endlessly").contains("without end"), "{protocol}");
        assert_eq!(world.observer().last_command(), written, "{protocol}");
    }
}

#[test]
fn reads_beside_open_slots_are_linearizable() {
    atomic::read_beside_writes(Pbft, 1, &[]);
    atomic::read_beside_writes(Minbft, 2, &[]);
}

fn read_through_faults(seeds: std::ops::RangeInclusive<u64>) {
    for seed in seeds {
        let (protocol, size) = if seed % 2 == 0 { (Minbft, 3) } else { (Pbft, 4) };
        let victim = usize::try_from(seed / 3 % 3).expect("below 3");
        let (cut, crash) =
            (Fault::Cut([victim, size + victim].into()), Fault::Crash((victim + 1) % 3, 300_000));
        atomic::read_beside_writes(
            protocol,
            seed,
            &[cut, Fault::Reconnect, crash, Fault::Pause(victim, 400_000)],
        );
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn reads_are_linearizable_through_partitions_and_crashes() {
    read_through_faults(1..=4);
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_cosigned_reads() {
    read_through_faults(1..=200);
}
