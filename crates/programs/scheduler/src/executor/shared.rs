//! The state that the threads of one scheduler share: the core, the tasks that can be
//! polled, and the tasks that wait.
//!
//! One mutex protects all of it. A request, the grants that follow from it and the choice of the next task
//! are one critical section. No code of a task runs inside.

pub(crate) mod away;
pub(crate) mod stand;
pub(super) mod woken;

use std::collections::VecDeque;
use std::ops::Range;

use crate::config::{BadConfig, Config};
use crate::core::{Core, Denial, Effect, LockId, Misuse, NotSuspended, Op, Resume, Share, TaskId, Then};
use crate::executor::gate::{Chores, Gate, Inside};
use crate::executor::returned::Returned;
use crate::executor::shared::stand::{Body, Kind, Stand};
use crate::task::{Fault, WokenBy, Work, guarded};

pub(crate) struct Shared(Gate<State>);

struct State {
    core: Core,
    /// Tasks that wait for a grant, by index. The length follows the largest number
    /// of tasks, waiting ones included.
    parked: Vec<Option<Body>>,
    /// Locks that tasks gave back, by index of the task. Successive tasks with
    /// the same index share the entry.
    returned: Vec<Returned>,
    /// Tasks that can be polled.
    ready: VecDeque<Body>,
    /// Effects of which a sink must learn, and the effects behind them, in order. Almost always empty.
    outbox: VecDeque<Effect>,
    /// A thread is calling sinks. Other threads only add to the outbox.
    delivers: bool,
    /// Callbacks of suspensions, in the order of their admission.
    suspensions: VecDeque<SuspensionSink>,
    /// Entries that were not passed to the core yet, in order. At most `backlog_max`.
    backlog: VecDeque<Admission>,
    backlog_max: u32,
    /// Tasks admitted to the backlog so far.
    admitted: u64,
    effects: Vec<Effect>,
}

/// The state of a scheduler at a suspension, equal on all replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Suspension {
    /// Numbers of the waiting restartable tasks, in the order in which their waits began.
    pub waiting: Vec<u64>,
}

/// An entry of the agreed order.
pub(crate) enum Admission {
    Task(Kind, Box<dyn Work>),
    Fill,
    Recall,
    Suspend(SuspensionSink),
    Config(Config),
}

pub(crate) type SuspensionSink = Box<dyn FnOnce(Suspension) + Send>;

/// Grants per poll at most, so that a worker regularly checks whether it has to stop.
const STREAK_MAX: u32 = 64;

/// Picks the task to poll next.
pub(crate) trait Choose {
    /// Whether a task whose request is granted at once continues without a choice.
    const CONTINUES: bool;

    /// Picks one of `ready` or `own`, and leaves the others in `ready`.
    fn choose(&mut self, ready: &mut VecDeque<Body>, own: Option<Body>) -> Option<Body>;
}

impl Shared {
    pub(crate) fn new(config: Config) -> Result<Shared, BadConfig> {
        let state = State {
            core: Core::new(config)?,
            parked: Vec::new(),
            returned: Vec::new(),
            ready: VecDeque::new(),
            outbox: VecDeque::new(),
            delivers: false,
            suspensions: VecDeque::new(),
            backlog: VecDeque::new(),
            backlog_max: config.backlog_max,
            admitted: 0,
            effects: Vec::new(),
        };
        Ok(Shared(Gate::new(state)))
    }

    /// Appends an entry to the order. Returns the number of tasks admitted before.
    ///
    /// # Errors
    /// The entry, if the backlog is full.
    pub(crate) fn admit(&self, admission: Admission) -> Result<u64, Admission> {
        self.admit_all([admission]).map(|numbers| numbers.start).map_err(|[admission]| admission)
    }

    /// Appends entries to the order. Returns the numbers of their tasks.
    ///
    /// # Errors
    /// The entries, if the backlog has no room for all. The caller drops them without the mutex.
    pub(crate) fn admit_all<E>(&self, entries: E) -> Result<Range<u64>, E>
    where
        E: AsRef<[Admission]> + IntoIterator<Item = Admission>,
    {
        let mut state = self.lock();
        if state.backlog.len() + entries.as_ref().len() > state.backlog_max as usize {
            return Err(entries);
        }
        let first = state.admitted;
        for admission in entries {
            state.admitted += u64::from(matches!(admission, Admission::Task(..)));
            state.backlog.push_back(admission);
            state.settle(None);
        }
        let numbers = first..state.admitted;
        self.publish(self.deliver(state));
        Ok(numbers)
    }

