//! This replica's part in [confirmation](crate::confirmation). It holds back what the host reports of a slot
//! until the log has decided on it.
//!
//! ```text
//!   admitted --> given to the host --> reported --own digest confirmed--> ended: replies leave
//!                                          |  \--another digest confirmed--> outvoted
//!                                          \--aborted--> a new host restores the last confirmed state
//! ```

mod foresight;
mod outvoted;
mod results;
pub(crate) mod starting;

use std::collections::BTreeMap;

use smr_consensus::EngineEvent;
use smr_crypto::Digest;
use smr_exec::host::tentative::{SlotEnd, SlotMode};
use smr_exec::{CommandOutcome, LateOutcome, SlotWork};
use smr_state::{Chunk, Place};
use smr_wire::Slot;

use self::outvoted::Outvoted;
use self::results::Exchange;
use super::context::Context;
use super::health::Health;
use super::releases::Releases;
use super::slots::Slots;
use crate::interface::effect::Effect;
use crate::state::confirmation::Observed;

#[derive(Clone, Debug, Default)]
pub(crate) struct Confirming {
    /// The admitted slots that have not ended, from the first one on that is not final.
    pending: BTreeMap<Slot, Pending>,
    /// The log has confirmed this replica's results up to this slot.
    verified: Slot,
    /// Up to this slot they count even if it has not, because the administrator accepts changed answers.
    accepted: Slot,
    /// The commands among them that do not end any more, by their slots. They do not begin.
    stops: BTreeMap<Slot, Vec<Place>>,
    base: Base,
    exchange: Exchange,
    outvoted: Option<Outvoted>,
    /// The last admitted slot after which this replica has asked for one more.
    driven: Slot,
    /// The first open slot at the end of the last period, until it closes.
    lingering: Option<Slot>,
    /// The last slot after which a new host got the confirmed state.
    returned: Option<Slot>,
}

#[derive(Clone, Debug)]
struct Pending {
    fate: Fate,
    /// Until the end of the step. A replay often finds the abort by then, and never runs the culprit.
    ungiven: Option<SlotWork>,
    report: Option<Report>,
    /// Of a tentative slot that the host has reported.
    result: Option<(Digest, SlotEnd)>,
    /// Why the host does not report it.
    stuck: Option<Observed>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fate {
    Final,
    Idle,
    Open,
    Confirmed(Digest),
    /// After the host was given its tasks.
    Aborted,
}

/// The fields of [`crate::Event::Executed`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    pub(crate) outcomes: Vec<Option<CommandOutcome>>,
    pub(crate) late: Vec<LateOutcome>,
    pub(crate) results: Vec<u64>,
    pub(crate) words: Vec<String>,
}

/// The application's state after the last ended slot.
#[derive(Clone, Debug, Default)]
enum Base {
    #[default]
    Unknown,
    Restored(Vec<Chunk>),
    After(SlotEnd),
}

impl Confirming {
    /// Notes the state that the application restores.
    pub(crate) fn note_restored(&mut self, chunks: &[Chunk]) {
        self.base = if chunks.is_empty() { Base::Unknown } else { Base::Restored(chunks.to_vec()) };
    }

    /// Notes the state with which another program has taken over.
    pub(crate) fn note_swapped(&mut self, state: SlotEnd) {
        self.base = Base::After(state);
    }

    /// Begins with the restored state.
    pub(crate) fn install(&mut self) {
        *self = Confirming { base: std::mem::take(&mut self.base), ..Confirming::default() };
    }

    /// As [`Confirming::install`], if the same slots follow again.
    pub(crate) fn begin_again(&mut self) {
        let kept = (self.accepted, std::mem::take(&mut self.stops));
        self.install();
        (self.accepted, self.stops) = kept;
    }

    /// The commands of `slot` that the administrator has given up.
    pub(crate) fn stops(&self, slot: Slot) -> Vec<Place> {
        self.stops.get(&slot).cloned().unwrap_or_default()
    }

