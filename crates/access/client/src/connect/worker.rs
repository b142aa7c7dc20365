//! A worker of an outbox: it holds the lease of a consumer, and moves its cursor.

use std::time::Duration;

use smr_transport::tls::system_seed;
use smr_wire::delivery::{self, Backlog, Failures, PAUSE_MS_MAX, Report};
use smr_wire::stream::{Answer, ConsumerVerb, Lease, REASON_BYTES_MAX, Start, StreamError, Verb};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::streams::{StreamFailure, Subscription};
use super::{BadClient, Client, ms_of};
use crate::follower::StreamEvent;

/// After this time without a renewal, another worker takes over.
const LEASE_MS: u64 = 6000;

const RENEW_EVERY: Duration = Duration::from_millis(LEASE_MS / 3);

/// Gets the events of a consumer in order, each at least once. Of several workers, one at a time gets them.
///
/// ```no_run
/// # async fn work(mut worker: smr_client::Worker) -> Result<(), smr_client::StreamFailure> {
/// # let send_mail = |_: &smr_client::StreamEvent| Ok::<(), String>(());
/// let event = worker.next().await?;
/// loop {
///     let failures = worker.attempt(&event).await?;
///     if failures.count >= 10 {
///         break worker.set_aside(&event, &failures.reason).await;
///     }
///     match send_mail(&event) {
///         Ok(()) => break worker.acknowledge(&event).await,
///         Err(reason) => worker.fail(&event, &reason, std::time::Duration::from_secs(1)).await?,
///     }
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Worker {
    consumer: Consumer,
    held: Option<Held>,
}

#[derive(Clone, Debug)]
struct Consumer {
    client: Client,
    stream: String,
    name: String,
    worker: u64,
}

#[derive(Debug)]
struct Held {
    epoch: u64,
    events: Subscription,
    /// Its one task ends when the lease may be lost.
    renewal: JoinSet<()>,
    /// The number of the last redelivery, while further ones may wait.
    redelivered: Option<u64>,
    /// Whether the next attempt may not be the first one at its event.
    may_repeat: bool,
    /// At the current event.
    failures: Failures,
    retry_at: Instant,
}

impl Client {
    /// A worker for a consumer of a readable stream. A new consumer begins with the oldest event.
    ///
    /// # Errors
    /// The operating system provides no random bytes.
    pub fn worker(&self, stream: &str, consumer: &str) -> Result<Worker, BadClient> {
        let seed = system_seed().ok_or(BadClient::Chance)?;
        let worker = u64::from_le_bytes(std::array::from_fn(|index| seed[index]));
        let consumer =
            Consumer { client: self.clone(), stream: stream.to_owned(), name: consumer.to_owned(), worker };
        Ok(Worker { consumer, held: None })
    }
}

impl Worker {
    /// Waits for the lease, and for the next event. [Acknowledge](Worker::acknowledge) it before the next
    /// call.
    ///
    /// # Errors
    /// As [`Subscription::next`]. A further call begins after the last acknowledged event.
    pub async fn next(&mut self) -> Result<StreamEvent, StreamFailure> {
        loop {
            let Some(Held { events, renewal, redelivered, may_repeat, .. }) = &mut self.held else {
                self.held = Some(self.consumer.hold().await?);
                continue;
            };
            if let Some(after) = *redelivered {
                let Consumer { client, stream, name, .. } = &self.consumer;
                let next = match client.redeliveries(stream, name, after).await {
                    Ok((waiting, _)) => waiting.into_iter().next(),
                    Err(failure) => {
                        self.held = None;
                        return Err(failure);
                    }
                };
                (*redelivered, *may_repeat) = (next.as_ref().map(|event| event.cursor.number), true);
                if let Some(event) = next {
                    return Ok(event);
                }
            }
            tokio::select! {
                biased;
                _ = renewal.join_next() => self.held = None,
                next = events.next() => match next {
                    // After a restore, the cursor of the consumer still holds.
                    Err(StreamFailure::Refused(StreamError::Diverged)) => self.held = None,
                    next => return next.inspect_err(|_| self.held = None),
                },
            }
        }
    }

    /// Waits for the [pause](Worker::pause), begins an attempt at `event`, and returns the earlier failures.
    /// They include attempts that have killed their worker. While events succeed, it sends no command.
    ///
    /// # Errors
    /// As [`Worker::acknowledge`]. Continue with [`Worker::next`].
    pub async fn attempt(&mut self, event: &StreamEvent) -> Result<Failures, StreamFailure> {
        if !self.pause().is_zero() {
            // The loss of the lease shows below.
            let _ = timeout(self.pause(), self.lost()).await;
        }
        let mut held = self.held.take().ok_or(StreamError::LeaseLost)?;
        if held.may_repeat {
            held.failures = self.consumer.report(held.epoch, event, Report::Begins).await?;
        }
        Ok(self.held.insert(held).failures.clone())
    }

