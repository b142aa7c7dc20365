//! A replica that cannot reach a confirmed result. It ends no further slot, so no client sees its own.
//!
//! ```text
//!   outvoted --Repair--> a checkpoint follows --> peers vote, and this replica endorses --> it is fetched
//!       \--AcceptReplay--> the own results count
//! ```

use smr_app::WhichCommand;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Protocol, Record};
use smr_wire::Slot;

use super::{Confirming, Fate};
use crate::interface::effect::{Effect, Observation};
use crate::interface::message::PeerMessage;
use crate::interface::status::Flaw;
use crate::replica::Replica;
use crate::state::system::SystemCommand;
use crate::witness::{Difference, DifferenceKind};

/// Time after which a replica that has found no state reports that it waits for the operator, in ms.
const UNREPAIRED_MS: u64 = 10_000;

#[derive(Clone, Debug)]
pub(super) struct Outvoted {
    difference: Difference,
    /// Whether the replica may have had the confirmed result before it restarted.
    is_replay: bool,
    waited_ms: u64,
}

impl Confirming {
    pub(in crate::replica) fn is_outvoted(&self) -> bool {
        self.outvoted.is_some()
    }

    /// The difference that the operator may have to accept.
    pub(in crate::replica) fn difference(&self) -> Option<&Difference> {
        let outvoted = self.outvoted.as_ref()?;
        (outvoted.is_replay || outvoted.waited_ms >= UNREPAIRED_MS).then_some(&outvoted.difference)
    }

    /// Handles the host's answer on the command that differs.
    pub(in crate::replica) fn name_difference(&mut self, slot: Slot, word: &str) {
        if let Some(outvoted) = self.outvoted.as_mut().filter(|it| it.difference.slot == slot) {
            word.clone_into(&mut outvoted.difference.command);
        }
    }

    /// Compares the own results with the confirmed ones. Returns the first that differs, or does not come.
    fn verify(&mut self) -> Option<Difference> {
        for (&slot, pending) in self.pending.range(self.verified.next()..) {
            let Fate::Confirmed(confirmed) = pending.fate else { continue };
            let Some((own, _)) = pending.result else {
                let first = pending.stuck.as_ref()?.suspects.first();
                let command = first.map(|suspect| suspect.root.call.verb.clone()).unwrap_or_default();
                return Some(Difference { slot, command, kind: DifferenceKind::Endless });
            };
            if own != confirmed && slot > self.accepted {
                return Some(Difference { slot, command: String::new(), kind: DifferenceKind::Result });
            }
            self.verified = slot;
        }
        None
    }
}

impl Replica {
    pub(super) fn verify_results(&mut self) {
        // A replay has no time limit, so a command that seemed endless may finish after all.
        let Some(difference) = self.confirming.verify() else { return self.confirming.outvoted = None };
        let Difference { slot, kind, .. } = difference;
        let known =
            self.confirming.outvoted.as_ref().map(|known| (known.difference.slot, known.difference.kind));
        if known == Some((slot, kind)) {
            return;
        }
        if let Some(index) = self.first_changed(slot) {
            self.effects.push(Effect::Result { slot, which: WhichCommand::Nth(index) });
        }
        let is_replay = self.offline.is_some() || slot <= self.replaying.witness.last();
        self.report(if is_replay { Observation::ReplayDiffers(slot) } else { Observation::Outvoted(slot) });
        self.confirming.outvoted = Some(Outvoted { difference, is_replay, waited_ms: 0 });
        self.confirming.exchange.note_change();
        self.send_away();
    }

    /// The first command of `slot` whose result is not the one that this replica has stored.
    fn first_changed(&self, slot: Slot) -> Option<usize> {
        let stored = self.replaying.witness.commands(slot, &self.executing.get(&slot)?.history)?;
        let own = &self.confirming.pending.get(&slot)?.report.as_ref()?.results;
        own.iter().zip(stored).position(|(own, stored)| own != stored)
    }

    /// Asks for a checkpoint above the difference, and helps to certify it.
    pub(super) fn tick_outvoted(&mut self) {
        let Some(outvoted) = &mut self.confirming.outvoted else { return };
        outvoted.waited_ms += self.config.repeat_ms;
        let first = outvoted.difference.slot;
        // Peers answer it with their stable checkpoint.
        self.broadcast(PeerMessage::HistoryQuery { first, digests: Vec::new() });
        let is_coming = self.draining.is_some() || self.system.confirmation.is_checkpoint_due();
        if !is_coming && self.system.confirmation.may_repair(self.local.me, self.clock.max(self.system.time))
        {
            self.offer_system(&SystemCommand::Repair { last: self.system.size.slot() });
        }
        // The slot of a restart certificate follows the decided ones.
        let ordering = self.engine.status();
        let restarts =
            ordering.sealed.is_some_and(|seal| seal.order.is_some() && seal.slot == ordering.decided);
        let decided = ordering.decided.plus(restarts.into());
        if let Some(checkpoint) =
            self.checkpoints.believed(first..=decided, self.trusted_source(), &self.local)
            && let Some(vote) = self.checkpoints.sign(checkpoint, &self.local)
        {
            self.persist(Record::Reached(checkpoint.slot));
            self.note_checkpoint_vote(checkpoint.slot);
            self.broadcast(vote);
        }
    }

    /// Fetches a certified state that includes the slot in which this replica is outvoted.
    pub(in crate::replica) fn repair_from(&mut self, certificate: &CheckpointCertificate) {
        let Some(Outvoted { difference, is_replay, .. }) = &self.confirming.outvoted else { return };
        if certificate.checkpoint.slot >= difference.slot {
            let flaw = match difference.kind {
                _ if *is_replay => Flaw::Replay(difference.slot),
                DifferenceKind::Result => Flaw::Diverged(difference.slot),
                DifferenceKind::Endless => Flaw::Stuck(difference.slot),
            };
            self.replace_state(flaw, difference.slot);
        }
    }

    /// Handles the operator's order to continue with the own results from `slot` on.
    pub(in crate::replica) fn accept_own_results(&mut self, slot: Slot) {
        if !self.has_own_state()
            || self.confirming.outvoted.take_if(|it| it.difference.slot == slot).is_none()
        {
            return;
        }
        self.report(Observation::ReplayAccepted(slot));
        self.retract(self.executed.next()..=self.replaying.witness.last());
        self.confirming.accepted = self.engine.status().decided;
        let pending = self.confirming.pending.get(&slot).filter(|pending| pending.result.is_none());
        if let Some(stuck) = pending.and_then(|pending| pending.stuck.as_ref()) {
            self.cases.stop(slot, stuck.suspects.iter().map(|suspect| suspect.root.place.clone()));
            self.execute_again();
        }
    }
}
