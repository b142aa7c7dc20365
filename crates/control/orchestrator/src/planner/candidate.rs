//! The program that `up` is about to release, and what follows if that fails.

use smr_machines::rehearsal::Rehearsal;
use smr_plan::Atomicity;
use smr_records::builds::Builds;

use super::method::Fitness;

pub(super) struct Candidate {
    pub(super) builds: Builds,
    pub(super) atomicity: Atomicity,
    pub(super) rehearsal: Option<Rehearsal>,
    pub(super) fitness: Fitness,
    /// Whether it has rehearsed a second time, because the service had no current state at first.
    pub(super) has_retried: bool,
}

/// What `up` does after a failure.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fallback {
    Fail,
    /// It continues with the current program.
    Stay,
    /// It returns to the previous program, if the current one has answered no command.
    GoBack,
    /// It restarts the replicas with the previous `smrcloud`, one at a time.
    RollBack,
}

impl Candidate {
    /// The oldest migration that the current program has to reverse for it.
    pub(super) fn reverses(&self) -> Option<String> {
        if let Some(Rehearsal::Reverses { migration }) = &self.rehearsal {
            Some(migration.clone())
        } else {
            None
        }
    }
}
