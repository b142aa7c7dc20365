//! The large files of an offer on this server, named by their SHA-256: uploads, programs and backups.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use ring::digest::{Context, SHA256};
use smr_crypto::Digest;
use smr_offer_state::Sha256;
use tempfile::NamedTempFile;

use crate::ledger::sha256;

/// A file is stored before the ledger names it. So it is deleted only if it stays unnamed for this long.
const GRACE: Duration = Duration::from_secs(1800);

pub(crate) struct Blobs {
    dir: PathBuf,
    unnamed_since: Mutex<BTreeMap<Sha256, Instant>>,
}

/// A blob that is being written. It vanishes unless it is finished.
pub(crate) struct Draft {
    file: NamedTempFile,
    hash: Context,
    bytes: u64,
}

impl Blobs {
    /// Removes the drafts of an earlier process.
    pub(crate) fn open(dir: PathBuf) -> io::Result<Blobs> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
        for entry in fs::read_dir(&dir)? {
            let path = entry?.path();
            if name_of(&path).is_none() {
                fs::remove_file(path)?;
            }
        }
        Ok(Blobs { dir, unnamed_since: Mutex::default() })
    }

    pub(crate) fn path(&self, name: &Sha256) -> PathBuf {
        self.dir.join(name.to_string())
    }

    pub(crate) fn draft(&self) -> io::Result<Draft> {
        // Programs are links to their blobs.
        let file =
            tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempfile_in(&self.dir)?;
        Ok(Draft { file, hash: Context::new(&SHA256), bytes: 0 })
    }

    /// Returns the name of the blob, and its bytes.
    pub(crate) async fn finish(&self, draft: Draft) -> io::Result<(Sha256, u64)> {
        let name = draft.name();
        self.unnamed_since().remove(&name);
        let (path, dir, Draft { file, bytes, .. }) = (self.path(&name), self.dir.clone(), draft);
        let persist = move || {
            file.as_file().sync_all()?;
            file.into_temp_path().persist(path)?;
            File::open(dir)?.sync_all()
        };
        tokio::task::spawn_blocking(persist).await??;
        Ok((name, bytes))
    }

    /// Gives a file with this digest a second name among the blobs.
    pub(crate) fn add_link(&self, file: &Path, name: &Sha256) -> io::Result<()> {
        self.unnamed_since().remove(name);
        link(file, &self.path(name))
    }

    /// Gives a blob a second name, unless that exists.
    pub(crate) fn link_to(&self, name: &Sha256, file: &Path) -> io::Result<()> {
        link(&self.path(name), file)
    }

    /// Deletes the blobs that have long been missing among the `named` ones.
    pub(crate) fn collect(&self, named: &BTreeSet<Sha256>, now: Instant) -> io::Result<()> {
        let mut unnamed = self.unnamed_since();
        let before = std::mem::take(&mut *unnamed);
        for entry in fs::read_dir(&self.dir)? {
            if let Some(name) = name_of(&entry?.path()).filter(|name| !named.contains(name)) {
                match before.get(&name).copied().unwrap_or(now) {
                    since if now < since + GRACE => drop(unnamed.insert(name, since)),
                    _ => fs::remove_file(self.path(&name))?,
                }
            }
        }
        Ok(())
    }

    fn unnamed_since(&self) -> MutexGuard<'_, BTreeMap<Sha256, Instant>> {
        self.unnamed_since.lock().expect("no holder panics")
    }
}

impl Draft {
    /// The name that it would get now.
    pub(crate) fn name(&self) -> Sha256 {
        sha256(Digest(self.hash.clone().finish().as_ref().try_into().expect("SHA-256 has 32 bytes")))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.as_file().write_all(bytes)?;
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn name_of(path: &Path) -> Option<Sha256> {
    path.file_name()?.to_str()?.parse().ok()
}

fn link(from: &Path, to: &Path) -> io::Result<()> {
    fs::hard_link(from, to).or_else(|error| if to.exists() { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_blob_is_deleted_once_it_has_been_unnamed_for_the_whole_grace() {
        let (dir, began) = (tempfile::tempdir().unwrap(), Instant::now());
        let blobs = Blobs::open(dir.path().to_owned()).unwrap();
        let add = async |text: &str| {
            let mut draft = blobs.draft().unwrap();
            draft.write_all(text.as_bytes()).unwrap();
            blobs.finish(draft).await.unwrap().0
        };
        let [named, unnamed, again] = [add("1").await, add("2").await, add("3").await];
        blobs.collect(&[named.clone()].into(), began).unwrap();
        assert!(blobs.path(&unnamed).exists());
        add("3").await;
        blobs.collect(&[named.clone()].into(), began + GRACE).unwrap();
        assert_eq!([named, unnamed, again].map(|name| blobs.path(&name).exists()), [true, false, true]);
    }
}
