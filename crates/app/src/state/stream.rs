//! A sequence of events that atomic commands append, and that clients read.
//!
//! A stream is stored like a table of one stripe. It changes only under the lock of commits, so appending
//! takes no key lock, and commands that append to one stream run side by side.
//!
//! - `log`: the events, their chain of digests, and retention;
//! - `consumers`: cursors and leases of workers;
//! - `deliveries`: attempts at events, skips and redeliveries.

mod consumers;
mod deliveries;
mod log;
#[cfg(test)]
mod tests;

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::Serialize;
use smr_wire::Timestamp;
use smr_wire::delivery::{self, StreamStatus};
use smr_wire::stream::{Answer, ConsumerStatus, EVENT_BYTES_MAX, NAME_BYTES_MAX, StreamError, Verb};

use super::State;
use super::stripes::Stripes;
use crate::behaviour::Behaviour;
pub(crate) use log::{Log, Room, bytes_of as event_bytes, event_key};
pub use log::{is_event_key, stream_entry};

/// The reason why an application that is not atomic has no streams.
pub const STREAMS_NEED_ATOMIC: &str = "only an atomic application may have streams: an event leaves with the \
                                       writes of its command, or not at all";

/// Events of the type `T`, which clients get as JSON. Clones are cheap and share the stream.
///
/// ```
/// # use smr_app::state::{State, Stream, StreamOptions};
/// let mut state = State::new();
/// let orders: Stream<String> = state.stream("orders", StreamOptions::new().readable());
/// ```
pub struct Stream<T: ?Sized> {
    shared: Arc<Shared>,
    events: PhantomData<fn(&T)>,
}

impl<T: Serialize + ?Sized> Stream<T> {
    /// Appends an event when the command commits. It gets its number then.
    ///
    /// If the stream is [full](StreamOptions::until_acknowledged), the command is refused and has no effect.
    ///
    /// # Panics
    /// If the event has no form in JSON, or a longer one than [`EVENT_BYTES_MAX`]. The panic ends the command
    /// with a fault.
    pub fn append(&self, event: &T) {
        // A value has sorted keys, also if the event is a `HashMap`.
        let value =
            serde_json::to_value(event).unwrap_or_else(|error| panic!("an event is no JSON: {error}"));
        self.append_json(value.to_string().into_bytes());
    }

    /// For the host of applications in other languages.
    #[doc(hidden)]
    pub fn append_json(&self, text: Vec<u8>) {
        let bytes = text.len();
        assert!(
            bytes <= EVENT_BYTES_MAX,
            "an event has {bytes} bytes, but at most {EVENT_BYTES_MAX} are allowed"
        );
        self.shared.table.transaction().expect(STREAMS_NEED_ATOMIC).append(&self.shared, text);
    }
}

impl<T: ?Sized> Clone for Stream<T> {
    fn clone(&self) -> Stream<T> {
        Stream { shared: Arc::clone(&self.shared), events: PhantomData }
    }
}

impl<T: ?Sized> std::fmt::Debug for Stream<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Stream").field(self.shared.name()).finish()
    }
}

/// Who reads a stream, and how long it keeps its events. A later version of the program may choose others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub struct StreamOptions {
    is_readable: bool,
    awaits_consumers: bool,
    bytes_max: u64,
}

impl StreamOptions {
    /// A private stream that keeps its last 16 MiB.
    pub const fn new() -> StreamOptions {
        StreamOptions { is_readable: false, awaits_consumers: false, bytes_max: 16 << 20 }
    }

    /// All clients of the service may read it. Those that may write may also consume it.
    pub const fn readable(self) -> StreamOptions {
        StreamOptions { is_readable: true, ..self }
    }

    /// It keeps each event until it has a consumer, and all consumers have acknowledged the event. If these
    /// events fill it, commands that append are refused.
    pub const fn until_acknowledged(self) -> StreamOptions {
        StreamOptions { awaits_consumers: true, ..self }
    }

    /// The most bytes of its events, each with about 100 of its own. The oldest ones make room.
    pub const fn bytes_max(self, bytes_max: u64) -> StreamOptions {
        StreamOptions { bytes_max, ..self }
    }

