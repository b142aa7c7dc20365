//! Runs migrations, while the execution queue pauses for a restore or a reversal.
//!
//! ```text
//!   restore of a state that lacks migrations --batches--> dormant: the containers are migrated,
//!                     |                                     but checkpoints still have the stored state
//!                     a failure fails the restore           | first slot of the release, or with a command
//!   reversal: the reverses, and then the same again         the migrations have taken effect
//! ```
//!
//! So a migration fails before the log names its program, and the earlier one can continue with the unchanged
//! state. The result depends only on the stored state and the program: all replicas get the same one,
//! whichever checkpoint they restore. A batch is no command, so no replica reports it as endless. A
//! host that gives a batch up by itself cannot know the result of the others, so it has no state afterwards.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, MutexGuard, PoisonError};

use smr_scheduler::{Access, Resume, TaskEnd};
use smr_state::hosting::{Migrator, Stored, Transaction};
use smr_state::{Batch, Chunk, Converted, Converter, MigrationReport, RestoreError, State, Unconverted};
use smr_wire::{Slot, Timestamp};

use super::pending::PendingCommand;
use super::{CheckpointFailure, HostEvent, Inner, ROOM};
use crate::application::Application;

/// How far the migrations of a host have come.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MigrationProgress {
    /// Number of batches that were converted so far.
    pub batches: u64,
    /// Number of their rows.
    pub rows: u64,
    /// What the migrations of the last restore or reversal have done.
    pub reports: Vec<MigrationReport>,
    /// Why a migration of the last restore or reversal failed.
    pub failure: Option<String>,
    /// Whether this host has given up a batch of it.
    has_given_up: bool,
}

impl MigrationProgress {
    /// A restore or a reversal begins.
    pub(super) fn begin(&mut self) {
        (self.failure, self.has_given_up) = (None, false);
        self.reports.clear();
    }
}

/// The state that checkpoints have until its migrations take effect.
#[derive(Debug)]
pub(super) struct Dormant {
    pub(super) stored: Stored,
    /// The chunks that it was restored from. A replica restores them again when the log names its program.
    chunks: Option<Vec<Chunk>>,
}

/// The end of a pause with migrations.
#[derive(Debug)]
pub(super) struct Migrated {
    pub(super) restores: u64,
    pub(super) event: Option<HostEvent>,
    pub(super) waiting: Vec<Arc<PendingCommand>>,
    pub(super) dormant: Option<Dormant>,
}

/// A restore whose application has not got its chunks yet.
pub(super) struct Restoring {
    pub(super) slot: Slot,
    pub(super) restores: u64,
    pub(super) chunks: Vec<Chunk>,
    pub(super) waiting: Vec<Arc<PendingCommand>>,
}

/// Continues once the scheduler is suspended again.
type Then<A, T> = Box<dyn FnOnce(&Arc<Inner<A>>, Result<T, String>) + Send>;

impl<A: Application> Inner<A> {
    /// Restores a state that lacks migrations. `before` is the dormant state that the containers have now.
    pub(super) fn restore_and_migrate(self: &Arc<Self>, restoring: Restoring, before: Option<Dormant>) {
        let Restoring { slot, restores, chunks, waiting } = restoring;
        let restored = move |host: &Arc<Self>, dormant: Result<Dormant, RestoreError>| {
            let result = dormant.as_ref().map(drop).map_err(Clone::clone);
            let event = Some(HostEvent::Restored { slot, result });
            host.end_migrations(Migrated { restores, event, waiting, dormant: dormant.ok() });
        };
        if let Some(same) = before.filter(|before| before.chunks.as_ref() == Some(&chunks)) {
            return restored(self, Ok(same));
        }
        let stored = match Stored::read(&chunks) {
            Ok(stored) => stored,
            Err(error) => return restored(self, Err(error)),
        };
        let dormant = Dormant { stored: stored.clone(), chunks: Some(chunks) };
        let then = move |host: &Arc<Self>, result: Result<(), String>| {
            restored(host, result.map(|()| dormant).map_err(RestoreError::new));
        };
        self.adopt(stored, restores, Box::new(then));
    }

    /// Reverses the migration `first` and the later ones, for the checkpoint after `slot`. The program may
    /// have to continue nevertheless, so they run again. If any of that fails on all replicas, the state
    /// stays as it is.
    pub(super) fn reverse(self: &Arc<Self>, slot: Slot, first: &str, restores: u64, before: Option<Dormant>) {
        self.progress().begin();
        let end = move |host: &Arc<Self>, event, dormant| {
            host.end_migrations(Migrated { restores, event, waiting: Vec::new(), dormant });
        };
        let Some(state) = self.application.state() else { return end(self, None, None) };
        let stored = before.as_ref().map_or_else(|| state.stored(), |before| before.stored.clone());
        let migrator = Migrator::back(state, stored.clone(), self.time(), first);
        let stay = move |host: &Arc<Self>| {
            let lost = HostEvent::CheckpointFailed { slot, why: CheckpointFailure::Panicked };
            if host.progress().has_given_up {
                return end(host, Some(lost), None);
            }
            let then = move |host: &Arc<Self>, result: Result<(), String>| match result {
                Ok(()) => end(host, None, before),
                Err(_) => end(host, Some(lost), None),
            };
            host.adopt(stored, restores, Box::new(then));
        };
        let then = move |host: &Arc<Self>, reversed: Result<Stored, String>| {
            let Ok(stored) = reversed else { return stay(host) };
            let dormant = Dormant { stored: stored.clone(), chunks: None };
            let then = move |host: &Arc<Self>, result: Result<(), String>| match result {
                Ok(()) => end(host, None, Some(dormant)),
                Err(_) => stay(host),
            };
            host.adopt(stored, restores, Box::new(then));
        };
        self.migrate(migrator, restores, Box::new(then));
    }

