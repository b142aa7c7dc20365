//! The mistakes of a program and the paused verbs, as `status` shows them.

use std::fmt;

use serde::Serialize;
use smr_node::{ProgramFault, ProgramFaultKind};
use smr_plan::ServiceName;
use smr_replica::vitals::PausedVerb;
use smr_text::shell::quoted;

/// A fault of the program that f+1 replicas report.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Mistake {
    #[serde(flatten)]
    pub fault: ProgramFault,
    /// The log has aborted its slot, so the command has had no effect.
    pub undone: bool,
    /// The process of the program exited. The kind is `endless` then.
    pub exited: bool,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ProgramFault { slot, command, kind, entries } = &self.fault;
        let command = if command.is_empty() { "a command".to_owned() } else { format!("`{command}`") };
        let entries = entries.join(", ");
        let what = match kind {
            ProgramFaultKind::Endless if self.exited => "made the program exit".to_owned(),
            ProgramFaultKind::Endless => "computed without end".to_owned(),
            ProgramFaultKind::Reply => "gave another reply on each replica".to_owned(),
            ProgramFaultKind::State if !self.undone => format!(
                "wrote other values on each replica into {entries}, which cannot be read until a command writes it"
            ),
            ProgramFaultKind::State if entries.is_empty() => "made other changes on each replica".to_owned(),
            ProgramFaultKind::State => format!("made other changes on each replica (it wrote to {entries})"),
        };
        write!(f, "{command} in slot {slot} {what}{}", if self.undone { ", and had no effect" } else { "" })
    }
}

/// The cause and the cure of frequent aborts, given the verb of the last culprit.
pub(super) fn frequent_aborts(name: &ServiceName, culprit: Option<&str>) -> (String, String) {
    let cause = "The replicas keep aborting slots, which delays all commands: the program hangs, exits or \
                 differs between them, or too few of them keep up.";
    let cure = match culprit.map(quoted) {
        Some(verb) => format!("`smrcloud pause {name} {verb}` stops the verb that failed last."),
        None => format!("Check the load of the machines. `smrcloud pause {name} VERB` stops a verb."),
    };
    (cause.to_owned(), format!("{cure} `smrcloud logs {name}` has the details."))
}

pub(super) fn quarantined(name: &ServiceName, all: &[PausedVerb]) -> Option<(String, String)> {
    let (verb, list) = listed(all.iter().filter(|it| it.is_quarantine()))?;
    Some((
        format!(
            "In quarantine after repeated failures: {list}. Such calls are refused, and such timers wait."
        ),
        format!(
            "Release a corrected program. Until then, `smrcloud pause {name} {verb}` prevents further attempts, \
             and `smrcloud timers {name} cancel --verb {verb}` removes its timers. \
             `smrcloud resume {name} {verb}` ends the quarantine now."
        ),
    ))
}

pub(super) fn paused(name: &ServiceName, all: &[PausedVerb]) -> Option<(String, String)> {
    let (verb, list) = listed(all.iter().filter(|it| !it.is_quarantine()))?;
    Some((
        format!("The administrator has paused {list}. Such calls are refused, and such timers wait."),
        format!("`smrcloud resume {name} {verb}` ends the pause."),
    ))
}

/// The first verb, and all in words.
fn listed<'a>(verbs: impl Iterator<Item = &'a PausedVerb> + Clone) -> Option<(String, String)> {
    let words = |it: &PausedVerb| {
        let arguments = if it.one_command { " with the same arguments" } else { "" };
        let client = if it.client.is_some() { " for one client" } else { "" };
        format!("`{}`{arguments}{client}", quoted(&it.verb))
    };
    Some((quoted(&verbs.clone().next()?.verb), Vec::from_iter(verbs.map(words)).join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mistake_that_took_effect_leaves_entries_unreadable() {
        for undone in [false, true] {
            let (slot, kind) = (smr_wire::Slot(3), ProgramFaultKind::State);
            let fault = ProgramFault { slot, command: "put".into(), kind, entries: vec!["rows".into()] };
            let text = Mistake { fault, undone, exited: false }.to_string();
            assert_eq!([text.contains("no effect"), text.contains("cannot be read")], [undone, !undone]);
        }
    }

    #[test]
    fn the_verb_of_a_client_is_one_word_for_a_shell() {
        assert_eq!(["put", "", "a';b"].map(quoted), ["put", "''", r"'a'\'';b'"]);
    }
}
