//! The replicas on which a trial looks for lost updates and deadlocks.

use smr_exec::SlotWork;
use smr_state::Chunk;

use crate::error::TrialError;
use crate::interleavings::{Ran, Schedule, Scratch};
use crate::messages::Executed;
use crate::program::Program;
use crate::replica::{Replica, Role};

/// A replica for each scheduler. Its process starts when a check first needs it.
#[derive(Default)]
pub(super) struct Spares {
    auto: Option<Replica>,
    sequential: Option<Replica>,
}

/// The spare replicas, with the application that they run.
pub(super) struct SparesOf<'a>(pub(super) &'a mut Spares, pub(super) &'a Program);

impl SparesOf<'_> {
    /// As [`Scratch::run`], with the kind of a failure.
    pub(super) fn try_run(
        &mut self,
        schedule: Schedule,
        state: &[Chunk],
        work: &SlotWork,
    ) -> Result<Ran, TrialError> {
        let spare = match schedule {
            Schedule::Auto => &mut self.0.auto,
            Schedule::Sequential => &mut self.0.sequential,
        };
        // After an error the replica is dropped, because it may still wait for a command.
        let mut replica = spare.take().map_or_else(|| Replica::start(self.1, Role::Spare(schedule)), Ok)?;
        replica.restore(work.slot.minus(1), state)?;
        replica.give(work)?;
        let endless = |_| TrialError::Failed("a command does not end".to_owned());
        let Executed { outcomes, late, results, .. } = replica.executed()?.map_err(endless)?;
        let state = replica.checkpoint(work.slot)?;
        *spare = Some(replica);
        Ok(Ran { outcomes, late, results, state })
    }
}

impl Scratch for SparesOf<'_> {
    fn run(&mut self, schedule: Schedule, state: &[Chunk], work: &SlotWork) -> Result<Ran, String> {
        self.try_run(schedule, state, work).map_err(|error| error.to_string())
    }
}
