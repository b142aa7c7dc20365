//! This replica's part in an [adoption](crate::adoption).
//!
//! ```text
//!   source: votes --> others: endorse that vote, to the source alone --> source: certifies, and stores
//!     --> others: learn the certificate, and fetch the state if theirs differs
//! ```
//!
//! Only the source has n-f votes, and it shows the certificate once that is on its disk. So a slot has one,
//! even if the source restarts and votes for another state.

use std::collections::BTreeMap;

use smr_exec::host::HostState;
use smr_state::PageReader;
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot};

use super::Replica;
use crate::interface::message::PeerMessage;
use crate::interface::vitals::HASHED_BYTES_PER_MS;
use crate::orders::Order;
use crate::state::system::SystemCommand;

/// How long a replica waits for missing votes or for the source before it offers its own state, in ms.
const WAIT_MS: u64 = 3000;

#[derive(Clone, Debug, Default)]
pub(super) struct Adopting {
    /// The checkpoints with a source, from the stable one on.
    sources: BTreeMap<Slot, ReplicaId>,
    /// The slots of the last adoption and of the stable checkpoint, and the time waited since they changed.
    waited: ((Slot, Slot), u64),
    /// Unknown until it matters, because the answer costs a read of a snapshot.
    has_own_snapshot: Option<bool>,
}

impl Adopting {
    pub(super) fn note_checkpoint(&mut self, slot: Slot, source: Option<ReplicaId>) {
        self.sources.extend(source.map(|source| (slot, source)));
    }

    pub(super) fn has_source(&self, slot: Slot) -> bool {
        self.sources.contains_key(&slot)
    }
}

impl Replica {
    /// Whether this replica votes for its own state after `slot`. A source that has lost its disk may have
    /// certified another one.
    pub(super) fn votes_for_own(&self, slot: Slot) -> bool {
        let remembers = self.local.votes || !self.local.group.is_bound_by_disk();
        self.adopting.sources.get(&slot).is_none_or(|source| *source == self.local.me && remembers)
    }

    /// The replica whose vote alone convinces an outvoted one. That admits no slot behind a checkpoint, so an
    /// order counts for it before the log delivers it.
    pub(super) fn trusted_source(&self) -> Option<ReplicaId> {
        self.ordered_source().or(self.system.adoption.source())
    }

    /// The source in an order that this replica has not admitted yet.
    pub(super) fn ordered_source(&self) -> Option<ReplicaId> {
        self.orders.iter().find_map(|pending| match &pending.order {
            Order::Adopt(order) => Some(order.source),
            _ => None,
        })
    }

    /// Whether the answer to `message` may show a certificate that a restart would lose. Peers repeat it.
    pub(super) fn withholds_answer(&self, message: &PeerMessage) -> bool {
        use PeerMessage::{CheckpointVote, HistoryQuery, StateQuery};
        let (stable, (_, kept)) = (self.checkpoints.stable(), self.keeping.kept);
        // A replica that has left stores nothing more.
        let is_unstored = kept < stable && self.halted.is_none() && self.adopting.has_source(stable);
        is_unstored && matches!(message, CheckpointVote { .. } | HistoryQuery { .. } | StateQuery { .. })
    }

    /// Ends a period.
    pub(super) fn tick_adopting(&mut self) {
        let stable = self.checkpoints.stable();
        self.adopting.sources.retain(|slot, _| *slot >= stable);
        if !self.is_silent() && !self.replaying.withholds_votes() {
            self.endorse_sources();
            self.offer_own_state();
        }
    }

    /// Endorses the votes for checkpoints that this replica has reached, and asks for their certificate.
    fn endorse_sources(&mut self) {
        let later = self.adopting.sources.range(self.checkpoints.stable().next()..);
        let reached = later.filter(|(slot, _)| **slot <= self.system.size.slot());
        let awaited: Vec<_> = reached.map(|(slot, source)| (*slot, *source)).collect();
        let Some(&(first, _)) = awaited.first() else { return };
        for (slot, source) in awaited {
            if let Some(checkpoint) =
                self.checkpoints.vote_of(source, slot).filter(|_| source != self.local.me)
            {
                let signature = self.local.sign(&checkpoint.statement(&self.local.group));
                self.note_checkpoint_vote(slot);
                self.send(source, PeerMessage::CheckpointVote { checkpoint, signature });
            }
        }
        self.broadcast(PeerMessage::HistoryQuery { first, digests: Vec::new() });
    }

