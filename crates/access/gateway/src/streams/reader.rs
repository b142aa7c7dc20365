//! One caller of a stream. It reads pages until it has reached the ring of its feed, and ends if it falls
//! behind that ring again.

use std::collections::VecDeque;
use std::sync::Arc;

use smr_client::{StreamEvent, StreamFailure};
use smr_wire::stream::{Answer, Cursor, Record, Start, StreamError, Verb};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::bookmark;
use crate::error::{Code, Error};
use crate::feed::{Feed, Ring, Shown};
use crate::gateway::{DEADLINE_MAX, Gateway};

/// Events are written together up to this size, so a caller that does not read takes little of the budget.
const BATCH_BYTES: usize = 16 << 10;

/// The server drops a connection soon after this time without a request.
const LIFE_MAX: std::time::Duration = DEADLINE_MAX;

pub(super) struct Reader {
    gateway: Arc<Gateway>,
    stream: String,
    ring: watch::Receiver<Ring>,
    _feed: Arc<Feed>,
    /// After the last event that it has returned.
    cursor: Cursor,
    /// The consumer whose redeliveries come first.
    consumer: Option<String>,
    /// The rest of its last page.
    page: VecDeque<Record>,
    ends: Instant,
    is_live: bool,
    /// Whether its last batch has had room for all events.
    is_current: bool,
}

/// Where a cursor lies in a ring.
#[derive(PartialEq, Eq, Debug)]
enum Position {
    Behind,
    /// Before the event with this index.
    At(usize),
    /// The feed has not got that event yet, or has another one.
    Unknown,
}

impl Reader {
    pub(super) async fn open(gateway: Arc<Gateway>, stream: &str, from: &str) -> Result<Reader, Error> {
        let (from, consumer) = bookmark::split(from);
        let start = if from.is_empty() { Ok(Start::Newest) } else { from.parse() };
        let start = start.map_err(|why| Code::Invalid.because(format!("no place to begin: {why}")))?;
        let consumer = consumer.filter(|_| matches!(start, Start::After(_)));
        let feed = gateway.feeds.join(gateway.streams(), stream)?;
        let mut ring = feed.ring.subscribe();
        let known = {
            let ring = ring.wait_for(|ring| ring.before.is_some() || ring.end.is_some()).await.expect(KEPT);
            ring.end.clone().map_or(Ok(()), Err)?;
            match start {
                Start::Newest => ring.last(),
                Start::After(cursor) if consumer.is_some() => Some(cursor),
                Start::After(cursor) => matches!(position(&ring, cursor), Position::At(_)).then_some(cursor),
                _ => None,
            }
        };
        let (stream, cursor, page) = (stream.to_owned(), known.unwrap_or_default(), VecDeque::new());
        let mut reader = Reader {
            gateway,
            stream,
            ring,
            _feed: feed,
            cursor,
            consumer,
            page,
            ends: Instant::now() + LIFE_MAX,
            is_live: false,
            is_current: false,
        };
        if known.is_none() {
            reader.read(start).await?;
        }
        Ok(reader)
    }

    pub(super) fn cursor(&self) -> String {
        bookmark::write(self.cursor, self.consumer.as_deref())
    }

    /// Waits for at least one event. Dropping the future loses none.
    pub(super) async fn next(&mut self) -> Result<Vec<Arc<Shown>>, Error> {
        let next =
            if Instant::now() < self.ends { timeout_at(self.ends, self.wait()).await.ok() } else { None };
        next.unwrap_or_else(|| {
            Err(Code::Busy.because("a subscription lasts an hour; subscribe again from the cursor"))
        })
    }

