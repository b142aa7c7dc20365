//! Sends the writes of a controller to the ledger, in their order, until each has arrived or the term has
//! ended.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use smr_offer_state::commands::{Any, Fenced};
use smr_offer_state::{Reason, Refusal};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tracing::warn;

use crate::ledger::encoded;
use crate::server::Server;
use crate::term::Term;

const RETRY_AFTER: Duration = Duration::from_millis(200);

pub(super) struct Writer {
    epoch: u64,
    queue: UnboundedSender<Item>,
}

enum Item {
    Write(Vec<u8>),
    Flush(Box<dyn FnOnce() + Send>),
}

impl Writer {
    /// It runs on the `main` runtime, so it also sends while the thread of the controller waits for it.
    pub(super) fn start(server: Arc<Server>, term: Arc<Term>, main: &Handle) -> Writer {
        let ((queue, mut items), epoch) = (unbounded_channel(), term.epoch);
        main.spawn(async move {
            while let Some(item) = items.recv().await {
                match item {
                    Item::Write(command) => deliver(&server, &term, command).await,
                    Item::Flush(done) => done(),
                }
            }
        });
        Writer { epoch, queue }
    }

    pub(super) fn send<W>(&self, write: W)
    where
        Any: From<Fenced<W>>,
    {
        // The task ends only with the process.
        let _ = self.queue.send(Item::Write(encoded(Fenced { epoch: self.epoch, write })));
    }

    /// Waits until this write and all earlier ones are in the ledger. If the term ends instead, the fence
    /// keeps the caller from continuing.
    pub(super) async fn write<W>(&self, write: W)
    where
        Any: From<Fenced<W>>,
    {
        self.send(write);
        let (done, flushed) = oneshot::channel::<()>();
        let _ = self.queue.send(Item::Flush(Box::new(|| drop(done))));
        let _ = flushed.await;
    }

    /// Waits until all writes are in the ledger, or the term has ended. It blocks the thread.
    pub(super) fn flush(&self) {
        let (done, flushed) = mpsc::channel::<()>();
        let _ = self.queue.send(Item::Flush(Box::new(|| drop(done))));
        let _ = flushed.recv();
    }
}

/// Each write may arrive twice: at worst, a line of progress repeats.
async fn deliver(server: &Server, term: &Term, command: Vec<u8>) {
    while term.lasts() {
        match server.ledger.send(command.clone()).await {
            Err(Refusal { reason: Reason::Unavailable, .. }) => tokio::time::sleep(RETRY_AFTER).await,
            Err(Refusal { reason: Reason::Forbidden, .. }) => term.end(),
            // Another attempt would get the same refusal, and hold up the end of the operation.
            Err(error) => return warn!(%error, "the ledger refuses a write"),
            Ok(()) => return,
        }
    }
}
