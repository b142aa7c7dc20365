//! This replica's part in a [staged release](crate::staging). It keeps a standby as long as the log calls for
//! one, and offers its reports as votes.
//!
//! ```text
//!   staged --Prepare--> Ready --switching: Switch--> Switched --released: TakeOver--> checkpoint c
//!                                                       \--failed, or another state--> it fetches c
//! ```

use smr_crypto::Digest;
use smr_wire::Slot;

use super::Replica;
use crate::interface::effect::{Effect, Observation};
use crate::interface::status::Flaw;
use crate::interface::swap::{Standby, StandbyReport, SwapEffect};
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

impl Replica {
    /// Whether commands have to wait for the end of a switch.
    pub(super) fn is_switching(&self) -> bool {
        self.staged().is_some_and(|staged| staged.checkpoint().is_some())
    }

    /// Whether all replicas are about to replace their processes, or have just done so.
    pub(super) fn replaces_process(&self) -> bool {
        self.is_switching() && self.staged().is_some_and(|staged| staged.plan.process == Process::IsReplaced)
    }

    fn staged(&self) -> Option<&Staged> {
        self.swapping.released.as_ref().map(|(staged, _)| staged).or(self.system.staging.staged.as_ref())
    }

    /// Applies the votes up to the slot that is being admitted.
    pub(super) fn advance_staging(&mut self) {
        let is_replaced = self.replaces_program();
        let system = &mut self.system;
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
        match system.staging.advance(system.steady_time(), &self.local.group) {
            Some(Advance::Drains) => {
                system.confirmation.hold_tasks();
                system.confirmation.urge(system.time);
            }
            Some(Advance::Released(staged, digest)) => {
                system.programs.swap(staged.plan.builds.clone(), system.slot);
                system.confirmation.quarantines.lift();
                self.swapping.released = (!is_replaced).then_some((staged, digest));
                self.report(Observation::Released(self.system.slot.next()));
            }
            None => {}
        }
    }

    pub(super) fn on_standby(&mut self, turn: u64, report: StandbyReport) {
        if turn == self.swapping.turn {
            (self.swapping.report, self.swapping.has_offered) = (Some(report), false);
            self.swapping.waited_ms = 0;
        }
    }

    /// Another state replaces the one that the standby has got. Its earlier passes stay useful.
    pub(super) fn forget_switch(&mut self) {
        self.swapping.released = None;
        if self.swapping.has_switched {
            self.set_standby(None);
        }
    }

    /// Does all that the step has made possible. A replay often finds the cancellation by then.
    pub(super) fn continue_swapping(&mut self) {
        if (self.staged().is_none() && self.swapping.standby.is_none()) || !self.has_own_state() {
            return;
        }
        let wanted = self.wanted_standby();
        if wanted != self.swapping.standby {
            self.set_standby(wanted);
        }
        if self.swapping.standby.is_some() && !self.swapping.has_switched && self.may_switch() {
            self.swapping.has_switched = true;
            self.swap(SwapEffect::Switch {
                chunks: self.resting_state(),
                is_released: self.swapping.is_due(),
            });
        }
        if let Some(vote) = self.stage_vote().filter(|_| !self.swapping.has_offered) {
            self.swapping.has_offered = true;
            self.offer_system(&SystemCommand::Staged { order: self.system.staging.order, vote });
        }
        self.take_over();
    }

    /// Ends a period.
    pub(super) fn tick_swapping(&mut self) {
        self.swapping.has_offered = false;
        if self.is_staging_due() {
            self.ask_for_slot();
        }
        if !self.swapping.is_due() || !self.has_own_state() {
            return;
        }
        let is_fetching = self.transfer.progress().is_some();
        self.swapping.waited_ms =
            if is_fetching { 0 } else { self.swapping.waited_ms + self.config.repeat_ms };
        let (slot, is_late) = (self.system.slot, self.swapping.waited_ms >= FETCH_MS);
        let switch_ms = self.staged().map_or(0, |staged| staged.plan.switch_ms);
        let hangs = self.swapping.waited_ms >= FETCH_MS.saturating_add(switch_ms);
        let why = match &self.swapping.report {
            Some(StandbyReport::Failed(_)) if is_late => return self.set_standby(None),
            Some(StandbyReport::Failed(why)) => why.clone(),
            Some(StandbyReport::Switched { .. }) if !self.has_agreed_state() => {
                "its migrations differ".to_owned()
            }
            _ if hangs || (is_late && !self.swapping.has_switched) => "it has missed the release".to_owned(),
            _ => return,
        };
        self.replace_state(Flaw::NoState(slot, why), slot);
    }

