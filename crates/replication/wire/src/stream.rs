//! Streams of events, as clients read them. The host answers these requests for every application.
//!
//! ```text
//!   client -- Read, an ordinary command -->  the log     a page of events, certified for this request
//!          <- Push, a leaf of a block ------ contact     the events that one slot has appended
//! ```
//!
//! A read also subscribes its connection to the pushes of its stream, for [`SUBSCRIBED_MS`]. Pushes take no
//! slot. A contact can withhold them, so only the next read proves that a silence is real.

use std::fmt;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, PublicKey};

use crate::client::CommandId;
use crate::ids::{ClientId, RequestNumber, SessionId, Slot, Timestamp};

/// Largest value of an event, in bytes.
pub const EVENT_BYTES_MAX: usize = 256 << 10;

/// Longest name of a stream or a consumer, in bytes.
pub const NAME_BYTES_MAX: usize = 64;

/// Most consumers of a stream.
pub const CONSUMERS_MAX: usize = 64;

/// Most events that a consumer has set aside.
pub const ASIDE_MAX: u32 = 1000;

/// Longest reason for setting an event aside, in bytes.
pub const REASON_BYTES_MAX: usize = 256;

/// Longest lease of a consumer, in ms.
pub const LEASE_MS_MAX: u64 = 3_600_000;

/// Time after a read for which its contact pushes events, in ms.
pub const SUBSCRIBED_MS: u64 = 12_000;

/// Begins each request and each answer. Commands with its first ten bytes belong to the host.
const MARK: &[u8] = b"\xffsmrcloud\xff/stream ";

/// A position in a stream: after an event. Its text is `NUMBER-SLOT-DIGEST`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Cursor {
    /// Events count from 1. The cursor 0 lies before the first one.
    pub number: u64,
    /// That of the event. A restored service uses numbers again, but no slots.
    pub slot: Slot,
    /// Covers all events up to this one.
    pub digest: Digest,
}

impl Cursor {
    /// The cursor after the next event.
    #[must_use]
    pub fn then(self, record: &Record) -> Cursor {
        let digest = Digest::of_value("SMRCLOUD-EVENT-V1", &(self.digest, record));
        Cursor { number: self.number.saturating_add(1), slot: record.slot, digest }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.number, self.slot.0, self.digest)
    }
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Cursor, &'static str> {
        let parse = || {
            let (number, rest) = text.trim().split_once('-')?;
            let (slot, digest) = rest.split_once('-')?;
            Some(Cursor {
                number: number.parse().ok()?,
                slot: Slot(slot.parse().ok()?),
                digest: digest.parse().ok()?,
            })
        };
        parse().ok_or("a cursor is two numbers and 64 hexadecimal digits, joined by `-`, as an event has it")
    }
}

/// Where a read begins. Its text is `oldest`, `newest` or a cursor.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Start {
    /// With the oldest event that the stream has kept.
    Oldest,
    /// After the last event so far.
    Newest,
    /// After this cursor.
    After(Cursor),
}

impl FromStr for Start {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Start, &'static str> {
        match text.trim().to_ascii_lowercase().as_str() {
            "oldest" => Ok(Start::Oldest),
            "newest" => Ok(Start::Newest),
            other => other
                .parse()
                .map(Start::After)
                .map_err(|_| "say `oldest`, `newest`, or the cursor of an event"),
        }
    }
}

/// An event without its position.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Record {
    /// The slot in whose block its command has committed.
    pub slot: Slot,
    /// The agreed time of that slot.
    pub time: Timestamp,
    /// JSON text. `None` marks a gap: the command gave the replicas different values.
    pub value: Option<Vec<u8>>,
}

/// Events that follow each other.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Page {
    /// The position before the first of them.
    pub after: Cursor,
    /// As many as fit into a reply.
    pub records: Vec<Record>,
    /// The number of the stream's last event.
    pub last: u64,
}

