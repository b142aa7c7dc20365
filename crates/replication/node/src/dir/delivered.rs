//! The programs between which a replica follows its log without the administrator; see
//! [`smr_replica::staging`]. Their files are beside that of its process, and their digests name them.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_os::files::{FileError, Secrecy, read_json, write_atomically};

use super::program;

/// In the directory of a replica.
pub const FILE: &str = "delivered.json";

const BYTES_MAX: usize = 1 << 12;

#[derive(Default, Serialize, Deserialize)]
struct Delivered {
    programs: Vec<Digest>,
    /// The last order for which a process has replaced itself, and how often.
    attempts: (u32, u32),
}

impl Delivered {
    /// Without the file, the replica only exits for another program.
    fn read(dir: &Path) -> Delivered {
        read_json(&dir.join(FILE), BYTES_MAX).ok().flatten().unwrap_or_default()
    }

    fn write(&self, dir: &Path) -> Result<(), FileError> {
        write_atomically(&dir.join(FILE), &serde_json::to_vec(self).expect("plain data"), Secrecy::Public)
    }
}

#[must_use]
pub fn programs(dir: &Path) -> Vec<Digest> {
    Delivered::read(dir).programs
}

/// # Errors
/// An IO error.
pub fn set(dir: &Path, programs: Vec<Digest>) -> Result<(), FileError> {
    let before = Delivered::read(dir);
    if before.programs == programs { Ok(()) } else { Delivered { programs, ..before }.write(dir) }
}

/// The last delivered program that is one of `builds`.
pub(crate) fn among(dir: &Path, builds: &[Digest]) -> Option<Digest> {
    programs(dir).into_iter().rfind(|program| builds.contains(program) && file(*program).exists())
}

pub(crate) fn file(program: Digest) -> PathBuf {
    program::location().with_file_name(program.to_string())
}

/// Notes that this process is about to replace itself for `order`. Returns the number of earlier attempts.
pub(crate) fn count_attempt(dir: &Path, order: u32) -> Result<u32, FileError> {
    let before = Delivered::read(dir);
    let earlier = if before.attempts.0 == order { before.attempts.1 } else { 0 };
    Delivered { attempts: (order, earlier.saturating_add(1)), ..before }.write(dir).map(|()| earlier)
}
