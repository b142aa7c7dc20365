//! Snapshots and restores.

use super::*;

#[test]
fn a_snapshot_holds_all_earlier_slots_and_no_later_one() {
    let mut bench = Bench::new(HostConfig::new(preset::rounds(3, 1)));
    bench.host.execute(work(1, &["move 0 1 5", "move 0 2 5"])).unwrap();
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    bench.host.execute(SlotWork { fill: true, ..work(2, &["move 0 3 5"]) }).unwrap();
    let events = bench.run();
    assert_eq!(slot_of(&events[0]), 1);
    assert_eq!(accounts(&events[1]), (1, [-10, 5, 5, 0]));
    assert_eq!(slot_of(&events[2]), 2);
}

#[test]
fn after_a_failed_restore_nothing_is_executed_until_one_succeeds() {
    let mut bench = Bench::sequential();
    bench.host.restore(Slot(9), vec![Chunk::new(vec![1, 2, 3])]);
    assert!(matches!(&bench.run()[..], [HostEvent::Restored { result: Err(_), .. }]));
    assert_eq!(bench.host.execute(work(10, &[])), Err(HostError::NoState));
    assert_eq!(bench.host.checkpoint(Slot(9), Strategy::Quiescent), Err(HostError::NoState));
    bench.host.restore(Slot(20), nothing());
    assert_eq!(bench.run(), [HostEvent::Restored { slot: Slot(20), result: Ok(()) }]);
    assert_eq!(bench.replies(21, &["audit"]), ["0"]);
}

#[test]
fn a_restore_drops_earlier_slots() {
    let mut bench = Bench::new(HostConfig::new(preset::rounds(2, 1)));
    bench.host.execute(work(1, &["move 0 1 5"; 50])).unwrap();
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    bench.host.restore(Slot(5), nothing());
    bench.host.execute(work(6, &["audit", "move 2 3 1"])).unwrap();
    bench.host.checkpoint(Slot(6), Strategy::Quiescent).unwrap();
    let events = bench.run();
    assert_eq!(events[0], HostEvent::Restored { slot: Slot(5), result: Ok(()) });
    assert_eq!(slot_of(&events[1]), 6);
    assert_eq!(accounts(&events[2]), (6, [0, 0, -1, 1]));
    assert_eq!(events.len(), 3);
}

/// Restores another state of its host while a snapshot is taken.
#[derive(Default)]
struct Overtaken(OnceLock<Weak<Host<Overtaken>>>);

impl Application for Overtaken {
    async fn execute(&self, _: &Context, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn cut(&self) -> Cut {
        let host = self.0.get().and_then(Weak::upgrade).unwrap();
        host.restore(Slot(5), nothing());
        Cut::of_snapshot(Vec::new())
    }

    fn restore(&self, _: &[u8]) -> Result<(), RestoreError> {
        Ok(())
    }
}

#[test]
fn a_restore_may_overtake_a_state_that_is_being_taken() {
    for strategy in [Strategy::Rolling, Strategy::Quiescent] {
        let (sink, events) = collect();
        let config = HostConfig::new(preset::sequential());
        let host = Arc::new(Host::new(Overtaken::default(), config, sink).unwrap());
        host.application().0.set(Arc::downgrade(&host)).unwrap();
        host.execute(work(1, &[])).unwrap();
        host.checkpoint(Slot(1), strategy).unwrap();
        Seeded::new(1).run(host.scheduler());
        let events: Vec<HostEvent> = events.try_iter().collect();
        assert!(matches!(events[1..], [HostEvent::Restored { slot: Slot(5), result: Ok(()) }]), "{events:?}");
    }
}

#[test]
fn an_own_snapshot_has_one_size_under_both_strategies_and_in_its_chunks() {
    let mut bench = Bench::sequential();
    bench.replies(1, &["move 0 1 1"]);
    let sizes = [Strategy::Rolling, Strategy::Quiescent].map(|strategy| {
        bench.host.checkpoint(Slot(1), strategy).unwrap();
        let Some(HostEvent::Checkpointed { state, .. }) = bench.run().pop() else { panic!("no state") };
        let bytes = state.state_bytes();
        let chunks = smr_state::Section::flat(&state.sections().unwrap());
        assert_eq!(smr_state::state_bytes(&chunks), bytes);
        bytes
    });
    assert!(sizes[0] == sizes[1] && sizes[0] > 0, "{sizes:?}");
}

#[test]
fn the_growth_of_an_own_snapshot_is_unknown() {
    assert_eq!(Bench::sequential().host.observe().growth(), None);
}
