//! Why an operation has failed.

use std::fmt::Display;

use smr_orchestrator::RemoveError;
use smr_records::error::DeployError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No service would take the request.
    #[error("{what}")]
    Arguments { what: String, help: Option<String> },
    #[error("{what}")]
    Failed { what: String, help: Option<String> },
    #[error(transparent)]
    Deploy(#[from] DeployError),
}

impl Error {
    pub fn failed(what: impl Display) -> Error {
        Error::Failed { what: what.to_string(), help: None }
    }

    pub(crate) fn arguments(what: impl Display) -> Error {
        Error::Arguments { what: what.to_string(), help: None }
    }

    pub(crate) fn with_help(self, help: impl Display) -> Error {
        let (what, help) = (self.to_string(), Some(help.to_string()));
        match self {
            Error::Arguments { .. } => Error::Arguments { what, help },
            _ => Error::Failed { what, help },
        }
    }

    /// The advice for a user of the machine that administers the service.
    #[must_use]
    pub fn help(&self) -> Option<String> {
        match self {
            Error::Arguments { help, .. } | Error::Failed { help, .. } => help.clone(),
            Error::Deploy(error) => error.help(),
        }
    }

    /// The error for a reader who has no access to the files of that machine.
    #[must_use]
    pub fn cause(&self) -> String {
        match self {
            Error::Deploy(DeployError::Failed { error, .. } | DeployError::NotResumed { error, .. }) => {
                error.to_string()
            }
            error => error.to_string(),
        }
    }
}

impl From<RemoveError> for Error {
    fn from(error: RemoveError) -> Error {
        Error::Failed { what: error.to_string(), help: error.help() }
    }
}
