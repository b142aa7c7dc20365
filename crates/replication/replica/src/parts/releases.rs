//! The replica's side of a release, and what a replica does whose program the log does not name; see
//! [`crate::programs`].
//!
//! ```text
//!   state restored, another program is named --> resting: slots without commands pass the application by
//!     Release names this program --> the application continues with the restored state
//!     a slot has a command       --> the replica ends, so that the right program is started
//! ```

mod scheduler;
pub(crate) mod swap;

use smr_consensus::batch::{Batch, EntryBody};
use smr_crypto::Digest;
use smr_genesis::parameters::scheduling::Scheduling;
use smr_state::Chunk;
use smr_wire::Slot;

use self::swap::Swapping;
use super::context::Context;
use super::finishing::{Finishing, has_commands};
use super::health::Health;
use super::slots::Slots;
use crate::interface::effect::{Effect, WhichHost};
use crate::interface::swap::SwapEffect;
use crate::orders::Order;
use crate::state::programs::{Cancelled, OtherProgram, Right, Running};
use crate::state::system::SystemState;

#[derive(Clone, Debug)]
pub(crate) struct Releases {
    releasing: Releasing,
    swapping: Swapping,
    /// The scheduler of the current host.
    hosted: Scheduling,
}

impl Releases {
    pub(crate) fn new(hosted: Scheduling) -> Releases {
        Releases { releasing: Releasing::default(), swapping: Swapping::default(), hosted }
    }

    pub(crate) fn take_snapshot(&self, slot: Slot, health: &Health, cx: &mut Context) {
        if self.swapping.is_due() || health.lacks_state() {
            return;
        }
        self.bring_up_to(slot, cx);
        cx.effects.push(Effect::Checkpoint { slot, strategy: cx.config.checkpoints });
    }

    pub(crate) fn running_program(&self) -> Running {
        self.releasing.running
    }

    /// The program that executes the next slot, if it is not that of this replica.
    pub(crate) fn other_program(&self, cx: &Context) -> Option<OtherProgram> {
        self.other_program_in(&cx.system)
    }

    /// Whether the log names another program, or has yet to decide between two.
    pub(crate) fn is_unreleased(&self, cx: &Context) -> bool {
        self.other_program(cx).is_some()
            || cx.system.confirmation.is_release_tentative
            || self.is_switching(cx)
    }

    /// Whether the administrator may wait for this replica to finish.
    pub(crate) fn should_finish(&self, finishing: &Finishing, cx: &Context) -> bool {
        let is_cancelled = Cancelled::last(&cx.system.programs.released).is_some();
        finishing.is_asked() || (is_cancelled && self.other_program(cx).is_some())
    }

    /// Whether this replica executes the next slot in the place of the program that the log names.
    pub(crate) fn replaces_program(&self, cx: &Context) -> bool {
        let running = self.releasing.running;
        running.right == Right::All
            && cx.system.programs.allow(Running { right: Right::Released, ..running }).is_err()
    }

    pub(crate) fn other_program_in(&self, system: &SystemState) -> Option<OtherProgram> {
        system.programs.allow(self.releasing.running).err()
    }

    pub(crate) fn resting_state(&self) -> Option<Vec<Chunk>> {
        self.releasing.resting.clone()
    }

    pub(crate) fn note_swapped(&mut self, program: Digest, disputed: Option<Slot>) {
        let disputed = disputed.or(self.releasing.disputed);
        self.releasing =
            Releasing { running: Running { program, right: Right::Released }, resting: None, disputed };
    }

    /// Whether `system` switches to the program of this process, which needs no code of the current one.
    pub(crate) fn is_successor_in(&self, system: &SystemState) -> bool {
        system.staging.staged.as_ref().is_some_and(|staged| {
            staged.checkpoint().is_some()
                && staged.plan.builds.contains(&self.releasing.running.program)
                && staged.plan.migrating.reverses.is_none()
                && self.other_program_in(system).is_some()
        })
    }

    pub(crate) fn follow(&self, system: &SystemState) -> Option<Effect> {
        let named = self.other_program_in(system).and(system.programs.last())?;
        Some(Effect::Swap(SwapEffect::Follow(named.builds.clone())))
    }

    /// Lets a resting application have its state after `slot`, which no command has changed.
    fn bring_up_to(&self, slot: Slot, cx: &mut Context) {
        if let Some(chunks) = self.releasing.resting.clone() {
            cx.effects.push(Effect::Restore { slot, chunks, host: WhichHost::Same });
        }
    }

    /// Whether another program has to execute the next decided slot.
    pub(crate) fn is_barred(&self, slots: &Slots, cx: &Context) -> bool {
        let next = slots.decided().front().filter(|_| self.other_program(cx).is_some());
        next.filter(|_| !self.swapping.is_due() && !self.is_successor_in(&cx.system)).is_some_and(
            |(_, batch)| {
                cx.system.confirmation.has_carried()
                    || cx.system.staging.staged.is_some()
                    || has_commands(batch)
                    || reverses(batch, cx)
            },
        )
    }

    /// The program that a log needs for its first slots, if it is not that of this replica.
    pub(crate) fn barring_builds<'a>(
        &self,
        health: &Health,
        slots: &Slots,
        cx: &'a Context,
    ) -> Option<&'a [Digest]> {
        let is_stuck = self.releasing.resting.is_some() && (self.is_barred(slots, cx) || health.is_halted());
        Some(&self.other_program(cx).filter(|_| is_stuck).and(cx.system.programs.last())?.builds)
    }

    pub(crate) fn set_running(&mut self, running: Running) {
        self.releasing.running = running;
    }

    pub(crate) fn disputed_release(&self) -> Option<Slot> {
        self.releasing.disputed
    }

    /// Keeps a restored state at rest if the log names another program.
    pub(crate) fn note_state(&mut self, system: &SystemState, state: &[Chunk], cx: &mut Context) {
        if system.staging.staged.is_some() || !system.programs.is_state_of(&self.releasing.running.program) {
            Chunk::distrust(state);
        }
        self.releasing.resting = self.other_program_in(system).map(|_| state.to_vec());
        self.forget_switch(cx);
        if !self.is_successor_in(system) {
            cx.effects.extend(self.follow(system));
        }
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.releasing.resting.is_some()
    }

    /// Hands the resting state to the host, if the log names this program by now.
    pub(crate) fn end_rest_if_named(&mut self, slot: Slot, cx: &mut Context) {
        if self.other_program(cx).is_none() && !self.swapping.is_due() {
            self.bring_up_to(slot, cx);
            self.releasing.resting = None;
        }
    }
}

/// The program of this replica, and its part in the service.
#[derive(Clone, Debug, Default)]
pub(crate) struct Releasing {
    running: Running,
    /// The application's part of the restored state, while another program is named.
    resting: Option<Vec<Chunk>>,
    /// The slot of a staged release that this replica has followed with another state than the agreed one.
    disputed: Option<Slot>,
}

/// Whether the batch may reverse migrations, which only the named program can do.
fn reverses(batch: &Batch, cx: &Context) -> bool {
    batch.entries().iter().any(|entry| match entry.body() {
        EntryBody::Client(_) => false,
        EntryBody::System(entry) => matches!(
            Order::read(&entry.payload),
            Some(Order::Reversal(reversal)) if reversal.is_due(&cx.system)
        ),
    })
}