    /// Whether the release waits for a slot, which commands that hang must not hold up.
    pub(super) fn hurries_staging(&self) -> bool {
        self.stage_vote().is_some() || self.is_staging_due()
    }

    fn is_staging_due(&self) -> bool {
        self.system.staging.is_due(self.clock.plus_ms(self.system.timers.set_back_ms))
    }

    fn wanted_standby(&self) -> Option<Standby> {
        let Staged { plan, time, .. } = self.staged()?;
        let takes_part = self.swapping.is_due()
            || self.is_successor_in(&self.system)
            || (self.other_program().is_none() && !self.replaces_program());
        takes_part.then(|| Standby {
            order: self.system.staging.order,
            plan: plan.clone(),
            time: *time,
            scheduling: self.system.configurations.current().scheduling.clone(),
            current: self.running_program().program,
        })
    }

    fn set_standby(&mut self, standby: Option<Standby>) {
        let (turn, released) = (self.swapping.turn + 1, self.swapping.released.take());
        self.swapping = Swapping { turn, standby: standby.clone(), released, ..Swapping::default() };
        self.swap(standby.map_or(SwapEffect::Drop, |it| SwapEffect::Prepare { turn, standby: Box::new(it) }));
    }

    /// Whether the last state of the current program is where the next one takes it from.
    fn may_switch(&self) -> bool {
        let is_there = |slot: Slot| !self.replaces_process() || self.keeping.kept.1 >= slot;
        self.staged()
            .and_then(Staged::checkpoint)
            .is_some_and(|slot| self.draining != Some(slot) && is_there(slot))
    }

    /// The vote that the log lacks.
    fn stage_vote(&self) -> Option<StageVote> {
        let vote = match (self.swapping.report.as_ref()?, self.system.staging.switches_after()) {
            (StandbyReport::Ready, None) if !self.finishing.is_asked() => StageVote::Ready,
            // Without confirmation, only the certificate shows that the state before the switch is right.
            (StandbyReport::Switched { state, .. }, Some(slot))
                if self.confirms() || self.checkpoints.stable() >= slot =>
            {
                StageVote::Switched(state.changes)
            }
            (StandbyReport::Failed(why), _) => {
                StageVote::Failed(why.chars().take(REASON_CHARS_MAX).collect())
            }
            _ => return None,
        };
        self.system.staging.lacks(self.local.me, &vote).then_some(vote)
    }

    fn has_agreed_state(&self) -> bool {
        let Swapping { report, released, .. } = &self.swapping;
        matches!((report, released), (Some(StandbyReport::Switched { state, .. }), Some((_, agreed))) if state.changes == *agreed)
    }

    /// If no peer has the agreed state, the own one is the best there is. A replay still finds each answer
    /// that it would change, and the checkpoint shows whether the others have the same one. Until then the
    /// replica serves no client: it may only be cut off from the peers.
    fn take_over(&mut self) {
        let is_usable =
            self.has_agreed_state() || self.offline.is_some() || self.swapping.waited_ms >= FETCH_MS;
        let slot = self.system.slot;
        if !self.swapping.is_due() || !is_usable || self.executed < slot {
            return;
        }
        let Swapping {
            turn,
            standby: Some(standby),
            report: Some(StandbyReport::Switched { program, state }),
            ..
        } = self.swapping.clone()
        else {
            return;
        };
        let disputed = (!self.has_agreed_state()).then_some(slot);
        if disputed.is_some() {
            self.send_away();
        }
        self.swapping = Swapping { turn: turn + 1, ..Swapping::default() };
        self.hosted = standby.scheduling;
        self.note_swapped(program, disputed);
        self.confirming.note_swapped(state);
        self.swap(SwapEffect::TakeOver(slot));
        self.take_snapshot(slot);
    }

    fn swap(&mut self, effect: SwapEffect) {
        self.effects.push(Effect::Swap(effect));
    }
}
