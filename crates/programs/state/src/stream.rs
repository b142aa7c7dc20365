//! A sequence of events that atomic commands append, and that clients read.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::sync::Arc;

use serde::Serialize;
use smr_wire::Timestamp;
use smr_wire::delivery::StreamStatus;
use smr_wire::stream::{ConsumerStatus, EVENT_BYTES_MAX, NAME_BYTES_MAX, StreamError};
use smr_wire::web::Allow;

use crate::State;
use crate::events::{Shared, StreamOptions};

/// The reason why an application that is not atomic has no streams.
pub const STREAMS_NEED_ATOMIC: &str = "only an atomic application may have streams: an event leaves with the \
                                       writes of its command, or not at all";

/// Events of the type `T`, which clients get as JSON. Clones are cheap and share the stream.
///
/// ```
/// # use smr_state::{State, Stream, StreamOptions};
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
    /// If the stream is [full](StreamOptions::readable), the command is refused and has no effect.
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

impl<T: ?Sized> Stream<T> {
    /// As given to [`State::stream`].
    #[must_use]
    pub fn name(&self) -> &str {
        self.shared.name()
    }

    /// Lets these visitors and all clients read it. The declared commands call this, and list the stream in
    /// their catalog.
    #[inline]
    #[doc(hidden)]
    pub fn expose(&self, allow: Allow) {
        assert!(self.shared.allow.set(allow).is_ok(), "stream `{}` has `allow` twice", self.name());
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

impl State {
    /// Adds a stream. The application must be atomic.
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
        let shared = Arc::new(Shared::new(name, options));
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
    #[doc(hidden)]
    pub fn lacks_room(&self, stream: &str, bytes: u64) -> bool {
        self.streams.get(stream).is_some_and(|stream| {
            let _outside = stream.table.at(0).outside();
            stream.with(|log| log.lacks_room(bytes))
        })
    }

    /// Keeps the remaining times of consumers when the agreed time goes back. It needs the lock of commits.
    #[inline]
    #[doc(hidden)]
    pub fn set_leases_back(&self, by_ms: u64) {
        self.streams.values().for_each(|stream| stream.with(|log| log.set_leases_back(by_ms)));
    }

    /// The time at which the next event is too old. It depends on timing as [`State::consumers`] does.
    #[doc(hidden)]
    pub fn next_expiry(&self) -> Option<Timestamp> {
        let of = |stream: &Shared| {
            let _outside = stream.table.at(0).outside();
            stream.with(|log| log.next_expiry())
        };
        self.expiring_streams().filter_map(of).min()
    }

    #[doc(hidden)]
    pub fn expiring_streams(&self) -> impl Iterator<Item = &Shared> {
        self.streams.values().map(|stream| &**stream).filter(|stream| stream.has_age_max())
    }

    #[inline]
    #[doc(hidden)]
    pub fn has_streams(&self) -> bool {
        !self.streams.is_empty()
    }

    #[inline]
    #[doc(hidden)]
    pub fn exposed_streams(&self) -> BTreeSet<String> {
        self.streams.keys().filter(|name| self.allow_of(name).is_some()).cloned().collect()
    }

    #[inline]
    #[doc(hidden)]
    pub fn allow_of(&self, stream: &str) -> Option<&Allow> {
        self.streams.get(stream)?.allow.get()
    }

    #[inline]
    #[doc(hidden)]
    pub fn readable_stream(&self, name: &str) -> Result<&Shared, StreamError> {
        self.streams.get(name).map(|it| &**it).filter(|it| it.is_readable()).ok_or(StreamError::NoSuchStream)
    }
}
