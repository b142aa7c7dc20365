//! The rules of the ledger, through its encoded commands.

mod archives;
mod backups;
mod provider;
mod sites;

use crate::commands::*;
use crate::*;

/// A ledger with the places `a` and `b` of 2 cores each, and the customers `ann` and `bob` of 3 cores each.
struct World {
    ledger: Ledger,
    now_ms: u64,
}

const APPLY: Work = Work::Apply { allows_less: false, reverses_migrations: false };

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn digest(number: u8) -> Sha256 {
    format!("{number:064}").parse().unwrap()
}

fn spec(upload: Option<Sha256>) -> Spec {
    Spec { description: Sealed(String::new()), upload, millicores: None, memory_bytes: None }
}

fn footprint(places: &[(&str, u64)]) -> Footprint {
    let room = |(place, millicores): &(&str, u64)| {
        ((*place).to_owned(), Room { replicas: 1, millicores: *millicores, memory_bytes: 1 })
    };
    Footprint { places: places.iter().map(room).collect(), state_bytes: 1 }
}

fn stored(places: &[(&str, u64)]) -> Stored {
    let (files, footprint) = (Sealed(String::new()), footprint(places));
    Stored {
        files,
        programs: [].into(),
        footprint,
        is_stopped: false,
        descriptor: None,
        releases: Vec::new(),
    }
}

fn token(customer: &str, role: Role, number: u8) -> AddToken {
    let (digest, secret) = (digest(number), Sealed(number.to_string()));
    AddToken { name: name("t"), customer: name(customer), role, valid_ms: DAY_MS, digest, secret }
}

fn caller(customer: &str, role: Role) -> Caller {
    Caller::Token(Token {
        id: 0,
        name: name("t"),
        customer: name(customer),
        role,
        expires_ms: 0,
        services: None,
    })
}

fn terms(millicores: u64) -> Terms {
    Terms { quota: Quota { services: 2, millicores, memory_bytes: 9, state_bytes: 9 }, trusted: false }
}

impl World {
    fn new() -> World {
        let mut world = World { ledger: Ledger::default(), now_ms: DAY_MS };
        let found =
            || Found { spec: spec(None), stored: stored(&[]), token: token("provider", Role::Provider, 0) };
        assert_eq!([world.call(found()), world.call(found())], [Ok(true), Ok(false)]);
        let capacity = Capacity { millicores: Some(2000), ..Capacity::default() };
        let places = ["a", "b"].map(|place| (place.to_owned(), (capacity, String::new())));
        world.act("provider", SetPlaces(places.into())).unwrap();
        for customer in ["ann", "bob"] {
            world.act("provider", SetCustomer(name(customer), terms(3000))).unwrap();
        }
        assert_eq!(world.beat("first", None).epoch, Some(1));
        world
    }

    /// Each command passes a snapshot, too.
    fn call<C: Command + Into<Any>>(&mut self, command: C) -> Result<C::Reply, Reason> {
        let reply =
            commands::step(&mut self.ledger, self.now_ms, &serde_json::to_vec(&command.into()).unwrap());
        assert_eq!(
            serde_json::from_slice::<Ledger>(&serde_json::to_vec(&self.ledger).unwrap()).unwrap(),
            self.ledger
        );
        serde_json::from_slice::<Result<_, Refusal>>(&reply).unwrap().map_err(|refusal| refusal.reason)
    }

    fn act<A: Action>(&mut self, customer: &str, action: A) -> Result<A::Reply, Reason>
    where
        Any: From<Acting<A>>,
    {
        let role = if customer == "provider" { Role::Provider } else { Role::Own };
        self.call(Acting { caller: caller(customer, role), repeatable: None, action })
    }

    fn beat(&mut self, server: &str, epoch: Option<u64>) -> Standing {
        self.call(Heartbeat { server: server.into(), address: server.into(), epoch }).unwrap()
    }

    fn find(&mut self, customer: &str, service: &str) -> Option<Service> {
        self.call(Find { customer: name(customer), name: name(service) }).unwrap()
    }

