//! A task: its future, its sink, and how it ends.

use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

use crate::core::Op;

/// How a task ended. It is the same on every replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TaskEnd<O> {
    /// The task returned this value.
    Done(O),
    /// The task broke a rule and was ended there. Its changes under locks until then stay.
    Fault(Fault),
}

/// Why a task was ended. It contains no text of the task, because that might differ between replicas.
///
/// Replicated services put the texts of these errors into their replies. So a changed text is a changed
/// result, and replicas with different texts would disagree.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, thiserror::Error)]
#[cfg_attr(feature = "borsh", derive(borsh::BorshSerialize, borsh::BorshDeserialize))]
pub enum Fault {
    /// It panicked. Only the error output of the machine has the message.
    #[error("it panicked")]
    Panicked,
    /// It awaited a future from outside of this crate. No agreed order says when such a future is ready.
    #[error("it awaited something other than a deterministic lock")]
    ForeignAwait,
    /// It made a second request while one was outstanding, for example by
    /// `join!` or `select!` over two locks.
    #[error("it asked for a lock while it was already waiting for one")]
    SecondRequest,
    /// It dropped or leaked a request that it had begun to await.
    #[error("it gave up a lock request that was outstanding")]
    DroppedRequest,
    /// It used a lock, condition or barrier whose first user belongs to another scheduler.
    #[error("it asked for a lock of another scheduler")]
    OtherScheduler,
    /// It asked for a lock that it holds, or for write access while it reads.
    #[error("it asked for a lock that it already holds")]
    Relock,
    /// It was the youngest task of a cycle of waits, or it needed the help of
    /// tasks behind a suspension marker.
    #[error("it waited in a circle with other tasks, each for a lock that the next one holds")]
    Deadlock,
    /// It was granted a lock whose value is gone, because an earlier owner leaked its guard or moved it away.
    #[error("the value behind a lock was lost when an earlier owner leaked its guard")]
    ValueLost,
    /// It waited on a condition with the guard of another task.
    #[error("it waited on a condition with a mutex that it does not hold")]
    MutexNotHeld,
    /// It waited on a condition on which other tasks waited with another mutex.
    #[error("it waited on a condition with another mutex than those who already wait there")]
    OtherMutex,
    /// It asked for more permits than the semaphore has.
    #[error("it asked for more permits than the semaphore has")]
    TooManyPermits,
    /// It had to wait on a condition or at a barrier while `waiting_max` tasks waited already, or
    /// beyond its [quota](crate::WaitQuota).
    #[error("too many tasks wait already")]
    TooManyWaiting,
    /// It spawned a task while `spawned_max` spawned tasks were live.
    #[error("too many spawned tasks live already")]
    TooManySpawned,
    /// It is restartable and waited after it had written or spawned, with another lock held, or at a barrier;
    /// or a restartable task spawned it.
    #[error("it waited on a condition after it had written, or while it held another lock")]
    WaitAfterWrite,
}

/// Learns how a task proceeds and ends. Every function of a [`TaskEnd`] is a sink.
///
/// The calls are made outside of all tasks, must not block and may admit further tasks. Panics in them are
/// dropped. The calls about waits are made one after the other for all tasks of a scheduler. Their order is
/// that in which the waits began and ended, which follows from the agreed order.
pub trait Sink<O>: Send {
    /// The task waits on a condition. It has had no effect and will begin from the top. The call comes before
    /// any poll of a task that this wait lets continue.
    fn waits(&mut self) {}

    /// The task no longer waits. The call comes before the next poll of this
    /// task and of the task that woke it.
    fn woken(&mut self, by: WokenBy) {
        let _ = by;
    }

    /// The task is over. This is the last call. The ends of different tasks come in any order.
    fn ended(self, end: TaskEnd<O>);
}

impl<O, F: FnOnce(TaskEnd<O>) + Send> Sink<O> for F {
    fn ended(self, end: TaskEnd<O>) {
        self(end);
    }
}

/// The reason why a waiting task was woken.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum WokenBy {
    /// The admitted task with this number, or one of its descendants, notified.
    Task(u64),
    /// A recall woke all restartable tasks.
    Recall,
}

