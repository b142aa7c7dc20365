//! Runs an application. Decided commands enter the deterministic scheduler in slot order and run
//! concurrently, without a barrier between slots. Outcomes are reported slot by slot.

mod activity;
mod atomic;
mod kept;
mod meter;
mod migrations;
mod pending;
mod queue;
mod recent;
pub mod release;
mod rulings;
pub mod timers;
mod times;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_uds::{Resume, Scheduler, Sink, TaskEnd, WokenBy};
use smr_wire::{ClientId, Slot, Timestamp};

pub use crate::application::JsonNumbers;
use crate::application::{
    Application, Asked, Committed, Context, Place, RestoreError, Surroundings, Unavailable, declared,
};
use crate::state::{Chunk, Damaged, State, Stored, Taken};
use crate::timers::Timers;
use activity::{Activity, watched};
pub use activity::{CommandResult, Computing};
use atomic::Atomic;
pub use kept::{HostState, Waiting, without_waiting};
pub use meter::{Failed, Measured, Meter};
pub use migrations::MigrationProgress;
use migrations::{Migrated, Restoring};
use pending::PendingCommand;
use queue::{Act, ExecutionQueue, Ticket};
pub use rulings::{Correction, Rulings, SlotRules};
pub use times::Deadlines;

/// The reason why an application with its own snapshot cannot be atomic.
pub const ATOMIC_NEEDS_STATE: &str = "an atomic application must keep its state in containers, and may not have \
                                      `snapshot` and `restore`: the host cannot undo changes to other memory";

/// An application with its execution queue. No call blocks; the sink receives the results.
///
/// The host has no threads. Commands run where [`AnyHost::scheduler`] is polled: on [`smr_uds::Workers`] in
/// production, on [`smr_uds::Seeded`] in a simulation. A simulation runs the scheduler after each operation
/// until no task is ready, and then all possible events have been reported.
pub struct Host<A>(Arc<Inner<A>>);

impl<A: Application> Host<A> {
    /// A host before slot 1, with the initial state of `application`. `sink` receives the events in order,
    /// one at a time, on the thread that caused them. It must not block, but it may call the host.
    ///
    /// # Errors
    /// If a setting is out of range.
    ///
    /// # Panics
    /// If the application is atomic, but has its own snapshot.
    pub fn new(application: A, config: HostConfig, sink: EventSink) -> Result<Host<A>, BadHostConfig> {
        let scheduler = Scheduler::new(config.validate()?)?;
        // Undone commands count as running, and the next round still has to fill.
        let (commands_max, least) = (config.commands_max, config.scheduler.tasks_max);
        if application.atomic() && commands_max < least {
            return Err(BadHostConfig::Commands { commands_max, least });
        }
        let queue = Mutex::new(ExecutionQueue::new(&config));
        let timers = Arc::new(Timers::new(application.atomic()));
        let application = Arc::new(application);
        let atomic = application.atomic().then(|| {
            application.state().expect(ATOMIC_NEEDS_STATE).make_atomic();
            Arc::new(Atomic::new(Arc::clone(&timers), config.reply_bytes_max))
        });
        let snapshot_bytes = AtomicU64::new(0);
        Ok(Host(Arc::new(Inner {
            application,
            atomic,
            scheduler,
            config,
            timers,
            queue,
            sink,
            snapshot_bytes,
            snapshots: AtomicU64::new(0),
            migrations: Mutex::default(),
        })))
    }

    /// Like [`AnyHost::computing`], for commands that compute without a thread of the scheduler.
    /// `operations` gives the number of operations of such a command, and `None` for all others.
    pub fn computing_elsewhere(&self, operations: impl Fn(&Place) -> Option<u64>) -> Vec<Computing> {
        self.0.queue().computing(|activity| operations(activity.place()))
    }
}

/// A [`Host`] without the type of its application, as a node or a simulation uses it.
///
/// Operations take effect in the order of the calls, which must come from one thread at a time.
pub trait AnyHost: Send + Sync {
    /// Executes a slot, and reports [`HostEvent::Executed`]. The caller must pass every slot, including empty
    /// ones.
    ///
    /// # Errors
    /// [`HostError`]; nothing has changed then.
    fn execute(&self, work: SlotWork) -> Result<(), HostError>;

    /// Like [`AnyHost::execute`], under the rules that a service gives. A host that wraps another one must
    /// pass them on: by default, they are ignored.
    ///
    /// # Errors
    /// [`HostError`]; nothing has changed then.
    fn execute_under(&self, work: SlotWork, rules: SlotRules) -> Result<(), HostError> {
        let _ = rules;
        self.execute(work)
    }

