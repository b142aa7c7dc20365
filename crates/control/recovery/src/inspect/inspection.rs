//! A query, and its answer.

use std::io::{self, Write};

use serde::Serialize;
use smr_exec::host::timers::TimerStateKind;
use smr_plan::ServiceName;
use smr_wire::{ClientId, Slot};

use super::shown::Shown;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Query {
    pub subject: Subject,
    /// Of keys, or of the names of timers.
    pub selection: Selection,
    pub direction: Direction,
    /// Most items of each listing.
    pub limit: usize,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    /// Containers, timers and waiting commands.
    Overview,
    Container(String),
    /// The rows of a table, selected and sorted by the fields of this index.
    Index {
        table: String,
        name: String,
    },
    Timers,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    Key(Vec<u8>),
    Prefix(Vec<u8>),
}

impl Selection {
    pub(super) fn includes(&self, key: &[u8]) -> bool {
        match self {
            Selection::Key(wanted) => key == wanted,
            Selection::Prefix(prefix) => key.starts_with(prefix),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    Forward,
    Backward,
}

/// The parts that the query has not asked for are `None`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Inspection {
    pub name: ServiceName,
    /// The last slot that the state includes.
    pub slot: Slot,
    /// The agreed time of that slot.
    pub time_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub containers: Option<Vec<Container>>,
    /// In place of containers, if the application writes its own snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entries: Option<Listing<Entry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timers: Option<Listing<PendingTimer>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Listing<WaitingCommand>>,
}

impl Inspection {
    /// One line of JSON. Stored JSON values are copied into it, so their numbers keep all digits.
    pub fn to_json(&self) -> String {
        struct Verbatim;
        impl serde_json::ser::Formatter for Verbatim {
            fn write_byte_array<W: ?Sized + Write>(&mut self, to: &mut W, json: &[u8]) -> io::Result<()> {
                to.write_all(json)
            }
        }
        let mut json = serde_json::Serializer::with_formatter(Vec::new(), Verbatim);
        self.serialize(&mut json).expect("plain data");
        String::from_utf8(json.into_inner()).expect("JSON is text")
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Listing<T> {
    /// The number of all that the query selects, whatever its limit is.
    pub total: u64,
    pub items: Vec<T>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Container {
    pub name: String,
    pub entries: u64,
    /// Of its pages, as `state_bytes_max` counts them.
    pub bytes: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Entry {
    pub key: Shown,
    pub value: Shown,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct PendingTimer {
    pub name: Option<String>,
    pub due_ms: u64,
    pub state: TimerStateKind,
    /// Why it waits or is parked.
    pub reason: Option<String>,
    pub caller: ClientId,
    pub command: Shown,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct WaitingCommand {
    pub slot: Slot,
    pub deadline_ms: Option<u64>,
    pub caller: ClientId,
    pub command: Shown,
}
