//! The list of archives: their owners, their lag and their end.

use super::*;
use crate::archives::ENDED_KEPT;

impl World {
    fn with_store() -> World {
        let (mut world, store) =
            (World::new(), ArchiveStore { settings: Sealed(String::new()), keep_ms: DAY_MS });
        world.act("provider", SetArchiveStore(Some(store))).unwrap();
        world
    }

    /// Returns the latest archive of `ann`.
    fn note(&mut self, service: &str, folder: &str, lag_ms: Option<u64>) -> Archive {
        let (service, folder) = (self.find("ann", service).unwrap().id, folder.to_owned());
        let spans = lag_ms.map(|_| vec![Span { from_ms: 1, to_ms: 2 }]);
        let write = NoteArchive { service, folder, spans, lag_ms, trouble: None };
        self.call(Fenced { epoch: 1, write }).unwrap();
        self.call(ListArchives(name("ann"))).unwrap().pop().unwrap()
    }

    /// Creates and erases `shop`. Returns the id of its archive.
    fn erased(&mut self, folder: &str) -> u64 {
        self.apply("ann", "shop", &[]).unwrap();
        let id = self.note("shop", folder, Some(0)).id;
        self.submit("ann", "shop", Work::Remove { abandons: false }, None).unwrap();
        self.finish("ann", "shop", true);
        id
    }

    fn restore(&mut self, customer: &str, service: &str, archive: u64) -> Result<u64, Reason> {
        let plan = Plan {
            spec: spec(None),
            blueprint: Sealed(String::new()),
            footprint: footprint(&[]),
            note: None,
        };
        self.submit(customer, service, Work::RestoreArchive { archive, until: Until::End }, Some(plan))
    }

    fn expired(&mut self) -> Vec<String> {
        self.call(ListIdleArchives)
            .unwrap()
            .into_iter()
            .filter(|it| it.has_expired)
            .map(|it| it.folder)
            .collect()
    }
}

#[test]
fn the_lag_grows_while_a_new_leader_cannot_reach_the_store() {
    let mut world = World::with_store();
    world.apply("ann", "shop", &[]).unwrap();
    let first = world.note("shop", "one", Some(3));
    world.now_ms += 100;
    assert_eq!(world.note("shop", "one", None), Archive { lag_ms: Some(103), ..first });
    assert_eq!(world.call(ListFleet(0)).unwrap().services[1].archive_lag_ms, Some(103));
}

#[test]
fn the_archive_of_an_erased_or_replaced_service_expires_unless_a_restore_reads_it() {
    let mut world = World::with_store();
    let erased = world.erased("erased");
    world.apply("ann", "shop", &[]).unwrap();
    world.note("shop", "replaced", Some(0));
    world.note("shop", "current", Some(0));
    world.now_ms += DAY_MS - 1;
    assert!(world.expired().is_empty());
    world.restore("ann", "copy", erased).unwrap();
    world.now_ms += 1;
    assert_eq!(world.expired(), ["replaced"]);
    world.finish("ann", "copy", false);
    assert_eq!(world.expired(), ["erased", "replaced"]);
    assert_eq!(world.call(ListArchives(name("ann"))).unwrap().len(), 1);
    world.call(PruneArchive(erased, None)).unwrap();
    assert_eq!(world.expired(), ["replaced"]);
}

#[test]
fn neither_another_customer_nor_a_later_namesake_finds_an_archive() {
    let mut world = World::with_store();
    let id = world.erased("one");
    let finds = |world: &mut World, customer| {
        let listed = world.call(ListArchives(name(customer))).unwrap().len();
        (listed, world.call(FindArchive { customer: name(customer), id }).is_ok())
    };
    assert_eq!(["ann", "bob"].map(|it| finds(&mut world, it)), [(1, true), (0, false)]);
    world.act("provider", RemoveCustomer(name("ann"))).unwrap();
    world.act("provider", SetCustomer(name("ann"), terms(1))).unwrap();
    assert_eq!((finds(&mut world, "ann"), world.expired().len()), ((0, false), 1));
}

#[test]
fn only_a_restore_under_the_same_name_takes_over_the_archives_of_its_original() {
    let mut world = World::with_store();
    let id = world.erased("one");
    for (service, takes_over) in [("copy", false), ("shop", true)] {
        let restored = world.restore("ann", service, id).unwrap();
        world.finish("ann", service, false);
        let archive = world.call(FindArchive { customer: name("ann"), id }).unwrap();
        assert_eq!([archive.service == restored, archive.remains.is_none()], [takes_over; 2]);
    }
    assert_eq!(world.restore("ann", "shop", id), Err(Reason::Conflict));
}

#[test]
fn a_customer_keeps_only_its_latest_ended_archives() {
    let mut world = World::with_store();
    for number in 0..=ENDED_KEPT {
        world.erased(&number.to_string());
    }
    assert_eq!(world.expired(), ["0"]);
}