    /// Takes a snapshot after `slot`, which must be the last slot passed, and reports
    /// [`HostEvent::Checkpointed`]. All earlier commands have ended then, and no later one has started. All
    /// replicas must take snapshots after the same slots. A snapshot resets the scheduler's rounds, so that
    /// a replica which restores it orders later locks equally.
    ///
    /// While a clone of the last reported snapshot exists, the next checkpoint and all operations behind it
    /// wait. So memory contains the pages of at most one snapshot besides the current state.
    ///
    /// # Errors
    /// [`HostError`]; nothing has changed then.
    fn checkpoint(&self, slot: Slot, strategy: Strategy) -> Result<(), HostError>;

    /// Replaces the state by the one after `slot`, and reports [`HostEvent::Restored`]. Earlier operations
    /// without a report are dropped. The host waits for running commands, but ignores their outcomes. The
    /// tables share the memory of the chunks. [Migrations](State::migrate) that the state lacks run before
    /// the report.
    fn restore(&self, slot: Slot, chunks: Vec<Chunk>);

    /// For tests: flips a bit in the application's memory ([`crate::state::State::flip_bit`]).
    fn flip_bit(&self, draw: u64) -> bool;

    /// The time of the earliest delayed command or end of a wait, as a hint for proposers. A delayed command
    /// starts only in a slot with [`SlotWork::timers`], and a wait ends there.
    fn due(&self) -> Option<Timestamp>;

    /// The commands that threads execute at this moment. They differ between replicas.
    fn computing(&self) -> Vec<Computing>;

    /// What a command did in the block of `slot`. `None` if the host does not know it any more.
    fn result(&self, slot: Slot, which: &WhichCommand) -> Option<CommandResult>;

    /// Whether the application can answer `command` [at rest](Application::read_at_rest).
    fn reads_at_rest(&self, command: &[u8]) -> bool {
        let _ = command;
        false
    }

    /// Answers such commands from the state after `slot`, on this thread. Gives no answer unless that is the
    /// present state and no command runs. Stops at the first command that fails or whose reply is too long,
    /// and when the replies are as long as those of a slot may be.
    fn read_at_rest(&self, slot: Slot, commands: &[HostCommand]) -> Vec<Vec<u8>> {
        let _ = (slot, commands);
        Vec::new()
    }

    /// Bytes by which the state has grown since the last snapshot or restore. It depends on timing, so it is
    /// only a hint. `None` for an application without [`Application::state`].
    fn growth(&self) -> Option<i64> {
        None
    }

    /// Reports each command of a client to `meter` from now on. By default, nothing is measured.
    fn measure(&self, meter: Arc<dyn Meter>) {
        let _ = meter;
    }

    /// The tables for whose locks commands wait at this moment, each with their number.
    fn contention(&self) -> Vec<(Arc<str>, usize)> {
        Vec::new()
    }

    /// Whether the application is [atomic](Application::atomic).
    fn is_atomic(&self) -> bool {
        false
    }

    /// The application's [containers](Application::state).
    fn containers(&self) -> Option<&State> {
        None
    }

    /// How far migrations have come.
    fn migration_progress(&self) -> MigrationProgress {
        MigrationProgress::default()
    }

    /// Checks for the trial of a release that the application can continue with the state in `chunks`. Call
    /// it once they are restored, before any slot.
    ///
    /// # Errors
    /// The application would refuse a waiting or delayed command, or cannot read an entry.
    fn examine(&self, chunks: &[Chunk]) -> Result<(), String> {
        let _ = chunks;
        Ok(())
    }

    /// The scheduler of the commands. The owner of the host must poll it.
    fn scheduler(&self) -> &Scheduler;
}

/// A command in the block of a slot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WhichCommand {
    /// By its index in [`HostEvent::Executed::results`].
    Nth(usize),
    /// By its place.
    At(Place),
}

impl<A: Application> AnyHost for Host<A> {
    fn execute(&self, work: SlotWork) -> Result<(), HostError> {
        self.execute_under(work, SlotRules::default())
    }

    fn execute_under(&self, work: SlotWork, rules: SlotRules) -> Result<(), HostError> {
        self.0.queue().execute(work, rules)?;
        self.0.pump();
        Ok(())
    }

    fn checkpoint(&self, slot: Slot, strategy: Strategy) -> Result<(), HostError> {
        self.0.queue().checkpoint(slot, strategy)?;
        self.0.pump();
        Ok(())
    }

