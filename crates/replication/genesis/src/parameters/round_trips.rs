//! Measures the round trip to the quickest quorum of replicas.
//!
//! ```text
//!   Probe --> peer --> Echo: one sample --> the quickest of a peer's last samples --> the quickest quorum
//! ```
//!
//! The correct replicas are a quorum by themselves. So f replicas that delay their echoes, the primary among
//! them, cannot raise the result above the round trip to a correct replica. The time of a slot has no such
//! bound, because the primary decides when it proposes.

use std::collections::{BTreeMap, VecDeque};

use smr_wire::{ReplicaId, Timestamp};

/// Periods of `repeat_ms` between two probes of a peer. A probe without an echo in this time is lost.
const PROBE_PERIODS: u32 = 16;

/// Probes of a peer whose results are remembered.
const SAMPLES_MAX: usize = 5;

/// A peer counts once it has answered this many of them. A single echo may be late because the peer was
/// starting or busy.
const ECHOES_MIN: usize = 3;

#[derive(Clone, Debug, Default)]
pub struct RoundTrips {
    peers: BTreeMap<ReplicaId, Peer>,
}

impl RoundTrips {
    /// Ends a period for `peer`. Returns the `nonce` if a probe is due. A peer that could guess it could
    /// answer ahead of time, and seem near.
    pub fn tick(&mut self, peer: ReplicaId, clock: Timestamp, nonce: impl FnOnce() -> u64) -> Option<u64> {
        let peer = self.peers.entry(peer).or_default();
        peer.periods_left = peer.periods_left.saturating_sub(1);
        if peer.periods_left > 0 {
            return None;
        }
        let nonce = nonce();
        if peer.probed.replace((nonce, clock)).is_some() {
            peer.add(None);
        }
        peer.periods_left = PROBE_PERIODS;
        Some(nonce)
    }

    /// Takes the echo of the probe with `nonce`. Ignores it unless that probe is outstanding.
    pub fn echoed(&mut self, peer: ReplicaId, nonce: u64, clock: Timestamp) {
        let Some(peer) = self.peers.get_mut(&peer) else { return };
        let Some((_, sent)) = peer.probed.take_if(|(outstanding, _)| *outstanding == nonce) else { return };
        peer.add(Some(clock.since(sent)));
        if peer.round_trip_ms().is_none() {
            peer.periods_left = 0;
        }
    }

    pub fn to_peer_ms(&self, peer: ReplicaId) -> Option<u64> {
        self.peers.get(&peer)?.round_trip_ms()
    }

    /// The time in which enough of `peers` answer to make a `quorum` with this replica, if it is known.
    pub fn to_quorum_ms(&self, peers: impl Iterator<Item = ReplicaId>, quorum: usize) -> Option<u64> {
        let mut times: Vec<u64> = peers.filter_map(|peer| self.to_peer_ms(peer)).collect();
        times.sort_unstable();
        times.get(quorum.checked_sub(2)?).copied()
    }
}

#[derive(Clone, Debug, Default)]
struct Peer {
    /// The nonce and the time of the outstanding probe.
    probed: Option<(u64, Timestamp)>,
    /// Periods until the next probe.
    periods_left: u32,
    /// The round trips of the last probes, oldest first. `None` stands for a lost probe.
    samples_ms: VecDeque<Option<u64>>,
}

impl Peer {
    fn add(&mut self, sample_ms: Option<u64>) {
        if self.samples_ms.len() == SAMPLES_MAX {
            self.samples_ms.pop_front();
        }
        self.samples_ms.push_back(sample_ms);
    }

    fn round_trip_ms(&self) -> Option<u64> {
        let echoes = self.samples_ms.iter().flatten().copied();
        echoes.clone().min().filter(|_| echoes.count() >= ECHOES_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `periods` in which three peers answer after these times. Returns the result for a quorum of 3.
    fn measure(trips: &mut RoundTrips, periods: u32, after_ms: [Option<u64>; 3]) -> Option<u64> {
        let peers = || (1..=3).map(ReplicaId);
        for clock in (0..periods).map(|period| Timestamp(300 * u64::from(period))) {
            for (peer, after_ms) in peers().zip(after_ms) {
                if let Some(nonce) = trips.tick(peer, clock, || !clock.0)
                    && let Some(after_ms) = after_ms
                {
                    trips.echoed(peer, nonce, clock.plus_ms(after_ms));
                }
            }
        }
        trips.to_quorum_ms(peers(), 3)
    }

    #[test]
    fn a_faulty_peer_moves_the_result_only_between_the_round_trips_of_correct_ones() {
        for (faulty_ms, result_ms) in [(Some(0), 80), (Some(100), 100), (Some(4000), 120), (None, 120)] {
            let result = measure(&mut RoundTrips::default(), 100, [faulty_ms, Some(80), Some(120)]);
            assert_eq!(result, Some(result_ms), "{faulty_ms:?}");
        }
    }

    #[test]
    fn the_result_follows_a_lasting_change_and_ignores_a_short_one() {
        let trips = &mut RoundTrips::default();
        assert_eq!(measure(trips, 2, [Some(900); 3]), None, "the peers are starting");
        assert_eq!(measure(trips, 1, [Some(1); 3]), Some(1));
        assert_eq!(measure(trips, 4 * PROBE_PERIODS, [Some(200); 3]), Some(1));
        assert_eq!(measure(trips, PROBE_PERIODS, [Some(200); 3]), Some(200));
        assert_eq!(measure(trips, 4 * PROBE_PERIODS, [Some(200), None, None]), None, "no quorum answers");
    }

    #[test]
    fn only_the_echo_of_the_outstanding_probe_counts() {
        let (mut trips, peer) = (RoundTrips::default(), ReplicaId(1));
        assert_eq!(trips.tick(peer, Timestamp(5000), || 77), Some(77));
        for nonce in [1, 2, 5000, 77, 77, 77] {
            trips.echoed(peer, nonce, Timestamp(5010));
        }
        assert_eq!(trips.to_quorum_ms([peer].into_iter(), 2), None);
    }
}
