//! The mistakes of the program, as operators see them.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Slot;

/// A fault of the program that runs.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ProgramFault {
    pub slot: Slot,
    /// The first word of the command, if it is text.
    pub command: String,
    pub kind: FaultKind,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum FaultKind {
    /// It computed without end.
    Endless,
    /// Its reply differed between replicas.
    Reply,
    /// It wrote different values into these entries.
    State(Vec<Entry>),
}

/// An entry of a table.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Entry {
    pub table: String,
    pub key: Vec<u8>,
}

impl FaultKind {
    /// Leaves only the names of the collections.
    pub(crate) fn drop_keys(&mut self) {
        if let FaultKind::State(entries) = self {
            entries.iter_mut().for_each(|entry| entry.key.clear());
            entries.dedup();
        }
    }
}