    fn restore(&self, slot: Slot, chunks: Vec<Chunk>) {
        self.0.queue().restore(slot, chunks);
        self.0.pump();
    }

    fn flip_bit(&self, draw: u64) -> bool {
        self.0.application.state().is_some_and(|state| state.flip_bit(draw))
    }

    fn due(&self) -> Option<Timestamp> {
        let carried = self.0.queue().has_carried_times().then_some(Timestamp(0));
        let waits = self.0.scheduler.due().map(Timestamp);
        carried.into_iter().chain(waits).chain(self.0.timers.due()).min()
    }

    fn computing(&self) -> Vec<Computing> {
        self.0.queue().computing(Activity::operations_while_polled)
    }

    fn result(&self, slot: Slot, which: &WhichCommand) -> Option<CommandResult> {
        self.0.queue().result(slot, which)
    }

    fn reads_at_rest(&self, command: &[u8]) -> bool {
        let application = &self.0.application;
        let reads = || application.read_at_rest(command).is_some() && application.only_reads(command);
        !command.starts_with(declared::MARK) && catch_unwind(AssertUnwindSafe(reads)).unwrap_or(false)
    }

    fn read_at_rest(&self, slot: Slot, commands: &[HostCommand]) -> Vec<Vec<u8>> {
        // It stays at rest, because operations come from one thread at a time.
        if !self.0.queue().rests_after(slot) {
            return Vec::new();
        }
        let Inner { application, config, .. } = &*self.0;
        let mut room = config.slot_reply_bytes_max as usize;
        let answer = |HostCommand { caller, command }: &HostCommand| {
            let read = || application.read_at_rest(command).map(|read| read(*caller));
            let reply = catch_unwind(AssertUnwindSafe(read)).ok()??;
            room = room.checked_sub(reply.len())?;
            (reply.len() <= config.reply_bytes_max as usize).then_some(reply)
        };
        commands.iter().map_while(answer).collect()
    }

    fn is_atomic(&self) -> bool {
        self.0.atomic.is_some()
    }

    fn growth(&self) -> Option<i64> {
        let bytes = self.0.application.state()?.page_bytes() + self.0.timers.page_bytes();
        bytes.checked_signed_diff(self.0.snapshot_bytes.load(Ordering::Relaxed))
    }

    fn measure(&self, meter: Arc<dyn Meter>) {
        self.0.queue().meter = Some(meter);
    }

    fn contention(&self) -> Vec<(Arc<str>, usize)> {
        let state = self.0.application.state();
        state.map(|state| state.contention(&self.0.scheduler.queued_keys())).unwrap_or_default()
    }

    fn containers(&self) -> Option<&State> {
        self.0.application.state()
    }

    fn migration_progress(&self) -> MigrationProgress {
        self.0.progress().clone()
    }

    fn examine(&self, chunks: &[Chunk]) -> Result<(), String> {
        release::check_pending(&*self.0.application, chunks)
    }

    fn scheduler(&self) -> &Scheduler {
        &self.0.scheduler
    }
}

impl<A> std::fmt::Debug for Host<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Host").field("config", &self.0.config).finish_non_exhaustive()
    }
}

/// The receiver of a host's events.
pub type EventSink = Arc<dyn Fn(HostEvent) + Send + Sync>;

/// An event that a host reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HostEvent {
    /// A slot was executed. Slots are reported in order.
    Executed {
        /// The executed slot.
        slot: Slot,
        /// The outcomes of the commands, in their order. `None` for a command that waits on a condition.
        outcomes: Vec<Option<CommandOutcome>>,
        /// The outcomes of commands from earlier slots that waited and ended here, by position.
        late: Vec<LateOutcome>,
        /// A hash of the outcome and the writes of each command that ended here, and of all that were spawned
        /// here. Equal on all replicas, if the application is deterministic.
        results: Vec<u64>,
    },
    /// A snapshot after a slot. It contains the application's state, the waiting commands and the delayed
    /// ones.
    Checkpointed {
        /// The last slot that the snapshot includes.
        slot: Slot,
        /// The snapshot, whose chunks may still have to be made on another thread.
        state: Taken,
    },
    /// The host cannot take a snapshot. It executes nothing until a restore succeeds.
    CheckpointFailed {
        /// The last slot before the checkpoint.
        slot: Slot,
        /// The reason for the failure.
        why: CheckpointFailure,
    },
    /// A restore has ended. After a failure, the host executes nothing until another restore succeeds.
    Restored {
        /// The last slot that the state includes.
        slot: Slot,
        /// The reason for a failure.
        result: Result<(), RestoreError>,
    },
}

