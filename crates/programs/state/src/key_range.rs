//! Ranges of encoded keys.

use std::ops::{Bound, RangeBounds};

use smr_scheduler::Span;

use crate::key::KeyBytes;

/// The bounds of a range of encoded keys.
pub(super) type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

pub(super) const EVERYTHING: KeyRange = (Bound::Unbounded, Bound::Unbounded);

pub(super) fn bounds<Q: KeyBytes + ?Sized>(range: &impl RangeBounds<Q>) -> KeyRange {
    let bytes = |key: &Q| key.key_bytes().into_owned();
    (range.start_bound().map(bytes), range.end_bound().map(bytes))
}

/// The keys that begin with `prefix`.
pub(super) fn beginning_with(prefix: &[u8]) -> KeyRange {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
    let end = last.map(|last| [&prefix[..last], &[prefix[last] + 1]].concat());
    (Bound::Included(prefix.to_vec()), end.map_or(Bound::Unbounded, Bound::Excluded))
}

/// The keys from `start` up to but excluding `end`. The default is all keys.
#[derive(Debug, Default)]
pub(super) struct Interval {
    pub(super) start: Vec<u8>,
    pub(super) end: Option<Vec<u8>>,
}

impl Interval {
    pub(super) fn of_key(key: &[u8]) -> Interval {
        Interval { start: key.to_vec(), end: Some([key, &[0]].concat()) }
    }

    pub(super) fn of((start, end): &KeyRange) -> Interval {
        let next = |key: &[u8]| [key, &[0]].concat();
        let start = match start {
            Bound::Included(key) => key.clone(),
            Bound::Excluded(key) => next(key),
            Bound::Unbounded => Vec::new(),
        };
        let end = match end {
            Bound::Included(key) => Some(next(key)),
            Bound::Excluded(key) => Some(key.clone()),
            Bound::Unbounded => None,
        };
        Interval { start, end }
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && self.end.as_deref().is_none_or(|end| key < end)
    }

    pub(super) fn covers(&self, other: &Interval) -> bool {
        let reaches = |end: &Vec<u8>| other.end.as_ref().is_some_and(|other| other <= end);
        self.start <= other.start && self.end.as_ref().is_none_or(reaches)
    }

    /// Its keys among those of all tables. `space` is the name of the table.
    pub(super) fn span(&self, space: &[u8]) -> Span {
        let end = self.end.as_ref().map_or_else(|| [space, &[0xff]].concat(), |end| key_in(space, end));
        Span::Range(key_in(space, &self.start)..end)
    }
}

/// A key among the keys of all tables. No name contains the byte between the two parts.
pub(super) fn key_in(space: &[u8], key: &[u8]) -> Vec<u8> {
    [space, &[0xfe], key].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_range_of_a_prefix_has_exactly_the_keys_that_begin_with_it() {
        let bytes = [0, 1, 254, 255];
        let mut keys = vec![Vec::new()];
        for _ in 0..3 {
            keys.extend(keys.clone().iter().flat_map(|key| bytes.map(|byte| [key, &[byte][..]].concat())));
        }
        for (prefix, key) in keys.iter().flat_map(|prefix| keys.iter().map(move |key| (prefix, key))) {
            assert_eq!(beginning_with(prefix).contains(key), key.starts_with(prefix), "{prefix:?}, {key:?}");
        }
    }
}
