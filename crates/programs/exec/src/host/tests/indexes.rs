//! Indexes in commands and releases.

mod histories;
mod notes;
mod ward;

use self::notes::Notes;
use self::ward::{Chance, MIGRATIONS, NAMES, Node, Standby, Version, Ward, run_batch};
use smr_state::Migration;

use super::tentative::under;
use super::*;
use crate::host::release::{Driven, Rehearsal};
use crate::host::swap::{Migrating, Roots, Transition, try_online};
use crate::host::tentative::SlotMode;

const PLAIN: Version = Version { migrations: 0, has_names: false, beds: None, floor: None };
const INDEXED: Version = Version { migrations: 0, has_names: true, beds: Some(true), floor: None };
const TAKEN: &str = "error: index `bed` of `old` is unique, and another row has the same values";

fn node(version: Version, command: &str) -> Node {
    let mut node = Node::new(Ward::new(version), 1);
    assert_eq!(node.call(&[command]), [""]);
    node
}

#[test]
fn only_the_rows_at_the_end_of_a_command_have_to_fit() {
    let (mut node, long) = (node(INDEXED, "put 1 a 1;put 2 b 2"), "x".repeat(1024));
    assert_eq!(node.call(&["put 1 a 2;check 1;put 2 b 1"]), [""]);
    assert_eq!(node.call(&["remove 1;put 3 c 1", "put 4 d 5;put 5 e 5"]), [TAKEN; 2]);
    assert!(node.call(&[&format!("put 1 {long} 2;find 9")])[0].ends_with("more than 1024 bytes"));
    assert_eq!(node.call(&[&format!("put 1 {long} 3;find 9;put 1 c 2")]), ["[]"]);
    assert_eq!(node.call(&["check 1;find 1"]), [r#"[(2, ("b", 1)), (1, ("c", 2))]"#]);
}

#[test]
fn a_conversion_that_uses_a_container_cannot_run_online() {
    let chunks = node(PLAIN, "put 1 a 1;visit").checkpoint();
    let online = |migrations| {
        let next = Node::new(Ward::new(Version { migrations, ..PLAIN }), 1);
        try_online(next.host(), &chunks, None, &run_batch).map(drop)
    };
    assert_eq!(online(2), Ok(()));
    assert!(online(3).unwrap_err().ends_with(smr_state::hosting::NOT_ONLINE));
}

#[test]
fn exactly_one_of_concurrent_commands_gets_unique_values() {
    for timing in 0..20 {
        let mut node = Node::new(Ward::new(INDEXED), timing);
        assert_eq!(node.call(&["put 1 a 7", "put 2 b 7", "put 3 c 7"]), ["", TAKEN, TAKEN]);
        assert_eq!(node.call(&["remove 1", "put 2 b 7"]), ["", ""]);
    }
}

#[test]
fn a_timer_that_an_index_refuses_is_parked() {
    let mut node = node(INDEXED, "put 1 a 1;later put 2 b 1");
    let mut rules = SlotRules::default();
    rules.timers.budget = 8;
    node.execute(&[], rules);
    assert_eq!(node.host.observe().timers().parked, 1);
}

#[test]
fn a_query_beside_a_guard_of_its_table_is_a_fault() {
    let outcomes = node(INDEXED, "put 1 a 1").execute(&["guarded"], SlotRules::default());
    assert_eq!(outcomes, [CommandOutcome::Fault(Fault::Panicked.into())]);
}

#[test]
fn a_rehearsal_names_duplicates_refused_rows_a_changed_function_and_a_query_in_a_migration() {
    let refusal = |current, command: &str, next| node(current, command).rehearse(current, next).unwrap_err();
    let why = refusal(PLAIN, "put 97 a 1;put 98 b 1;put 99 c 1;put 100 d 2", Ward::new(INDEXED));
    assert!(why.contains("3 rows have the values of another one, such as the keys `a` and `b`;"), "{why}");
    let why = refusal(PLAIN, &format!("put 97 {} 1", "x".repeat(1024)), Ward::new(INDEXED));
    assert!(why.contains("1024 bytes; it refuses 1 row, first at key `a`"), "{why}");

    let mut changed = Ward::new(PLAIN);
    changed.state.unique_index(&changed.patients, "bed", |_, (_, bed)| Some(bed + 1));
    assert!(refusal(INDEXED, "put 1 a 1", changed).contains("give a changed index a new name"));

    let mut querying = Ward::new(INDEXED);
    let index = querying.by_bed.clone().unwrap();
    querying.state.migrate(Migration::convert("count", "visits", move |(), _: u64| {
        let index = index.clone();
        async move { Some(index.all().rows().await.len() as u64) }
    }));
    assert!(refusal(INDEXED, "visit", querying).contains("a migration can use no index"));
}

#[test]
fn only_a_duplicate_at_the_switch_cancels_a_release() {
    for (before, during, is_released) in [("put 2 b 1", "remove 2", true), ("visit", "put 2 b 1", false)] {
        let (mut node, mut standby) = (node(PLAIN, "put 1 a 1"), Standby::new([PLAIN, INDEXED], 1));
        node.call(&[before]);
        standby.pass(&node);
        node.call(&[during]);
        assert_eq!(standby.switch(&mut node, false).is_ok(), is_released);
        assert_eq!(node.call(&["put 3 c 1"]), [if is_released { TAKEN } else { "" }]);
    }
}

#[test]
fn a_release_keeps_an_unchanged_index_and_leaves_nothing_of_a_dropped_one() {
    let [mut indexed, mut plain] = [INDEXED, PLAIN].map(|version| node(version, "put 1 a 1"));
    assert_eq!(Standby::new([INDEXED; 2], 1).switch(&mut indexed, false), Ok(Digest::default()));
    Standby::new([INDEXED, PLAIN], 1).switch(&mut indexed, false).unwrap();
    assert_eq!(indexed.checkpoint(), plain.checkpoint());
}

#[test]
fn a_marked_row_is_in_no_index_until_it_is_written() {
    let mut node = Node::new(Ward::new(INDEXED), 1);
    node.restore(Slot(1), marked("old", smr_state::STRIPES, &[1]));
    assert_eq!(node.call(&["find 0"]), ["[]"]);
    node.call(&["put 1 c 3;check 1"]);
    assert_eq!(node.call(&["find 0"]), [r#"[(1, ("c", 3))]"#]);
}
