//! The operations that only a fuzzer needs.

use smr_exec::host::HostState;
use smr_state::{Chunk, PageReader};
use smr_wire::Slot;

use super::{Trial, Tried};
use crate::error::TrialError;
use crate::replica::{Replica, Role};

/// Slots of delayed commands that [`Trial::skip`] runs on time.
const PUNCTUAL_SLOTS_MAX: u32 = 6;

impl Trial {
    /// Returns to the initial state and time, in the same processes.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn reset(&mut self) -> Result<(), TrialError> {
        (self.slot, self.now, self.waiting) = (Slot(0), self.initial.0, 0);
        self.checkpoint = (self.slot, self.initial.1.clone());
        self.replayed = self.checkpoint.clone();
        self.log.clear();
        self.replay()
    }

    /// Takes a checkpoint, and replaces the second replica by a new process that continues from it.
    ///
    /// # Errors
    /// [`TrialError`], also if the application does not restore exactly that state.
    pub fn restart(&mut self) -> Result<Tried, TrialError> {
        let difference = self.compare_states()?;
        self.replicas[1] = Replica::start(&self.program, Role::Second)?;
        self.continue_second(difference)
    }

    /// Takes a checkpoint. The second process restores the initial state, and then that. A replica that has
    /// lagged also restores into a used process.
    ///
    /// # Errors
    /// As [`Trial::restart`].
    pub fn reload(&mut self) -> Result<Tried, TrialError> {
        let difference = self.compare_states()?;
        check_restore(&mut self.replicas[1], Slot(0), &self.initial.1)?;
        self.continue_second(difference)
    }

    fn continue_second(&mut self, difference: Option<String>) -> Result<Tried, TrialError> {
        check_restore(&mut self.replicas[1], self.checkpoint.0, &self.checkpoint.1)?;
        Ok(Tried { differences: Vec::from_iter(difference), ..Tried::default() })
    }

    /// As [`Trial::pass`], but after a few slots the time jumps, as it does after an outage. So a timer that
    /// sets itself again takes bounded time.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn skip(&mut self, time_ms: u64) -> Result<Tried, TrialError> {
        let end = self.now.plus_ms(time_ms);
        let punctual = self.execute_due(end, PUNCTUAL_SLOTS_MAX)?;
        self.now = end;
        Ok(punctual.then(self.execute_due(end, 1)?))
    }

    /// The application's part of the last checkpoint, unless it has containers.
    #[must_use]
    pub fn own_snapshot(&self) -> Option<&[Chunk]> {
        own_snapshot(&self.checkpoint.1)
    }

    /// Whether the application has a process beside its replica. Such a one takes longer to start.
    #[must_use]
    pub fn has_process(&self) -> bool {
        self.replicas[0].hello.has_process
    }

    /// The memory of the first application. That of its replica counts only if they share a process.
    #[must_use]
    pub fn application_bytes(&self) -> u64 {
        self.replicas[0].application_bytes()
    }
}

fn check_restore(replica: &mut Replica, slot: Slot, chunks: &[Chunk]) -> Result<(), TrialError> {
    replica.restore(slot, chunks)?;
    if own_snapshot(chunks).is_some() && own_snapshot(&replica.checkpoint(slot)?) != own_snapshot(chunks) {
        return Err(TrialError::Failed("after a restore, the snapshot is not the restored one".to_owned()));
    }
    Ok(())
}

fn own_snapshot(chunks: &[Chunk]) -> Option<&[Chunk]> {
    let (_, application) = HostState::read(chunks).ok()?;
    PageReader::begin(application).is_none().then_some(application)
}