/// The reason why a host cannot take a snapshot.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CheckpointFailure {
    /// The application panicked.
    #[error("the application panicked instead of giving its state")]
    Panicked,
    /// A page in memory does not match its digest.
    #[error(transparent)]
    Damaged(#[from] Damaged),
}

/// When the chunks of a checkpoint are made. Both strategies produce the same chunks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub enum Strategy {
    /// Before later commands start.
    Quiescent,
    /// While later commands run. They wait only for the snapshot by reference, and their first write to a
    /// page copies it.
    #[default]
    Rolling,
}

/// The commands of a decided slot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotWork {
    /// The decided slot.
    pub slot: Slot,
    /// The agreed time of the slot.
    pub time: Timestamp,
    /// Digest of the history up to the slot. It seeds the random numbers of the commands.
    pub seed: Digest,
    /// The commands, in their agreed order.
    pub commands: Vec<HostCommand>,
    /// Whether due delayed commands start before these commands.
    pub timers: bool,
    /// Whether a fill marker follows the commands. It ends the scheduler's round, so that earlier commands do
    /// not wait for later slots. A replica orders one when [`Scheduler::is_starving`] has held for a while.
    pub fill: bool,
    /// What the log has decided about single commands.
    pub rulings: Rulings,
}

/// A command of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HostCommand {
    /// The client that signed the command.
    pub caller: ClientId,
    /// The bytes that the application parses.
    pub command: Vec<u8>,
}

/// The outcome of a command that has waited on a condition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LateOutcome {
    /// The slot that decided the command.
    pub slot: Slot,
    /// The index of the command in that slot.
    pub position: u32,
    /// Its outcome.
    pub outcome: CommandOutcome,
}

/// The outcome of a command. It is equal on all replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CommandOutcome {
    /// The reply of the application.
    Answer(Vec<u8>),
    /// The command has no reply, for this reason.
    Fault(CommandFault),
}

/// The reason why a command has no reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CommandFault {
    /// The command panicked or violated a rule of the scheduler.
    #[error("the application failed at this command: {0}")]
    Task(#[from] smr_uds::Fault),
    /// The reply was dropped because of its length. The effect of the command stays.
    #[error(
        "the reply has {bytes} bytes, but at most {bytes_max} are allowed; the command has had its effect"
    )]
    ReplyTooLong {
        /// Bytes of the reply.
        bytes: u64,
        /// The setting [`HostConfig::reply_bytes_max`].
        bytes_max: u32,
    },
    /// The replies of the slot exceeded their common limit, and this one was among the largest. The effect of
    /// the command stays.
    #[error(
        "the replies of this slot are too large together; this one was dropped, but the command has had its effect"
    )]
    CrowdedOut,
    /// The command computed for too long without an operation on a lock, or did millions of them.
    #[error("the application failed at this command: it computed without end, and was stopped")]
    Endless,
    /// The command read an entry that an earlier command had written differently on the replicas.
    #[error("the application failed at this command: it read a value on which the replicas differ")]
    ReadsDiffering,
    /// The replicas gave different replies.
    #[error("the replicas gave different replies to this command; the command has had its effect")]
    RepliesDiffer,
    /// The command may write, but its client [may only read](Rulings::readers), or the state
    /// [exceeds its limit](SlotRules::over_limit). It has had no effect.
    #[error("{}", smr_wire::client::READS_ONLY)]
    ReadsOnly,
    /// The deadline of the command passed before it began, or while it waited. It has had no effect.
    #[error("{}", smr_wire::client::EXPIRED)]
    Expired,
}

/// Settings of a host. `scheduler`, `reply_bytes_max` and `slot_reply_bytes_max` must be equal on all
/// replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HostConfig {
    /// The scheduler. Its `backlog_max` is ignored, because the execution queue limits the backlog.
    pub scheduler: smr_uds::Config,
    /// Maximum number of running commands besides spawned ones; later ones wait in the execution queue. Each
    /// needs memory for its future. At least `primaries` of the scheduler, at most 1,048,576.
    pub commands_max: u32,
    /// Maximum number of operations without a report; the host refuses more. At least 1. A larger value needs
    /// memory for the commands of more slots.
    pub queue_slots_max: u32,
    /// Maximum bytes of a reply. A longer one becomes [`CommandFault::ReplyTooLong`].
    pub reply_bytes_max: u32,
    /// Maximum bytes of all replies of a slot. Beyond it, the largest ones become
    /// [`CommandFault::CrowdedOut`]. Each slot without a report may need this much memory.
    pub slot_reply_bytes_max: u32,
}

