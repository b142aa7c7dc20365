//! Deletions of ranges, and of the keys of a lease.
//!
//! A large one stores only a [`Deletion`], and reserves a point for each key. Readers apply it to the entries
//! that they find, so it is complete for them at once. A timer then writes the tombstones in steps, between
//! the commands of clients. The history ends up as if one command had written them all.

use crate::Step;
use crate::command::{Command, Range};
use crate::history::{Change, Deletion, History, Latest};
use crate::reply::{Entry, Listing, Point, Refusal};

/// Most keys of one step. A deletion is large if it takes its revision beyond so many changes.
const STEP_KEYS: usize = 1024;

/// A step also ends once it has read so many bytes.
const STEP_BYTES: usize = 8 << 20;

/// A deletion of so few keys is never large.
const FEW_KEYS: usize = 32;

/// With so many pending deletions, a further one has to wait. Each slows all reads.
const PENDING_MAX: usize = 64;

/// A key whose tombstone is due.
struct Doomed {
    key: Vec<u8>,
    lease: i64,
    /// Its last change before the deletion, and the first one after it.
    previous: Point,
    successor: Option<Point>,
}

impl Step<'_> {
    pub(crate) async fn delete_range(&mut self, range: &Range, room: &mut usize) -> Listing {
        let (at, history) = (self.point(), self.history().await);
        let listing = history.list(range, at, room);
        let keys = history.live_keys(&range.span, at);
        let count = usize::try_from(listing.count).expect("the keys are in memory");
        if self.is_large(count).await {
            let bounds = bounds(keys);
            self.defer(bounds, count, None).await;
        } else {
            let keys = Vec::from_iter(keys.take(count));
            drop(history);
            self.delete_each(keys).await;
        }
        listing
    }

    /// The keys of a lease that has ended.
    pub(crate) async fn delete_attached(&mut self, id: i64) {
        let rows = self.etcd.attached.prefix(&(id,)).await;
        let (keys, count) = (|| rows.iter().map(|((_, key), ())| key), rows.iter().count());
        if !self.is_large(count).await {
            let mut keys = Vec::from_iter(keys());
            drop(rows);
            if self.head.extension.deleting.is_some() {
                let history = self.history().await;
                keys.retain(|key| history.is_attached(id, key));
            }
            return self.delete_each(keys).await;
        }
        let history = self.history().await;
        if history.has_attached(id, keys()) {
            self.defer(bounds(keys()), count, Some(id)).await;
        }
    }

    /// Whether there is no room for a further large deletion.
    pub(crate) async fn has_backlog(&self) -> bool {
        self.head.extension.deleting.is_some() && self.history().await.pending.len() >= PENDING_MAX
    }

    /// Refuses the deletion of these keys during a backlog, if they exceed a step.
    pub(crate) fn check_backlog(mut keys: impl Iterator) -> Result<(), Refusal> {
        if keys.nth(STEP_KEYS).is_some() { Err(Refusal::Deleting) } else { Ok(()) }
    }

    /// Whether a pending deletion still walks the attached keys of this lease.
    pub(crate) async fn is_revoking(&self, id: i64) -> bool {
        self.head.extension.deleting.is_some()
            && self.history().await.pending.iter().any(|it| it.lease == Some(id))
    }

    /// Before a put of a key that a pending deletion may hide. `last` is its last change.
    pub(crate) async fn detach_hidden(&self, last: Option<Point>) {
        let hidden = self.history().await.chain(last).next();
        if let Some(Change { entry: Entry { key, lease, .. }, .. }) = hidden
            && lease != 0
            && !self.is_revoking(lease).await
        {
            self.etcd.attached.remove(&(lease, &key)).await;
        }
    }

    /// One step of the first pending deletion.
    pub(crate) async fn bury(&mut self) {
        let (history, attached) = (self.history().await, self.etcd.attached.view().await);
        let Some(mut deletion) = history.pending.first().cloned() else { return };
        let (from, last) = (deletion.next.1.clone(), deletion.keys[1].clone());
        let mut keys: Vec<Vec<u8>> = match deletion.lease {
            Some(id) => {
                attached.range((id, from)..=(id, last)).map(|it| it.0.1).take(STEP_KEYS + 1).collect()
            }
            None => history.keys.range(from..=last).map(|it| it.0).take(STEP_KEYS + 1).collect(),
        };
        let (mut doomed, mut count, mut bytes) = (Vec::new(), 0, 0);
        while count < keys.len().min(STEP_KEYS) && bytes < STEP_BYTES {
            doomed.extend(history.doomed(&keys[count], &deletion, &mut bytes));
            count += 1;
        }
        if let Some(next) = keys.split_off(count).into_iter().next() {
            deletion.next.1 = next;
        } else {
            self.head.extension.deleting = history.pending.get(1).map(|it| it.point);
            self.spare_readers_of(deletion.point.revision).await;
        }
        drop((history, attached));
        for doomed in doomed {
            self.write_tombstone(doomed, deletion.next.0).await;
            deletion.next.0.index += 1;
        }
        if let Some(id) = deletion.lease {
            for key in &keys {
                self.etcd.attached.remove(&(id, key)).await;
            }
        }
        self.etcd.deletions.insert(&deletion.point, &deletion).await;
        self.plan_burial().await;
    }

    pub(crate) async fn plan_burial(&self) {
        if self.head.extension.deleting.is_some() {
            self.after("bury", 0, &Command::Bury).await;
        }
    }

    /// Forgets the deletions before a revision whose history is swept.
    pub(crate) async fn forget_deletions(&self, revision: i64) {
        let points =
            Vec::from_iter(self.etcd.deletions.range(..Point::before(revision)).await.iter().map(|it| it.0));
        for point in points {
            self.etcd.deletions.remove(&point).await;
        }
    }

    async fn is_large(&self, count: usize) -> bool {
        #[cfg(test)]
        if self.etcd.deletes_at_once {
            return false;
        }
        let overflows = count > FEW_KEYS && self.changed as usize + count > STEP_KEYS;
        overflows && (count > STEP_KEYS || !self.has_backlog().await)
    }

    async fn delete_each(&mut self, keys: Vec<Vec<u8>>) {
        for key in keys {
            let (last, old) = self.history().await.last(&key);
            self.change(Entry { key, ..Entry::default() }, last, old).await;
        }
    }

    async fn defer(&mut self, keys: [Vec<u8>; 2], count: usize, lease: Option<i64>) {
        let point = self.point();
        self.changed += u32::try_from(count).expect("the keys are in memory");
        let deletion = Deletion { point, end: self.point(), next: (point, keys[0].clone()), keys, lease };
        self.etcd.deletions.insert(&point, &deletion).await;
        self.head.extension.deleting.get_or_insert(point);
        self.plan_burial().await;
    }

    async fn write_tombstone(&self, Doomed { key, lease, previous, successor }: Doomed, point: Point) {
        let (entry, previous) = (Entry { key, modified: point, ..Entry::default() }, Some(previous));
        if let Some(successor) = successor {
            self.etcd.changes.insert(&point, &Change { entry, previous }).await;
            self.etcd.changes.lock(&successor).await.as_mut().expect("it was just read").previous =
                Some(point);
        } else {
            if lease != 0 {
                self.etcd.attached.remove(&(lease, &entry.key)).await;
            }
            self.store(entry, previous).await;
        }
    }
}

