//! Mistakes of the program, as an operator sees them.

use serde::{Deserialize, Serialize};
use smr_replica::confirmation::{Entry, FaultKind};
use smr_wire::Slot;

/// A command that a mistake of the program cost its reply.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct ProgramFault {
    /// The slot in which the command ended.
    pub slot: Slot,
    /// The first word of the command; empty if the command is no text.
    pub command: String,
    pub kind: ProgramFaultKind,
    /// The entries that the command wrote differently on the replicas, as `TABLE/KEY` or only `TABLE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProgramFaultKind {
    /// The command computed without end.
    Endless,
    /// The replicas gave different replies.
    Reply,
    /// The replicas wrote different values.
    State,
}

impl ProgramFault {
    pub(crate) fn of(fault: &smr_replica::confirmation::ProgramFault) -> ProgramFault {
        let (kind, entries) = match &fault.kind {
            FaultKind::Endless => (ProgramFaultKind::Endless, &[][..]),
            FaultKind::Reply => (ProgramFaultKind::Reply, &[][..]),
            FaultKind::State(entries) => (ProgramFaultKind::State, entries.as_slice()),
        };
        let entries = entries.iter().map(shown).collect();
        ProgramFault { slot: fault.slot, command: fault.command.clone(), kind, entries }
    }
}

/// The key as text if it is text, and else in hexadecimal digits.
fn shown(Entry { table, key }: &Entry) -> String {
    if key.is_empty() {
        return table.clone();
    }
    let text = str::from_utf8(key).ok().filter(|text| !text.chars().any(char::is_control));
    let hex = || key.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{table}/{}", text.map_or_else(hex, ToOwned::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_named_by_its_text_or_its_bytes() {
        let entry = |key: &[u8]| shown(&Entry { table: "slots".into(), key: key.into() });
        assert_eq!(entry(b"mon-9"), "slots/mon-9");
        assert_eq!(entry(&[0, 255]), "slots/00ff");
        assert_eq!(entry(b""), "slots");
    }
}
