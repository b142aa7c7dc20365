//! The state of a task between its polls: its requests, its work, and how it may wait.

use std::sync::Arc;
use std::task::{Poll, Waker};

use crate::core::{KeyRequest, LockId, Op, Share, TaskId, Then};
use crate::executor::returned::Returned;
use crate::executor::shared::away::Away;
use crate::task::{Cleanup, Failing, Fault, Panicked, Polled, WokenBy, Work, guarded};

/// The waker with which tasks are polled. It does nothing, since the core decides which tasks continue. It is
/// recognised by its address, because its table of functions may exist several times.
pub(crate) static WAKER: &Waker = Waker::noop();

/// A task between two polls. It is one pointer, because it moves several times from one poll to the next.
pub(crate) struct Body {
    pub(crate) stand: Box<Stand>,
}

pub(crate) const WORK: &str = "a task between two polls has its work";

impl Body {
    pub(crate) fn new(mut stand: Stand, work: Box<dyn Work>) -> Body {
        stand.work = Some(work);
        Body { stand: Box::new(stand) }
    }

    /// Reports to the sink how the task ended.
    pub(crate) fn report(mut self, fault: Option<Fault>) {
        // The panic of a sink was printed. It must not end the thread, which other tasks need.
        let _ = guarded(|| {
            let work = self.stand.work.take().expect(WORK);
            drop(self.stand);
            work.report(fault);
        });
    }

    /// Lets a task continue with its cleanup. For the core it has not stopped running.
    #[cold]
    pub(crate) fn clean_up(mut self, cleanup: Cleanup, fault: Fault) -> Body {
        let Stand { task, requests, held, times, .. } = *self.stand;
        let failed = self.stand.work.take().expect(WORK);
        let fresh = Stand::new(task, Kind::Restless, self.stand.returned.clone());
        self.discard();
        let work = Failing { failed, fault, cleanup: Some(cleanup(fault)) };
        Body::new(Stand { requests, held, times, ..fresh }, Box::new(work))
    }

    /// Reports to the sink that the task waits.
    pub(crate) fn waits(&mut self) {
        let _ = guarded(|| self.stand.work.as_mut().expect(WORK).waits());
    }

    /// Reports to the sink that the task waits no longer.
    pub(crate) fn woken(&mut self, by: WokenBy) {
        let _ = guarded(|| self.stand.work.as_mut().expect(WORK).woken(by));
    }

    /// Drops a task that will never run again. Panics in its destructors are caught.
    pub(crate) fn discard(self) {
        let _ = guarded(|| drop(self));
    }
}

/// The requests and the state of a task, kept between its polls.
pub(crate) struct Stand {
    pub(crate) task: TaskId,
    /// The task's future and sink; absent while the task is polled.
    pub(crate) work: Option<Box<dyn Work>>,
    pub(crate) returned: Returned,
    /// Requests made so far, which is the number of the latest one.
    requests: u64,
    asked: Option<Asked>,
    /// A granted request whose future was not polled since.
    granted: Option<u64>,
    /// The first fault, which ends the task.
    fault: Option<Fault>,
    pub(crate) cleanup: Option<Cleanup>,
    /// Another task has woken this one since its last request.
    pub(crate) woken: bool,
    /// The task that the outstanding request spawns.
    pub(crate) child: Option<Box<dyn Work>>,
    /// The keys for which the outstanding request takes its turn.
    pub(crate) keys: Option<Box<KeyRequest>>,
    /// That request has cost the task its key locks.
    pub(crate) is_undone: bool,
    /// Set in a poll that stops at [`crate::compute_elsewhere`].
    away: Option<Arc<Away>>,
    /// Guards and permits that the task has.
    pub(crate) held: u32,
    /// The task had write access to the value of a lock, or spawned a task.
    pub(crate) wrote: bool,
    pub(crate) kind: Kind,
    /// `None` until the task sets its time.
    pub(crate) times: Option<Times>,
    /// The next request passes it to the core.
    pub(crate) quota: Option<crate::core::WaitQuota>,
    /// The future is being dropped, to be made again.
    restarting: bool,
    /// How many more requests may be granted within this poll. 0 where a try is not worthwhile.
    pub(crate) streak: u32,
}

/// How a task may wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// Waits like a thread.
    Plain,
    /// Waits only before it has had an effect, and begins from the top.
    Restartable,
    /// May not wait: a restartable task has spawned it, or it runs its cleanup.
    Restless,
}

struct Asked {
    op: Op,
    request: u64,
    /// Wakes a future inside the task that polls its children only when woken, like `FuturesUnordered`.
    /// `None` if the task was polled with [`WAKER`] itself.
    waker: Option<Waker>,
}

impl Stand {
    pub(crate) fn new(task: TaskId, kind: Kind, returned: Returned) -> Stand {
        Stand {
            task,
            work: None,
            returned,
            requests: 0,
            asked: None,
            granted: None,
            fault: None,
            cleanup: None,
            woken: false,
            child: None,
            keys: None,
            is_undone: false,
            away: None,
            held: 0,
            wrote: false,
            kind,
            times: None,
            quota: None,
            restarting: false,
            streak: 0,
        }
    }

