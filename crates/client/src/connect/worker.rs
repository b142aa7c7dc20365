//! A worker of an outbox: it holds the lease of a consumer, and moves its cursor.

use std::time::Duration;

use smr_transport::tls::system_seed;
use smr_wire::stream::{Answer, ConsumerVerb, Lease, Start, StreamError, Verb};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::streams::{StreamFailure, Subscription};
use super::{BadClient, Client};
use crate::follower::StreamEvent;

/// After this time without a renewal, another worker takes over.
const LEASE_MS: u64 = 6000;

const RENEW_EVERY: Duration = Duration::from_millis(LEASE_MS / 3);

/// Gets the events of a consumer in order, each at least once. Of several workers, one at a time gets them.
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
            let Some(Held { events, renewal, .. }) = &mut self.held else {
                self.held = Some(self.consumer.hold().await?);
                continue;
            };
            tokio::select! {
                biased;
                _ = renewal.join_next() => self.held = None,
                next = events.next() => match next {
                    // After a restore or a correction, the cursor of the consumer still holds.
                    Err(StreamFailure::Refused(StreamError::Diverged)) => self.held = None,
                    next => return next.inspect_err(|_| self.held = None),
                },
            }
        }
    }

    /// Waits until another worker may have taken over. Work on the current event should stop then.
    pub async fn lost(&mut self) {
        if let Some(held) = &mut self.held {
            held.renewal.join_next().await;
        }
        self.held = None;
    }

    /// Notes that `event` and all earlier ones are handled.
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
        self.held = Some(held);
        Ok(())
    }
}

impl Consumer {
    async fn hold(&self) -> Result<Held, StreamFailure> {
        let Lease { epoch, cursor } = loop {
            match self.claim(LEASE_MS).await {
                Err(StreamFailure::Refused(StreamError::Held { for_ms })) => {
                    sleep(RENEW_EVERY.min(Duration::from_millis(for_ms))).await;
                }
                claimed => break claimed?,
            }
        };
        let mut renewal = JoinSet::new();
        renewal.spawn(self.clone().renew(epoch));
        Ok(Held { epoch, events: self.client.subscribe(&self.stream, Start::After(cursor)).await?, renewal })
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
