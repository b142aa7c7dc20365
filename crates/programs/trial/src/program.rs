//! How the replicas of a trial start.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use smr_wire::Timestamp;

use crate::interleavings::Schedule;

/// A program to try.
#[derive(Clone, Debug)]
pub struct Program {
    /// A program that [serves](crate::server::serve) a trial, and its arguments.
    pub command: Vec<OsString>,
    /// What becomes of the output of the first replica. That of the others is hidden.
    pub printed: Printed,
    /// With it, a trial replaces no process by itself, and stops at a command that never ends.
    pub fuzzing: Option<Fuzzing>,
}

impl Program {
    pub(crate) fn schedule(&self) -> Schedule {
        self.fuzzing.as_ref().map_or(Schedule::Auto, |fuzzing| fuzzing.schedule)
    }
}

/// What becomes of the output of a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Printed {
    /// It goes to standard error.
    Shown,
    /// It is discarded.
    Hidden,
}

/// The circumstances of a trial with generated commands.
#[derive(Clone, Debug)]
pub struct Fuzzing {
    /// Of the first and the second replica.
    pub machines: [Machine; 2],
    /// Of both replicas. Commands that run one after the other are not checked for lost updates.
    pub schedule: Schedule,
    /// The agreed time at the beginning.
    pub start: Timestamp,
    /// A process that exceeds them is killed.
    pub limits: Limits,
}

/// What a process sees of its machine.
#[derive(Clone, Debug, Default)]
pub struct Machine {
    /// Words before the command, such as `taskset -c 0`.
    pub wrapper: Vec<OsString>,
    /// They are added to the environment.
    pub variables: Vec<(String, OsString)>,
    /// The working directory, unless it is that of the trial.
    pub dir: Option<PathBuf>,
}

/// Bounds on the processes of a replica.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The end of the whole trial.
    pub deadline: Instant,
    /// Time for a slot, a checkpoint or a restore.
    pub answer_timeout: Duration,
    /// The resident memory of a replica with its application.
    pub memory_bytes_max: u64,
}
