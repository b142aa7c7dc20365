//! Compares the replies of two programs. The result has a bounded size.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_exec::CommandOutcome;
use smr_exec::declared::{MARK, decode};
use smr_text::untrusted::for_terminal;
use smr_wire::Slot;

/// Most verbs with a count of their own. Clients choose the first words of their commands.
const VERBS_MAX: usize = 32;

const VERB_BYTES_MAX: usize = 32;

/// Stands for further verbs, and for commands that begin with no plain word. No verb has a space.
const OTHER_VERBS: &str = "other commands";

/// Most changes that are listed.
const CHANGES_MAX: usize = 20;

/// Most of them for one verb, so that a frequent verb hides no other.
const VERB_CHANGES_MAX: usize = 3;

/// Most bytes that are shown of a command or a reply.
const SHOWN_BYTES_MAX: usize = 200;

/// Equal bytes that are shown before the first difference of long replies.
const CONTEXT_BYTES: usize = 40;

/// The slot of a command, and its position there.
pub(super) type LogPlace = (Slot, u32);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Comparison {
    /// Number of commands that at least one program has answered.
    pub compared: usize,
    pub changed: usize,
    /// The slots of the first and the last of these commands.
    pub first_slot: Slot,
    pub last_slot: Slot,
    /// Those with the most changes first.
    pub verbs: Vec<VerbCount>,
    /// The first ones of each verb, in the order of the log.
    pub changes: Vec<Change>,
    /// Why the next program cannot begin with an older state. The commands after that one are left out.
    pub skipped: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VerbCount {
    pub verb: String,
    pub compared: usize,
    pub changed: usize,
}

/// Its texts are escaped and shortened.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Change {
    pub slot: Slot,
    pub command: String,
    pub old: ShownReply,
    pub new: ShownReply,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "kind", content = "text")]
pub enum ShownReply {
    Answer(String),
    Fault(String),
    /// The command still waits after the last slot.
    Waits,
}

/// The outcome of a command, as its client gets it.
#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct Reply {
    is_fault: bool,
    digest: Digest,
    /// All bytes, or more than are shown.
    bytes: Vec<u8>,
}

impl Reply {
    /// Takes the bytes that it keeps from `room_bytes`.
    pub(super) fn of(outcome: CommandOutcome, room_bytes: &mut usize) -> Reply {
        let reply = match outcome {
            CommandOutcome::Answer(bytes) => decode(bytes),
            CommandOutcome::Fault(fault) => Err(fault.to_string()),
        };
        let (is_fault, digest) = (reply.is_err(), Digest::of_value("SMRCLOUD-COMPARED-REPLY-V1", &reply));
        let mut bytes = reply.unwrap_or_else(String::into_bytes);
        bytes.truncate((*room_bytes).max(SHOWN_BYTES_MAX + 1));
        bytes.shrink_to_fit();
        *room_bytes = room_bytes.saturating_sub(bytes.len());
        Reply { is_fault, digest, bytes }
    }
}

/// A command may run from several states. It counts once, and as changed if any run changes its reply.
#[derive(Default)]
pub(super) struct Tally {
    verbs: BTreeMap<String, OfVerb>,
    compared: BTreeSet<LogPlace>,
    changed: BTreeSet<LogPlace>,
}

#[derive(Default)]
struct OfVerb {
    compared: usize,
    changed: usize,
    first: BTreeMap<LogPlace, Change>,
}

impl Tally {
    /// Adds a command with its old and its new reply. A command that waits has none.
    pub(super) fn add(&mut self, place: LogPlace, command: &[u8], replies: [Option<&Reply>; 2]) {
        let [old, new] = replies.map(|reply| reply.map(|reply| reply.digest));
        if old.or(new).is_none() {
            return;
        }
        let command = command.strip_prefix(MARK).unwrap_or(command);
        let verb = self.verbs.entry(verb_of(command).to_owned()).or_default();
        verb.compared += usize::from(self.compared.insert(place));
        if old != new && self.changed.insert(place) {
            verb.changed += 1;
            let [old, new] = shown_replies(replies);
            verb.first.insert(place, Change { slot: place.0, command: shown(command, 0), old, new });
            if verb.first.len() > VERB_CHANGES_MAX {
                verb.first.pop_last();
            }
        }
    }

