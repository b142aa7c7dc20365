//! Posts the events of a stream as webhooks, in order and each at least once. `smrcloud deliver` and the
//! leader of an offer run this.

mod receiver;
mod retries;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use smr_client::{StreamEvent, StreamFailure, Worker};
use smr_text::time::span;
use smr_transport::tls::system_seed;
use smr_wire::delivery::Failures;
use smr_wire::stream::StreamError;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::{sleep, timeout};

use receiver::Rejection;
pub use receiver::{Receiver, Secret};
use retries::Schedule;

/// From this pause on, the warning says how to cut it short.
const LONG_PAUSE: Duration = Duration::from_mins(1);

/// The pause after the service has failed to answer.
const SERVICE_PAUSE: Duration = Duration::from_secs(1);

/// The delivery of one stream to one receiver.
pub struct Delivery {
    stream: String,
    receiver: Arc<Receiver>,
    retries: Retries,
    /// Before the next event.
    pause: Duration,
}

/// By default, later events wait until an event is delivered.
#[derive(Default)]
pub struct Retries {
    /// An event is set aside after so many failures.
    pub attempts: Option<NonZeroU32>,
    /// Between the attempts at an event. The last one repeats.
    pub pauses: Vec<Duration>,
}

/// An event that is delivered, or set aside.
#[derive(Serialize)]
pub struct Passed {
    /// Its position in the stream.
    pub number: u64,
    key: String,
    attempts: u32,
    /// The reason, if the event was set aside.
    pub aside: Option<String>,
    /// The receiver's wish for a pause holds for the next event too.
    #[serde(skip)]
    pause: Duration,
}

/// The reason why an event has not passed.
#[derive(Debug, thiserror::Error)]
pub enum Interruption {
    /// The service has refused a request of the worker, or has not answered.
    #[error(transparent)]
    Service(#[from] StreamFailure),
    /// The event stays unacknowledged.
    #[error("the receiver answers 410: it wants no further events")]
    Gone,
    /// The thread of an attempt has panicked, or its runtime shuts down.
    #[error(transparent)]
    Aborted(#[from] JoinError),
}

impl Delivery {
    /// `stream` is that of the worker that [`Delivery::next`] gets.
    #[must_use]
    pub fn new(stream: &str, receiver: Receiver, retries: Retries) -> Delivery {
        Delivery { stream: stream.to_owned(), receiver: Arc::new(receiver), retries, pause: Duration::ZERO }
    }

    /// Waits until the next event has passed. `warn` gets each failure on the way.
    ///
    /// # Errors
    /// A failure that another attempt would only repeat.
    pub async fn next(&mut self, worker: &mut Worker, warn: &dyn Fn(&str)) -> Result<Passed, Interruption> {
        if !self.pause.is_zero() {
            warn(&next_attempt(self.pause));
            // `--retry` interrupts the lease.
            let _ = timeout(std::mem::take(&mut self.pause), worker.lost()).await;
        }
        loop {
            match self.pass_next(worker, warn).await {
                Err(Interruption::Service(failure)) if failure.may_pass() => warn(&failure.to_string()),
                result => return result.inspect(|passed| self.pause = passed.pause),
            }
            sleep(SERVICE_PAUSE).await;
        }
    }

    async fn pass_next(&self, worker: &mut Worker, warn: &dyn Fn(&str)) -> Result<Passed, Interruption> {
        let event = worker.next().await?;
        if !worker.pause().is_zero() {
            let (number, next) = (event.cursor.number, next_attempt(worker.pause()));
            warn(&format!("event {number} has failed before; {next}"));
        }
        let passed = self.post(worker, &event, warn).await?;
        match &passed.aside {
            Some(reason) => worker.set_aside(&event, reason).await?,
            None => worker.acknowledge(&event).await?,
        }
        Ok(passed)
    }

    async fn post(
        &self,
        worker: &mut Worker,
        event: &StreamEvent,
        warn: &dyn Fn(&str),
    ) -> Result<Passed, Interruption> {
        let (number, key) = (event.cursor.number, event.key(&self.stream));
        let passed =
            |attempts, aside| Passed { number, key: key.clone(), attempts, aside, pause: Duration::ZERO };
        let is_last = |attempt| self.retries.attempts.is_some_and(|most| attempt >= most.get());
        let Some(body) = receiver::body(&self.stream, event) else {
            return Ok(passed(0, Some("the replicas had different values for it".to_owned())));
        };
        loop {
            let Failures { count, reason } = worker.attempt(event).await?;
            if is_last(count) {
                return Ok(passed(count, Some(reason)));
            }
            let (receiver, id, body) = (Arc::clone(&self.receiver), key.clone(), body.clone());
            let posted = tokio::select! {
                posted = spawn_blocking(move || receiver.post(&id, &body)) => posted,
                () = worker.lost() => return Err(Interruption::Service(StreamError::LeaseLost.into())),
            };
            let attempts = count.saturating_add(1);
            match posted? {
                Ok(()) => return Ok(passed(attempts, None)),
                Err(Rejection::Gone) => return Err(Interruption::Gone),
                Err(Rejection::Failed { why, retry_after }) if is_last(attempts) => {
                    return Ok(Passed { pause: retry_after, ..passed(attempts, Some(why)) });
                }
                Err(Rejection::Failed { why, retry_after }) => {
                    let pause =
                        self.schedule().pause(attempts, retry_after, system_seed().unwrap_or_default()[0]);
                    worker.fail(event, &why, pause).await?;
                    warn(&format!("event {number}: {why}; {}", next_attempt(pause)));
                }
            }
        }
    }

    fn schedule(&self) -> Schedule<'_> {
        match (&self.retries.pauses[..], self.retries.attempts) {
            ([], None) => Schedule::Endless,
            ([], Some(_)) => Schedule::Limited,
            (pauses, _) => Schedule::Listed(pauses),
        }
    }
}

fn next_attempt(pause: Duration) -> String {
    if pause < LONG_PAUSE {
        return format!("the next attempt follows in {pause:.0?}");
    }
    let pause = span(pause.as_secs() * 1000);
    format!("the next attempt follows in {pause}, or after `smrcloud consumers --retry`")
}
