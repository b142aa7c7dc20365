//! The events of a stream in the entries of a table. It is pure.
//!
//! | key after [`PREFIX`] | value |
//! | --- | --- |
//! | `a`, consumer, 0, number | an event that was set aside |
//! | `c`, consumer | its cursor and lease |
//! | `d`, consumer, 0, number | a [`Delivery`] |
//! | `e`, number | the digest up to this event, and the event |
//! | `h` | the [`Head`] |
//! | `w`, consumer | its [`Holder`] |

use std::ops::Bound;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::delivery::StreamStatus;
use smr_wire::encode;
use smr_wire::stream::{Appended, Cursor, Page, Record, SetAside, Start, StreamError};

use super::StreamOptions;
use super::progress::{Consumer, Delivery, Holder};
use crate::row::Row;
use crate::tree::Tree;

/// No text begins with it, so tools recognise the entries of a stream without its program.
pub(super) const PREFIX: u8 = 0xfe;

pub(super) const ASIDE: u8 = b'a';
pub(super) const CONSUMER: u8 = b'c';
pub(super) const DELIVERY: u8 = b'd';
pub(super) const HOLDER: u8 = b'w';
const EVENT: u8 = b'e';
const HEAD: [u8; 2] = [PREFIX, b'h'];

/// What an event takes besides its value.
const EVENT_BYTES: u64 = 96;

/// A stream trims an eighth of its bytes at once, but at most this.
const TRIM_BYTES_MAX: u64 = 256 << 10;

/// Most events that one slot removes by their age or on request. Commits wait meanwhile.
pub(super) const BATCH_EVENTS_MAX: usize = 4096;

#[doc(hidden)]
pub struct Log<'a> {
    pub(super) tree: &'a mut Tree,
    pub(super) options: StreamOptions,
    pub(super) head: Head,
}

#[derive(Clone, Copy, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Head {
    /// Of the last event that was trimmed.
    pub(super) trimmed: Cursor,
    pub(super) last: Cursor,
    /// Of the events between them.
    bytes: u64,
}

/// Shows that events fit, once all up to this number are trimmed.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct Room(u64);

