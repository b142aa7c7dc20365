//! Models of the key-value application for [`super::linear`]: a single key, and a whole store with its scans.

use std::collections::{BTreeMap, BTreeSet};

use super::linear::{Model, NotLinear, Operation, check, check_parts};
use crate::clients::NEVER;
use crate::history::{Ask, Op, Record};

/// The answer for a missing value.
const NONE: &str = "(none)";

/// Checks that the history of every key is linearizable. Commands that their client never sent do not count.
///
/// # Errors
/// [`NotLinear`]. Its positions refer to `history` without the commands that were never sent.
pub fn check_kv(history: &[Record]) -> Result<(), NotLinear> {
    check_keys(&operations(history))
}

/// Like [`check_kv`], for operations instead of records.
///
/// # Errors
/// [`NotLinear`].
pub fn check_keys(history: &[KeyOperation]) -> Result<(), NotLinear> {
    check_parts(&Register, &nameless(history), |(key, _)| key.clone())
}

pub type KeyOperation = Operation<(String, Op), String>;

/// Checks that the short history of a whole store is linearizable, including scans and sizes.
///
/// # Errors
/// [`NotLinear`].
pub fn check_store(history: &[Operation<StoreOp, String>]) -> Result<(), NotLinear> {
    check(&Store, history)
}

/// The end of the certified fault of a command whose reply was dropped.
const EXECUTED: &str = "the command has had its effect";

fn operations(history: &[Record]) -> Vec<KeyOperation> {
    let left = history.iter().filter(|record| record.answer.as_ref().is_none_or(|(_, text)| text != NEVER));
    let operation = |record: &Record| {
        let Ask::Kv(key, op) = &record.ask else { return None };
        Some(Operation {
            client: record.client,
            op: (key.clone(), op.clone()),
            asked: record.asked_us,
            // A dropped reply proves that the command was executed, but not what it read.
            answer: record.answer.clone().filter(|(_, text)| !text.ends_with(EXECUTED)),
        })
    };
    left.filter_map(operation).collect()
}

/// Replaces values of unknown writes that no operation read or expected.
const UNSEEN: &str = "(a value that nobody saw)";

/// Replaces the values of unknown writes by a common one, if no operation can distinguish them. The search
/// tries equal operations only once.
fn nameless(history: &[KeyOperation]) -> Vec<KeyOperation> {
    let mut seen: BTreeSet<(&str, String)> = BTreeSet::new();
    for Operation { op: (key, op), answer, .. } in history {
        if let Op::Cas(Some(expected), _) = op {
            seen.insert((key, word(expected)));
        }
        if let Some((_, text)) = answer {
            let text = if *op == Op::Get { word(text) } else { text.clone() };
            seen.insert((key, text.strip_prefix("differs ").map_or(text.clone(), str::to_string)));
        }
    }
    let is_seen = |key: &str, value: &str| seen.contains(&(key, word(value)));
    let nameless = |operation: &KeyOperation| {
        let mut operation = operation.clone();
        let (key, op) = &mut operation.op;
        if let Op::Put(value) | Op::Cas(_, value) = op
            && operation.answer.is_none()
            && !is_seen(key, value)
            && !is_seen(key, UNSEEN)
        {
            *value = UNSEEN.to_string();
        }
        operation
    };
    history.iter().map(nameless).collect()
}

#[derive(Clone, Copy, Debug)]
pub struct Register;

impl Model for Register {
    type State = Option<String>;
    type Op = (String, Op);
    type Answer = String;

    fn first(&self) -> Option<String> {
        None
    }

    fn step(
        &self,
        state: &Option<String>,
        (_, op): &(String, Op),
        answer: Option<&String>,
    ) -> Option<Option<String>> {
        let (after, given) = apply(state.as_deref(), op);
        answer.is_none_or(|answer| *answer == given).then_some(after)
    }

    fn only_reads(&self, (_, op): &(String, Op), answer: &String) -> bool {
        only_reads(op, answer)
    }

    fn may_need(&self, (_, then): &(String, Op), answer: Option<&String>, (_, first): &(String, Op)) -> bool {
        let left = match first {
            Op::Get => return false,
            Op::Put(value) | Op::Cas(_, value) => Some(value.as_str()),
            Op::Delete => None,
        };
        match (then, answer) {
            (Op::Put(_), _) => false,
            // Its own outcome is unknown: the search places it only where it changes something, and a delete
            // leaves no value either way.
            (Op::Get | Op::Delete, None) => false,
            (Op::Cas(expected, _), None) => expected.as_deref() == left,
            (Op::Get, Some(answer)) => answer == left.unwrap_or(NONE),
            (Op::Delete, Some(answer)) => (answer == "ok") == left.is_some(),
            (Op::Cas(expected, _), Some(answer)) if answer == "ok" => expected.as_deref() == left,
            (Op::Cas(..), Some(answer)) => *answer == differs(left),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StoreOp {
    On(String, Op),
    /// Reads at most this many entries, starting at this key.
    Scan(String, usize),
    Size,
}

#[derive(Clone, Copy, Debug)]
pub struct Store;

impl Model for Store {
    type State = BTreeMap<String, String>;
    type Op = StoreOp;
    type Answer = String;

    fn first(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn step(
        &self,
        state: &BTreeMap<String, String>,
        op: &StoreOp,
        answer: Option<&String>,
    ) -> Option<BTreeMap<String, String>> {
        let mut after = state.clone();
        let given = match op {
            StoreOp::On(key, op) => {
                let (value, given) = apply(state.get(key).map(String::as_str), op);
                match value {
                    Some(value) => after.insert(key.clone(), value),
                    None => after.remove(key),
                };
                given
            }
            StoreOp::Scan(start, count) => {
                let found = state.range(start.clone()..).take(*count);
                found.map(|(key, value)| format!("{} {}\n", word(key), word(value))).collect()
            }
            StoreOp::Size => state.len().to_string(),
        };
        answer.is_none_or(|answer| *answer == given).then_some(after)
    }

    fn only_reads(&self, op: &StoreOp, answer: &String) -> bool {
        match op {
            StoreOp::On(_, op) => only_reads(op, answer),
            StoreOp::Scan(..) | StoreOp::Size => true,
        }
    }

    fn may_need(&self, _then: &StoreOp, _answer: Option<&String>, _first: &StoreOp) -> bool {
        true
    }
}

/// The value after `op`, and the answer.
fn apply(value: Option<&str>, op: &Op) -> (Option<String>, String) {
    let same = || value.map(str::to_string);
    let ok = || "ok".to_string();
    match op {
        Op::Get => (same(), value.unwrap_or(NONE).to_string()),
        Op::Put(new) => (Some(new.clone()), ok()),
        Op::Delete if value.is_none() => (None, NONE.to_string()),
        Op::Delete => (None, ok()),
        Op::Cas(expected, new) if expected.as_deref() == value => (Some(new.clone()), ok()),
        Op::Cas(..) => (same(), differs(value)),
    }
}

/// The answer to a `cas` that found another value.
fn differs(value: Option<&str>) -> String {
    format!("differs {}", value.map_or(NONE.to_string(), word))
}

fn only_reads(op: &Op, answer: &str) -> bool {
    match op {
        Op::Get => true,
        Op::Put(_) => false,
        Op::Delete | Op::Cas(..) => answer != "ok",
    }
}

/// Encodes `text` as a word of the application.
fn word(text: &str) -> String {
    let mut bytes = Vec::new();
    smr_state::text::write_word(&mut bytes, text.as_bytes());
    String::from_utf8_lossy(&bytes).into_owned()
}
