//! The programs that an agent received, in files that their digests name.

use std::fs;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use smr_crypto::Digest;
use smr_node::files::{FileError, private_dir};
use smr_node::program::digest;
use tokio::fs::OpenOptions;
use tokio::io::{AsyncRead, AsyncWriteExt};

use super::protocol::{PROGRAM_BYTES_MAX, PROGRAM_PART_BYTES};
use smr_transport::frame::read_frame;

#[derive(Clone, Debug)]
pub(super) struct Programs {
    dir: PathBuf,
    /// The program of the agent, which also contains the built-in applications.
    own: (Digest, PathBuf),
}

impl Programs {
    pub(super) fn in_dir(dir: PathBuf) -> Result<Programs, FileError> {
        let path = std::env::current_exe().map_err(|error| FileError::io(&dir, error))?;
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
        write(&part, bytes, from).await?;
        let received = digest(&part)?;
        if received != program {
            return Err(ReceiveError::Other { received });
        }
        fs::rename(&part, self.path(program)).map_err(|error| FileError::io(&part, error).into())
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

async fn write(path: &Path, bytes: u64, from: &mut (impl AsyncRead + Unpin)) -> Result<(), ReceiveError> {
    let failed = |error| ReceiveError::from(FileError::io(path, error));
    // A file that runs cannot be written to, so an earlier part is removed first.
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
        _ => {}
    }
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create_new(true).mode(0o700);
    let mut file = OpenOptions::from(options).open(path).await.map_err(failed)?;
    let mut received = 0;
    while received < bytes {
        let part = read_frame(from, PROGRAM_PART_BYTES).await.map_err(ReceiveError::Broken)?;
        let part = part.filter(|part| !part.is_empty()).ok_or(ReceiveError::Short)?;
        received += part.len() as u64;
        file.write_all(&part).await.map_err(failed)?;
    }
    file.sync_all().await.map_err(failed)
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ReceiveError {
    #[error("the program has more than {PROGRAM_BYTES_MAX} bytes")]
    TooLarge,
    #[error("the program ended too early")]
    Short,
    #[error("the connection broke: {0}")]
    Broken(io::Error),
    #[error("the program that arrived is another one, {received}")]
    Other { received: Digest },
    #[error(transparent)]
    File(#[from] FileError),
}
