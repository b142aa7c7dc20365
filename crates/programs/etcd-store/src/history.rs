//! Reads of the keys as they were at any point that is kept.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::View;

use crate::command::{Command, Range, Span};
use crate::reply::{Changes, Entry, Event, Listing, Page, Point, Refusal, Survey};
use crate::{Encoded, Head, READ_BYTES, encoded};

/// The last change of a key.
#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Latest {
    pub(crate) point: Point,
    /// Saves a count the lookup of the change.
    pub(crate) is_live: bool,
}

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Change {
    pub(crate) entry: Entry,
    /// Of the same key. A sweep may have deleted that change.
    pub(crate) previous: Option<Point>,
}

/// A [large deletion](crate::deletion).
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Deletion {
    /// Its tombstones lie between this point and `end`.
    pub(crate) point: Point,
    pub(crate) end: Point,
    /// The lowest and the highest one.
    pub(crate) keys: [Vec<u8>; 2],
    /// It deletes only the keys of this lease.
    pub(crate) lease: Option<i64>,
    /// The point of the next tombstone, and the lowest key that may still lack one.
    pub(crate) next: (Point, Vec<u8>),
}

impl Deletion {
    pub(crate) fn all(table: &View<Point, Deletion>, first: Point) -> Vec<Deletion> {
        table.range(first..).map(|(_, deletion)| deletion).collect()
    }

    /// Whether it lies between the change of a key and `at`, and has the key within its bounds.
    fn covers(&self, key: &[u8], changed: Point, at: Point) -> bool {
        changed < self.point && self.point < at && *self.keys[0] <= *key && *key <= *self.keys[1]
    }
}

pub(crate) struct History {
    pub(crate) keys: View<Vec<u8>, Latest>,
    pub(crate) changes: View<Point, Change>,
    /// The deletions that lack tombstones, in order.
    pub(crate) pending: Vec<Deletion>,
}

impl History {
    /// Answers a range, its rest, or a request for changes or for the revision.
    pub(crate) fn answer(&self, head: &Head, command: &Command) -> Encoded {
        let mut room = READ_BYTES;
        match command {
            Command::Range(range) => {
                let at = head.point_of(range)?;
                encoded(Ok(Listing { revision: head.revision, ..self.list(range, at, &mut room) }))
            }
            Command::Rest { range, at } => encoded(head.keeps(at.revision.saturating_sub(1)).map(|()| {
                Listing { at: *at, entries: self.page(range, *at, &mut room), ..Listing::default() }
            })),
            Command::Count { range, at } => encoded(self.count_some(head, range, *at)),
            Command::List { range, at } => encoded(self.list_some(head, range, *at)),
            Command::Changes(from) => {
                let pending = self.pending.iter().find(|it| it.end > *from);
                encoded(self.changes(head, *from, pending.map(|it| it.next.0)))
            }
            _ => Ok(Vec::new()),
        }
    }

    pub(crate) fn list(&self, range: &Range, at: Point, room: &mut usize) -> Listing {
        let entries = self.page(range, at, room);
        let is_whole = !entries.is_cut && (entries.items.len() as u64) < range.limit;
        let count = if is_whole { entries.items.len() } else { self.live_keys(&range.span, at).count() };
        Listing { revision: 0, at, count: count as u64, entries }
    }

    /// The last change of a key, and its entry if it exists.
    pub(crate) fn last(&self, key: &[u8]) -> (Option<Point>, Option<Entry>) {
        let latest = self.keys.get_unstriped(key);
        let now = Point::before(i64::MAX);
        let live = latest.filter(|it| self.was_live(key, *it, now) != Some(false)).map(|it| it.point);
        (latest.map(|it| it.point), self.as_of(live, now))
    }

    pub(crate) fn entries(&self, span: &Span, at: Point) -> impl Iterator<Item = Entry> {
        let is_one = span.end.is_empty();
        let one = is_one.then(|| Some((span.key.clone(), self.keys.get_unstriped(&span.key)?))).flatten();
        let many = (!is_one).then(|| self.keys.range::<[u8]>(span.bounds()));
        one.into_iter()
            .chain(many.into_iter().flatten())
            .filter(move |(key, latest)| self.was_live(key, *latest, at) != Some(false))
            .filter_map(move |(_, latest)| self.as_of(Some(latest.point), at))
    }

