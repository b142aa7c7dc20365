//! An upgrade that converts the stored state. The simulated conversion switches confirmation on, so the state
//! differs from the certified one.

use smr_crypto::Digest;
use smr_replica::{Found, Snapshot};
use smr_state::Section;
use smr_wire::Slot;

use super::World;
use crate::event::Fault;
use crate::observe::Violation;
use crate::setting::ANSWER_US;

/// Interval at which the administrator checks the replicas, in microseconds.
const LOOK_US: u64 = 20_000;

impl World {
    /// Lets all replicas finish, starts them with `program`, and releases that after their first checkpoint.
    /// The machine `lost` starts with an empty disk. Returns the slot of the converted state.
    ///
    /// # Errors
    /// The first violation.
    pub fn convert(&mut self, program: Digest, lost: Option<usize>) -> Result<Slot, Violation> {
        let all = self.roster();
        self.await_step("the last checkpoint", |world| {
            all.iter().for_each(|machine| world.finish(*machine));
            world.have_finished(&all) && all.iter().all(|machine| world.status(*machine).waiting == 0)
        })?;
        let slot = self.status(all[0]).finished.expect("all have finished");
        self.programs.converted = Some(slot);
        all.iter().for_each(|machine| self.install(*machine, program));
        lost.into_iter().for_each(|machine| self.schedule(self.now_us, Fault::Forget(machine)));
        self.await_step("a checkpoint after the conversion", |world| {
            all.iter().all(|machine| world.status(*machine).stable > slot)
        })?;
        self.await_step("the release", |world| world.release(program))?;
        Ok(slot)
    }

    /// What a replica resumes from, given the contents of its disk.
    pub(super) fn converted(&self, mut found: Found) -> Found {
        if let Some((certificate, image)) = &mut found.checkpoint
            && Some(certificate.checkpoint.slot) == self.programs.converted
        {
            let (mut system, application) = image.read().expect("it is certified");
            system.configurations.confirm_at_once(&self.genesis);
            *image = Snapshot::new(&system, Section::of_all(&application));
            assert!(image.digest() != certificate.checkpoint.digest, "the service confirms already");
        }
        found
    }

    fn await_step(
        &mut self,
        what: &str,
        mut has_come: impl FnMut(&mut World) -> bool,
    ) -> Result<(), Violation> {
        let deadline_us = self.now_us + ANSWER_US;
        while !has_come(self) {
            if self.now_us > deadline_us {
                return Err(Violation::Liveness(format!("{what} does not come")));
            }
            self.run(self.now_us + LOOK_US, u64::MAX)?;
        }
        Ok(())
    }
}
