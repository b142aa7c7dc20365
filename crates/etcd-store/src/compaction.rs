//! A compaction sets its mark at once. A sweep deletes the history below it later, in steps.

use crate::Step;
use crate::command::Command;
use crate::history::Change;
use crate::reply::{Point, Refusal};

const TIMER: &str = "sweep";

/// Time for readers to fetch the rest of their replies, in ms.
const GRACE_MS: u64 = 10_000;

/// Most changes in one step of a sweep. It exceeds the writes of a batch, so a sweep catches up.
const STEP_CHANGES: usize = 4096;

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

    pub(crate) async fn sweep(&mut self) {
        let Some(end) = self.head.sweeps_to else { return };
        if self.head.extension.deleting.is_some_and(|first| first.revision <= end) {
            self.plan_burial().await;
            return self.after(TIMER, GRACE_MS, &Command::Sweep).await;
        }
        self.head.kept = self.head.kept.max(end);
        let history = self.history().await;
        let changes = history.changes.range(self.head.swept..Point::before(end + 1)).take(STEP_CHANGES);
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
        if step.len() == STEP_CHANGES {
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
