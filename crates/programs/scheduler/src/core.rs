//! The scheduler as a pure value: requests, unlocks and ends of tasks go in, grants come out.
//!
//! ```text
//!   list (agreed order)   t1 t2 t3 t4 F t5 ...        t = task, F = fill marker
//!   round, N=3, S=2       primaries t1 t2 t3          turns t1 t2 t3 t1 t2 t3 (round robin)
//!   a turn                one request: granted, or queued behind the owner, or the beginning of a wait
//!   the round ends        when it is full and no primary runs; unused turns lapse, queued requests ask again
//!   behind a task         its children and the tasks that it wakes, from the next round on
//! ```
//!
//! Source: UDS (SRDS 2016), where a turn is called a step. Deviations from the paper:
//! - A request that was still queued when its round ended needs a new turn.
//! - A round without progress makes the next one larger.
//! - A blocked primary gives up its turns when no primary runs.
//! - Fill markers are ordered like tasks. The tasks before a marker continue without newcomers.
//! - A cycle of waits ends its youngest task, or undoes it if it has only key locks.
//! - Conditions, semaphores, barriers, key locks and spawned tasks are new.
//!
//! Grants do not depend on timing, because:
//! 1. The primaries of a round are the first tasks of the list that have not left. So they follow from the
//!    list and from earlier rounds.
//! 2. Requests reach a lock in the order of turns, and an unlock hands the lock over in that order. So it
//!    makes no difference whether the unlock comes before or after the next request.
//! 3. A round ends in the one stuck state of a confluent system.
//! 4. A running task that holds a lock is a primary, since a round ends only when no primary runs.
//! 5. Every other action that a task can observe (a wait, a notification, a spawn) is done in a turn.
//!
//! Tasks that never took a turn may run ahead of their round, since they have touched no shared object.

mod at_once;
mod deadlock;
mod keys;
mod limits;
mod list;
mod lock;
mod objects;
mod quotas;
mod round;
mod schedule;
mod trace;
mod turns;
mod wait;

use crate::config::{BadConfig, Config, Order, Start};
pub use keys::{Access, KeyRequest, Span};
use keys::{KEYS, KeyTable, TaskKeys};
use limits::{Limits, Times};
use list::{Entry, List, Marker, Node};
use lock::{Hold, Lock};
use objects::Objects;
use quotas::Quotas;
pub use quotas::WaitQuota;
use round::Round;
use trace::{Chain, Trace};
use turns::Turn;
use wait::{Barrier, Condition};

/// The state of one scheduler: the list of tasks, the objects that they share, and the current round.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Core {
    config: Config,
    /// Settings that the list has reached. They hold from the next round on.
    announced: Option<Config>,
    /// The next round wants this many times `config.primaries`. It is more than 1 only
    /// after rounds without progress.
    growth: u32,
    /// The largest `tasks_max` under which a live task may have been admitted; see [`Core::size_limit`].
    size_max: u32,
    /// `tasks_max` of the last settings in the list. It limits the admission of tasks behind them.
    room: u32,
    list: List,
    tasks: Vec<Task>,
    tasks_free: Vec<usize>,
    locks: Objects<Lock>,
    conditions: Objects<Condition>,
    barriers: Objects<Barrier>,
    keys: KeyTable,
    limits: Limits,
    quotas: Quotas,
    /// The numbers of the waiting tasks that restart, by the numbers of their waits.
    recallable: std::collections::BTreeMap<u64, u64>,
    round: Round,
    /// The scheduler stands at a suspension marker and was not resumed yet.
    suspended: bool,
    counts: Counts,
    trace: Trace,
    /// Searches for cycles so far; see [`Core::cycle_from`].
    walks: u64,
}

