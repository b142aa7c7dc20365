//! Moves files between the administrator and an agent, in parts, with the memory of one part.
//!
//! ```text
//!   Fetch(file)     -->  <-- Bytes(n), parts, Done
//!   Put(file, n)    -->  <-- Done,  parts -->  <-- Done
//! ```
//!
//! An agent may lie. So a [`FileName`] cannot lead out of its folder, and the receiver knows the length of a
//! file before it writes. No seed can be fetched: seeds leave a machine only by `Request::Keys`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_node::initial_state::INITIAL_FILE;
use smr_node::serve::GENESIS_FILE;
use smr_os::files::{FileError, is_gone, private_dir};
use smr_pack::paced::UNSYNCED_BYTES_MAX;
use smr_transport::frame::{read_frame, write_frame};
use tokio::fs::{File, OpenOptions};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Bytes of each part but the last one.
const PART_BYTES: u64 = 1 << 20;

/// How long a part may take, also over a slow line.
pub(super) const PART_TIMEOUT: Duration = Duration::from_secs(60);

/// Most files of a replica's stores.
pub(super) const FILES_MAX: usize = 1 << 16;

const NAME_BYTES_MAX: usize = 128;

/// The folders with the store of a replica, and with the last one that was damaged.
pub(super) const STORES: [&str; 2] = ["store", "store-damaged"];

/// The questions about files.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AboutFiles {
    FetchProgram(Digest),
    /// Asks for the names and lengths of the files in the stores.
    ListStores,
    Fetch(FileName),
    /// Only a replica without a genesis takes files.
    Put(FileName, u64),
}

/// A file in the directory of a replica, or in one of its [`STORES`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct FileName(String);

impl TryFrom<String> for FileName {
    type Error = &'static str;

    fn try_from(name: String) -> Result<FileName, Self::Error> {
        let file = name.split_once('/').filter(|(folder, _)| STORES.contains(folder));
        let file = file.map_or(name.as_str(), |(_, file)| file);
        let is_plain = file.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        if is_plain && !file.starts_with('.') && (1..=NAME_BYTES_MAX).contains(&file.len()) {
            Ok(FileName(name))
        } else {
            Err("this names no file of a replica")
        }
    }
}

impl FileName {
    /// The initial state counts, because it is the base of a log without a checkpoint.
    pub(super) fn is_in_store(&self) -> bool {
        self.0.contains('/') || self.0 == INITIAL_FILE
    }

    pub(super) fn within(&self, dir: &Path) -> PathBuf {
        dir.join(&self.0)
    }
}

/// The regular files in these folders of `dir`, with their lengths. The genesis comes last, because it shows
/// that the directory of a replica is complete.
pub(super) fn list(dir: &Path, folders: &[&str]) -> Result<Vec<(FileName, u64)>, FileError> {
    let mut files = Vec::new();
    for folder in folders {
        let mut read = || {
            for entry in fs::read_dir(dir.join(folder))? {
                let entry = entry?;
                let name = Path::new(folder).join(entry.file_name()).display().to_string();
                if let (Ok(name), true) = (FileName::try_from(name), entry.file_type()?.is_file()) {
                    files.push((name, entry.metadata()?.len()));
                }
            }
            Ok(())
        };
        match read() {
            Err(error) if !is_gone(&error) => return Err(FileError::io(&dir.join(folder), error)),
            _ => {}
        }
    }
    files.sort_by_key(|(name, _)| name.0 == GENESIS_FILE);
    Ok(files)
}

/// Gets the number of bytes of each part that has passed.
pub(super) type OnPart<'a> = &'a mut (dyn FnMut(u64) + Send);

/// A file that is about to be sent.
pub(super) struct Outgoing {
    path: PathBuf,
    file: File,
    pub(super) bytes: u64,
}

impl Outgoing {
    pub(super) async fn open(path: PathBuf) -> Result<Outgoing, FileError> {
        let failed = |error| FileError::io(&path, error);
        let file = File::open(&path).await.map_err(failed)?;
        let bytes = file.metadata().await.map_err(failed)?.len();
        Ok(Outgoing { path, file, bytes })
    }

    pub(super) async fn send(
        mut self,
        to: &mut (impl AsyncWrite + Unpin),
        on_part: OnPart<'_>,
    ) -> Result<(), TransferError> {
        let mut part = Vec::new();
        for length in parts(self.bytes) {
            part.resize(length, 0);
            self.file.read_exact(&mut part).await.map_err(|error| FileError::io(&self.path, error))?;
            in_time(write_frame(to, &part)).await?;
            on_part(length as u64);
        }
        in_time(to.flush()).await
    }
}

/// A file that is about to be received.
pub(super) struct Incoming {
    path: PathBuf,
    file: File,
}

impl Incoming {
    /// Replaces the file at `path`, and creates its directory.
    pub(super) async fn create(path: PathBuf, mode: u32) -> Result<Incoming, FileError> {
        path.parent().filter(|dir| !dir.exists()).map_or(Ok(()), private_dir)?;
        // A program that runs cannot be written to, and a link would lead to another file.
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(FileError::io(&path, error)),
            _ => {}
        }
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&path).await;
        Ok(Incoming { file: file.map_err(|error| FileError::io(&path, error))?, path })
    }

    /// Receives exactly so many bytes, and stores them durably.
    pub(super) async fn receive(
        mut self,
        bytes: u64,
        from: &mut (impl AsyncRead + Unpin),
        on_part: OnPart<'_>,
    ) -> Result<(), TransferError> {
        let (mut written, mut unsynced) = (Ok(()), 0);
        for length in parts(bytes) {
            let part = in_time(read_frame(from, length)).await?.filter(|part| part.len() == length);
            let part = part.ok_or_else(|| TransferError::Broken(io::ErrorKind::UnexpectedEof.into()))?;
            // After an error the other parts are still read, or they would pass for questions.
            if written.is_ok() {
                written = self.file.write_all(&part).await;
            }
            unsynced += length as u64;
            if written.is_ok() && unsynced >= UNSYNCED_BYTES_MAX {
                (written, unsynced) = (self.file.sync_data().await, 0);
            }
            on_part(length as u64);
        }
        let synced = async {
            written?;
            // Only this reports an error of the last write.
            self.file.flush().await?;
            self.file.sync_all().await?;
            let dir = self.path.parent().filter(|dir| !dir.as_os_str().is_empty());
            File::open(dir.unwrap_or(Path::new("."))).await?.sync_all().await
        };
        Ok(synced.await.map_err(|error| FileError::io(&self.path, error))?)
    }
}

/// The lengths of the parts of a file.
fn parts(bytes: u64) -> impl Iterator<Item = usize> {
    let length = move |part| usize::try_from(PART_BYTES.min(bytes - part * PART_BYTES));
    (0..bytes.div_ceil(PART_BYTES)).map(move |part| length(part).expect("a part is small"))
}

async fn in_time<T>(passing: impl Future<Output = io::Result<T>>) -> Result<T, TransferError> {
    let passed = timeout(PART_TIMEOUT, passing).await;
    passed.unwrap_or_else(|late| Err(late.into())).map_err(TransferError::Broken)
}

#[derive(Debug, thiserror::Error)]
pub(super) enum TransferError {
    #[error("the connection broke: {0}")]
    Broken(io::Error),
    #[error(transparent)]
    File(#[from] FileError),
}

#[cfg(test)]
mod tests;