impl HostConfig {
    /// Default settings with this scheduler.
    #[must_use]
    pub const fn new(scheduler: smr_uds::Config) -> HostConfig {
        HostConfig {
            scheduler,
            commands_max: 1 << 14,
            queue_slots_max: 1024,
            reply_bytes_max: 1 << 20,
            slot_reply_bytes_max: 16 << 20,
        }
    }

    /// The effective settings of the scheduler, if all settings are valid.
    fn validate(&self) -> Result<smr_uds::Config, BadHostConfig> {
        self.scheduler.validate()?;
        let least = self.scheduler.primaries;
        if !(least..=1 << 20).contains(&self.commands_max) {
            return Err(BadHostConfig::Commands { commands_max: self.commands_max, least });
        }
        if self.queue_slots_max == 0 {
            return Err(BadHostConfig::Queue);
        }
        // At least one command enters between two fill markers, and at most one suspension is pending, so
        // this suffices.
        Ok(smr_uds::Config { backlog_max: 2 * self.commands_max + 4, ..self.scheduler })
    }
}

/// A setting that is out of range.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadHostConfig {
    /// A setting of the scheduler.
    #[error(transparent)]
    Scheduler(#[from] smr_uds::BadConfig),
    /// With fewer commands, a round of the scheduler could never be complete. With more, memory could run
    /// out.
    #[error("commands_max is {commands_max}, but must be between {least} and 1048576")]
    Commands {
        /// The given value.
        commands_max: u32,
        /// The setting `primaries` of the scheduler, or `tasks_max` for an atomic application.
        least: u32,
    },
    /// The host could accept no operation.
    #[error("queue_slots_max is 0, but must be at least 1")]
    Queue,
}

/// The reason why a host refused an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HostError {
    /// The slot is not the next one.
    #[error("slot {slot} was given, but {expected} comes next")]
    NotNext {
        /// The given slot.
        slot: Slot,
        /// The next slot.
        expected: Slot,
    },
    /// A checkpoint is possible only after the last slot passed.
    #[error("a checkpoint after slot {slot} was wanted, but {last} is the last one given")]
    NotLast {
        /// The given slot.
        slot: Slot,
        /// The last slot passed.
        last: Slot,
    },
    /// The last restore or the last snapshot failed, so there is no valid state.
    #[error("the application has no valid state; restore one first")]
    NoState,
    /// The execution queue is full.
    #[error("{queue_slots_max} operations are not finished yet; give this one again later")]
    QueueFull {
        /// The setting [`HostConfig::queue_slots_max`].
        queue_slots_max: u32,
    },
}

struct Inner<A> {
    application: Arc<A>,
    /// `None` unless the application is atomic.
    atomic: Option<Arc<Atomic>>,
    scheduler: Scheduler,
    config: HostConfig,
    timers: Arc<Timers>,
    queue: Mutex<ExecutionQueue>,
    sink: EventSink,
    /// Bytes of the pages at the last snapshot or restore.
    snapshot_bytes: AtomicU64,
    /// Number of snapshots taken. Differs between replicas.
    snapshots: AtomicU64,
    migrations: Mutex<MigrationProgress>,
}

impl<A: Application> Inner<A> {
    /// Executes all actions that are possible now, unless another thread is doing so.
    fn pump(self: &Arc<Self>) {
        loop {
            // A `while let` would hold the mutex during the action.
            let Some(act) = self.queue().next() else { return };
            let _acted = Acted(&self.queue);
            self.act(act);
        }
    }

