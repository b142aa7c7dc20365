//! Entries on which replicas differ, and how they become equal again.
//!
//! If a command writes values that differ between replicas, the log settles them: each replica gives the
//! entry the value that f+1 replicas have, or [`DIFFERS`] if there is none. A command that reads such an
//! entry ends with a fault. Writing it makes it readable again.

use super::stripes::DIFFERS;
use super::tree::Tree;
use super::{State, Stripes};
use crate::writes;

/// The bytes of a value that is about to be read.
///
/// # Panics
/// If replicas differ on it. The panic ends the command with a fault.
pub(super) fn readable(value: &[u8]) -> &[u8] {
    if value == DIFFERS {
        writes::note_unreadable();
        panic!("the replicas had different values for this entry, so it cannot be read until it is written");
    }
    value
}

impl State {
    /// Gives an entry the `agreed` value, or a mark if there is none. If it has changed since a command
    /// wrote its `own` value, it stays. `own` is looked up under the lock, since the command may have had it
    /// just before. In an atomic application, the caller holds the lock of the key and that of commits.
    ///
    /// The boundaries of pages depend on the lengths of earlier values. So all replicas build the pages
    /// again, also those that had the agreed value.
    pub(crate) async fn correct(
        &self,
        (table, key): (&str, &[u8]),
        own: impl FnOnce() -> Option<Option<Vec<u8>>>,
        agreed: &Option<Option<Vec<u8>>>,
    ) {
        let Some(stripes) = self.tables.get(table) else { return };
        let stripes: &Stripes = stripes;
        let mut own = Some(own);
        // A faulty replica may name any event in its report, so only those of the command are corrected.
        if let Some(stream) = self.streams.get(table)
            && let Some(own) = own.take().and_then(|own| own()).flatten()
        {
            stream.with(|log| log.correct(key, &own, agreed.as_ref().and_then(Option::as_deref)));
        }
        let correct = |tree: &mut Tree| {
            if own.and_then(|own| own()).is_some_and(|own| own.as_deref() == tree.get(key)) {
                tree.store(key, agreed.as_ref().map_or(Some(DIFFERS), Option::as_deref));
            }
            let mut rebuilt = Tree::default();
            tree.from(std::ops::Bound::Unbounded).for_each(|(key, value)| rebuilt.set(key, value));
            tree.assign(rebuilt);
        };
        let tree = &stripes.of(key).tree;
        if stripes.is_atomic() { tree.unordered(correct) } else { correct(&mut *tree.lock().await) }
    }
}
