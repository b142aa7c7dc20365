//! Leads this replica from one program to the next.

use smr_consensus::Protocol;
use smr_crypto::Digest;
use smr_exec::SlotWork;
use smr_state::Chunk;
use smr_wire::Slot;

use super::Replica;
use crate::interface::effect::{Effect, WhichHost};
use crate::interface::status::{Flaw, Halt};
use crate::interface::swap::SwapEffect;
use crate::parts::confirming::Report;
use crate::parts::finishing::MARKERS;
use crate::parts::health::Restoring;
use crate::parts::releases::swap::Successor;
use crate::state::programs::{OtherProgram, Running};
use crate::state::system::SystemState;

// Releases; see `parts/releases.rs`.
impl Replica {
    /// Names the program of this replica, before it starts.
    #[must_use]
    pub fn running(mut self, running: Running) -> Replica {
        self.releases.set_running(running);
        self
    }

    /// The program that executes the next slot, if it is not that of this replica.
    pub fn other_program(&self) -> Option<OtherProgram> {
        self.releases.other_program(&self.cx)
    }

    /// Notes the state that the application restores. It rests if another program is named there.
    pub(super) fn note_restored(&mut self, system: &SystemState, state: &[Chunk]) {
        self.confirming.note_restored(state);
        self.releases.note_state(system, state, &mut self.cx);
    }

    /// Halts if a switch to the program of this process has ended without its release.
    pub(super) fn leave_cancelled_program(&mut self) {
        if let Some(other) = self.other_program().filter(|_| !self.releases.is_switching(&self.cx)) {
            self.cx.effects.extend(self.releases.follow(&self.cx.system));
            self.halt(Halt::OtherProgram(other));
        }
    }

    /// Hands a slot to the application. A resting application skips it: the slot has no commands. If a
    /// release in the slot named this program, the application continues after it.
    pub(super) fn execute(&mut self, work: SlotWork) {
        let slot = work.slot;
        if !self.releases.is_resting() {
            return self.confirming.give(work, &self.releases, &mut self.cx);
        }
        self.releases.end_rest_if_named(slot, &mut self.cx);
        self.on_executed(slot, Report::default(), None);
    }

    /// The program that a log needs for its first slots, if it is not that of this replica.
    pub fn barring_builds(&self) -> Option<&[Digest]> {
        self.releases.barring_builds(&self.health, &self.slots, &self.cx)
    }

    /// Ends a period. Ends the replica if another program has to continue, as soon as that can begin with the
    /// last checkpoint. Otherwise it would have to execute commands that only this program may execute.
    pub(super) fn tick_program(&mut self) {
        if !self.releases.is_barred(&self.slots, &self.cx) || self.health.is_halted() {
            return;
        }
        let kept = self.storage.kept();
        match self.other_program() {
            // The program of a converted state never runs again.
            Some(other) if kept >= self.cx.system.programs.checkpoint() && !self.is_converted() => {
                self.cx.effects.extend(self.releases.follow(&self.cx.system));
                self.halt(Halt::OtherProgram(other));
            }
            _ => self.want_state(self.cx.system.slot.next()),
        }
    }

    /// Halts because the application cannot read a certified state: this is the wrong program for it.
    pub(super) fn cannot_read(&mut self, system: &SystemState, why: String) {
        match self.releases.other_program_in(system) {
            Some(other) => self.halt(Halt::OtherProgram(OtherProgram { unreadable: Some(why), ..other })),
            None => self.cannot_restore(why),
        }
    }
}

// The planned end of a program; see `parts/finishing.rs`.
impl Replica {
    pub(super) fn on_finish(&mut self) {
        self.finishing.note_asked();
        self.open_slots(MARKERS);
    }

    /// Offers the order for a checkpoint or the next marker, after a slot was admitted.
    pub(super) fn continue_finishing(&mut self) {
        if self.is_primary() {
            self.open_slots(1);
        }
    }

    /// Ends a period. Markers may have been lost, and so may the administrator.
    pub(super) fn tick_finishing(&mut self) {
        self.finishing.count_down();
        if self.finishing.needs_checkpoint(&self.cx)
            && let Some(order) = self.orders.checkpoint_order(&view!(self), &self.cx)
        {
            self.slots.offer_system(&order, &mut self.cx);
        } else {
            self.open_slots(1);
        }
    }

