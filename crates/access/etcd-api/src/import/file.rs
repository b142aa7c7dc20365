//! A file of etcd as a source. It gives the last change of each live key, in the order of the file.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use smr_crypto::Digest;
use smr_etcd_store::{Entry, Origin, Position};
use smr_proto::etcd::KeyValue;

use super::entries::{PAGE_BYTES, entry};
use crate::bolt::reader::{Extent, Reader, damaged};
use crate::schema::{CHANGES, ChangeKey, Metadata, decode};

/// A file that was read completely and found valid.
pub struct SnapshotFile {
    reader: Reader<File>,
    live: Vec<Extent>,
    pub(super) origin: Origin,
    pub(super) metadata: Box<Metadata>,
}

impl SnapshotFile {
    /// Checks all that an import will read.
    ///
    /// # Errors
    /// The file is in use, incomplete, damaged or of another kind, or a key exceeds a limit of the store.
    pub fn open(path: &Path) -> io::Result<SnapshotFile> {
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is no regular file"));
        }
        let file = File::open(path)?;
        // A file system may have no locks.
        if let Err(TryLockError::WouldBlock) = file.try_lock_shared() {
            return Err(io::Error::other("a running etcd has locked it"));
        }
        let mut reader = Reader::open(file)?;
        let metadata = Box::new(Metadata::read(&mut reader)?);
        let (live, last) = live_keys(&mut reader)?;
        let (revision, keys) = (last.max(metadata.compacted), live.len() as u64);
        Ok(SnapshotFile {
            origin: Origin { fingerprint: reader.hash.0, revision, keys },
            reader,
            live,
            metadata,
        })
    }

    pub(super) fn page(&mut self, from: &Position) -> io::Result<Vec<Entry>> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for extent in self.live.iter().skip(usize::try_from(from.keys).unwrap_or(usize::MAX)) {
            entries.push(entry(decode(CHANGES, &self.reader.read(*extent)?)?).map_err(io::Error::other)?);
            bytes += size_of::<Entry>() + extent.bytes;
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(entries)
    }
}

/// Also returns the revision of the last change.
fn live_keys(reader: &mut Reader<File>) -> io::Result<(Vec<Extent>, i64)> {
    let (mut live, mut excesses, mut revision) = (BTreeMap::new(), BTreeMap::new(), 1);
    reader.each(CHANGES, &mut |key, value, extent| {
        let (ChangeKey { point, is_deletion }, change) = (ChangeKey::decode(key)?, decode(CHANGES, value)?);
        let KeyValue { ref key, create_revision, mod_revision, version, .. } = change;
        let (digest, possible) = (Digest::plain(&[key]), 1..=point.revision);
        revision = revision.max(point.revision);
        excesses.remove(&digest);
        // A row without a key only raises the revision.
        if is_deletion || value.is_empty() {
            live.remove(&digest);
        } else if key.is_empty()
            || mod_revision != point.revision
            || !possible.contains(&create_revision)
            || !possible.contains(&version)
        {
            return Err(damaged(&format!("a change of revision {} is invalid", point.revision)));
        } else {
            live.insert(digest, extent);
            excesses.extend(entry(change).err().map(|why| (digest, why)));
        }
        Ok(())
    })?;
    if let Some((_, why)) = excesses.pop_first() {
        return Err(io::Error::other(why));
    }
    let mut live = Vec::from_iter(live.into_values());
    live.sort_unstable();
    Ok((live, revision))
}
