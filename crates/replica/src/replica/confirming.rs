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
mod starting;

use std::collections::BTreeMap;

use smr_consensus::EngineEvent;
use smr_crypto::Digest;
use smr_exec::host::tentative::{SlotEnd, SlotMode};
use smr_exec::{CommandOutcome, LateOutcome, SlotWork};
use smr_state::{Chunk, Place};
use smr_wire::Slot;

use self::outvoted::Outvoted;
use self::results::Exchange;
pub(super) use self::starting::Admitted;
use super::Replica;
use crate::interface::effect::{Effect, Observation, WhichHost};
use crate::replies::MemberState;
use crate::state::confirmation::Observed;

#[derive(Clone, Debug, Default)]
pub(super) struct Confirming {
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
pub(super) struct Report {
    pub(super) outcomes: Vec<Option<CommandOutcome>>,
    pub(super) late: Vec<LateOutcome>,
    pub(super) results: Vec<u64>,
    pub(super) words: Vec<String>,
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
    pub(super) fn note_restored(&mut self, chunks: &[Chunk]) {
        self.base = if chunks.is_empty() { Base::Unknown } else { Base::Restored(chunks.to_vec()) };
    }

    /// Notes the state with which another program has taken over.
    pub(super) fn note_swapped(&mut self, state: SlotEnd) {
        self.base = Base::After(state);
    }

    /// Begins with the restored state.
    pub(super) fn install(&mut self) {
        *self = Confirming { base: std::mem::take(&mut self.base), ..Confirming::default() };
    }

    /// As [`Confirming::install`], if the same slots follow again.
    pub(super) fn begin_again(&mut self) {
        let kept = (self.accepted, std::mem::take(&mut self.stops));
        self.install();
        (self.accepted, self.stops) = kept;
    }

    /// The commands of `slot` that the administrator has given up.
    pub(super) fn stops(&self, slot: Slot) -> Vec<Place> {
        self.stops.get(&slot).cloned().unwrap_or_default()
    }

    /// Lets the open slots end with the results of this replica.
    pub(super) fn accept_open(&mut self) {
        self.pending.values_mut().filter(|it| it.fate == Fate::Open).for_each(|it| it.fate = Fate::Final);
    }

    /// The state after the last ended slot, unless no task has run since a restore.
    pub(super) fn confirmed_end(&self) -> Option<&SlotEnd> {
        if let Base::After(end) = &self.base { Some(end) } else { None }
    }

    /// Whether the state that the host restores for `slot` comes from an earlier host.
    pub(super) fn has_returned(&self, slot: Slot) -> bool {
        self.returned == Some(slot)
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether no slot can end before the log or the peers continue.
    pub(super) fn awaits_others(&self) -> bool {
        self.outvoted.is_some() || self.pending.values().next().is_some_and(|first| first.fate == Fate::Open)
    }
}

impl Replica {
    /// Whether all slots with tasks need a confirmation in this configuration.
    pub(super) fn confirms(&self) -> bool {
        self.config.confirm > 0
    }

    /// Hands an admitted slot to the host, at once or when the step ends.
    pub(super) fn give(&mut self, work: SlotWork) {
        let fate = match work.rules.supervision.mode {
            SlotMode::Final if !self.confirming.has_pending() => {
                self.confirming.base = Base::Unknown;
                return self.effects.push(Effect::Execute(work));
            }
            SlotMode::Final => Fate::Final,
            SlotMode::Idle => Fate::Idle,
            _ => Fate::Open,
        };
        let slot = work.slot;
        if self.offline.map_or_else(|| self.replaces_program(), |offline| offline.accepts_changes) {
            self.confirming.accepted = self.confirming.accepted.max(slot);
        }
        let pending = Pending { fate, ungiven: Some(work), report: None, result: None, stuck: None };
        self.confirming.pending.insert(slot, pending);
    }

    /// Handles the host's report of a slot.
    pub(super) fn on_executed(&mut self, slot: Slot, report: Report, end: Option<SlotEnd>) {
        // The slot may belong to a state that is replaced.
        let Some(executing) = self.executing.get(&slot) else { return };
        self.pace.executed(slot, (&report).into(), self.clock);
        let Some(pending) = self.confirming.pending.get_mut(&slot) else {
            return self.end_slot(slot, report);
        };
        if matches!(pending.fate, Fate::Open | Fate::Confirmed(_)) {
            let (end, Report { outcomes, late, results, .. }) = (end.unwrap_or_default(), &report);
            let parts = (executing.history, outcomes, late, results, end.changes);
            pending.result = Some((Digest::of_value("SMRCLOUD-SLOT-RESULT-V1", &parts), end));
        }
        pending.report = Some(report);
        // Each step ends by verifying the earlier results, so an outvoted replica knows that here.
        self.show_result(slot);
    }

    /// Notes that the host does not finish a tentative slot.
    pub(super) fn on_stuck(&mut self, slot: Slot, observed: Observed) {
        if let Some(pending) = self.confirming.pending.get_mut(&slot).filter(|it| it.report.is_none()) {
            pending.stuck = Some(observed);
            self.confirming.exchange.note_change();
        }
    }

    pub(super) fn on_confirmed(&mut self, results: Vec<(Slot, Digest)>) {
        self.system.confirmation.ends_release();
        for (slot, result) in results {
            self.confirming.pending.get_mut(&slot).expect("an open slot has not ended").fate =
                Fate::Confirmed(result);
            self.close_up_to(slot);
        }
    }

