//! Follows one stream, as a pure value. Certified pages and pushes come in, and each event goes out once, in
//! order.
//!
//! | a faulty contact | the follower notices, because |
//! | --- | --- |
//! | changes or invents an event | pages and pushes are certified |
//! | drops, repeats or reorders pushes | events have dense numbers; a gap is read |
//! | withholds all pushes | it reads every [`READ_EVERY_MS`], and a read is certified for its own request |
//! | replays a push from before a restore | its slot lies below that of the last read |
//!
//! A push of a restored service does not continue a cursor from the lost history, because it names another
//! slot for the event before it. The next read then says so.

use std::collections::BTreeMap;

use smr_crypto::Digest;
use smr_wire::stream::{Appended, Cursor, Page, Push, Record, Request, Start, Verb};
use smr_wire::{Slot, Timestamp};

/// Time between two reads while no event is missing, in ms.
pub const READ_EVERY_MS: u64 = 4000;

/// Time for a missing push to arrive, in ms. Blocks get their signatures in any order.
const GAP_MS: u64 = 50;

/// Pause after a read without an answer, in ms.
const RETRY_MS: u64 = 200;

/// Most bytes of events that wait for earlier ones. Further ones are read.
const EARLY_BYTES_MAX: usize = 1 << 20;

/// An event of a stream.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamEvent {
    /// Its number and digest. A subscription that starts after it gets the next event.
    pub cursor: Cursor,
    /// Its value and time.
    pub record: Record,
}

impl StreamEvent {
    /// An idempotency key for its effect. It is the same at each delivery, and differs for other events and
    /// streams, also after a restore.
    #[must_use]
    pub fn key(&self, stream: &str) -> String {
        // Not the digest: keys that callers have stored must stay.
        let event = (stream, self.cursor.number, self.record.slot, self.record.time);
        format!("{:.32}", Digest::of_value("SMRCLOUD-EVENT-KEY-V1", &event).to_string())
    }
}

/// The position of a subscriber in a stream.
#[derive(Clone, Debug)]
pub struct Follower {
    stream: String,
    start: Start,
    /// The slot of the last read.
    read_in: Option<Slot>,
    /// Pushed events that do not follow the cursor yet.
    early: BTreeMap<u64, Appended>,
    early_bytes: usize,
    /// The highest number that a page or a push has named.
    last: u64,
    /// `None` while a read is in progress.
    due: Option<Timestamp>,
    /// The time at which a read is due if no event is missing.
    usual: Timestamp,
}

impl Follower {
    /// Its first read is due at once.
    #[must_use]
    pub fn new(stream: &str, start: Start) -> Follower {
        let (stream, early, due) = (stream.to_owned(), BTreeMap::new(), Some(Timestamp(0)));
        Follower { stream, start, read_in: None, early, early_bytes: 0, last: 0, due, usual: Timestamp(0) }
    }

    /// The time of the next read. `None` while one is in progress.
    #[must_use]
    pub fn due(&self) -> Option<Timestamp> {
        self.due
    }

