//! Delayed commands, which start at an agreed time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use smr_uds::Mutex;
use smr_wire::{ClientId, Timestamp};

use super::pending::PendingCommand;
use crate::application::{Place, Unavailable};

/// Maximum number of delayed commands.
pub const TIMERS_MAX: usize = 1 << 14;

/// Maximum bytes of all delayed commands.
pub const TIMERS_BYTES_MAX: usize = 32 << 20;

/// Maximum number of delayed commands that start in one slot. The others start in the next slot with timers.
pub const DUE_MAX: usize = 256;

/// The delayed commands. Only a deterministic lock allows changes, so all replicas apply them in the same
/// order.
#[derive(Debug)]
pub(super) struct Timers {
    table: Mutex<Table>,
    /// The time of the earliest one, or `u64::MAX`. It may be outdated.
    due: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    /// Shared with snapshots. The first write after a snapshot copies the table, but not the commands.
    timed: Arc<Timed>,
    bytes: usize,
}

/// The delayed commands with their clients, by time and position.
pub(super) type Timed = BTreeMap<(Timestamp, Place), (ClientId, Arc<[u8]>)>;

impl Timers {
    pub(super) fn new() -> Timers {
        Timers { table: Mutex::default(), due: AtomicU64::new(u64::MAX) }
    }

    /// The time of the earliest delayed command, as a hint for proposers. It may be outdated, so execution
    /// must not use it.
    pub(super) fn due(&self) -> Option<Timestamp> {
        let due = self.due.load(Ordering::Relaxed);
        (due != u64::MAX).then_some(Timestamp(due))
    }

    /// Adds all commands, each with its time, or none.
    pub(super) async fn add(&self, commands: Vec<(Timestamp, PendingCommand)>) -> Result<(), Unavailable> {
        let mut table = self.table.lock().await;
        let bytes = table.bytes + commands.iter().map(|(_, pending)| pending.command.len()).sum::<usize>();
        if table.timed.len() + commands.len() > TIMERS_MAX || bytes > TIMERS_BYTES_MAX {
            return Err(Unavailable::TooManyTimers);
        }
        table.bytes = bytes;
        for (due, PendingCommand { place, caller, command, .. }) in commands {
            Arc::make_mut(&mut table.timed).insert((due, place), (caller, command.into()));
        }
        self.hint(&table);
        Ok(())
    }

    /// Removes up to [`DUE_MAX`] commands that are due at `now`, sorted by time.
    pub(super) async fn take_due(&self, now: Timestamp) -> Vec<(ClientId, Vec<u8>)> {
        let mut table = self.table.lock().await;
        let due = |table: &Table| table.timed.first_key_value().is_some_and(|((due, _), _)| *due <= now);
        let mut taken = Vec::new();
        while taken.len() < DUE_MAX
            && due(&table)
            && let Some((_, (caller, command))) = Arc::make_mut(&mut table.timed).pop_first()
        {
            taken.push((caller, command.to_vec()));
        }
        table.bytes -= taken.iter().map(|(_, command)| command.len()).sum::<usize>();
        self.hint(&table);
        taken
    }

    fn hint(&self, table: &Table) {
        let due = table.timed.first_key_value().map_or(u64::MAX, |((due, _), _)| due.0);
        self.due.store(due, Ordering::Relaxed);
    }

    /// The delayed commands, while no command runs.
    pub(super) fn cut(&self) -> Arc<Timed> {
        self.table.at_rest(|table| Arc::clone(&table.timed)).expect("nothing runs meanwhile")
    }

    pub(super) fn replace(&self, timed: Timed) {
        let bytes = timed.values().map(|(_, command)| command.len()).sum();
        let new = Table { timed: Arc::new(timed), bytes };
        self.hint(&new);
        self.table.at_rest(|table| *table = new).expect("nothing runs meanwhile");
    }
}
