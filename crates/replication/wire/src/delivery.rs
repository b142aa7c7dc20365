//! The delivery of single events to a [consumer](crate::stream::ConsumerVerb): attempts, skips and
//! redeliveries.

use borsh::{BorshDeserialize, BorshSerialize};

use crate::stream::{Cursor, Lease, Record, StreamError};

/// Longest pause between two attempts, in ms.
pub const PAUSE_MS_MAX: u64 = 24 * 3_600_000;

/// Begins each request and each answer.
const MARK: &[u8] = b"\xffsmrcloud\xff/delivery ";

/// A command for the host. Each may be repeated.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Request {
    /// The name of the stream.
    pub stream: String,
    /// The name of the consumer.
    pub consumer: String,
    /// What to do with it.
    pub verb: Verb,
}

impl Request {
    /// The bytes of the command.
    #[must_use]
    pub fn command(&self) -> Vec<u8> {
        [MARK, &crate::encode(self)].concat()
    }

    /// `None` for any other command.
    #[must_use]
    #[inline]
    pub fn of(command: &[u8]) -> Option<Request> {
        borsh::from_slice(command.strip_prefix(MARK)?).ok()
    }
}

/// The operations. Those without an answer of their own get [`Answer::Status`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Verb {
    /// Changes nothing.
    Status,
    /// As [the claim of a consumer](crate::stream::ConsumerVerb::Claim). Answered by [`Answer::Lease`].
    Claim {
        /// A random number of the worker.
        worker: u64,
        /// With 0, the worker gives the lease up.
        lease_ms: u64,
    },
    /// Reports on an attempt. Answered by [`Answer::Failures`].
    Attempt {
        /// As in the claim.
        worker: u64,
        /// Of the lease.
        epoch: u64,
        /// Of the event.
        number: u64,
        /// How far the attempt has come.
        report: Report,
    },
    /// Answered by [`Answer::Redeliveries`].
    Redeliveries {
        /// Only events with higher numbers.
        after: u64,
    },
    /// Sets the consumer's next event aside. If that was trimmed, the consumer passes all trimmed events.
    Skip {
        /// Of that event, so that a repeat skips no other one.
        number: u64,
    },
    /// Delivers events again that were set aside. Each stays there until it is acknowledged.
    Redeliver {
        /// The lowest of their numbers.
        from: u64,
        /// The highest of their numbers.
        through: u64,
    },
    /// Cuts the pause before the next attempt short.
    Retry,
}

impl Verb {
    /// Whether a client that may only read may send it.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        matches!(self, Verb::Status | Verb::Redeliveries { .. })
    }
}

/// What a worker says of an attempt. A success is an acknowledgement.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Report {
    /// The attempt counts as failed if the lease expires before the worker reports again.
    Begins,
    /// The worker has survived it.
    Failed {
        /// In the words of the worker.
        reason: String,
        /// Before the next attempt, also of another worker. At most [`PAUSE_MS_MAX`] count.
        pause_ms: u64,
    },
}

/// The result of a [`Request`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Answer {
    /// After the operation.
    Status(DeliveryStatus),
    /// The worker holds the consumer.
    Lease(Lease, Backlog),
    /// At the event of the report.
    Failures(Failures),
    /// The first events that wait for their redelivery, and the consumer's cursor.
    Redeliveries(Vec<(Cursor, Record)>, Cursor),
    /// The operation has had no effect.
    Refused(StreamError),
}

impl Answer {
    /// The bytes of the reply.
    #[must_use]
    pub fn reply(&self) -> Vec<u8> {
        [MARK, &crate::encode(self)].concat()
    }

    /// `None` if the service does not know these requests.
    #[must_use]
    pub fn of(reply: &[u8]) -> Option<Answer> {
        borsh::from_slice(reply.strip_prefix(MARK)?).ok()
    }
}

/// What comes before the events after the cursor of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Backlog {
    /// Whether events wait for their redelivery.
    pub has_redeliveries: bool,
    /// The rest of the pause before the next attempt.
    pub pause_ms: u64,
}

/// The failed attempts at one event.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Failures {
    /// With those that have killed their worker.
    pub count: u32,
    /// Of the last one.
    pub reason: String,
}

/// The next event of a consumer.
#[derive(
    Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, serde::Serialize, serde::Deserialize,
)]
pub struct DeliveryStatus {
    /// The name of the consumer.
    pub consumer: String,
    /// Of the event, which may be still to come.
    pub number: u64,
    /// The number of failed attempts at it.
    pub failures: u32,
    /// Of the last failure.
    pub reason: String,
    /// The agreed time of the next attempt, if the worker has named one.
    pub retry_at_ms: Option<u64>,
    /// The number of events that wait for their redelivery.
    pub redeliveries: u64,
}

/// The room of a readable stream, and what its consumers are at.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct StreamStatus {
    /// Its name.
    pub stream: String,
    /// Of the events that it keeps.
    pub bytes: u64,
    /// As the program declares it.
    pub bytes_max: u64,
    /// Whether it would refuse the last command that has tried to append.
    pub full: bool,
    /// The consumer that is furthest behind, if it has any.
    pub slowest: Option<String>,
    /// One for each consumer.
    pub deliveries: Vec<DeliveryStatus>,
}
