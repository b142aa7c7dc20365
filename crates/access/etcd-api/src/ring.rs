//! The latest events, as a pure value. Of a large deletion it has only the bounds of the keys.

use std::collections::VecDeque;
use std::sync::Arc;

use smr_etcd_store::{Changes, Event, PART_BYTES, Point, Survey};

/// Most bytes of the ring.
const BYTES_MAX: usize = 16 << 20;

/// A batch takes further events until it has so many bytes.
const BATCH_BYTES: usize = 256 << 10;

/// All changes from `first` to before `next`.
#[derive(Default)]
pub(crate) struct Ring {
    first: Point,
    pub(crate) next: Point,
    items: VecDeque<Item>,
    bytes: usize,
}

impl Ring {
    pub(crate) fn at(next: Point) -> Ring {
        Ring { first: next, next, ..Ring::default() }
    }

    /// Takes the changes that follow its last one.
    pub(crate) fn add(&mut self, Batch { events, next, deleted }: Batch) {
        let deletion = deleted.map(|keys| Item::Deletion { from: self.next, next, keys });
        for item in events.into_iter().map(Item::Event).chain(deletion) {
            self.bytes += item.bytes();
            self.items.push_back(item);
        }
        self.next = next;
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.items.pop_front()
        {
            self.bytes -= oldest.bytes();
            self.first = oldest.next();
        }
    }

    /// The changes from `first` on, unless the ring has dropped some of them.
    pub(crate) fn read(&self, first: Point) -> Option<Batch> {
        (first >= self.first).then(|| self.batch(first))
    }

    fn batch(&self, first: Point) -> Batch {
        let (mut batch, mut bytes) = (Batch { events: Vec::new(), next: self.next, deleted: None }, 0);
        for item in self.items.range(self.items.partition_point(|it| it.next() <= first)..) {
            match item {
                Item::Event(event) if bytes < BATCH_BYTES => {
                    bytes += whole_bytes(event);
                    batch.events.push(Arc::clone(event));
                }
                Item::Event(event) => return Batch { next: event.entry.modified, ..batch },
                Item::Deletion { from, .. } if *from > first => return Batch { next: *from, ..batch },
                Item::Deletion { next, keys, .. } => {
                    return Batch { next: *next, deleted: Some(Arc::clone(keys)), ..batch };
                }
            }
        }
        batch
    }
}

/// Consecutive changes.
pub(crate) struct Batch {
    pub(crate) events: Vec<Arc<Event>>,
    /// After the last one. It may lie within a revision.
    pub(crate) next: Point,
    /// If they are those of a large deletion. The batch has no events then.
    pub(crate) deleted: Option<Arc<Keys>>,
}

impl From<Changes> for Batch {
    fn from(Changes { events, next, .. }: Changes) -> Batch {
        Batch { events: events.into_iter().map(Arc::new).collect(), next, deleted: None }
    }
}

impl From<Survey> for Batch {
    fn from(Survey { changes, deleted }: Survey) -> Batch {
        Batch { deleted: deleted.map(|[lowest, highest]| Arc::new(lowest..=highest)), ..changes.into() }
    }
}

/// The lowest and the highest key of a large deletion. That of a lease may spare keys between them.
pub(crate) type Keys = std::ops::RangeInclusive<Vec<u8>>;

enum Item {
    Event(Arc<Event>),
    Deletion { from: Point, next: Point, keys: Arc<Keys> },
}

impl Item {
    fn next(&self) -> Point {
        match self {
            Item::Event(event) => Point { index: event.entry.modified.index + 1, ..event.entry.modified },
            Item::Deletion { next, .. } => *next,
        }
    }

    fn bytes(&self) -> usize {
        let referenced = match self {
            Item::Event(event) => stored_bytes(event),
            Item::Deletion { keys, .. } => size_of::<Keys>() + keys.start().len() + keys.end().len(),
        };
        size_of::<Item>() + referenced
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

    fn at(index: u32) -> Point {
        Point { revision: 5, index }
    }

    fn put(index: u32, bytes: usize) -> Batch {
        let entry = Entry { value: vec![0; bytes], modified: at(index), ..Entry::default() };
        Batch { events: vec![Arc::new(Event { entry, previous: None })], next: at(index + 1), deleted: None }
    }

    /// The number of events, the next index, and whether the batch is a deletion.
    fn read(ring: &Ring, index: u32) -> Option<(usize, u32, bool)> {
        ring.read(at(index)).map(|it| (it.events.len(), it.next.index, it.deleted.is_some()))
    }

    #[test]
    fn a_large_deletion_is_a_batch_of_its_own_until_the_ring_drops_it() {
        let mut ring = Ring::at(at(0));
        ring.add(put(0, 1));
        ring.add(Batch { events: Vec::new(), next: at(9), deleted: Some(Arc::new(vec![1]..=vec![2])) });
        ring.add(put(9, BYTES_MAX / 2));
        let batches = [0, 1, 8, 9].map(|index| read(&ring, index).unwrap());
        assert_eq!(batches, [(1, 1, false), (0, 9, true), (0, 9, true), (1, 10, false)]);
        ring.add(put(10, BYTES_MAX / 2));
        ring.add(put(11, 1));
        assert_eq!([8, 9, 10].map(|index| read(&ring, index)), [None, None, Some((1, 11, false))]);
    }
}
