//! Probes the peers, and configures the ordering with the result; see [`crate::tuning`].

use smr_consensus::{EngineEvent, LocalReplica, Tuning};
use smr_wire::{ReplicaId, Timestamp};

use super::Replica;
use crate::interface::message::PeerMessage;
use crate::parameters::settings;
use crate::parameters::tuning::{self, Tuned};

/// From this round trip to a quorum on, a share costs little beside the time of a slot, in ms.
const DISTANT_MS: u64 = 10;

impl Replica {
    /// Ends a period. The ordering gets the values in each one, since a new configuration or other local
    /// settings reset them.
    pub(super) fn tick_tuning(&mut self) {
        if !self.probes() {
            return;
        }
        let (group, me) = (self.local.group.clone(), self.local.me);
        for peer in group.members().filter(|peer| *peer != me) {
            if let Some(nonce) =
                self.round_trips.tick(peer, self.clock, || nonce(&self.local, peer, self.clock))
            {
                self.send(peer, PeerMessage::Probe { nonce });
            }
        }
        if !self.tunes() {
            return;
        }
        let mut config = self.config.clone();
        self.tuned().iter().for_each(|tuned| settings::set(&mut config, tuned.setting, tuned.value));
        self.inbox.push_back(EngineEvent::Tune(Tuning {
            patience_ms: config.consensus.patience_ms,
            new_view_ms: config.consensus.new_view_ms,
            slow_turn_ms: config.consensus.slow_turn_ms,
            pipeline_slots: config.consensus.pipeline_slots,
            opens_for_full_batch: self.system.configurations.current().scheduling.fills_each_slot(),
        }));
    }

    pub(super) fn on_echo(&mut self, from: ReplicaId, nonce: u64) {
        self.round_trips.echoed(from, nonce, self.clock);
    }

    pub(super) fn tuned(&self) -> Vec<Tuned> {
        let Some(fixed) = self.settings.as_ref().filter(|_| self.tunes()) else { return Vec::new() };
        self.round_trip_ms()
            .map_or_else(Vec::new, |ms| tuning::tune(ms, &self.genesis.config.consensus, fixed))
    }

    /// Distant replicas sign every block, since each contact has other neighbours.
    pub(super) fn is_distant(&self) -> bool {
        self.round_trip_ms().is_some_and(|ms| ms >= DISTANT_MS)
    }

    pub(super) fn round_trip_ms(&self) -> Option<u64> {
        let (group, me) = (&self.local.group, self.local.me);
        self.round_trips.to_quorum_ms(group.members().filter(|peer| *peer != me), group.quorum())
    }

    /// A replica must know which settings are fixed by hand.
    fn probes(&self) -> bool {
        self.settings.is_some()
    }

    fn tunes(&self) -> bool {
        tuning::applies_to(&self.genesis.config.consensus)
    }
}

/// A replica has no random source, but no peer can predict its signature.
fn nonce(local: &LocalReplica, peer: ReplicaId, clock: Timestamp) -> u64 {
    let signature = local.sign(&local.group.statement("SMRCLOUD-PROBE-V1", &(peer, clock)));
    u64::from_le_bytes(std::array::from_fn(|index| signature.0[index]))
}
