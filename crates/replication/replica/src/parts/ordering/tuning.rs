//! Probes the peers, and configures the ordering with the result; see [`crate::tuning`].

use smr_consensus::{EngineEvent, LocalReplica, Tuning};
use smr_genesis::parameters::tuning::Tuned;
use smr_genesis::parameters::{settings, tuning};
use smr_wire::{ReplicaId, Timestamp};

use super::Ordering;
use crate::interface::message::PeerMessage;
use crate::parts::context::Context;

/// From this round trip to a quorum on, a share costs little beside the time of a slot, in ms.
const DISTANT_MS: u64 = 10;

impl Ordering {
    /// Ends a period. The ordering gets the values in each one, since a new configuration or other local
    /// settings reset them.
    pub(crate) fn tick_tuning(&mut self, cx: &mut Context) {
        if !probes(cx) {
            return;
        }
        let (group, me) = (cx.local.group.clone(), cx.local.me);
        for peer in group.members().filter(|peer| *peer != me) {
            if let Some(nonce) = self.round_trips.tick(peer, cx.clock, || nonce(&cx.local, peer, cx.clock)) {
                cx.send(peer, PeerMessage::Probe { nonce });
            }
        }
        if !tunes(cx) {
            return;
        }
        let mut config = cx.config.clone();
        self.tuned(cx).iter().for_each(|tuned| settings::set(&mut config, tuned.setting, tuned.value));
        cx.inbox.push_back(EngineEvent::Tune(Tuning {
            patience_ms: config.consensus.patience_ms,
            new_view_ms: config.consensus.new_view_ms,
            slow_turn_ms: config.consensus.slow_turn_ms,
            pipeline_slots: config.consensus.pipeline_slots,
            opens_for_full_batch: cx.system.configurations.current().scheduling.fills_each_slot(),
        }));
    }

    pub(crate) fn on_echo(&mut self, from: ReplicaId, nonce: u64, cx: &Context) {
        self.round_trips.echoed(from, nonce, cx.clock);
    }

    pub(crate) fn tuned(&self, cx: &Context) -> Vec<Tuned> {
        let Some(fixed) = cx.settings.as_ref().filter(|_| tunes(cx)) else { return Vec::new() };
        self.round_trip_ms(cx)
            .map_or_else(Vec::new, |ms| tuning::tune(ms, &cx.genesis.config.consensus, fixed))
    }

    /// Distant replicas sign every block, since each contact has other neighbours.
    pub(crate) fn is_distant(&self, cx: &Context) -> bool {
        self.round_trip_ms(cx).is_some_and(|ms| ms >= DISTANT_MS)
    }

    pub(crate) fn round_trip_ms(&self, cx: &Context) -> Option<u64> {
        let (group, me) = (&cx.local.group, cx.local.me);
        self.round_trips.to_quorum_ms(group.members().filter(|peer| *peer != me), group.quorum())
    }
}

/// A replica must know which settings are fixed by hand.
fn probes(cx: &Context) -> bool {
    cx.settings.is_some()
}

fn tunes(cx: &Context) -> bool {
    tuning::applies_to(&cx.genesis.config.consensus)
}

/// A replica has no random source, but no peer can predict its signature.
fn nonce(local: &LocalReplica, peer: ReplicaId, clock: Timestamp) -> u64 {
    let signature = local.sign(&local.group.statement("SMRCLOUD-PROBE-V1", &(peer, clock)));
    u64::from_le_bytes(std::array::from_fn(|index| signature.0[index]))
}
