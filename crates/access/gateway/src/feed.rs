//! One subscription to the service for all callers of a stream. Its last events lie in a ring, from which
//! each caller takes them at its own pace. So a caller that does not read delays no other.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use serde_json::json;
use smr_client::{Client, StreamEvent};
use smr_proto::v1::Event;
use smr_wire::stream::{Cursor, Start};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::error::{Code, Error};
use crate::proven_pages::ProvenPages;

/// Most callers of all streams together.
const CALLERS_MAX: usize = 2048;

/// Most streams with callers.
const FEEDS_MAX: usize = 64;

/// Most bytes of the texts in a ring.
const RING_BYTES_MAX: usize = 4 << 20;

/// Most callers whose pages are being read from the service, because the ring lacks their events.
const PAGES_MAX: usize = 4;

/// Time between two writes to callers, over all streams. A write costs about the same for one event as for
/// many. So 1,000 callers get their events in batches, and leave processor time to commands.
const TURN: Duration = Duration::from_micros(30);

/// The resolution of timers. A shorter pause is skipped.
const PAUSE_MIN: Duration = Duration::from_millis(1);

pub(crate) struct Feeds {
    by_name: Mutex<BTreeMap<String, Weak<Feed>>>,
    pub(crate) pages: Semaphore,
    next_turn: Mutex<Instant>,
}

/// Its task ends with its last caller.
pub(crate) struct Feed {
    pub(crate) ring: watch::Sender<Ring>,
    /// The lock lets one caller read a page for all.
    pub(crate) proven: tokio::sync::Mutex<ProvenPages>,
    _task: JoinSet<()>,
}

#[derive(Default)]
pub(crate) struct Ring {
    /// The position before the events. `None` until the service has answered.
    pub(crate) before: Option<Cursor>,
    pub(crate) events: VecDeque<Arc<Shown>>,
    bytes: usize,
    /// Why no further event comes.
    pub(crate) end: Option<Error>,
}

/// An event, encoded once for all callers.
pub(crate) struct Shown {
    pub(crate) event: StreamEvent,
    key: String,
    /// As the caller sees it.
    cursor: String,
    /// As a server-sent event.
    pub(crate) text: String,
}

impl Feeds {
    pub(crate) fn new() -> Feeds {
        Feeds {
            by_name: Mutex::default(),
            pages: Semaphore::new(PAGES_MAX),
            next_turn: Mutex::new(Instant::now()),
        }
    }

    /// Waits until a caller may be written to again.
    pub(crate) async fn turn(&self) {
        let now = Instant::now();
        let turn = {
            let mut next = self.next_turn.lock().unwrap_or_else(PoisonError::into_inner);
            *next = now.max(*next) + TURN;
            *next
        };
        if turn > now + PAUSE_MIN {
            sleep_until(turn - PAUSE_MIN).await;
        }
    }

    /// Ends all subscriptions.
    pub(crate) fn stop(&self) {
        for feed in self.by_name().values().filter_map(Weak::upgrade) {
            feed.ring.send_modify(|ring| ring.end = Some(Code::Busy.because("the gateway ends")));
        }
    }

    pub(crate) fn join(&self, client: &Client, name: &str) -> Result<Arc<Feed>, Error> {
        let mut by_name = self.by_name();
        by_name.retain(|_, feed| feed.upgrade().is_some_and(|feed| feed.ring.borrow().end.is_none()));
        let known = by_name.get(name).and_then(Weak::upgrade);
        let callers: usize = by_name.values().map(Weak::strong_count).sum();
        if callers > CALLERS_MAX || known.is_none() && by_name.len() >= FEEDS_MAX {
            let limits = format!("{CALLERS_MAX} subscribers or {FEEDS_MAX} streams");
            return Err(Code::Busy.because(format!("the gateway is at its limit of {limits}; call later")));
        }
        Ok(known.unwrap_or_else(|| {
            let (ring, mut task) = (watch::Sender::new(Ring::default()), JoinSet::new());
            task.spawn(run(client.clone(), name.to_owned(), ring.clone()));
            let feed = Arc::new(Feed { ring, proven: ProvenPages::default().into(), _task: task });
            by_name.insert(name.to_owned(), Arc::downgrade(&feed));
            feed
        }))
    }

    fn by_name(&self) -> MutexGuard<'_, BTreeMap<String, Weak<Feed>>> {
        self.by_name.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn run(client: Client, name: String, ring: watch::Sender<Ring>) {
    let Err(end) = follow(&client, &name, &ring).await;
    ring.send_modify(|ring| ring.end = Some(end));
}

async fn follow(client: &Client, name: &str, ring: &watch::Sender<Ring>) -> Result<!, Error> {
    let mut events = client.subscribe(name, Start::Newest).await?;
    ring.send_modify(|ring| ring.before = Some(events.cursor()));
    loop {
        let shown = Arc::new(Shown::new(name, events.next().await?));
        ring.send_modify(|ring| ring.add(shown));
    }
}

impl Ring {
    /// The position after its events.
    pub(crate) fn last(&self) -> Option<Cursor> {
        self.events.back().map(|last| last.event.cursor).or(self.before)
    }

    fn add(&mut self, shown: Arc<Shown>) {
        self.bytes += shown.text.len();
        self.events.push_back(shown);
        while self.bytes > RING_BYTES_MAX
            && let Some(oldest) = self.events.pop_front()
        {
            (self.before, self.bytes) = (Some(oldest.event.cursor), self.bytes - oldest.text.len());
        }
    }
}

impl Shown {
    pub(crate) fn new(stream: &str, event: StreamEvent) -> Shown {
        Shown::at(event.cursor.to_string(), stream, event)
    }

    pub(crate) fn at(cursor: String, stream: &str, event: StreamEvent) -> Shown {
        let text = format!("id: {cursor}\ndata: {}\n\n", json_at(&cursor, stream, &event));
        Shown { key: event.key(stream), cursor, text, event }
    }

    pub(crate) fn message(&self) -> Event {
        let StreamEvent { cursor, record } = &self.event;
        Event {
            number: cursor.number,
            cursor: self.cursor.clone(),
            key: self.key.clone(),
            time_ms: record.time.0,
            value_json: record.value.as_ref().map(|value| String::from_utf8_lossy(value).into_owned()),
        }
    }
}

/// An event as one line of JSON. Its value stands there as the service has stored it, with all its digits.
#[must_use]
pub fn event_json(stream: &str, event: &StreamEvent) -> String {
    json_at(&event.cursor.to_string(), stream, event)
}

fn json_at(cursor: &str, stream: &str, event: &StreamEvent) -> String {
    let (number, record) = (event.cursor.number, &event.record);
    let head =
        json!({ "number": number, "cursor": cursor, "key": event.key(stream), "time_ms": record.time.0 });
    let head = head.to_string();
    let open = head.trim_end_matches('}');
    match &record.value {
        // JSON has line ends only between its tokens.
        Some(value) => {
            format!("{open},\"value\":{}}}", String::from_utf8_lossy(value).replace(['\n', '\r'], " "))
        }
        None => format!("{open},\"gap\":true}}"),
    }
}