    pub(super) fn progress(&self) -> MutexGuard<'_, MigrationProgress> {
        self.migrations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives the containers the entries of `stored`, after the migrations that it lacks.
    fn adopt(self: &Arc<Self>, stored: Stored, restores: u64, then: Then<A, ()>) {
        let take = move |host: &Arc<Self>, migrated: Result<Stored, String>| {
            let take = |stored| {
                let stored = host.state().with_indexes(stored)?;
                let restored =
                    host.state().restore_migrated(stored).and_then(|()| host.application.restored());
                restored.map_err(|error| format!("after its migrations, {}", error.reason()))
            };
            let result = migrated.and_then(|stored| unless_panicking(|| take(stored)));
            host.note_failure(&result);
            then(host, result);
        };
        self.migrate(Migrator::forward(self.state(), stored, self.time()), restores, Box::new(take));
    }

    fn migrate(self: &Arc<Self>, migrator: Result<Migrator, String>, restores: u64, then: Then<A, Stored>) {
        self.scheduler.resume(Resume::Recall).expect("the queue has suspended it");
        self.next_batch(migrator, restores, then);
    }

    /// Admits a task for the next batch, whose end calls this again.
    fn next_batch(
        self: &Arc<Self>,
        migrator: Result<Migrator, String>,
        restores: u64,
        then: Then<A, Stored>,
    ) {
        let next = migrator.and_then(|mut migrator| {
            if !self.queue().is_last_restore(restores) {
                return Err("a later restore replaces the state".to_owned());
            }
            Ok((unless_panicking(|| migrator.next(self.state()))?, migrator))
        });
        let ((converter, batch), migrator) = match next {
            Ok((Some(work), migrator)) => (work, migrator),
            Ok((None, migrator)) => {
                let (stored, reports) = migrator.finish();
                self.progress().reports.extend(reports);
                return self.suspend(Ok(stored), then);
            }
            Err(why) => return self.suspend(Err(why), then),
        };
        let host = Arc::downgrade(self);
        let rows = batch.entries.len() as u64;
        let ended = move |converted: Converted| {
            let Some(host) = host.upgrade() else { return };
            host.progress().batches += 1;
            host.progress().rows += rows;
            host.progress().has_given_up |= converted.as_ref().is_err_and(|failure| failure.is_local);
            let stored = unless_panicking(|| migrator.store(host.state(), converted));
            host.next_batch(stored.map(|()| migrator), restores, then);
        };
        self.admit_batch(converter, batch, ended);
    }

    /// Admits the task of a batch past the execution queue, while that has no command.
    pub(super) fn admit_batch(
        &self,
        converter: Converter,
        batch: Batch,
        then: impl FnOnce(Converted) + Send + 'static,
    ) {
        let is_atomic = self.atomic.is_some();
        let ended = move |end| match end {
            TaskEnd::Done(converted) => then(converted),
            TaskEnd::Fault(fault) => then(Err(Unconverted::new(None, fault.to_string()))),
        };
        self.queue().skip_ticket();
        let make = move || convert(Arc::clone(&converter), batch.clone(), is_atomic);
        // A restore continues only with this lock. Otherwise the marker could land among later commands.
        let _admitting = self.progress();
        self.scheduler.admit_restartable(make, ended).expect(ROOM);
        self.scheduler.fill().expect(ROOM);
    }

    fn suspend(self: &Arc<Self>, result: Result<Stored, String>, then: Then<A, Stored>) {
        let host = Arc::downgrade(self);
        let reached = move |_| {
            if let Some(host) = host.upgrade() {
                host.note_failure(&result);
                host.state().clear();
                then(&host, result);
            }
        };
        self.scheduler.suspend(reached).expect(ROOM);
    }

    /// Keeps the first failure, which later ones only follow from.
    fn note_failure<T>(&self, result: &Result<T, String>) {
        if let Err(why) = result {
            self.progress().failure.get_or_insert_with(|| why.clone());
        }
    }

    fn end_migrations(self: &Arc<Self>, migrated: Migrated) {
        self.queue().migrated(migrated);
        self.pump();
    }

    fn time(&self) -> Timestamp {
        self.queue().time
    }

    fn state(&self) -> &State {
        self.application.state().expect("only containers have migrations")
    }
}

/// The task of a batch.
async fn convert(converter: Converter, batch: Batch, is_atomic: bool) -> Converted {
    // A wait with another lock held is a fault. Otherwise the task would wait for ever.
    let lock = smr_scheduler::Mutex::new(());
    let _held = lock.lock().await;
    if !is_atomic {
        return converter(batch).await;
    }
    let attempt = Transaction::attempt(Access::Write, Timestamp(0), None, converter(batch)).await;
    let waits = |_| Unconverted::new(None, "it waited on a condition".to_owned());
    let (converted, mut effects) = attempt.map_err(waits)?;
    if effects.has_queried {
        return Err(Unconverted::new(None, "a migration can use no index; scan the table".to_owned()));
    }
    if !effects.events.is_empty() {
        return Err(Unconverted::new(None, "a migration can append no event".to_owned()));
    }
    effects.store(&mut Vec::new());
    converted
}

pub(super) fn unless_panicking<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err("the application panicked at it".to_owned()))
}
