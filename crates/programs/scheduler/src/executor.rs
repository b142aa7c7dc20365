//! Executors poll the tasks. The core decides the order of grants; an executor only
//! decides when each task computes.
//!
//! - [`Scheduler`]: admits tasks in the agreed order;
//! - [`Workers`]: threads that poll them, as many as there are cores for them;
//! - [`Seeded`]: the caller's thread, which picks the next task by a seed.

pub(crate) mod current;
mod gate;
mod helping;
pub(crate) mod returned;
mod seeded;
pub(crate) mod shared;
mod workers;

use std::future::Future;
use std::ops::Range;
use std::sync::Arc;

use crate::config::{BadConfig, Config};
use crate::core::{Core, NotSuspended, Resume};
use crate::task::{Job, Sink, TaskEnd};
use shared::stand::Kind;
use shared::{Admission, Shared};

pub use current::without_task;
pub use helping::poll_woken;
pub use seeded::Seeded;
pub use shared::Suspension;
pub use workers::{WORKER_NAME, Workers};

/// Whether the current task is panicking. A destructor must not panic then, since a
/// second panic ends the process.
#[must_use]
pub fn is_panicking() -> bool {
    std::thread::panicking()
}

/// One deterministic order of lock grants. Cheap to clone; all clones are the same scheduler.
///
/// Tasks and the locks that they use belong to one scheduler. The caller makes its calls of
/// [`Scheduler::admit`], [`Scheduler::fill`] and [`Scheduler::reconfigure`] in the agreed order.
/// Their timing has no influence.
///
/// When the last clone is dropped and no executor runs, unfinished tasks are dropped with their sinks.
#[derive(Clone)]
pub struct Scheduler(Arc<Shared>);

impl Scheduler {
    /// A scheduler without tasks.
    ///
    /// # Errors
    /// The setting that is out of range.
    pub fn new(config: Config) -> Result<Scheduler, BadConfig> {
        Shared::new(config).map(|shared| Scheduler(Arc::new(shared)))
    }

