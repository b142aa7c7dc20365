//! The answer to a query, and the pure reader that collects it from the chunks of a state.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;
use smr_app::host::HostState;
use smr_app::host::timers::TimerStateKind;
use smr_app::state::{Chunk, PageReader, stream_entry};
use smr_plan::{Blueprint, ServiceName};
use smr_replica::confirmation::{Command, Work};
use smr_replica::system::SystemState;
use smr_wire::web::Visitor;
use smr_wire::{ClientId, Slot, Timestamp};

use super::InspectError;
use super::shown::{Encoding, Shown};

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
    Timers,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    Key(Vec<u8>),
    Prefix(Vec<u8>),
}

impl Selection {
    fn includes(&self, key: &[u8]) -> bool {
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

/// What an inspection shows of the state beside that of the application.
pub(super) struct Admitted<'a> {
    slot: Slot,
    time: Timestamp,
    /// The commands that wait for a later slot.
    carried: Vec<&'a Command>,
}

impl<'a> Admitted<'a> {
    pub(super) fn of(system: &'a SystemState) -> Admitted<'a> {
        let command = |work: &'a Work| if let Work::Command(command) = work { Some(command) } else { None };
        Admitted {
            slot: system.slot,
            time: system.time,
            carried: system.confirmation.carried().filter_map(command).collect(),
        }
    }
}

/// Reads the chunks of an application in their order, and keeps only what the query lists.
pub(super) struct Reader<'a> {
    query: &'a Query,
    encoding: Encoding,
    inspection: Inspection,
    /// `None` for an own snapshot.
    pages: Option<PageReader>,
    containers: BTreeMap<String, Container>,
    entries: First<Vec<u8>, Vec<u8>>,
    bytes: u64,
}

impl<'a> Reader<'a> {
    /// `application` are the first chunks of the application.
    pub(super) fn new(
        blueprint: &Blueprint,
        admitted: &Admitted<'_>,
        query: &'a Query,
        host: &HostState,
        application: &[Chunk],
    ) -> Reader<'a> {
        let inspection = Inspection {
            name: blueprint.name.clone(),
            slot: admitted.slot,
            time_ms: admitted.time.0,
            containers: None,
            snapshot_bytes: None,
            entries: None,
            timers: (!matches!(query.subject, Subject::Container(_))).then(|| timers(host, query)),
            waiting: (query.subject == Subject::Overview).then(|| waiting(host, admitted, query)),
        };
        let (pages, rest) =
            PageReader::begin(application).map_or((None, &[][..]), |(pages, rest)| (Some(pages), rest));
        let empty = |name: &str| (name.to_owned(), Container { name: name.to_owned(), entries: 0, bytes: 0 });
        let mut reader = Reader {
            query,
            encoding: Encoding::of(&blueprint.application),
            inspection,
            containers: pages.iter().flat_map(PageReader::containers).map(empty).collect(),
            pages,
            entries: First::new(query),
            bytes: application[..application.len() - rest.len()].iter().map(bytes_of).sum(),
        };
        reader.read(rest);
        reader
    }

    pub(super) fn has_containers(&self) -> bool {
        self.pages.is_some()
    }

    /// Reads the next chunks.
    pub(super) fn read(&mut self, chunks: &[Chunk]) {
        for chunk in chunks {
            self.bytes += bytes_of(chunk);
            if self.read_page(chunk).is_none() {
                // An own snapshot may begin like a list of containers.
                self.pages = None;
            }
        }
    }

    fn read_page(&mut self, chunk: &Chunk) -> Option<()> {
        let (name, entries) = self.pages.as_mut()?.read(chunk)?;
        let container = self.containers.get_mut(name)?;
        container.bytes += bytes_of(chunk);
        let is_wanted = matches!(&self.query.subject, Subject::Container(wanted) if wanted == name);
        for (key, value) in entries {
            container.entries += 1;
            if is_wanted && self.query.selection.includes(key) {
                self.entries.add(key.to_vec(), || value.to_vec());
            }
        }
        Some(())
    }

