//! Decides whether a release would lose data, from what two programs have found in the same state.
//!
//! ```text
//!   rename     stored data is no longer read, and something new beside it reads as empty
//!   drop       a stored field is no longer read, and the next write of its row removes it
//!   reversal   a value does not return when the reversed migrations run again
//! ```
//!
//! Data that only stays unread is no loss. Nor is a finding that the current program has too: an earlier
//! release has caused it.

use std::collections::BTreeSet;

use smr_exec::host::release::UnknownField;
use smr_machines::rehearsal::Found;
use smr_records::options::ACCEPT_DATA_LOSS;
use smr_text::untrusted::one_line;

/// Most losses that a refusal names, and most names in one of them.
const SHOWN_MAX: usize = 5;

/// A sentence for each rename and drop, with its remedy.
pub(super) fn of_types(next: &Found, current: &Found) -> Vec<String> {
    let (ours, theirs) = (&next.findings, &current.findings);
    let added = listed(ours.added.difference(&theirs.added));
    let renamed_collection = |old: &String| {
        Some(format!(
            "the collection `{old}` seems renamed to {}, which would be empty; add a migration that renames \
             it, or one that drops it",
            added.as_ref()?
        ))
    };
    let lost_field = |stored: &UnknownField| {
        let UnknownField { collection, field, kept, .. } = stored;
        let before = unknown_fields(current).find(|it| (&it.collection, &it.field) == (collection, field));
        let absent = ours.absent_fields.difference(&theirs.absent_fields);
        match listed(absent.filter(|(of, _)| of == collection).map(|(_, field)| field)) {
            Some(new) if before.is_none() => Some(format!(
                "the field `{field}` of `{collection}` seems renamed to {new}, which stored rows lack; add a \
                 migration that converts them"
            )),
            _ => (!kept && before.is_none_or(|before| before.kept)).then(|| {
                format!(
                    "the program would drop the field `{field}` of `{collection}` at each write of a row; keep the \
                     field in its type, or make it an atomic program with the current SDK"
                )
            }),
        }
    };
    let collections = ours.undeclared.difference(&theirs.undeclared).filter_map(renamed_collection);
    collections.chain(unknown_fields(next).filter_map(lost_field)).map(|loss| one_line(&loss)).collect()
}

/// A sentence for each collection whose `lost_rows` the reversal from `migration` on has reported.
pub(super) fn of_reversal(migration: &str, lost_rows: &BTreeSet<String>) -> Vec<String> {
    let sentence = |rows| {
        one_line(&format!(
            "reversing the migrations from `{migration}` on loses a part of {rows}; release a reverse that \
             keeps all values first, or go forward with a fix"
        ))
    };
    lost_rows.iter().map(sentence).collect()
}

pub(super) fn refusal(losses: &[String]) -> Option<String> {
    let shown = losses[..losses.len().min(SHOWN_MAX)].join(". Besides, ");
    let rest = match losses.len().saturating_sub(SHOWN_MAX) {
        0 => String::new(),
        more => format!(". Further such losses: {more}"),
    };
    (!losses.is_empty()).then(|| format!("{shown}{rest}. `{ACCEPT_DATA_LOSS}` continues nevertheless"))
}

fn unknown_fields(found: &Found) -> impl Iterator<Item = &UnknownField> {
    found.report.iter().flat_map(|report| &report.unknown_fields)
}

fn listed<'a>(names: impl Iterator<Item = &'a String>) -> Option<String> {
    let names = Vec::from_iter(names.take(SHOWN_MAX).map(|name| format!("`{name}`")));
    (!names.is_empty()).then(|| names.join(" or "))
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;

    fn losses(next: &Value, current: &Value) -> String {
        let [next, current] = [next, current].map(|found| Found::deserialize(found).unwrap());
        of_types(&next, &current).concat()
    }

    fn without_owed(kept: bool, absent: &[(&str, &str)]) -> Value {
        let unknown = json!({"collection": "accounts", "field": "owed", "rows": 1, "kept": kept});
        json!({"report": {"unknown_fields": [unknown]}, "absent_fields": absent})
    }

    #[test]
    fn a_collection_seems_renamed_if_one_release_leaves_it_and_adds_an_empty_one() {
        let (left, nothing) = (json!({"undeclared": ["accounts"]}), json!({}));
        let renamed = json!({"undeclared": ["accounts"], "added": ["debtors"]});
        assert!(losses(&renamed, &nothing).contains("`accounts` seems renamed to `debtors`"));
        assert_eq!([losses(&left, &nothing), losses(&renamed, &left)], ["", ""]);
    }

    #[test]
    fn a_field_seems_renamed_if_one_release_leaves_it_and_adds_another_to_its_collection() {
        let (renamed, nothing) = (without_owed(true, &[("accounts", "cents")]), json!({}));
        assert!(losses(&renamed, &nothing).contains("`owed` of `accounts` seems renamed to `cents`"));
        assert_eq!(losses(&without_owed(true, &[("loans", "cents")]), &nothing), "");
        assert_eq!(losses(&renamed, &without_owed(true, &[])), "");
        assert_eq!(losses(&renamed, &json!({"absent_fields": [["accounts", "cents"]]})), "");
    }

    #[test]
    fn a_dropped_field_is_a_loss_unless_the_current_program_drops_it_too() {
        let drops = without_owed(false, &[]);
        assert!(losses(&drops, &json!({})).contains("would drop the field `owed`"));
        assert!(losses(&drops, &without_owed(true, &[])).contains("would drop the field `owed`"));
        assert_eq!(losses(&drops, &drops), "");
    }
}
