//! A checkpoint on demand, for a backup that has to contain every acknowledged command.
//!
//! ```text
//!   TakeCheckpoint --> a fill marker of this replica, ordered in slot m: every command that was acknowledged
//!                      before lies below m
//!                  --> the administrator's order for a checkpoint is ordered, or further markers open slots,
//!                      until a snapshot after m or a later slot is begun
//! ```
//!
//! The service continues meanwhile.

use std::sync::Arc;

use smr_consensus::batch::SystemEntry;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_wire::{Slot, Timestamp};

use super::Replica;
use super::program_end::MARKERS;
use crate::state::snapshot::Snapshot;
use crate::state::system::{SYSTEM_COMMAND_BYTES_MAX, SystemCommand};

/// Number of periods of `repeat_ms` for which an order to take a checkpoint is in force, 60 s by default.
/// Without a limit, a checkpoint that cannot be taken would fill the log with markers.
const PERIODS: u64 = 200;

/// More markers than a replica can offer in a millisecond.
const MARKERS_PER_MS: u64 = 1000;

/// The last order to take a checkpoint.
#[derive(Clone, Debug, Default)]
pub(super) struct CheckpointOnDemand {
    /// The number of the first marker that this replica offered for the order.
    first: Slot,
    /// The slot of that marker, or of a later one.
    marked: Option<Slot>,
    periods_left: u64,
}

impl CheckpointOnDemand {
    /// Whether further slots are needed, if the last snapshot was begun after the slot `cut`.
    pub(super) fn needs_slots(&self, cut: Slot) -> bool {
        self.periods_left > 0 && self.marked.is_none_or(|marked| cut < marked)
    }

    /// Whether no further marker is needed to know what the checkpoint has to cover.
    pub(super) fn is_marked(&self) -> bool {
        self.periods_left == 0 || self.marked.is_some()
    }

    pub(super) fn period_passed(&mut self) {
        self.periods_left = self.periods_left.saturating_sub(1);
    }
}

impl Replica {
    /// A checkpoint after this slot or a later one covers every command that was acknowledged before the last
    /// order to take a checkpoint. `None` until that is known.
    pub fn marked(&self) -> Option<Slot> {
        self.on_demand.marked
    }

    /// The certified snapshot after `slot`, or the newest one if that is not stored.
    pub fn certified(&self, slot: Slot) -> Option<(CheckpointCertificate, Arc<Snapshot>)> {
        self.checkpoints.offer(Slot(0), Some(slot))
    }

    pub(super) fn on_checkpoint_asked(&mut self, clock: Timestamp) {
        // Later markers have higher numbers than all that this replica has offered so far. After a restart it
        // may not know these yet, and meet them only while it catches up. So the numbers follow the clock.
        let by_clock = Slot(clock.0.saturating_mul(MARKERS_PER_MS));
        let last = self.finishing.marker.max(self.system.slot).max(by_clock);
        self.finishing.marker = last;
        self.on_demand = CheckpointOnDemand { first: last.next(), marked: None, periods_left: PERIODS };
        self.open_slots(MARKERS);
    }

    /// Notes the marker of this replica in `slot`, if it was offered after the order.
    pub(super) fn note_marker(&mut self, slot: Slot, SystemEntry { author, payload, .. }: &SystemEntry) {
        if *author == self.local.me
            && self.on_demand.periods_left > 0
            && self.on_demand.marked.is_none()
            && let Ok(SystemCommand::Fill { end }) = smr_wire::decode(payload, SYSTEM_COMMAND_BYTES_MAX)
            && end >= self.on_demand.first
        {
            self.on_demand.marked = Some(slot);
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::{Batch, Entry, EntryBody, ProtocolName};
    use smr_crypto::Verifier;
    use smr_wire::ReplicaId;

    use super::*;
    use crate::common::{genesis, key, secrets};

    #[test]
    fn only_a_marker_that_was_offered_after_the_order_shows_what_the_checkpoint_must_cover() {
        let mut replica = replica();
        replica.finishing.marker = Slot(5);
        replica.on_checkpoint_asked(Timestamp(0));
        assert_eq!(decide(&mut replica, 1, 5), None, "offered before");
        assert_eq!(decide(&mut replica, 2, 6), Some(Slot(2)));
        assert_eq!(decide(&mut replica, 3, 7), Some(Slot(2)));
        assert!(replica.on_demand.needs_slots(Slot(1)) && !replica.on_demand.needs_slots(Slot(2)));
    }

    #[test]
    fn a_replica_that_catches_up_after_a_restart_does_not_take_an_earlier_marker_for_a_new_one() {
        let mut before = replica();
        before.on_checkpoint_asked(Timestamp(1));
        let earlier = before.finishing.marker.0;
        let mut restarted = replica();
        restarted.on_checkpoint_asked(Timestamp(2));
        assert_eq!(decide(&mut restarted, 1, earlier), None);
        let offered = restarted.finishing.marker.0;
        assert_eq!(decide(&mut restarted, 2, offered), Some(Slot(2)));
    }

    fn replica() -> Replica {
        let genesis = Arc::new(genesis(ProtocolName::Paxos, 1));
        let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
        Replica::new(genesis, ReplicaId(1), secrets(1), incarnation, verifier)
    }

    /// Decides the replica's marker with this number, and returns what is marked then.
    fn decide(replica: &mut Replica, slot: u64, number: u64) -> Option<Slot> {
        let marker = smr_wire::encode(&SystemCommand::Fill { end: Slot(number) });
        let marker = Entry::new(EntryBody::System(SystemEntry::sign(&replica.local, marker)));
        replica.decided.push_back((Slot(slot), Batch::new(Timestamp(slot), vec![marker])));
        replica.admit_decided();
        replica.marked()
    }
}