    /// Continues after a suspension; see [`Core::resume`].
    pub(crate) fn resume(&self, how: Resume) -> Result<(), NotSuspended> {
        let mut state = self.lock();
        let State { core, effects, .. } = &mut **state;
        core.resume(how, effects)?;
        state.settle(None);
        self.publish(self.deliver(state));
        Ok(())
    }

    pub(crate) fn look<R>(&self, look: impl FnOnce(&Core) -> R) -> R {
        look(&self.lock().core)
    }

    /// Creates or retires an object in the core.
    pub(crate) fn change<R>(&self, change: impl FnOnce(&mut Core) -> R) -> R {
        change(&mut self.lock().core)
    }

    /// Takes a task that can be polled, if there is one.
    pub(crate) fn next(&self, choose: &mut impl Choose) -> Option<Body> {
        let mut state = self.deliver(self.lock());
        let next = choose.choose(&mut state.ready, None);
        self.publish(state);
        next
    }

    /// Returns a task unpolled.
    pub(crate) fn put_back(&self, body: Body) {
        let mut state = self.lock();
        state.ready.push_back(body);
        self.publish(state);
    }

    /// Parks a task that computes elsewhere, unless its result is there already. For the core it continues
    /// running. Returns the task to poll next.
    pub(crate) fn set_aside(&self, mut body: Body, choose: &mut impl Choose) -> Option<Body> {
        let away = body.stand.take_away().expect("the task has just left");
        let mut state = self.lock();
        if away.park() {
            state.park(body);
        } else {
            state.ready.push_front(body);
        }
        let mut state = self.deliver(state);
        let next = choose.choose(&mut state.ready, None);
        self.publish(state);
        next
    }

    /// Schedules another poll of a task that [`Shared::set_aside`] has parked.
    pub(crate) fn bring_back(&self, task: TaskId) {
        let mut state = self.lock();
        let body = state.unpark(task);
        state.ready.push_back(body);
        self.publish(state);
    }

    /// Gives back a lock of the running task.
    pub(crate) fn unlock(&self, task: TaskId, lock: LockId, share: Share) {
        let mut state = self.lock();
        let State { core, effects, .. } = &mut **state;
        core.unlock(task, lock, share, effects).expect("a guard that unlocks is its running task's");
        state.settle(None);
        self.publish(state);
    }

    /// Adds to the logical clock of the running task.
    pub(crate) fn tick(&self, task: TaskId, ticks: u64) {
        let mut state = self.lock();
        let State { core, effects, .. } = &mut **state;
        core.tick(task, ticks, effects).expect("a polled task runs");
        state.settle(None);
        self.publish(state);
    }

    /// Sleeps until there is work; see [`Gate::wait`].
    pub(crate) fn wait(&self, leave: impl Fn() -> bool) {
        self.0.wait(leave);
    }

    /// Wakes all sleeping threads; see [`Gate::wake_all`].
    pub(crate) fn wake_all(&self) {
        self.0.wake_all();
    }

    /// Whether a task could be polled a moment ago.
    pub(crate) fn looks_ready(&self) -> bool {
        self.0.looks_busy()
    }

    /// Grants the running task exclusive ownership of a lock. If it returns false,
    /// the task needs the general path.
    pub(crate) fn grant_at_once(&self, stand: &Stand, lock: LockId) -> bool {
        let mut state = self.lock();
        state.hear(stand);
        let State { core, effects, .. } = &mut **state;
        let granted = core.acquire_at_once(stand.task, lock, effects);
        state.settle(None);
        self.publish(state);
        granted
    }

    /// Passes the request at which a task stopped to the core. Returns the task to poll next.
    pub(crate) fn ask<C: Choose>(&self, mut body: Body, op: Op, choose: &mut C) -> Option<Body> {
        let (task, times, keys) = (body.stand.task, body.stand.times, body.stand.keys.take());
        let quota = body.stand.quota.take();
        let mut state = self.lock();
        state.hear(&body.stand);
        state.park(body);
        let State { core, effects, .. } = &mut **state;
        if let Some(times) = times {
            core.set_time(task, times.now, times.until.min(times.limit)).expect("a polled task runs");
        }
        if let Some(quota) = quota {
            core.set_wait_quota(task, quota).expect("a polled task runs");
        }
        let asked = match keys {
            None => core.request(task, op, effects),
            Some(keys) => core.lock_keys(task, *keys, effects),
        };
        let granted = state.settle(Some(task));
        let own = match asked {
            Ok(()) => granted.map(|mut body| {
                body.stand.streak = if C::CONTINUES { STREAK_MAX } else { 0 };
                body
            }),
            Err(misuse) => {
                let mut body = state.unpark(task);
                body.stand.fail(match misuse {
                    Misuse::HeldByAsker => Fault::Relock,
                    Misuse::TooManyPermits => Fault::TooManyPermits,
                    Misuse::NotHeld => Fault::MutexNotHeld,
                    // The object was dropped during the request, so the request has outlived its borrow.
                    Misuse::UnknownObject => Fault::DroppedRequest,
                    Misuse::NotRunning => unreachable!("a polled task runs"),
                });
                Some(body)
            }
        };
        let mut state = self.deliver(state);
        let next = choose.choose(&mut state.ready, own);
        self.publish(state);
        next
    }

