//! Subscriptions to streams, and the operations of consumers: timers and a client around a [`Follower`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use smr_wire::delivery::{self, Backlog};
use smr_wire::stream::{Answer, Cursor, Lease, Push, Request, Start, StreamError, Verb};
use smr_wire::{Slot, Timestamp};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::engine::Mail;
use super::{Client, ms_of};
use crate::follower::{Follower, StreamEvent};
use crate::outcome::{Failure, UNAVAILABLE};

/// Most pushes that wait for a subscriber. It reads the events of further ones.
const PUSHES_MAX: usize = 64;

/// The reason why an operation on a stream has failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StreamFailure {
    /// Certified: the service refuses it.
    #[error(transparent)]
    Refused(#[from] StreamError),
    /// The call has had no answer.
    #[error(transparent)]
    Call(#[from] Failure),
}

impl StreamFailure {
    /// Whether the same operation may succeed later.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        match self {
            StreamFailure::Refused(error) => {
                matches!(error, StreamError::Held { .. } | StreamError::LeaseLost)
            }
            StreamFailure::Call(Failure::Forbidden { why: UNAVAILABLE }) => true,
            StreamFailure::Call(failure) => !matches!(
                failure,
                Failure::Forbidden { .. }
                    | Failure::Unwelcome { .. }
                    | Failure::Strangers { .. }
                    | Failure::Closed
            ),
        }
    }
}

/// The events of a stream, in order and without gaps. It takes bounded memory, also while it is not polled.
#[derive(Debug)]
pub struct Subscription {
    client: Client,
    follower: Follower,
    pushes: mpsc::Receiver<Arc<Push>>,
    cursor: Cursor,
    /// At most a page, and the events that were pushed early.
    ready: VecDeque<StreamEvent>,
    /// Whether pushes may have been dropped since the last read.
    has_overflowed: bool,
    began: Instant,
}

impl Client {
    /// Subscribes to a readable stream of the service, and waits for its first page.
    ///
    /// # Errors
    /// As [`Subscription::next`].
    pub async fn subscribe(&self, stream: &str, start: Start) -> Result<Subscription, StreamFailure> {
        let (sender, pushes) = mpsc::channel(PUSHES_MAX);
        self.mail.send(Mail::Listen(stream.to_owned(), sender)).await.map_err(|_| Failure::Closed)?;
        let (client, follower, ready) = (self.clone(), Follower::new(stream, start), VecDeque::new());
        let mut subscription = Subscription {
            client,
            follower,
            pushes,
            ready,
            cursor: Cursor::default(),
            has_overflowed: false,
            began: Instant::now(),
        };
        subscription.read().await?;
        Ok(subscription)
    }

    /// Performs one operation on a stream, such as the claim of a consumer.
    ///
    /// # Errors
    /// The service refuses it, or has not answered. Each operation may be repeated.
    pub async fn stream(&self, stream: &str, verb: Verb) -> Result<Answer, StreamFailure> {
        Ok(self.request(&Request { stream: stream.to_owned(), verb }).await?.1)
    }

    /// Performs one operation on the deliveries of a consumer.
    ///
    /// # Errors
    /// As [`Client::stream`].
    pub async fn delivery(
        &self,
        stream: &str,
        consumer: &str,
        verb: delivery::Verb,
    ) -> Result<delivery::Answer, StreamFailure> {
        let request = delivery::Request { stream: stream.to_owned(), consumer: consumer.to_owned(), verb };
        match delivery::Answer::of(&self.call(request.command()).await?.outcome) {
            Some(delivery::Answer::Refused(error)) => Err(error.into()),
            answer => answer.ok_or(StreamError::NoSuchStream.into()),
        }
    }

    /// Takes or renews the lease of a consumer.
    ///
    /// # Errors
    /// As [`Client::stream`].
    pub async fn claim(
        &self,
        stream: &str,
        consumer: &str,
        worker: u64,
        lease_ms: u64,
    ) -> Result<(Lease, Backlog), StreamFailure> {
        match self.delivery(stream, consumer, delivery::Verb::Claim { worker, lease_ms }).await? {
            delivery::Answer::Lease(lease, backlog) => Ok((lease, backlog)),
            _ => Err(StreamError::NoSuchStream.into()),
        }
    }

    /// The first events above the number `after` that wait for their redelivery, and the consumer's cursor.
    ///
    /// # Errors
    /// As [`Client::stream`].
    pub async fn redeliveries(
        &self,
        stream: &str,
        consumer: &str,
        after: u64,
    ) -> Result<(Vec<StreamEvent>, Cursor), StreamFailure> {
        match self.delivery(stream, consumer, delivery::Verb::Redeliveries { after }).await? {
            delivery::Answer::Redeliveries(events, cursor) => Ok((
                events.into_iter().map(|(cursor, record)| StreamEvent { cursor, record }).collect(),
                cursor,
            )),
            _ => Err(StreamError::Diverged.into()),
        }
    }

    async fn request(&self, request: &Request) -> Result<(Slot, Answer), StreamFailure> {
        let certified = self.call(request.command()).await?;
        match Answer::of(&certified.outcome) {
            Answer::Refused(error) => Err(error.into()),
            answer => Ok((certified.slot, answer)),
        }
    }
}

impl Subscription {
    /// Waits for the next event. Dropping the future loses none.
    ///
    /// # Errors
    /// The cursor was trimmed, or belongs to a history that a restore has replaced. Or the service has not
    /// proven its silence within the client's time limit; see [`StreamFailure::may_pass`]. A further call
    /// continues at the same cursor.
    pub async fn next(&mut self) -> Result<StreamEvent, StreamFailure> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                self.cursor = event.cursor;
                return Ok(event);
            }
            self.has_overflowed |= self.pushes.capacity() == 0;
            let is_missing = self.has_overflowed && self.pushes.is_empty();
            // A read without a due time was dropped with its future.
            let due = self.follower.due().filter(|due| *due > self.now() && !is_missing);
            let Some(due) = due.map(|due| self.began + Duration::from_millis(due.0)) else {
                self.read().await?;
                continue;
            };
            if let Ok(push) = timeout_at(due, self.pushes.recv()).await {
                let push = push.ok_or(Failure::Closed)?;
                self.ready.extend(self.follower.on_push(self.now(), &push));
            }
        }
    }

    /// After the last event that [`Subscription::next`] has returned, or else where it has begun.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        self.cursor
    }

    async fn read(&mut self) -> Result<(), StreamFailure> {
        self.has_overflowed = false;
        let failure = match self.client.request(&self.follower.read()).await {
            Ok((slot, Answer::Page(page))) => {
                // It reads only after all earlier events were returned.
                self.cursor = page.after;
                self.ready.extend(self.follower.on_page(self.now(), slot, page));
                return Ok(());
            }
            Ok(_) => StreamError::NoSuchStream.into(),
            Err(failure) => failure,
        };
        self.follower.on_failure(self.now());
        Err(failure)
    }

    fn now(&self) -> Timestamp {
        Timestamp(ms_of(self.began.elapsed()))
    }
}