    fn submit(
        &mut self,
        customer: &str,
        service: &str,
        work: Work,
        plan: Option<Plan>,
    ) -> Result<u64, Reason> {
        let version = self.find(customer, service).map(|service| service.version);
        self.act(customer, Submit { service: name(service), version, work, plan })
            .map(|operation| operation.id)
    }

    fn ask_for(&mut self, customer: &str, service: &str, places: &[(&str, u64)]) -> Result<u64, Reason> {
        let plan = Plan {
            spec: spec(None),
            blueprint: Sealed(String::new()),
            footprint: footprint(places),
            note: None,
        };
        self.submit(customer, service, APPLY, Some(plan))
    }

    fn finish(&mut self, customer: &str, service: &str, is_gone: bool) {
        let Service { id: service, version: operation, .. } = self.find(customer, service).unwrap();
        let write = Finish { service, operation, outcome: Outcome::default(), is_gone };
        self.call(Fenced { epoch: 1, write }).unwrap();
    }

    fn apply(&mut self, customer: &str, service: &str, places: &[(&str, u64)]) -> Result<(), Reason> {
        self.ask_for(customer, service, places)?;
        let id = self.find(customer, service).unwrap().id;
        self.call(Fenced { epoch: 1, write: Store(id, stored(places)) }).unwrap();
        self.finish(customer, service, false);
        Ok(())
    }
}

#[test]
fn a_place_is_shared_by_all_customers_and_an_open_operation_reserves_its_room() {
    let mut world = World::new();
    world.ask_for("ann", "s", &[("a", 1500)]).unwrap();
    assert_eq!(world.ask_for("bob", "s", &[("a", 600)]), Err(Reason::NoRoom));
    assert_eq!(world.ask_for("bob", "s", &[("c", 100)]), Err(Reason::NoRoom));
    world.finish("ann", "s", true);
    world.apply("bob", "s", &[("a", 2000)]).unwrap();
    // On its way to `b` it has both places.
    world.ask_for("bob", "s", &[("b", 2000)]).unwrap();
    assert_eq!(["a", "b"].map(|it| world.ask_for("ann", "s", &[(it, 100)])), [Err(Reason::NoRoom); 2]);
}

#[test]
fn a_quota_bounds_growth_and_a_lower_one_blocks_no_release() {
    let mut world = World::new();
    world.apply("ann", "one", &[("a", 1000), ("b", 1000)]).unwrap();
    assert_eq!(world.apply("ann", "two", &[("a", 600), ("b", 600)]), Err(Reason::OverQuota));
    world.apply("ann", "two", &[("a", 100)]).unwrap();
    assert_eq!(world.apply("ann", "three", &[("a", 100)]), Err(Reason::OverQuota));
    world.act("provider", SetCustomer(name("ann"), terms(100))).unwrap();
    world.apply("ann", "one", &[("a", 1000), ("b", 900)]).unwrap();
    assert_eq!(world.apply("ann", "one", &[("a", 1000), ("b", 1000)]), Err(Reason::OverQuota));
}

#[test]
fn a_drained_place_takes_no_replica_and_stays_in_the_list_until_it_is_empty() {
    let mut world = World::new();
    world.apply("ann", "s", &[("a", 100)]).unwrap();
    world.act("provider", Drain { place: "a".into(), is_drained: true }).unwrap();
    assert_eq!(
        Vec::from_iter(world.beat("first", Some(1)).duties.iter().map(|it| it.must_move)),
        [false, true]
    );
    assert_eq!(world.apply("bob", "s", &[("a", 100)]), Err(Reason::NoRoom));
    world.apply("ann", "s", &[("a", 100)]).unwrap();
    let only_b = || SetPlaces([("b".to_owned(), Default::default())].into());
    assert_eq!(world.act("provider", only_b()), Err(Reason::Conflict));
    world.apply("ann", "s", &[("b", 100)]).unwrap();
    world.act("provider", only_b()).unwrap();
}