    fn act(self: &Arc<Self>, act: Act) {
        match act {
            Act::Admit { tickets } => self.admit(tickets),
            Act::Timers { ticket } => self.admit_timers(ticket),
            Act::Correct { ticket, corrections } => self.admit_corrections(ticket, corrections),
            Act::Fill => self.scheduler.fill().expect(ROOM),
            Act::Suspend => {
                let host = Arc::downgrade(self);
                let reached = move |suspension| {
                    if let Some(host) = host.upgrade() {
                        host.queue().suspended(suspension);
                        host.pump();
                    }
                };
                self.scheduler.suspend(reached).expect(ROOM);
            }
            Act::Resume => self.scheduler.resume(Resume::Recall).expect("it is suspended"),
            Act::Checkpoint { slot, strategy, trace, waiting, restores, dormant } => {
                let take = || self.take_state(strategy, trace, waiting, dormant.map(|stored| *stored));
                let taken = catch_unwind(AssertUnwindSafe(take));
                let taken = taken.unwrap_or(Err(CheckpointFailure::Panicked));
                let event = match taken {
                    Ok(state) => HostEvent::Checkpointed { slot, state },
                    Err(why) => HostEvent::CheckpointFailed { slot, why },
                };
                self.rested(restores, Some(event), Vec::new());
            }
            Act::Restore { slot, chunks, restores } => self.restore(slot, &chunks, restores),
            Act::Reverse { slot, first, restores } => {
                let before = self.queue().replace_dormant(None);
                self.reverse(slot, &first, restores, before);
            }
            Act::Migrated(migrated) => {
                let Migrated { restores, event, waiting, dormant } = *migrated;
                self.queue().replace_dormant(dormant);
                self.rested(restores, event, waiting);
            }
            Act::Report(event) => (self.sink)(event),
        }
    }

    fn take_state(
        self: &Arc<Self>,
        strategy: Strategy,
        trace: u64,
        waiting: Vec<Arc<PendingCommand>>,
        dormant: Option<Stored>,
    ) -> Result<Taken, CheckpointFailure> {
        let cut = match self.application.state().zip(dormant) {
            Some((state, stored)) => state.cut_of(stored),
            None => self.application.cut(),
        };
        let kept = HostState::new(trace, waiting, &self.timers);
        self.queue().cut_taken();
        let host = Arc::downgrade(self);
        let timers = kept.pages.clone();
        let cut = cut.within(
            move || kept.header(),
            timers,
            self.snapshots.fetch_add(1, Ordering::Relaxed),
            move || {
                if let Some(host) = host.upgrade() {
                    host.queue().cut_dropped();
                    host.pump();
                }
            },
        );
        Ok(match strategy {
            Strategy::Quiescent => Taken::Whole(cut.sections()?),
            Strategy::Rolling => Taken::Cut(cut),
        })
    }

    fn restore(self: &Arc<Self>, slot: Slot, chunks: &[Chunk], restores: u64) {
        self.progress().begin();
        let before = self.queue().replace_dormant(None);
        let restored = match HostState::read(chunks) {
            Ok((kept, chunks))
                if self.application.state().is_some_and(|state| state.must_migrate(chunks)) =>
            {
                let (chunks, waiting) = (chunks.to_vec(), kept.take_over(&self.timers));
                return self.restore_and_migrate(Restoring { slot, restores, chunks, waiting }, before);
            }
            Ok((kept, chunks)) => catch_unwind(AssertUnwindSafe(|| self.application.restore_chunks(chunks)))
                .unwrap_or_else(|_| Err(RestoreError::new("the application panicked at it")))
                .map(|()| kept.take_over(&self.timers)),
            Err(error) => Err(error),
        };
        let result = restored.as_ref().map(drop).map_err(Clone::clone);
        self.rested(restores, Some(HostEvent::Restored { slot, result }), restored.unwrap_or_default());
    }

    fn admit(self: &Arc<Self>, tickets: Range<u64>) {
        let task = |ticket| {
            // Weak, because the scheduler owns this closure: a strong reference would keep a dropped host
            // alive.
            let (application, host) = (Arc::clone(&self.application), Arc::downgrade(self));
            let begins = move || host.upgrade().and_then(|host| host.begins(ticket));
            (move || run(Arc::clone(&application), begins()), self.follow(ticket))
        };
        let admitted = self.scheduler.admit_all_restartable(tickets.clone().map(Ticket).map(task));
        assert!(admitted.expect(ROOM) == tickets, "scheduler and execution queue number tasks differently");
    }

    /// Admits a task that starts the due delayed commands.
    fn admit_timers(self: &Arc<Self>, ticket: Ticket) {
        let host = Arc::downgrade(self);
        let make = move || {
            let host = host.clone();
            async move {
                // Until this task ends, it keeps a dropped host in memory. It never waits for anything but
                // locks.
                let Some(host) = host.upgrade() else { return Ok(Vec::new()) };
                let Some((own, now, json_numbers)) = host.queue().begins(ticket) else {
                    return Ok(Vec::new());
                };
                let around = Around { host: Arc::downgrade(&host), ticket, now, json_numbers };
                if let Some(times) = own.pending().times {
                    times.begin(now)?;
                    smr_uds::wake_due().await;
                }
                for (index, (caller, command)) in (0..).zip(host.timers.take_due(now).await) {
                    let place = Place { path: vec![index], ..own.place().clone() };
                    host.spawn(&around, PendingCommand::child(place, caller, command), None).await;
                }
                Ok(Vec::new())
            }
        };
        let admitted = self.scheduler.admit_restartable(make, self.follow(ticket));
        assert!(admitted.expect(ROOM) == ticket.0, "scheduler and execution queue number tasks differently");
    }

