//! The watchers of one stream, as a pure value: requests and revisions come in, and responses go out.
//!
//! Current watchers share one position in the history. A watcher that begins before it lags, and joins them
//! when it has caught up. Progress is reported only for current watchers, and in the same queue as events, so
//! it never overtakes one.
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
    lagging: BTreeSet<i64>,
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
            Group::Lagging => self.lagging.iter().map(|id| self.by_id[id].from).min(),
        }
    }

    /// Whether one of these keys has a watcher.
    pub(crate) fn wants(&self, keys: &Keys) -> bool {
        let overlaps = |span: &Span| span.contains(keys.start()) || keys.contains(&span.key);
        self.of_keys.range::<Vec<u8>, _>(keys.start()..=keys.end()).next().is_some()
            || self.of_ranges.iter().any(|id| overlaps(&self.by_id[id].span))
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
            Err(why) => {
                return self.send(
                    WatchResponse { canceled: true, cancel_reason: why.into(), ..created(NO_ID) },
                    current,
                );
            }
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
                if self.lagging.contains(id) == (group == Group::Lagging) && self.by_id[id].takes(event) {
                    matched.entry(*id).or_default().push(Arc::clone(event));
                }
            }
        }
        if group == Group::Lagging {
            self.lagging.retain(|id| {
                let from = &mut self.by_id.get_mut(id).expect("it lags").from;
                *from = next.max(*from);
                *from < self.next
            });
        }
        let mut outgoing = Vec::from_iter(matched.into_iter().flat_map(|(id, it)| self.responses(id, it)));
        // All watchers take a large value while it is in the cache.
        outgoing.sort_by_key(|it| it.events.first().map(|event| event.entry.modified));
        self.outgoing.extend(outgoing);
        self.report_progress();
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
            self.by_id[id].from.revision < compacted && (group == Group::Current || self.lagging.contains(id))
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
mod tests {
    use smr_etcd_store::Entry;

    use super::*;

    fn watch(watchers: &mut Watchers, start_revision: i64, current: i64) {
        let request = WatchCreateRequest { key: "k".into(), start_revision, ..Default::default() };
        watchers.create(WatchCreateRequest { fragment: start_revision == 2, ..request }, current, -1);
        assert!(watchers.pop().unwrap().response.created);
    }

    fn put(revision: i64, parts: u8) -> Arc<Event> {
        let entry = Entry {
            key: "k".into(),
            modified: Point::before(revision),
            version: 1,
            parts,
            ..Entry::default()
        };
        Arc::new(Event { entry, previous: None })
    }

    /// The id of each response, with the revisions of its events or else its own.
    fn sent(watchers: &mut Watchers) -> Vec<String> {
        let show = |Outgoing { response, revision: own, events, .. }| {
            let events = Vec::from_iter(events.iter().map(|event| revision(event)));
            let rest = match (response.compact_revision, response.fragment) {
                (0, fragment) if !events.is_empty() => {
                    format!("{events:?}{}", if fragment { "+" } else { "" })
                }
                (0, _) => format!("at {own}"),
                (compacted, _) => format!("lost {compacted}"),
            };
            format!("{} {rest}", response.watch_id)
        };
        std::iter::from_fn(|| watchers.pop()).map(show).collect()
    }

    #[test]
    fn an_old_watcher_holds_back_progress_but_no_event_of_others() {
        let mut watchers = Watchers::default();
        watch(&mut watchers, 0, 4);
        watch(&mut watchers, 3, 4);
        watchers.request_progress(5);
        watchers.deliver(Group::Current, &[put(5, 0)], Point::before(6));
        assert_eq!(sent(&mut watchers), ["0 [5]"]);
        watchers.deliver(Group::Lagging, &[put(3, 0), put(5, 0), put(6, 0)], Point::before(7));
        assert_eq!(sent(&mut watchers), ["1 [3, 5]", "-1 at 5"]);
        watchers.deliver(Group::Current, &[put(6, 0)], Point::before(7));
        assert_eq!(sent(&mut watchers), ["0 [6]", "1 [6]"]);
    }

