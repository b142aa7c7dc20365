//! The trial before a release, on hosts that have only a copy of the state. A service, `smrcloud try` and the
//! test kit take the same steps:
//!
//! ```text
//!   first_to_reverse (next program) --> reverse (current program) --> check_reversed (next program)
//!                  \---none---------------------------------------------> migrate, examine (next program)
//! ```
//!
//! A second process [migrates](Rehearsal::migrate) too, and the results are [compared](compare).
//! Each error is a reason for the operator.

pub mod driver;

use smr_crypto::Digest;
use smr_state::{Chunk, MigrationReport, Section};
use smr_wire::{Slot, Timestamp};

pub use super::report::{Report, StrandedTimers, UnknownField, not_taken};
use super::{
    AnyHost, CommandFault, CommandOutcome, HostEvent, HostState, SlotResult, SlotRules, SlotWork, Strategy,
};

/// A host whose commands run.
pub trait Driven {
    /// The host itself.
    fn host(&self) -> &dyn AnyHost;

    /// Waits for its next event. `None` if its commands wait for a later slot.
    ///
    /// # Errors
    /// The host will report nothing more.
    fn event(&mut self) -> Result<Option<HostEvent>, String>;

    /// The program has read this many further rows, timers or events.
    fn on_read(&self, count: u64) {
        let _ = count;
    }
}

/// The steps of a release on a copy of the state, with the circumstances of its next slot.
#[derive(Clone, Debug)]
pub struct Rehearsal {
    /// The last slot that it includes.
    pub slot: Slot,
    /// The chunks of a host and its application.
    pub chunks: Vec<Chunk>,
    /// Delayed commands start if they are due at this time.
    pub time: Timestamp,
    /// As [`SlotWork::seed`].
    pub seed: Digest,
}

impl Rehearsal {
    /// All steps in one process. Returns the chunks with which the next program begins. Both hosts need a
    /// restore afterwards.
    ///
    /// # Errors
    /// The release is refused.
    pub fn whole(mut self, current: &mut dyn Driven, next: &mut dyn Driven) -> Result<Vec<Chunk>, String> {
        if let Some(first) = first_to_reverse(next.host(), &self.chunks)? {
            let reversed = self.reverse(current, &first)?;
            check_reversed(next.host(), &self.chunks, &reversed)?;
            self.chunks = reversed;
        }
        self.migrate(next)?;
        self.examine(next)?.check()?;
        Ok(self.chunks)
    }

    /// Whether the program converts rows when it migrates the copy, or `reverses` a migration.
    pub fn converts(&self, host: &dyn AnyHost, reverses: Option<&str>) -> bool {
        host.observe()
            .containers()
            .is_some_and(|state| state.converts(of_application(&self.chunks), reverses))
    }

    /// Whether the state has an agreed time for its migrations.
    #[must_use]
    pub fn has_time(&self) -> bool {
        HostState::read(&self.chunks).is_ok_and(|(state, _)| state.time().is_some())
    }

    /// Restores the copy, and runs the migrations that it lacks.
    ///
    /// # Errors
    /// The program cannot start with this state.
    pub fn migrate(&self, driven: &mut dyn Driven) -> Result<(), String> {
        driven.host().restore(self.slot, self.chunks.clone());
        loop {
            if let Some(HostEvent::Restored { slot, result }) = driven.event()? {
                let unreadable = |why| format!("it cannot read the state after slot {slot}: {why}");
                return result.map_err(|why| {
                    driven.host().observe().migration_progress().failure.unwrap_or(unreadable(why))
                });
            }
        }
    }

    /// The state without the migration `first` and the later ones.
    ///
    /// # Errors
    /// One of them has no reverse, or fails.
    pub fn reverse(&self, current: &mut dyn Driven, first: &str) -> Result<Vec<Chunk>, String> {
        self.migrate(current)?;
        let (slot, rules) =
            (self.slot.next(), SlotRules { reverses: Some(first.into()), ..SlotRules::default() });
        current.host().execute(SlotWork { rules, ..self.work(slot) }).map_err(|error| error.to_string())?;
        current.host().checkpoint(slot, Strategy::Rolling).map_err(|error| error.to_string())?;
        loop {
            match current.event()? {
                Some(HostEvent::Checkpointed { state, .. }) => {
                    current.host().observe().migration_progress().failure.map_or(Ok(()), Err)?;
                    return Ok(Section::flat(&state.sections().map_err(|error| error.to_string())?));
                }
                None | Some(HostEvent::Executed(_)) => {}
                Some(other) => {
                    let failure = current.host().observe().migration_progress().failure;
                    return Err(failure.unwrap_or_else(|| format!("the application reported {other:?}")));
                }
            }
        }
    }

