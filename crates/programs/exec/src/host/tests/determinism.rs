//! Equal results under all orders of polls, and after restores.

use super::*;

/// A slot whose commands take locks in many orders. Some slots take no locks, and some commands fail.
fn busy(slot: u64) -> SlotWork {
    let moved = [format!("move {} {} {slot}", slot % 4, (slot + 1) % 4), format!("move {} 0 1", slot % 3)];
    let (pay, spawn) = (format!("pay {} {}", slot % 4, slot % 7), format!("spawn move {} 2 3", slot % 2));
    let after = format!("after {} move 3 {} 1", slot % 5, slot % 3);
    let commands =
        [&moved[0], "chance", &pay, &moved[1], "nonsense", &spawn, "audit", &after, &moved[0], &pay];
    if slot.is_multiple_of(10) {
        // These commands may end before others have left the scheduler.
        return work(slot, &["time", "chance"][..usize::try_from(slot / 10 % 2).unwrap() + 1]);
    }
    let first = usize::try_from(slot % 4).unwrap();
    let commands = &commands[first..first + usize::try_from(slot % 7).unwrap().min(6)];
    SlotWork { timers: slot.is_multiple_of(3), fill: slot.is_multiple_of(4), ..work(slot, commands) }
}

/// The events of the slots up to 40, with a checkpoint after every tenth, starting from `state`. Without
/// `workers`, an odd seed polls the scheduler at random moments, an even one only at the end.
fn events_of(
    scheduler: smr_scheduler::Config,
    workers: Option<usize>,
    seed: u64,
    state: Option<(u64, Vec<Chunk>)>,
) -> Vec<HostEvent> {
    let (sink, events) = collect();
    let host = Host::new(Ledger::default(), HostConfig::new(scheduler), sink).unwrap();
    let workers =
        workers.map(|count| Workers::start(host.scheduler(), NonZeroUsize::new(count).unwrap()).unwrap());
    let mut executor = Seeded::new(seed);
    let mut chance = Context::new(
        ClientId(PublicKey([0; 32])),
        Timestamp(0),
        smr_state::Place { slot: Slot(seed), position: 0, path: Vec::new(), history: Digest::default() },
    )
    .rng();
    let mut next = 1;
    if let Some((slot, chunks)) = state {
        host.restore(Slot(slot), chunks);
        next = slot + 1;
    }
    let count = usize::try_from((41 - next) + (41 - next) / 10).unwrap() + usize::from(next > 1);
    for slot in next..=40 {
        let mut poll = || {
            if workers.is_none() && seed % 2 == 1 && chance.below(2) == 0 {
                executor.run(host.scheduler());
            }
        };
        host.execute(busy(slot)).unwrap();
        poll();
        if slot.is_multiple_of(10) {
            host.checkpoint(Slot(slot), Strategy::Quiescent).unwrap();
            poll();
        }
    }
    if workers.is_none() {
        executor.run(host.scheduler());
    }
    let all: Vec<HostEvent> =
        (0..count).map(|_| events.recv_timeout(Duration::from_secs(20)).expect("the run hangs")).collect();
    drop(workers);
    assert_eq!(events.try_iter().count(), 0);
    all
}

#[test]
fn outcomes_and_snapshots_are_equal_on_any_number_of_threads_and_in_any_order_of_polls() {
    for name in preset::NAMES {
        let scheduler = preset::by_name(name, 3).unwrap();
        let expected = events_of(scheduler, None, 0, None);
        for seed in 1..40 {
            assert_eq!(events_of(scheduler, None, seed, None), expected, "{scheduler:?}, seed {seed}");
        }
        for workers in [1, 4] {
            assert_eq!(events_of(scheduler, Some(workers), 0, None), expected, "{scheduler:?}");
        }
    }
}

#[test]
fn a_replica_that_begins_at_a_snapshot_continues_like_the_others() {
    for name in preset::NAMES {
        let scheduler = preset::by_name(name, 4).unwrap();
        let others = events_of(scheduler, None, 0, None);
        for (at, event) in others.iter().enumerate() {
            if !matches!(event, HostEvent::Checkpointed { .. }) {
                continue;
            }
            let (slot, chunks) = taken(event);
            for seed in 0..10 {
                let own = events_of(scheduler, None, seed, Some((slot.0, chunks.clone())));
                assert_eq!(own[0], HostEvent::Restored { slot, result: Ok(()) });
                assert_eq!(own[1..], others[at + 1..], "{scheduler:?}, after slot {slot}, seed {seed}");
            }
        }
    }
}

#[test]
fn a_host_that_is_dropped_drops_its_application() {
    let bench = Bench::sequential();
    bench.host.execute(work(1, &["audit"])).unwrap();
    drop(bench.host);
    // The host owns the only sender, so the channel closes with it.
    assert!(bench.events.recv().is_err());
}

#[test]
fn a_command_that_waits_at_a_snapshot_answers_in_a_slot_that_arrives_during_the_suspension() {
    let waiting: Arc<Mutex<Option<Weak<Host<Ledger>>>>> = Arc::default();
    let (sender, events) = channel();
    let (sender, host_of_sink) = (Mutex::new(sender), waiting.clone());
    // In production too, the next slot may arrive while the snapshot is reported.
    let sink: EventSink = Arc::new(move |event| {
        if let HostEvent::Checkpointed { .. } = &event {
            let host = host_of_sink.lock().unwrap().as_ref().unwrap().upgrade().unwrap();
            host.execute(work(2, &[])).unwrap();
        }
        sender.lock().unwrap().send(event).unwrap();
    });
    let host = Arc::new(Host::new(Ledger::default(), HostConfig::new(preset::sequential()), sink).unwrap());
    *waiting.lock().unwrap() = Some(Arc::downgrade(&host));
    host.execute(work(1, &["pay 1 5"])).unwrap();
    host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    Seeded::new(1).run(host.scheduler());
    host.execute(work(3, &["move 0 1 6"])).unwrap();
    Seeded::new(1).run(host.scheduler());
    let events: Vec<HostEvent> = events.try_iter().collect();
    assert_eq!(events.len(), 4, "{events:?}");
    assert!(
        matches!(&events[3], HostEvent::Executed(SlotResult { late, .. }) if late.len() == 1),
        "{events:?}"
    );
}

#[test]
fn fill_markers_after_a_snapshot_have_the_same_effect_on_running_and_restored_hosts() {
    for name in preset::NAMES {
        let config = HostConfig::new(preset::by_name(name, 3).unwrap());
        let fill = |slot, commands: &[&str]| SlotWork { fill: true, ..work(slot, commands) };
        let mut first = Bench::new(config);
        first.host.execute(fill(1, &["pay 1 5"])).unwrap();
        first.run();
        first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
        let (_, chunks) = taken(&first.run()[0]);
        let mut second = Bench::new(config);
        second.host.restore(Slot(1), chunks);
        second.run();
        let rest = |bench: &mut Bench| {
            bench.host.execute(fill(2, &[])).unwrap();
            let mut events = bench.run();
            assert_eq!(events.len(), 1, "{name}: the marker lets the restarted command reach its wait");
            bench.host.execute(work(3, &["move 0 1 6", "move 1 2 3"])).unwrap();
            bench.host.execute(fill(4, &[])).unwrap();
            bench.host.checkpoint(Slot(4), Strategy::Quiescent).unwrap();
            events.extend(bench.run());
            events
        };
        assert_eq!(rest(&mut first), rest(&mut second), "{name}");
    }
}
