//! The watchers of one stream, as a pure value: requests and revisions come in, and responses go out.
//!
//! Current watchers share one position in the history. A watcher that begins before it lags, and joins them
//! when it has caught up. Progress is reported only for current watchers, and in the same queue as events, so
//! it never overtakes one.
//!
//! The events of a large deletion come late. Watchers of its keys stay behind for them, and the others pass.
//!
//! ```text
//!   Current --a deletion of its keys--> Deleted <--a deletion of its keys--.
//!      ^                                   `------its last event------> Lagging
//!      `--------------------------caught up--------------------------------'
//! ```
//!
//! A position may lie within a revision. Its events leave as fragments, which `drafts` joins.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use smr_etcd_store::{Event, Point, Span};
use smr_proto::etcd::watch_create_request::Filter;
use smr_proto::etcd::{WatchCreateRequest, WatchResponse};

use crate::failure::COMPACTED;
use crate::ring::{Keys, revision, whole_bytes};

/// The id in responses that belong to no watcher.
const NO_ID: i64 = -1;

/// Most watchers of a stream.
const WATCHERS_MAX: usize = 100_000;

/// Most bytes of their keys.
const KEYS_BYTES_MAX: usize = 16 << 20;

/// A response is split beyond so many bytes: between revisions, or anywhere if its watcher takes fragments.
const RESPONSE_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Watchers {
    by_id: BTreeMap<i64, Watcher>,
    of_keys: BTreeMap<Vec<u8>, BTreeSet<i64>>,
    of_ranges: BTreeSet<i64>,
    /// All watchers that are not current.
    lagging: BTreeSet<i64>,
    /// Those of them that are within a large deletion, with its end.
    deleted: BTreeMap<i64, Point>,
    keys_bytes: usize,
    /// Watchers that a compaction has ended. Their ids are taken until the caller cancels them.
    ended: BTreeSet<i64>,
    free_id: i64,
    /// The change that current watchers get next.
    next: Point,
    /// The latest event of each watcher in an incomplete revision. It is kept for the last fragment.
    held: BTreeMap<i64, Arc<Event>>,
    /// The highest revision that was delivered, or that the caller may know.
    furthest: i64,
    wants_progress: bool,
    outgoing: VecDeque<Outgoing>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Group {
    Current,
    Lagging,
    Deleted,
}

/// A response without its header and its events.
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    pub(crate) response: WatchResponse,
    pub(crate) revision: i64,
    pub(crate) events: Vec<Arc<Event>>,
    /// Events from this revision on have their previous entries.
    pub(crate) previous_from: i64,
    /// Fragments are joined up to this size.
    pub(crate) bytes_max: usize,
}

struct Watcher {
    span: Span,
    /// Its other fields are the options.
    request: WatchCreateRequest,
    /// It has seen or skips all earlier changes.
    from: Point,
    previous_from: i64,
    /// Whether it has had no event since the last tick.
    is_quiet: bool,
}

impl Watchers {
    /// The change that a group needs next, if it has watchers.
    pub(crate) fn needs(&self, group: Group) -> Option<Point> {
        match group {
            Group::Current => (!self.by_id.is_empty()).then_some(self.next),
            _ => self.behind(group).map(|id| self.by_id[&id].from).min(),
        }
    }

    pub(crate) fn pop(&mut self) -> Option<Outgoing> {
        self.outgoing.pop_front()
    }

    /// The store has the revision `current` now.
    pub(crate) fn create(&mut self, mut request: WatchCreateRequest, current: i64, compacted: i64) {
        let key = Some(std::mem::take(&mut request.key)).filter(|key| !key.is_empty()).unwrap_or(vec![0]);
        let span = Span { key, end: std::mem::take(&mut request.range_end) };
        let created = |watch_id| WatchResponse { watch_id, created: true, ..WatchResponse::default() };
        let id = match self.admit(&request, &span) {
            Ok(id) => id,
            Err(why) => return self.refuse(why.into(), current),
        };
        self.send(created(id), current);
        let from = if request.start_revision == 0 { current + 1 } else { request.start_revision };
        if from < compacted {
            return self.end(id, compacted);
        }
        self.furthest = self.furthest.max(current);
        if self.by_id.is_empty() {
            self.next = Point::before(current + 1);
        }
        let from = Point::before(from);
        if from < self.next {
            self.lagging.insert(id);
        }
        self.keys_bytes += span.key.len() + span.end.len();
        request.filters = Vec::from_iter([0, 1].into_iter().filter(|known| request.filters.contains(known)));
        if span.end.is_empty() {
            self.of_keys.entry(span.key.clone()).or_default().insert(id);
        } else {
            self.of_ranges.insert(id);
        }
        let previous_from = if request.prev_kv { compacted + 1 } else { i64::MAX };
        self.by_id.insert(id, Watcher { span, request, from, previous_from, is_quiet: true });
    }

    pub(crate) fn refuse(&mut self, cancel_reason: String, current: i64) {
        let refused = WatchResponse { watch_id: NO_ID, canceled: true, cancel_reason, ..Default::default() };
        self.send(WatchResponse { created: true, ..refused }, current);
    }

