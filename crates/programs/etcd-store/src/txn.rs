//! Transactions: choose the branches, check their steps, and then execute them.

use std::collections::BTreeSet;

use crate::command::{Compare, Op, Put, Target};
use crate::history::{Change, Latest};
use crate::reply::{Entry, Event, Executed, Listing, Page, Point, Refusal};
use crate::{
    EVENT_BYTES, INLINE_BYTES_MAX, KEY_BYTES_MAX, PART_BYTES, READ_BYTES, STEPS_MAX, Step, WRITE_BYTES,
};

impl Step<'_> {
    pub(crate) async fn txn(&mut self, ops: Vec<Op>) -> Result<Executed, Refusal> {
        let steps = |op: &Op| if let Op::If(compares, _) = op { 1 + compares.len() } else { 1 };
        if ops.iter().map(steps).sum::<usize>() > STEPS_MAX {
            return Err(Refusal::TooLarge);
        }
        let mut room = if ops.iter().any(Op::writes) { WRITE_BYTES } else { READ_BYTES };
        let (mut ops, mut chosen, mut branches) = (ops.into_iter(), Vec::new(), Vec::new());
        while let Some(op) = ops.next() {
            let skipped = match op {
                Op::If(compares, skipped) => {
                    let holds = self.all_hold(&compares).await;
                    branches.push(holds);
                    if holds { 0 } else { skipped }
                }
                Op::Skip(skipped) => skipped,
                op => {
                    self.check(&op).await?;
                    chosen.push(op);
                    0
                }
            };
            ops.by_ref().take(skipped as usize).for_each(drop);
        }
        // A put that keeps a value copies it, so repeats could take any memory.
        let mut keys = BTreeSet::new();
        if chosen.iter().any(|op| matches!(op, Op::Put(put) if !keys.insert(&put.key))) {
            return Err(Refusal::Malformed);
        }
        let mut listings = Vec::with_capacity(chosen.len());
        for op in chosen {
            let listing = match op {
                Op::Range(range) if range.revision > 0 => {
                    self.history().await.list(&range, Point::before(range.revision + 1), &mut room)
                }
                Op::Range(range) => self.history().await.list(&range, self.point(), &mut room),
                Op::Put(put) => self.put(put, &mut room).await,
                Op::Delete(range) => self.delete_range(&range, &mut room).await,
                Op::If(..) | Op::Skip(_) => unreachable!("jumps are not chosen"),
            };
            listings.push(Listing { revision: self.head.revision + i64::from(self.changed > 0), ..listing });
        }
        Ok(Executed { branches, listings })
    }

    /// Stores `entry` as the change of its key after `previous`, and returns it without a large value.
    pub(crate) async fn store(&self, mut entry: Entry, previous: Option<Point>) -> Entry {
        if entry.value.len() > INLINE_BYTES_MAX {
            for part in std::mem::take(&mut entry.value).chunks(PART_BYTES) {
                self.etcd.parts.insert(&(entry.modified, entry.parts), &part.to_vec()).await;
                entry.parts += 1;
            }
        }
        if entry.lease != 0 {
            self.etcd.attached.insert(&(entry.lease, &entry.key), &()).await;
        }
        let (point, is_live) = (entry.modified, entry.version > 0);
        self.etcd.keys.insert(&entry.key, &Latest { point, is_live }).await;
        let change = Change { entry, previous };
        self.etcd.changes.insert(&point, &change).await;
        change.entry
    }

    async fn all_hold(&self, compares: &[Compare]) -> bool {
        for compare in compares {
            if !self.is_met(compare).await {
                return false;
            }
        }
        true
    }

    async fn is_met(&self, compare: &Compare) -> bool {
        let history = self.history().await;
        let mut entries = history.entries(&compare.span, self.point());
        let absent = || (!matches!(compare.target, Target::Value(_))).then(Entry::default);
        let Some(first) = entries.next().or_else(absent) else { return false };
        for entry in std::iter::once(first).chain(entries) {
            let order = match &compare.target {
                Target::Version(version) => entry.version.cmp(version),
                Target::Created(revision) => entry.created.cmp(revision),
                Target::Modified(revision) => entry.modified.revision.cmp(revision),
                Target::Lease(id) => entry.lease.cmp(id),
                Target::Value(value) => self.whole_value(&entry).await.cmp(value),
            };
            if !compare.accepts(order) {
                return false;
            }
        }
        true
    }

    async fn check(&self, op: &Op) -> Result<(), Refusal> {
        match op {
            Op::Range(range) if range.revision != 0 => self.head.after(range.revision).map(drop),
            Op::Put(Put { key, value, lease, .. }) => {
                if key.len() > KEY_BYTES_MAX {
                    return Err(Refusal::TooLarge);
                }
                if let Some(id) = lease.filter(|id| *id != 0) {
                    self.etcd.leases.get(&id).await.ok_or(Refusal::LeaseNotFound)?;
                }
                let keeps = value.is_none() || lease.is_none();
                if keeps && self.history().await.last(key).1.is_none() {
                    Err(Refusal::KeyNotFound)
                } else {
                    Ok(())
                }
            }
            Op::Delete(range) if self.has_backlog().await => {
                Self::check_backlog(self.history().await.live_keys(&range.span, self.point()))
            }
            _ => Ok(()),
        }
    }

    async fn put(&mut self, Put { key, value, lease, lists_previous }: Put, room: &mut usize) -> Listing {
        let (at, (last, previous)) = (self.point(), self.last(&key).await);
        if previous.is_none() && self.head.extension.deleting.is_some() {
            self.detach_hidden(last).await;
        }
        let absent = Entry { created: at.revision, ..Entry::default() };
        let old = previous.as_ref().unwrap_or(&absent);
        let value = match value {
            Some(value) => value,
            None => self.whole_value(old).await,
        };
        let (created, version, lease) = (old.created, old.version + 1, lease.unwrap_or(old.lease));
        let entries = Page::of(previous.as_ref().filter(|_| lists_previous).cloned(), room);
        self.change(Entry { key, created, version, lease, value, ..Entry::default() }, last, previous).await;
        Listing { at, entries, ..Listing::default() }
    }

    /// The event of the stream ends before the first change that does not fit, or whose key the revision has
    /// changed before. Watchers read the others from the history.
    pub(crate) async fn change(&mut self, entry: Entry, last: Option<Point>, previous: Option<Entry>) {
        if let Some(lease) = previous.as_ref().map(|it| it.lease).filter(|id| *id != 0) {
            // With a lock for each key, a large deletion would exceed the host's limit of operations.
            if self.changed > 0 {
                self.etcd.attached.view().await;
            }
            self.etcd.attached.remove(&(lease, &entry.key)).await;
        }
        let event =
            Event { entry: self.store(Entry { modified: self.point(), ..entry }, last).await, previous };
        self.events_bytes += smr_wire::encoded_len(&event);
        let is_first = last.is_none_or(|point| point.revision <= self.head.revision);
        if !self.is_bundled
            && is_first
            && self.events_bytes <= EVENT_BYTES
            && self.events.len() == self.changed as usize
        {
            self.events.push(event);
        }
        self.changed += 1;
    }

    /// A view would copy the earlier writes of a bundle for each of its puts.
    async fn last(&self, key: &[u8]) -> (Option<Point>, Option<Entry>) {
        if !self.is_bundled || self.head.extension.deleting.is_some() {
            return self.history().await.last(key);
        }
        let Some(Latest { point, is_live }) = self.etcd.keys.get(key).await else { return (None, None) };
        (Some(point), self.etcd.changes.get(&point).await.filter(|_| is_live).map(|change| change.entry))
    }

    async fn whole_value(&self, entry: &Entry) -> Vec<u8> {
        let mut value = entry.value.clone();
        for index in 0..entry.parts {
            value.extend(self.etcd.parts.get(&(entry.modified, index)).await.expect("its change is kept"));
        }
        value
    }
}