    /// Offers the order for a checkpoint, or some fill markers, if the administrator waits for a
    /// checkpoint after a later slot.
    pub(super) fn open_slots(&mut self, markers: u64) {
        if !self.finishing.needs_checkpoint(&self.cx) {
            return;
        }
        if let Some(order) = self.orders.checkpoint_order(&view!(self), &self.cx) {
            // A command that is ordered later would need another checkpoint.
            let is_drained =
                self.engine().status().waiting == 0 && !self.cx.system.confirmation.has_carried();
            if !self.finishing.is_asked() || is_drained {
                self.slots.offer_system(&order, &mut self.cx);
            }
            return;
        }
        self.finishing.offer_markers(markers, &self.slots, &mut self.cx);
    }

    /// The slot of the last snapshot on disk, if it covers every command that this replica voted for, and if
    /// no later state is being installed.
    pub fn finished(&self) -> Option<Slot> {
        self.finishing.finished(&self.health, &self.storage, &self.cx)
    }
}

// Another scheduler; see `parts/releases/scheduler.rs`.
impl Replica {
    /// Replaces the host if the configuration that begins after `slot` has another scheduler.
    pub(super) fn replace_host(&mut self, slot: Slot) {
        let needed = self.cx.system.configurations.current().scheduling.clone();
        // The next program need not be able to restore this state. Its standby has the right scheduler.
        if *self.releases.hosted() == needed || self.releases.is_successor_in(&self.cx.system) {
            return;
        }
        let image =
            self.checkpoints.image(slot).expect("a configuration begins with a state that is on disk");
        match image.read() {
            Ok((_, chunks)) => {
                self.releases.set_hosted(needed.clone());
                self.health.begin_restoring(Restoring::Rescheduled(slot));
                self.cx.effects.push(Effect::Restore { slot, chunks, host: WhichHost::Scheduled(needed) });
            }
            Err(why) => self.cannot_restore(why.to_string()),
        }
    }

    /// Continues with the new host. Returns false if it restored something else.
    pub(super) fn on_rescheduled(&mut self, slot: Slot, result: &Result<(), String>) -> bool {
        if !self.health.end_rescheduling(slot) {
            return false;
        }
        match result {
            Ok(()) => self.admit_decided(),
            Err(why) => self.cannot_restore(why.clone()),
        }
        true
    }
}

// Staged releases; see `parts/releases/swap.rs`.
impl Replica {
    /// Does all that the step has made possible. A replay often finds the cancellation by then.
    pub(super) fn continue_swapping(&mut self) {
        if self.releases.tend_standby(
            &self.checkpoints,
            &self.health,
            &self.slots,
            &self.storage,
            &self.finishing,
            &mut self.cx,
        ) {
            self.take_over();
        }
    }

    /// Ends a period.
    pub(super) fn tick_swapping(&mut self) {
        let Some(why) = self.releases.watch_standby(&self.transfer, &self.health, &self.slots, &mut self.cx)
        else {
            return;
        };
        let slot = self.cx.system.slot;
        self.replace_state(Flaw::NoState(slot, why), slot);
    }

    /// If no peer has the agreed state, the own one is the best there is. A replay still finds each answer
    /// that it would change, and the checkpoint shows whether the others have the same one. Until then the
    /// replica serves no client: it may only be cut off from the peers.
    fn take_over(&mut self) {
        let Some(Successor { scheduling, program, state }) = self.releases.successor(&self.slots, &self.cx)
        else {
            return;
        };
        let slot = self.cx.system.slot;
        let disputed = (!self.releases.has_agreed_state()).then_some(slot);
        if disputed.is_some() {
            self.replies.send_away(&mut self.cx);
        }
        self.releases.end_swap(scheduling);
        self.releases.note_swapped(program, disputed);
        self.confirming.note_swapped(state);
        self.cx.swap(SwapEffect::TakeOver(slot));
        self.releases.take_snapshot(slot, &self.health, &mut self.cx);
    }
}