    pub(crate) fn cancel(&mut self, watch_id: i64, current: i64) {
        if self.remove(watch_id) || self.ended.remove(&watch_id) {
            self.send(WatchResponse { watch_id, canceled: true, ..WatchResponse::default() }, current);
        }
    }

    /// Reports progress as soon as all watchers have reached the revision `known`.
    pub(crate) fn request_progress(&mut self, known: i64) {
        (self.wants_progress, self.furthest) = (!self.by_id.is_empty(), self.furthest.max(known));
        self.report_progress();
    }

    /// Reports progress to the quiet watchers that have asked for it at their creation.
    pub(crate) fn tick(&mut self) {
        let last = self.next.revision - 1;
        for (&watch_id, watcher) in self.by_id.iter_mut().filter(|(_, it)| it.request.progress_notify) {
            let is_current = last >= self.furthest && !self.lagging.contains(&watch_id);
            if std::mem::replace(&mut watcher.is_quiet, true) && is_current && watcher.has_begun(last) {
                let response = WatchResponse { watch_id, ..WatchResponse::default() };
                self.outgoing.push_back(Outgoing { response, revision: last, ..Outgoing::default() });
            }
        }
    }

    /// Takes all events from the change that `group` needs to before `next`.
    pub(crate) fn deliver(&mut self, group: Group, events: &[Arc<Event>], next: Point) {
        if group == Group::Current {
            (self.next, self.furthest) = (next, self.furthest.max(next.revision - 1));
        }
        let next = next.min(self.next);
        let held = std::mem::take(&mut self.held).into_iter();
        let mut matched = BTreeMap::from_iter(held.map(|(id, event)| (id, vec![event])));
        for event in events.iter().filter(|event| event.entry.modified < next) {
            for id in self.of_keys.get(&event.entry.key).into_iter().flatten().chain(&self.of_ranges) {
                if self.group(*id) == group && self.by_id[id].takes(event) {
                    matched.entry(*id).or_default().push(Arc::clone(event));
                }
            }
        }
        if group != Group::Current {
            Vec::from_iter(self.behind(group)).into_iter().for_each(|id| self.advance(id, next));
        }
        let mut outgoing = Vec::from_iter(matched.into_iter().flat_map(|(id, it)| self.responses(id, it)));
        // All watchers take a large value while it is in the cache.
        outgoing.sort_by_key(|it| it.events.first().map(|event| event.entry.modified));
        self.outgoing.extend(outgoing);
        self.report_progress();
    }

    /// The change that `group` needs belongs to a large deletion of `keys`, which ends at `end`.
    pub(crate) fn pass(&mut self, group: Group, keys: &Keys, end: Point) {
        let Some(first) = self.needs(group) else { return };
        let ids = self.of_keys.range(keys.clone()).flat_map(|it| it.1).chain(&self.of_ranges).copied();
        for id in Vec::from_iter(ids.filter(|id| self.group(*id) == group)) {
            let watcher = self.by_id.get_mut(&id).expect("it has keys");
            if watcher.from < end && watcher.takes_deletion(keys) {
                watcher.from = watcher.from.max(first);
                self.lagging.insert(id);
                self.deleted.insert(id, end);
            }
        }
        self.deliver(group, &[], end);
    }

    /// Ends a watcher for whose `revision` there is no room. "Compacted" makes its caller list again.
    pub(crate) fn abandon(&mut self, id: i64, revision: i64) {
        self.outgoing.retain(|it| it.response.watch_id != id);
        let later = std::mem::take(&mut self.outgoing);
        self.remove(id);
        self.end(id, revision + 1);
        self.outgoing.extend(later);
    }

    /// The revision that `group` needs is gone. Ends the watchers that need one below `compacted`.
    pub(crate) fn lose(&mut self, group: Group, compacted: i64) {
        let is_lost = |id: &i64| {
            self.by_id[id].from.revision < compacted && (group == Group::Current || self.group(*id) == group)
        };
        for id in Vec::from_iter(self.by_id.keys().copied().filter(is_lost)) {
            self.remove(id);
            self.end(id, compacted);
        }
        if group == Group::Current {
            self.next = Point::before(compacted);
        }
        self.report_progress();
    }

    fn group(&self, id: i64) -> Group {
        match (self.lagging.contains(&id), self.deleted.contains_key(&id)) {
            (false, _) => Group::Current,
            (true, false) => Group::Lagging,
            (true, true) => Group::Deleted,
        }
    }

    /// The watchers of a group that is not the current one.
    fn behind(&self, group: Group) -> impl Iterator<Item = i64> {
        self.lagging.iter().copied().filter(move |id| self.group(*id) == group)
    }

    fn advance(&mut self, id: i64, next: Point) {
        let from = &mut self.by_id.get_mut(&id).expect("it lags").from;
        *from = next.max(*from);
        if self.deleted.get(&id).is_some_and(|end| *from >= self.next.min(*end)) {
            self.deleted.remove(&id);
        }
        if *from >= self.next {
            self.lagging.remove(&id);
        }
    }

