//! The confirmed slots that wait for their upload.

use std::collections::VecDeque;

use smr_node::store::tail::Query;
use smr_replica::ended::EndedSlot;
use smr_wire::Slot;

use super::confirmation::Reading;

/// In [`EndedSlot::memory_bytes`]. A full backlog takes no slots, so the tails fill, and then a gap begins.
const BYTES_MAX: usize = 64 << 20;

const PIECE_BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Backlog {
    /// They stay during their upload, which may fail.
    slots: VecDeque<EndedSlot>,
    bytes: usize,
    /// The last slot that was taken or skipped.
    pub(super) taken: Slot,
    /// The last slot that this archiver does not upload.
    pub(super) skipped: Slot,
}

impl Backlog {
    pub(super) fn query(&self) -> Query {
        let stored = self.slots.front().map_or(self.taken, |first| Slot(first.slot.0 - 1));
        Query { stored, after: self.taken, with_slots: self.bytes < BYTES_MAX }
    }

    pub(super) fn take(&mut self, reading: Reading) {
        match reading {
            Reading::Slots(slots) => slots.into_iter().for_each(|ended| self.push(ended)),
            Reading::Skip(last) if last > self.taken => (self.taken, self.skipped) = (last, last),
            Reading::Skip(_) | Reading::Nothing => {}
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    pub(super) fn fills_piece(&self) -> bool {
        self.bytes >= PIECE_BYTES_MAX
    }

    /// The first consecutive slots.
    pub(super) fn piece(&self) -> Vec<EndedSlot> {
        let (mut piece, mut bytes) = (Vec::<EndedSlot>::new(), 0);
        for ended in &self.slots {
            bytes += ended.memory_bytes();
            if piece.last().is_some_and(|last| last.slot.next() != ended.slot || bytes > PIECE_BYTES_MAX) {
                break;
            }
            piece.push(ended.clone());
        }
        piece
    }

    pub(super) fn drop_up_to(&mut self, last: Slot) {
        let stored = self.slots.partition_point(|ended| ended.slot <= last);
        self.bytes -= self.slots.drain(..stored).map(|ended| ended.memory_bytes()).sum::<usize>();
    }

    fn push(&mut self, ended: EndedSlot) {
        assert!(ended.slot == self.taken.next(), "slot {} taken after {}", ended.slot, self.taken);
        (self.taken, self.bytes) = (ended.slot, self.bytes + ended.memory_bytes());
        self.slots.push_back(ended);
    }
}