/// Numbers of tasks, now or since the beginning.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
struct Counts {
    /// Tasks that have neither left nor wait.
    live: u32,
    /// Admitted tasks that have neither left nor ever waited. If woken tasks counted, timing would decide
    /// whether the last task that still has room is admitted before them.
    counted: u32,
    /// Tasks on conditions and at barriers.
    waiting: u32,
    /// Blocked and undone tasks without a place in the list.
    displaced: u32,
    /// Spawned tasks that have not left.
    spawned: u32,
    /// Spawned tasks that have not been primaries yet.
    unranked_spawned: u32,
    /// `spawned` at the end of the last round, plus the tasks spawned since. Equal on all replicas.
    spawned_bound: u32,
    /// Tasks admitted so far; the next one's number.
    admitted: u64,
    /// Tasks that have become primaries; the next one's rank.
    ranked: u64,
    /// Live tasks with a rank. Only these can hold a lock.
    ranked_live: u32,
    /// Waits begun so far.
    waits: u64,
    /// Tasks created so far, admitted or spawned. Distinguishes tasks that use the
    /// same record one after another.
    created: u64,
}

impl Core {
    /// A scheduler without tasks.
    ///
    /// # Errors
    /// The setting that is out of range.
    pub fn new(config: Config) -> Result<Core, BadConfig> {
        config.validate()?;
        Ok(Core {
            config,
            announced: None,
            growth: 1,
            size_max: config.tasks_max,
            room: config.tasks_max,
            list: List::new(),
            tasks: Vec::new(),
            tasks_free: Vec::new(),
            locks: Objects::new(),
            conditions: Objects::new(),
            barriers: Objects::new(),
            keys: KeyTable::default(),
            recallable: std::collections::BTreeMap::new(),
            limits: Limits::new(),
            quotas: Quotas::default(),
            round: Round::new(config.primaries, config.order),
            suspended: false,
            counts: Counts::default(),
            trace: Trace::default(),
            walks: 0,
        })
    }

    /// Whether another task may be admitted: fewer than `tasks_max` of the admitted tasks live and have never
    /// waited, or the round still has room. The time of admission has no influence on any order of grants.
    #[must_use]
    pub fn has_room(&self) -> bool {
        let wanted = !self.round.is_full() && self.round.admits;
        wanted || self.counts.counted < self.room
    }

    /// Whether another marker may be admitted. Bounds the markers in the list.
    #[must_use]
    pub fn has_room_for_marker(&self) -> bool {
        self.list.len() <= 4 * (self.size_max as usize).max(self.counts.live as usize)
    }

    /// Whether live tasks exist, and none can continue until another task or a fill marker is admitted.
    #[must_use]
    pub fn is_starving(&self) -> bool {
        self.counts.live > 0 && self.round.running == 0 && !self.suspended && !self.round.is_full()
    }

    /// Tasks that have neither left nor wait on a condition or at a barrier.
    #[must_use]
    pub fn live(&self) -> u32 {
        self.counts.live
    }

    /// Tasks that wait on a condition or at a barrier.
    #[must_use]
    pub fn waiting(&self) -> u32 {
        self.counts.waiting
    }

    /// A digest of all grants since the beginning or the last recall. It is equal on replicas that have
    /// reached the same place of the order and have no work left before it.
    ///
    /// It covers the order of grants at each object, by task and turn, and not the data that tasks write. It
    /// is fast and not cryptographic: it detects accidents, not forgeries.
    #[must_use]
    pub fn trace(&self) -> u64 {
        self.trace.digest()
    }

    /// Appends a task to the list. It runs upon [`Effect::Granted`]. The caller checks [`Core::has_room`]
    /// first, which keeps the number of tasks bounded.
    pub fn admit(&mut self, effects: &mut Vec<Effect>) -> TaskId {
        let number = self.counts.admitted;
        self.counts.admitted += 1;
        let index = self.create_task(number, None);
        self.tasks[index].node = Some(self.list.push_back(Entry::Task(index)));
        self.start(index, effects);
        self.advance(effects);
        self.id(index)
    }

    /// Appends a fill marker. The tasks before it have rounds of their own, which wait for no newcomer, until
    /// all of them have left or wait. Tasks behind the marker compute meanwhile, but take no turn.
    ///
    /// Behind the marker the core acts like a new one with the settings announced last, except
    /// for waiting tasks. If the tasks before the marker need the help of tasks behind it, the
    /// marker is dropped and all continue.
    pub fn fill(&mut self, effects: &mut Vec<Effect>) {
        self.mark(Marker::Fill, effects);
    }

