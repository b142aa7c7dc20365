//! Continues a trial with another version of its program, by the [steps](smr_exec::host::release) of a
//! service.

use std::io::{Write, stderr};

use smr_exec::host::release::{self, Report};
use smr_state::{Chunk, MigrationReport};

use super::scratch::Spares;
use super::{GRACE, Trial, Tried};
use crate::error::TrialError;
use crate::messages::{Request, StateAt};
use crate::program::{Printed, Program};
use crate::replica::{Replica, Role};

impl Trial {
    /// Takes a checkpoint, and continues with `program` in new processes. The inner error says why the
    /// release is refused; the current program stays then.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn release(&mut self, program: Program) -> Result<Result<Tried, String>, TrialError> {
        let differences = self.compare_states()?.into_iter().collect();
        let (replicas, chunks) = match self.rehearse(&program) {
            Ok(next) => next,
            Err(why) => return Ok(Err(why.to_string())),
        };
        Replica::close(&mut self.replicas, GRACE);
        (self.program, self.replicas, self.checkpoint.1) = (program, replicas, chunks);
        (self.spares, self.replayed) = (Spares::default(), self.checkpoint.clone());
        self.replay()?;
        self.begins_release = true;
        Ok(Ok(Tried { differences, ..Tried::default() }.then(self.execute_timed()?)))
    }

    /// The replicas of the next program, and the state with which they begin.
    fn rehearse(&self, program: &Program) -> Result<([Replica; 2], Vec<Chunk>), TrialError> {
        let mut replicas = Replica::pair(program)?;
        let (name, next) = (&self.replicas[0].hello.name, &mut replicas[1]);
        if next.hello.name != *name {
            return Err(TrialError::Failed(format!(
                "the application is `{name}`, not `{}`",
                next.hello.name
            )));
        }
        let (slot, chunks) = self.checkpoint.clone();
        let mut state = StateAt { slot, chunks, time: self.now };
        if let Some(first) = next.ask(&Request::FirstToReverse(state.chunks.clone()))? {
            let reverse = Request::Reverse { state: state.clone(), first };
            let start = || Replica::start(&self.program, Role::Second);
            let mut pair = [start()?, start()?];
            let reversed: Vec<Chunk> = pair[0].ask(&reverse)?;
            pair[1].ask::<Vec<Chunk>>(&reverse)?;
            compare(&mut pair)?;
            let current = std::mem::replace(&mut state.chunks, reversed.clone());
            next.ask::<()>(&Request::CheckReversed { current, reversed })?;
        }
        let report: Report = next.ask(&Request::Rehearse(state.clone()))?;
        report.check().map_err(TrialError::Failed)?;
        replicas[0].restore(slot, &state.chunks)?;
        compare(&mut replicas)?;
        for warning in report.warnings().iter().filter(|_| program.printed == Printed::Shown) {
            let _ = writeln!(stderr(), "warning: {warning}");
        }
        Ok((replicas, state.chunks))
    }
}

/// Fails if the last migrations of two processes have different results.
fn compare(pair: &mut [Replica; 2]) -> Result<(), TrialError> {
    let [one, other] =
        pair.each_mut().map(|replica| replica.ask::<Vec<MigrationReport>>(&Request::Migrations));
    release::compare(&one?, &other?).map_err(TrialError::Failed)
}
