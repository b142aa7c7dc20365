//! Collects the answer to a query. It keeps only the items that it lists.

use std::collections::BTreeMap;

use smr_exec::host::HostState;
use smr_exec::host::timers::TimerStateKind;
use smr_plan::ServiceName;
use smr_replica::confirmation::{Command, Work};
use smr_replica::system::SystemState;
use smr_rows::Encoding;
use smr_rows::state::{Keys, State, StateError};
use smr_state::{IndexDefinition, Load, stream_entry};
use smr_wire::web::Visitor;
use smr_wire::{Slot, Timestamp};

use super::{
    Container, Direction, Entry, Inspection, Listing, PendingTimer, Query, Selection, Shown, Subject,
    WaitingCommand, by_index,
};
use crate::certified::ReadError;

pub(super) struct Reader<'a, 'b> {
    pub(super) state: State<'a>,
    pub(super) encoding: Encoding,
    pub(super) query: &'b Query,
}

impl Reader<'_, '_> {
    pub(super) fn answer(
        mut self,
        name: ServiceName,
        admitted: &Admitted<'_>,
    ) -> Result<Inspection, ReadError> {
        let mut found = Inspection {
            name,
            slot: admitted.slot,
            time_ms: admitted.time.0,
            containers: None,
            snapshot_bytes: None,
            entries: None,
            timers: None,
            waiting: None,
        };
        match &self.query.subject {
            Subject::Container(name) => found.entries = Some(self.entries(name)?),
            Subject::Index { table, name } => found.entries = Some(self.by_index(table, name)?),
            Subject::Timers => {
                self.state.expect(self.state.timer_pages());
                found.timers = Some(self.timers()?);
            }
            Subject::Overview => {
                self.state.expect(self.state.timer_pages() + self.state.application_pages());
                found.timers = Some(self.timers()?);
                found.waiting = Some(waiting(self.state.host(), admitted, self.query));
                if self.state.is_own_snapshot() {
                    found.snapshot_bytes = Some(self.snapshot_bytes()?);
                } else {
                    found.containers = Some(self.containers()?);
                }
            }
        }
        Ok(found)
    }

    fn containers(&mut self) -> Result<Vec<Container>, StateError> {
        let mut all = Vec::new();
        for container in self.state.containers() {
            let Load { entries, bytes } = self.state.load(&container)?;
            all.push(Container { name: container.name().to_owned(), entries, bytes });
        }
        Ok(all)
    }

    fn snapshot_bytes(&mut self) -> Result<u64, StateError> {
        let mut bytes = 0;
        let count = |piece: &[u8]| {
            bytes += piece.len() as u64;
            Ok(())
        };
        self.state.snapshot(count).map(|()| bytes)
    }

    fn entries(&mut self, name: &str) -> Result<Listing<Entry>, StateError> {
        let (container, mut first) = (self.state.container(name)?, First::new(self.query));
        self.state.expect(container.pages());
        let mut add = |key: &[u8], value: &[u8]| first.add(first.total, || (key.to_vec(), value.to_vec()));
        match &self.query.selection {
            Selection::Key(key) => self.state.get(&container, key)?.iter().for_each(|value| add(key, value)),
            Selection::Prefix(prefix) => self.state.scan(&container, &Keys::with_prefix(prefix), &mut add)?,
        }
        Ok(first.listing(|(key, value)| self.entry(&key, &value)))
    }

    fn by_index(&mut self, table: &str, name: &str) -> Result<Listing<Entry>, ReadError> {
        const NO_ROW: StateError = StateError::Unreadable("an entry of the index has no row");
        let (table, mut first) = (self.state.container(table)?, First::new(self.query));
        let (index, container) = self.state.index(&table, name)?;
        self.state.expect(container.pages());
        for keys in by_index::ranges(&index, &self.query.selection)? {
            self.state.scan(&container, &keys, &mut |key, value| {
                first.add(first.total, || IndexDefinition::row_key(key, value).map(<[u8]>::to_vec));
            })?;
        }
        let Listing { total, items } = first.listing(|key| {
            let key = key.ok_or(NO_ROW)?;
            self.state.get(&table, &key)?.map(|value| self.entry(&key, &value)).ok_or(NO_ROW)
        });
        Ok(Listing { total, items: items.into_iter().collect::<Result<_, _>>()? })
    }

    fn entry(&self, key: &[u8], value: &[u8]) -> Entry {
        match stream_entry(key, value) {
            Some((name, text)) => Entry { key: Shown::Text(name), value: Shown::of_text(&text) },
            None => Entry {
                key: Shown::of_key(self.encoding, key),
                value: Shown::of_value(self.encoding, key, value),
            },
        }
    }

    fn timers(&mut self) -> Result<Listing<PendingTimer>, StateError> {
        let mut first = First::new(self.query);
        self.state.timers(&mut |timer| {
            if self.query.selection.includes(timer.name.as_bytes()) {
                first.add((timer.due, first.total), || timer);
            }
        })?;
        Ok(first.listing(|timer| PendingTimer {
            name: Some(timer.name).filter(|name| !name.is_empty()),
            due_ms: timer.due.0,
            state: TimerStateKind::of(&timer.state),
            reason: timer.state.reason(),
            caller: timer.caller,
            command: Shown::of_command(&timer.command),
        }))
    }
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

fn waiting(host: &HostState, admitted: &Admitted<'_>, query: &Query) -> Listing<WaitingCommand> {
    let mut first = First::new(query);
    let begun = host.waiting().map(|it| (it.slot, it.deadline, it.caller, it.command));
    let carried = admitted
        .carried
        .iter()
        .map(|it| (admitted.slot, it.deadline, it.caller, Visitor::split(it.caller, &it.bytes).1));
    begun.chain(carried).enumerate().for_each(|(index, waiting)| first.add(index, || waiting));
    first.listing(|(slot, deadline, caller, command)| WaitingCommand {
        slot,
        deadline_ms: deadline.map(|deadline| deadline.0),
        caller,
        command: Shown::of_command(command),
    })
}

/// The first items in the direction of a query. They may arrive in any order, as timers do.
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

    fn listing<T>(self, item: impl FnMut(V) -> T) -> Listing<T> {
        let mut items: Vec<T> = self.kept.into_values().map(item).collect();
        if self.direction == Direction::Backward {
            items.reverse();
        }
        Listing { total: self.total, items }
    }
}

#[cfg(test)]
mod tests;