    /// Reports to the core that a task is over.
    pub(crate) fn end(&self, body: &Body) {
        let mut state = self.lock();
        state.hear(&body.stand);
        let State { core, effects, .. } = &mut **state;
        core.end(body.stand.task, effects).expect("a polled task runs");
        state.settle(None);
        self.publish(self.deliver(state));
    }

    /// Carries out the outbox, unless another thread does. Sinks are called without the mutex, one after the
    /// other; later effects in the outbox wait for them.
    fn deliver<'a>(&'a self, mut state: Inside<'a, State>) -> Inside<'a, State> {
        if state.delivers || state.outbox.is_empty() {
            return state;
        }
        state.delivers = true;
        while let Some(effect) = state.outbox.pop_front() {
            state = match effect {
                Effect::Waits(task) => self.notify(state, task, Body::waits),
                Effect::Woken { task, by, then: Then::Restart } => {
                    let by = by.map_or(WokenBy::Recall, |by| WokenBy::Task(by.number()));
                    self.notify(state, task, |body| {
                        body.stand.restart();
                        body.woken(by);
                    })
                }
                Effect::Suspended => {
                    let sink = state.suspensions.pop_front().expect("each suspension has a sink");
                    let suspension = Suspension { waiting: state.core.recallable() };
                    drop(state);
                    // As with other sinks, the panic was printed and does not concern other tasks.
                    let _ = guarded(|| sink(suspension));
                    self.lock()
                }
                effect => {
                    if let Some(body) = state.carry_out(effect) {
                        state.ready.push_back(body);
                    }
                    state
                }
            };
        }
        state.delivers = false;
        state
    }

    /// Calls the sink of a parked task.
    fn notify<'a>(
        &'a self,
        mut state: Inside<'a, State>,
        task: TaskId,
        call: impl FnOnce(&mut Body),
    ) -> Inside<'a, State> {
        let mut body = state.unpark(task);
        drop(state);
        call(&mut body);
        state = self.lock();
        state.park(body);
        state
    }

    fn lock(&self) -> Inside<'_, State> {
        self.0.enter()
    }

    /// Releases the mutex.
    fn publish(&self, state: Inside<'_, State>) {
        if state.count() == 0 || !woken::helps(self) {
            self.0.leave(state);
        }
    }
}

const PARKED: &str = "a task that stopped at a request is parked";

impl State {
    /// Carries out the effects of a call to the core, and admits as many entries as there is room for. If
    /// `own` was granted, it is returned; other granted tasks become ready.
    fn settle(&mut self, own: Option<TaskId>) -> Option<Body> {
        if self.effects.is_empty() && self.backlog.is_empty() {
            return None;
        }
        let mut granted = None;
        loop {
            let mut effects = std::mem::take(&mut self.effects);
            for &effect in &effects {
                if let Effect::Wanted(task) = effect {
                    self.want(task);
                } else if self.is_for_sinks(effect) {
                    self.outbox.push_back(effect);
                } else if let Some(body) = self.carry_out(effect) {
                    if own == Some(body.stand.task) {
                        granted = Some(body);
                    } else {
                        self.ready.push_back(body);
                    }
                }
            }
            if self.effects.is_empty() {
                effects.clear();
                self.effects = effects;
                if !self.admit_next() {
                    return granted;
                }
            }
        }
    }

    /// Reports to the core a lock that the task gave back, before any other call for this task.
    fn hear(&mut self, stand: &Stand) {
        if let Some(lock) = stand.returned.settle(stand.held == 0) {
            self.unlock(stand.task, lock);
        }
    }

    /// Makes a task report its next unlock to the core at once, since others wait for its lock.
    fn want(&mut self, task: TaskId) {
        if let Some(lock) = self.returned[task.index()].want() {
            self.unlock(task, lock);
        }
    }

    fn unlock(&mut self, task: TaskId, lock: LockId) {
        let State { core, effects, .. } = self;
        core.unlock(task, lock, Share::All, effects).expect("it was its running task's");
    }