    #[test]
    fn a_watcher_of_a_future_revision_gets_nothing_before_it() {
        let mut watchers = Watchers::default();
        watch(&mut watchers, 9, 4);
        watchers.request_progress(4);
        watchers.deliver(Group::Current, &[put(5, 0)], Point::before(6));
        watchers.deliver(Group::Current, &[put(9, 0)], Point::before(10));
        assert_eq!(sent(&mut watchers), ["0 [9]", "-1 at 9"]);
    }

    #[test]
    fn a_compaction_ends_only_the_watchers_that_need_its_history() {
        let mut watchers = Watchers::default();
        watch(&mut watchers, 0, 7);
        watch(&mut watchers, 3, 7);
        watchers.lose(Group::Lagging, 6);
        watchers.deliver(Group::Current, &[put(8, 0)], Point::before(9));
        assert_eq!(sent(&mut watchers), ["1 lost 6", "0 [8]"]);
        watchers.lose(Group::Current, 12);
        assert_eq!(sent(&mut watchers), ["0 lost 12"]);
    }

    #[test]
    fn a_revision_is_split_only_into_fragments() {
        let mut watchers = Watchers::default();
        watch(&mut watchers, 1, 3);
        watch(&mut watchers, 2, 3);
        watchers.deliver(Group::Lagging, &[put(2, 3), put(2, 3), put(3, 3)], Point::before(4));
        let is_joined = |it: &Outgoing| it.bytes_max == usize::MAX;
        assert!(watchers.outgoing.iter().all(|it| is_joined(it) == (it.response.watch_id == 0)));
        assert_eq!(sent(&mut watchers), ["0 [2]+", "0 [2]", "1 [2]+", "1 [2]", "0 [3]", "1 [3]"]);
    }

    #[test]
    fn a_revision_in_pages_is_completed_also_for_a_watcher_that_joins_within_it() {
        let (mut watchers, within) = (Watchers::default(), Point { revision: 6, index: 2 });
        watch(&mut watchers, 0, 4);
        watchers.deliver(Group::Current, &[put(5, 0), put(6, 0), put(6, 0)], within);
        assert_eq!(sent(&mut watchers), ["0 [5]", "0 [6]+"]);
        watch(&mut watchers, 6, 6);
        watchers.request_progress(6);
        watchers.deliver(Group::Lagging, &[put(6, 0), put(6, 0)], Point::before(7));
        assert_eq!(sent(&mut watchers), ["1 [6]+"]);
        watchers.deliver(Group::Current, &[], Point::before(7));
        assert_eq!(sent(&mut watchers), ["0 [6]", "1 [6]", "-1 at 6"]);
    }

    #[test]
    fn a_watcher_without_room_ends_alone_and_before_any_progress() {
        let mut watchers = Watchers::default();
        watch(&mut watchers, 0, 4);
        watch(&mut watchers, 0, 4);
        watchers.request_progress(5);
        watchers.deliver(Group::Current, &[put(5, 0)], Point::before(6));
        watchers.abandon(0, 5);
        assert_eq!(sent(&mut watchers), ["0 lost 6", "1 [5]", "-1 at 5"]);
    }

    #[test]
    fn a_page_is_wanted_if_its_keys_overlap_those_of_a_watcher() {
        let mut watchers = Watchers::default();
        watch(&mut watchers, 0, 4);
        let range = WatchCreateRequest { key: "c".into(), range_end: "f".into(), ..Default::default() };
        watchers.create(range, 4, -1);
        let wants = |[lowest, highest]: &[u8; 2]| watchers.wants(&(vec![*lowest]..=vec![*highest]));
        assert_eq!([b"ac", b"ag", b"de", b"eg", b"gk", b"kz"].map(wants), [true; 6]);
        assert_eq!([b"ab", b"fj", b"lz"].map(wants), [false; 3]);
    }
}