    async fn wait(&mut self) -> Result<Vec<Arc<Shown>>, Error> {
        if let Some(events) = self.redeliveries().await? {
            return Ok(events);
        }
        if self.is_current {
            self.gateway.feeds.turn().await;
        }
        loop {
            let mut events = batch(self.page.iter().scan(self.cursor, |cursor, record| {
                *cursor = cursor.then(record);
                Some(Arc::new(Shown::new(
                    &self.stream,
                    StreamEvent { cursor: *cursor, record: record.clone() },
                )))
            }));
            self.page.drain(..events.len());
            let mut is_behind = false;
            if events.is_empty() {
                let ring = self.ring.borrow_and_update();
                match position(&ring, self.cursor) {
                    Position::At(index) => {
                        (events, self.is_live) = (batch(ring.events.range(index..).cloned()), true);
                    }
                    Position::Behind if self.is_live => {
                        return Err(Code::Slow
                            .because("the caller has fallen behind; subscribe again from its cursor"));
                    }
                    Position::Behind => is_behind = true,
                    Position::Unknown
                        if ring.last().is_some_and(|last| last.number >= self.cursor.number) =>
                    {
                        return Err(
                            Code::Busy.because("the service was restored; subscribe again from the cursor")
                        );
                    }
                    Position::Unknown => {}
                }
                ring.end.clone().filter(|_| events.is_empty()).map_or(Ok(()), |end| Err(of_feed(end)))?;
            }
            match events.last() {
                Some(last) => {
                    self.cursor = last.event.cursor;
                    self.is_current = events.iter().map(|it| it.text.len()).sum::<usize>() < BATCH_BYTES;
                    return Ok(events);
                }
                None if is_behind => self.read(Start::After(self.cursor)).await?,
                None => self.ring.changed().await.expect(KEPT),
            }
        }
    }

    /// After the last of them, the reader continues at the cursor of the consumer.
    async fn redeliveries(&mut self) -> Result<Option<Vec<Arc<Shown>>>, Error> {
        let Some(consumer) = &self.consumer else { return Ok(None) };
        let _turn = self.gateway.feeds.pages.acquire().await;
        let (events, cursor) =
            self.gateway.streams().redeliveries(&self.stream, consumer, self.cursor.number).await?;
        let show = |event: StreamEvent| {
            Shown::at(bookmark::write(event.cursor, Some(consumer)), &self.stream, event)
        };
        let events = batch(events.into_iter().map(show).map(Arc::new));
        let Some(last) = events.last() else {
            (self.cursor, self.consumer) = (cursor, None);
            return Ok(None);
        };
        self.cursor = last.event.cursor;
        Ok(Some(events))
    }

    async fn read(&mut self, start: Start) -> Result<(), Error> {
        let _turn = self.gateway.feeds.pages.acquire().await;
        let Answer::Page(page) = self.gateway.streams().stream(&self.stream, Verb::Read(start)).await? else {
            return Err(StreamFailure::from(StreamError::NoSuchStream).into());
        };
        let is_restored = page.last < self.ring.borrow().before.map_or(0, |before| before.number);
        if is_restored {
            return Err(Code::Busy.because("the service was restored; subscribe again"));
        }
        (self.cursor, self.page) = (page.after, page.records.into());
        Ok(())
    }
}

const KEPT: &str = "the reader keeps its feed";

/// The cursor of a caller may be valid although that of its feed is not. Its next subscription shows that.
fn of_feed(end: Error) -> Error {
    match end.code {
        Code::Trimmed | Code::Diverged => {
            Code::Busy.because(format!("the gateway has lost its position: {}", end.text))
        }
        _ => end,
    }
}

fn position(ring: &Ring, cursor: Cursor) -> Position {
    let Some(before) = ring.before else { return Position::Unknown };
    let Some(index) = cursor.number.checked_sub(before.number) else { return Position::Behind };
    let index = usize::try_from(index).unwrap_or(usize::MAX);
    let found = index.checked_sub(1).map_or(Some(before), |index| Some(ring.events.get(index)?.event.cursor));
    if found == Some(cursor) { Position::At(index) } else { Position::Unknown }
}

fn batch(events: impl Iterator<Item = Arc<Shown>>) -> Vec<Arc<Shown>> {
    let mut bytes = 0;
    let has_room = |event: &Arc<Shown>| {
        let has_room = bytes < BATCH_BYTES;
        bytes += event.text.len();
        has_room
    };
    events.take_while(has_room).collect()
}
