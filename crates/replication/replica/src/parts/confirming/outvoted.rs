//! A replica that cannot reach a confirmed result. It ends no further slot, so no client sees its own.
//!
//! ```text
//!   outvoted --Repair--> a checkpoint follows --> peers vote, and this replica endorses --> it is fetched
//!       \--AcceptReplay--> the own results count
//! ```

use std::collections::BTreeMap;

use smr_consensus::{Barrier, EngineEvent, Protocol};
use smr_wire::{ReplicaId, Slot};

use super::{Confirming, Fate};
use crate::interface::effect::Observation;
use crate::interface::status::Flaw;
use crate::parts::context::Context;
use crate::parts::ordering::Ordering;
use crate::parts::replay::Replaying;
use crate::parts::slots::Slots;
use crate::witness::{Difference, DifferenceKind};

/// Time after which a replica that has found no state reports that it waits for the operator, in ms.
const UNREPAIRED_MS: u64 = 10_000;

#[derive(Clone, Debug)]
pub(super) struct Outvoted {
    difference: Difference,
    /// Whether the replica may have had the confirmed result before it restarted.
    is_replay: bool,
    waited_ms: u64,
    /// The last [`PeerMessage::Admitted`](crate::interface::message::PeerMessage::Admitted) of each peer.
    admitted: BTreeMap<ReplicaId, (Slot, Option<Barrier>)>,
}

impl Confirming {
    pub(crate) fn is_outvoted(&self) -> bool {
        self.outvoted.is_some()
    }

    /// The difference that the operator may have to accept.
    pub(crate) fn difference(&self) -> Option<&Difference> {
        let outvoted = self.outvoted.as_ref()?;
        (outvoted.is_replay || outvoted.waited_ms >= UNREPAIRED_MS).then_some(&outvoted.difference)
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

    pub(crate) fn is_newly_outvoted(
        &mut self,
        slots: &Slots,
        replaying: &Replaying,
        cx: &mut Context,
    ) -> bool {
        // A replay has no time limit, so a command that seemed endless may finish after all.
        let Some(mut difference) = self.verify() else {
            self.outvoted = None;
            return false;
        };
        let Difference { slot, kind, .. } = difference;
        let known = self.outvoted.as_ref().map(|known| (known.difference.slot, known.difference.kind));
        if known == Some((slot, kind)) {
            return false;
        }
        if let Some(word) = self.first_changed(slot, slots, replaying) {
            word.clone_into(&mut difference.command);
        }
        let is_replay = cx.offline.is_some() || slot <= replaying.witness().last();
        cx.report(if is_replay { Observation::ReplayDiffers(slot) } else { Observation::Outvoted(slot) });
        self.outvoted = Some(Outvoted { difference, is_replay, waited_ms: 0, admitted: BTreeMap::new() });
        self.exchange.note_change();
        true
    }

    /// The word of the first command of `slot` whose result is not the one that this replica has stored.
    fn first_changed(&self, slot: Slot, slots: &Slots, replaying: &Replaying) -> Option<&String> {
        let stored = replaying.witness().commands(slot, &slots.executing(&slot)?.history)?;
        let own = &self.pending.get(&slot)?.report.as_ref()?;
        own.words.get(own.results.iter().zip(stored).position(|(own, stored)| own != stored)?)
    }

    /// Counts a period, and returns the slot in which this replica is outvoted.
    pub(crate) fn wait_for_repair(&mut self, cx: &Context) -> Option<Slot> {
        let outvoted = self.outvoted.as_mut()?;
        outvoted.waited_ms += cx.config.repeat_ms;
        Some(outvoted.difference.slot)
    }

    /// Lets the ordering continue as far as enough peers have admitted.
    pub(crate) fn count_admitted(
        &mut self,
        from: ReplicaId,
        slot: Slot,
        barrier: Option<Barrier>,
        ordering: &Ordering,
        cx: &mut Context,
    ) {
        let Some(outvoted) = &mut self.outvoted else { return };
        outvoted.admitted.insert(from, (slot, barrier));
        let agreeing = outvoted.admitted.values().filter(|other| other.0 >= slot && other.1 == barrier);
        if agreeing.count() >= cx.local.group.believed() {
            let slot = slot.min(ordering.engine().status().decided);
            cx.inbox.extend(barrier.map(EngineEvent::Barrier));
            cx.inbox.extend([EngineEvent::Executed(slot), EngineEvent::Settled(slot)]);
        }
    }

    /// The flaw that a certified state after `slot` repairs, with the slot in which it arose.
    pub(crate) fn flaw_up_to(&self, slot: Slot) -> Option<(Flaw, Slot)> {
        let Outvoted { difference, is_replay, .. } =
            self.outvoted.as_ref().filter(|it| slot >= it.difference.slot)?;
        let flaw = match difference.kind {
            _ if *is_replay => Flaw::Replay(difference.slot),
            DifferenceKind::Result => Flaw::Diverged(difference.slot),
            DifferenceKind::Endless => Flaw::Stuck(difference.slot),
        };
        Some((flaw, difference.slot))
    }

    /// Returns whether this replica was outvoted in `slot`.
    pub(crate) fn end_outvoted(&mut self, slot: Slot) -> bool {
        self.outvoted.take_if(|it| it.difference.slot == slot).is_some()
    }

    /// Lets the own results of all decided slots count. Returns whether `slot` is stuck, and has to be
    /// executed again without its endless commands.
    pub(crate) fn accept_decided(&mut self, slot: Slot, ordering: &Ordering) -> bool {
        self.accepted = ordering.engine().status().decided;
        let pending = self.pending.get(&slot).filter(|pending| pending.result.is_none());
        if let Some(stuck) = pending.and_then(|pending| pending.stuck.as_ref()) {
            let places = stuck.suspects.iter().map(|suspect| suspect.root.place.clone());
            self.stops.entry(slot).or_default().extend(places);
            return true;
        }
        false
    }

    #[cfg(test)]
    pub(crate) fn set_outvoted(&mut self, difference: Difference) {
        self.outvoted =
            Some(Outvoted { difference, is_replay: false, waited_ms: 0, admitted: BTreeMap::new() });
    }
}