    /// Appends a marker like [`Core::fill`], which then wakes all waiting tasks that restart, in the order in
    /// which their waits began. If no other task waits, the core acts like a new one from there on.
    pub fn recall(&mut self, effects: &mut Vec<Effect>) {
        self.mark(Marker::Recall, effects);
    }

    /// Appends a marker like [`Core::fill`], at which the scheduler stops with [`Effect::Suspended`]. No task
    /// takes a turn until [`Core::resume`]. A task before the marker that needs the help of tasks behind it
    /// ends with [`Denial::Deadlock`].
    pub fn suspend(&mut self, effects: &mut Vec<Effect>) {
        self.mark(Marker::Suspend, effects);
    }

    /// Continues after a suspension.
    ///
    /// # Errors
    /// [`NotSuspended`]; nothing changes then.
    pub fn resume(&mut self, how: Resume, effects: &mut Vec<Effect>) -> Result<(), NotSuspended> {
        if !std::mem::take(&mut self.suspended) {
            return Err(NotSuspended);
        }
        if how == Resume::Recall {
            self.recall_all(effects);
        }
        self.renew();
        self.advance(effects);
        Ok(())
    }

    /// Appends new settings to the list. They hold from the round after the one that reaches their place.
    ///
    /// # Errors
    /// The setting that is out of range; nothing changes then.
    pub fn reconfigure(&mut self, config: Config, effects: &mut Vec<Effect>) -> Result<(), BadConfig> {
        config.validate()?;
        self.room = config.tasks_max;
        // Of two neighbouring entries the later one holds, so that the timing of rounds makes no difference.
        match self.list.last() {
            Entry::Config(last) => *last = config,
            _ => drop(self.list.push_back(Entry::Config(config))),
        }
        self.advance(effects);
        Ok(())
    }

    /// A running task asks for a turn and stops. [`Effect::Granted`] lets it go
    /// on, perhaps among these effects.
    ///
    /// # Errors
    /// The reason why the request is invalid. The task still runs then.
    pub fn request(&mut self, task: TaskId, op: Op, effects: &mut Vec<Effect>) -> Result<(), Misuse> {
        let index = self.running(task)?;
        self.check(index, op)?;
        self.begin_use(op);
        self.ask(index, op, effects);
        Ok(())
    }

    /// Stops a running task at a valid request.
    #[inline]
    fn ask(&mut self, index: usize, op: Op, effects: &mut Vec<Effect>) {
        self.tasks[index].phase = Phase::Asks(op);
        let Some(place) = self.tasks[index].place else { return };
        self.round.running -= 1;
        if self.round.running == 0 || self.round.turn() == Turn::Of(place) {
            self.advance(effects);
        }
        // Otherwise the primary that has the next turn still runs, or has not joined yet.
    }

