//! Detects silent replicas. A correct replica sends its status once in each status period. So the receiver
//! counts silence in its own periods, whatever the distance.

use std::collections::BTreeMap;

use smr_wire::ReplicaId;

use crate::view_change_votes::Backoff;

/// A replica is silent after more than this many periods without a message.
const SILENT_PERIODS: u64 = 5;

#[derive(Clone, Debug, Default)]
pub struct Presence {
    periods: u64,
    last_heard: BTreeMap<ReplicaId, u64>,
}

impl Presence {
    /// Notes a message of `replica`. Returns whether it is the first one.
    pub fn heard(&mut self, replica: ReplicaId) -> bool {
        self.last_heard.insert(replica, self.periods).is_none()
    }

    pub fn period_passed(&mut self) {
        self.periods += 1;
    }

    pub fn is_silent(&self, replica: ReplicaId) -> bool {
        self.periods_without(replica) > SILENT_PERIODS
    }

    /// Whether `replica` is silent for so long that its view is left. Failed views make this time longer,
    /// like every timeout. Otherwise a faulty replica, which always votes for another view, could end each
    /// view in which messages are late.
    pub fn is_lost(&self, replica: ReplicaId, backoff: &Backoff) -> bool {
        self.periods_without(replica) > backoff.scale(SILENT_PERIODS)
    }

    fn periods_without(&self, replica: ReplicaId) -> u64 {
        self.periods - self.last_heard.get(&replica).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_silent_after_some_periods_without_a_message_and_present_with_the_next() {
        let (mut presence, mut backoff, replica) = (Presence::default(), Backoff::default(), ReplicaId(1));
        let silent_after = |presence: &mut Presence, backoff: &Backoff| {
            (1..20).find(|_| {
                presence.period_passed();
                presence.is_lost(replica, backoff)
            })
        };
        assert_eq!(
            silent_after(&mut presence, &backoff),
            Some(SILENT_PERIODS + 1),
            "one that was never heard"
        );
        presence.heard(replica);
        assert!(!presence.is_silent(replica));
        assert_eq!(silent_after(&mut presence, &backoff), Some(SILENT_PERIODS + 1));
        presence.heard(replica);
        backoff.failed();
        assert_eq!(
            silent_after(&mut presence, &backoff),
            Some(2 * SILENT_PERIODS + 1),
            "after a failed view"
        );
    }
}
