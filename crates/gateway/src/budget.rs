//! One budget of memory for the bodies of all requests and responses, in both protocols.
//!
//! A request takes its part as its bytes arrive, and is refused if none is left. A response may overdraw the
//! budget, because its command has run. New requests are then refused until callers have read.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Bytes;

/// Size of the budget.
pub(crate) const BODIES_BYTES_MAX: usize = 128 << 20;

/// Largest body that may use the last part of the budget.
pub(crate) const SMALL_BYTES_MAX: usize = 16 << 10;

/// Size of that part, so that large requests cannot keep out small ones.
const KEPT_FOR_SMALL_BYTES: usize = 16 << 20;

/// The bytes in use. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Budget(Arc<AtomicUsize>);

impl Budget {
    /// An empty part for a request.
    pub(crate) fn part(&self) -> Part {
        Part { budget: self.clone(), bytes: 0 }
    }

    /// A part of this size, whether the budget has room or not.
    pub(crate) fn overdraw(&self, bytes: usize) -> Part {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Part { budget: self.clone(), bytes }
    }

    /// The same bytes, which count until their last reference is dropped.
    pub(crate) fn count(&self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Counted { _part: self.overdraw(bytes.len()), bytes })
    }

    pub(crate) fn used(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// The part of one body. Dropping it frees the part.
pub(crate) struct Part {
    budget: Budget,
    bytes: usize,
}

impl Part {
    /// Grows to `bytes` if the budget has room. Returns whether it has.
    #[must_use]
    pub(crate) fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let limit = BODIES_BYTES_MAX - if bytes > SMALL_BYTES_MAX { KEPT_FOR_SMALL_BYTES } else { 0 };
        let take = |used| Some(used + more).filter(|used| *used <= limit);
        let has_room = self.budget.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok();
        if has_room {
            self.bytes += more;
        }
        has_room
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        self.budget.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

struct Counted {
    bytes: Bytes,
    _part: Part,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_requests_leave_room_for_small_ones_and_responses_overdraw() {
        let budget = Budget::default();
        let (mut large, mut small) = (budget.part(), budget.part());
        assert!(large.grow_to(BODIES_BYTES_MAX - KEPT_FOR_SMALL_BYTES));
        assert!(!small.grow_to(SMALL_BYTES_MAX + 1) && small.grow_to(SMALL_BYTES_MAX));
        let unread = budget.count(vec![0; KEPT_FOR_SMALL_BYTES].into()).slice(1..);
        assert!(!budget.part().grow_to(1));
        drop((unread, large));
        assert_eq!(budget.used(), SMALL_BYTES_MAX);
    }
}