#[test]
fn a_lease_passes_only_after_its_end_and_then_the_earlier_epoch_writes_nothing() {
    let mut world = World::new();
    let service = world.ask_for("ann", "s", &[("a", 100)]).unwrap();
    world.now_ms += LEASE_MS - 1;
    assert_eq!(world.beat("second", None), Standing { peers: vec!["first".into()], ..Standing::default() });
    world.now_ms += 1;
    assert_eq!([world.beat("second", None).epoch, world.beat("first", Some(1)).epoch], [Some(2), None]);
    let write = Finish { service, operation: service, outcome: Outcome::default(), is_gone: true };
    assert_eq!(world.call(Fenced { epoch: 1, write }), Err(Reason::Forbidden));
    assert_eq!([Some(2), None].map(|epoch| world.beat("second", epoch).epoch), [Some(2), Some(3)]);
    world.call(Fenced { epoch: 3, write: Resign }).unwrap();
    assert_eq!(world.beat("first", None).epoch, Some(4));
}

#[test]
fn one_operation_runs_at_a_time_and_only_in_a_state_that_fits() {
    let mut world = World::new();
    world.ask_for("ann", "s", &[("a", 100)]).unwrap();
    assert_eq!(world.submit("ann", "s", Work::Backup, None), Err(Reason::Conflict));
    assert_eq!(world.submit("bob", "s", Work::Backup, None), Err(Reason::NotFound));
    world.finish("ann", "s", false);
    let stale = Submit { service: name("s"), version: Some(0), work: Work::Backup, plan: None };
    assert_eq!(world.act("ann", stale), Err(Reason::Changed));
    assert_eq!(world.submit("ann", "s", Work::Rescue(Rescue::default()), None), Err(Reason::Conflict));
    assert_eq!(world.submit("provider", NAME, Work::Remove { abandons: false }, None), Err(Reason::Conflict));
    assert_eq!(world.act("provider", RemoveCustomer(name("ann"))), Err(Reason::Conflict));
}

#[test]
fn the_digest_of_another_customers_upload_is_of_no_use_and_an_unused_upload_expires() {
    let mut world = World::new();
    [1, 2].into_iter().for_each(|file| world.act("ann", AddUpload(digest(file), 5)).unwrap());
    let plan = Plan {
        spec: spec(Some(digest(1))),
        blueprint: Sealed(String::new()),
        footprint: footprint(&[]),
        note: None,
    };
    assert_eq!(world.submit("bob", "s", APPLY, Some(plan.clone())), Err(Reason::Conflict));
    world.submit("ann", "s", APPLY, Some(plan)).unwrap();
    assert_eq!(world.act("ann", AddUpload(digest(3), 8 << 30)), Err(Reason::TooMany));
    world.now_ms += DAY_MS;
    world.beat("first", Some(1));
    assert_eq!(
        [None, Some(digest(1))].map(|after| world.call(Blobs { after })),
        [Ok(vec![digest(1)]), Ok(vec![])]
    );
}

#[test]
fn a_token_gives_no_more_than_its_maker_has_and_ends() {
    let mut world = World::new();
    assert_eq!(world.act("ann", token("bob", Role::View, 1)), Err(Reason::Forbidden));
    assert_eq!(world.act("ann", token("ann", Role::Provider, 1)), Err(Reason::Forbidden));
    assert_eq!(world.act("provider", token("ann", Role::Provider, 1)), Err(Reason::Conflict));
    let [first, _] = [1, 2].map(|number| world.act("ann", token("ann", Role::Own, number)).unwrap().0);
    assert_eq!(world.act("bob", RevokeToken(first.id)), Err(Reason::NotFound));
    world.act("provider", RevokeToken(first.id)).unwrap();
    assert_eq!([1, 2].map(|it| world.call(Authenticate(digest(it))).is_ok()), [false, true]);
    world.now_ms += DAY_MS;
    assert_eq!(world.call(Authenticate(digest(2))), Err(Reason::Unauthenticated));
    let mut audit = |reader| {
        let entries =
            world.call(ListAudit { caller: caller(reader, Role::Own), customer: name("ann"), before: None });
        entries.map(|entries| {
            Vec::from_iter(entries.iter().map(|it| (it.caller[..3].to_owned(), it.refused.is_some())))
        })
    };
    let expected =
        [("pro", false), ("ann", false), ("ann", false), ("ann", true), ("ann", true), ("pro", false)];
    assert_eq!(audit("ann"), Ok(expected.map(|(caller, refused)| (caller.to_owned(), refused)).into()));
    assert_eq!(audit("bob"), Err(Reason::NotFound));
}