    /// A running task gives back its share of a lock or semaphore. The longest
    /// waiting request is granted next.
    ///
    /// # Errors
    /// The task does not run or does not hold the lock; nothing changes then.
    pub fn unlock(
        &mut self,
        task: TaskId,
        lock: LockId,
        share: Share,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Misuse> {
        let index = self.running(task)?;
        self.find_lock(lock)?;
        if !self.release(index, lock, share, effects) {
            return Err(Misuse::NotHeld);
        }
        Ok(())
    }

    /// A running task adds to its logical clock. Matters with [`Order::Clocks`] only.
    ///
    /// # Errors
    /// The task does not run.
    pub fn tick(&mut self, task: TaskId, ticks: u64, effects: &mut Vec<Effect>) -> Result<(), Misuse> {
        let index = self.running(task)?;
        let task = &mut self.tasks[index];
        let from = task.clock;
        // Far below the end of the range, so that turns can still add to the clock.
        let ticks = ticks.min(1 << 40);
        if task.place.is_none() {
            // Counted from the start of the task's next round, since the current clock depends on timing.
            task.ahead = task.ahead.saturating_add(ticks).min(1 << 60);
        }
        if let Some(place) = task.place {
            task.clock = from.saturating_add(ticks).min(1 << 60);
            self.round.turns.tick(place, from, task.clock);
            self.advance(effects);
        }
        Ok(())
    }

    /// A running task ends. It leaves once it is a primary, with [`Effect::Left`], and
    /// gives up all locks that it holds.
    ///
    /// # Errors
    /// The task does not run.
    pub fn end(&mut self, task: TaskId, effects: &mut Vec<Effect>) -> Result<(), Misuse> {
        let index = self.running(task)?;
        self.tasks[index].phase = Phase::Ends;
        if self.tasks[index].place.is_some() {
            self.round.running -= 1;
            self.leave(index, effects);
            self.advance(effects);
        }
        Ok(())
    }

    /// Creates a free lock for one owner or many readers. Its id has no influence on any order of grants.
    ///
    /// The caller bounds the number of locks, semaphores, conditions and barriers: each record here stands
    /// for a larger object of the caller.
    pub fn create_lock(&mut self) -> LockId {
        LockId(self.locks.create(Lock::new(u32::MAX, false)))
    }

    /// Creates a semaphore. Its permits are acquired and given back like locks.
    pub fn create_semaphore(&mut self, permits: u32) -> LockId {
        LockId(self.locks.create(Lock::new(permits, true)))
    }

    /// Creates a condition without waiting tasks.
    pub fn create_condition(&mut self) -> ConditionId {
        ConditionId(self.conditions.create(Condition::default()))
    }

    /// Creates a barrier for `parties` tasks; 0 acts as 1.
    pub fn create_barrier(&mut self, parties: u32) -> BarrierId {
        BarrierId(self.barriers.create(Barrier::new(parties)))
    }

    /// No task will ask for `lock` any more. Its record is reused once it is free.
    pub fn retire_lock(&mut self, lock: LockId) {
        self.locks.retire(lock.0);
    }

    /// No task will come to `condition` any more. Tasks that wait there stay until a recall.
    pub fn retire_condition(&mut self, condition: ConditionId) {
        self.conditions.retire(condition.0);
    }

    /// No task will come to `barrier` any more.
    pub fn retire_barrier(&mut self, barrier: BarrierId) {
        self.barriers.retire(barrier.0);
    }

    /// Numbers of the waiting tasks that a recall restarts, in the order in which their waits began.
    #[must_use]
    pub fn recallable(&self) -> Vec<u64> {
        self.recallable.values().copied().collect()
    }

    fn mark(&mut self, marker: Marker, effects: &mut Vec<Effect>) {
        self.list.push_back(Entry::Marker(marker));
        self.advance(effects);
    }

    fn create_task(&mut self, number: u64, parent: Option<usize>) -> usize {
        let serial = self.counts.created;
        self.counts.created += 1;
        self.counts.live += 1;
        self.counts.counted += u32::from(parent.is_none());
        let task = Task {
            number,
            serial,
            rank: None,
            step: 0,
            phase: Phase::Resumes,
            place: None,
            node: None,
            clock: 0,
            ahead: 0,
            held: Vec::new(),
            keys: None,
            behind: None,
            wait: 0,
            waits_on: None,
            times: parent.map_or(Times::UNKNOWN, |parent| self.tasks[parent].times.of_child()),
            quota: None,
            spawned: parent.is_some(),
            counted: parent.is_none(),
            walk: 0,
        };
        match self.tasks_free.pop() {
            Some(index) => {
                let held = std::mem::take(&mut self.tasks[index].held);
                self.tasks[index] = Task { held, ..task };
                index
            }
            None => {
                self.tasks.push(task);
                self.tasks.len() - 1
            }
        }
    }

    /// Lets a task that has touched no shared object compute, at once or when it is a primary.
    fn start(&mut self, index: usize, effects: &mut Vec<Effect>) {
        if self.config.start == Start::AtOnce {
            self.tasks[index].phase = Phase::Running;
            effects.push(Effect::Granted(self.id(index)));
        } else {
            self.tasks[index].phase = Phase::Resumes;
        }
    }

    fn check(&self, index: usize, op: Op) -> Result<(), Misuse> {
        let unknown = Misuse::UnknownObject;
        match op {
            Op::Acquire { lock, share } => self.check_acquire(index, lock, share),
            Op::Wait { condition, lock, .. } => {
                self.conditions.find(condition.0).ok_or(unknown)?;
                let owned = self.find_lock(lock)?.owner == Some(index);
                if owned { Ok(()) } else { Err(Misuse::NotHeld) }
            }
            Op::NotifyOne(condition) | Op::NotifyAll(condition) => {
                self.conditions.find(condition.0).map(|_| ()).ok_or(unknown)
            }
            Op::Arrive(barrier) => self.barriers.find(barrier.0).map(|_| ()).ok_or(unknown),
            Op::Yield | Op::Spawn | Op::WakeDue => Ok(()),
        }
    }

    fn begin_use(&mut self, op: Op) {
        match op {
            Op::Acquire { lock, .. } => self.locks.begin_use(lock.0),
            Op::Wait { condition: at, .. } | Op::NotifyOne(at) | Op::NotifyAll(at) => {
                self.conditions.begin_use(at.0);
            }
            Op::Arrive(barrier) => self.barriers.begin_use(barrier.0),
            Op::Yield | Op::Spawn | Op::WakeDue => {}
        }
    }

    fn end_use(&mut self, op: Op) {
        match op {
            Op::Acquire { lock: KEYS, .. } => {}
            Op::Acquire { lock, .. } => self.locks.end_use(lock.0),
            Op::Wait { condition: at, .. } | Op::NotifyOne(at) | Op::NotifyAll(at) => {
                self.conditions.end_use(at.0);
            }
            Op::Arrive(barrier) => self.barriers.end_use(barrier.0),
            Op::Yield | Op::Spawn | Op::WakeDue => {}
        }
    }

    fn id(&self, index: usize) -> TaskId {
        TaskId { index, serial: self.tasks[index].serial, number: self.tasks[index].number }
    }

    /// The record of a task that runs.
    fn running(&self, task: TaskId) -> Result<usize, Misuse> {
        match self.tasks.get(task.index) {
            Some(record) if record.serial == task.serial && matches!(record.phase, Phase::Running) => {
                Ok(task.index)
            }
            _ => Err(Misuse::NotRunning),
        }
    }

    fn find_lock(&self, lock: LockId) -> Result<&Lock, Misuse> {
        self.locks.find(lock.0).ok_or(Misuse::UnknownObject)
    }
}

/// A request of a task. Each takes a turn.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// A lock or permits of a semaphore.
    Acquire {
        /// The lock or semaphore.
        lock: LockId,
        /// One owner, or a number of permits.
        share: Share,
    },
    /// Give a mutex back, wait until another task notifies, then have the mutex again.
    Wait {
        /// The condition to wait on.
        condition: ConditionId,
        /// The mutex, which the task holds.
        lock: LockId,
        /// How the task continues when it is woken.
        then: Then,
    },
    /// Wake the task that has waited longest, if there is one.
    NotifyOne(ConditionId),
    /// Wake all tasks that wait on the condition.
    NotifyAll(ConditionId),
    /// Wait at a barrier until all its parties have arrived.
    Arrive(BarrierId),
    /// Spend a turn, so that other tasks have theirs.
    Yield,
    /// Create a task, reported by [`Effect::Spawned`].
    Spawn,
    /// Wake all tasks whose waits have ended by the time of this task; see [`Core::set_time`]. They follow in
    /// the order in which their waits began.
    WakeDue,
}