    pub(super) fn comparison(self) -> Comparison {
        let mut changes: Vec<_> =
            self.verbs.values().flat_map(|verb| verb.first.iter().enumerate()).collect();
        changes.sort_by_key(|(rank, (place, _))| (*rank, **place));
        let changes: BTreeMap<_, _> =
            changes.into_iter().take(CHANGES_MAX).map(|(_, change)| change).collect();
        let slot = |place: Option<&LogPlace>| place.map(|(slot, _)| *slot).unwrap_or_default();
        Comparison {
            compared: self.compared.len(),
            changed: self.changed.len(),
            first_slot: slot(self.compared.first()),
            last_slot: slot(self.compared.last()),
            verbs: self.counts(),
            skipped: None,
            changes: changes.into_values().cloned().collect(),
        }
    }

    fn counts(&self) -> Vec<VerbCount> {
        let named = self.verbs.iter().filter(|(verb, _)| *verb != OTHER_VERBS);
        let mut counts: Vec<_> = named
            .map(|(verb, its)| VerbCount { verb: verb.clone(), compared: its.compared, changed: its.changed })
            .collect();
        counts.sort_by_key(|count| Reverse((count.changed, count.compared)));
        counts.truncate(VERBS_MAX);
        let compared = self.compared.len() - counts.iter().map(|count| count.compared).sum::<usize>();
        let changed = self.changed.len() - counts.iter().map(|count| count.changed).sum::<usize>();
        counts.extend((compared > 0).then(|| VerbCount { verb: OTHER_VERBS.to_owned(), compared, changed }));
        counts
    }
}

fn verb_of(command: &[u8]) -> &str {
    let word = command.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    let is_plain = (1..=VERB_BYTES_MAX).contains(&word.len()) && word.iter().all(u8::is_ascii_graphic);
    str::from_utf8(word).ok().filter(|_| is_plain).unwrap_or(OTHER_VERBS)
}

/// Both begin shortly before their first difference, if that would not be shown otherwise.
fn shown_replies(replies: [Option<&Reply>; 2]) -> [ShownReply; 2] {
    let [old, new] = replies.map(|reply| reply.map_or(&[][..], |reply| &reply.bytes));
    let equal = old.iter().zip(new).take_while(|(old, new)| old == new).count();
    let from = if equal + CONTEXT_BYTES > SHOWN_BYTES_MAX { equal - CONTEXT_BYTES } else { 0 };
    replies.map(|reply| match reply {
        Some(Reply { is_fault: false, bytes, .. }) => ShownReply::Answer(shown(bytes, from)),
        Some(Reply { is_fault: true, bytes, .. }) => ShownReply::Fault(shown(bytes, from)),
        None => ShownReply::Waits,
    })
}

/// One line that is safe on a terminal, in which different bytes look different.
fn shown(bytes: &[u8], from: usize) -> String {
    let end = bytes.len().min(from + SHOWN_BYTES_MAX);
    let mut text = String::from(if from > 0 { "..." } else { "" });
    for part in bytes[from..end].utf8_chunks() {
        text += &for_terminal(&part.valid().replace('\\', "\\\\").replace('\n', "\\n"));
        text.extend(part.invalid().escape_ascii().map(char::from));
    }
    if end < bytes.len() {
        text += "...";
    } else if text.ends_with(' ') {
        text.replace_range(text.len() - 1.., "\\x20");
    }
    text
}

#[cfg(test)]
mod tests {
    use smr_exec::CommandFault;

    use super::*;

    fn answer(bytes: impl AsRef<[u8]>, mut room_bytes: usize) -> Reply {
        Reply::of(CommandOutcome::Answer(bytes.as_ref().to_vec()), &mut room_bytes)
    }