    /// Admits a task and returns its number, which counts admitted tasks from 0. The task
    /// may await only [`crate::sync`].
    ///
    /// `sink` learns how the task ended, after the task's locks were freed, on the thread that polled it
    /// last. Sinks are called in any order. They must not block, and may admit further tasks.
    ///
    /// # Errors
    /// [`Full`]; the task was not admitted.
    pub fn admit<F>(
        &self,
        task: F,
        sink: impl FnOnce(TaskEnd<F::Output>) + Send + 'static,
    ) -> Result<u64, Full>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.0.admit(Admission::Task(Kind::Plain, Box::new(Job::once(task, sink)))).map_err(|_| Full)
    }

    /// Like [`Scheduler::admit`], for a task that begins from the top after each wait, with a new future from
    /// `make`. A waiting task is therefore only the data in `make`, which can be stored.
    ///
    /// When the task waits on a condition, it may hold nothing but the condition's mutex. It must not have
    /// had write access to a lock, or spawned a task, before. Otherwise it ends with
    /// [`crate::Fault::WaitAfterWrite`]. The scheduler does not see changes that a task makes without locks.
    ///
    /// # Errors
    /// [`Full`]; the task was not admitted.
    pub fn admit_restartable<F>(
        &self,
        make: impl Fn() -> F + Send + 'static,
        sink: impl Sink<F::Output> + 'static,
    ) -> Result<u64, Full>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.0.admit(Admission::Task(Kind::Restartable, Box::new(Job::again(make, sink)))).map_err(|_| Full)
    }

    /// Like [`Scheduler::admit_restartable`] for each pair of `make` and sink, and returns their numbers.
    /// Workers are woken once, instead of once for each short task.
    ///
    /// # Errors
    /// [`Full`]; no task was admitted.
    pub fn admit_all_restartable<F, M, S>(
        &self,
        tasks: impl IntoIterator<Item = (M, S)>,
    ) -> Result<Range<u64>, Full>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
        M: Fn() -> F + Send + 'static,
        S: Sink<F::Output> + 'static,
    {
        let task = |(make, sink)| Admission::Task(Kind::Restartable, Box::new(Job::again(make, sink)));
        self.0.admit_all(tasks.into_iter().map(task).collect::<Vec<_>>()).map_err(|_| Full)
    }

    /// Admits a fill marker: the tasks before it wait for no newcomers to fill their rounds. The caller
    /// orders it like a task, when [`Scheduler::is_starving`] has held for a while.
    ///
    /// # Errors
    /// [`Full`].
    pub fn fill(&self) -> Result<(), Full> {
        self.0.admit(Admission::Fill).map(|_| ()).map_err(|_| Full)
    }

    /// Like [`Scheduler::fill`]. When the tasks before the marker have left or wait, all waiting
    /// restartable tasks begin from the top. They do so in the order in which their waits began, and
    /// before the tasks behind the marker.
    ///
    /// # Errors
    /// [`Full`].
    pub fn recall(&self) -> Result<(), Full> {
        self.0.admit(Admission::Recall).map(|_| ()).map_err(|_| Full)
    }

    /// Like [`Scheduler::fill`]. When the tasks before the marker have left or wait, the scheduler calls
    /// `reached`, and no task takes a turn until [`Scheduler::resume`]. This is the time for a snapshot.
    /// `reached` must not block, and may resume.
    ///
    /// Tasks behind the marker may compute up to their first request meanwhile. A task before it that needs
    /// their help ends with [`crate::Fault::Deadlock`].
    ///
    /// With [`Resume::Recall`], this scheduler continues exactly like a new one with the settings announced
    /// last, whose first tasks are those of [`Suspension::waiting`] in that order.
    ///
    /// # Errors
    /// [`Full`].
    pub fn suspend(&self, reached: impl FnOnce(Suspension) + Send + 'static) -> Result<(), Full> {
        self.0.admit(Admission::Suspend(Box::new(reached))).map(|_| ()).map_err(|_| Full)
    }

    /// Continues after a suspension.
    ///
    /// # Errors
    /// [`NotSuspended`]; nothing changes then.
    pub fn resume(&self, how: Resume) -> Result<(), NotSuspended> {
        self.0.resume(how)
    }

    /// Changes the settings from the first round after this place of the order. `backlog_max` holds at once.
    ///
    /// # Errors
    /// The setting that is out of range, or [`Full`].
    pub fn reconfigure(&self, config: Config) -> Result<(), Refused> {
        config.validate()?;
        self.0.admit(Admission::Config(config)).map(|_| ()).map_err(|_| Refused::Full(Full))
    }

    /// Whether tasks have started, and none of them can continue without a newcomer or [`Scheduler::fill`].
    /// The answer differs between replicas: it may decide what a replica proposes, never what it executes.
    #[must_use]
    pub fn is_starving(&self) -> bool {
        self.0.look(Core::is_starving)
    }

    /// A digest of all grants. It is equal on replicas that have reached the same place of the order and have
    /// no work left before it. See [`Core::trace`].
    #[must_use]
    pub fn trace(&self) -> u64 {
        self.0.look(Core::trace)
    }

    /// Tasks that have started and neither left nor wait on a condition or at a barrier. Tasks that remain
    /// although the scheduler is not starving wait for a lock that a waiting task holds.
    #[must_use]
    pub fn live(&self) -> u32 {
        self.0.look(Core::live)
    }

    /// The earliest agreed time at which a wait ends; see [`crate::set_time`]. The answer differs between
    /// replicas: it may decide what a replica proposes, never what it executes.
    #[must_use]
    pub fn due(&self) -> Option<u64> {
        self.0.look(Core::due)
    }

    /// The first key of each request that waits for [key locks](crate::lock_keys). The answer differs between
    /// replicas.
    #[must_use]
    pub fn queued_keys(&self) -> Vec<Vec<u8>> {
        self.0.look(|core| core.queued_keys().map(<[u8]>::to_vec).collect())
    }

    /// Tasks that wait on a condition or at a barrier.
    #[must_use]
    pub fn waiting(&self) -> u32 {
        self.0.look(Core::waiting)
    }
}

impl std::fmt::Debug for Scheduler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Scheduler({:p})", Arc::as_ptr(&self.0))
    }
}

/// The task or marker was not admitted, because `backlog_max` entries already wait to start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("too many tasks wait to start; admit again when some have ended")]
pub struct Full;

/// Why new settings were not accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refused {
    /// A setting is out of range.
    #[error(transparent)]
    Config(#[from] BadConfig),
    /// The backlog is full.
    #[error(transparent)]
    Full(#[from] Full),
}
