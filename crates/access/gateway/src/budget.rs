//! One budget of memory for the bodies of all requests and responses, in both protocols.
//!
//! A request takes its part as its bytes arrive, and is refused if none is left. A response may overdraw the
//! budget, because its command has run. New requests are then refused, and large replies wait, until callers
//! have read. Requests never overdraw it, so waiting replies cannot block each other.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Bytes;
use tokio::sync::{Mutex, Notify};

use crate::unsent::Unsent;

/// Size of the budget.
pub(crate) const BODIES_BYTES_MAX: usize = 128 << 20;

/// Largest body that may use the last part of the budget.
pub(crate) const SMALL_BYTES_MAX: usize = 16 << 10;

/// Size of that part, so that large requests cannot keep out small ones.
const KEPT_FOR_SMALL_BYTES: usize = 16 << 20;

/// A [`Share`] has at most this multiple of the room that it leaves to others. Source: Choudhury and
/// Hahne, Dynamic Queue Length Thresholds for Shared-Memory Packet Switches, 1998.
const SHARE_PER_FREE: usize = 3;

/// The bytes of one connection's requests.
#[derive(Clone, Default)]
pub(crate) struct Share(Arc<AtomicUsize>);

/// The bytes in use. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Budget(Arc<Shared>);

#[derive(Default)]
struct Shared {
    used: AtomicUsize,
    freed: Notify,
    /// The queue of waiting replies. Only its first one waits for `freed`.
    turn: Mutex<()>,
}

impl Budget {
    /// An empty part for a request.
    pub(crate) fn part(&self) -> Part {
        self.part_within(None)
    }

    pub(crate) fn part_within(&self, share: Option<Share>) -> Part {
        Part { budget: self.clone(), share, bytes: 0 }
    }

    /// Waits until a reply of this size may be encoded. A small one never waits.
    pub(crate) async fn room_for_reply(&self, bytes: usize) {
        if bytes > SMALL_BYTES_MAX {
            let _turn = self.0.turn.lock().await;
            while self.used() > BODIES_BYTES_MAX {
                self.0.freed.notified().await;
            }
        }
    }

    /// The same bytes, which count here and in `unsent` until their last reference is dropped.
    pub(crate) fn count(&self, bytes: Bytes, unsent: &Unsent) -> Bytes {
        self.0.used.fetch_add(bytes.len(), Ordering::Relaxed);
        let part = Part { budget: self.clone(), share: None, bytes: bytes.len() };
        keeping(bytes, (part, unsent.add()))
    }

    pub(crate) fn used(&self) -> usize {
        self.0.used.load(Ordering::Relaxed)
    }
}

/// The part of one body. Dropping it frees the part.
pub struct Part {
    budget: Budget,
    share: Option<Share>,
    bytes: usize,
}

impl Part {
    /// Grows to `bytes` if the budget has room. Returns whether it has.
    #[must_use]
    pub(crate) fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let limit = BODIES_BYTES_MAX - if bytes > SMALL_BYTES_MAX { KEPT_FOR_SMALL_BYTES } else { 0 };
        let own = self.share.as_ref().map_or(0, |share| share.0.load(Ordering::Relaxed));
        let take = |used| Some(used + more).filter(|used| *used + own / SHARE_PER_FREE <= limit);
        let has_room = self.budget.0.used.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok();
        if has_room {
            self.bytes += more;
            if let Some(share) = &self.share {
                share.0.fetch_add(more, Ordering::Relaxed);
            }
        }
        has_room
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if let Some(share) = &self.share {
            share.0.fetch_sub(self.bytes, Ordering::Relaxed);
        }
        self.budget.0.used.fetch_sub(self.bytes, Ordering::Relaxed);
        self.budget.0.freed.notify_one();
    }
}

/// The same bytes, which keep `guard` until their last reference is dropped.
pub(crate) fn keeping(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Counted { bytes, _guard: guard })
}

struct Counted<G> {
    bytes: Bytes,
    _guard: G,
}

impl<G> AsRef<[u8]> for Counted<G> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn large_requests_leave_room_for_small_ones_and_responses_overdraw() {
        let budget = Budget::default();
        let (mut large, mut small) = (budget.part(), budget.part());
        assert!(large.grow_to(BODIES_BYTES_MAX - KEPT_FOR_SMALL_BYTES));
        assert!(!small.grow_to(SMALL_BYTES_MAX + 1) && small.grow_to(SMALL_BYTES_MAX));
        let unread = budget.count(vec![0; KEPT_FOR_SMALL_BYTES].into(), &Unsent::default()).slice(1..);
        assert!(!budget.part().grow_to(1));
        drop((unread, large));
        assert_eq!(budget.used(), SMALL_BYTES_MAX);
    }

    #[test]
    fn a_flooding_connection_leaves_room_for_its_own_small_requests_and_for_other_connections() {
        let (budget, flooder) = (Budget::default(), Share::default());
        let flood = |share: &Share, bytes| {
            let parts = std::iter::repeat_with(|| budget.part_within(Some(share.clone())));
            Vec::from_iter(parts.map_while(|mut part| part.grow_to(bytes).then_some(part)))
        };
        let (large, small) = (flood(&flooder, 1 << 20), flood(&flooder, SMALL_BYTES_MAX));
        assert_eq!((large.len(), small.len()), (84, 768));
        assert_eq!(flood(&Share::default(), 1 << 20).len(), 12);
        drop((large, small));
        assert_eq!(flood(&flooder, 1 << 20).len(), 84);
    }

    #[test]
    fn only_large_replies_wait_while_the_budget_is_overdrawn() {
        let (budget, mut context) = (Budget::default(), Context::from_waker(Waker::noop()));
        let unread = budget.count(vec![0; BODIES_BYTES_MAX + 1].into(), &Unsent::default());
        let mut large = pin!(budget.room_for_reply(SMALL_BYTES_MAX + 1));
        assert!(large.as_mut().poll(&mut context).is_pending());
        assert!(pin!(budget.room_for_reply(SMALL_BYTES_MAX)).poll(&mut context).is_ready());
        drop(unread);
        assert!(large.poll(&mut context).is_ready());
    }
}