    /// Lets the open slots end with the results of this replica.
    pub(crate) fn accept_open(&mut self) {
        self.pending.values_mut().filter(|it| it.fate == Fate::Open).for_each(|it| it.fate = Fate::Final);
    }

    /// The state after the last ended slot, unless no task has run since a restore.
    pub(crate) fn confirmed_end(&self) -> Option<&SlotEnd> {
        if let Base::After(end) = &self.base { Some(end) } else { None }
    }

    /// Whether the state that the host restores for `slot` comes from an earlier host.
    pub(crate) fn has_returned(&self, slot: Slot) -> bool {
        self.returned == Some(slot)
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether `slot` may end only when the log has closed it, and all earlier ones.
    pub(crate) fn delays(&self, slot: Slot) -> bool {
        self.pending.contains_key(&slot)
    }

    /// Whether no slot can end before the log or the peers continue.
    pub(crate) fn awaits_others(&self) -> bool {
        self.outvoted.is_some() || self.pending.values().next().is_some_and(|first| first.fate == Fate::Open)
    }

    /// Hands an admitted slot to the host, at once or when the step ends.
    pub(crate) fn give(&mut self, work: SlotWork, releases: &Releases, cx: &mut Context) {
        let fate = match work.rules.supervision.mode {
            SlotMode::Final if !self.has_pending() => {
                self.base = Base::Unknown;
                return cx.effects.push(Effect::Execute(work));
            }
            SlotMode::Final => Fate::Final,
            SlotMode::Idle => Fate::Idle,
            _ => Fate::Open,
        };
        let slot = work.slot;
        if cx.offline.map_or_else(|| releases.replaces_program(cx), |offline| offline.accepts_changes) {
            self.accepted = self.accepted.max(slot);
        }
        let pending = Pending { fate, ungiven: Some(work), report: None, result: None, stuck: None };
        self.pending.insert(slot, pending);
    }

    /// Notes that the host does not finish a tentative slot.
    pub(crate) fn on_stuck(&mut self, slot: Slot, observed: Observed) {
        if let Some(pending) = self.pending.get_mut(&slot).filter(|it| it.report.is_none()) {
            pending.stuck = Some(observed);
            self.exchange.note_change();
        }
    }

    pub(crate) fn on_confirmed(&mut self, results: Vec<(Slot, Digest)>, cx: &mut Context) {
        cx.system.confirmation.ends_release();
        for (slot, result) in results {
            self.pending.get_mut(&slot).expect("an open slot has not ended").fate = Fate::Confirmed(result);
            self.close_up_to(slot, cx);
        }
    }

    pub(crate) fn close_up_to(&mut self, slot: Slot, cx: &mut Context) {
        self.exchange.close(slot);
        if self.lingering.take().is_some() {
            cx.inbox.push_back(EngineEvent::Hurry(false));
        }
    }

    /// Lets the ordering continue beyond the admitted slots, since only a further one can end them. It passes
    /// no unknown barrier, because admission reveals those.
    pub(crate) fn make_room(&self, cx: &mut Context) {
        if self.awaits_others() {
            let slot = cx.system.slot;
            cx.inbox.extend([EngineEvent::Executed(slot), EngineEvent::Settled(slot)]);
        }
    }

    /// Lets final slots end like any others once no tentative slot is left. Their checkpoint must not wait
    /// for them, because a scheduler with rounds may need it to end the last one.
    pub(crate) fn stop_holding_final_slots(
        &mut self,
        health: &Health,
        slots: &Slots,
        releases: &Releases,
        cx: &mut Context,
    ) {
        let Confirming { pending, base, .. } = &mut *self;
        let fates = || pending.values().map(|it| it.fate);
        if fates().any(|it| it == Fate::Final) && fates().all(|it| matches!(it, Fate::Final | Fate::Idle)) {
            pending.clear();
            *base = Base::Unknown;
            slots.draining().into_iter().for_each(|slot| releases.take_snapshot(slot, health, cx));
        }
    }

    /// Keeps the report of a held slot, and shows its result to the peers.
    pub(crate) fn hold_report(
        &mut self,
        slot: Slot,
        report: Report,
        end: Option<SlotEnd>,
        health: &Health,
        slots: &Slots,
        cx: &mut Context,
    ) {
        let executing = slots.executing(&slot).expect("a held slot has not ended");
        let pending = self.pending.get_mut(&slot).expect("the slot is held");
        if matches!(pending.fate, Fate::Open | Fate::Confirmed(_)) {
            let (end, Report { outcomes, late, results, .. }) = (end.unwrap_or_default(), &report);
            let parts = (executing.history, outcomes, late, results, end.changes);
            pending.result = Some((Digest::of_value("SMRCLOUD-SLOT-RESULT-V1", &parts), end));
        }
        pending.report = Some(report);
        // Each step ends by verifying the earlier results, so an outvoted replica knows that here.
        self.show_result(slot, health, cx);
    }

    pub(crate) fn abort_open(&mut self, mut on_each: impl FnMut(Slot)) {
        let open = self.pending.iter_mut().filter(|(_, pending)| pending.fate == Fate::Open);
        for (slot, pending) in open {
            pending.fate = Fate::Aborted;
            on_each(*slot);
            if let Some(work) = &mut pending.ungiven {
                starting::make_idle(work);
                pending.fate = Fate::Idle;
            }
        }
    }

    /// Hands the held slots to the host, up to the first that is aborted.
    pub(crate) fn give_ungiven(&mut self, cx: &mut Context) {
        let useful = self.pending.values_mut().take_while(|pending| pending.fate != Fate::Aborted);
        let ungiven = useful.filter_map(|pending| pending.ungiven.take());
        cx.effects.extend(ungiven.map(Effect::Execute));
    }

    /// Hurries the ordering if the slot `first` has been open for a whole period.
    pub(crate) fn hurry_if_lingering(&mut self, first: Option<Slot>, cx: &mut Context) {
        if first.is_some() && std::mem::replace(&mut self.lingering, first) == first {
            cx.inbox.push_back(EngineEvent::Hurry(true));
        }
    }

    /// The first held slot, if the log has closed it and it may end.
    pub(crate) fn take_closed(&mut self) -> Option<Closed> {
        let mut first = self.pending.first_entry()?;
        let (slot, fate) = (*first.key(), first.get().fate);
        let may_end = match fate {
            Fate::Final | Fate::Idle => true,
            Fate::Open => false,
            Fate::Confirmed(_) => slot <= self.verified,
            Fate::Aborted => return Some(Closed::Aborted),
        };
        let report = first.get_mut().report.take_if(|_| may_end)?;
        match first.remove().result {
            Some((_, end)) => self.base = Base::After(end),
            None if fate == Fate::Final => self.base = Base::Unknown,
            None => {}
        }
        Some(Closed::Ends(slot, report))
    }

    /// The state before the held slots, if it is at hand.
    pub(crate) fn base_chunks(&self) -> Option<Vec<Chunk>> {
        match &self.base {
            Base::Unknown => None,
            Base::Restored(chunks) => Some(chunks.clone()),
            Base::After(end) => end.chunks(),
        }
    }

    pub(crate) fn note_returned(&mut self, slot: Slot) {
        self.returned = Some(slot);
    }

    pub(crate) fn drop_pending(&mut self) -> impl Iterator<Item = Slot> + use<> {
        std::mem::take(&mut self.pending).into_keys()
    }

    pub(crate) fn accepted(&self) -> Slot {
        self.accepted
    }
}

/// How the log has closed the first held slot.
pub(crate) enum Closed {
    Ends(Slot, Report),
    /// The host has to return to the state before the slot.
    Aborted,
}
