//! The keys of a range, a comparison or a permission.

use std::ops::{Bound, RangeBounds};

use borsh::{BorshDeserialize, BorshSerialize};

/// A set of keys, as etcd names it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Span {
    /// The first key.
    pub key: Vec<u8>,
    /// Empty for that key alone, a zero byte for all keys from it on, or else the first key beyond.
    pub end: Vec<u8>,
}

impl Span {
    /// Whether it has this key.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        RangeBounds::<[u8]>::contains(&self.bounds(), key)
    }

    pub(crate) fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let end = match self.end[..] {
            [] => Bound::Included(&self.key[..]),
            [0] => Bound::Unbounded,
            _ => Bound::Excluded(&self.end[..]),
        };
        (Bound::Included(&self.key[..]), end)
    }
}
