//! The room for the state on the replicas' disks. It limits the state as `state_bytes_max` does.
//!
//! ```text
//!   the state nears what a disk can hold --> Room, from that replica into the log
//!     f+1 replicas have at most so much --> the limit, from the next checkpoint on
//! ```
//!
//! A service survives f full disks, as it survives any f faults. So f replicas cannot stop its writes.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::ReplicaId;

/// What a store needs beside its checkpoints: the log, and the new files of the next checkpoint.
const RESERVED_BYTES: u64 = 1 << 30;

/// Each of two chains has the state, its lists, and dead chunks. One with a damaged list is written again.
const COPIES: u64 = 4;

/// A small disk gets at least this share for the state. Its dead chunks may be as many as the live ones.
const SHARE_MIN: u64 = 8;

/// A replica reports its room once that is less than twice the state and this. The size is known only at
/// checkpoints, and the state may grow by about so much before the limit is in force.
const AHEAD_BYTES: u64 = 128 << 20;

/// It reports again after a change by this fraction.
const TOLERANCE: u64 = 16;

/// The bytes of state that a replica has room for, if it has reported that.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Disks(BTreeMap<ReplicaId, u64>);

impl Disks {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `None` withdraws a report.
    pub(crate) fn note(&mut self, author: ReplicaId, room: Option<u64>) {
        self.0.remove(&author);
        self.0.extend(room.map(|bytes| (author, bytes.max(1))));
    }

    /// The limit in a group of so many members, of which `faults` may fail.
    pub(crate) fn limit(&self, members: usize, faults: usize) -> Option<u64> {
        let reports = self.0.iter().filter(|(replica, _)| replica.index() < members);
        let mut rooms = Vec::from_iter(reports.map(|(_, bytes)| *bytes));
        rooms.sort_unstable();
        rooms.get(faults).copied()
    }

    /// The next report of `me`, whose store may have `disk_bytes`. `None` if its last one is good enough.
    pub(crate) fn next_report(&self, me: ReplicaId, disk_bytes: u64, state_bytes: u64) -> Option<Report> {
        let room = (disk_bytes.saturating_sub(RESERVED_BYTES) / COPIES).max(disk_bytes / SHARE_MIN).max(1);
        let near = state_bytes.saturating_mul(2).saturating_add(AHEAD_BYTES);
        match self.0.get(&me) {
            None => (room < near).then_some(Some(room)),
            Some(_) if room / 2 >= near => Some(None),
            Some(last) => (room.abs_diff(*last) > last / TOLERANCE).then_some(Some(room)),
        }
    }
}

/// The room of a replica, or `None` if it has plenty.
pub type Report = Option<u64>;

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_limit_needs_one_correct_member() {
        let mut disks = Disks::default();
        [(0, 0), (2, 70), (3, 50)].into_iter().for_each(|(at, room)| disks.note(ReplicaId(at), Some(room)));
        assert_eq!(
            [(4, 0), (4, 1), (3, 1), (3, 2)].map(|(n, f)| disks.limit(n, f)),
            [Some(1), Some(50), Some(70), None]
        );
        disks.note(ReplicaId(0), None);
        assert_eq!(disks.limit(3, 1), None);
    }

    #[test]
    fn a_replica_reports_only_when_its_disk_is_near_and_then_after_large_changes() {
        let (mut disks, me) = (Disks::default(), ReplicaId(1));
        assert_eq!(disks.next_report(me, 2 * GIB, 0), None);
        assert_eq!(disks.next_report(me, 41 * GIB, 4 * GIB), None);
        assert_eq!(disks.next_report(me, GIB / 2, 0), Some(Some(GIB / 16)));
        assert_eq!(disks.next_report(me, 41 * GIB, 5 * GIB), Some(Some(10 * GIB)));
        disks.note(me, Some(10 * GIB));
        let after = [40, 37, 45, 90].map(|disk| disks.next_report(me, disk * GIB, 5 * GIB));
        assert_eq!(after, [None, Some(Some(9 * GIB)), Some(Some(11 * GIB)), Some(None)]);
    }
}
