//! Reads of the keys as they were at any point that is kept.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_app_core::state::View;

use crate::command::{Command, Range, Span};
use crate::reply::{Changes, Entry, Event, Listing, Page, Point, Refusal};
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

pub(crate) struct History {
    pub(crate) keys: View<Vec<u8>, Latest>,
    pub(crate) changes: View<Point, Change>,
}

impl History {
    /// Answers a range, its rest, or a request for changes or for the revision.
    pub(crate) fn answer(&self, head: &Head, command: &Command) -> Encoded {
        let mut room = READ_BYTES;
        match command {
            Command::Range(range) => {
                // A single range takes any negative revision as the current one.
                let now = Point::before(head.revision + 1);
                let at = if range.revision > 0 { head.after(range.revision)? } else { now };
                encoded(Ok(Listing { revision: head.revision, ..self.list(range, at, &mut room) }))
            }
            Command::Rest { range, at } => encoded(head.keeps(at.revision.saturating_sub(1)).map(|()| {
                Listing { at: *at, entries: self.page(range, *at, &mut room), ..Listing::default() }
            })),
            Command::Changes(from) => {
                encoded(head.keeps(from.revision).map(|()| self.changes(*from, head.revision, room)))
            }
            _ => Ok(Vec::new()),
        }
    }

    pub(crate) fn list(&self, range: &Range, at: Point, room: &mut usize) -> Listing {
        let entries = self.page(range, at, room);
        let is_whole = !entries.is_cut && (entries.items.len() as u64) < range.limit;
        let count = if is_whole { entries.items.len() } else { self.count(&range.span, at) };
        Listing { revision: 0, at, count: count as u64, entries }
    }

    /// The last change of a key, and its entry if it exists.
    pub(crate) fn last(&self, key: &[u8]) -> (Option<Point>, Option<Entry>) {
        let latest = self.keys.get_unstriped(key);
        let change = latest.filter(|it| it.is_live).and_then(|it| self.changes.get_unstriped(&it.point));
        (latest.map(|it| it.point), change.map(|it| it.entry))
    }

    pub(crate) fn entries(&self, span: &Span, at: Point) -> impl Iterator<Item = Entry> {
        self.keys
            .range::<[u8]>(span.bounds())
            .filter_map(move |(_, latest)| self.as_of(Some(latest.point), at))
    }

    /// The changes from a point on that fit into `room`. `revision` is the last one of the store.
    fn changes(&self, from: Point, revision: i64, mut room: usize) -> Changes {
        let mut last = from;
        let events = self.changes.range(from..).map(|(point, Change { entry, previous })| {
            last = point;
            let previous = previous.filter(|_| entry.created != point.revision);
            Event { entry, previous: self.as_of(previous, Point::before(point.revision)) }
        });
        let Page { items: events, is_cut } = Page::of(events, &mut room);
        Changes { from, next: if is_cut { last } else { from.max(Point::before(revision + 1)) }, events }
    }

    fn page(&self, range: &Range, at: Point, room: &mut usize) -> Page<Entry> {
        let shown =
            |entry| if range.has_values { entry } else { Entry { value: Vec::new(), parts: 0, ..entry } };
        let limit = usize::try_from(range.limit).unwrap_or(usize::MAX);
        Page::of(self.entries(&range.span, at).take(limit).map(shown), room)
    }

    fn count(&self, span: &Span, at: Point) -> usize {
        let was_live = |Latest { point, is_live }| {
            if point < at { is_live } else { self.as_of(Some(point), at).is_some() }
        };
        self.keys.range::<[u8]>(span.bounds()).filter(|(_, latest)| was_live(*latest)).count()
    }

    /// Follows the changes of a key back to the last one before `at`.
    fn as_of(&self, mut point: Option<Point>, at: Point) -> Option<Entry> {
        loop {
            let Change { entry, previous } = self.changes.get_unstriped(&point?)?;
            if entry.modified < at {
                return Some(entry).filter(|entry| entry.version > 0);
            }
            point = previous;
        }
    }
}

impl Head {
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
