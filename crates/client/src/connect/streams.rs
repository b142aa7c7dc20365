//! Subscriptions to streams, and the operations of consumers: timers and a client around a [`Follower`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use smr_wire::stream::{Answer, Cursor, Push, Request, Start, StreamError, Verb};
use smr_wire::{Slot, Timestamp};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::engine::Mail;
use super::{Client, ms_of};
use crate::follower::{Follower, StreamEvent};
use crate::outcome::Failure;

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

    async fn request(&self, request: &Request) -> Result<(Slot, Answer), StreamFailure> {
        // An earlier release would give the bytes to the application.
        if !self.follows_0_3(self.limit).await? {
            return Err(StreamError::NoSuchStream.into());
        }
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
