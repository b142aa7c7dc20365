//! Limits the checkpoints that replicas ask for to repair their state. Such a request has no evidence, and
//! each checkpoint delays all clients.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::{ReplicaId, Timestamp};

/// The first pause between two requests of a replica, and the longest, in ms.
const PAUSE_MS_MIN: u64 = 2000;
const PAUSE_MS_MAX: u64 = 64_000;

/// The agreed time of each replica's last request, and the pause after it.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Repairs(BTreeMap<ReplicaId, (Timestamp, u64)>);

impl Repairs {
    /// The agreed time may have been set back.
    pub(super) fn allows(&self, replica: ReplicaId, now: Timestamp) -> bool {
        self.0.get(&replica).is_none_or(|(last, pause_ms)| now.0.abs_diff(last.0) >= *pause_ms)
    }

    pub(super) fn count(&mut self, replica: ReplicaId, now: Timestamp) {
        self.0.retain(|_, (last, _)| now.0.abs_diff(last.0) < 4 * PAUSE_MS_MAX);
        let (last, pause_ms) = self.0.entry(replica).or_default();
        (*last, *pause_ms) = (now, (2 * *pause_ms).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_keeps_asking_gets_a_checkpoint_a_minute_and_delays_no_other() {
        let (mut repairs, mut granted) = (Repairs::default(), Vec::new());
        for now in (0..200).map(|second| Timestamp(second * 1000)) {
            assert!(repairs.allows(ReplicaId(1), now));
            if repairs.allows(ReplicaId(0), now) {
                repairs.count(ReplicaId(0), now);
                granted.push(now.0 / 1000);
            }
        }
        assert_eq!(granted, [0, 2, 6, 14, 30, 62, 126, 190]);
    }
}
