//! The keys that a command has read from a snapshot. Only a write to one of them can change its reply.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use crate::key_range::Interval;

/// Encoded keys of a collection, present or absent, from `start` up to but excluding `end`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ReadRange {
    /// As [`Write::table`](crate::Write::table). A query also names the collection of its index, whose
    /// entries follow from the writes to the table.
    pub collection: Arc<str>,
    /// The first key.
    pub start: Vec<u8>,
    /// `None` if the range has no end.
    pub end: Option<Vec<u8>>,
}

/// Collects the ranges that a transaction would lock in the log. They outlast a panic of its command.
#[derive(Clone, Debug, Default)]
pub struct ReadRanges(Arc<Mutex<BTreeSet<ReadRange>>>);

impl ReadRanges {
    pub(crate) fn note(&self, collection: &Arc<str>, Interval { start, end }: Interval) {
        let range = ReadRange { collection: Arc::clone(collection), start, end };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(range);
    }

    /// Those so far, sorted. They may overlap.
    #[must_use]
    pub fn take(&self) -> Vec<ReadRange> {
        Vec::from_iter(std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}
