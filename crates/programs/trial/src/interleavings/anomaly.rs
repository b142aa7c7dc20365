//! The report of a lost update or a deadlock.

use std::fmt;

use serde::Serialize;
use smr_exec::{CommandOutcome, HostCommand};
use smr_wire::web::{Identity, Visitor};

use super::ORDERED_MAX;

/// Most bytes of a command, key or reply that are shown.
const SHOWN_BYTES_MAX: usize = 60;

/// Most entries that a report names.
const NAMED_ENTRIES_MAX: usize = 4;

/// The name of a container, and an encoded key.
pub(super) type Entry = (String, Vec<u8>);

/// A mistake that shows when commands run side by side. It is displayed as its `message`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Anomaly {
    /// The kind of mistake.
    pub kind: Kind,
    /// The beginnings of the commands, at most [`ORDERED_MAX`].
    pub commands: Vec<String>,
    /// The first entries concerned, as `table[key]` or the name of a cell. Empty if the commands write none.
    pub entries: Vec<String>,
    /// The report for people: the commands, the entries and the remedy.
    pub message: String,
}

/// The kind of an [`Anomaly`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The replies and the state are those of no serial order.
    LostUpdate,
    /// A command ended with the fault of a deadlock.
    Deadlock,
}

impl Anomaly {
    /// `outcomes` are those side by side, and those in the given order.
    pub(super) fn lost_update(
        commands: &[HostCommand],
        entries: &[Entry],
        outcomes: [&[Option<CommandOutcome>]; 2],
    ) -> Anomaly {
        let mut message = format!(
            "lost update: {} ran side by side, and no serial order has the same replies and state.",
            listed(commands)
        );
        if outcomes[0] != outcomes[1] {
            let [together, in_order] = outcomes.map(replies);
            message += &format!(" They answered {together}; in the given order they answer {in_order}.");
        }
        let remedy = "hold a lock from the first read of an entry to the last write";
        Anomaly::new(Kind::LostUpdate, commands, entries, &message, remedy)
    }

    pub(super) fn deadlock(commands: &[HostCommand], victim: usize, entries: &[Entry]) -> Anomaly {
        let mut others = commands.to_vec();
        let victim = others.remove(victim);
        let message = format!(
            "deadlock: {} ended with a fault when it ran side by side with {}: the commands waited for \
             each other's locks.",
            quoted(&victim),
            listed(&others)
        );
        others.insert(0, victim);
        let remedy = "take the locks in the same order in all commands";
        Anomaly::new(Kind::Deadlock, &others, entries, &message, remedy)
    }

    fn new(kind: Kind, commands: &[HostCommand], entries: &[Entry], fact: &str, remedy: &str) -> Anomaly {
        let commands = commands.iter().take(ORDERED_MAX).map(|one| shown(one.split().1)).collect();
        let entries: Vec<String> = entries.iter().take(NAMED_ENTRIES_MAX).map(named).collect();
        let concerned = match entries.len() {
            0 => String::new(),
            1 => format!(" Entry: {}.", entries[0]),
            _ => format!(" Entries: {}.", entries.join(", ")),
        };
        let message = format!("{fact}{concerned} Declare the program atomic, or {remedy}.");
        Anomaly { kind, commands, entries, message }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

pub(super) fn undecided(commands: &[HostCommand], why: &str) -> String {
    format!("undecided whether {} lose an update side by side: {why}.", listed(commands))
}

fn listed(commands: &[HostCommand]) -> String {
    let mut names: Vec<String> = commands.iter().take(ORDERED_MAX).map(quoted).collect();
    if commands.len() > ORDERED_MAX {
        names.push(format!("{} more", commands.len() - ORDERED_MAX));
    }
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

fn quoted(command: &HostCommand) -> String {
    match command.split() {
        (Some(Visitor { identity: Identity::Subject { subject, .. }, .. }), bytes) => {
            format!("`{}` of {}", shown(bytes), shown(subject.as_bytes()))
        }
        (_, bytes) => format!("`{}`", shown(bytes)),
    }
}

fn replies(outcomes: &[Option<CommandOutcome>]) -> String {
    let reply = |outcome: &Option<CommandOutcome>| match outcome {
        Some(CommandOutcome::Answer(bytes)) => format!("`{}`", shown(bytes)),
        Some(CommandOutcome::Fault(_)) => "with a fault".to_owned(),
        None => "nothing yet".to_owned(),
    };
    outcomes.iter().map(reply).collect::<Vec<_>>().join(", ")
}

fn named((table, key): &Entry) -> String {
    if key.is_empty() { table.clone() } else { format!("{table}[{}]", shown(key)) }
}

/// The beginning of `bytes`, with escapes unless it is a line of text.
fn shown(bytes: &[u8]) -> String {
    let (start, rest) = bytes.split_at(bytes.len().min(SHOWN_BYTES_MAX));
    let is_text = str::from_utf8(bytes).is_ok_and(|text| !text.contains(char::is_control));
    let start =
        if is_text { String::from_utf8_lossy(start).into() } else { start.escape_ascii().to_string() };
    if rest.is_empty() { start } else { start + "..." }
}