    /// Notes that the attempt at `event` has failed. The next one follows after `pause`, at most a day.
    ///
    /// # Errors
    /// As [`Worker::attempt`].
    pub async fn fail(
        &mut self,
        event: &StreamEvent,
        reason: &str,
        pause: Duration,
    ) -> Result<(), StreamFailure> {
        let held = self.held.take().ok_or(StreamError::LeaseLost)?;
        let reason = reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned();
        let pause_ms = ms_of(pause).min(PAUSE_MS_MAX);
        let retry_at = Instant::now() + Duration::from_millis(pause_ms);
        let failures = self.consumer.report(held.epoch, event, Report::Failed { reason, pause_ms }).await?;
        self.held = Some(Held { failures, retry_at, may_repeat: true, ..held });
        Ok(())
    }

    /// The time until the next attempt, after a failure of this worker or an earlier one.
    #[must_use]
    pub fn pause(&self) -> Duration {
        self.held
            .as_ref()
            .map_or(Duration::ZERO, |held| held.retry_at.saturating_duration_since(Instant::now()))
    }

    /// Waits until another worker may have taken over. Work on the current event should stop then.
    pub async fn lost(&mut self) {
        if let Some(held) = &mut self.held {
            held.renewal.join_next().await;
        }
        self.held = None;
    }

    /// Notes that `event` and all earlier ones are handled. Each redelivery needs its own acknowledgement.
    ///
    /// # Errors
    /// The service has not noted it, or has not answered. The event may come again.
    pub async fn acknowledge(&mut self, event: &StreamEvent) -> Result<(), StreamFailure> {
        self.pass(event, None).await
    }

    /// Continues after an event that cannot be handled. The service keeps a copy of it, with the `reason`.
    ///
    /// # Errors
    /// As [`Worker::acknowledge`].
    pub async fn set_aside(&mut self, event: &StreamEvent, reason: &str) -> Result<(), StreamFailure> {
        self.pass(event, Some(reason.to_owned())).await
    }

    /// Lets another worker take over at once.
    pub async fn release(mut self) {
        if self.held.take().is_some() {
            // Otherwise the lease ends by itself.
            let _ = timeout(RENEW_EVERY, self.consumer.claim(0)).await;
        }
    }

    async fn pass(&mut self, event: &StreamEvent, aside: Option<String>) -> Result<(), StreamFailure> {
        let held = self.held.take().ok_or(StreamError::LeaseLost)?;
        let (worker, epoch) = (self.consumer.worker, held.epoch);
        self.consumer.ask(ConsumerVerb::Acknowledge { worker, epoch, cursor: event.cursor, aside }).await?;
        self.held =
            Some(Held { failures: Failures::default(), retry_at: Instant::now(), may_repeat: false, ..held });
        Ok(())
    }
}

impl Consumer {
    async fn hold(&self) -> Result<Held, StreamFailure> {
        let (Lease { epoch, cursor }, backlog) = loop {
            match self.client.claim(&self.stream, &self.name, self.worker, LEASE_MS).await {
                Err(StreamFailure::Refused(StreamError::Held { for_ms })) => {
                    sleep(RENEW_EVERY.min(Duration::from_millis(for_ms))).await;
                }
                claimed => break claimed?,
            }
        };
        let mut renewal = JoinSet::new();
        renewal.spawn(self.clone().renew(epoch));
        let Backlog { has_redeliveries, pause_ms } = backlog;
        Ok(Held {
            epoch,
            events: self.client.subscribe(&self.stream, Start::After(cursor)).await?,
            renewal,
            redelivered: has_redeliveries.then_some(0),
            may_repeat: true,
            failures: Failures::default(),
            retry_at: Instant::now() + Duration::from_millis(pause_ms.min(PAUSE_MS_MAX)),
        })
    }

    async fn report(
        &self,
        epoch: u64,
        event: &StreamEvent,
        report: Report,
    ) -> Result<Failures, StreamFailure> {
        let verb =
            delivery::Verb::Attempt { worker: self.worker, epoch, number: event.cursor.number, report };
        match self.client.delivery(&self.stream, &self.name, verb).await? {
            delivery::Answer::Failures(failures) => Ok(failures),
            _ => Err(StreamError::LeaseLost.into()),
        }
    }

    async fn renew(self, epoch: u64) {
        loop {
            sleep(RENEW_EVERY).await;
            if !matches!(timeout(2 * RENEW_EVERY, self.claim(LEASE_MS)).await, Ok(Ok(lease)) if lease.epoch == epoch)
            {
                return;
            }
        }
    }

    async fn claim(&self, lease_ms: u64) -> Result<Lease, StreamFailure> {
        match self.ask(ConsumerVerb::Claim { worker: self.worker, lease_ms }).await? {
            Answer::Lease(lease) => Ok(lease),
            _ => Err(StreamError::NoSuchStream.into()),
        }
    }

    async fn ask(&self, verb: ConsumerVerb) -> Result<Answer, StreamFailure> {
        self.client.stream(&self.stream, Verb::Consumer(self.name.clone(), verb)).await
    }
}
