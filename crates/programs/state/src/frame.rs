//! A frame: the bytes of a [page](crate::page) in memory. They are adjacent entries in the encoding of a
//! checkpoint, so a checkpoint encodes nothing. A command decodes only the values that it reads.
//!
//! ```text
//!   entry*  start*  count      starts of the entries, and their number: 16 bits each, little endian
//!   entry = len(key) key value      the length in groups of seven bits, the value up to the next entry
//! ```
//!
//! Entries are sorted by key. A page with several entries has at most [`PAGE_BYTES_MAX`] bytes, so that 16
//! bits suffice for the starts. A single entry may have any length.

use std::ops::Range;

use smr_crypto::Digest;

use crate::cache::Charge;
use crate::load::Load;

/// Bytes of a page with several entries. More makes the first write after a cut, which copies the page, and
/// every later one, which moves half of it, take longer, and a checkpoint of few changes larger; fewer makes
/// more chunks.
pub(super) const PAGE_BYTES_MAX: usize = 4 << 10;

/// A shorter page is merged with a neighbour if possible.
const PAGE_BYTES_MIN: usize = PAGE_BYTES_MAX / 4;

/// Maximum bytes of a merged page. The limit leaves room, so that the page is not split again at once.
const MERGED_BYTES_MAX: usize = PAGE_BYTES_MAX / 2;

/// Spare capacity of a changed page, so that not every further entry reallocates it.
const SLACK_BYTES: usize = 128;

const _: () = assert!(PAGE_BYTES_MAX <= u16::MAX as usize, "the starts of entries have 16 bits");

/// The encoding of an entry.
type Entry<'a> = &'a [u8];

#[derive(Debug)]
pub(super) struct Frame {
    bytes: Vec<u8>,
    pub(super) charge: Charge,
}

/// A change that leaves one page.
#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    /// Replaces the entry that a [search](Frame::search) has found, or inserts one.
    Put { found: Result<usize, usize>, key: &'a [u8], value: &'a [u8] },
    /// Removes the entry at this index, which must not be the only one.
    Remove(usize),
}

impl Edit<'_> {
    pub(super) fn changes_first_key(self) -> bool {
        matches!(self, Edit::Put { found: Err(0), .. } | Edit::Remove(0))
    }
}

