//! Compares the migrations that a program declares with those that a state has recorded.
//!
//! ```text
//!   record    a b c
//!   program     b c d e    d and e run; a is omitted
//!   program   a            an earlier version: the current program reverses c and b first
//!   program   a     d      refused: it neither continues the record nor precedes it
//! ```

use std::ops::Range;

use super::migration::{Change, Migration};

/// The positions of the migrations that have yet to run.
pub(super) fn pending(declared: &[Migration], record: &[String]) -> Result<Range<usize>, String> {
    if let Some(unknown) = record.get(known(declared, record)) {
        return Err(format!("the program does not have migration `{unknown}`, which has changed the state"));
    }
    let last = record.last().and_then(|last| position(declared, last));
    let done = last.map_or(0, |last| last + 1);
    let mut recorded = record.iter();
    match declared[..done].iter().find(|migration| !recorded.any(|name| *name == migration.name)) {
        Some(Migration { name, .. }) => Err(format!(
            "migration `{name}` is not declared in the order in which the state has recorded the migrations: \
             {}; add new ones at the end",
            record.join(", ")
        )),
        None => Ok(done..declared.len()),
    }
}

/// The oldest recorded migration that must be reversed before the program can take the state.
pub(super) fn first_to_reverse(declared: &[Migration], record: &[String]) -> Result<Option<String>, String> {
    let (kept, later) = record.split_at(known(declared, record));
    match (later.first(), declared[pending(declared, kept)?].first()) {
        (Some(later), Some(Migration { name, .. })) => Err(format!(
            "the program has the new migration `{name}`, but not `{later}`, which has changed the state; keep \
             the last migration that has run, or return to the earlier version first"
        )),
        (later, _) => Ok(later.cloned()),
    }
}

/// The positions of the migrations that are reversed to get before `first`, newest first.
pub(super) fn reversal(declared: &[Migration], record: &[String], first: &str) -> Result<Vec<usize>, String> {
    let reversible = |name: &String| {
        let refusal = |why: &str| format!("migration `{name}` cannot be reversed: {why}");
        let index = position(declared, name).ok_or_else(|| refusal("the current program omits it"))?;
        match &declared[index].change {
            Change::Drop(container) => Err(refusal(&format!("it has dropped `{container}`"))),
            Change::Convert { back: None, .. } => Err(refusal("the current program declares no reverse")),
            Change::Rename { .. } | Change::Convert { .. } => Ok(index),
        }
    };
    let from = record.iter().position(|name| name == first).unwrap_or(record.len());
    record[from..].iter().rev().map(reversible).collect()
}

/// The length of the record up to the last migration that the program declares.
fn known(declared: &[Migration], record: &[String]) -> usize {
    record.iter().rposition(|name| position(declared, name).is_some()).map_or(0, |last| last + 1)
}

fn position(declared: &[Migration], name: &str) -> Option<usize> {
    declared.iter().position(|migration| migration.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A migration for each letter. `x` drops, and `y` has no reverse.
    fn declared(names: &str) -> Vec<Migration> {
        let migration = |name: &String| match name.as_str() {
            "x" => Migration::drop(name, "t"),
            "y" => Migration::convert(name, "t", async |(), value: u8| Some(value)),
            _ => Migration::rename(name, "t", "u"),
        };
        record(names).iter().map(migration).collect()
    }

    fn record(names: &str) -> Vec<String> {
        names.chars().map(String::from).collect()
    }

    #[test]
    fn a_program_may_omit_old_migrations_but_not_the_last_recorded_one() {
        let pending = |program, state| pending(&declared(program), &record(state));
        assert_eq!(pending("ab", ""), Ok(0..2));
        assert_eq!(pending("abc", "abc"), Ok(3..3));
        assert_eq!(pending("cde", "abc"), Ok(1..3));
        assert_eq!(pending("acd", "abc"), Ok(2..3));
        for (program, named) in [("a", "`b`"), ("", "`a`"), ("d", "`a`"), ("bac", "`a`"), ("adbc", "`d`")] {
            assert!(pending(program, "abc").unwrap_err().contains(named), "{program}");
        }
    }

    #[test]
    fn only_a_program_that_precedes_the_record_is_an_earlier_version() {
        let first = |program| first_to_reverse(&declared(program), &record("abc"));
        assert_eq!(
            [first("cd"), first("a"), first("")],
            [None, Some("b"), Some("a")].map(|it| Ok(it.map(String::from)))
        );
        assert!(first("ad").unwrap_err().contains("`d`, but not `b`"));
        assert!(first("d").is_err());
    }

    #[test]
    fn the_migration_that_forbids_going_back_is_named() {
        let reversal = |program, first| reversal(&declared(program), &record("xyab"), first);
        assert_eq!(reversal("xyab", "a"), Ok(vec![3, 2]));
        assert_eq!(reversal("xyab", "z"), Ok(Vec::new()), "it is reversed already");
        assert!(reversal("xyab", "y").unwrap_err().contains("`y` cannot be reversed"));
        assert!(
            reversal("b", "a").unwrap_err().contains("`a` cannot be reversed: the current program omits")
        );
        assert!(super::reversal(&declared("x"), &record("x"), "x").unwrap_err().contains("has dropped `t`"));
    }
}
