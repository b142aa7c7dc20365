//! Measures slots on the first replica of a trial.

use std::time::{Duration, Instant};

use smr_exec::HostCommand;
use smr_wire::Slot;

use super::{Trial, Tried};
use crate::error::TrialError;
use crate::messages::Request;
use crate::processes::ran_and_waited;

/// A trial that compares nothing any more, and starts no delayed command.
pub struct Stopwatch {
    trial: Trial,
    processes: Vec<u32>,
}

/// The times of a slot. Neither contains waits for a core, so other work on the machine matters little.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// Of the host and the application.
    pub processor: Duration,
    /// None of their threads could run.
    pub idle: Duration,
}

impl Stopwatch {
    /// Takes the processes of `trial`, which have to answer until `deadline`.
    #[must_use]
    pub fn new(mut trial: Trial, deadline: Instant) -> Stopwatch {
        trial.replicas[0].limits.iter_mut().for_each(|limits| limits.deadline = deadline);
        Stopwatch { processes: trial.replicas[0].process_ids(), trial }
    }

    /// Executes commands in one slot. The result has their outcomes, writes and failures.
    ///
    /// # Errors
    /// [`TrialError`]. The stopwatch must not be used afterwards.
    pub fn execute(&mut self, commands: Vec<HostCommand>) -> Result<(Tried, Times), TrialError> {
        let (work, replica) = (self.trial.next_slot(commands), &mut self.trial.replicas[0]);
        let before = ran_and_waited(&self.processes);
        replica.give(&work)?;
        let executed = replica
            .executed()?
            .map_err(|endless| if endless.crashes { TrialError::Crashes } else { TrialError::Hangs })?;
        let after = ran_and_waited(&self.processes);
        let [processor, waited] = [0, 1].map(|index| after[index].saturating_sub(before[index]));
        let took = Duration::from_millis(executed.took_ms.try_into().unwrap_or(u64::MAX));
        let writes =
            executed.results.into_iter().flat_map(|it| std::iter::repeat(it.word).zip(it.writes)).collect();
        let tried =
            Tried { outcomes: executed.outcomes, writes, failures: executed.failures, ..Tried::default() };
        Ok((tried, Times { processor, idle: took.saturating_sub(processor + waited) }))
    }

    /// Returns to the initial state.
    ///
    /// # Errors
    /// As [`Stopwatch::execute`].
    pub fn reset(&mut self) -> Result<(), TrialError> {
        self.trial.slot = Slot(0);
        self.trial.replicas[0].restore(Slot(0), &self.trial.initial.1)?;
        self.processes = self.trial.replicas[0].process_ids();
        Ok(())
    }

    /// Whether a snapshot can answer this command.
    ///
    /// # Errors
    /// As [`Stopwatch::execute`].
    pub fn only_reads(&mut self, command: &[u8]) -> Result<bool, TrialError> {
        self.trial.replicas[0].ask(&Request::OnlyReads(command.into()))
    }

    /// As the application has declared.
    #[must_use]
    pub fn is_atomic(&self) -> bool {
        self.trial.replicas[0].hello.is_atomic
    }
}