    /// Offers to be the source if a checkpoint fails because of the program's own snapshot.
    fn offer_own_state(&mut self) {
        let (last, me) = (self.system.adoption.slot, self.local.me);
        let is_able = self.local.group.model == FaultModel::Crash
            && self.confirms()
            && self.local.votes
            && !self.confirming.is_outvoted()
            && self.transfer.progress().is_none();
        let fails = |slot: &Slot| match self.adopting.sources.get(slot) {
            Some(source) => *source != me,
            None => self.checkpoints.is_disputed(*slot),
        };
        let failing = self.checkpoints.unstable().filter(|slot| is_able && *slot >= last).find(fails);
        let (now, (before, waited_ms)) = ((last, self.checkpoints.stable()), self.adopting.waited);
        let waited_ms =
            if failing.is_some() && now == before { waited_ms + self.config.repeat_ms } else { 0 };
        self.adopting.waited = (now, waited_ms);
        let Some(slot) = failing else { return };
        let is_hopeless = self.checkpoints.is_split(slot, &self.local.group)
            || waited_ms >= WAIT_MS + self.system.size.bytes() / HASHED_BYTES_PER_MS;
        if is_hopeless && self.has_own_snapshot(slot) {
            self.offer_system(&SystemCommand::Adopt { last });
            self.extend_log();
        }
    }

    /// Collections with confirmed changes differ only after a fault of memory, which must not spread.
    fn has_own_snapshot(&mut self, slot: Slot) -> bool {
        self.adopting.has_own_snapshot = self.adopting.has_own_snapshot.or_else(|| {
            let (_, chunks) = self.checkpoints.image(slot)?.read().ok()?;
            Some(PageReader::begin(HostState::read(&chunks).ok()?.1).is_none())
        });
        self.adopting.has_own_snapshot == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::ProtocolName;
    use smr_crypto::Verifier;
    use smr_state::{Chunk, Section};

    use super::*;
    use crate::common::{genesis, key, secrets};
    use crate::state::state_size::StateSize;
    use crate::{Effect, Message, Snapshot};

    const SLOT: Slot = Slot(8);

    /// A replica with a snapshot of this `state`, at a checkpoint whose source is replica 0.
    fn replica(me: u8, state: u8) -> Replica {
        let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Paxos, 1)), Arc::new(Verifier::new(8)));
        let mut replica =
            Replica::new(genesis, ReplicaId(me.into()), secrets(me), key(20 + me).public(), verifier);
        (replica.system.slot, replica.executed) = (SLOT, SLOT);
        replica.system.size = StateSize::new(&replica.system, 0);
        replica.adopting.note_checkpoint(SLOT, Some(ReplicaId(0)));
        replica.on_chunked(
            SLOT,
            0,
            Ok(Snapshot::of_sections(vec![Section::new(vec![Chunk::new(vec![state])])])),
        );
        replica
    }

    /// Passes the messages of some periods, except those that `is_lost`.
    fn exchange(replicas: &mut [Replica; 3], is_lost: fn(&PeerMessage) -> bool) {
        for from in (0..3).cycle().take(30) {
            replicas[from].tick_adopting();
            for effect in std::mem::take(&mut replicas[from].effects) {
                let (to, message) = match effect {
                    Effect::Send { to, message: Message::Peer(message) } => (vec![to.index()], message),
                    Effect::Broadcast(Message::Peer(message)) => {
                        (vec![(from + 1) % 3, (from + 2) % 3], message)
                    }
                    _ => continue,
                };
                for to in to.into_iter().filter(|_| !is_lost(&message)) {
                    replicas[to].on_peer(ReplicaId::at(from), message.clone());
                }
            }
        }
    }

    #[test]
    fn only_a_certificate_that_the_source_has_stored_reaches_the_others() {
        let mut replicas = [replica(0, 1), replica(1, 1), replica(2, 2)];
        exchange(&mut replicas, |_| false);
        assert_eq!(replicas.each_ref().map(|it| it.checkpoints.stable().0), [8, 0, 0]);
        // The source loses power, and gets another state.
        replicas[0] = replica(0, 2);
        exchange(&mut replicas, |_| false);
        replicas[0].on_kept(SLOT);
        exchange(&mut replicas, |_| false);
        assert_eq!(replicas.each_ref().map(|it| it.checkpoints.stable().0), [8, 0, 8]);
        assert!(replicas[1].restoring.is_some() && replicas[1].is_silent());
    }

    #[test]
    fn a_replica_keeps_its_state_while_the_certified_one_does_not_arrive() {
        let mut replicas = [0, 1, 2].map(|me| replica(me, me));
        exchange(&mut replicas, |_| false);
        replicas[0].on_kept(SLOT);
        exchange(&mut replicas, |message| matches!(message, PeerMessage::Chunks { .. }));
        assert!(replicas[1..].iter().all(|it| it.transfer.is_wanted() && !it.is_silent()));
    }
}
