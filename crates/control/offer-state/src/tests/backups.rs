//! Backups of services, and of the ledger itself.

use super::*;

const REMOVE: Work = Work::Remove { abandons: false };

#[test]
fn the_backup_of_a_removed_service_stays_for_seven_days_whatever_its_successor_does() {
    let (mut world, file) = (World::new(), |number| (digest(number), 1, Sealed(String::new())));
    world.apply("ann", "shop", &[]).unwrap();
    let id = world.submit("ann", "shop", Work::AfterBackup(Box::new(REMOVE)), None).unwrap();
    let service = world.find("ann", "shop").unwrap().id;
    world.call(Fenced { epoch: 1, write: KeepBackup { service, backup: file(9) } }).unwrap();
    assert_eq!(world.find("ann", "shop").unwrap().open.unwrap().work, REMOVE);
    world.finish("ann", "shop", true);
    world.apply("ann", "shop", &[]).unwrap();
    let service = world.find("ann", "shop").unwrap().id;
    for number in 0..6 {
        let operation = world.submit("ann", "shop", Work::Backup, None).unwrap();
        let outcome = Outcome { backup: Some(file(number)), ..Outcome::default() };
        world
            .call(Fenced { epoch: 1, write: Finish { service, operation, outcome, is_gone: false } })
            .unwrap();
    }
    let kept = [6, 1].map(|days| {
        world.now_ms += days * DAY_MS;
        world.beat("first", Some(1));
        let all = world.call(ListBackups { customer: name("ann") }).unwrap();
        (all.len(), all[0].id == id)
    });
    assert_eq!(kept, [(6, true), (5, false)]);
}

#[test]
fn a_change_and_the_end_of_an_operation_move_the_mark_and_a_backup_does_not() {
    let mut world = World::new();
    let first = world.call(GetMark);
    world.act("ann", Note("read a log".into())).unwrap();
    world.call(NoteBackup { age_ms: 5 }).unwrap();
    assert_eq!((world.call(GetMark), world.ledger.backed_up_ms), (first, Some(DAY_MS - 5)));
    world.ask_for("ann", "shop", &[]).unwrap();
    let second = world.call(GetMark);
    world.finish("ann", "shop", false);
    assert!(first != second && ![first, second].contains(&world.call(GetMark)));
}

#[test]
fn no_restore_of_a_backup_uses_an_id_or_an_epoch_again() {
    let mut world = World::new();
    let backup = world.ledger.clone();
    let mut last = (world.ask_for("ann", "shop", &[]).unwrap(), Some(1));
    for _ in 0..2 {
        (world.ledger, world.now_ms) = (backup.clone(), world.now_ms + 1000);
        world.call(Resume).unwrap();
        let next = (world.ask_for("ann", "shop", &[]).unwrap(), world.beat("second", None).epoch);
        assert!(next.0 > last.0 && next.1 > last.1, "{next:?} after {last:?}");
        last = next;
    }
}

#[test]
fn a_restored_ledger_repeats_no_operation_and_keeps_a_service_that_may_have_been_completed() {
    let mut world = World::new();
    world.apply("ann", "old", &[]).unwrap();
    let id = world.submit("ann", "old", REMOVE, None).unwrap();
    let [begun, waiting] = ["begun", "waiting"].map(|service| world.ask_for("bob", service, &[]).unwrap());
    world.call(Fenced { epoch: 1, write: Store(begun, stored(&[])) }).unwrap();
    world.call(Fenced { epoch: 1, write: AddTraces(waiting, [Trace(String::new())].into()) }).unwrap();
    world.call(Resume).unwrap();
    assert!(world.ledger.leftovers.due.is_empty());
    assert!(world.beat("second", None).duties.iter().all(|duty| duty.operation.is_none()));
    assert_eq!(world.call(FindOperation { customer: name("ann"), id }).unwrap().phase, Phase::Failed);
    let states = [("ann", "old"), ("bob", "begun"), ("bob", "waiting")]
        .map(|(customer, service)| world.find(customer, service).map(|it| it.state()));
    assert_eq!(states, [Some(State::Running), Some(State::Running), None]);
}

#[test]
fn an_uploaded_backup_makes_only_a_new_service_of_its_customer_within_the_quota() {
    let mut world = World::new();
    world.act("ann", AddUpload(digest(1), 1)).unwrap();
    world.apply("ann", "shop", &[]).unwrap();
    let asked = [("bob", "copy", 1), ("ann", "shop", 1), ("ann", "copy", 4000), ("ann", "copy", 1)];
    let refusals = asked.map(|(customer, service, millicores)| {
        let plan = Plan {
            spec: spec(None),
            blueprint: Sealed(String::new()),
            footprint: footprint(&[("a", millicores)]),
            note: None,
        };
        world.submit(customer, service, Work::RestoreUpload(digest(1)), Some(plan)).err()
    });
    assert_eq!(refusals, [Some(Reason::Conflict), Some(Reason::Conflict), Some(Reason::OverQuota), None]);
}

#[test]
fn a_brief_backup_displaces_none_and_expires() {
    let mut world = World::new();
    world.apply("ann", "shop", &[]).unwrap();
    let service = world.find("ann", "shop").unwrap().id;
    for work in std::iter::repeat_n(Work::Backup, 5).chain([Work::BriefBackup]) {
        let operation = world.submit("ann", "shop", work, None).unwrap();
        let outcome = Outcome { backup: Some((digest(1), 1, Sealed(String::new()))), ..Outcome::default() };
        world
            .call(Fenced { epoch: 1, write: Finish { service, operation, outcome, is_gone: false } })
            .unwrap();
    }
    let kept = [0, DAY_MS / 24].map(|ms| {
        world.now_ms += ms;
        world.beat("first", Some(1));
        world.call(ListBackups { customer: name("ann") }).unwrap().len()
    });
    assert_eq!(kept, [6, 5]);
}
