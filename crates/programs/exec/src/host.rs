//! Runs an application. Decided commands enter the deterministic scheduler in slot order and run
//! concurrently, without a barrier between slots. Outcomes are reported slot by slot.

mod activity;
mod atomic;
mod config;
mod event;
mod further;
pub mod import;
mod interface;
mod kept;
mod meter;
mod migrations;
mod observation;
mod outcome;
mod pending;
pub mod processes;
mod queue;
mod reads;
pub mod release;
mod report;
mod room;
mod roots;
mod rules;
mod shared_list;
pub mod snapshot_reads;
mod streams;
pub mod swap;
pub mod tentative;
pub mod timers;
mod times;
mod visitors;
mod work;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use smr_scheduler::{Scheduler, Sink, TaskEnd, WokenBy};
use smr_state::hosting::Stored;
use smr_state::{
    Chunk, INDEXES_NEED_ATOMIC, Place, RestoreError, STREAMS_NEED_ATOMIC, State, Taken, TimerState,
};
use smr_wire::stream::{self, Answer, StreamError};
use smr_wire::{Slot, Timestamp, delivery};

use crate::application::{Application, Asked, Committed, Context, Surroundings, declared};
use crate::timers::Timers;
pub use activity::Computing;
use activity::{Activity, watched};
use atomic::Atomic;
pub use config::{BadHostConfig, HostConfig};
pub use event::{CheckpointFailure, EventSink, HostEvent, SlotResult};
use further::Starter;
pub use interface::{AnyHost, HostError, Strategy};
pub use kept::{HostState, Waiting, with_time, with_timers_parked, without_waiting};
pub use meter::{CommandResult, Failed, Measured, Meter};
pub use migrations::MigrationProgress;
use migrations::{Migrated, Restoring};
pub use observation::Observation;
pub use outcome::{CommandFault, CommandOutcome, LateOutcome};
use pending::PendingCommand;
use queue::{Act, ExecutionQueue, Ticket};
pub use reads::Reads;
pub use room::BLOCK_WRITTEN_BYTES_MAX;
pub use rules::SlotRules;
use tentative::SlotEnd;
use tentative::end::Ending;
pub use times::Deadlines;
pub use work::{HostCommand, SlotWork};

/// The reason why an application with its own snapshot cannot be atomic.
pub const ATOMIC_NEEDS_STATE: &str = "an atomic application must keep its state in containers, and may not have \
                                      `snapshot` and `restore`: the host cannot undo changes to other memory";

/// An application with its execution queue. No call blocks; the sink receives the results.
///
/// The host has no threads. Commands run where [`AnyHost::scheduler`] is polled: on
/// [`smr_scheduler::Workers`] in production, on [`smr_scheduler::Seeded`] in a simulation. A simulation runs
/// the scheduler after each operation until no task is ready, and then all possible events have been
/// reported.
pub struct Host<A>(Arc<Inner<A>>);

