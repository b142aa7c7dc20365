//! Ranges in parts of bounded work. A replica answers these in its event loop, without a slot.

use crate::READ_BYTES;
use crate::command::Range;
use crate::head::Head;
use crate::history::History;
use crate::reply::{Listing, Point, Refusal, Scanned};

/// Most work of a part. Each key that it passes counts as one, and so does each KiB that it reads.
const WORK_MAX: usize = 1 << 15;

/// The work of finding a change.
const LOOKUP_WORK: usize = 12;

impl Head {
    /// A stale read can bring a point from another replica, which this one has not reached.
    fn has_state(&self, at: Point) -> Result<(), Refusal> {
        if at > Point::before(self.revision + 1) {
            return Err(Refusal::FutureRevision);
        }
        self.keeps(at.revision.saturating_sub(1))
    }
}

impl History {
    pub(crate) fn count_some(
        &self,
        head: &Head,
        range: &Range,
        at: Option<Point>,
    ) -> Result<Option<Scanned>, Refusal> {
        let at = at.map_or_else(|| head.point_of(range), Ok)?;
        head.has_state(at).map(|()| self.scan(range, at, true))
    }

    pub(crate) fn list_some(
        &self,
        head: &Head,
        range: &Range,
        at: Point,
    ) -> Result<Option<Scanned>, Refusal> {
        head.has_state(at).map(|()| self.scan(range, at, false))
    }

    /// With `counts`, it continues beyond the last entry that it lists.
    fn scan(&self, range: &Range, at: Point, counts: bool) -> Option<Scanned> {
        let (mut listing, mut bytes, mut work) = (Listing { at, ..Listing::default() }, 0, 0);
        for (key, latest) in self.keys.range::<[u8]>(range.span.bounds()) {
            let (page, is_first) = (&mut listing.entries, work == 0);
            let lists = !page.is_cut && (page.items.len() as u64) < range.limit;
            if !lists && !counts {
                break;
            }
            work += 1 + (key.len() >> 10) + self.pending.len() / 8;
            let known = self.was_live(&key, latest, at);
            let needed = known.is_none_or(|is_live| is_live && lists).then_some(latest.point);
            let chain = self.chain(needed).take_while(|change| {
                work += LOOKUP_WORK + ((key.len() + change.entry.value.len()) >> 10);
                work <= WORK_MAX
            });
            let entry = self.visible(chain, at).map(|entry| range.shown(entry));
            bytes += entry.as_ref().map_or(0, smr_wire::encoded_len);
            page.is_cut |= lists && (work > WORK_MAX || bytes > READ_BYTES);
            if work > WORK_MAX || (page.is_cut && !counts) {
                return (!is_first).then_some(Scanned { listing, next: Some(key) });
            }
            listing.count += u64::from(known.unwrap_or(entry.is_some()));
            page.items.extend(entry.filter(|_| lists && !page.is_cut));
        }
        Some(Scanned { listing, next: None })
    }
}
