//! Runs a host without a network, for the test kits, a rehearsal, a comparison and a replay.
//!
//! ```text
//!   caller --operations--> host --events--> Inbox --> Driver::wait --> caller
//!                           ^-- polled in a seeded order, or by threads
//! ```
//!
//! The callers differ in when they give up a silent host, so each passes that rule to [`Driver::wait`].

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use smr_scheduler::{Seeded, Workers};

use crate::host::{AnyHost, EventSink, HostEvent};

/// A host whose commands run. Dropping it waits for its threads, unless it was [abandoned](Driver::abandon).
pub struct Driver {
    /// Dropped first, so that no thread polls the tasks of a closed host.
    executor: Executor,
    host: Arc<dyn AnyHost>,
    inbox: Inbox,
}

impl Driver {
    /// Commands run inside [`Driver::wait`], in the order of `seed`. The application must be part of this
    /// process, and `host` must report to `inbox`.
    #[must_use]
    pub fn seeded(host: Arc<dyn AnyHost>, inbox: Inbox, seed: u64) -> Driver {
        Driver { executor: Executor::Seeded(Seeded::new(seed)), host, inbox }
    }

    /// Commands run on `count` threads. `host` must report to `inbox`.
    ///
    /// # Errors
    /// The system refuses a thread.
    pub fn threaded(host: Arc<dyn AnyHost>, inbox: Inbox, count: NonZeroUsize) -> io::Result<Driver> {
        Ok(Driver { executor: Executor::Threads(Workers::start(host.scheduler(), count)?), host, inbox })
    }

    /// The host, which takes the operations.
    #[must_use]
    pub fn host(&self) -> &dyn AnyHost {
        &*self.host
    }

    /// Waits for the next event, and calls `give_up` after each `pause` without one. A seeded driver calls it
    /// as soon as no task can run; no event can follow then.
    ///
    /// # Errors
    /// The first reason that `give_up` returns.
    pub fn wait<Reason>(
        &mut self,
        pause: Duration,
        mut give_up: impl FnMut(&dyn AnyHost) -> Option<Reason>,
    ) -> Result<HostEvent, Reason> {
        loop {
            if let Some(event) = self.event_within(pause) {
                return Ok(event);
            }
            if let Some(reason) = give_up(self.host()) {
                return Err(reason);
            }
            assert!(matches!(self.executor, Executor::Threads(_)), "no thread can end this wait");
        }
    }

    /// The sink for a host that will [replace](Driver::replace_host) the current one.
    #[must_use]
    pub fn sink(&self) -> EventSink {
        self.inbox.sink()
    }

    /// Continues with another host. Unread events of the previous one stay.
    ///
    /// # Errors
    /// The system refuses a thread.
    pub fn replace_host(&mut self, host: Arc<dyn AnyHost>) -> io::Result<()> {
        if let Executor::Threads(workers) = &mut self.executor {
            let count = NonZeroUsize::new(workers.count()).expect("workers have a thread");
            *workers = Workers::start(host.scheduler(), count)?;
        }
        self.host = host;
        Ok(())
    }

    /// Stops the threads without waiting, because that of an endless command cannot be joined.
    pub fn abandon(&mut self) {
        if let Executor::Threads(workers) = std::mem::replace(&mut self.executor, Executor::Abandoned) {
            workers.abandon();
        }
    }

    fn event_within(&mut self, pause: Duration) -> Option<HostEvent> {
        match &mut self.executor {
            Executor::Seeded(order) => {
                order.run(self.host.scheduler());
                self.inbox.events.try_recv().ok()
            }
            Executor::Threads(_) => self.inbox.events.recv_timeout(pause).ok(),
            Executor::Abandoned => None,
        }
    }
}

/// The unread events of a host. It exists before the host, which needs its sink.
pub struct Inbox {
    sink: EventSink,
    events: Receiver<HostEvent>,
}

impl Inbox {
    /// Adds events to this inbox.
    #[must_use]
    pub fn sink(&self) -> EventSink {
        Arc::clone(&self.sink)
    }
}

impl Default for Inbox {
    fn default() -> Inbox {
        let (sender, events) = channel();
        Inbox { sink: Arc::new(move |event| drop(sender.send(event))), events }
    }
}

enum Executor {
    Seeded(Seeded),
    Threads(Workers),
    Abandoned,
}
