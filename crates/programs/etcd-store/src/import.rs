//! Moves the keys of another store in, with their revisions. Clients see all of them or none.

use crate::auth::AuthStatus;
use crate::command::{Terms, Transfer};
use crate::reply::{Entry, Origin, Point, Position, Progress, Refusal};
use crate::{Encoded, KEY_BYTES_MAX, Step, encoded};

/// Leaves room for all later revisions.
const REVISION_MAX: i64 = 1 << 62;

impl Step<'_> {
    pub(crate) async fn transfer(&mut self, transfer: Transfer) -> Encoded {
        let is_current = |it: &Progress| self.head.revision <= it.origin.revision + 1;
        let progress = self.etcd.import.get(&()).await.filter(is_current);
        let progress = match (transfer, progress) {
            (Transfer::Progress, progress) => return encoded(Ok(progress)),
            (Transfer::Begin(origin), None) => {
                self.head.is_open()?;
                if !(1..REVISION_MAX).contains(&origin.revision) {
                    return Err(Refusal::Malformed);
                }
                self.begin_import().await?;
                Progress { origin, position: Some(Position::default()), leases: 0 }
            }
            (Transfer::Begin(origin), Some(progress)) if origin == progress.origin => progress,
            (step, Some(progress)) if self.head.imported.is_some() => self.advance(progress, step).await?,
            _ => return Err(Refusal::Used),
        };
        self.etcd.import.insert(&(), &progress).await;
        Ok(Vec::new())
    }

    async fn advance(&mut self, mut progress: Progress, step: Transfer) -> Result<Progress, Refusal> {
        let Origin { revision, keys, .. } = progress.origin;
        match step {
            Transfer::Begin(_) => return Err(Refusal::Importing),
            Transfer::Leases(leases) => progress.leases += self.import_leases(leases).await,
            Transfer::Keys(mut entries) if entries.iter().all(|it| it.modified.revision <= revision) => {
                let stored = self.history().await.keys;
                entries.retain(|entry| stored.get_unstriped(&entry.key).is_none());
                drop(stored);
                self.import(entries).await?;
            }
            Transfer::Mark(position) => progress.position = Some(position),
            Transfer::End if self.head.imported.map(u64::from) == Some(keys) => {
                self.end_import(revision, Vec::new()).await?;
                progress.position = None;
            }
            _ => return Err(Refusal::Malformed),
        }
        Ok(progress)
    }

    /// Returns the number of new ones. Their clock stands still until the first tick.
    async fn import_leases(&mut self, leases: Vec<Terms>) -> u64 {
        let (clock, mut count) = (self.head.clock, 0);
        for terms in leases {
            if !self.etcd.leases.contains(&terms.id).await {
                self.begin_lease(terms).await;
                count += 1;
            }
        }
        self.head.clock = clock;
        count
    }

    pub(crate) async fn begin_import(&mut self) -> Result<(), Refusal> {
        if self.has_leases().await
            || self.history().await.changes.load().entries > 0
            || self.head.revision > 1
            || self.head.extension.auth != AuthStatus::default()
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