    /// Each command has its slot, and its old and new answer.
    fn compared<'a>(commands: impl IntoIterator<Item = (u64, &'a str, [&'a str; 2])>) -> Comparison {
        let mut tally = Tally::default();
        for (slot, command, answers) in commands {
            let replies = answers.map(|text| answer(text, usize::MAX));
            tally.add((Slot(slot), 0), command.as_bytes(), replies.each_ref().map(Some));
        }
        tally.comparison()
    }

    fn count(verb: &str, compared: usize, changed: usize) -> VerbCount {
        VerbCount { verb: verb.to_owned(), compared, changed }
    }

    #[test]
    fn a_command_counts_once_and_changes_if_it_does_from_any_state() {
        let (same, other) = (["3", "3"], ["3", "300"]);
        let all = compared([(9, "get a", same), (4, "add a", same), (9, "get a", other), (9, "get a", same)]);
        assert_eq!((all.compared, all.changed, all.first_slot, all.last_slot), (2, 1, Slot(4), Slot(9)));
        assert_eq!(all.verbs, [count("get", 1, 1), count("add", 1, 0)]);
        let [old, new] = other.map(|text| ShownReply::Answer(text.to_owned()));
        assert_eq!(all.changes, [Change { slot: Slot(9), command: "get a".to_owned(), old, new }]);
    }

    #[test]
    fn a_fault_or_a_wait_differs_from_every_answer_and_two_waits_show_nothing() {
        let fault = Reply::of(CommandOutcome::Fault(CommandFault::Endless), &mut 0);
        let (same_text, mut tally) = (answer(&fault.bytes, 0), Tally::default());
        tally.add((Slot(1), 0), b"a", [Some(&same_text), Some(&fault)]);
        tally.add((Slot(1), 1), b"a", [Some(&answer("", 0)), None]);
        tally.add((Slot(1), 2), b"a", [None, None]);
        let Comparison { compared, changes, .. } = tally.comparison();
        assert_eq!(compared, 2);
        assert!(matches!((&changes[0].new, &changes[1].new), (ShownReply::Fault(_), ShownReply::Waits)));
    }

    #[test]
    fn the_lists_are_bounded_and_a_frequent_verb_hides_no_other() {
        let all = compared((1..=99).map(|slot| (slot, if slot < 99 { "get" } else { "rare" }, ["a", "b"])));
        assert_eq!(Vec::from_iter(all.changes.iter().map(|change| change.slot.0)), [1, 2, 3, 99]);
        let verbs: Vec<String> = (0..100).map(|number| format!("v{number}")).collect();
        let all = compared((1..).zip(&verbs).map(|(slot, verb)| (slot, &verb[..], ["a", "b"])));
        assert_eq!((all.changed, all.changes.len()), (100, CHANGES_MAX));
        assert_eq!(all.verbs[VERBS_MAX..], [count(OTHER_VERBS, 68, 68)]);
    }

    #[test]
    fn a_late_difference_is_shown_and_still_counts_without_room_for_the_replies() {
        let [old, new] = ["1", "2"].map(|end| "x".repeat(5000) + end);
        let shown = format!("...{}2", "x".repeat(CONTEXT_BYTES));
        assert_eq!(compared([(1, "list", [&*old, &*new])]).changes[0].new, ShownReply::Answer(shown));
        let mut tally = Tally::default();
        tally.add((Slot(1), 0), b"list", [Some(&answer(old, 0)), Some(&answer(new, 0))]);
        assert_eq!(tally.comparison().changed, 1);
    }

    #[test]
    fn bytes_of_clients_are_escaped() {
        assert_eq!(shown(b"\x1b[2J\n\\n\xff\xc3\xa4 ", 0), r"\u001b[2J\n\\n\xffä\x20");
        assert_eq!(verb_of(b"\x1b[2J a"), OTHER_VERBS);
    }
}
