//! Timers: commands that start at an agreed time. They are in one of two places:
//!
//! - *Pages* count towards the size of the state, and have no limit of their own.
//! - The *list* takes those whose command is too long for a page. Each checkpoint encodes all of it, so it is
//!   bounded.
//!
//! A timer or spawned command that cannot run returns to the pages:
//!
//! ```text
//!   scheduled --due--> runs --a reply, also a refusal of its handler--> gone
//!       ^               |  \--a full stream or state--> waiting --room--> runs
//!       |               fault
//!       \---retry--- parked
//! ```
//!
//! A due timer whose verb is in quarantine is *paused* there, and runs when the quarantine ends.

mod change;
mod restraints;
mod summary;
mod sweep;
mod table;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_scheduler::Mutex;
use smr_state::hosting::{Journal, KeyedTimer, TimerChanges, TimerPages, lock_timer_names};
use smr_state::{Place, TIMER_COMMAND_BYTES_MAX, Timer};
use smr_wire::Timestamp;

pub use change::{TimerAction, TimerChange, TimerSelection, TimerStateKind};
pub use restraints::ParkedTimer;
pub(crate) use restraints::{Pauses, Restraints};
use summary::Hint;
pub use summary::{HeldTimer, TimerSummary};
use table::{HasRoom, Table, ready_at};
pub(crate) use table::{Listed, by_time, park};

/// Maximum bytes of the commands in the list, which takes those above [`TIMER_COMMAND_BYTES_MAX`].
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
    /// It may be outdated.
    hint: std::sync::Mutex<Hint>,
    /// It may be outdated, too.
    page_bytes: AtomicU64,
}

/// What the log has decided about the timers of a slot.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct TimerRules {
    /// Most timers that start. Each verb has an allowance within it.
    pub budget: u16,
    /// Whether the state exceeds its limit.
    pub is_state_full: bool,
    /// They begin in a slot with [`SlotWork::timers`](crate::SlotWork::timers), and may need further ones. No
    /// timer starts until they are complete.
    pub changes: Vec<TimerChange>,
}

impl Default for TimerRules {
    fn default() -> TimerRules {
        TimerRules { budget: TimerRules::UNLIMITED, is_state_full: false, changes: Vec::new() }
    }
}

impl TimerRules {
    /// The budget of a slot for which no client waits, as in a rehearsal or a test. Up to [`DUE_MAX`] timers
    /// start, whatever their verbs are.
    pub const UNLIMITED: u16 = u16::MAX;

    /// How far the agreed time has gone back since the last slot with tasks, if it has.
    pub(crate) fn set_back_ms(&self) -> Option<u64> {
        self.changes.iter().filter_map(TimerChange::set_back_ms).reduce(u64::saturating_add)
    }
}

/// A new timer without a name.
pub(crate) struct Unnamed {
    pub(crate) place: Place,
    pub(crate) timer: Timer,
}

/// The list has no room for a further timer.
pub(crate) struct ListFull;

impl Timers {
    pub(crate) fn new(is_atomic: bool) -> Timers {
        Timers { table: Mutex::default(), is_atomic, hint: std::sync::Mutex::default(), page_bytes: 0.into() }
    }

    /// The time of the earliest timer that can start, as a hint for proposers. It may be outdated, so
    /// execution must not use it.
    pub(crate) fn due(&self, pauses: &Pauses, has_room: HasRoom<'_>) -> Option<Timestamp> {
        let Hint { due, heads, swept, .. } = self.last_hint().clone();
        // The next batch of a change needs a slot at once.
        let due = swept.map(|_| Timestamp(0)).or(due);
        heads.iter().filter_map(|head| ready_at(head, pauses, has_room)).chain(due).min()
    }

    pub(crate) fn summary(&self) -> TimerSummary {
        self.last_hint().clone().summary()
    }

    /// Bytes of all pages. It takes no lock, so it depends on timing while commands run.
    pub(crate) fn page_bytes(&self) -> u64 {
        self.page_bytes.load(Ordering::Relaxed)
    }

    /// Adds the `unnamed` timers and applies the `changes`, or does nothing.
    pub(crate) async fn apply(&self, unnamed: Vec<Unnamed>, changes: &TimerChanges) -> Result<(), ListFull> {
        let is_paged = |new: &Unnamed| new.timer.command.len() <= TIMER_COMMAND_BYTES_MAX;
        let (paged, listed): (Vec<_>, Vec<_>) = unnamed.into_iter().partition(is_paged);
        let mut table = self.table.lock().await;
        let bytes = table.listed_bytes + listed.iter().map(|new| new.timer.command.len()).sum::<usize>();
        if bytes > TIMERS_BYTES_MAX {
            return Err(ListFull);
        }
        table.listed_bytes = bytes;
        for Unnamed { place, timer: Timer { due, caller, command, .. }, .. } in listed {
            table.listed_journal.note(&(due, &place, caller, &command));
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

    /// Applies the changes in `rules`, and removes the timers that start at `now`. The room of streams is
    /// equal on all replicas only under the lock of `commits`.
    pub(crate) async fn take_due(
        &self,
        now: Timestamp,
        rules: &TimerRules,
        restraints: Restraints<'_>,
        commits: Option<&Mutex<()>>,
        has_room: HasRoom<'_>,
    ) -> Vec<KeyedTimer> {
        let (mut table, mut _commits) = (self.table.lock().await, None);
        if self.is_atomic && (table.pages.has_names() || table.pages.held.has_waiting()) {
            // A transaction may have seen a timer, and cancel it at its commit. The commit needs this lock.
            drop(table);
            lock_timer_names().await;
            if let Some(commits) = commits {
                _commits = Some(commits.lock().await);
            }
            table = self.table.lock().await;
        }
        rules.changes.iter().for_each(|change| table.begin_change(change));
        let taken = if table.sweep(now) {
            table.take_due(now, rules.budget, restraints, has_room)
        } else {
            Vec::new()
        };
        self.hint(&table);
        taken
    }

    /// Keeps a timer that could not run at `place`.
    pub(crate) async fn hold(&self, keyed: KeyedTimer, place: &Place) {
        let mut table = self.table.lock().await;
        table.pages.hold(keyed, place);
        self.hint(&table);
    }

    fn last_hint(&self) -> MutexGuard<'_, Hint> {
        self.hint.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn hint(&self, table: &Table) {
        *self.last_hint() = table.hint();
        self.page_bytes.store(table.pages.page_bytes(), Ordering::Relaxed);
    }

    /// All timers, while no command runs.
    pub(crate) fn cut(&self) -> (Arc<Listed>, TimerPages) {
        self.table.at_rest(|table| (Arc::clone(&table.listed), table.pages.clone())).expect(AT_REST)
    }

    /// Replaces all journals, while no command runs.
    pub(crate) fn set_journals(&self, journal: Journal) {
        self.table.at_rest(|table| table.journals().for_each(|own| *own = journal)).expect(AT_REST);
    }

    pub(crate) fn journals(&self) -> Vec<Option<Digest>> {
        self.table.at_rest(|table| table.journals().map(|journal| journal.digest()).collect()).expect(AT_REST)
    }

    pub(crate) fn replace(&self, listed: Arc<Listed>, pages: TimerPages) {
        let listed_bytes = listed.values().map(|(_, command)| command.len()).sum();
        let new = Table { listed, listed_bytes, listed_journal: Journal::Off, pages };
        self.hint(&new);
        self.table.at_rest(|table| *table = new).expect(AT_REST);
    }
}

const AT_REST: &str = "nothing runs meanwhile";