    fn responses(&mut self, watch_id: i64, mut events: Vec<Arc<Event>>) -> Vec<Outgoing> {
        let watcher = self.by_id.get_mut(&watch_id).expect("it has matched");
        watcher.is_quiet = false;
        let next = if self.lagging.contains(&watch_id) { watcher.from } else { self.next };
        let mut incomplete = events.split_off(events.partition_point(|it| revision(it) < next.revision));
        self.held.extend(incomplete.pop().map(|event| (watch_id, event)));
        let incomplete = split(&incomplete).into_iter().map(|(events, _)| (events, true));
        Vec::from_iter(split(&events).into_iter().chain(incomplete).map(|(events, fragment)| Outgoing {
            response: WatchResponse { watch_id, fragment, ..WatchResponse::default() },
            revision: self.furthest,
            events,
            previous_from: watcher.previous_from,
            bytes_max: if watcher.request.fragment { RESPONSE_BYTES } else { usize::MAX },
        }))
    }

    fn admit(&mut self, request: &WatchCreateRequest, span: &Span) -> Result<i64, &'static str> {
        if request.start_revision < 0 {
            Err(COMPACTED)
        } else if !span.contains(&span.key) {
            Err("mvcc: watcher range is empty")
        } else if self.by_id.len() + self.ended.len() >= WATCHERS_MAX || self.keys_bytes > KEYS_BYTES_MAX {
            Err("etcdserver: too many requests")
        } else if request.watch_id == 0 {
            let id = (self.free_id..).find(|id| !self.is_taken(*id)).expect("few are taken");
            self.free_id = id + 1;
            Ok(id)
        } else if self.is_taken(request.watch_id) {
            Err("mvcc: duplicate watch ID provided on the WatchStream")
        } else {
            Ok(request.watch_id)
        }
    }

    fn is_taken(&self, id: i64) -> bool {
        self.by_id.contains_key(&id) || self.ended.contains(&id)
    }

    fn end(&mut self, watch_id: i64, compact_revision: i64) {
        self.ended.insert(watch_id);
        self.send(
            WatchResponse { watch_id, canceled: true, compact_revision, ..WatchResponse::default() },
            0,
        );
    }

    fn remove(&mut self, id: i64) -> bool {
        let Some(Watcher { span, .. }) = self.by_id.remove(&id) else { return false };
        self.of_ranges.remove(&id);
        self.lagging.remove(&id);
        self.deleted.remove(&id);
        self.held.remove(&id);
        self.keys_bytes -= span.key.len() + span.end.len();
        if self.of_keys.get_mut(&span.key).is_some_and(|ids| ids.remove(&id) && ids.is_empty()) {
            self.of_keys.remove(&span.key);
        }
        true
    }

    fn report_progress(&mut self) {
        let last = self.next.revision - 1;
        let are_current = self.lagging.is_empty() && last >= self.furthest;
        if self.wants_progress && are_current && self.by_id.values().all(|it| it.has_begun(last)) {
            self.wants_progress = false;
            self.send(WatchResponse { watch_id: NO_ID, ..WatchResponse::default() }, last);
        }
    }

    fn send(&mut self, response: WatchResponse, revision: i64) {
        self.outgoing.push_back(Outgoing { response, revision, ..Outgoing::default() });
    }
}

impl Watcher {
    /// A caller resumes after the revision of a report, so it must not lie before the start.
    fn has_begun(&self, last: i64) -> bool {
        self.request.start_revision <= last
    }

    fn takes_deletion(&self, keys: &Keys) -> bool {
        (self.span.contains(keys.start()) || keys.contains(&self.span.key))
            && !self.request.filters.contains(&Filter::Nodelete.into())
    }

    fn takes(&self, event: &Event) -> bool {
        let filter = if event.entry.version > 0 { Filter::Noput } else { Filter::Nodelete };
        event.entry.modified >= self.from
            && self.span.contains(&event.entry.key)
            && !self.request.filters.contains(&filter.into())
    }
}

/// The events of each response, and whether the next one continues its revision. Then it has no other one.
fn split(events: &[Arc<Event>]) -> Vec<(Vec<Arc<Event>>, bool)> {
    let (mut responses, mut open, mut bytes) = (Vec::new(), Vec::new(), 0);
    for of_revision in events.chunk_by(|one, other| revision(one) == revision(other)) {
        for (index, event) in of_revision.iter().enumerate() {
            let own = whole_bytes(event);
            let needed = if index == 0 { of_revision.iter().map(|it| whole_bytes(it)).sum() } else { own };
            if !open.is_empty() && bytes + needed > RESPONSE_BYTES {
                responses.push((std::mem::take(&mut open), index > 0));
                bytes = 0;
            }
            bytes += own;
            open.push(Arc::clone(event));
        }
    }
    responses.extend((!open.is_empty()).then_some((open, false)));
    responses
}

#[cfg(test)]
mod tests;
