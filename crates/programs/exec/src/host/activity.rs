//! What a command does while it belongs to a block: how often it was polled, and what it wrote. Replicas
//! compare the results of commands, and the log can end a command that computes without end.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;

use smr_state::hosting::{Recording, Writes, hashed};
use smr_state::{Place, TimerState, Write};
use smr_wire::{Slot, Timestamp};

use super::meter::{CommandResult, Failed, Measured, Meter};
use super::pending::PendingCommand;
use super::room::Room;
use super::{CommandFault, CommandOutcome};
use crate::application::declared;

/// A command that a thread executes, and its last operation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Computing {
    /// The slot in whose block it runs.
    pub block: Slot,
    /// The command.
    pub place: Place,
    /// Number of operations on locks since it joined the block.
    pub operations: u64,
    /// The first word of the command, for people.
    pub word: String,
}

/// Most operations on locks of a command in one block. A loop around a lock ends there, on every replica
/// alike.
pub(super) const OPERATIONS_MAX: u64 = 1 << 22;

/// How long a command may run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum May {
    /// The log has ended it.
    NotBegin,
    /// Up to [`OPERATIONS_MAX`].
    LockOften,
    /// A read of a snapshot, which takes no lock.
    Unlimited,
}

/// The progress of a command in one block.
#[derive(Debug)]
pub(super) struct Activity {
    block: Slot,
    pending: Arc<PendingCommand>,
    polls: AtomicU64,
    is_polled: AtomicBool,
    /// The command is ended before it is polled more often.
    polls_max: u64,
    writes: Writes,
    /// Hash of its outcome, or of its wait.
    outcome: AtomicU64,
    /// By the clock of a [`Meter`].
    started_us: AtomicU64,
    repeats: AtomicU32,
    /// What becomes of a further command that could not run. Boxed, because few have one.
    obstacle: OnceLock<Box<TimerState>>,
    /// Why its handler has refused a further command.
    refusal: OnceLock<Box<str>>,
    /// `None` outside of a block.
    room: Option<Arc<Room>>,
    /// Whether it has needed no room, or has taken it.
    has_room: AtomicBool,
}

impl Activity {
    pub(super) fn new(
        block: Slot,
        pending: Arc<PendingCommand>,
        may: May,
        room: Option<Arc<Room>>,
    ) -> Arc<Activity> {
        Arc::new(Activity {
            block,
            pending,
            polls: AtomicU64::new(0),
            is_polled: AtomicBool::new(false),
            polls_max: match may {
                May::NotBegin => 0,
                May::LockOften => OPERATIONS_MAX,
                May::Unlimited => u64::MAX,
            },
            writes: Writes::default(),
            outcome: AtomicU64::new(0),
            started_us: AtomicU64::new(0),
            repeats: AtomicU32::new(0),
            obstacle: OnceLock::new(),
            refusal: OnceLock::new(),
            room,
            has_room: AtomicBool::new(false),
        })
    }

    pub(super) fn block(&self) -> Slot {
        self.block
    }

    pub(super) fn pending(&self) -> &PendingCommand {
        &self.pending
    }

    pub(super) fn place(&self) -> &Place {
        &self.pending.place
    }

    pub(super) fn room(&self) -> Option<&Room> {
        self.room.as_deref()
    }

    pub(super) fn has_room(&self) -> bool {
        self.has_room.load(Ordering::Relaxed)
    }

    pub(super) fn note_room(&self) {
        self.has_room.store(true, Ordering::Relaxed);
    }

    pub(super) fn note_refusal(&self, reason: String) {
        self.refusal.get_or_init(|| reason.into());
    }

    pub(super) fn writes(&self) -> &Writes {
        &self.writes
    }

    /// Polls the command, unless the log has ended it. Each operation on a lock is granted between two polls,
    /// so all replicas count the same polls.
    fn poll<T: Default>(&self, poll: impl FnOnce() -> Poll<T>) -> Poll<T> {
        if self.polls.fetch_add(1, Ordering::Relaxed) >= self.polls_max {
            return Poll::Ready(T::default());
        }
        self.is_polled.store(true, Ordering::Relaxed);
        let _recording = self.writes.record();
        let _polled = Polled(&self.is_polled);
        poll()
    }

    /// Its operations so far, if a thread executes it now.
    pub(super) fn operations_while_polled(&self) -> Option<u64> {
        self.is_polled.load(Ordering::Relaxed).then(|| self.polls.load(Ordering::Relaxed).saturating_sub(1))
    }

    pub(super) fn computing(&self, operations: u64) -> Computing {
        Computing { block: self.block, place: self.place().clone(), operations, word: self.word().to_owned() }
    }

    /// The fault that the log or differing entries have caused.
    pub(super) fn fault(&self) -> Option<CommandFault> {
        if self.polls.load(Ordering::Relaxed) > self.polls_max {
            return Some(CommandFault::Endless);
        }
        self.writes.met_differing().then_some(CommandFault::ReadsDiffering)
    }

    /// The outcome that the host reports for the one with which the command has ended.
    #[inline]
    pub(super) fn conclude(&self, mut outcome: CommandOutcome) -> CommandOutcome {
        if let Some(fault) = self.fault() {
            return CommandOutcome::Fault(fault);
        }
        if let CommandOutcome::Answer(reply) = &mut outcome
            && declared::looks_raised(reply)
            && !self.writes.has_raised()
        {
            declared::escape(reply);
        }
        outcome
    }

