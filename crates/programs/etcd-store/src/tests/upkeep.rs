//! Members, alarms, holds, and the steps of a sweep.

use super::*;

fn ask<T: BorshDeserialize>(store: &mut Store, command: Upkeep) -> Result<T, Refusal> {
    store.call(Command::Upkeep(command))
}

fn attend(store: &mut Store, id: u64) -> Result<(), Refusal> {
    ask(store, Upkeep::Attend(Member { id, ..Member::default() }))
}

fn members(store: &mut Store) -> Vec<u64> {
    ask::<Overview>(store, Upkeep::Overview).unwrap().members.iter().map(|member| member.id).collect()
}

/// Has written one key so many times, and compacted all but the last value.
fn compacted(puts: i64, bytes: usize) -> Store {
    let mut store = Store::new();
    (0..puts).for_each(|_| store.write(put("k", bytes, 0)));
    store.call::<()>(Command::Compact(puts + 1)).unwrap();
    store
}

fn keeps(store: &mut Store, revision: i64) -> bool {
    store.call::<Changes>(Command::Changes(Point::before(revision))).is_ok()
}

#[test]
fn members_are_listed_by_age_until_they_lapse_or_leave() {
    let mut store = Store::new();
    for id in [9, 3, 9] {
        store.jump(10_000);
        attend(&mut store, id).unwrap();
    }
    assert_eq!(members(&mut store), [9, 3]);
    store.jump(20_000);
    assert_eq!(members(&mut store), [9]);
    ask::<()>(&mut store, Upkeep::Leave(9)).unwrap();
    assert_eq!((members(&mut store), store.host.observe().due()), (Vec::new(), None));
}

#[test]
fn members_are_bounded_and_leave_a_store_unused() {
    let mut store = Store::new();
    let long = Member { urls: vec!["a".repeat(1024)], ..Member::default() };
    assert_eq!(ask::<()>(&mut store, Upkeep::Attend(long)), Err(Refusal::TooLarge));
    (0..256).for_each(|id| attend(&mut store, id).unwrap());
    store.call::<()>(Command::BeginImport).unwrap();
    assert_eq!([256, 0].map(|id| attend(&mut store, id)), [Err(Refusal::TooLarge), Ok(())]);
}

#[test]
fn the_strongest_active_alarm_decides() {
    let mut store = Store::new();
    let [full, corrupt] = [AlarmKind::NoSpace, AlarmKind::Corrupt].map(|kind| Alarm { member: 1, kind });
    for (command, refusals) in [
        (Upkeep::Activate(corrupt), [Some(Refusal::Corrupt); 2]),
        (Upkeep::Activate(full), [Some(Refusal::Corrupt); 2]),
        (Upkeep::Disarm(corrupt), [Some(Refusal::NoSpace), None]),
        (Upkeep::Disarm(Alarm { member: 2, ..full }), [Some(Refusal::NoSpace), None]),
        (Upkeep::Disarm(full), [None; 2]),
    ] {
        ask::<bool>(&mut store, command).unwrap();
        let ops = [put("k", 1, 0), Op::Delete(range("k", ""))];
        assert_eq!(ops.map(|op| store.call::<Executed>(Command::Txn(vec![op])).err()), refusals);
    }
}

#[test]
fn a_hold_delays_only_a_sweep_of_its_revision_and_lapses() {
    for (held, is_delayed) in [(2, true), (3, false)] {
        let mut store = compacted(2, 1);
        store.jump(9000);
        ask::<()>(&mut store, Upkeep::Hold(held)).unwrap();
        store.jump(9000);
        assert_eq!((keeps(&mut store, 2), store.keys(2)), (is_delayed, Err(Refusal::Compacted)));
        store.jump(1000);
        assert!(!keeps(&mut store, 2));
    }
}

#[test]
fn holds_delay_each_sweep_for_an_hour_at_most() {
    let mut store = compacted(2, 1);
    for revision in [2, 3] {
        let renewals = (0..500).take_while(|_| {
            store.jump(9000);
            ask::<()>(&mut store, Upkeep::Hold(revision)).is_ok()
        });
        assert_eq!(renewals.count(), 401);
        store.write(put("k", 1, 0));
        store.call::<()>(Command::Compact(revision + 2)).unwrap();
    }
}

#[test]
fn large_values_are_swept_in_several_steps() {
    let mut store = Store { has_timers: false, ..compacted(12, 1 << 20) };
    for left_mib in [4, 1] {
        store.call::<()>(Command::Sweep).unwrap();
        assert_eq!(store.call::<u64>(Command::Size).unwrap() >> 20, left_mib);
    }
}
