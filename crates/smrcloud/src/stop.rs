//! Signals that ask a command to end.

use std::future::pending;

use smr_admin::operations::supervise::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Remembers that this command was asked to end, for steps that look one after another: a signal that comes
/// between two of them is not lost.
///
/// Until a command listens, a signal ends its process at once. So it listens before it creates anything that
/// it must remove, and before it says that it is ready.
#[derive(Clone)]
pub(crate) struct Stop(watch::Receiver<Option<SignalKind>>);

impl Stop {
    /// Listens from now on, in the runtime that calls it. A closed terminal does not count: it would end a
    /// service by surprise.
    pub(crate) fn listen() -> Self {
        // The handler stays when its stream is dropped.
        drop(signal(SignalKind::hangup()));
        Self::at([SignalKind::interrupt(), SignalKind::terminate()])
    }

    /// As [`Stop::listen`], but a closed terminal counts too.
    pub(crate) fn listen_also_for_hangup() -> Self {
        Self::at([SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()])
    }

    fn at(kinds: impl IntoIterator<Item = SignalKind>) -> Self {
        let (asked, heard) = watch::channel(None);
        for kind in kinds {
            // Without a handler, the signal ends the process, and attached replicas end with it.
            let (Ok(mut signals), asked) = (signal(kind), asked.clone()) else { continue };
            tokio::spawn(async move {
                signals.recv().await;
                asked.send_modify(|first| *first = first.or(Some(kind)));
            });
        }
        Self(heard)
    }

    /// Waits until this command is or was asked to end.
    pub(crate) async fn asked(&self) {
        if self.0.clone().wait_for(Option::is_some).await.is_err() {
            pending::<()>().await;
        }
    }

    /// The result of `work`, or `None` if this command is asked to end first.
    pub(crate) async fn unless_asked<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.asked() => None,
            done = work => Some(done),
        }
    }

    pub(crate) fn is_asked(&self) -> bool {
        self.0.borrow().is_some()
    }

    /// Waits for the first signal.
    pub(crate) async fn signal(&self) -> Signal {
        self.asked().await;
        if *self.0.borrow() == Some(SignalKind::terminate()) { Signal::Shutdown } else { Signal::Interrupt }
    }
}

/// Waits until this command is asked to end. It listens only from its first poll.
pub(crate) async fn stopped() {
    Stop::listen().asked().await;
}
