//! Finds a key in each stripe by bisection, and merges the stripes from there.

use std::cmp::Ordering;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;

use smr_state::Chunk;
use smr_state::outline::CheckedPage;

use super::{Chunks, StateError};

/// Most bytes that all stripes of a scan read ahead. With less, a table of many stripes is fetched
/// repeatedly.
const AHEAD_BYTES_MAX: usize = 24 << 20;

/// The keys from `start` on, and before `end`.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    pub start: Vec<u8>,
    pub end: Option<Vec<u8>>,
}

impl Keys {
    pub fn only(key: &[u8]) -> Keys {
        Keys { start: key.to_vec(), end: Some([key, &[0]].concat()) }
    }

    pub fn with_prefix(prefix: &[u8]) -> Keys {
        let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
        Keys { start: prefix.to_vec(), end: last.map(|last| [&prefix[..last], &[prefix[last] + 1]].concat()) }
    }
}

/// Visits the entries of `stripes` in the order of their keys. The visitor may read other chunks.
pub(super) fn scan<'a, E: From<StateError>>(
    chunks: &mut Chunks<'a>,
    stripes: &[Range<usize>],
    keys: &Keys,
    mut visit: impl FnMut(&mut Chunks<'a>, &[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut cursors = BinaryHeap::new();
    for stripe in stripes {
        let mut pages = Pages::new(bisect(chunks, stripe.clone(), &keys.start)?..stripe.end, stripes.len());
        if let Some(first) = pages.next(chunks)? {
            cursors.push(Box::new(Cursor { page: checked(&first)?, index: 0, pages }));
        }
    }
    while let Some(mut least) = cursors.peek_mut() {
        let (key, value) = least.entry();
        if keys.end.as_deref().is_some_and(|end| key >= end) {
            break;
        }
        if keys.start.is_empty() || key >= &keys.start[..] {
            visit(chunks, key, value)?;
        }
        if !least.advance(chunks)? {
            PeekMut::pop(least);
        }
    }
    Ok(())
}

pub(super) fn get(
    chunks: &mut Chunks<'_>,
    stripe: &Range<usize>,
    key: &[u8],
) -> Result<Option<Vec<u8>>, StateError> {
    let mut found = None;
    scan(chunks, std::slice::from_ref(stripe), &Keys::only(key), |_, _, value| {
        found = Some(value.to_vec());
        Ok::<(), StateError>(())
    })?;
    Ok(found)
}

/// A page at most a section before the place of `key`.
fn bisect(chunks: &mut Chunks<'_>, mut pages: Range<usize>, key: &[u8]) -> Result<usize, StateError> {
    while let Some(middle) = chunks.middle(&pages).filter(|_| !key.is_empty()) {
        let is_before = page(chunks, middle)?.entry(0).0 <= key;
        pages = if is_before { middle..pages.end } else { pages.start..middle };
    }
    Ok(pages.start)
}

pub(super) fn page(chunks: &mut Chunks<'_>, number: usize) -> Result<CheckedPage, StateError> {
    checked(&chunks.read(number..number + 1, 1)?[0])
}

pub(super) fn checked(chunk: &Chunk) -> Result<CheckedPage, StateError> {
    CheckedPage::new(chunk).ok_or(StateError::Unreadable("a chunk is no page"))
}

/// Adjacent chunks, one by one. The longer it is used, the more it reads ahead.
pub(super) struct Pages {
    unread: Range<usize>,
    ahead: VecDeque<Chunk>,
    sections_max: usize,
    bytes_max: usize,
}

impl Pages {
    /// So many `readers` share the memory.
    pub(super) fn new(unread: Range<usize>, readers: usize) -> Pages {
        Pages { unread, ahead: VecDeque::new(), sections_max: 1, bytes_max: AHEAD_BYTES_MAX / readers }
    }

    pub(super) fn next(&mut self, chunks: &mut Chunks<'_>) -> Result<Option<Chunk>, StateError> {
        if self.ahead.is_empty() && !self.unread.is_empty() {
            let mut bytes = 0;
            for chunk in chunks.read(self.unread.clone(), self.sections_max)? {
                bytes += chunk.size();
                self.ahead.push_back(chunk);
                if bytes >= self.bytes_max {
                    break;
                }
            }
            if 2 * bytes < self.bytes_max {
                self.sections_max = self.sections_max.saturating_mul(2);
            }
            self.unread.start += self.ahead.len();
            chunks.count_done(self.ahead.len());
        }
        Ok(self.ahead.pop_front())
    }
}

/// The next entry of a stripe. The cursor with the least key is the greatest, as the heap needs it.
struct Cursor {
    page: CheckedPage,
    index: usize,
    pages: Pages,
}

impl Cursor {
    fn entry(&self) -> (&[u8], &[u8]) {
        self.page.entry(self.index)
    }

    /// Returns false after the last entry.
    fn advance(&mut self, chunks: &mut Chunks<'_>) -> Result<bool, StateError> {
        if self.index + 1 < self.page.count() {
            self.index += 1;
            return Ok(true);
        }
        let Some(next) = self.pages.next(chunks)? else { return Ok(false) };
        (self.page, self.index) = (checked(&next)?, 0);
        Ok(true)
    }
}

impl Ord for Cursor {
    fn cmp(&self, other: &Cursor) -> Ordering {
        other.entry().0.cmp(self.entry().0)
    }
}

impl PartialOrd for Cursor {
    fn partial_cmp(&self, other: &Cursor) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cursor {
    fn eq(&self, other: &Cursor) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Cursor {}