    /// Whether an effect must go through the outbox: a sink must learn of it, or
    /// earlier effects are still there.
    fn is_for_sinks(&self, effect: Effect) -> bool {
        self.delivers
            || !self.outbox.is_empty()
            || match effect {
                Effect::Waits(task) => self.is_restartable(task),
                Effect::Woken { then, .. } => then == Then::Restart,
                Effect::Suspended => true,
                _ => false,
            }
    }

    fn is_restartable(&self, task: TaskId) -> bool {
        self.parked[task.index()].as_ref().is_some_and(|body| body.stand.kind == Kind::Restartable)
    }

    /// Carries out an effect that needs no sink. Returns the task that can be polled now.
    fn carry_out(&mut self, effect: Effect) -> Option<Body> {
        match effect {
            Effect::Granted(task) => Some(self.unpark(task)),
            Effect::Denied(task, _) if self.core.take_undone(task) => {
                let mut body = self.unpark(task);
                body.stand.is_undone = true;
                Some(body)
            }
            Effect::Denied(task, denial) => {
                let mut body = self.unpark(task);
                body.stand.fail(match denial {
                    Denial::Deadlock => Fault::Deadlock,
                    Denial::TooManyWaiting => Fault::TooManyWaiting,
                    Denial::TooManySpawned => Fault::TooManySpawned,
                    Denial::OtherMutex => Fault::OtherMutex,
                });
                Some(body)
            }
            Effect::Woken { task, .. } => {
                let now = self.core.time(task);
                let stand = &mut self.parked[task.index()].as_mut().expect(PARKED).stand;
                stand.woken = true;
                stand.times.iter_mut().for_each(|times| times.now = now);
                None
            }
            Effect::Spawned { by, child } => {
                let parent = &mut self.parked[by.index()].as_mut().expect(PARKED).stand;
                let kind = if parent.kind == Kind::Plain { Kind::Plain } else { Kind::Restless };
                let work = parent.child.take().expect("a task that spawns provides the new task");
                self.begin(child, kind, work);
                None
            }
            Effect::Waits(_) | Effect::Wanted(_) | Effect::Left(_) | Effect::Suspended => None,
        }
    }

    /// Passes the first entry of the backlog to the core, if there is room.
    fn admit_next(&mut self) -> bool {
        let room = match self.backlog.front() {
            None => false,
            Some(Admission::Task(..)) => self.core.has_room(),
            Some(_) => self.core.has_room_for_marker(),
        };
        let Some(next) = room.then(|| self.backlog.pop_front()).flatten() else { return false };
        match next {
            Admission::Task(kind, work) => {
                let task = self.core.admit(&mut self.effects);
                self.begin(task, kind, work);
            }
            Admission::Fill => self.core.fill(&mut self.effects),
            Admission::Recall => self.core.recall(&mut self.effects),
            Admission::Suspend(sink) => {
                self.suspensions.push_back(sink);
                self.core.suspend(&mut self.effects);
            }
            Admission::Config(config) => {
                let valid = self.core.reconfigure(config, &mut self.effects);
                valid.expect("settings are validated when they are given");
            }
        }
        true
    }

    /// Sets up a task that was admitted or spawned.
    fn begin(&mut self, task: TaskId, kind: Kind, work: Box<dyn Work>) {
        let index = task.index();
        if self.returned.len() <= index {
            self.returned.resize_with(index + 1, Returned::new);
        }
        // The previous task with this index may have left the mark that others wait for its lock.
        self.returned[index].settle(true);
        let returned = self.returned[index].clone();
        self.park(Body::new(Stand::new(task, kind, returned), work));
    }

    fn park(&mut self, body: Body) {
        let index = body.stand.task.index();
        if self.parked.len() <= index {
            self.parked.resize_with(index + 1, || None);
        }
        self.parked[index] = Some(body);
    }

    fn unpark(&mut self, task: TaskId) -> Body {
        self.parked[task.index()].take().expect(PARKED)
    }
}

impl Chores for State {
    fn count(&self) -> usize {
        self.ready.len() + usize::from(!self.delivers && !self.outbox.is_empty())
    }
}

impl Drop for Shared {
    /// Drops unfinished tasks without calling their sinks. An end is the same on
    /// all replicas, and this is not.
    fn drop(&mut self) {
        let Some(state) = self.0.get_mut() else { return };
        let parked = std::mem::take(&mut state.parked);
        let ready = std::mem::take(&mut state.ready);
        parked.into_iter().flatten().chain(ready).for_each(Body::discard);
        for admission in std::mem::take(&mut state.backlog) {
            if let Admission::Task(_, work) = admission {
                let _ = guarded(|| drop(work));
            }
        }
    }
}