/// The events that the commands of one block have appended to one stream.
///
/// It has no digests. They depend on earlier commands, and a mistake of one of those must not keep the
/// replicas from agreeing on this block.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Push {
    /// The name of the stream.
    pub stream: String,
    /// In ascending order, as many as fit. Slots execute side by side, so other blocks may have events
    /// between.
    pub events: Vec<Appended>,
    /// The number of the block's last event.
    pub last: u64,
}

impl Push {
    /// Stands for the client in the leaf of a push. It is a point of small order, so it is no client's key.
    pub const CLIENT: ClientId = ClientId(PublicKey([0; 32]));

    /// Stands for the session there.
    pub const SESSION: SessionId = SessionId(u64::MAX);

    /// The id under which the pushes of a block travel, as replies.
    #[must_use]
    pub const fn about(slot: Slot) -> CommandId {
        CommandId { session: Push::SESSION, number: RequestNumber(slot.0) }
    }

    /// The name of the stream in an encoded push.
    #[must_use]
    pub fn stream_of(mut encoded: &[u8]) -> Option<String> {
        String::deserialize(&mut encoded).ok()
    }
}

/// An event of a [`Push`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Appended {
    /// Its number.
    pub number: u64,
    /// The slot of the event before it.
    pub previous: Slot,
    /// The event.
    pub record: Record,
}

/// A command for the host.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Request {
    /// The name of the stream.
    pub stream: String,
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

    /// The stream to which this command subscribes its connection.
    #[must_use]
    #[inline]
    pub fn subscribed_by(command: &[u8]) -> Option<String> {
        let is_read = |request: &Request| matches!(request.verb, Verb::Read(_));
        Request::of(command).filter(is_read).map(|it| it.stream).filter(|name| name.len() <= NAME_BYTES_MAX)
    }
}

/// The operations on a stream.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Verb {
    /// Answered by [`Answer::Page`], at once.
    Read(Start),
    /// Answered by [`Answer::Consumers`].
    Consumers,
    /// An operation on the consumer with this name.
    Consumer(String, ConsumerVerb),
    /// Deletes a batch of the events that all consumers have acknowledged. Answered by [`Answer::Trimmed`].
    Trim,
}

impl Verb {
    /// Whether a client that may only read may send it.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        matches!(self, Verb::Read(_) | Verb::Consumers | Verb::Consumer(_, ConsumerVerb::Aside { .. }))
    }

    /// Whether it adds an event to the state.
    #[must_use]
    pub fn sets_aside(&self) -> bool {
        matches!(self, Verb::Consumer(_, ConsumerVerb::Acknowledge { aside: Some(_), .. }))
    }
}

/// The operations on a consumer. Those without an answer of their own get [`Answer::Done`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum ConsumerVerb {
    /// Takes or renews the lease, and creates the consumer if necessary. Answered by [`Answer::Lease`].
    Claim {
        /// A random number of the worker.
        worker: u64,
        /// With 0, the worker gives the lease up.
        lease_ms: u64,
    },
    /// Moves the consumer's cursor forward.
    Acknowledge {
        /// As in the claim. A restored service uses epochs again.
        worker: u64,
        /// Of the lease.
        epoch: u64,
        /// Of the last event that was handled.
        cursor: Cursor,
        /// The reason why that event is set aside instead.
        aside: Option<String>,
    },
    /// Answered by [`Answer::Aside`].
    Aside {
        /// Only events with higher numbers.
        after: u64,
    },
    /// Deletes events that were set aside.
    Clear {
        /// The highest of their numbers.
        through: u64,
    },
    /// Deletes the consumer.
    Forget,
}

/// The result of a [`Request`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Answer {
    /// The operation has taken effect.
    Done,
    /// Events.
    Page(Page),
    /// The worker holds the consumer.
    Lease(Lease),
    /// All consumers of the stream, by name.
    Consumers(Vec<ConsumerStatus>),
    /// Events that were set aside, as many as fit into a reply.
    Aside(Vec<SetAside>),
    /// The operation has had no effect.
    Refused(StreamError),
    /// The number of deleted events.
    Trimmed(u64),
}