/// The part of a lock or semaphore that a request takes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Share {
    /// Exclusive ownership.
    All,
    /// A number of permits, 1 for a reader.
    Part(u32),
}

/// How a task continues when it is woken.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Then {
    /// It asks for the mutex again, in a turn of its own, and continues.
    Relock,
    /// It begins from the top. It holds nothing while it waits.
    Restart,
}

/// How the scheduler continues after a suspension.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Resume {
    /// As after a fill marker.
    GoOn,
    /// As after a recall.
    Recall,
}

/// An outcome of a call to [`Core`], in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// The task runs: its request was granted, or it was admitted, spawned or woken and may begin.
    Granted(TaskId),
    /// The task runs, but its request failed, and it must end.
    Denied(TaskId, Denial),
    /// The task waits on a condition or at a barrier.
    Waits(TaskId),
    /// The task no longer waits. It does not run before [`Effect::Granted`].
    Woken {
        /// The task that waited.
        task: TaskId,
        /// The task that notified, or arrived last at the barrier; `None` at a recall.
        by: Option<TaskId>,
        /// How the woken task continues.
        then: Then,
    },
    /// A task was created. It runs upon [`Effect::Granted`].
    Spawned {
        /// Its creator.
        by: TaskId,
        /// The new task.
        child: TaskId,
    },
    /// Other tasks wait for a lock that this task owns. Its unlock should reach the core soon.
    Wanted(TaskId),
    /// The task has left, which makes room for another.
    Left(TaskId),
    /// The scheduler stands at a suspension marker.
    Suspended,
}