#[doc(hidden)]
impl<'a> Log<'a> {
    pub(super) fn new(tree: &'a mut Tree, options: StreamOptions) -> Log<'a> {
        Log { head: tree.get(&HEAD).map(decode).unwrap_or_default(), tree, options }
    }

    /// `wanted` are the bytes of the last command that has tried to append, if they are known.
    pub(super) fn status(&self, stream: &str, wanted: Option<u64>) -> StreamStatus {
        let bytes_max = self.options.bytes_max;
        let last = || self.event(self.head.last.number).map_or(0, |(_, record)| size(&record).min(bytes_max));
        let consumers = Vec::from_iter(self.consumers());
        StreamStatus {
            stream: stream.to_owned(),
            bytes: self.head.bytes,
            bytes_max,
            full: self.room_for(wanted.unwrap_or_else(last).min(bytes_max)).is_none(),
            slowest: consumers.iter().min_by_key(|(_, it)| it.acknowledged).map(|(name, _)| name.clone()),
            deliveries: consumers.iter().map(|(name, it)| self.delivery_status(name, *it)).collect(),
        }
    }

    /// `None` if the stream cannot take events of so many bytes. It changes nothing.
    pub(super) fn room_for(&self, wanted: u64) -> Option<Room> {
        let bytes_max = self.options.bytes_max;
        self.room(wanted, bytes_max - TRIM_BYTES_MAX.min(bytes_max / 8))
    }

    /// Events that can never fit wait only for an empty stream, and are refused then.
    pub(crate) fn lacks_room(&self, bytes: u64) -> bool {
        self.room(bytes.min(self.options.bytes_max), self.options.bytes_max).is_none()
    }

    /// If the `wanted` bytes need a trim, it leaves `goal` bytes.
    fn room(&self, wanted: u64, goal: u64) -> Option<Room> {
        let bytes_max = self.options.bytes_max;
        let mut bytes = self.head.bytes + wanted;
        let mut trimmed = self.head.trimmed.number;
        if bytes > bytes_max {
            let free = self.last_trimmable();
            for (cursor, record) in self.events_after(trimmed) {
                if bytes <= goal || cursor.number > free {
                    break;
                }
                (bytes, trimmed) = (bytes - size(&record), cursor.number);
            }
        }
        (bytes <= bytes_max).then_some(Room(trimmed))
    }

    pub fn append(&mut self, Room(trimmed): Room, records: impl Iterator<Item = Record>) -> Vec<Appended> {
        self.trim(trimmed);
        let appended = records.map(|record| {
            let previous = self.head.last.slot;
            self.add(&record);
            Appended { number: self.head.last.number, previous, record }
        });
        let appended = appended.collect();
        self.store_head();
        appended
    }

    pub(super) fn last_trimmable(&self) -> u64 {
        let StreamOptions { is_readable, awaits_first_consumer, drops_unacknowledged, .. } = self.options;
        match self.acknowledged_by_all() {
            _ if drops_unacknowledged || !is_readable => u64::MAX,
            Some(number) => number,
            None if awaits_first_consumer => 0,
            None => u64::MAX,
        }
    }

    /// Returns how many events it has removed.
    pub(super) fn trim_acknowledged(&mut self) -> u64 {
        let acknowledged = self.acknowledged_by_all().unwrap_or_default();
        let count = acknowledged.saturating_sub(self.head.trimmed.number).min(BATCH_EVENTS_MAX as u64);
        if count > 0 {
            self.trim(self.head.trimmed.number + count);
            self.store_head();
        }
        count
    }

    /// Removes the events up to the number `trimmed`. The caller stores the head.
    pub(super) fn trim(&mut self, trimmed: u64) {
        while self.head.trimmed.number < trimmed {
            let (cursor, record) = self.event(self.head.trimmed.number + 1).expect("the caller has read it");
            self.tree.remove(&event_key(cursor.number));
            self.head.bytes -= size(&record);
            self.head.trimmed = cursor;
        }
    }

    pub(super) fn store_head(&mut self) {
        self.tree.set(&HEAD, &encode(&self.head));
    }

    pub(super) fn read(&self, start: Start, room: usize) -> Result<Page, StreamError> {
        let after = match start {
            Start::Oldest => self.head.trimmed,
            Start::Newest => self.head.last,
            Start::After(cursor) => self.check(cursor)?,
        };
        let records = within(room, self.events_after(after.number).map(|(_, record)| record));
        Ok(Page { after, records, last: self.head.last.number })
    }

    fn check(&self, cursor: Cursor) -> Result<Cursor, StreamError> {
        Some(self.position(cursor.number)?).filter(|found| *found == cursor).ok_or(StreamError::Diverged)
    }

    pub(super) fn position(&self, number: u64) -> Result<Cursor, StreamError> {
        let trimmed = self.head.trimmed.number;
        match self.event(number) {
            Some((cursor, _)) => Ok(cursor),
            None if number == trimmed => Ok(self.head.trimmed),
            None if number < trimmed => Err(StreamError::Trimmed { oldest: trimmed + 1 }),
            None => Err(StreamError::Diverged),
        }
    }

    pub(super) fn event(&self, number: u64) -> Option<(Cursor, Record)> {
        Some(event(number, &self.tree.get(&event_key(number))?))
    }

    /// The entries from the key `start` on that share its first `shared` bytes.
    pub(super) fn entries<'b>(
        &'b self,
        start: &[u8],
        shared: usize,
    ) -> impl Iterator<Item = Row> + use<'a, 'b> {
        let prefix = start[..shared].to_vec();
        self.tree.from(Bound::Included(start)).take_while(move |row| row.key().starts_with(&prefix))
    }

    pub(super) fn events_after(&self, number: u64) -> impl Iterator<Item = (Cursor, Record)> {
        (number + 1..)
            .zip(self.entries(&event_key(number + 1), 2))
            .map(|(number, row)| event(number, row.value()))
    }