    /// After [`Rehearsal::migrate`], the program [reads all data](super::swap::Swappable::read_all), and runs
    /// the waiting and due commands. The caller has to [check](Report::check) the report.
    ///
    /// # Errors
    /// The program cannot continue with this state.
    pub fn examine(&self, next: &mut dyn Driven) -> Result<Report, String> {
        let migrated = Report { migrations: migrations(next.host()), ..Report::default() };
        let read = next.host().swap().read_all(&self.chunks, &|count| next.on_read(count));
        // A misspelt conversion is the likely cause of a row that was not converted.
        let read = read.map_err(|why| match migrated.check_collections() {
            Ok(()) => why,
            Err(cause) => format!("{cause}. Besides, {why}"),
        })?;
        let indexes = next.host().observe().containers().map_or(Ok(Vec::new()), |state| {
            state.examine_indexes(of_application(&self.chunks), &|| next.on_read(0))
        })?;
        self.run_pending(next)?;
        Ok(Report { migrations: migrated.migrations, indexes, ..read })
    }

    fn work(&self, slot: Slot) -> SlotWork {
        let (time, seed, rules) = (self.time, self.seed, SlotRules::default());
        SlotWork { slot, time, seed, commands: Vec::new(), timers: false, fill: true, rules }
    }

    fn run_pending(&self, next: &mut dyn Driven) -> Result<(), String> {
        let mut work = SlotWork { timers: true, ..self.work(self.slot.next()) };
        loop {
            let slot = work.slot;
            next.host().execute(work).map_err(|error| error.to_string())?;
            match next.event()? {
                Some(HostEvent::Executed(SlotResult { late, .. })) => {
                    return late.into_iter().try_for_each(|late| match late.outcome {
                        CommandOutcome::Fault(CommandFault::Task(fault)) => Err(format!(
                            "it fails at the command that waits since slot {}: {fault}",
                            late.slot
                        )),
                        _ => Ok(()),
                    });
                }
                Some(other) => return Err(format!("the application reported {other:?}")),
                None => work = self.work(slot.next()),
            }
        }
    }
}

/// What the last [`Rehearsal::migrate`] or [`Rehearsal::reverse`] on this host has done.
pub fn migrations(host: &dyn AnyHost) -> Vec<MigrationReport> {
    let reports = host.observe().migration_progress().reports;
    // After a reversal, the host has run the migrations again.
    reports.chunk_by(|one, next| one.reversed == next.reversed).next().unwrap_or_default().to_vec()
}

/// Compares the [`migrations`] of two processes.
///
/// # Errors
/// Replicas would get different states.
pub fn compare(one: &[MigrationReport], other: &[MigrationReport]) -> Result<(), String> {
    match one.iter().zip(other).find(|(one, other)| one != other) {
        Some((report, _)) => Err(format!(
            "{} gives different results for `{}` in two processes, so the replicas would differ; it must not \
             depend on a local clock, random source, order of hashes or file",
            report.subject(),
            report.collection
        )),
        None if one.len() != other.len() => Err("two processes declare different migrations".to_owned()),
        None => Ok(()),
    }
}

/// The oldest migration that the current program has to reverse, if `next` is an earlier version.
///
/// # Errors
/// The migrations of `next` contradict those that the state has recorded.
pub fn first_to_reverse(next: &dyn AnyHost, chunks: &[Chunk]) -> Result<Option<String>, String> {
    next.observe().containers().map_or(Ok(None), |state| state.first_to_reverse(of_application(chunks)))
}

/// Checks that `next` is the earlier version that it seems to be.
///
/// # Errors
/// It would lose sight of its entries by the reversal.
pub fn check_reversed(next: &dyn AnyHost, current: &[Chunk], reversed: &[Chunk]) -> Result<(), String> {
    let (current, reversed) = (of_application(current), of_application(reversed));
    match next.observe().containers().and_then(|state| state.renamed_away(current, reversed)) {
        None => Ok(()),
        Some(container) => Err(format!(
            "it uses `{container}`, but lacks the migration that gave the container this name; keep all \
             migrations that have run"
        )),
    }
}

/// Empty if the chunks are no state of a host. The restore reports that.
fn of_application(chunks: &[Chunk]) -> &[Chunk] {
    HostState::read(chunks).map(|(_, application)| application).unwrap_or_default()
}
