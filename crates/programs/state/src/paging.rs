//! Reads a range of keys page by page, in several commands.
//!
//! A cursor is the last key of a page, with a checksum that also covers the container and the direction. The
//! checksum only finds mistakes, since a client can compute it. But a cursor can only narrow the range that
//! its command asks for, so a forged one reveals nothing.

use std::ops::{Bound, RangeBounds};

use smr_crypto::Digest;

use crate::key::Key;
use crate::key_range::KeyRange;
use crate::value::Value;

/// Begins a cursor, so that no shell or URL reads it as a number.
const MARK: char = 'c';

const CHECKSUM_BYTES: usize = 6;

/// Which page of a range to read.
#[derive(Clone, Copy, Debug, Default)]
#[must_use]
pub struct Paging<'a> {
    is_backwards: bool,
    limit: Option<usize>,
    bytes_max: Option<usize>,
    cursor: Option<&'a str>,
}

impl<'a> Paging<'a> {
    /// All rows, from the first one.
    pub fn new() -> Paging<'a> {
        Paging::default()
    }

    /// From the last row to the first.
    pub fn backwards(self) -> Paging<'a> {
        Paging { is_backwards: true, ..self }
    }

    /// At most this many rows.
    pub fn limit(self, rows: usize) -> Paging<'a> {
        Paging { limit: Some(rows), ..self }
    }

    /// Continues after the page with this [`Page::cursor`]. With `None` or empty text, it reads the first
    /// one.
    pub fn after(self, cursor: Option<&'a str>) -> Paging<'a> {
        Paging { cursor: cursor.map(str::trim_ascii).filter(|cursor| !cursor.is_empty()), ..self }
    }

    /// Ends the page with the row at which its encoded keys and values exceed this size.
    #[doc(hidden)]
    pub fn bytes_max(self, bytes: usize) -> Paging<'a> {
        Paging { bytes_max: Some(bytes), ..self }
    }

    /// For the entries of an index, whose size is not that of their rows.
    pub(super) fn of_any_size(self) -> Paging<'a> {
        Paging { bytes_max: None, ..self }
    }

    /// The part of `range` behind the cursor.
    pub(super) fn rest(&self, container: &str, range: KeyRange) -> Result<KeyRange, PagingError> {
        if self.limit == Some(0) {
            return Err(PagingError::Limit);
        }
        let Some(cursor) = self.cursor else { return Ok(range) };
        let byte = |at: usize| u8::from_str_radix(cursor.get(at..at + 2)?, 16).ok();
        let key: Option<Vec<u8>> =
            (MARK.len_utf8() + 2 * CHECKSUM_BYTES..cursor.len()).step_by(2).map(byte).collect();
        let key = key.filter(|key| range.contains(key) && self.cursor(container, key) == cursor);
        let last = Bound::Excluded(key.ok_or(PagingError::Cursor)?);
        Ok(if self.is_backwards { (range.0, last) } else { (last, range.1) })
    }

    /// The page of the entries in [`Paging::rest`].
    pub(super) fn page<K: Key, V: Value>(
        &self,
        container: &str,
        mut rest: impl DoubleEndedIterator<Item = (K, V)>,
    ) -> Page<K, V> {
        let mut rest = std::iter::from_fn(|| if self.is_backwards { rest.next_back() } else { rest.next() });
        let rows = self.fill(&mut rest);
        let last = rows.last().filter(|_| rest.next().is_some());
        Page { cursor: last.map(|(key, _)| self.cursor(container, &key.key_bytes())), rows }
    }

    /// Takes the rows of one page.
    pub(super) fn fill<K: Key, V: Value>(&self, rest: &mut impl Iterator<Item = (K, V)>) -> Vec<(K, V)> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while self.limit.is_none_or(|limit| rows.len() < limit)
            && self.bytes_max.is_none_or(|most| bytes <= most)
            && let Some((key, value)) = rest.next()
        {
            if self.bytes_max.is_some() {
                bytes += key.key_bytes().len() + borsh::object_length(&value).unwrap_or_default();
            }
            rows.push((key, value));
        }
        rows
    }

    pub(super) fn cursor(&self, container: &str, last: &[u8]) -> String {
        let checksum = Digest::of_value("SMRCLOUD-CURSOR-V1", &(container, self.is_backwards, last));
        let digits = checksum.0[..CHECKSUM_BYTES].iter().chain(last).flat_map(|byte| [byte >> 4, byte & 15]);
        [MARK].into_iter().chain(digits.filter_map(|digit| char::from_digit(digit.into(), 16))).collect()
    }
}

/// Some rows of a range, and the way to the next ones.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Page<K, V> {
    /// Each with its key.
    pub rows: Vec<(K, V)>,
    /// For [`Paging::after`]. `None` if no row follows. It contains the key and the indexed fields of the
    /// last row, unencrypted.
    pub cursor: Option<String>,
}

/// A [`Paging`] that does not fit its range. The texts are meant for the client.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PagingError {
    /// It is damaged, or of another table, index, direction or range.
    #[error("the cursor does not belong to this query; start again without one")]
    Cursor,
    /// It is 0.
    #[error("the limit of a page must be at least 1")]
    Limit,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_range::beginning_with;

    #[test]
    fn a_cursor_only_narrows_its_own_range() {
        let rest = |cursor: &str| Paging::new().after(Some(cursor)).rest("t", beginning_with(b"b"));
        let good = Paging::new().cursor("t", b"b1");
        assert_eq!(rest(&good), Ok((Bound::Excluded(b"b1".to_vec()), Bound::Excluded(b"c".to_vec()))));
        assert_eq!(rest(""), Ok(beginning_with(b"b")));
        let forged = [&b""[..], b"a", b"c"].map(|key| Paging::new().cursor("t", key));
        let foreign = [Paging::new().cursor("u", b"b1"), Paging::new().backwards().cursor("t", b"b1")];
        let cut = (1..good.len()).map(|end| good[..end].to_owned());
        let changed =
            (0..good.len()).flat_map(|at| ["0", "é"].map(|it| [&good[..at], it, &good[at + 1..]].concat()));
        for bad in cut.chain(changed).chain(forged).chain(foreign).filter(|bad| *bad != good) {
            assert_eq!(rest(&bad), Err(PagingError::Cursor), "{bad}");
        }
    }

    #[test]
    fn a_page_ends_at_its_limit_or_size_and_has_a_cursor_only_before_a_further_row() {
        let read = |paging: Paging<'_>| {
            let page = paging.page("t", (0..4_u8).map(|key| (key, [0_u8; 9])));
            (page.rows.len(), page.cursor.is_some())
        };
        let all = Paging::new();
        assert_eq!(
            [all.limit(3), all.limit(4), all.bytes_max(10)].map(read),
            [(3, true), (4, false), (2, true)]
        );
        assert_eq!(all.limit(0).rest("t", beginning_with(b"")), Err(PagingError::Limit));
    }
}