    /// Takes the commands out of the slots that were open. They are carried again.
    pub(super) fn on_aborted(&mut self) {
        let open = self.confirming.pending.iter_mut().filter(|(_, pending)| pending.fate == Fate::Open);
        for (slot, pending) in open {
            let members = &mut self.executing.get_mut(slot).expect("a pending slot has not ended").members;
            let running = members.iter_mut().filter(|member| member.state.position().is_some());
            running.for_each(|member| member.state = MemberState::Carried);
            pending.fate = Fate::Aborted;
            self.finishing.note_aborted(*slot);
            if let Some(work) = &mut pending.ungiven {
                starting::make_idle(work);
                pending.fate = Fate::Idle;
            }
        }
        self.close_up_to(self.system.slot);
        if self.system.confirmation.ends_release() {
            self.system.programs.cancel(self.system.slot);
        }
        self.report(Observation::Aborted(self.system.slot));
    }

    fn close_up_to(&mut self, slot: Slot) {
        self.confirming.exchange.close(slot);
        if self.confirming.lingering.take().is_some() {
            self.inbox.push_back(EngineEvent::Hurry(false));
        }
    }

    /// Does all that the step has made possible.
    pub(super) fn continue_confirming(&mut self) {
        let is_idle = !self.confirming.has_pending() && self.system.confirmation.is_idle();
        if is_idle || !self.has_own_state() {
            return;
        }
        let useful = self.confirming.pending.values_mut().take_while(|pending| pending.fate != Fate::Aborted);
        let ungiven = useful.filter_map(|pending| pending.ungiven.take());
        self.effects.extend(ungiven.map(Effect::Execute));
        self.verify_results();
        self.end_decided();
        if self.has_own_state() {
            self.stop_holding_final_slots();
            self.weigh_results();
            self.drive();
        }
    }

    /// Ends a period. Repeats what may have been lost, and what the proposer should have done.
    pub(super) fn tick_confirming(&mut self) {
        if !self.has_own_state() {
            return;
        }
        self.tick_slot_results();
        self.tick_outvoted();
        let is_urged = self.system.confirmation.deadline().is_some_and(|deadline| deadline <= self.clock);
        let first = self.system.confirmation.first_open();
        // Otherwise a system command would wait behind the open slots, and cost the primary its view.
        if first.is_some() && std::mem::replace(&mut self.confirming.lingering, first) == first {
            self.inbox.push_back(EngineEvent::Hurry(true));
        }
        if is_urged || (first.is_none() && self.may_start()) {
            self.ask_for_slot();
        }
        if is_urged || self.needs_room() {
            self.make_room();
        }
    }

    pub(super) fn has_own_state(&self) -> bool {
        self.restoring.is_none() && self.healing.is_none() && !self.lacks_state()
    }

    /// Lets the ordering continue beyond the admitted slots, since only a further one can end them. It passes
    /// no unknown barrier, because admission reveals those.
    fn make_room(&mut self) {
        if self.confirming.awaits_others() {
            let slot = self.system.slot;
            self.inbox.extend([EngineEvent::Executed(slot), EngineEvent::Settled(slot)]);
        }
    }

    /// Ends the slots whose fate is known, and takes the checkpoint that has waited for them.
    fn end_decided(&mut self) {
        while let Some(mut first) = self.confirming.pending.first_entry() {
            let (slot, fate) = (*first.key(), first.get().fate);
            let may_end = match fate {
                Fate::Final | Fate::Idle => true,
                Fate::Open => false,
                Fate::Confirmed(_) => slot <= self.confirming.verified,
                Fate::Aborted => return self.go_back(),
            };
            let Some(report) = first.get_mut().report.take_if(|_| may_end) else { return };
            match first.remove().result {
                Some((_, end)) => self.confirming.base = Base::After(end),
                None if fate == Fate::Final => self.confirming.base = Base::Unknown,
                None => {}
            }
            self.end_slot(slot, report);
            if self.draining == Some(slot) {
                self.take_snapshot(slot);
            }
        }
    }

    /// Lets final slots end like any others once no tentative slot is left. Their checkpoint must not wait
    /// for them, because a scheduler with rounds may need it to end the last one.
    fn stop_holding_final_slots(&mut self) {
        let Confirming { pending, base, .. } = &mut self.confirming;
        let fates = || pending.values().map(|it| it.fate);
        if fates().any(|it| it == Fate::Final) && fates().all(|it| matches!(it, Fate::Final | Fate::Idle)) {
            pending.clear();
            *base = Base::Unknown;
            self.draining.into_iter().for_each(|slot| self.take_snapshot(slot));
        }
    }

    /// Returns to the state after the last ended slot. The old host may never finish, and the culprit may
    /// have changed the globals of its process.
    fn go_back(&mut self) {
        let chunks = match &self.confirming.base {
            Base::Unknown => None,
            Base::Restored(chunks) => Some(chunks.clone()),
            Base::After(end) => end.chunks(),
        };
        let Some(chunks) = chunks else {
            // Results that the administrator has accepted may change once more.
            self.retract(Slot(0)..=self.confirming.accepted);
            return self.execute_again();
        };
        let slot = self.draining.expect("a checkpoint follows an abort");
        self.confirming.returned = Some(slot);
        self.effects.push(Effect::Restore { slot, chunks, host: WhichHost::New });
        for aborted in std::mem::take(&mut self.confirming.pending).into_keys() {
            self.end_slot(aborted, Report::default());
        }
        self.take_snapshot(slot);
    }
}
