//! The task that this thread polls, and its requests.
//!
//! A request reaches the core only after the poll in which it was made. So misuse (a second request, a
//! dropped one) is found before the core learns of the request. It then looks the same on every replica,
//! however soon the lock would have been granted.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::core::{LockId, Op, Share, Then};
use crate::executor::shared::stand::{Body, Stand, WAKER, WORK};
use crate::executor::shared::{Choose, Shared};
use crate::task::{Fault, Panicked, Polled, guarded};

thread_local! {
    static CURRENT: RefCell<Option<Current>> = const { RefCell::new(None) };
    /// Whether this thread has looked for its task in vain.
    static HAS_MISSED: Cell<bool> = const { Cell::new(false) };
}

/// The task that this thread polls.
pub(crate) struct Current {
    pub(crate) shared: Arc<Shared>,
    pub(crate) stand: Box<Stand>,
}

impl Current {
    /// Whether the request at which the task stopped was granted at once, so
    /// that the task can be polled again.
    #[inline]
    fn continues(&mut self) -> bool {
        let Some(lock) = self.stand.wants_lock().filter(|_| self.stand.streak > 0) else { return false };
        if self.shared.grant_at_once(&self.stand, lock) {
            self.stand.streak -= 1;
            self.stand.grant();
            true
        } else {
            self.stand.streak = 0;
            false
        }
    }

    /// Gives back the task's share of a lock.
    #[inline]
    pub(crate) fn hand_back(&mut self, lock: LockId, share: Share) {
        self.stand.held -= 1;
        if share != Share::All || !self.stand.returned.leave(lock) {
            self.shared.unlock(self.stand.task, lock, share);
        }
    }
}

/// Polls `body` once and carries out the consequences. Returns the task to poll next.
pub(crate) fn step(shared: Arc<Shared>, body: Body, choose: &mut impl Choose) -> (Arc<Shared>, Option<Body>) {
    let (shared, mut body, polled) = poll(body, shared);
    let next = match polled {
        Polled::Asks(op) => shared.ask(body, op, choose),
        Polled::Away => shared.set_aside(body, choose),
        Polled::Over(Some(fault)) if let Some(cleanup) = body.stand.cleanup.take() => {
            Some(body.clean_up(cleanup, fault))
        }
        Polled::Over(fault) => {
            shared.end(&body);
            body.report(fault);
            shared.next(choose)
        }
    };
    (shared, next)
}

/// Polls the task, as the thread's current one, until it stops at a request that is not granted at once.
/// When the task is over, its future is dropped, and the guards in it unlock.
fn poll(body: Body, shared: Arc<Shared>) -> (Arc<Shared>, Body, Polled) {
    let Body { mut stand } = body;
    let mut work = stand.work.take().expect(WORK);
    let (shared, mut stand, result) = match stand.resume() {
        Ok(waker) => within(shared, stand, || {
            guarded(|| {
                // Some futures poll their children only when these were woken.
                waker.into_iter().for_each(Waker::wake);
                let mut cx = Context::from_waker(WAKER);
                loop {
                    let polled = work.poll(&mut cx);
                    if polled.is_ready() || !continues() {
                        return polled;
                    }
                }
            })
        }),
        Err(_) => (shared, stand, Ok(Poll::Pending)),
    };
    let polled = stand.verdict(result);
    let restarts = matches!(polled, Polled::Asks(Op::Wait { then: Then::Restart, .. }));
    if matches!(polled, Polled::Asks(_) | Polled::Away) && !restarts {
        stand.work = Some(work);
        return (shared, Body { stand }, polled);
    }
    let (shared, mut stand, abandoned) = within(shared, stand, || guarded(|| work.abandon()));
    let polled = match (polled, abandoned) {
        (polled, Ok(())) => polled,
        (Polled::Over(Some(fault)), Err(Panicked)) => Polled::Over(Some(fault)),
        (_, Err(Panicked)) => Polled::Over(Some(Fault::Panicked)),
    };
    stand.work = Some(work);
    (shared, Body { stand }, polled)
}

/// Runs `f` as `task`. `f` must not unwind.
fn within<R>(shared: Arc<Shared>, stand: Box<Stand>, f: impl FnOnce() -> R) -> (Arc<Shared>, Box<Stand>, R) {
    let outer = CURRENT.replace(Some(Current { shared, stand }));
    let result = f();
    let current = CURRENT.replace(outer).expect("a replaced current task is put back");
    (current.shared, current.stand, result)
}

/// Gives `look` the current task of this thread, if any. `look` must not run code of the
/// application, which could come here again.
pub(crate) fn with<R>(look: impl FnOnce(Option<&mut Current>) -> R) -> R {
    CURRENT.with_borrow_mut(|current| {
        if current.is_none() {
            HAS_MISSED.set(true);
        }
        look(current.as_mut())
    })
}

/// Runs `work` outside of all tasks. `None` if it has used a lock or anything else that needs a task. Such a
/// use panics, and `work` has to catch that.
pub fn without_task<R>(work: impl FnOnce() -> R) -> Option<R> {
    HAS_MISSED.set(false);
    let result = work();
    (!HAS_MISSED.get()).then_some(result)
}

/// Whether the task, which stopped at a request, continues in the same poll.
fn continues() -> bool {
    with(|current| current.is_some_and(Current::continues))
}

pub(crate) fn is_inside() -> bool {
    with(|current| current.is_some())
}
