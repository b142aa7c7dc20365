//! This replica's part in a [staged release](crate::staging). It keeps a standby as long as the log calls for
//! one, and offers its reports as votes.
//!
//! ```text
//!   staged --Prepare--> Ready --switching: Switch--> Switched --released: TakeOver--> checkpoint c
//!                                                       \--failed, or another state--> it fetches c
//! ```

use smr_crypto::Digest;
use smr_exec::host::tentative::SlotEnd;
use smr_genesis::parameters::scheduling::Scheduling;
use smr_wire::Slot;

use super::Releases;
use crate::checkpoints::checkpoint::Checkpoints;
use crate::checkpoints::transfer::Transfer;
use crate::interface::effect::Observation;
use crate::interface::swap::{Standby, StandbyReport, SwapEffect};
use crate::parts::context::Context;
use crate::parts::finishing::Finishing;
use crate::parts::health::Health;
use crate::parts::slots::Slots;
use crate::parts::storage::Storage;
use crate::state::staging::{Advance, Cancellation, Process, REASON_CHARS_MAX, StageVote, Staged};
use crate::state::system::SystemCommand;

/// Time for a peer to serve the state after the release, in ms. Then a replica tries its own again.
const FETCH_MS: u64 = 10_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Swapping {
    turn: u64,
    standby: Option<Standby>,
    report: Option<StandbyReport>,
    has_switched: bool,
    has_offered: bool,
    /// The release in the last admitted slot, with its digest, until this replica has followed it.
    released: Option<(Staged, Digest)>,
    /// Since then, since the last report, or since the transfer of the state last made progress.
    waited_ms: u64,
}

impl Swapping {
    /// Whether the current host must not take the next snapshot.
    pub(super) fn is_due(&self) -> bool {
        self.released.is_some()
    }
}

/// A standby that has switched to the new program.
pub(crate) struct Successor {
    pub(crate) scheduling: Scheduling,
    pub(crate) program: Digest,
    pub(crate) state: SlotEnd,
}

impl Releases {
    /// Whether commands have to wait for the end of a switch.
    pub(crate) fn is_switching(&self, cx: &Context) -> bool {
        self.staged(cx).is_some_and(|staged| staged.checkpoint().is_some())
    }

    /// Whether all replicas are about to replace their processes, or have just done so.
    pub(crate) fn replaces_process(&self, cx: &Context) -> bool {
        self.is_switching(cx)
            && self.staged(cx).is_some_and(|staged| staged.plan.process == Process::IsReplaced)
    }

    fn staged<'a>(&'a self, cx: &'a Context) -> Option<&'a Staged> {
        self.swapping.released.as_ref().map(|(staged, _)| staged).or(cx.system.staging.staged.as_ref())
    }

    /// Applies the votes up to the slot that is being admitted.
    pub(crate) fn advance_staging(&mut self, cx: &mut Context) {
        let is_replaced = self.replaces_program(cx);
        let system = &mut cx.system;
        let Some(staged) = &system.staging.staged else { return };
        // Until the log names a program, a restart would let the next one execute the earlier commands.
        let is_next =
            system.programs.last().is_some() && staged.plan.release == system.programs.next_number();
        if !is_next || system.confirmation.is_release_tentative {
            system.staging.cancel(Cancellation::Interrupted);
        }
        // The barrier would interrupt a switch that begins now.
        if system.configurations.barrier().is_some() && system.staging.switches_after().is_none() {
            return;
        }
        match system.staging.advance(system.steady_time(), &cx.local.group) {
            Some(Advance::Drains) => {
                system.confirmation.hold_tasks();
                system.confirmation.urge(system.time);
            }
            Some(Advance::Released(staged, digest)) => {
                system.programs.swap(staged.plan.builds.clone(), system.slot);
                system.confirmation.quarantines.lift();
                self.swapping.released = (!is_replaced).then_some((staged, digest));
                cx.report(Observation::Released(cx.system.slot.next()));
            }
            None => {}
        }
    }

    pub(crate) fn on_standby(&mut self, turn: u64, report: StandbyReport) {
        if turn == self.swapping.turn {
            (self.swapping.report, self.swapping.has_offered) = (Some(report), false);
            self.swapping.waited_ms = 0;
        }
    }

    /// Another state replaces the one that the standby has got. Its earlier passes stay useful.
    pub(super) fn forget_switch(&mut self, cx: &mut Context) {
        self.swapping.released = None;
        if self.swapping.has_switched {
            self.set_standby(None, cx);
        }
    }

    /// Whether the release waits for a slot, which commands that hang must not hold up.
    pub(crate) fn hurries_staging(
        &self,
        checkpoints: &Checkpoints,
        finishing: &Finishing,
        cx: &Context,
    ) -> bool {
        self.stage_vote(checkpoints, finishing, cx).is_some() || is_staging_due(cx)
    }

    fn wanted_standby(&self, cx: &Context) -> Option<Standby> {
        let Staged { plan, time, .. } = self.staged(cx)?;
        let takes_part = self.swapping.is_due()
            || self.is_successor_in(&cx.system)
            || (self.other_program(cx).is_none() && !self.replaces_program(cx));
        takes_part.then(|| Standby {
            order: cx.system.staging.order,
            plan: plan.clone(),
            time: *time,
            scheduling: cx.system.configurations.current().scheduling.clone(),
            current: self.running_program().program,
        })
    }

    fn set_standby(&mut self, standby: Option<Standby>, cx: &mut Context) {
        let (turn, released) = (self.swapping.turn + 1, self.swapping.released.take());
        self.swapping = Swapping { turn, standby: standby.clone(), released, ..Swapping::default() };
        cx.swap(standby.map_or(SwapEffect::Drop, |it| SwapEffect::Prepare { turn, standby: Box::new(it) }));
    }

