//! The reasons for which a trial cannot continue.

use std::fmt;
use std::process::ExitStatus;
use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};

/// Why a trial cannot continue.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TrialError {
    /// The application does not start.
    #[error(transparent)]
    Start(#[from] NotStarted),
    /// The process of a replica has exited. A Rust program is that process.
    #[error("the process of the program ended ({0})")]
    Exited(ExitStatus),
    /// With [`Fuzzing`](crate::Fuzzing): the application exits whenever it executes a certain command.
    #[error("the command ends each process of the application")]
    Crashes,
    /// With `Fuzzing`: a service would stop a command.
    #[error("the command computes or blocks for so long that a service would stop it")]
    Hangs,
    /// [`Limits::answer_timeout`](crate::Limits::answer_timeout) has passed.
    #[error("the program has not answered for {0:?}")]
    Silent(Duration),
    /// A replica exceeds [`Limits::memory_bytes_max`](crate::Limits::memory_bytes_max).
    #[error("the program takes more than {} MiB of memory", .0 >> 20)]
    Memory(u64),
    /// [`Limits::deadline`](crate::Limits::deadline) has passed.
    #[error("the time is up")]
    Deadline,
    /// The application has failed as a whole, not only at a command.
    #[error("{0}")]
    Failed(String),
}

/// Why an application did not start.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, BorshSerialize, BorshDeserialize)]
pub struct NotStarted {
    /// The reason.
    pub why: String,
    /// The last lines that it printed, unless they were shown.
    pub output: Vec<String>,
}

impl NotStarted {
    /// An error without output.
    pub fn new(why: impl fmt::Display) -> NotStarted {
        NotStarted { why: why.to_string(), output: Vec::new() }
    }
}

impl fmt::Display for NotStarted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the application did not start: {}", self.why)?;
        self.output.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}