    pub(crate) fn live_keys(&self, span: &Span, at: Point) -> impl DoubleEndedIterator<Item = Vec<u8>> {
        self.keys.range::<[u8]>(span.bounds()).filter_map(move |(key, latest)| {
            let look_up = || self.as_of(Some(latest.point), at).is_some();
            self.was_live(&key, latest, at).unwrap_or_else(look_up).then_some(key)
        })
    }

    /// Whether a row of the attached keys holds. Those of a pending deletion stay until their tombstones.
    pub(crate) fn is_attached(&self, lease: i64, key: &[u8]) -> bool {
        self.pending.is_empty() || self.last(key).1.is_some_and(|entry| entry.lease == lease)
    }

    /// `None` if only the changes of the key can show it.
    pub(crate) fn was_live(&self, key: &[u8], Latest { point, is_live }: Latest, at: Point) -> Option<bool> {
        match self.pending.iter().find(|it| is_live && it.covers(key, point, at)) {
            Some(deletion) => deletion.lease.is_none().then_some(false),
            None => (point < at).then_some(is_live),
        }
    }

    /// The changes of a key, from the one at `point` backwards.
    pub(crate) fn chain(&self, mut point: Option<Point>) -> impl Iterator<Item = Change> {
        std::iter::from_fn(move || self.changes.get_unstriped(&point?).inspect(|it| point = it.previous))
    }

    /// The entry of a key at a moment, from its [chain](History::chain).
    pub(crate) fn visible(&self, mut chain: impl Iterator<Item = Change>, at: Point) -> Option<Entry> {
        let entry = chain.find(|it| it.entry.modified < at)?.entry;
        let hides = |it: &Deletion| {
            it.covers(&entry.key, entry.modified, at) && it.lease.is_none_or(|id| id == entry.lease)
        };
        (entry.version > 0 && !self.pending.iter().any(hides)).then_some(entry)
    }

    pub(crate) fn survey(
        &self,
        head: &Head,
        all: &View<Point, Deletion>,
        from: Point,
    ) -> Result<Survey, Refusal> {
        head.keeps(from.revision)?;
        if let Some((_, around)) = all.range(..=from).next_back().filter(|(_, it)| it.end > from) {
            let changes = Changes { from, next: around.end, events: Vec::new() };
            return Ok(Survey { changes, deleted: Some(around.keys) });
        }
        let until = all.range(from..).next().map(|(point, _)| point);
        Ok(Survey { changes: self.changes(head, from, until)?, deleted: None })
    }

    /// The changes from a point on that fit into a reply.
    fn changes(&self, head: &Head, from: Point, until: Option<Point>) -> Result<Changes, Refusal> {
        head.keeps(from.revision)?;
        let (mut last, until) = (from, from.max(until.unwrap_or(Point::before(head.revision + 1))));
        let events = self.changes.range(from..until).map(|(point, Change { entry, previous })| {
            last = point;
            let previous = previous.filter(|_| entry.created != point.revision);
            Event { entry, previous: self.as_of(previous, Point::before(point.revision)) }
        });
        let Page { items: events, is_cut } = Page::of(events, &mut { READ_BYTES });
        Ok(Changes { from, next: if is_cut { last } else { until }, events })
    }

    fn page(&self, range: &Range, at: Point, room: &mut usize) -> Page<Entry> {
        let limit = usize::try_from(range.limit).unwrap_or(usize::MAX);
        Page::of(self.entries(&range.span, at).take(limit).map(|entry| range.shown(entry)), room)
    }

    fn as_of(&self, point: Option<Point>, at: Point) -> Option<Entry> {
        self.visible(self.chain(point), at)
    }
}

impl Head {
    /// A single range takes any negative revision as the current one.
    pub(crate) fn point_of(&self, range: &Range) -> Result<Point, Refusal> {
        if range.revision > 0 { self.after(range.revision) } else { Ok(Point::before(self.revision + 1)) }
    }

    /// The moment after a revision that a client names.
    pub(crate) fn after(&self, revision: i64) -> Result<Point, Refusal> {
        if revision > self.revision {
            Err(Refusal::FutureRevision)
        } else if revision < self.compacted {
            Err(Refusal::Compacted)
        } else {
            Ok(Point::before(revision + 1))
        }
    }
}