    /// # Errors
    /// The reason why no stream can have these options.
    pub fn check(self) -> Result<(), &'static str> {
        match self {
            StreamOptions { bytes_max: ..1024, .. } => Err("a stream keeps at least 1024 bytes"),
            StreamOptions { awaits_consumers: true, is_readable: false, .. } => {
                Err("a stream that waits for consumers has to be readable")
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

impl State {
    /// Adds a stream. The application must be [atomic](crate::Application::atomic).
    ///
    /// # Panics
    /// If a container has this name already, the name is longer than [`NAME_BYTES_MAX`], or the options fail
    /// their [check](StreamOptions::check).
    pub fn stream<T: Serialize + ?Sized>(&mut self, name: &str, options: StreamOptions) -> Stream<T> {
        options.check().unwrap_or_else(|why| panic!("stream {name}: {why}"));
        assert!(
            name.len() <= NAME_BYTES_MAX,
            "the name of stream {name} has more than {NAME_BYTES_MAX} bytes"
        );
        let table = Arc::new(Stripes::new(name, 1, log::fits));
        let shared = Arc::new(Shared { table, options, wanted_bytes: AtomicU64::new(0) });
        self.add(&shared.table);
        self.streams.insert(name.to_owned(), Arc::clone(&shared));
        Stream { shared, events: PhantomData }
    }

    /// All consumers of readable streams. It takes no turn, so it depends on timing while commands run.
    #[must_use]
    pub fn consumers(&self) -> Vec<ConsumerStatus> {
        let of = |stream: &Arc<Shared>| {
            let _outside = stream.table.at(0).outside();
            stream.with(|log| log.statuses(stream.name()))
        };
        self.streams.values().filter(|stream| stream.is_readable()).flat_map(of).collect()
    }

    /// All readable streams. It depends on timing as [`State::consumers`] does.
    #[must_use]
    pub fn streams(&self) -> Vec<StreamStatus> {
        self.streams.values().filter(|stream| stream.is_readable()).map(|stream| stream.status()).collect()
    }

    /// Whether the consumers of `stream` have to catch up before it takes events of so many `bytes`.
    pub(crate) fn lacks_room(&self, stream: &str, bytes: u64) -> bool {
        self.streams.get(stream).is_some_and(|stream| {
            let _outside = stream.table.at(0).outside();
            stream.with(|log| log.lacks_room(bytes))
        })
    }

    /// Keeps the remaining times of consumers when the agreed time goes back. It needs the lock of commits.
    pub(crate) fn set_leases_back(&self, by_ms: u64) {
        self.streams.values().for_each(|stream| stream.with(|log| log.set_leases_back(by_ms)));
    }

    pub(crate) fn has_streams(&self) -> bool {
        !self.streams.is_empty()
    }

    pub(crate) fn readable_stream(&self, name: &str) -> Result<&Shared, StreamError> {
        self.streams.get(name).map(|it| &**it).filter(|it| it.is_readable()).ok_or(StreamError::NoSuchStream)
    }
}

/// A stream without the type of its events.
#[derive(Debug)]
pub(crate) struct Shared {
    table: Arc<Stripes>,
    options: StreamOptions,
    /// Of the last command that has tried to append in this process, or 0. Only reports depend on it.
    wanted_bytes: AtomicU64,
}

impl Shared {
    pub(crate) fn name(&self) -> &Arc<str> {
        &self.table.name
    }

    /// Whether the events would fit into the empty stream.
    pub(crate) fn can_take(&self, values: &[Vec<u8>]) -> bool {
        log::bytes_of(values) <= self.options.bytes_max
    }

    /// `None` if the stream cannot take these events now.
    pub(crate) fn room_for(&self, values: &[Vec<u8>]) -> Option<Room> {
        let bytes = log::bytes_of(values);
        self.wanted_bytes.store(bytes, Ordering::Relaxed);
        self.with(|log| log.room_for(bytes))
    }

    fn status(&self) -> StreamStatus {
        let _outside = self.table.at(0).outside();
        let wanted = Some(self.wanted_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0);
        self.with(|log| log.status(self.name(), wanted))
    }

    pub(crate) fn is_readable(&self) -> bool {
        self.options.is_readable
    }

    /// The result is equal on all replicas only while the caller holds the lock of commits.
    pub(crate) fn with<R>(&self, work: impl FnOnce(&mut Log<'_>) -> R) -> R {
        self.table.at(0).tree.unordered(|tree| work(&mut Log::new(tree, self.options)))
    }

    /// Answers a client at the agreed time `now`, with about `room` bytes at most.
    pub(crate) fn serve(
        &self,
        verb: Verb,
        behaviour: Behaviour,
        now: Timestamp,
        room: usize,
    ) -> Result<Answer, StreamError> {
        self.with(|log| match verb {
            Verb::Read(start) => log.read(start, room).map(Answer::Page),
            Verb::Consumers => Ok(Answer::Consumers(log.statuses(self.name()))),
            Verb::Consumer(name, verb) if behaviour >= Behaviour::V0_4_0 => {
                log.consume_tracked(&name, verb, now, room)
            }
            Verb::Consumer(name, verb) => log.consume(&name, verb, now, room),
            _ => Err(unknown_verb()),
        })
    }

    /// As [`Shared::serve`].
    pub(crate) fn deliver(
        &self,
        consumer: &str,
        verb: delivery::Verb,
        now: Timestamp,
        room: usize,
    ) -> Result<delivery::Answer, StreamError> {
        self.with(|log| log.deliver(consumer, verb, now, room))
    }
}

fn unknown_verb() -> StreamError {
    StreamError::Invalid("the service does not know this operation".to_owned())
}