    pub(super) fn obstacle(&self) -> Option<&TimerState> {
        self.obstacle.get().map(|state| &**state)
    }

    pub(super) fn note_obstacle(&self, state: TimerState) {
        self.obstacle.get_or_init(|| Box::new(state));
    }

    pub(super) fn note_outcome(&self, outcome: &CommandOutcome) {
        let hash = match outcome {
            CommandOutcome::Answer(reply) => hashed(1, reply),
            CommandOutcome::Fault(fault) => hashed(2, fault.to_string().as_bytes()),
        };
        self.outcome.store(hash, Ordering::Relaxed);
    }

    /// An atomic command waits at `key`. A further command gets a fault instead.
    pub(super) fn note_wait(&self, key: &[u8], until: Option<Timestamp>) {
        if self.place().path.is_empty() {
            let until = until.map_or(u64::MAX, |until| until.0);
            self.outcome.store(hashed(hashed(3, key), &until.to_le_bytes()), Ordering::Relaxed);
        }
    }

    pub(super) fn note_start(&self, meter: &dyn Meter) {
        self.started_us.store(meter.now_us(), Ordering::Relaxed);
    }

    /// The command was undone, and runs again.
    pub(super) fn note_repeat(&self) {
        self.repeats.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn report(&self, meter: &dyn Meter, outcome: &CommandOutcome) {
        let took_us = meter.now_us().saturating_sub(self.started_us.load(Ordering::Relaxed));
        meter.ended(Measured {
            word: self.word(),
            outcome,
            repeats: self.repeats.load(Ordering::Relaxed),
            took_us,
        });
    }

    pub(super) fn report_failure(&self, meter: &dyn Meter) {
        if let Some(traceback) = self.writes.failure() {
            meter.failed(Failed { word: self.word(), slot: self.block, traceback });
        }
        if let Some(reason) = self.refusal.get() {
            meter.refused(Failed { word: self.word(), slot: self.block, traceback: reason });
        }
    }

    /// A hash of the outcome and the writes.
    pub(super) fn hash(&self) -> u64 {
        self.with_writes(self.reply_hash())
    }

    /// A hash of the place, and the outcome or the wait.
    pub(super) fn reply_hash(&self) -> u64 {
        self.with_place(self.outcome.load(Ordering::Relaxed))
    }

    /// Adds the place and all effects to `hash`. A further command is itself an effect.
    pub(super) fn with_changes(&self, hash: u64) -> u64 {
        let mut hash = hashed(self.with_place(hash), &self.writes.timers_hash().to_le_bytes());
        if !self.place().path.is_empty() {
            hash = hashed(hashed(hash, &self.pending.command), &smr_wire::encode(&self.obstacle()));
        }
        self.with_writes(hash)
    }

    fn with_place(&self, hash: u64) -> u64 {
        let Place { slot, position, path, .. } = self.place();
        let hash = hashed(hashed(hash, &slot.0.to_le_bytes()), &position.to_le_bytes());
        path.iter().fold(hash, |hash, part| hashed(hash, &part.to_le_bytes()))
    }

    fn with_writes(&self, hash: u64) -> u64 {
        self.writes.all().iter().fold(hash, |hash, Write { table, key, value }| {
            let hash = hashed(hashed(hash, table.as_bytes()), key);
            value.as_ref().map_or(hash, |value| hashed(hash, value))
        })
    }

    pub(super) fn result(&self) -> CommandResult {
        let writes = self.writes.all().clone();
        CommandResult { place: self.place().clone(), word: self.word().to_owned(), writes }
    }

    /// The first word, if the command is text. The rest may be confidential.
    pub(super) fn word(&self) -> &str {
        let command = &self.pending.command;
        first_word(command).or_else(|| first_word(command.strip_prefix(declared::MARK)?)).unwrap_or_default()
    }
}

#[inline]
fn first_word(command: &[u8]) -> Option<&str> {
    let command = &command[..command.len().min(WORD_BYTES_MAX + 1)];
    let end = command.iter().position(u8::is_ascii_whitespace).unwrap_or(command.len());
    let word = &command[..end];
    let is_plain = word.len() <= WORD_BYTES_MAX && word.iter().all(u8::is_ascii_graphic);
    if is_plain { str::from_utf8(word).ok() } else { None }
}

/// Executes `command`, and notes its polls and writes in `activity`.
pub(super) async fn watched<T: Default>(activity: &Activity, command: impl Future<Output = T>) -> T {
    // Destructors of the command may write too. These values are dropped after and before it.
    let _ends = Recording;
    let mut command = pin!(command);
    let _begins = RecordsDestructors(&activity.writes);
    poll_fn(|cx| activity.poll(|| command.as_mut().poll(cx))).await
}

struct RecordsDestructors<'a>(&'a Writes);

impl Drop for RecordsDestructors<'_> {
    fn drop(&mut self) {
        std::mem::forget(self.0.record());
    }
}

/// Maximum length of a word.
const WORD_BYTES_MAX: usize = 24;

struct Polled<'a>(&'a AtomicBool);

impl Drop for Polled<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}