impl Answer {
    /// The bytes of the reply.
    #[must_use]
    pub fn reply(&self) -> Vec<u8> {
        [MARK, &crate::encode(self)].concat()
    }

    /// Whether `reply` is a page of events.
    #[must_use]
    pub fn is_page(reply: &[u8]) -> bool {
        reply.starts_with(MARK) && matches!(Answer::of(reply), Answer::Page(_))
    }

    /// A host without streams has given any other reply.
    #[must_use]
    pub fn of(reply: &[u8]) -> Answer {
        let answer = reply.strip_prefix(MARK).and_then(|bytes| borsh::from_slice(bytes).ok());
        answer.unwrap_or(Answer::Refused(StreamError::NoSuchStream))
    }
}

/// The right of one worker to move the cursor of a consumer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Lease {
    /// Grows with each other worker.
    pub epoch: u64,
    /// After the last event that was acknowledged.
    pub cursor: Cursor,
}

/// How far a consumer has come.
#[derive(
    Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, serde::Serialize, serde::Deserialize,
)]
pub struct ConsumerStatus {
    /// The name of its stream.
    pub stream: String,
    /// Its own name.
    pub consumer: String,
    /// The number of the last event that it has acknowledged.
    pub acknowledged: u64,
    /// The number of later events.
    pub behind: u64,
    /// The agreed time of the first of those, if the stream has kept it.
    pub waiting_since_ms: Option<u64>,
    /// The number of events that it has set aside.
    pub aside: u32,
    /// The agreed time at which the lease of its last worker ends.
    pub leased_until_ms: u64,
}

/// A copy of an event that a worker could not handle.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct SetAside {
    /// The position after the event.
    pub cursor: Cursor,
    /// The event.
    pub record: Record,
    /// In the words of the worker.
    pub reason: String,
}

/// The reason why the service refuses a [`Request`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, BorshSerialize, BorshDeserialize)]
pub enum StreamError {
    /// A private stream is not distinguished from a missing one.
    #[error("the program declares no readable stream of this name")]
    NoSuchStream,
    /// The events after the cursor are gone.
    #[error(
        "the events after this cursor were trimmed; the oldest event that is kept has the number {oldest}"
    )]
    Trimmed {
        /// The number of the oldest event that the stream has kept.
        oldest: u64,
    },
    /// The stream has no event with the number and digest of the cursor.
    #[error("the cursor belongs to another stream, or to a history that the service has lost in a restore")]
    Diverged,
    /// Another worker has the lease.
    #[error("another worker holds the consumer, for {for_ms} ms more")]
    Held {
        /// Unless that worker renews it.
        for_ms: u64,
    },
    /// Another worker has taken over, or the consumer was deleted.
    #[error("the worker has lost its lease")]
    LeaseLost,
    /// The request exceeds a limit, or names no consumer.
    #[error("{0}")]
    Invalid(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_reads_back_from_its_text_and_depends_on_all_earlier_events() {
        let record = |value: &[u8]| Record { slot: Slot(1), time: Timestamp(2), value: Some(value.to_vec()) };
        let second = |first| Cursor::default().then(&record(first)).then(&record(b"2"));
        assert_ne!(second(b"1"), second(b"3"));
        assert_eq!(format!(" {} ", second(b"1")).to_uppercase().parse(), Ok(Start::After(second(b"1"))));
        assert_eq!("Newest".parse(), Ok(Start::Newest));
        assert!(["", "7", "-1-00", "1-zz"].iter().all(|text| text.parse::<Start>().is_err()));
    }

    #[test]
    fn only_a_read_subscribes() {
        let subscribed = |verb| Request::subscribed_by(&Request { stream: "s".to_owned(), verb }.command());
        assert_eq!(
            [Verb::Read(Start::Oldest), Verb::Consumers].map(subscribed),
            [Some("s".to_owned()), None]
        );
    }
}
