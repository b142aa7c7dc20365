//! The reasons for which a trial cannot continue.

use std::fmt;
use std::process::ExitStatus;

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
