//! Moves the keys of another store in, with their revisions. Clients see all of them or none.

use crate::command::Terms;
use crate::reply::{Entry, Point, Refusal};
use crate::{KEY_BYTES_MAX, Step};

/// Leaves room for all later revisions.
const REVISION_MAX: i64 = 1 << 62;

impl Step<'_> {
    pub(crate) async fn begin_import(&mut self) -> Result<(), Refusal> {
        if self.has_leases().await
            || self.history().await.changes.load().entries > 0
            || self.head.revision > 1
        {
            return Err(Refusal::Used);
        }
        self.head.imported = Some(0);
        Ok(())
    }

    pub(crate) async fn import(&mut self, entries: Vec<Entry>) -> Result<(), Refusal> {
        let mut index = self.head.imported.ok_or(Refusal::Malformed)?;
        if entries.iter().any(|entry| entry.key.len() > KEY_BYTES_MAX) {
            return Err(Refusal::TooLarge);
        }
        let is_possible = |entry: &Entry| {
            [entry.version, entry.modified.revision].iter().all(|it| (1..REVISION_MAX).contains(it))
        };
        if !entries.iter().all(is_possible) {
            return Err(Refusal::Malformed);
        }
        for entry in entries {
            self.head.revision = self.head.revision.max(entry.modified.revision);
            self.store(Entry { modified: Point { index, ..entry.modified }, parts: 0, ..entry }, None).await;
            index += 1;
        }
        self.head.imported = Some(index);
        Ok(())
    }

    /// The revision of the source may have deleted keys, so watchers can begin only after it.
    pub(crate) async fn end_import(&mut self, revision: i64, leases: Vec<Terms>) -> Result<(), Refusal> {
        if self.head.imported.is_none() || !(self.head.revision..REVISION_MAX).contains(&revision) {
            return Err(Refusal::Malformed);
        }
        self.head.imported = None;
        self.head.skip_to(revision + 1);
        for terms in leases {
            self.begin_lease(terms).await;
        }
        self.tick().await;
        Ok(())
    }
}