impl History {
    /// Whether any of these sorted rows holds. A pending deletion may hide millions of them, so it walks
    /// beside them where they are dense.
    fn has_attached(&self, lease: i64, mut rows: impl Iterator<Item = Vec<u8>>) -> bool {
        let mut keys = None;
        rows.any(|row| {
            let next = keys.as_mut().and_then(Iterator::next).filter(|it: &(Vec<u8>, Latest)| it.0 == row);
            let found = next.or_else(|| keys.insert(self.keys.range(row.clone()..)).next());
            let was_live =
                found.and_then(|(key, latest)| self.was_live(&key, latest, Point::before(i64::MAX)));
            was_live != Some(false) && self.is_attached(lease, &row)
        })
    }

    fn doomed(&self, key: &[u8], deletion: &Deletion, bytes: &mut usize) -> Option<Doomed> {
        let mut successor = None;
        let chain = self.chain(Some(self.keys.get_unstriped(key)?.point)).inspect(|change| {
            *bytes += smr_wire::encoded_len(change);
            successor = Some(change.entry.modified).filter(|point| *point > deletion.point).or(successor);
        });
        let Entry { key, lease, modified: previous, .. } = self.visible(chain, deletion.point)?;
        deletion.lease.is_none_or(|id| id == lease).then_some(Doomed { key, lease, previous, successor })
    }
}

fn bounds(mut keys: impl DoubleEndedIterator<Item = Vec<u8>>) -> [Vec<u8>; 2] {
    [keys.next(), keys.next_back()].map(|key| key.expect("a large deletion has many keys"))
}
