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
