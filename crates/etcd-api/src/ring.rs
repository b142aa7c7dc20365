//! The latest events, as a pure value. A revision may be larger than the ring, and passes through it in
//! pages. The bounds of the keys of each such page stay longer, so watchers of other keys need not read it.

use std::collections::VecDeque;
use std::sync::Arc;

use smr_etcd_store::{Changes, Event, PART_BYTES, Point};

/// Most bytes of events.
const EVENTS_BYTES_MAX: usize = 16 << 20;

/// Most bytes of outlines.
const OUTLINES_BYTES_MAX: usize = 4 << 20;

/// A batch takes further events until it has so many bytes.
const BATCH_BYTES: usize = 256 << 10;

/// All events from `first` to before `next`.
#[derive(Default)]
pub(crate) struct Ring {
    first: Point,
    pub(crate) next: Point,
    events: VecDeque<Arc<Event>>,
    events_bytes: usize,
    outlines: VecDeque<Outline>,
    outlines_bytes: usize,
}

impl Ring {
    pub(crate) fn at(next: Point) -> Ring {
        Ring { first: next, next, ..Ring::default() }
    }

    /// Takes the changes that follow its last one.
    pub(crate) fn add(&mut self, changes: Changes) {
        if let Some(outline) = Outline::of(&changes) {
            self.outlines_bytes += outline.bytes();
            self.outlines.push_back(outline);
        }
        self.events_bytes += changes.events.iter().map(stored_bytes).sum::<usize>();
        self.events.extend(changes.events.into_iter().map(Arc::new));
        self.next = changes.next;
        self.trim();
    }

    /// The events from `first` on, without a page whose keys the reader does not want. `Err` has the point
    /// from which to read the history. That is the start of a page if possible, so that readers share it.
    pub(crate) fn read(&self, first: Point, wants: impl Fn(&Keys) -> bool) -> Result<Batch, Point> {
        let outline = self.outlines.get(self.outlines.partition_point(|it| it.next <= first));
        match outline.filter(|it| it.from <= first) {
            Some(page) if !wants(&page.keys) => Ok(Batch { events: Vec::new(), next: page.next }),
            _ if first >= self.first => Ok(self.batch(first)),
            // An earlier revision may be compacted.
            Some(page) if page.from.revision == first.revision => Err(page.from),
            _ => Err(first),
        }
    }

    fn batch(&self, first: Point) -> Batch {
        let (mut events, mut bytes) = (Vec::new(), 0);
        for event in self.events.range(self.events.partition_point(|it| it.entry.modified < first)..) {
            if bytes >= BATCH_BYTES {
                return Batch { events, next: event.entry.modified };
            }
            bytes += whole_bytes(event);
            events.push(Arc::clone(event));
        }
        Batch { events, next: self.next }
    }

    fn trim(&mut self) {
        while self.events_bytes > EVENTS_BYTES_MAX
            && let Some(oldest) = self.events.pop_front()
        {
            self.events_bytes -= stored_bytes(&oldest);
            self.first = self.events.front().map_or(self.next, |event| event.entry.modified);
        }
        while self.outlines_bytes > OUTLINES_BYTES_MAX
            && let Some(oldest) = self.outlines.pop_front()
        {
            self.outlines_bytes -= oldest.bytes();
        }
    }
}

/// Consecutive events.
pub(crate) struct Batch {
    pub(crate) events: Vec<Arc<Event>>,
    /// After the last one. It may lie within a revision.
    pub(crate) next: Point,
}

/// The lowest and the highest key of a page.
pub(crate) type Keys = std::ops::RangeInclusive<Vec<u8>>;

/// A page that begins or ends within a revision, without its events.
struct Outline {
    from: Point,
    next: Point,
    keys: Keys,
}

impl Outline {
    fn of(&Changes { from, next, ref events }: &Changes) -> Option<Outline> {
        let keys = (from.index > 0 || next.index > 0).then(|| events.iter().map(|it| &it.entry.key))?;
        Some(Outline { from, next, keys: keys.clone().min()?.clone()..=keys.max()?.clone() })
    }

    fn bytes(&self) -> usize {
        size_of::<Outline>() + self.keys.start().len() + self.keys.end().len()
    }
}

pub(crate) fn revision(event: &Event) -> i64 {
    event.entry.modified.revision
}

/// With its large values, at most.
pub(crate) fn whole_bytes(event: &Event) -> usize {
    let parts = usize::from(event.entry.parts) + event.previous.as_ref().map_or(0, |it| it.parts.into());
    stored_bytes(event) + parts * PART_BYTES
}

fn stored_bytes(event: &Event) -> usize {
    size_of::<Event>() + smr_wire::encoded_len(event)
}

#[cfg(test)]
mod tests {
    use smr_etcd_store::Entry;

    use super::*;

    #[test]
    fn only_a_reader_of_its_keys_needs_a_page_that_the_ring_has_dropped() {
        let at = |index| Point { revision: 5, index };
        let event = |index| {
            let (key, value) = ("k".into(), vec![0; 1 << 20]);
            Event { entry: Entry { key, value, modified: at(index), ..Entry::default() }, previous: None }
        };
        let mut ring = Ring::at(at(0));
        for n in (0..20).step_by(2) {
            ring.add(Changes { from: at(n), next: at(n + 2), events: vec![event(n), event(n + 1)] });
        }
        let read = |index, key: &[u8]| {
            ring.read(at(index), |keys| keys.contains(&key.to_vec())).map(|it| (it.events.len(), it.next))
        };
        assert_eq!(read(3, b"other"), Ok((0, at(4))));
        assert_eq!(read(3, b"k"), Err(at(2)));
        assert_eq!(read(18, b"k"), Ok((1, at(19))));
    }
}