impl<A: Application> Host<A> {
    /// A host before slot 1, with the initial state of `application`. `sink` receives the events in order,
    /// one at a time, on the thread that caused them. It must not block, but it may call the host.
    ///
    /// # Errors
    /// If a setting is out of range.
    ///
    /// # Panics
    /// If the application is atomic, but has its own snapshot. Or if it has streams or indexes, and is not
    /// atomic.
    pub fn new(application: A, config: HostConfig, sink: EventSink) -> Result<Host<A>, BadHostConfig> {
        let scheduler = Scheduler::new(config.validate()?)?;
        // Undone commands count as running, and the next round still has to fill.
        let (commands_max, least) = (config.commands_max, config.scheduler.tasks_max);
        if application.atomic() && commands_max < least {
            return Err(BadHostConfig::Commands { commands_max, least });
        }
        let mut queue = ExecutionQueue::new(&config);
        queue.is_atomic = application.atomic();
        queue.has_streams = application.state().is_some_and(State::has_streams);
        queue.exposed_streams = application.state().map(State::exposed_streams).unwrap_or_default();
        assert!(application.atomic() || !queue.has_streams, "{STREAMS_NEED_ATOMIC}");
        let has_indexes = application.state().is_some_and(State::has_indexes);
        assert!(application.atomic() || !has_indexes, "{INDEXES_NEED_ATOMIC}");
        let queue = Mutex::new(queue);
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

    /// Like [`Observation::computing`], for commands that compute without a thread of the scheduler.
    /// `operations` gives the number of operations of such a command, and `None` for all others.
    pub fn computing_elsewhere(&self, operations: impl Fn(&Place) -> Option<u64>) -> Vec<Computing> {
        self.0.queue().computing(|activity| operations(activity.place()))
    }
}

impl<A: Application> AnyHost for Host<A> {
    fn execute(&self, work: SlotWork) -> Result<(), HostError> {
        self.0.queue().execute(work)?;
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

    fn read(&self) -> &dyn Reads {
        self
    }

    fn swap(&self) -> &dyn roots::Swappable {
        self
    }

    fn observe(&self) -> &dyn Observation {
        self
    }

    fn process(&self) -> Option<&dyn processes::OwnProcess> {
        None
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
            Act::Timers { ticket, rules } => self.admit_timers(ticket, rules),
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
            Act::Resume(how) => self.scheduler.resume(how).expect("it is suspended"),
            Act::Journals(journal) => {
                self.timers.set_journals(journal);
                self.atomic.iter().for_each(|atomic| atomic.count_timers());
                // It panics after a command has leaked a guard. The end of the slot reports that.
                let set =
                    || self.application.state().into_iter().for_each(|state| state.set_journals(journal));
                drop(catch_unwind(AssertUnwindSafe(set)));
            }
            Act::End { ending, restores } => self.end(*ending, restores),
            Act::Checkpoint { slot, strategy, waiting, restores, dormant } => {
                let take = || self.take_state(strategy, waiting, dormant.map(|stored| *stored));
                let taken = catch_unwind(AssertUnwindSafe(take));
                let taken = taken.unwrap_or(Err(CheckpointFailure::Panicked));
                let event = match taken {
                    Ok(state) => HostEvent::Checkpointed { slot, state },
                    Err(why) => HostEvent::CheckpointFailed { slot, why },
                };
                self.rested(restores, Some(event), Vec::new());
            }
            Act::Export { waiting, restores, to } => self.export(waiting, restores, &to),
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

    fn end(&self, ending: Ending, restores: u64) {
        let failed = HostEvent::CheckpointFailed { slot: ending.slot, why: CheckpointFailure::Panicked };
        match catch_unwind(AssertUnwindSafe(|| SlotEnd::new(ending, self.application.state(), &self.timers)))
        {
            Ok(end) => self.queue().keep_end(end),
            Err(_) => self.rested(restores, Some(failed), Vec::new()),
        }
    }

    fn take_state(
        self: &Arc<Self>,
        strategy: Strategy,
        waiting: Vec<Arc<PendingCommand>>,
        dormant: Option<Stored>,
    ) -> Result<Taken, CheckpointFailure> {
        let cut = match self.application.state().zip(dormant) {
            Some((state, stored)) => state.cut_of(stored),
            None => self.application.cut(),
        };
        let kept = HostState::new(waiting, &self.timers).at(self.queue().time);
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
        let read = HostState::read(chunks).inspect(|(kept, _)| self.queue().time = kept.time);
        let restored = match read {
            Ok((kept, chunks))
                if self.application.state().is_some_and(|state| state.must_migrate(chunks)) =>
            {
                let (chunks, waiting) = (chunks.to_vec(), kept.take_over(&self.timers));
                return self.restore_and_migrate(Restoring { slot, restores, chunks, waiting }, before);
            }
            Ok((kept, chunks)) => {
                self.application.state().inspect(|state| state.trust_unread(chunks));
                catch_unwind(AssertUnwindSafe(|| self.application.restore_chunks(chunks)))
                    .unwrap_or_else(|_| Err(RestoreError::new("the application panicked at it")))
                    .map(|()| kept.take_over(&self.timers))
            }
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

    fn follow(self: &Arc<Self>, ticket: Ticket) -> Follow<A> {
        Follow { host: Arc::downgrade(self), ticket }
    }

    /// The command of `ticket` and its context. `None` if a restore has dropped it.
    fn begins(self: &Arc<Self>, ticket: Ticket) -> Option<Begun> {
        let mut queue = self.queue();
        let (activity, now) = queue.begins(ticket)?;
        let is_paused = queue.is_paused(&activity);
        drop(queue);
        let surroundings = Arc::new(Around { host: Arc::downgrade(self), ticket, now });
        let context = activity.pending().context(now, surroundings);
        Some(Begun { context, activity, atomic: self.atomic.clone(), is_paused })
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
    is_paused: bool,
}

/// Executes a command from the top, unless a restore has dropped it.
async fn run<A: Application>(application: Arc<A>, begins: Option<Begun>) -> Reply {
    let Some(Begun { context, activity, atomic, is_paused }) = begins else { return Ok(Vec::new()) };
    if is_paused {
        return Err(CommandFault::ReadsOnly);
    }
    let PendingCommand { command, times, allowed, .. } = activity.pending();
    times.map_or(Ok(()), |times| times.begin(context.now()))?;
    if let Some(visitor) = context.visitor() {
        if let Some(refusal) = visitors::stream_refusal(application.state(), visitor, command) {
            return Ok(refusal);
        }
        smr_scheduler::set_wait_quota(visitors::wait_quota(visitor, context.caller()));
    }
    if let Some(request) = stream::Request::of(command) {
        if !allowed.includes_verb(&request.verb) {
            return Err(CommandFault::ReadsOnly);
        }
        return Ok(match atomic.zip(application.state()) {
            Some((atomic, state)) => Box::pin(atomic.serve(state, request, &context)).await.reply(),
            None => Answer::Refused(StreamError::NoSuchStream).reply(),
        });
    }
    if let Some(request) = delivery::Request::of(command) {
        if !allowed.includes_delivery(&request.verb) {
            return Err(CommandFault::ReadsOnly);
        }
        return Ok(match atomic.zip(application.state()) {
            Some((atomic, state)) => Box::pin(atomic.deliver(state, request, context.now())).await.reply(),
            None => delivery::Answer::Refused(StreamError::NoSuchStream).reply(),
        });
    }
    if import::is_request(command, &context) {
        return Box::pin(import::serve(&application, atomic.as_deref(), &context, &activity)).await;
    }
    if declared::is_undeclared(&*application, &context, command) {
        return Ok(declared::UNDECLARED.to_vec());
    }
    if let Some(atomic) = atomic {
        if !watched(&activity, async { allowed.includes(&*application, &context, command) }).await {
            return Err(CommandFault::ReadsOnly);
        }
        let reply = atomic.execute(&*application, &context, &activity).await;
        let is_state_full = activity.obstacle() == Some(&TimerState::STATE_FULL);
        return if is_state_full { Err(CommandFault::StateFull) } else { Ok(reply) };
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
    /// What a task may keep while it waits. The host owns its tasks, so one that kept the host would leak the
    /// whole state when a replica drops that host.
    fn into_parts(self: Arc<Self>) -> (Arc<A>, Option<Arc<Atomic>>, Arc<Timers>) {
        (Arc::clone(&self.application), self.atomic.clone(), Arc::clone(&self.timers))
    }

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

/// The services of the host for the commands of one ticket.
struct Around<A> {
    host: Weak<Inner<A>>,
    ticket: Ticket,
    now: Timestamp,
}

impl<A: Application> Surroundings for Around<A> {
    fn spawn(&self, place: Place, ctx: &Context, command: Vec<u8>, parent: Option<Committed>) -> Asked<'_> {
        let child = PendingCommand::child(place, ctx.caller(), command);
        Box::pin(
            self.start(PendingCommand { visitor: ctx.shared_visitor(), ..child }, Starter::Command(parent)),
        )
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
pub(crate) mod tests;