impl Frame {
    /// A frame of any bytes, for a chunk.
    pub(super) fn of_bytes(bytes: Vec<u8>) -> Frame {
        Frame { bytes, charge: Charge::default() }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The memory that it takes.
    pub(super) fn size(&self) -> usize {
        self.bytes.capacity() + size_of::<Frame>()
    }

    pub(super) fn digest(&self) -> Digest {
        digest_of(&self.bytes)
    }

    /// Splits these entries into as many pages as necessary. With `ascending`, the last entry was appended at
    /// the end. Further appends are likely then, so the pages before it stay full.
    fn cut_up(entries: &[Entry<'_>], ascending: bool, pages: &mut Vec<Frame>) {
        let bytes: usize = entries.iter().map(|entry| entry.len() + 2).sum::<usize>() + 2;
        if bytes <= PAGE_BYTES_MAX || entries.len() == 1 {
            return pages.push(Frame::of_entries(entries, bytes));
        }
        let mut before = 0;
        let half = if ascending {
            entries.len() - 1
        } else {
            let half = entries.iter().position(|entry| {
                before += entry.len() + 2;
                before >= bytes / 2
            });
            half.unwrap_or(0).clamp(1, entries.len() - 1)
        };
        let (left, right) = entries.split_at(half);
        Frame::cut_up(left, false, pages);
        Frame::cut_up(right, false, pages);
    }

    /// As many pages as these ascending keys and their values need.
    pub(super) fn all_of(rows: &[(&[u8], &[u8])]) -> Vec<Frame> {
        let (entries, mut pages) =
            (Vec::from_iter(rows.iter().map(|(key, value)| encode(key, value))), Vec::new());
        if !entries.is_empty() {
            Frame::cut_up(&Vec::from_iter(entries.iter().map(Vec::as_slice)), false, &mut pages);
        }
        pages
    }

    fn of_entries(entries: &[Entry<'_>], len: usize) -> Frame {
        let mut bytes = Vec::with_capacity(len);
        entries.iter().for_each(|entry| bytes.extend_from_slice(entry));
        let mut start = 0;
        for entry in entries {
            bytes.extend(short(start));
            start += entry.len();
        }
        bytes.extend(short(entries.len()));
        Frame::of_bytes(bytes)
    }

    pub(super) fn new(key: &[u8], value: &[u8]) -> Frame {
        let entry = encode(key, value);
        Frame::of_entries(&[&entry], entry.len() + 4)
    }

    pub(super) fn count(&self) -> usize {
        self.short_at(self.bytes.len() - 2)
    }

    pub(super) fn entry(&self, index: usize) -> (&[u8], &[u8]) {
        let (len, rest) = decode_len(&self.bytes[self.range(index)]).expect(CHECKED);
        rest.split_at(len)
    }

    pub(super) fn load(&self) -> Load {
        self.rows().map(|(key, value)| Load::of(key, Some(value))).sum()
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        (0..self.count()).map(|index| self.entry(index))
    }

    /// The key of the first entry. It is at the beginning of the page, so its start need not be read.
    pub(super) fn first_key(&self) -> &[u8] {
        key_of(&self.bytes)
    }

    pub(super) fn last_key(&self) -> &[u8] {
        self.entry(self.count() - 1).0
    }

    /// The index of the entry with this key, or the index where it belongs.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let count = self.count();
        let starts = self.bytes.len() - 2 - 2 * count;
        let (mut low, mut high) = (0, count);
        while low < high {
            let middle = usize::midpoint(low, high);
            match key_of(&self.bytes[self.short_at(starts + 2 * middle)..starts]).cmp(key) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Equal => return Ok(middle),
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    fn short_at(&self, at: usize) -> usize {
        usize::from(u16::from_le_bytes([self.bytes[at], self.bytes[at + 1]]))
    }

    /// The offset of the starts, where the entries end.
    fn starts(&self) -> usize {
        self.bytes.len() - 2 - 2 * self.count()
    }

    /// The bytes of the entry at `index`.
    fn range(&self, index: usize) -> Range<usize> {
        let starts = self.starts();
        let start = self.short_at(starts + 2 * index);
        let last = index + 1 == self.count();
        start..if last { starts } else { self.short_at(starts + 2 * index + 2) }
    }

    /// The bytes of the key and of the value at `index`.
    pub(super) fn ranges(&self, index: usize) -> (Range<usize>, Range<usize>) {
        let entry = self.range(index);
        let (len, rest) = decode_len(&self.bytes[entry.clone()]).expect(CHECKED);
        let key = entry.end - rest.len();
        (key..key + len, key + len..entry.end)
    }

    /// The bytes that an edit adds.
    fn growth(&self, edit: Edit<'_>) -> usize {
        match edit {
            Edit::Put { found: Ok(index), value, .. } => {
                value.len().saturating_sub(self.entry(index).1.len())
            }
            Edit::Put { found: Err(_), key, value } => encoded_len(key) + key.len() + value.len() + 2,
            Edit::Remove(_) => 0,
        }
    }

    /// The pages that replace this one, if the edit would make it too long.
    pub(super) fn overflow(&self, edit: Edit<'_>) -> Option<Vec<Frame>> {
        let Edit::Put { found: found @ (Ok(index) | Err(index)), key, value } = edit else { return None };
        if (self.count() == 1 && found.is_ok()) || self.bytes.len() + self.growth(edit) <= PAGE_BYTES_MAX {
            return None;
        }
        let entry = encode(key, value);
        let mut entries: Vec<Entry<'_>> = self.entries().collect();
        let ascending = found == Err(entries.len());
        entries.splice(index..index + usize::from(found.is_ok()), [entry.as_slice()]);
        let mut pages = Vec::new();
        Frame::cut_up(&entries, ascending, &mut pages);
        Some(pages)
    }

    /// A copy with an edit that does not [overflow](Frame::overflow).
    pub(super) fn edited(&self, edit: Edit<'_>) -> Frame {
        let mut bytes = Vec::with_capacity(self.bytes.len() + with_slack(self.growth(edit)));
        bytes.extend_from_slice(&self.bytes);
        let mut copy = Frame::of_bytes(bytes);
        copy.apply(edit);
        copy
    }

    /// The same in place.
    pub(super) fn apply(&mut self, edit: Edit<'_>) {
        let (starts, count) = (self.starts(), self.count());
        match edit {
            // The key does not move.
            Edit::Put { found: Ok(index), value, .. } => {
                self.resize_entry(index, self.ranges(index).1, value);
            }
            Edit::Put { found: Err(index), key, value } => {
                let at = if index == count { starts } else { self.range(index).start };
                self.replace(starts + 2 * index..starts + 2 * index, &short(at));
                self.set_count(count + 1);
                self.resize_entry(index, at..at, &encode(key, value));
            }
            Edit::Remove(index) => {
                let old = self.range(index);
                self.resize_entry(index, old.clone(), &[]);
                let starts = starts - old.len();
                self.replace(starts + 2 * index..starts + 2 * index + 2, &[]);
                self.set_count(count - 1);
            }
        }
    }

    fn set_count(&mut self, count: usize) {
        let at = self.bytes.len() - 2;
        self.bytes[at..].copy_from_slice(&short(count));
    }

    /// A page with the entries of both, which [`can_merge`].
    pub(super) fn merged(left: &Frame, right: &Frame) -> Frame {
        let entries: Vec<Entry<'_>> = left.entries().chain(right.entries()).collect();
        Frame::of_entries(&entries, left.bytes.len() + right.bytes.len() - 2)
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        (0..self.count()).map(|index| &self.bytes[self.range(index)])
    }

    /// Replaces the bytes at `old`, with which the entry at `index` ends, and adjusts the starts of the later
    /// entries.
    fn resize_entry(&mut self, index: usize, old: Range<usize>, new: &[u8]) {
        let (before, after) = (old.len(), new.len());
        self.replace(old, new);
        if before == after {
            return;
        }
        let first = self.bytes.len() - 2 - 2 * (self.count() - index - 1);
        let end = self.bytes.len() - 2;
        for start in self.bytes[first..end].as_chunks_mut::<2>().0 {
            let moved = usize::from(u16::from_le_bytes(*start)) + after - before;
            *start = short(moved);
        }
    }

    fn replace(&mut self, old: Range<usize>, new: &[u8]) {
        let len = self.bytes.len();
        let end = old.start + new.len();
        if end > old.end {
            if self.bytes.capacity() < len + end - old.end {
                self.bytes.reserve_exact(with_slack(end - old.end));
            }
            self.bytes.resize(len + end - old.end, 0);
            self.bytes.copy_within(old.end..len, end);
        } else {
            self.bytes.copy_within(old.end.., end);
            self.bytes.truncate(len + end - old.end);
            // A short value may have replaced a long one, or most entries were removed.
            if self.bytes.capacity() > 2 * (self.bytes.len() + SLACK_BYTES) {
                self.bytes.shrink_to(self.bytes.len() + SLACK_BYTES);
            }
        }
        self.bytes[old.start..end].copy_from_slice(new);
    }

    /// Checks bytes from a peer or a disk. Each sequence of entries has exactly one valid encoding.
    pub(super) fn is_well_formed(&self) -> bool {
        let Some(end) = self.bytes.len().checked_sub(2) else { return false };
        let count = self.short_at(end);
        let Some(starts) = end.checked_sub(2 * count).filter(|_| count > 0) else { return false };
        if count > 1 && self.bytes.len() > PAGE_BYTES_MAX {
            return false;
        }
        let mut ends = (1..count).map(|index| self.short_at(starts + 2 * index)).chain([starts]);
        let mut start = self.short_at(starts);
        let mut last: Option<&[u8]> = None;
        start == 0
            && ends.all(|end| {
                let entry = self.bytes.get(start..end).filter(|_| end <= starts);
                let Some((len, rest)) = entry.and_then(decode_len) else { return false };
                let Some(key) = rest.get(..len) else { return false };
                start = end;
                last.replace(key).is_none_or(|last| last < key)
            })
    }
}

pub(super) fn digest_of(bytes: &[u8]) -> Digest {
    Digest::of_bulk(b"SMRCLOUD-STATE-CHUNK-V1.", bytes)
}

/// Whether a page of this length should be merged with a neighbour.
pub(super) fn is_short(len: usize) -> bool {
    len < PAGE_BYTES_MIN
}

/// Whether pages of these lengths fit into a merged one.
pub(super) fn can_merge(left: usize, right: usize) -> bool {
    left + right <= MERGED_BYTES_MAX
}

/// The capacity to add for a write of `more` bytes. Slack helps only if a further such write fits into it.
/// Otherwise it may just move the page into a larger size class of the allocator.
fn with_slack(more: usize) -> usize {
    if (1..=SLACK_BYTES).contains(&more) { more + SLACK_BYTES } else { more }
}

const CHECKED: &str = "pages are written here, or checked when they come from outside";

fn encode(key: &[u8], value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(key.len() + value.len() + 3);
    let mut len = key.len();
    while len >= 0x80 {
        bytes.push(low_bits(len) | 0x80);
        len >>= 7;
    }
    bytes.push(low_bits(len));
    bytes.extend_from_slice(key);
    bytes.extend_from_slice(value);
    bytes
}

/// The key of the first entry in these bytes.
fn key_of(bytes: &[u8]) -> &[u8] {
    let (len, rest) = decode_len(bytes).expect(CHECKED);
    &rest[..len]
}

/// Bytes of the encoded length of a key.
fn encoded_len(key: &[u8]) -> usize {
    (usize::BITS - key.len().leading_zeros()).div_ceil(7).max(1) as usize
}

fn low_bits(len: usize) -> u8 {
    u8::try_from(len & 0x7f).expect("seven bits")
}

/// Decodes a length, which must have its shortest encoding. Returns the remaining bytes too.
#[inline]
fn decode_len(bytes: &[u8]) -> Option<(usize, &[u8])> {
    if let [len @ ..0x80, rest @ ..] = bytes {
        return Some((usize::from(*len), rest));
    }
    let (mut len, mut shift) = (0, 0);
    for (place, byte) in bytes.iter().enumerate().take(4) {
        len |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return (*byte != 0 || place == 0).then_some((len, &bytes[place + 1..]));
        }
        shift += 7;
    }
    None
}

fn short(number: usize) -> [u8; 2] {
    u16::try_from(number).expect("a page of several entries is short").to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_frees_the_memory_of_a_long_value_that_a_short_one_replaces() {
        let mut page = Frame::new(b"k", &[7; 200_000]);
        page.apply(Edit::Put { found: Ok(0), key: b"k", value: b"short" });
        assert_eq!(page.entry(0), (&b"k"[..], &b"short"[..]));
        assert!(page.bytes.capacity() < PAGE_BYTES_MIN, "{}", page.bytes.capacity());
    }
}
