//! The idempotency keys of commands that ended before the last checkpoint.
//!
//! Keys are random, so new ones would change all pages of a table. The journal only appends segments and
//! drops whole ones. A segment exists once in memory, as the chunks that all snapshots share. So a checkpoint
//! encodes and hashes only the new keys.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Cursor, Read};
use std::sync::{Arc, OnceLock};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_state::{Bytes, Chunk, Section};
use smr_wire::client::CommandId;
use smr_wire::idempotency::KEY_PURGED;
use smr_wire::{Outcome, Refusal, Slot, Timestamp};

use super::usage::Usage;
use super::{KEY_BYTES, Name};
use crate::state::sections;
use crate::state::sessions::bytes_of;

/// Most records of a segment. A larger value makes fewer sections, and a purge encodes more at a time.
const SEGMENT_RECORDS_MAX: usize = 4096;

/// Records after which a batch of a purge ends. The event loop waits for it.
const PURGE_RECORDS: usize = 4 * SEGMENT_RECORDS_MAX;

/// Stands for a purged reply, and takes no room. No command that has run has a refusal as its outcome.
const PURGED: Outcome = Outcome::Refused(Refusal::Stale);

/// Bytes before the first record of a segment: the number of chunks, the slot, the number of records.
const HEADER_BYTES: usize = 4 + 8 + 4;

#[derive(Debug, Default)]
pub(super) struct Journal {
    segments: Vec<Arc<Segment>>,
    /// Follows from the segments, and is built at its first use. The clone for a checkpoint needs none.
    index: OnceLock<Index>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Record {
    pub(super) name: Name,
    /// The command that has run.
    pub(super) about: CommandId,
    pub(super) command: Digest,
    /// The agreed time from which the key is free.
    pub(super) until: Timestamp,
    /// `None` if the outcome had no room.
    pub(super) outcome: Option<Outcome>,
}

#[derive(Debug)]
struct Segment {
    /// The slot of the checkpoint that made it.
    slot: Slot,
    /// The time from which all its keys are free.
    until: Timestamp,
    chunks: Vec<Chunk>,
    /// Hashed for the first snapshot, outside the event loop.
    sections: OnceLock<Vec<Section>>,
}

#[derive(Debug, Default)]
struct Index {
    /// The latest record of each key.
    places: BTreeMap<Name, Place>,
    usage: Usage,
}

#[derive(Debug)]
struct Place {
    segment: Arc<Segment>,
    offset: usize,
    until: Timestamp,
}

impl Journal {
    /// Whether the key is taken at `now`.
    pub(super) fn has(&self, name: &Name, now: Timestamp) -> bool {
        self.index().places.get(name).is_some_and(|place| place.until > now)
    }

    pub(super) fn get(&self, name: &Name) -> Option<Record> {
        self.index().places.get(name).map(|place| place.segment.decode(place.offset))
    }

    pub(super) fn usage(&self) -> &Usage {
        &self.index().usage
    }

    pub(super) fn append(&mut self, slot: Slot, mut records: Vec<Record>) {
        records.sort_by_key(|record| record.until);
        for records in records.chunks(SEGMENT_RECORDS_MAX) {
            let segment = Segment::encode(slot, records);
            if let Some(index) = self.index.get_mut() {
                index.add(&segment, records);
            }
            self.segments.push(segment);
        }
    }

    /// Drops the segments whose keys are all free.
    pub(super) fn expire(&mut self, now: Timestamp) {
        for segment in self.segments.extract_if(.., |segment| segment.until <= now) {
            if let Some(index) = self.index.get_mut() {
                index.remove(&segment);
            }
        }
    }

    /// See [`super::IdempotencyKeys::purge`]. A batch ends only between two checkpoints.
    pub(super) fn purge(&mut self, after: Slot, through: Slot) -> Slot {
        let (mut reached, mut count) = (after, 0);
        for segment in self.segments.iter_mut().filter(|it| after < it.slot && it.slot <= through) {
            if count >= PURGE_RECORDS && segment.slot > reached {
                return reached;
            }
            let mut records = segment.records();
            records.iter_mut().for_each(|record| record.outcome = Some(PURGED));
            replace(segment, &records, self.index.get_mut());
            (reached, count) = (segment.slot, count + records.len());
        }
        through
    }

    pub(super) fn last_slot(&self) -> Slot {
        self.segments.last().map(|segment| segment.slot).unwrap_or_default()
    }

