//! The replicas on which a trial looks for lost updates and deadlocks.

use smr_app::host::JsonNumbers;
use smr_app::state::Chunk;
use smr_app::{SlotRules, SlotWork};
use smr_replica::scheduling::Scheduling;
use smr_serial::{Ran, Schedule, Scratch};

use super::TrialError;
use super::replica::{Executed, Replica};
use crate::host::Remote;
use crate::process::GRACE;

/// A replica for each scheduler. Its process starts when a check first needs it.
#[derive(Default)]
pub(super) struct Spares {
    auto: Option<Replica>,
    sequential: Option<Replica>,
}

impl Spares {
    /// Ends the processes, and waits for that.
    pub(super) fn close(&mut self) {
        for replica in [self.auto.take(), self.sequential.take()].into_iter().flatten() {
            let _ = replica.host.link.close(GRACE).recv();
        }
    }
}

/// The spare replicas, with the application that they run.
pub(super) struct SparesOf<'a>(pub(super) &'a mut Spares, pub(super) &'a Remote);

impl SparesOf<'_> {
    /// As [`Scratch::run`], under these rules.
    pub(super) fn run_under(
        &mut self,
        schedule: Schedule,
        state: &[Chunk],
        work: &SlotWork,
        rules: &SlotRules,
    ) -> Result<Ran, TrialError> {
        let (spare, scheduling) = match schedule {
            Schedule::Auto => (&mut self.0.auto, Scheduling::auto()),
            Schedule::Sequential => (&mut self.0.sequential, Scheduling::sequential()),
        };
        // After an error the replica is dropped, because it may still wait for a command.
        let replica = spare.take().map_or_else(|| Replica::hosting(self.1, &scheduling), Ok)?;
        replica.restore(work.slot.minus(1), state.to_vec())?;
        replica.give(work, rules)?;
        let endless = |_| TrialError::Failed("a command does not end".to_owned());
        let Executed { outcomes, late, results } = replica.executed()?.map_err(endless)?;
        let state = replica.checkpoint(work.slot)?;
        *spare = Some(replica);
        Ok(Ran { outcomes, late, results, state })
    }
}

impl Scratch for SparesOf<'_> {
    fn run(&mut self, schedule: Schedule, state: &[Chunk], work: &SlotWork) -> Result<Ran, String> {
        self.run_under(schedule, state, work, &SlotRules::new(JsonNumbers::Exact))
            .map_err(|error| error.to_string())
    }
}
