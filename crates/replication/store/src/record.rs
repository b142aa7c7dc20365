//! The format of a record, and how the chain of records in a segment is read.
//!
//! ```text
//!   crc of head (4) | of bytes (4) | length (4) | place (4) | sequence (8) | slot (8) | bytes | zeros to 8
//! ```
//!
//! - `sequence` counts the records of all segments without a gap.
//! - `place` counts from the first record of the group: the first one that no sync had covered when this one
//!   was written. So a head alone proves that everything before its group was durable.
//! - A marker is a head without bytes at the place of the next record, which
//!   overwrites it. It proves the same.
//! - Checksums start with the number and the salt of the segment. So bytes from an earlier use of the file,
//!   or from the content of a record, do not pass as records.

use std::ops::Range;

use crate::sheet::{double, word};

pub(crate) const HEAD_BYTES: usize = 32;

/// Offset of the first record in a segment.
pub(crate) const RECORDS_AT: usize = 4096;

/// The length field of a marker.
const MARKER: u32 = u32::MAX;

/// Records begin at multiples of this.
pub(crate) const ALIGNMENT: usize = 8;

/// The next multiple of [`ALIGNMENT`].
pub(crate) const fn padded(bytes: usize) -> usize {
    bytes.saturating_add(ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT
}

/// The start value for the checksums of a segment's records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Seed(u32);

impl Seed {
    pub(crate) fn new(segment: u64, salt: u64) -> Seed {
        Seed(crc32c::crc32c_append(crc32c::crc32c(&segment.to_le_bytes()), &salt.to_le_bytes()))
    }

    fn of(self, covered: &[u8]) -> u32 {
        crc32c::crc32c_append(self.0, covered)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Head {
    pub(crate) sequence: u64,
    pub(crate) slot: u64,
    /// Sequence of the first record in the group.
    pub(crate) group: u64,
}

/// Appends a record to `out`.
pub(crate) fn encode(out: &mut Vec<u8>, seed: Seed, head: Head, record: &[u8]) {
    let length = u32::try_from(record.len()).expect("the configuration limits records to 1 GiB");
    let at = out.len();
    out.extend_from_slice(&head_bytes(seed, head, length, record));
    out.extend_from_slice(record);
    out.resize(at + padded(out.len() - at), 0);
}

/// Appends the placeholder of a lost record, which keeps the sequences without a gap. It has no bytes and a
/// wrong checksum, so each reader takes it for the damaged record.
pub(crate) fn encode_lost(out: &mut Vec<u8>, seed: Seed, head: Head) {
    let mut bytes = head_bytes(seed, head, 0, &[]);
    bytes[4] ^= 0xff;
    out.extend_from_slice(&bytes);
}

/// A marker, which proves that all records before `sequence` are durable.
pub(crate) fn marker(seed: Seed, sequence: u64) -> [u8; HEAD_BYTES] {
    head_bytes(seed, Head { sequence, slot: 0, group: sequence }, MARKER, &[])
}

fn head_bytes(seed: Seed, head: Head, length: u32, record: &[u8]) -> [u8; HEAD_BYTES] {
    let place = u32::try_from(head.sequence - head.group).expect("a group is synced long before");
    let mut bytes = [0; HEAD_BYTES];
    bytes[8..12].copy_from_slice(&length.to_le_bytes());
    bytes[12..16].copy_from_slice(&place.to_le_bytes());
    bytes[16..24].copy_from_slice(&head.sequence.to_le_bytes());
    bytes[24..32].copy_from_slice(&head.slot.to_le_bytes());
    let crc = seed.of(&bytes[8..]);
    bytes[..4].copy_from_slice(&crc.to_le_bytes());
    bytes[4..8].copy_from_slice(&crc32c::crc32c_append(crc, record).to_le_bytes());
    bytes
}

/// Parses the head at `at`. The range is that of the record's bytes; a marker has none.
fn parse_head(segment: &[u8], at: usize, seed: Seed) -> Option<(Head, Option<Range<usize>>)> {
    let bytes = segment.get(at..at.checked_add(HEAD_BYTES)?)?;
    if word(bytes, 0) != seed.of(&bytes[8..]) {
        return None;
    }
    let (length, sequence) = (word(bytes, 8), double(bytes, 16));
    let group = sequence.checked_sub(u64::from(word(bytes, 12)))?;
    let place = (length != MARKER).then(|| at + HEAD_BYTES..at + HEAD_BYTES + length as usize);
    Some((Head { sequence, slot: double(bytes, 24), group }, place))
}

/// Parses the record at `at`, if it is complete.
fn parse(segment: &[u8], at: usize, seed: Seed) -> Option<(Head, Range<usize>)> {
    let (head, place) = parse_head(segment, at, seed)?;
    let place = place?;
    let record = segment.get(place.clone())?;
    let crc = crc32c::crc32c_append(word(segment, at), record);
    (word(segment, at + 4) == crc).then_some((head, place))
}

/// The complete records of a segment, up to the first gap.
#[derive(Debug)]
pub(crate) struct Chain {
    /// Each with the range of its bytes.
    pub(crate) records: Vec<(Head, Range<usize>)>,
    /// Offset of the next record.
    pub(crate) end: usize,
    /// Sequence of the next record.
    pub(crate) next: u64,
}

impl Chain {
    /// Reads records from `at` on, where the record `first` is expected.
    pub(crate) fn read(segment: &[u8], at: usize, first: u64, seed: Seed) -> Chain {
        let mut chain = Chain { records: Vec::new(), end: at, next: first };
        while let Some((head, bytes)) = parse(segment, chain.end, seed) {
            if head.sequence != chain.next {
                break;
            }
            chain.end = padded(bytes.end);
            chain.next += 1;
            chain.records.push((head, bytes));
        }
        chain
    }

    /// The head and the place of the damaged record at which the chain ends, if checksums prove them. Either
    /// the head is intact, or both checksums fit once one of its bytes is corrected.
    pub(crate) fn damaged(&self, segment: &[u8], seed: Seed) -> Option<(Head, Range<usize>)> {
        let rest = segment.get(self.end..)?;
        let stored: [u8; HEAD_BYTES] = *rest.first_chunk()?;
        let changes = (0..HEAD_BYTES).flat_map(|at| (1..=u8::MAX).map(move |mask| (at, mask)));
        [(0, 0)].into_iter().chain(changes).find_map(|(at, mask)| {
            let mut bytes = stored;
            bytes[at] ^= mask;
            let (head, place) = parse_head(&bytes, 0, seed).filter(|(head, _)| head.sequence == self.next)?;
            let (record, start) = (rest.get(place?)?, self.end + HEAD_BYTES);
            let is_proven = mask == 0 || word(&bytes, 4) == crc32c::crc32c_append(word(&bytes, 0), record);
            is_proven.then_some((head, start..start + record.len()))
        })
    }

    /// The next complete records behind a gap, if there are any.
    pub(crate) fn behind(&self, segment: &[u8], seed: Seed) -> Option<Chain> {
        let after = self.end.checked_add(ALIGNMENT)?;
        (after..segment.len()).step_by(ALIGNMENT).find_map(|at| {
            // As in `beyond`, this passes by most places.
            let sequence = double(segment.get(at..at + HEAD_BYTES)?, 16);
            let is_possible = sequence >= self.next && sequence - self.next <= segment.len() as u64;
            let found = is_possible.then(|| parse(segment, at, seed)).flatten();
            found.map(|(head, _)| Chain::read(segment, at, head.sequence, seed))
        })
    }

    /// Searches the rest of the segment for traces of further records.
    pub(crate) fn beyond(&self, segment: &[u8], seed: Seed) -> Beyond {
        let mut beyond = Beyond { begun: false, behind: 0, proof: None };
        let mut next = self.end;
        while next + HEAD_BYTES <= segment.len() {
            let at = next;
            next += ALIGNMENT;
            // Most of these bytes are zeros, or of an earlier use of the file with other numbers.
            let sequence = double(&segment[at..], 16);
            if sequence < self.next || sequence - self.next > segment.len() as u64 {
                continue;
            }
            let Some((head, place)) = parse_head(segment, at, seed) else { continue };
            let is_record = place.is_some();
            beyond.begun |= is_record && at == self.end;
            beyond.behind += u64::from(is_record && at != self.end);
            if head.group > self.next && beyond.proof.is_none() {
                beyond.proof = Some(at as u64);
            }
        }
        beyond
    }
}

/// Traces of records behind the end of a chain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Beyond {
    /// The next record has a valid head, but its bytes are not complete.
    pub(crate) begun: bool,
    /// Number of valid heads of records behind that.
    pub(crate) behind: u64,
    /// Offset of a head that proves that the next record was durable.
    pub(crate) proof: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEED: fn() -> Seed = || Seed::new(3, 77);

    /// A segment with records 5, 6 (one group), 7 (the next) and a marker.
    fn segment() -> (Vec<u8>, Vec<usize>) {
        let mut out = Vec::new();
        let mut starts = Vec::new();
        for (sequence, group, record) in [(5, 5, &b"five"[..]), (6, 5, b""), (7, 7, b"seven, longer")] {
            starts.push(out.len());
            encode(&mut out, SEED(), Head { sequence, slot: 1, group }, record);
        }
        starts.push(out.len());
        out.extend_from_slice(&marker(SEED(), 8));
        out.resize(512, 0);
        (out, starts)
    }

    #[test]
    fn a_chain_is_read_to_its_end() {
        let (segment, starts) = segment();
        let chain = Chain::read(&segment, 0, 5, SEED());
        let found: Vec<&[u8]> = chain.records.iter().map(|(_, at)| &segment[at.clone()]).collect();
        assert_eq!(found, [&b"five"[..], b"", b"seven, longer"]);
        assert_eq!((chain.end, chain.next), (starts[3], 8));
        let beyond = chain.beyond(&segment, SEED());
        assert_eq!(beyond, Beyond { begun: false, behind: 0, proof: None });
    }

    #[test]
    fn a_flipped_bit_ends_the_chain_and_what_follows_proves_what_was_lost() {
        let (whole, starts) = segment();
        for bit in 0..starts[3] * 8 {
            let mut flipped = whole.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let chain = Chain::read(&flipped, 0, 5, SEED());
            let hit = starts.iter().rposition(|start| bit / 8 >= *start).unwrap();
            if chain.next == 8 {
                let padding = [starts[0] + 36..starts[1], starts[2] + 45..starts[3]];
                assert!(padding.iter().any(|range| range.contains(&(bit / 8))), "bit {bit} was not seen");
                continue;
            }
            assert_eq!(chain.next, 5 + hit as u64, "bit {bit}");
            assert!(chain.beyond(&flipped, SEED()).proof.is_some(), "bit {bit}: no proof");
        }
    }

    #[test]
    fn records_of_the_same_group_prove_nothing() {
        let (whole, starts) = segment();
        let mut torn = whole;
        torn[starts[0] + 33] ^= 1;
        torn[starts[2]..].fill(0);
        let chain = Chain::read(&torn, 0, 5, SEED());
        let beyond = chain.beyond(&torn, SEED());
        assert_eq!((chain.next, beyond), (5, Beyond { begun: true, behind: 1, proof: None }));
    }

    #[test]
    fn records_of_another_segment_or_salt_are_none() {
        let (segment, _) = segment();
        for seed in [Seed::new(4, 77), Seed::new(3, 78)] {
            let chain = Chain::read(&segment, 0, 5, seed);
            assert!(chain.records.is_empty());
            assert_eq!(chain.beyond(&segment, seed).proof, None);
        }
    }

    #[test]
    fn a_record_within_a_record_is_none_without_the_salt() {
        let mut forged = Vec::new();
        encode(
            &mut forged,
            Seed::new(3, 0),
            Head { sequence: 9, slot: 1, group: 9 },
            b"no proof of anything",
        );
        let mut segment = Vec::new();
        encode(&mut segment, SEED(), Head { sequence: 5, slot: 1, group: 5 }, &forged);
        segment[4] ^= 1;
        let chain = Chain::read(&segment, 0, 5, SEED());
        assert_eq!(chain.beyond(&segment, SEED()), Beyond { begun: true, behind: 0, proof: None });
    }
}
