//! A compaction sets its mark at once. A sweep deletes the history below it later, in steps.
//!
//! A long reader delays the pending sweep by holds. The end of that sweep is fixed and compacted, so no later
//! reader needs to delay it further.

use crate::command::Command;
use crate::history::Change;
use crate::reply::{Entry, Point, Refusal};
use crate::{PART_BYTES, Step};

const TIMER: &str = "sweep";

/// Time for readers to fetch the rest of their replies, in ms.
const GRACE_MS: u64 = 10_000;

/// Most changes in one step of a sweep. It exceeds the writes of a batch, so a sweep catches up.
const STEP_CHANGES: usize = 4096;

/// A step also ends once it has read or deleted so many bytes. That is several batches.
const STEP_BYTES: usize = 8 << 20;

/// Most time for which holds delay one sweep, in ms.
const HELD_MS_MAX: u64 = 3_600_000;

impl Step<'_> {
    pub(crate) async fn compact(&mut self, revision: i64) -> Result<(), Refusal> {
        if revision <= self.head.compacted {
            return Err(Refusal::Compacted);
        }
        self.head.after(revision)?;
        self.head.compacted = revision;
        if self.head.sweeps_to.is_none() {
            self.plan_sweep().await;
        }
        Ok(())
    }

    pub(crate) async fn hold(&mut self, revision: i64) -> Result<(), Refusal> {
        self.head.keeps(revision)?;
        if self.head.sweeps_to.is_some_and(|end| revision < end) {
            let since = *self.head.extension.held_since.get_or_insert(self.ctx.now());
            if self.ctx.now().since(since) > HELD_MS_MAX {
                return Err(Refusal::Compacted);
            }
            self.after(TIMER, GRACE_MS, &Command::Sweep).await;
        }
        Ok(())
    }

    /// Gives watchers time for the tombstones of a revision, if a sweep has waited for these.
    pub(crate) async fn spare_readers_of(&self, revision: i64) {
        if self.head.sweeps_to.is_some_and(|end| revision <= end) {
            self.after(TIMER, GRACE_MS, &Command::Sweep).await;
        }
    }

    pub(crate) async fn sweep(&mut self) {
        let Some(end) = self.head.sweeps_to else { return };
        if self.head.extension.deleting.is_some_and(|first| first.revision <= end) {
            self.plan_burial().await;
            return self.after(TIMER, GRACE_MS, &Command::Sweep).await;
        }
        (self.head.kept, self.head.extension.held_since) = (self.head.kept.max(end), None);
        let history = self.history().await;
        let changes = history.changes.range(self.head.swept..Point::before(end + 1)).take(STEP_CHANGES);
        let mut bytes = 0;
        let changes = changes.take_while(|(_, change)| {
            let has_room = bytes < STEP_BYTES;
            let previous = history.chain(change.previous).next();
            bytes += smr_wire::encoded_len(change) + previous.map_or(0, |it| stored_bytes(&it.entry));
            has_room
        });
        // A watcher may still begin at the revision `end`, so its deletions stay until the next sweep.
        let step = Vec::from_iter(changes.map(|(point, Change { entry, previous })| {
            (point, previous, (entry.version == 0 && point.revision < end).then_some(entry.key))
        }));
        drop(history);
        for (point, previous, deleted) in &step {
            self.head.swept = Point { index: point.index + 1, ..*point };
            self.forget(*previous).await;
            if let Some(key) = deleted {
                self.forget(Some(*point)).await;
                self.etcd.keys.lock(key).await.take_if(|latest| latest.point == *point);
            }
        }
        if step.len() == STEP_CHANGES || bytes >= STEP_BYTES {
            return self.after(TIMER, 0, &Command::Sweep).await;
        }
        self.forget_deletions(end).await;
        (self.head.swept, self.head.sweeps_to) = (Point::before(end), None);
        if end < self.head.compacted {
            self.plan_sweep().await;
        }
    }

    async fn plan_sweep(&mut self) {
        self.head.sweeps_to = Some(self.head.compacted);
        self.after(TIMER, GRACE_MS, &Command::Sweep).await;
    }

    async fn forget(&self, point: Option<Point>) {
        let Some(point) = point else { return };
        let change = self.etcd.changes.lock(&point).await.take();
        for index in 0..change.map_or(0, |change| change.entry.parts) {
            self.etcd.parts.remove(&(point, index)).await;
        }
    }
}

fn stored_bytes(entry: &Entry) -> usize {
    smr_wire::encoded_len(entry) + usize::from(entry.parts) * PART_BYTES
}
