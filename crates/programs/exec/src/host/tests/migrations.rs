//! Migrations across the versions of a program, and the trial of a release.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use smr_state::{BATCH_ENTRIES_MAX, Converter, Counter, Migration, MigrationReport, Table, Unconverted};

use super::tentative::under;
use super::*;
use crate::application::declared::Origin;
use crate::host::release::{self, Driven, Rehearsal, Report};
use crate::host::swap::{Migrating, Transition};
use crate::host::tentative::SlotMode;

/// `set KEY NUMBER`, `get KEY`, `await KEY`, `count`, and `later COMMAND`.
struct Shop {
    state: State,
    prices: Table<String, u64>,
    converted: Counter,
    is_atomic: bool,
    /// A verb that this version does not have.
    lacks: &'static str,
}

impl Application for Shop {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let words: Vec<&str> = str::from_utf8(command).unwrap().split(' ').collect();
        let number = match words[..] {
            ["set", key, number] => {
                let mut entry = self.prices.lock(key).await;
                *entry = number.parse().ok();
                entry.notify_all().await;
                *entry
            }
            ["get", key] => self.prices.get(key).await,
            ["await", key] => {
                let mut entry = self.prices.lock(key).await;
                while entry.is_none() {
                    entry = entry.wait().await;
                }
                *entry
            }
            ["count"] => Some(self.converted.get().await),
            _ => ctx.after(1_000_000, command["later ".len()..].to_vec()).await.ok().and(None),
        };
        number.map_or("none".to_owned(), |number| number.to_string()).into_bytes()
    }

    fn check_command(&self, command: &[u8], _: Origin) -> Result<(), String> {
        if command.starts_with(self.lacks.as_bytes()) { Err("unknown command".to_owned()) } else { Ok(()) }
    }

    fn atomic(&self) -> bool {
        self.is_atomic
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// The version with this table, and these migrations.
fn shop(table: &str, migrations: &[&str]) -> Shop {
    let mut state = State::new();
    let (prices, converted): (Table<String, u64>, _) = (state.table(table), state.counter("converted"));
    for name in migrations {
        let (counter, prices) = (converted.clone(), prices.clone());
        let cents = move |_: String, euros: u64| {
            let counter = counter.clone();
            async move {
                assert!(euros != 13, "unlucky");
                counter.add(1).await;
                (euros > 0).then_some(euros * 100)
            }
        };
        let euros = async |_: String, cents: u64| Some(cents.checked_sub(100).expect("too cheap") / 100 + 1);
        let waits = move |_: String, _: u64| {
            let prices = prices.clone();
            async move { *prices.lock("absent").await.wait().await }
        };
        state.migrate(match *name {
            "offers" => Migration::rename(name, "prices", "offers"),
            "cents" => Migration::convert_reversibly(name, "offers", cents, euros),
            "small" => Migration::convert(name, "prices", async |_: String, _: u64| Some(1_u8)),
            "waits" => Migration::convert(name, "prices", waits),
            _ => Migration::drop(name, "converted"),
        });
    }
    Shop { state, prices, converted, is_atomic: false, lacks: "?" }
}

fn first() -> Shop {
    shop("prices", &[])
}

fn second() -> Shop {
    shop("offers", &["offers", "cents"])
}

/// A replica, with its last slot.
struct Node {
    bench: Bench,
    slot: u64,
    unread: Vec<HostEvent>,
    end: Option<SlotEnd>,
}

impl Node {
    fn new(shop: Shop, seed: u64) -> Node {
        let scheduler = smr_scheduler::Config { primaries: 4, tasks_max: 4, ..preset::sequential() };
        let bench = Bench { executor: Seeded::new(seed), ..Bench::of(shop, HostConfig::new(scheduler)) };
        Node { bench, slot: 0, unread: Vec::new(), end: None }
    }

    fn restoring(shop: Shop, seed: u64, state: &Rehearsal) -> Result<Node, String> {
        let mut node = Node { slot: state.slot.0, ..Node::new(shop, seed) };
        node.bench.host.restore(state.slot, state.chunks.clone());
        let [HostEvent::Restored { result, .. }] = &node.bench.run()[..] else { panic!("not restored") };
        result.clone().map(|()| node).map_err(|error| error.to_string())
    }

    /// The replies of a slot, and those of the commands that it wakes.
    fn execute(&mut self, commands: &[&str], rules: SlotRules) -> Vec<String> {
        self.slot += 1;
        self.bench.host.execute(SlotWork { fill: true, rules, ..work(self.slot, commands) }).unwrap();
        let [HostEvent::Executed(SlotResult { outcomes, late, end, .. })] = &self.bench.run()[..] else {
            panic!("not executed")
        };
        self.end.clone_from(end);
        outcomes.iter().flatten().chain(late.iter().map(|late| &late.outcome)).cloned().map(text).collect()
    }

    fn call(&mut self, commands: &[&str]) -> Vec<String> {
        self.execute(commands, SlotRules::default())
    }

    fn end(&mut self, commands: &[&str], reverses: Option<&str>) -> SlotEnd {
        self.execute(commands, SlotRules { reverses: reverses.map(Box::from), ..under(SlotMode::Tentative) });
        self.end.take().unwrap()
    }

    fn reverse(&mut self, first: &str) -> Rehearsal {
        self.execute(&[], SlotRules { reverses: Some(first.into()), ..SlotRules::default() });
        self.state()
    }

    fn state(&mut self) -> Rehearsal {
        self.bench.host.checkpoint(Slot(self.slot), Strategy::Rolling).unwrap();
        let (slot, chunks) = taken(&self.bench.run()[0]);
        Rehearsal { slot, chunks, time: Timestamp(0), seed: Digest::default() }
    }
}

impl Driven for Node {
    fn host(&self) -> &dyn AnyHost {
        &*self.bench.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        self.unread.extend(self.bench.run());
        Ok(Some(self.unread.remove(0)))
    }
}

fn state_of(shop: Shop, commands: &[&str]) -> Rehearsal {
    let mut node = Node::new(shop, 1);
    commands.iter().for_each(|command| drop(node.call(&[command])));
    node.state()
}

fn refusal(current: Shop, next: Shop, state: &Rehearsal) -> String {
    state.clone().whole(&mut Node::new(current, 1), &mut Node::new(next, 1)).unwrap_err()
}

#[test]
fn the_end_of_a_slot_with_migrations_or_their_reversal_covers_the_whole_state() {
    let changes = |set, restores: bool| {
        let before = state_of(first(), &[set, "await b"]);
        let mut node = Node::restoring(second(), 1, &before).unwrap();
        node.execute(&[], under(SlotMode::Idle));
        assert_eq!(node.state().chunks, before.chunks);
        [None, None, Some("offers"), None].map(|reverses| {
            let (end, state) = (node.end(&["count"], reverses), node.state());
            assert_eq!(end.chunks().unwrap(), state.chunks);
            assert_eq!(Node::restoring(first(), 2, &state).is_ok(), reverses.is_some());
            if restores {
                node = Node::restoring(second(), 2, &state).unwrap();
            }
            end.changes
        })
    };
    let (one, other) = (changes("set a 1", false), changes("set a 2", false));
    assert_eq!(one, changes("set a 1", true));
    assert_eq!([0, 1, 2, 3].map(|slot| one[slot] == other[slot]), [false, true, false, false]);
}

#[test]
fn a_swap_passes_on_the_state_that_dormant_migrations_have_not_changed() {
    let before = state_of(first(), &["set a 1"]);
    let (mut node, (to, roots)) =
        (Node::restoring(second(), 1, &before).unwrap(), std::sync::mpsc::channel());
    node.host().swap().export(to);
    node.bench.run();
    let mut transition =
        Transition::new(Node::new(first(), 1).bench.host.into(), None, Migrating::default(), before.time);
    let end = transition.take_over(roots.try_recv().unwrap().unwrap(), &|_, _| Ok(())).unwrap();
    assert_eq!(end.chunks().unwrap(), before.chunks);
}

#[test]
fn migrations_run_once_in_batches_and_equally_on_every_replica() {
    let sets: Vec<String> = (0..600).map(|number| format!("set k{number} {}", number % 10)).collect();
    let before = state_of(first(), &sets.iter().map(String::as_str).collect::<Vec<_>>());
    let migrated = |seed| {
        let second = || Shop { is_atomic: seed % 2 == 0, ..second() };
        let mut node = Node::restoring(second(), seed, &before).unwrap();
        node.bench.host.restore(before.slot, before.chunks.clone());
        node.bench.run();
        assert_eq!(
            node.bench.host.observe().migration_progress().batches,
            600_u64.div_ceil(BATCH_ENTRIES_MAX as u64)
        );
        assert_eq!(node.call(&["get k7", "get k10", "count"]), ["700", "none", "600"]);
        let after = node.state();
        assert_eq!(Node::restoring(second(), seed, &after).unwrap().call(&["get k7"]), ["700"]);
        after.chunks
    };
    (1..6).for_each(|seed| assert_eq!(migrated(seed), migrated(0)));
}

#[test]
fn checkpoints_have_the_earlier_state_until_a_command_or_the_release_begins() {
    let before = state_of(first(), &["set a 1", "await b"]);
    let mut node = Node::restoring(second(), 1, &before).unwrap();
    node.call(&[]);
    assert_eq!(node.state().chunks, before.chunks);
    node.execute(&[], SlotRules { begins_release: true, ..SlotRules::default() });
    assert!(Node::restoring(first(), 1, &node.state()).err().unwrap().contains("migration `offers`"));
    assert_eq!(node.call(&["set b 5"]), ["5", "5"], "the command still waits");
}

#[test]
fn slots_that_are_given_during_migrations_follow_them() {
    let (before, mut node) = (state_of(first(), &["set a 1"]), Node::new(second(), 1));
    node.bench.host.restore(before.slot, before.chunks.clone());
    node.bench.host.restore(before.slot, before.chunks);
    node.bench.host.execute(SlotWork { fill: true, ..work(2, &["get a"]) }).unwrap();
    let answer = Some(CommandOutcome::Answer(b"100".to_vec()));
    let restored = HostEvent::Restored { slot: Slot(1), result: Ok(()) };
    assert_eq!(plain(node.bench.run()), [restored, executed(2, vec![answer], Vec::new())]);
}

/// The reports of the migrations that `shop` runs on `state`.
fn reports(shop: Shop, state: &Rehearsal) -> Vec<MigrationReport> {
    release::migrations(Node::restoring(shop, 1, state).unwrap().host())
}

#[test]
fn each_migration_and_reverse_reports_its_rows() {
    let state = state_of(first(), &["set a 1", "set b 0", "set c 2"]);
    let lines = |reports: Vec<MigrationReport>| Vec::from_iter(reports.iter().map(ToString::to_string));
    assert_eq!(
        lines(reports(second(), &state)),
        [
            "migration `offers` renames `prices` with 3 rows",
            "migration `cents` changes 3 of 3 rows of `offers` (it removes 1), and 1 row of other collections"
        ]
    );
    assert_eq!(
        lines(reports(failing(0..0, false), &state)),
        ["migration `same` changes 0 of 3 rows of `prices`"]
    );
    let mut node = Node::restoring(second(), 1, &state_of(second(), &["set a 100"])).unwrap();
    node.reverse("cents");
    assert_eq!(
        lines(release::migrations(node.host())),
        ["the reverse of migration `cents` changes 1 of 1 row of `offers`"]
    );
}

/// A version whose migration stores its time and `local`.
fn stamping(local: u64) -> Shop {
    let converter: Converter = Arc::new(move |batch| {
        Box::pin(
            async move { Ok(vec![Some(smr_wire::encode(&(batch.time.0 + local))); batch.entries.len()]) },
        )
    });
    let mut shop = first();
    shop.state.migrate(Migration::convert_batches("stamp", "prices", converter, None));
    shop
}

#[test]
fn a_migration_with_two_results_is_named() {
    let state = state_of(first(), &["set a 1"]);
    let compared = |local| release::compare(&reports(stamping(0), &state), &reports(stamping(local), &state));
    assert_eq!(compared(0), Ok(()));
    assert!(compared(1).unwrap_err().starts_with("migration `stamp` gives different results for `prices`"));
}

#[test]
fn a_migration_gets_the_same_time_from_every_checkpoint_after_the_last_command() {
    let time = work(1, &[]).time.0;
    assert!(0 < time && time < work(2, &[]).time.0);
    let mut node = Node::new(first(), 1);
    node.call(&["set a 1"]);
    let mut dormant = Node::restoring(stamping(0), 1, &node.state()).unwrap();
    for node in [&mut node, &mut dormant] {
        node.call(&[]);
        assert_eq!(
            Node::restoring(stamping(0), 1, &node.state()).unwrap().call(&["get a"]),
            [time.to_string()]
        );
    }
}

#[test]
fn a_conversion_of_an_unknown_collection_is_refused_and_a_rename_is_warned_of() {
    let coupons = |migrations| shop("coupons", migrations);
    let state = state_of(coupons(&[]), &["set a 1"]);
    assert!(
        refusal(coupons(&[]), coupons(&["cents"]), &state)
            .starts_with("migration `cents` converts `offers`, which")
    );
    let report = Report { migrations: reports(coupons(&["offers", "cents"]), &state), ..Report::default() };
    assert_eq!(report.check(), Ok(()));
    assert!(matches!(&report.warnings()[..], [one] if one.contains("it names `prices`")));
    assert!(reports(coupons(&["small"]), &state_of(first(), &[]))[0].known, "the state has an empty table");
}

#[test]
fn a_new_service_records_its_migrations_without_effect() {
    let state = state_of(second(), &["set a 1"]);
    assert_eq!(Node::restoring(second(), 1, &state).unwrap().call(&["get a"]), ["1"]);
}

#[test]
fn a_failed_migration_fails_the_restore_and_names_its_entry() {
    let state = state_of(first(), &["set a 1", "set b 13"]);
    let failure = |shop| Node::restoring(shop, 1, &state).err().unwrap();
    assert!(
        failure(second()).ends_with("migration `cents` fails at key `b` of `offers`: it panicked: unlucky")
    );
    assert!(failure(shop("prices", &["small"])).contains("of `prices` is not of the declared types"));
    for is_atomic in [false, true] {
        assert!(
            failure(Shop { is_atomic, ..shop("prices", &["waits"]) }).contains("`waits` fails: it waited")
        );
    }
}

#[test]
fn after_a_reversal_the_earlier_program_or_the_current_one_continues() {
    let mut node = Node::restoring(second(), 1, &state_of(first(), &["set a 1"])).unwrap();
    node.call(&["set b 250", "await c"]);
    let reversed = node.reverse("offers");
    let mut earlier = Node::restoring(first(), 2, &reversed).unwrap();
    assert_eq!(earlier.call(&["get a", "get b", "set c 3"]), ["1", "2", "3", "3"]);
    let mut restarted = Node::restoring(second(), 3, &reversed).unwrap();
    for node in [&mut node, &mut restarted] {
        node.call(&[]);
        assert_eq!(node.state().chunks, reversed.chunks);
        assert_eq!(node.call(&["get b", "set c 3"]), ["200", "3", "3"]);
    }
    assert_eq!(node.state().chunks, restarted.state().chunks);
}

#[test]
fn a_failed_reversal_changes_nothing() {
    let mut node = Node::new(second(), 1);
    node.call(&["set a 150", "set b 1", "await c"]);
    let before = node.state();
    assert_eq!(node.reverse("offers").chunks, before.chunks);
    assert_eq!(node.call(&["get a", "set c 3"]), ["150", "3", "3"]);
    assert!(
        refusal(second(), first(), &before).starts_with("migration `cents` cannot be reversed at key `b`")
    );
}

/// A version whose migration keeps all values, but fails at the batches in `failing`, counted in both
/// directions.
fn failing(failing: Range<u64>, is_local: bool) -> Shop {
    let (mut shop, batches) = (first(), AtomicU64::new(0));
    let converter: Converter = Arc::new(move |batch| {
        let converted = if failing.contains(&batches.fetch_add(1, Ordering::Relaxed)) {
            Err(Unconverted { key: None, why: "it hangs".to_owned(), is_local })
        } else {
            Ok(batch.entries.into_iter().map(|(_, value)| Some(value)).collect())
        };
        Box::pin(async { converted })
    });
    shop.state.migrate(Migration::convert_batches("same", "prices", converter.clone(), Some(converter)));
    shop
}

#[test]
fn a_host_that_gives_up_a_reversal_has_no_state_until_it_restores_one() {
    let state = state_of(failing(0..0, true), &["set a 1"]);
    // It gives up the reverse, or the migration that runs again.
    for batch in [0, 1] {
        let mut node = Node::restoring(failing(batch..batch + 1, true), 1, &state).unwrap();
        let rules = SlotRules { reverses: Some("same".into()), ..SlotRules::default() };
        node.bench.host.execute(SlotWork { fill: true, rules, ..work(2, &[]) }).unwrap();
        node.bench.host.checkpoint(Slot(2), Strategy::Rolling).unwrap();
        let events = node.bench.run();
        assert!(matches!(events[..], [HostEvent::Executed(_), HostEvent::CheckpointFailed { .. }]));
        assert!(state.reverse(&mut node, "same").is_ok());
    }
    assert_eq!(
        refusal(failing(0..1, true), first(), &state),
        "migration `same` cannot be reversed: it hangs"
    );
}

#[test]
fn a_dormant_state_that_was_lost_in_a_reversal_is_migrated_again() {
    let state = state_of(first(), &["set a 1"]);
    let mut node = Node::restoring(failing(1..3, false), 1, &state).unwrap();
    assert!(state.reverse(&mut node, "same").is_err());
    node.bench.host.restore(state.slot, state.chunks);
    node.bench.run();
    assert_eq!(node.call(&["get a"]), ["1"]);
}

#[test]
fn an_earlier_program_carries_the_containers_that_it_does_not_declare() {
    let state = state_of(shop("coupons", &[]), &["set a 1"]);
    let mut earlier = Node::restoring(first(), 1, &state).unwrap();
    assert_eq!(earlier.call(&["set a 2"]), ["2"]);
    assert_eq!(Node::restoring(shop("coupons", &[]), 1, &earlier.state()).unwrap().call(&["get a"]), ["1"]);
}

#[test]
fn the_trial_refuses_a_program_that_strands_a_command_or_cannot_be_returned_to() {
    let state = state_of(first(), &["await a", "later set b 1"]);
    let lacking = |lacks| refusal(first(), Shop { lacks, ..first() }, &state);
    assert_eq!(lacking("await"), "it does not take the waiting command `await a`: unknown command");
    assert_eq!(lacking("set"), "it does not take the delayed command `set b 1`: unknown command");
    let dropping = || shop("prices", &["tidy"]);
    assert!(refusal(dropping(), first(), &state_of(dropping(), &[])).contains("`tidy` cannot be reversed"));
    let state = state_of(second(), &["set a 100"]);
    assert!(refusal(second(), shop("offers", &[]), &state).contains("it uses `offers`, but lacks"));
}
