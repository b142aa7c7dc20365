//! The failures of an archive. None contains a secret.

use smr_os::files::FileError;

use crate::location::Location;

/// Why an archive cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The endpoint or the credentials are missing or malformed.
    #[error("{0}")]
    Access(String),
    /// The store does not answer, or has a failure of its own. A later attempt may succeed.
    #[error("the store at {0} is unavailable: {1}")]
    Unavailable(String, String),
    /// The store has answered that the request is wrong or not allowed.
    #[error("the store at {0} refuses the request: {1}")]
    Refused(String, String),
    /// The location has no key.
    #[error("there is no archive at {0}")]
    NoArchive(Location),
    /// The key does not open.
    #[error("the passphrase does not open the archive at {0}")]
    Passphrase(Location),
    /// The key has an unknown form.
    #[error("the archive at {0} is from a later release of SMRCloud, or its object `key` is damaged")]
    Form(Location),
    /// The name of an object that should exist.
    #[error("the object {0} of the archive is missing")]
    Missing(String),
    /// The name of an object that is not as it was written.
    #[error("the object {0} of the archive is damaged")]
    Damaged(String),
    /// The name of an object, and its limit in bytes.
    #[error("the object {0} of the archive would exceed {1} bytes")]
    TooLarge(String, usize),
    /// Packs of a new manifest may have been deleted, so it was not kept.
    #[error("the upload took so long that parts of it may have expired")]
    Overtaken,
    /// The folder has failed.
    #[error(transparent)]
    File(#[from] FileError),
    /// The source of a program has failed.
    #[error("the program cannot be read: {0}")]
    Program(std::io::Error),
}

impl Error {
    /// Whether the store works, but has lost or changed an object.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self, Error::Missing(_) | Error::Damaged(_))
    }
}

/// `None` in place of [damage](Error::is_damage).
pub(crate) fn if_sound<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    result.map(Some).or_else(|error| if error.is_damage() { Ok(None) } else { Err(error) })
}
