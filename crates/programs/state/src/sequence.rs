//! Numbers for which commands do not wait for each other.

use crate::cell::Counter;
use crate::value::{decode, write_back};

const EXHAUSTED: &str = "a sequence has no number above u64::MAX";

/// Gives out the numbers from 1 on, each at most once. Clones are cheap and share the numbers.
///
/// An atomic command keeps a [`Counter`] locked until it ends, but not a sequence. In return, numbers have
/// gaps: one stays used if its command is refused, fails or starts again. And a command with a lower number
/// may commit later. Both are stored alike, so a release may replace one by the other.
#[derive(Clone, Debug)]
pub struct Sequence {
    /// It has the last number.
    counter: Counter,
}

impl Sequence {
    pub(super) fn new(counter: Counter) -> Sequence {
        Sequence { counter }
    }

    /// Draws a number.
    ///
    /// # Panics
    /// In an atomic command that is declared to only read, and after `u64::MAX`.
    pub async fn next(&self) -> u64 {
        let stripes = self.counter.table().stripes();
        let Some(commits) = stripes.transaction().and_then(|it| it.lock_of_draws()) else {
            return self.counter.add(1).await.expect(EXHAUSTED);
        };
        let _commits = commits.lock().await;
        let tree = &stripes.of(&[]).tree;
        let last = tree.unordered(|tree| tree.get(&[]).as_deref().map(<[u8]>::to_vec));
        let next = last.as_deref().map_or(0, decode::<u64>).checked_add(1).expect(EXHAUSTED);
        tree.unordered(|tree| write_back(&stripes.name, tree, &[], Some(&next)));
        next
    }
}
