//! Timers: commands that start at an agreed time. They are in one of two places:
//!
//! - *Pages* count towards the size of the state, and have no limit of their own.
//! - The *list* has the timers of slots before release 0.3.0, and those whose command is too long for a page.
//!   Each checkpoint encodes all of it, so it is bounded. An upgrade moves no timer: the list empties as
//!   they start.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use smr_uds::Mutex;
use smr_wire::{ClientId, Timestamp};

use crate::place::Place;
use crate::state::{TIMER_COMMAND_BYTES_MAX, Timer, TimerChanges, TimerPages, lock_timer_names};

/// Maximum number of timers that slots before release 0.3.0 have set.
pub const TIMERS_MAX: usize = 1 << 14;

/// Maximum bytes of their commands, together with the commands above [`TIMER_COMMAND_BYTES_MAX`].
pub const TIMERS_BYTES_MAX: usize = 32 << 20;

/// Maximum number of timers that start in one slot. The others start in the next slot with timers.
pub const DUE_MAX: usize = 256;

/// Maximum bytes of the name of a timer.
pub const TIMER_NAME_BYTES_MAX: usize = 1 << 10;

/// The timers of a host. Only a deterministic lock allows changes, so all replicas apply them in the same
/// order.
#[derive(Debug)]
pub(crate) struct Timers {
    table: Mutex<Table>,
    /// Whether transactions lock the names of timers.
    is_atomic: bool,
    /// The time of the earliest one, or `u64::MAX`. It may be outdated.
    due: AtomicU64,
    /// It may be outdated, too.
    page_bytes: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    /// Shared with snapshots. The first write after a snapshot copies the list, but not the commands.
    listed: Arc<Listed>,
    listed_bytes: usize,
    pages: TimerPages,
}

/// The timers of the list with their clients, by time and position.
pub(crate) type Listed = BTreeMap<(Timestamp, Place), (ClientId, Arc<[u8]>)>;

/// A new timer without a name.
pub(crate) struct Unnamed {
    pub(crate) place: Place,
    pub(crate) timer: Timer,
    /// Whether its slot has the rules of release 0.3.0.
    pub(crate) may_be_paged: bool,
}

/// The list has no room for a further timer.
pub(crate) struct ListFull;

impl Timers {
    pub(crate) fn new(is_atomic: bool) -> Timers {
        Timers { table: Mutex::default(), is_atomic, due: u64::MAX.into(), page_bytes: 0.into() }
    }

    /// The time of the earliest timer, as a hint for proposers. It may be outdated, so execution must not
    /// use it.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let due = self.due.load(Ordering::Relaxed);
        (due != u64::MAX).then_some(Timestamp(due))
    }

    /// Bytes of all pages. It takes no lock, so it depends on timing while commands run.
    pub(crate) fn page_bytes(&self) -> u64 {
        self.page_bytes.load(Ordering::Relaxed)
    }

    /// Adds the `unnamed` timers and applies the `changes`, or does nothing.
    pub(crate) async fn apply(&self, unnamed: Vec<Unnamed>, changes: &TimerChanges) -> Result<(), ListFull> {
        let is_paged = |new: &Unnamed| new.may_be_paged && new.timer.command.len() <= TIMER_COMMAND_BYTES_MAX;
        let (paged, listed): (Vec<_>, Vec<_>) = unnamed.into_iter().partition(is_paged);
        let mut table = self.table.lock().await;
        let bytes = table.listed_bytes + listed.iter().map(|new| new.timer.command.len()).sum::<usize>();
        if table.listed.len() + listed.len() > TIMERS_MAX || bytes > TIMERS_BYTES_MAX {
            return Err(ListFull);
        }
        table.listed_bytes = bytes;
        for Unnamed { place, timer: Timer { due, caller, command, .. }, .. } in listed {
            Arc::make_mut(&mut table.listed).insert((due, place), (caller, command.into()));
        }
        paged.iter().for_each(|new| table.pages.add(&new.place, &new.timer));
        changes.iter().for_each(|(name, timer)| table.pages.change(name, timer.as_ref()));
        self.hint(&table);
        Ok(())
    }

    /// Sets, replaces or cancels the timer of `name`. Returns whether there was one.
    pub(crate) async fn change(&self, name: &str, timer: Option<&Timer>) -> bool {
        let mut table = self.table.lock().await;
        let was_there = table.pages.contains(name);
        table.pages.change(name, timer);
        self.hint(&table);
        was_there
    }

    /// The pages at this moment. Later changes copy what they share with the result.
    pub(crate) async fn pages(&self) -> TimerPages {
        self.table.lock().await.pages.clone()
    }

    /// Removes up to [`DUE_MAX`] commands that are due at `now`, sorted by time.
    pub(crate) async fn take_due(&self, now: Timestamp) -> Vec<(ClientId, Vec<u8>)> {
        let mut table = self.table.lock().await;
        if self.is_atomic && table.pages.has_names() {
            // A transaction may have seen a timer, and cancel it at its commit. The commit needs this lock.
            drop(table);
            lock_timer_names().await;
            table = self.table.lock().await;
        }
        let mut taken = Vec::new();
        while taken.len() < DUE_MAX && table.first_due().is_some_and(|due| due <= now) {
            taken.extend(table.pop_first());
        }
        self.hint(&table);
        taken
    }

    fn hint(&self, table: &Table) {
        self.due.store(table.first_due().map_or(u64::MAX, |due| due.0), Ordering::Relaxed);
        self.page_bytes.store(table.pages.page_bytes(), Ordering::Relaxed);
    }

    /// All timers, while no command runs.
    pub(crate) fn cut(&self) -> (Arc<Listed>, TimerPages) {
        self.table.at_rest(|table| (Arc::clone(&table.listed), table.pages.clone())).expect(AT_REST)
    }

    pub(crate) fn replace(&self, listed: Arc<Listed>, pages: TimerPages) {
        let listed_bytes = listed.values().map(|(_, command)| command.len()).sum();
        let new = Table { listed, listed_bytes, pages };
        self.hint(&new);
        self.table.at_rest(|table| *table = new).expect(AT_REST);
    }
}

const AT_REST: &str = "nothing runs meanwhile";

impl Table {
    fn first_listed(&self) -> Option<Timestamp> {
        self.listed.first_key_value().map(|((due, _), _)| *due)
    }

    fn first_due(&self) -> Option<Timestamp> {
        self.first_listed().into_iter().chain(self.pages.first_due()).min()
    }

    fn pop_first(&mut self) -> Option<(ClientId, Vec<u8>)> {
        if self.first_listed() != self.first_due() {
            return self.pages.pop_first().map(|timer| (timer.caller, timer.command));
        }
        let (_, (caller, command)) = Arc::make_mut(&mut self.listed).pop_first()?;
        self.listed_bytes -= command.len();
        Some((caller, command.to_vec()))
    }
}
