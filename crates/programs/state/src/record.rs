//! Compares the migrations that a program declares with those that a state has recorded. One list must begin
//! with the other.
//!
//! ```text
//!   record    a b c
//!   program   a b c d e    d and e run
//!   program   a            an earlier version: the current program reverses c and b first
//!   program   a d          refused, as is b c d
//! ```

use std::ops::Range;

use crate::migration::{Change, Migration};

/// The positions of the migrations that have yet to run.
pub(super) fn pending(declared: &[Migration], record: &[String]) -> Result<Range<usize>, String> {
    match first_to_reverse(declared, record)? {
        Some(name) => {
            Err(format!("the program does not have migration `{name}`, which has changed the state"))
        }
        None => Ok(record.len()..declared.len()),
    }
}

/// The oldest recorded migration that must be reversed before the program can take the state.
pub(super) fn first_to_reverse(declared: &[Migration], record: &[String]) -> Result<Option<String>, String> {
    match declared.iter().zip(record).find(|(migration, recorded)| migration.name != **recorded) {
        Some((Migration { name, .. }, recorded)) => Err(format!(
            "the program declares migration `{name}` where the state has recorded `{recorded}`; keep all \
             migrations that have run, and add new ones at the end"
        )),
        None => Ok(record.get(declared.len()).cloned()),
    }
}

/// The positions of the migrations that are reversed to get before `first`, newest first.
pub(super) fn reversal(declared: &[Migration], record: &[String], first: &str) -> Result<Vec<usize>, String> {
    let done = pending(declared, record)?.start;
    let reversible = |index: usize| {
        let Migration { name, change } = &declared[index];
        let refusal = |why: &str| format!("migration `{name}` cannot be reversed: {why}");
        match change {
            Change::Drop(container) => Err(refusal(&format!("it has dropped `{container}`"))),
            Change::Convert { back: None, .. } => Err(refusal("the current program declares no reverse")),
            Change::Rename { .. } | Change::Convert { .. } => Ok(index),
        }
    };
    let from = record.iter().position(|name| name == first).unwrap_or(done);
    (from..done).rev().map(reversible).collect()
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
    fn a_program_must_begin_with_all_recorded_migrations() {
        let pending = |program, state| pending(&declared(program), &record(state));
        assert_eq!(pending("ab", ""), Ok(0..2));
        assert_eq!(pending("abc", "abc"), Ok(3..3));
        assert_eq!(pending("abcde", "abc"), Ok(3..5));
        for (program, named) in [("a", "`b`"), ("", "`a`"), ("cd", "`a`"), ("acd", "`b`"), ("adbc", "`d`")] {
            assert!(pending(program, "abc").unwrap_err().contains(named), "{program}");
        }
    }

    #[test]
    fn only_a_program_that_precedes_the_record_is_an_earlier_version() {
        let first = |program| first_to_reverse(&declared(program), &record("abc"));
        assert_eq!(
            [first("abcd"), first("a"), first("")],
            [None, Some("b"), Some("a")].map(|it| Ok(it.map(String::from)))
        );
        assert!(first("ad").unwrap_err().contains("`d` where the state has recorded `b`"));
        assert!(first("cd").is_err());
    }

    #[test]
    fn the_migration_that_forbids_going_back_is_named() {
        let reversal = |program, first| reversal(&declared(program), &record("xyab"), first);
        assert_eq!(reversal("xyab", "a"), Ok(vec![3, 2]));
        assert_eq!(reversal("xyab", "z"), Ok(Vec::new()), "it is reversed already");
        assert!(reversal("xyab", "y").unwrap_err().contains("`y` cannot be reversed"));
        assert!(reversal("xya", "a").unwrap_err().contains("does not have migration `b`"));
        assert!(super::reversal(&declared("x"), &record("x"), "x").unwrap_err().contains("has dropped `t`"));
    }
}