    pub(super) fn segments(&self) -> u64 {
        self.segments.len() as u64
    }

    pub(super) fn sections(&self) -> impl Iterator<Item = Section> {
        let segments = self.segments.iter();
        segments
            .flat_map(|segment| segment.sections.get_or_init(|| Section::of_all(&segment.chunks)))
            .cloned()
    }

    /// Decodes so many `segments` at the start of `chunks`. Also returns the chunks after them.
    pub(super) fn read(segments: u64, mut chunks: &[Chunk]) -> Result<(Journal, &[Chunk]), String> {
        let mut journal = Journal::default();
        for _ in 0..segments {
            let ((slot, records), others) = sections::read_first::<(Slot, Vec<Record>)>(chunks)?;
            let own = chunks[..chunks.len() - others.len()].to_vec();
            journal.segments.push(Segment::new(slot, &records, own));
            chunks = others;
        }
        Ok((journal, chunks))
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| {
            let mut index = Index::default();
            self.segments.iter().for_each(|segment| index.add(segment, &segment.records()));
            index
        })
    }
}

impl Clone for Journal {
    fn clone(&self) -> Journal {
        Journal { segments: self.segments.clone(), index: OnceLock::new() }
    }
}

impl PartialEq for Journal {
    fn eq(&self, other: &Journal) -> bool {
        let [own, others] =
            [self, other].map(|journal| journal.segments.iter().map(|segment| &segment.chunks));
        own.eq(others)
    }
}

impl Eq for Journal {}

impl Record {
    pub(super) fn into_outcome(self) -> Option<Outcome> {
        self.outcome
            .map(|outcome| if outcome == PURGED { Outcome::Fault(KEY_PURGED.into()) } else { outcome })
    }

    fn bytes(&self) -> u64 {
        KEY_BYTES + self.outcome.as_ref().map_or(0, bytes_of)
    }
}

impl Segment {
    fn new(slot: Slot, records: &[Record], chunks: Vec<Chunk>) -> Arc<Segment> {
        let until = records.iter().map(|record| record.until).max().unwrap_or_default();
        Arc::new(Segment { slot, until, chunks, sections: OnceLock::new() })
    }

    fn encode(slot: Slot, records: &[Record]) -> Arc<Segment> {
        Segment::new(slot, records, Chunk::before_others(&smr_wire::encode(&(slot, records))))
    }

    fn records(&self) -> Vec<Record> {
        self.decode(HEADER_BYTES - size_of::<u32>())
    }

    fn decode<T: BorshDeserialize>(&self, mut offset: usize) -> T {
        let mut chunks = &self.chunks[..];
        while offset >= chunks[0].size() {
            offset -= chunks[0].size();
            chunks = &chunks[1..];
        }
        let mut bytes = Cursor::new(chunks[0].bytes());
        bytes.set_position(offset as u64);
        let mut reader = Reader { bytes, later: &chunks[1..] };
        T::deserialize_reader(&mut reader).expect("the segment was encoded or decoded here")
    }
}

impl Index {
    fn add(&mut self, segment: &Arc<Segment>, records: &[Record]) {
        let mut offset = HEADER_BYTES;
        for record @ &Record { name, until, .. } in records {
            self.usage.add(name.0, record.bytes());
            let place = || Place { segment: Arc::clone(segment), offset, until };
            // A key that was free may have been used again.
            let known = self.places.entry(name).or_insert_with(place);
            if known.until < until {
                *known = place();
            }
            offset += smr_wire::encoded_len(record);
        }
    }

    fn remove(&mut self, segment: &Arc<Segment>) {
        for record in segment.records() {
            self.usage.subtract(record.name.0, record.bytes());
            if self.places.get(&record.name).is_some_and(|place| Arc::ptr_eq(&place.segment, segment)) {
                self.places.remove(&record.name);
            }
        }
    }
}

fn replace(segment: &mut Arc<Segment>, records: &[Record], index: Option<&mut Index>) {
    let before = std::mem::replace(segment, Segment::encode(segment.slot, records));
    if let Some(index) = index {
        index.remove(&before);
        index.add(segment, records);
    }
}

/// Reads across the borders of chunks.
struct Reader<'a> {
    bytes: Cursor<Bytes>,
    later: &'a [Chunk],
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let ([], [next, later @ ..]) = (self.bytes.fill_buf()?, self.later) {
            (self.bytes, self.later) = (Cursor::new(next.bytes()), later);
        }
        self.bytes.read(buffer)
    }
}