#[test]
fn a_repeated_request_gets_its_first_reply_and_acts_once() {
    let mut world = World::new();
    let mut add = |request, number| {
        let repeatable = Some(Repeatable { key: "k".into(), request: digest(request) });
        world.call(Acting {
            caller: caller("ann", Role::Own),
            repeatable,
            action: token("ann", Role::View, number),
        })
    };
    assert_eq!(add(1, 1), add(1, 2));
    assert_eq!(add(2, 3), Err(Reason::KeyReused));
    assert_eq!([1, 2].map(|it| world.call(Authenticate(digest(it))).is_ok()), [true, false]);
}

#[test]
fn the_usage_of_a_service_outlasts_it() {
    let mut world = World::new();
    world.apply("ann", "s", &[("a", 500), ("b", 500)]).unwrap();
    world.now_ms += 7000;
    world.submit("ann", "s", Work::Remove { abandons: false }, None).unwrap();
    world.finish("ann", "s", true);
    let mut usage =
        |customer, days| world.call(ListUsage { customer: Some(name(customer)), days, after: None });
    let seven_seconds = Usage { reserved_core_us: 7_000_000, ..Usage::default() };
    assert_eq!(usage("ann", 1..=1), Ok(vec![(name("ann"), name("s"), seven_seconds)]));
    assert_eq!([usage("ann", 2..=9), usage("bob", 0..=9)], [Ok(vec![]), Ok(vec![])]);
}

#[test]
fn the_longest_outcome_fits_into_a_command() {
    let text = "\0".repeat(1 << 20);
    let (error, report) = (Some(text.clone()), Some(text.clone()));
    let answer = Some(Answer::new(&text, text.clone()));
    let outcome = Outcome { error, report, warnings: vec![text; 20], backup: None, answer }.shortened();
    assert!(serde_json::to_vec(&outcome).unwrap().len() < 200 << 10);
}

#[test]
fn a_rollback_withdraws_the_upload_of_the_submission() {
    let mut world = World::new();
    world.act("ann", AddUpload(digest(1), 5)).unwrap();
    let plan = Plan {
        spec: spec(Some(digest(1))),
        blueprint: Sealed(String::new()),
        footprint: footprint(&[]),
        note: None,
    };
    let uploads = [(APPLY, Some(plan)), (Work::Rollback(None), None)].map(|(work, plan)| {
        world.submit("ann", "s", work, plan).unwrap();
        world.finish("ann", "s", false);
        world.find("ann", "s").unwrap().spec.upload
    });
    assert_eq!(uploads, [Some(digest(1)), None]);
}

#[test]
fn a_cancellation_reaches_the_leader_and_ends_with_its_operation() {
    let mut world = World::new();
    let is_cancelled =
        |world: &mut World| world.beat("first", Some(1)).duties.iter().any(|it| it.is_cancelled);
    let plan =
        Plan { spec: spec(None), blueprint: Sealed(String::new()), footprint: footprint(&[]), note: None };
    let apply = world.submit("ann", "s", APPLY, Some(plan)).unwrap();
    assert_eq!((world.act("bob", Cancel(apply)), is_cancelled(&mut world)), (Err(Reason::NotFound), false));
    assert_eq!((world.act("ann", Cancel(apply)), is_cancelled(&mut world)), (Ok(()), true));
    world.finish("ann", "s", false);
    let remove = world.submit("ann", "s", Work::Remove { abandons: false }, None).unwrap();
    assert_eq!([apply, remove].map(|id| world.act("ann", Cancel(id))), [Err(Reason::Conflict); 2]);
    assert!(!is_cancelled(&mut world));
}