/// The result of a poll.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Polled {
    /// The task stopped at this request.
    Asks(Op),
    /// The task computes elsewhere, without a thread.
    Away,
    /// The task is over, with or without a fault.
    Over(Option<Fault>),
}

/// The future and the sink of a task, independent of their types.
pub(crate) trait Work: Send {
    /// Polls the future and keeps its output.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()>;
    /// Drops the future. Called inside the task, so that its guards unlock.
    fn abandon(&mut self);
    /// Reports to the sink that the task waits.
    fn waits(&mut self);
    /// Reports to the sink that the task no longer waits.
    fn woken(&mut self, by: WokenBy);
    /// Reports to the sink how the task ended.
    fn report(self: Box<Self>, fault: Option<Fault>);
}

/// A future, the function that makes it, and the sink.
pub(crate) struct Job<M, F: Future, S> {
    make: M,
    future: Option<Pin<Box<F>>>,
    output: Option<F::Output>,
    sink: S,
}

impl<F: Future, S> Job<(), F, S> {
    /// A job whose future exists already.
    pub(crate) fn once(future: F, sink: S) -> Job<Once, F, S> {
        Job { make: Once, future: Some(Box::pin(future)), output: None, sink }
    }
}

impl<M: Fn() -> F, F: Future, S> Job<Again<M>, F, S> {
    /// A job that can begin again from the top.
    pub(crate) fn again(make: M, sink: S) -> Job<Again<M>, F, S> {
        Job { make: Again(make), future: None, output: None, sink }
    }
}

pub(crate) trait Make<F>: Send {
    /// Makes the future of a job.
    fn make(&self) -> F;
}

/// For a future that was given.
pub(crate) struct Once;

impl<F> Make<F> for Once {
    fn make(&self) -> F {
        unreachable!("a task that is over is not polled")
    }
}

/// Makes a new future whenever the task begins.
pub(crate) struct Again<M>(M);

impl<F, M: Fn() -> F + Send> Make<F> for Again<M> {
    fn make(&self) -> F {
        (self.0)()
    }
}

impl<M, F, S> Work for Job<M, F, S>
where
    M: Make<F>,
    F: Future + Send,
    F::Output: Send,
    S: Sink<F::Output>,
{
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let future = self.future.get_or_insert_with(|| Box::pin(self.make.make()));
        future.as_mut().poll(cx).map(|output| self.output = Some(output))
    }

    fn abandon(&mut self) {
        self.future = None;
    }

    fn waits(&mut self) {
        self.sink.waits();
    }

    fn woken(&mut self, by: WokenBy) {
        self.sink.woken(by);
    }

    fn report(self: Box<Self>, fault: Option<Fault>) {
        let end = match (fault, self.output) {
            (None, Some(output)) => TaskEnd::Done(output),
            (fault, _) => TaskEnd::Fault(fault.expect("a task without fault has an output")),
        };
        self.sink.ended(end);
    }
}

/// Makes the future of [`crate::on_fault`].
pub(crate) type Cleanup = Box<dyn FnOnce(Fault) -> CleanupFuture + Send>;

type CleanupFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A task that runs its cleanup.
pub(crate) struct Failing {
    pub(crate) failed: Box<dyn Work>,
    pub(crate) fault: Fault,
    pub(crate) cleanup: Option<CleanupFuture>,
}

impl Work for Failing {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.cleanup.as_mut().expect("a task that is over is not polled").as_mut().poll(cx)
    }

    fn abandon(&mut self) {
        self.cleanup = None;
    }

    fn waits(&mut self) {
        self.failed.waits();
    }

    fn woken(&mut self, by: WokenBy) {
        self.failed.woken(by);
    }

    fn report(self: Box<Self>, _: Option<Fault>) {
        self.failed.report(Some(self.fault));
    }
}

#[derive(Debug)]
pub(crate) struct Panicked;

/// Runs code of the application and catches its panic. State that the code leaves half changed is its own,
/// behind locks that are free again.
pub(crate) fn guarded<R>(run: impl FnOnce() -> R) -> Result<R, Panicked> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|payload| {
        // The destructor of the payload may panic too. The payload of that panic
        // is leaked, to avoid a third one.
        if let Err(payload) = catch_unwind(AssertUnwindSafe(|| drop(payload))) {
            std::mem::forget(payload);
        }
        Panicked
    })
}
