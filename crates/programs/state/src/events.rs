//! The stored events of a stream, without their type.
//!
//! A stream is stored like a table of one stripe. It changes only under the lock of commits, so appending
//! takes no key lock, and commands that append to one stream run side by side.
//!
//! - `log`: the events, their chain of digests, and retention;
//! - `consumers`: cursors and leases of workers;
//! - `deliveries`: attempts at events, skips and redeliveries;
//! - `expiry`: the greatest age;
//! - `progress`: the stored forms of consumers and deliveries.

mod consumers;
mod deliveries;
mod expiry;
pub(super) mod item;
mod log;
mod progress;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use smr_wire::Timestamp;
use smr_wire::delivery::{self, StreamStatus};
use smr_wire::stream::{Answer, StreamError, Verb};
use smr_wire::web::Allow;

use crate::stripes::Stripes;
pub(crate) use log::Log;
pub use log::{Room, bytes_of as event_bytes, event_key};
pub use log::{is_event_key, stream_entry};

/// A stream without the type of its events.
#[derive(Debug)]
#[doc(hidden)]
pub struct Shared {
    pub(super) table: Arc<Stripes>,
    options: StreamOptions,
    /// Set while the application is made, if the web can read the stream.
    pub(super) allow: OnceLock<Allow>,
    /// Of the last command that has tried to append in this process, or 0. Only reports depend on it.
    wanted_bytes: AtomicU64,
}

#[doc(hidden)]
impl Shared {
    pub(super) fn new(name: &str, options: StreamOptions) -> Shared {
        Shared {
            table: Arc::new(Stripes::new(name, 1, log::fits)),
            options,
            allow: OnceLock::new(),
            wanted_bytes: AtomicU64::new(0),
        }
    }

    pub fn name(&self) -> &Arc<str> {
        &self.table.name
    }

    /// Whether the events would fit into the empty stream.
    pub fn can_take(&self, values: &[Vec<u8>]) -> bool {
        log::bytes_of(values) <= self.options.bytes_max
    }

    /// `None` if the stream cannot take these events now.
    pub fn room_for(&self, values: &[Vec<u8>]) -> Option<Room> {
        let bytes = log::bytes_of(values);
        self.wanted_bytes.store(bytes, Ordering::Relaxed);
        self.with(|log| log.room_for(bytes))
    }

    pub(super) fn status(&self) -> StreamStatus {
        let _outside = self.table.at(0).outside();
        let wanted = Some(self.wanted_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0);
        self.with(|log| log.status(self.name(), wanted))
    }

    pub(super) fn has_age_max(&self) -> bool {
        self.options.age_max.is_some()
    }

    pub fn is_readable(&self) -> bool {
        self.options.is_readable || self.allow.get().is_some()
    }

    /// The result is equal on all replicas only while the caller holds the lock of commits.
    pub fn with<R>(&self, work: impl FnOnce(&mut Log<'_>) -> R) -> R {
        let options = StreamOptions { is_readable: self.is_readable(), ..self.options };
        self.table.at(0).tree.unordered(|tree| work(&mut Log::new(tree, options)))
    }

    /// Answers a client at the agreed time `now`, with about `room` bytes at most.
    pub fn serve(&self, verb: Verb, now: Timestamp, room: usize) -> Result<Answer, StreamError> {
        self.with(|log| match verb {
            Verb::Read(start) => log.read(start, room).map(Answer::Page),
            Verb::Consumers => Ok(Answer::Consumers(log.statuses(self.name()))),
            Verb::Trim => Ok(Answer::Trimmed(log.trim_acknowledged())),
            Verb::Consumer(name, verb) => log.consume_tracked(&name, verb, now, room),
        })
    }

    /// As [`Shared::serve`].
    pub fn deliver(
        &self,
        consumer: &str,
        verb: delivery::Verb,
        now: Timestamp,
        room: usize,
    ) -> Result<delivery::Answer, StreamError> {
        self.with(|log| log.deliver(consumer, verb, now, room))
    }
}

/// Who reads a stream, and how long it keeps its events. A later version of the program may choose others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub struct StreamOptions {
    is_readable: bool,
    awaits_first_consumer: bool,
    drops_unacknowledged: bool,
    bytes_max: u64,
    age_max: Option<Duration>,
}

impl StreamOptions {
    /// A private stream that keeps its last 16 MiB.
    pub const fn new() -> StreamOptions {
        StreamOptions {
            is_readable: false,
            awaits_first_consumer: false,
            drops_unacknowledged: false,
            bytes_max: 16 << 20,
            age_max: None,
        }
    }

    /// All clients of the service may read it. Those that may write may also consume it. It keeps each event
    /// until all its consumers have acknowledged it. If such events fill it, appends are refused.
    pub const fn readable(self) -> StreamOptions {
        StreamOptions { is_readable: true, ..self }
    }

    /// It also keeps all events until it has a consumer.
    pub const fn until_acknowledged(self) -> StreamOptions {
        StreamOptions { awaits_first_consumer: true, ..self }
    }

    /// Its limits also drop the events that a consumer awaits, and its age those that were set aside.
    pub const fn drops_unacknowledged(self) -> StreamOptions {
        StreamOptions { drops_unacknowledged: true, ..self }
    }

    /// The most bytes of its events, each with about 100 of its own. The oldest ones make room.
    pub const fn bytes_max(self, bytes_max: u64) -> StreamOptions {
        StreamOptions { bytes_max, ..self }
    }

    /// It drops each event at this age, at least a second, unless a consumer awaits it.
    pub const fn age_max(self, age_max: Duration) -> StreamOptions {
        StreamOptions { age_max: Some(age_max), ..self }
    }

    /// # Errors
    /// The reason why no stream can have these options.
    pub fn check(self) -> Result<(), &'static str> {
        match self {
            StreamOptions { bytes_max: ..1024, .. } => Err("a stream keeps at least 1024 bytes"),
            StreamOptions { awaits_first_consumer: true, drops_unacknowledged: true, .. } => {
                Err("a stream cannot both wait for consumers and drop their events")
            }
            StreamOptions { awaits_first_consumer: true, is_readable: false, .. } => {
                Err("a stream that waits for consumers has to be readable")
            }
            StreamOptions { age_max: Some(age), .. } if age < Duration::from_millis(expiry::STEP_MS) => {
                Err("a stream keeps its events for at least a second")
            }
            _ => Ok(()),
        }
    }
}

impl Default for StreamOptions {
    fn default() -> StreamOptions {
        StreamOptions::new()
    }
}
