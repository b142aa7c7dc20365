//! The text that the administrator deposits at a machine. The machine can neither read nor forge it.

use std::io;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use smr_crypto::Digest;
use smr_os::files::{self, FileError, Secrecy};

const FILE: &str = "deposit";

/// Enough for the largest record.
const BYTES_MAX: usize = 12 << 20;

pub fn digest(text: &str) -> Digest {
    Digest::of("SMRCLOUD-DEPOSIT-V1", &[text.as_bytes()])
}

/// A damaged file gives a text that the administrator does not accept, and then replaces.
pub(crate) fn read(dir: &Path) -> Result<Option<String>, FileError> {
    Ok(files::read(&dir.join(FILE), BYTES_MAX)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Compare and swap: stores `text` only if the current one has the digest `instead_of`.
pub(crate) fn replace(dir: &Path, text: &str, instead_of: Option<Digest>) -> Result<(), FileError> {
    static SWAP: Mutex<()> = Mutex::new(());
    let (_swap, path) = (SWAP.lock().unwrap_or_else(PoisonError::into_inner), dir.join(FILE));
    if read(dir)?.as_deref().map(digest) != instead_of {
        return Err(FileError::io(&path, io::Error::other("another command has just replaced it")));
    }
    files::write_atomically(&path, text.as_bytes(), Secrecy::Secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_writers_that_have_read_the_same_only_the_first_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        replace(dir.path(), "first", None).unwrap();
        replace(dir.path(), "second", Some(digest("first"))).unwrap();
        assert!(replace(dir.path(), "third", Some(digest("first"))).is_err());
        assert!(replace(dir.path(), "third", None).is_err());
        assert_eq!(read(dir.path()).unwrap().as_deref(), Some("second"));
    }
}