    /// After the last event that it has given out. Before the first page, only a start at a cursor is known.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        if let Start::After(cursor) = self.start { cursor } else { Cursor::default() }
    }

    /// Begins a read. [`Follower::on_page`] or [`Follower::on_failure`] ends it.
    pub fn read(&mut self) -> Request {
        self.due = None;
        Request { stream: self.stream.clone(), verb: Verb::Read(self.start) }
    }

    /// Takes the answer to the read, which `slot` has decided.
    pub fn on_page(&mut self, now: Timestamp, slot: Slot, page: Page) -> Vec<StreamEvent> {
        (self.start, self.read_in) = (Start::After(page.after), Some(slot));
        let mut events = Vec::from_iter(page.records.into_iter().map(|record| self.advance(record)));
        self.early.retain(|_, event| event.record.slot >= slot);
        self.last = self.early.keys().copied().fold(page.last, u64::max);
        self.usual = now.plus_ms(READ_EVERY_MS);
        self.due = Some(if self.cursor().number < page.last { now } else { self.usual });
        events.extend(self.catch_up(now));
        events
    }

    /// Notes that the read has had no answer.
    pub fn on_failure(&mut self, now: Timestamp) {
        self.usual = now.plus_ms(RETRY_MS);
        self.due = Some(self.usual);
    }

    /// Takes a certified push of any stream.
    pub fn on_push(&mut self, now: Timestamp, push: &Push) -> Vec<StreamEvent> {
        if push.stream != self.stream {
            return Vec::new();
        }
        self.last = self.last.max(push.last);
        let oldest = self.read_in.unwrap_or_default();
        for event in push.events.iter().filter(|event| event.record.slot >= oldest) {
            if self.early_bytes < EARLY_BYTES_MAX {
                self.early_bytes += smr_wire::encoded_len(event);
                self.early.insert(event.number, event.clone());
            }
        }
        // The page of a read in progress begins at the cursor.
        if self.due.is_none() || self.read_in.is_none() { Vec::new() } else { self.catch_up(now) }
    }

    /// Returns the early events that follow the cursor, and plans a read if others are missing.
    fn catch_up(&mut self, now: Timestamp) -> Vec<StreamEvent> {
        let mut events = Vec::new();
        self.early = self.early.split_off(&(self.cursor().number + 1));
        while let Some(event) = self.early.remove(&(self.cursor().number + 1))
            && event.previous == self.cursor().slot
        {
            events.push(self.advance(event.record));
        }
        self.early_bytes = self.early.values().map(smr_wire::encoded_len).sum();
        let is_behind = self.cursor().number < self.last;
        self.due = if is_behind { self.due.min(Some(now.plus_ms(GAP_MS))) } else { Some(self.usual) };
        events
    }

    fn advance(&mut self, record: Record) -> StreamEvent {
        let cursor = self.cursor().then(&record);
        self.start = Start::After(cursor);
        StreamEvent { cursor, record }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1000);

    fn record(slot: u64) -> Record {
        Record { slot: Slot(slot), time: NOW, value: Some(Vec::new()) }
    }

    /// The event `number` in `slot`, after one in the slot before.
    fn push(number: u64, slot: u64) -> Push {
        let events = vec![Appended { number, previous: Slot(slot - 1), record: record(slot) }];
        Push { stream: "s".to_owned(), events, last: number }
    }

    /// A read in `slot` finds the event 1, which is of slot 11.
    fn page(follower: &mut Follower, slot: u64) -> Vec<u64> {
        let page = Page { after: Cursor::default(), records: vec![record(11)], last: 1 };
        numbers(follower.on_page(NOW, Slot(slot), page))
    }

    fn numbers(events: Vec<StreamEvent>) -> Vec<u64> {
        events.into_iter().map(|event| event.cursor.number).collect()
    }

    #[test]
    fn pushes_in_any_order_give_each_event_once_and_only_a_lasting_gap_is_read() {
        let mut follower = Follower::new("s", Start::Oldest);
        follower.read();
        assert_eq!(follower.on_push(NOW, &push(2, 12)), []);
        assert_eq!(page(&mut follower, 11), [1, 2]);
        for (number, expected, due_ms) in
            [(4, &[][..], GAP_MS), (2, &[], GAP_MS), (3, &[3, 4], READ_EVERY_MS), (3, &[], READ_EVERY_MS)]
        {
            assert_eq!(numbers(follower.on_push(NOW, &push(number, number + 10))), expected);
            assert_eq!(follower.due(), Some(NOW.plus_ms(due_ms)));
        }
        assert_eq!(follower.on_push(NOW, &Push { stream: "other".to_owned(), ..push(5, 15) }), []);
    }

    #[test]
    fn a_push_of_a_lost_history_is_not_taken_after_a_restore() {
        let mut follower = Follower::new("s", Start::Oldest);
        follower.read();
        follower.on_push(NOW, &push(2, 12));
        assert_eq!(page(&mut follower, 1_000_000), [1]);
        assert_eq!(follower.on_push(NOW, &push(2, 12)), []);
    }

    #[test]
    fn a_push_of_a_restored_service_does_not_continue_a_lost_history() {
        let mut follower = Follower::new("s", Start::Oldest);
        page(&mut follower, 11);
        assert_eq!(follower.on_push(NOW, &push(2, 1_000_002)), []);
        assert_eq!(follower.due(), Some(NOW.plus_ms(GAP_MS)));
    }
}