    /// Admits a task that makes entries equal on all replicas.
    fn admit_corrections(self: &Arc<Self>, ticket: Ticket, corrections: Arc<[Correction]>) {
        let host = Arc::downgrade(self);
        let make = move || {
            let (host, corrections) = (host.clone(), Arc::clone(&corrections));
            async move {
                let Some(host) = host.upgrade() else { return Ok(Vec::new()) };
                if host.queue().begins(ticket).is_some()
                    && let Some(state) = host.application.state()
                {
                    let _commits = match &host.atomic {
                        Some(atomic) => Some(atomic.lock_entries(&corrections).await),
                        None => None,
                    };
                    for correction in &*corrections {
                        let Correction { table, key, value, .. } = correction;
                        let own = || host.queue().own_write(correction);
                        state.correct((table, key), own, value).await;
                    }
                }
                Ok(Vec::new())
            }
        };
        let admitted = self.scheduler.admit_restartable(make, self.follow(ticket));
        assert!(admitted.expect(ROOM) == ticket.0, "scheduler and execution queue number tasks differently");
    }

    fn follow(self: &Arc<Self>, ticket: Ticket) -> Follow<A> {
        Follow { host: Arc::downgrade(self), ticket }
    }

    /// The command of `ticket` and its context. `None` if a restore has dropped it.
    fn begins(self: &Arc<Self>, ticket: Ticket) -> Option<Begun> {
        let (activity, now, json_numbers) = self.queue().begins(ticket)?;
        let surroundings = Arc::new(Around { host: Arc::downgrade(self), ticket, now, json_numbers });
        let PendingCommand { caller, place, times, .. } = activity.pending();
        let decided = times.map_or(now, |times| times.decided);
        let context = Context::hosted(*caller, now, place.clone(), surroundings);
        Some(Begun { context: context.decided_at(decided), activity, atomic: self.atomic.clone() })
    }

    /// Starts a command in the block of its parent. With `committed`, it runs only if the parent commits.
    async fn spawn(
        self: &Arc<Self>,
        around_parent: &Around<A>,
        pending: PendingCommand,
        committed: Option<Committed>,
    ) {
        let Around { ticket: parent, now, .. } = *around_parent;
        let activity = self.queue().spawned(parent, pending);
        let child = Child { host: Arc::downgrade(self), parent };
        let surroundings = Arc::new(Around { host: Arc::downgrade(self), ..*around_parent });
        let (application, atomic) = (Arc::clone(&self.application), self.atomic.clone());
        smr_uds::spawn(async move {
            let _child = child;
            if let Some(committed) = committed
                && !*committed.lock().await
            {
                return;
            }
            let PendingCommand { caller, place, command, .. } = activity.pending();
            let context = Context::hosted(*caller, now, place.clone(), surroundings);
            match atomic {
                Some(atomic) => atomic.execute(&*application, &context, &activity).await,
                None => watched(&activity, declared::execute(&*application, &context, command)).await,
            };
        })
        .await;
    }

    fn ended(self: &Arc<Self>, ticket: Ticket, end: TaskEnd<Reply>) {
        let bytes_max = self.config.reply_bytes_max;
        let outcome = match end {
            TaskEnd::Done(Ok(reply)) if reply.len() > bytes_max as usize => {
                CommandOutcome::Fault(CommandFault::ReplyTooLong { bytes: reply.len() as u64, bytes_max })
            }
            TaskEnd::Done(Ok(reply)) => CommandOutcome::Answer(reply),
            TaskEnd::Done(Err(fault)) => CommandOutcome::Fault(fault),
            TaskEnd::Fault(fault) => CommandOutcome::Fault(fault.into()),
        };
        self.queue().ended(ticket, outcome);
        self.pump();
    }

    fn rested(&self, restores: u64, event: Option<HostEvent>, waiting: Vec<Arc<PendingCommand>>) {
        let bytes = self.application.state().map_or(0, State::page_bytes) + self.timers.page_bytes();
        self.snapshot_bytes.store(bytes, Ordering::Relaxed);
        self.atomic.iter().for_each(|atomic| atomic.forget_conditions());
        let is_wanted = self.queue().rested(restores, event.as_ref(), waiting);
        // An unwanted event is dropped here. If it contains a snapshot, dropping that locks the queue.
        if is_wanted && let Some(event) = event {
            (self.sink)(event);
        }
    }
}