/// Why a request failed in its turn.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Denial {
    /// The task was the youngest of a cycle of waits, or needed the help of tasks behind a suspension marker.
    Deadlock,
    /// `waiting_max` tasks wait already, or the task's [`WaitQuota`] is used up.
    TooManyWaiting,
    /// `spawned_max` spawned tasks live already.
    TooManySpawned,
    /// Other tasks wait on the condition with another mutex.
    OtherMutex,
}

/// Identifies a task of one core.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TaskId {
    index: usize,
    serial: u64,
    number: u64,
}

impl TaskId {
    /// Place in the order of admission, from 0. A spawned task has the number of the
    /// admitted task that it descends from.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.number
    }

    /// A small number that no other task has until this one has left.
    #[must_use]
    pub const fn index(self) -> usize {
        self.index
    }
}

/// Identifies a lock or semaphore of one core.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct LockId(usize);

impl LockId {
    /// Its place in the table of the core that created it.
    pub(crate) const fn place(self) -> usize {
        self.0
    }

    /// The lock with this [`LockId::place`].
    pub(crate) const fn at(place: usize) -> LockId {
        LockId(place)
    }
}

/// Identifies a condition of one core.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ConditionId(usize);

/// Identifies a barrier of one core.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct BarrierId(usize);

/// A call that the state of the task or object does not allow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Misuse {
    /// The task waits, has ended, or belongs to another core.
    #[error("the task does not run")]
    NotRunning,
    /// The lock, condition or barrier was retired or belongs to another core.
    #[error("there is no such object")]
    UnknownObject,
    /// The task asks for a lock that it holds; locks are not re-entrant.
    #[error("the task already holds this lock")]
    HeldByAsker,
    /// The task gives back a lock that it does not hold, or waits with it.
    #[error("the task does not hold this lock")]
    NotHeld,
    /// The request exceeds all permits of the semaphore, so it could never be granted.
    #[error("the semaphore has fewer permits than were asked for")]
    TooManyPermits,
}

/// [`Core::resume`] was called on a scheduler that runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the scheduler is not suspended")]
pub struct NotSuspended;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Task {
    number: u64,
    serial: u64,
    /// Number of tasks that became primaries earlier: the task's identity in the trace, and its age.
    rank: Option<u64>,
    /// Turns taken.
    step: u64,
    phase: Phase,
    /// Position among the primaries of this round.
    place: Option<usize>,
    node: Option<Node>,
    clock: u64,
    /// Ticks that the task added while it was no primary. They join the clock in its next round.
    ahead: u64,
    /// In the order of grants.
    held: Vec<Hold>,
    /// `None` until it asks for keys.
    keys: Option<Box<TaskKeys>>,
    /// The last task that queued for exclusive ownership of the same lock before this one.
    behind: Option<usize>,
    /// Number of the current wait, in the order in which waits began.
    wait: u64,
    waits_on: Option<ConditionId>,
    times: Times,
    quota: Option<WaitQuota>,
    spawned: bool,
    /// Whether it counts against `tasks_max`.
    counted: bool,
    /// The last search in which [`Core::cycle_from`] finished with this task.
    walk: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Phase {
    Running,
    /// Needs a turn for this request.
    Asks(Op),
    /// Has spent its turn and waits for the lock.
    Queued(LockId, Share),
    /// Waits on a condition or at a barrier, outside of the list.
    Waits(Then),
    /// Runs as soon as it is a primary.
    Resumes,
    /// Leaves as soon as it is a primary.
    Ends,
    /// Learns of its fault as soon as it is a primary.
    Denied(Denial),
    /// Was the victim of a cycle, and waits outside of the list for an older task.
    Undone,
    Left,
}

#[cfg(test)]
mod tests;