    pub(super) fn finish(self) -> Result<Inspection, InspectError> {
        let Reader { query, encoding, mut inspection, pages, containers, entries, bytes } = self;
        let has_containers = pages.is_some_and(|pages| pages.is_complete()) && !containers.is_empty();
        match &query.subject {
            Subject::Timers => {}
            Subject::Overview if has_containers => {
                inspection.containers = Some(containers.into_values().collect());
            }
            Subject::Overview => inspection.snapshot_bytes = Some(bytes),
            Subject::Container(_) if !has_containers => return Err(InspectError::OwnSnapshot),
            Subject::Container(name) if !containers.contains_key(name) => {
                return Err(InspectError::NoContainer {
                    name: name.clone(),
                    known: containers.into_keys().collect(),
                });
            }
            Subject::Container(_) => {
                inspection.entries = Some(entries.listing(|key, value| match stream_entry(&key, &value) {
                    Some((name, text)) => Entry { key: Shown::Text(name), value: Shown::of_text(&text) },
                    None => Entry { value: encoding.value(&key, &value), key: encoding.key(&key) },
                }));
            }
        }
        Ok(inspection)
    }
}

fn bytes_of(chunk: &Chunk) -> u64 {
    chunk.bytes().len() as u64
}

fn timers(host: &HostState, query: &Query) -> Listing<PendingTimer> {
    let mut first = First::new(query);
    let selected = host.all_timers().filter(|timer| query.selection.includes(timer.name.as_bytes()));
    selected.enumerate().for_each(|(index, timer)| first.add(index, || timer));
    first.listing(|_, timer| PendingTimer {
        name: Some(timer.name).filter(|name| !name.is_empty()),
        due_ms: timer.due.0,
        state: TimerStateKind::of(&timer.state),
        reason: timer.state.reason(),
        caller: timer.caller,
        command: Shown::of_command(&timer.command),
    })
}

fn waiting(host: &HostState, admitted: &Admitted<'_>, query: &Query) -> Listing<WaitingCommand> {
    let mut first = First::new(query);
    let begun = host.waiting().map(|it| (it.slot, it.deadline, it.caller, it.command));
    let carried = admitted
        .carried
        .iter()
        .map(|it| (admitted.slot, it.deadline, it.caller, Visitor::split(it.caller, &it.bytes).1));
    begun.chain(carried).enumerate().for_each(|(index, waiting)| first.add(index, || waiting));
    first.listing(|_, (slot, deadline, caller, command)| WaitingCommand {
        slot,
        deadline_ms: deadline.map(|deadline| deadline.0),
        caller,
        command: Shown::of_command(command),
    })
}

/// The first items in the direction of a query. They may arrive in any order, as the stripes of a table do.
struct First<K, V> {
    direction: Direction,
    limit: usize,
    kept: BTreeMap<K, V>,
    total: u64,
}

impl<K: Ord, V> First<K, V> {
    fn new(&Query { direction, limit, .. }: &Query) -> First<K, V> {
        First { direction, limit, kept: BTreeMap::new(), total: 0 }
    }

    fn add(&mut self, key: K, value: impl FnOnce() -> V) {
        self.total += 1;
        if self.kept.len() == self.limit {
            let last = match self.direction {
                Direction::Forward => self.kept.last_entry().filter(|last| key < *last.key()),
                Direction::Backward => self.kept.first_entry().filter(|last| key > *last.key()),
            };
            let Some(last) = last else { return };
            last.remove();
        }
        self.kept.insert(key, value());
    }

    fn listing<T>(self, item: impl Fn(K, V) -> T) -> Listing<T> {
        let mut items: Vec<T> = self.kept.into_iter().map(|(key, value)| item(key, value)).collect();
        if self.direction == Direction::Backward {
            items.reverse();
        }
        Listing { total: self.total, items }
    }
}

#[cfg(test)]
mod tests;
