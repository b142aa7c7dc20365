//! The programs that an agent received, in files that their digests name.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use smr_crypto::Digest;
use smr_node::files::{FileError, private_dir};
use smr_node::program::{self, digest};
use tokio::io::AsyncRead;

use super::protocol::PROGRAM_BYTES_MAX;
use super::transfer::{Incoming, TransferError};

#[derive(Clone, Debug)]
pub(super) struct Programs {
    dir: PathBuf,
    /// The program of the agent, which also contains the built-in applications.
    own: (Digest, PathBuf),
}

impl Programs {
    pub(super) fn in_dir(dir: PathBuf) -> Result<Programs, FileError> {
        let path = if program::is_loaded() { Ok(program::this()) } else { std::env::current_exe() };
        let path = path.map_err(|error| FileError::io(&dir, error))?;
        Ok(Programs { dir, own: (digest(&path)?, path) })
    }

    pub(super) fn is_own(&self, program: Digest) -> bool {
        self.own.0 == program
    }

    pub(super) fn path(&self, program: Digest) -> PathBuf {
        let (own, path) = &self.own;
        if program == *own { path.clone() } else { self.dir.join(program.to_string()) }
    }

    /// The path of the program that `name` ends with.
    pub(super) fn named(&self, name: &Path) -> Option<PathBuf> {
        Some(self.path(name.file_name()?.to_str()?.parse().ok()?))
    }

    pub(super) fn has(&self, program: Digest) -> bool {
        self.path(program).exists()
    }

    /// Receives a program of so many bytes, in frames. A part of a program never gets its name.
    pub(super) async fn receive(
        &self,
        program: Digest,
        bytes: u64,
        from: &mut (impl AsyncRead + Unpin),
    ) -> Result<(), ReceiveError> {
        if bytes > PROGRAM_BYTES_MAX {
            return Err(ReceiveError::TooLarge);
        }
        private_dir(&self.dir)?;
        let part = self.dir.join("part");
        Incoming::create(part.clone(), 0o700).await?.receive(bytes, from, &mut |_| ()).await?;
        let received = digest(&part)?;
        if received != program {
            return Err(ReceiveError::Other { received });
        }
        fs::rename(&part, self.path(program)).map_err(|error| FileError::io(&part, error).into())
    }

    /// Deletes a program that was received. After a failure, the next start of the replica deletes it.
    pub(super) fn remove(&self, program: &Path) {
        if program != self.own.1 {
            let _ = fs::remove_file(program);
        }
    }

    /// Deletes all programs but one. The administrator has the others.
    pub(super) fn keep_only(&self, program: Digest) -> io::Result<()> {
        for entry in fs::read_dir(&self.dir)? {
            let path = entry?.path();
            if path != self.path(program) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ReceiveError {
    #[error("the program has more than {PROGRAM_BYTES_MAX} bytes")]
    TooLarge,
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error("the program that arrived is another one, {received}")]
    Other { received: Digest },
    #[error(transparent)]
    File(#[from] FileError),
}