    fn add(&mut self, record: &Record) {
        let cursor = self.head.last.then(record);
        self.tree.set(&event_key(cursor.number), &encode(&(cursor.digest, record)));
        self.head.last = cursor;
        self.head.bytes += size(record);
    }
}

/// The first of `items` whose encodings fit into `room` bytes, but at least one.
pub(super) fn within<T: BorshSerialize>(room: usize, items: impl Iterator<Item = T>) -> Vec<T> {
    let mut bytes = 0;
    let fits = |item: &T| {
        let is_first = bytes == 0;
        bytes += smr_wire::encoded_len(item);
        is_first || bytes <= room
    };
    items.take_while(fits).collect()
}

pub(super) fn key(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&[PREFIX, kind], rest].concat()
}

#[doc(hidden)]
pub fn event_key(number: u64) -> Vec<u8> {
    key(EVENT, &number.to_be_bytes())
}

fn event(number: u64, stored: &[u8]) -> (Cursor, Record) {
    let (digest, record): (Digest, Record) = decode(stored);
    (Cursor { number, slot: record.slot, digest }, record)
}

/// Whether an entry with this key may be an event.
#[must_use]
pub fn is_event_key(key: &[u8]) -> bool {
    number_in(key).is_some()
}

pub(super) fn number_in(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.strip_prefix(&[PREFIX, EVENT])?.try_into().ok()?))
}

#[doc(hidden)]
pub fn bytes_of(values: &[Vec<u8>]) -> u64 {
    values.iter().map(|value| EVENT_BYTES + value.len() as u64).sum()
}

fn size(record: &Record) -> u64 {
    EVENT_BYTES + record.value.as_ref().map_or(0, Vec::len) as u64
}

pub(super) fn decode<T: BorshDeserialize>(bytes: impl AsRef<[u8]>) -> T {
    borsh::from_slice(bytes.as_ref())
        .expect("the entries of a stream were encoded here, or checked by `fits`")
}

pub(super) fn fits(key: &[u8], value: &[u8]) -> bool {
    stream_entry(key, value).is_some()
}

/// An entry of a stream as a name and a text, without its slots and digests. `None` for other entries.
#[must_use]
pub fn stream_entry(key: &[u8], value: &[u8]) -> Option<(String, Vec<u8>)> {
    let text = |record: Record| record.value.unwrap_or_else(|| b"(gap)".to_vec());
    match key {
        [PREFIX, EVENT, ..] => {
            let (_, record) = borsh::from_slice::<(Digest, Record)>(value).ok()?;
            Some((format!("event {}", number_in(key)?), text(record)))
        }
        [PREFIX, CONSUMER, name @ ..] => {
            let acknowledged = borsh::from_slice::<Consumer>(value).ok()?.acknowledged;
            Some((
                format!("consumer {}", str::from_utf8(name).ok()?),
                format!("after event {acknowledged}").into(),
            ))
        }
        [PREFIX, ASIDE, rest @ ..] => {
            let SetAside { cursor, record, .. } = borsh::from_slice(value).ok()?;
            let name = str::from_utf8(rest.split(|byte| *byte == 0).next()?).ok()?;
            Some((format!("aside {name} {}", cursor.number), text(record)))
        }
        [PREFIX, DELIVERY, rest @ ..] => {
            let (name, number) = rest.split_last_chunk()?;
            let (name, number) =
                (str::from_utf8(name.strip_suffix(&[0])?).ok()?, u64::from_be_bytes(*number));
            let count = borsh::from_slice::<Delivery>(value).ok()?.failures.count;
            Some((format!("delivery {name} {number}"), format!("{count} failed attempts").into()))
        }
        [PREFIX, HOLDER, name @ ..] => {
            let epoch = borsh::from_slice::<Holder>(value).ok()?.first_epoch;
            Some((format!("worker {}", str::from_utf8(name).ok()?), format!("since epoch {epoch}").into()))
        }
        _ if key == HEAD => {
            let Head { trimmed, last, .. } = borsh::from_slice(value).ok()?;
            let text = format!("{} appended, {} trimmed", last.number, trimmed.number);
            Some(("events".to_owned(), text.into()))
        }
        _ => None,
    }
}