    /// The lock of which the stopped task wants exclusive ownership, if the task has no fault.
    #[inline]
    pub(crate) fn wants_lock(&self) -> Option<LockId> {
        match &self.asked {
            Some(Asked { op: Op::Acquire { lock, share: Share::All }, waker: None, .. })
                if self.fault.is_none() && self.granted.is_none() =>
            {
                Some(*lock)
            }
            _ => None,
        }
    }

    /// Marks the outstanding request as granted. Returns the waker to call.
    #[inline]
    pub(crate) fn grant(&mut self) -> Option<Waker> {
        let Asked { op, request, waker } = self.asked.take()?;
        self.granted = Some(request);
        self.held += u32::from(matches!(op, Op::Acquire { .. }));
        waker
    }

    /// Records a new request of the running task and returns its number. `None`: the task may not continue.
    #[inline]
    pub(crate) fn ask(&mut self, op: Op, waker: &Waker) -> Option<u64> {
        self.refuse_second();
        if self.fault.is_some() {
            return None;
        }
        self.requests += 1;
        self.woken = false;
        let waker = (!std::ptr::eq(waker, WAKER)).then(|| waker.clone());
        self.asked = Some(Asked { op, request: self.requests, waker });
        Some(self.requests)
    }

    /// Records that the task needs no thread until `away` is woken.
    pub(crate) fn leave(&mut self, away: Arc<Away>) {
        self.refuse_second();
        self.away = Some(away);
    }

    /// The waker of a task that has left in its last poll.
    pub(crate) fn take_away(&mut self) -> Option<Arc<Away>> {
        self.away.take()
    }

    #[inline]
    fn refuse_second(&mut self) {
        if self.asked.is_some() || self.granted.is_some() || self.away.is_some() {
            self.fail(Fault::SecondRequest);
        }
    }

    /// Whether `request` has been granted. Returns true once.
    #[inline]
    pub(crate) fn take_granted(&mut self, request: u64) -> bool {
        self.fault.is_none() && self.granted.take_if(|granted| *granted == request).is_some()
    }

    /// Notes that a request was dropped before its future saw the grant.
    pub(crate) fn give_up(&mut self) {
        if !self.restarting {
            self.fail(Fault::DroppedRequest);
        }
    }

    /// Ends the task with `fault` when its poll returns. The first fault counts.
    pub(crate) fn fail(&mut self, fault: Fault) {
        self.fault.get_or_insert(fault);
    }

    /// How the task may wait now.
    fn wait(&self) -> Result<Then, Fault> {
        match self.kind {
            Kind::Plain => Ok(Then::Relock),
            Kind::Restartable if !self.wrote && self.held == 1 => Ok(Then::Restart),
            Kind::Restartable | Kind::Restless => Err(Fault::WaitAfterWrite),
        }
    }

    /// Begins a poll. The outstanding request, if any, has been granted. Returns the waker to call.
    ///
    /// # Errors
    /// The fault for which the task may not be polled.
    pub(crate) fn resume(&mut self) -> Result<Option<Waker>, Fault> {
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        Ok(self.grant())
    }

    /// Ends a poll, and decides what the task does next.
    pub(crate) fn verdict(&mut self, result: Result<Poll<()>, Panicked>) -> Polled {
        let outstanding = self.asked.as_ref().map(|asked| asked.op);
        let leaked = outstanding.is_some() || self.granted.is_some();
        let over = match (result, self.fault) {
            // First, because unwinding drops requests too.
            (Err(Panicked), _) => Some(Fault::Panicked),
            (Ok(_), Some(fault)) => Some(fault),
            (Ok(Poll::Ready(())), None) => leaked.then_some(Fault::DroppedRequest),
            (Ok(Poll::Pending), None) => match outstanding {
                Some(op) => match admissible(self, op) {
                    Ok(op) => return Polled::Asks(op),
                    Err(fault) => Some(fault),
                },
                None if self.away.is_some() => return Polled::Away,
                None => Some(Fault::ForeignAwait),
            },
        };
        // Requests that destructors make from now on are ignored.
        self.fault = Some(over.unwrap_or(Fault::DroppedRequest));
        Polled::Over(over)
    }

    /// Resets the task to its beginning. Requests keep counting, so that a request of an earlier
    /// run is not taken for a new one.
    pub(crate) fn restart(&mut self) {
        let fresh = Stand::new(self.task, self.kind, self.returned.clone());
        *self =
            Stand { requests: self.requests, work: self.work.take(), cleanup: self.cleanup.take(), ..fresh };
    }
}

/// Checks a request, and completes it for the core.
fn admissible(stand: &mut Stand, op: Op) -> Result<Op, Fault> {
    match op {
        Op::Wait { condition, lock, .. } => {
            let then = stand.wait()?;
            stand.restarting = then == Then::Restart;
            Ok(Op::Wait { condition, lock, then })
        }
        // Other tasks see an arrival, so it is an effect, and a wait after an effect is not allowed.
        Op::Arrive(_) if stand.kind != Kind::Plain => Err(Fault::WaitAfterWrite),
        op => Ok(op),
    }
}

/// The times of a task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    pub(crate) now: u64,
    /// The end of all waits.
    pub(crate) until: u64,
    /// The end of the current wait.
    pub(crate) limit: u64,
}