    /// Whether the last state of the current program is where the next one takes it from.
    fn may_switch(&self, slots: &Slots, storage: &Storage, cx: &Context) -> bool {
        let is_there = |slot: Slot| !self.replaces_process(cx) || storage.kept() >= slot;
        self.staged(cx)
            .and_then(Staged::checkpoint)
            .is_some_and(|slot| slots.draining() != Some(slot) && is_there(slot))
    }

    /// The vote that the log lacks.
    fn stage_vote(
        &self,
        checkpoints: &Checkpoints,
        finishing: &Finishing,
        cx: &Context,
    ) -> Option<StageVote> {
        let vote = match (self.swapping.report.as_ref()?, cx.system.staging.switches_after()) {
            (StandbyReport::Ready, None) if !finishing.is_asked() => StageVote::Ready,
            // Without confirmation, only the certificate shows that the state before the switch is right.
            (StandbyReport::Switched { state, .. }, Some(slot))
                if cx.confirms() || checkpoints.stable() >= slot =>
            {
                StageVote::Switched(state.changes)
            }
            (StandbyReport::Failed(why), _) => {
                StageVote::Failed(why.chars().take(REASON_CHARS_MAX).collect())
            }
            _ => return None,
        };
        cx.system.staging.lacks(cx.local.me, &vote).then_some(vote)
    }

    pub(crate) fn has_agreed_state(&self) -> bool {
        let Swapping { report, released, .. } = &self.swapping;
        matches!((report, released), (Some(StandbyReport::Switched { state, .. }), Some((_, agreed))) if state.changes == *agreed)
    }

    /// Prepares the standby, switches it, and votes. Returns whether a release is in progress.
    pub(crate) fn tend_standby(
        &mut self,
        checkpoints: &Checkpoints,
        health: &Health,
        slots: &Slots,
        storage: &Storage,
        finishing: &Finishing,
        cx: &mut Context,
    ) -> bool {
        if (self.staged(cx).is_none() && self.swapping.standby.is_none()) || !health.has_own_state() {
            return false;
        }
        let wanted = self.wanted_standby(cx);
        if wanted != self.swapping.standby {
            self.set_standby(wanted, cx);
        }
        if self.swapping.standby.is_some()
            && !self.swapping.has_switched
            && self.may_switch(slots, storage, cx)
        {
            self.swapping.has_switched = true;
            cx.swap(SwapEffect::Switch { chunks: self.resting_state(), is_released: self.swapping.is_due() });
        }
        if let Some(StandbyReport::AwaitsProcess(program)) = self.swapping.report {
            self.swapping.report = None;
            cx.swap(SwapEffect::Follow(vec![program]));
        }
        if let Some(vote) = self.stage_vote(checkpoints, finishing, cx).filter(|_| !self.swapping.has_offered)
        {
            self.swapping.has_offered = true;
            slots.offer_system(&SystemCommand::Staged { order: cx.system.staging.order, vote }, cx);
        }
        true
    }

    /// Counts a period. Returns why this replica has to fetch the state after a release, if it has to.
    pub(crate) fn watch_standby(
        &mut self,
        transfer: &Transfer,
        health: &Health,
        slots: &Slots,
        cx: &mut Context,
    ) -> Option<String> {
        self.swapping.has_offered = false;
        if is_staging_due(cx) {
            slots.ask_for_slot(cx);
        }
        if !self.swapping.is_due() || !health.has_own_state() {
            return None;
        }
        let is_fetching = transfer.progress().is_some();
        self.swapping.waited_ms = if is_fetching { 0 } else { self.swapping.waited_ms + cx.config.repeat_ms };
        let is_late = self.swapping.waited_ms >= FETCH_MS;
        let switch_ms = self.staged(cx).map_or(0, |staged| staged.plan.switch_ms);
        let hangs = self.swapping.waited_ms >= FETCH_MS.saturating_add(switch_ms);
        let why = match &self.swapping.report {
            Some(StandbyReport::Failed(_)) if is_late => {
                self.set_standby(None, cx);
                return None;
            }
            Some(StandbyReport::Failed(why)) => why.clone(),
            Some(StandbyReport::Switched { .. }) if !self.has_agreed_state() => {
                "its migrations differ".to_owned()
            }
            _ if hangs || (is_late && !self.swapping.has_switched) => "it has missed the release".to_owned(),
            _ => return None,
        };
        Some(why)
    }

    /// The standby, if it may take the place of the host now.
    pub(crate) fn successor(&self, slots: &Slots, cx: &Context) -> Option<Successor> {
        let is_usable =
            self.has_agreed_state() || cx.offline.is_some() || self.swapping.waited_ms >= FETCH_MS;
        let slot = cx.system.slot;
        if !self.swapping.is_due() || !is_usable || slots.executed() < slot {
            return None;
        }
        let Swapping {
            standby: Some(standby), report: Some(StandbyReport::Switched { program, state }), ..
        } = self.swapping.clone()
        else {
            return None;
        };
        Some(Successor { scheduling: standby.scheduling, program, state })
    }

    pub(crate) fn end_swap(&mut self, scheduling: Scheduling) {
        self.swapping = Swapping { turn: self.swapping.turn + 1, ..Swapping::default() };
        self.hosted = scheduling;
    }
}

fn is_staging_due(cx: &Context) -> bool {
    cx.system.staging.is_due(cx.clock.plus_ms(cx.system.timers.set_back_ms))
}