/// A command that begins from the top.
struct Begun {
    context: Context,
    activity: Arc<Activity>,
    atomic: Option<Arc<Atomic>>,
}

/// Executes a command from the top, unless a restore has dropped it.
async fn run<A: Application>(application: Arc<A>, begins: Option<Begun>) -> Reply {
    let Some(Begun { context, activity, atomic }) = begins else { return Ok(Vec::new()) };
    let PendingCommand { command, times, allowed, .. } = activity.pending();
    times.map_or(Ok(()), |times| times.begin(context.now()))?;
    if declared::is_undeclared(&*application, &context, command) {
        return Ok(declared::UNDECLARED.to_vec());
    }
    if let Some(atomic) = atomic {
        if !watched(&activity, async { allowed.includes(&*application, &context, command) }).await {
            return Err(CommandFault::ReadsOnly);
        }
        return Ok(atomic.execute(&*application, &context, &activity).await);
    }
    let mut is_refused = false;
    let run = async {
        is_refused = !allowed.includes(&*application, &context, command);
        // As `declared::execute`, whose future would cost each command instructions.
        match application.commands() {
            _ if is_refused => Vec::new(),
            Some(all) => all.execute(&application, &context, command).await,
            None => application.execute(&context, command).await,
        }
    };
    let reply = watched(&activity, run).await;
    if is_refused { Err(CommandFault::ReadsOnly) } else { Ok(reply) }
}

const ROOM: &str = "the execution queue keeps within the backlog of the scheduler";

impl<A> Inner<A> {
    fn queue(&self) -> MutexGuard<'_, ExecutionQueue> {
        self.queue.lock().expect("no application code runs under this mutex, and the queue does not panic")
    }
}

/// Reports the progress of a command to the execution queue.
struct Follow<A> {
    host: Weak<Inner<A>>,
    ticket: Ticket,
}

/// The result of a command's task.
type Reply = Result<Vec<u8>, CommandFault>;

impl<A: Application> Sink<Reply> for Follow<A> {
    fn waits(&mut self) {
        if let Some(host) = self.host.upgrade() {
            host.queue().waits(self.ticket);
            host.pump();
        }
    }

    fn woken(&mut self, by: WokenBy) {
        if let Some(host) = self.host.upgrade() {
            host.queue().woken(self.ticket, by);
        }
    }

    fn ended(self, end: TaskEnd<Reply>) {
        if let Some(host) = self.host.upgrade() {
            host.ended(self.ticket, end);
        }
    }
}

/// Counts a spawned command. It is dropped with the future of the command, however that ends.
struct Child<A: Application> {
    host: Weak<Inner<A>>,
    parent: Ticket,
}

impl<A: Application> Drop for Child<A> {
    fn drop(&mut self) {
        if let Some(host) = self.host.upgrade() {
            host.queue().spawned_ended(self.parent);
            host.pump();
        }
    }
}

/// The services of the host for the commands of one ticket.
struct Around<A> {
    host: Weak<Inner<A>>,
    ticket: Ticket,
    now: Timestamp,
    json_numbers: JsonNumbers,
}

impl<A: Application> Surroundings for Around<A> {
    fn json_numbers(&self) -> JsonNumbers {
        self.json_numbers
    }

    fn spawn(
        &self,
        place: Place,
        caller: ClientId,
        command: Vec<u8>,
        parent: Option<Committed>,
    ) -> Asked<'_> {
        Box::pin(async move {
            let host = self.host.upgrade().ok_or(Unavailable::NoHost)?;
            host.spawn(self, PendingCommand::child(place, caller, command), parent).await;
            Ok(())
        })
    }

    fn timers(&self) -> Option<Arc<Timers>> {
        self.host.upgrade().map(|host| Arc::clone(&host.timers))
    }
}

/// Calls [`ExecutionQueue::acted`], also if the sink panics.
struct Acted<'a>(&'a Mutex<ExecutionQueue>);

impl Drop for Acted<'_> {
    fn drop(&mut self) {
        if let Ok(mut queue) = self.0.lock() {
            queue.acted();
        }
    }
}

#[cfg(test)]
impl<A: Application> Host<A> {
    pub(crate) fn application(&self) -> &A {
        &self.0.application
    }
}

#[cfg(test)]
mod tests;
