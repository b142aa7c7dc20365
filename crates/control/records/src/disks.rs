//! The disk of each replica, which its successors keep. Its directory may be a link or a mount point.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use smr_machines::Handle;
use smr_node::serve::GENESIS_FILE;
use smr_os::files;
use smr_os::files::FileError;
use smr_wire::ReplicaId;

use super::mounts::is_mount_point;
use super::record::{Record, ReplicaRecord};
use super::service::{ServiceDir, ServiceError, entries, remove_tree};
use crate::mounts;

const INTERIM: &str = "interim";

/// The names in the directory of a replica. A link may lead to a directory that has other files, too.
const OWN_NAMES: &[&str] = &[
    "addresses.json",
    "administrator.json",
    "application",
    "boots.json",
    "channel.seed",
    "checkpoints.json",
    "clients.json",
    "closed.json",
    "dealing.seed",
    "decryption-next.seed",
    "decryption.seed",
    smr_node::delivered::FILE,
    "deposit",
    "disk-damages.json",
    "dump",
    "executes-all",
    "executing.bin",
    "finished.json",
    GENESIS_FILE,
    "identity.seed",
    "initial.state",
    INTERIM,
    "last-word.json",
    "lock",
    "members.bin",
    smr_node::rehearsal::PREPARED_FILE,
    "public.json",
    "public.spare",
    "purged",
    "reading.bin",
    "ran",
    "rehearsal",
    "replica.log",
    smr_node::rehearsal::REVERSED_FILE,
    "settings.json",
    "staged",
    "store",
    "store-damaged",
];

/// The directory of a replica on another disk.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Disk {
    pub replica: ReplicaId,
    pub dir: PathBuf,
}

impl ServiceDir {
    /// The directory of an interim replica. It is on the disk of the one for which it stands in.
    pub fn interim(&self, index: usize) -> PathBuf {
        self.replica(index).join(INTERIM)
    }

    pub fn dir_of(&self, index: usize, kept: &ReplicaRecord) -> PathBuf {
        if kept.is_interim() { self.interim(index) } else { self.replica(index) }
    }

    /// # Errors
    /// An IO error.
    pub fn erase_interim(&self, index: usize) -> Result<(), ServiceError> {
        remove_tree(&self.interim(index))
    }

    /// Deletes the files of the replica for which an interim one stands in.
    ///
    /// # Errors
    /// An IO error.
    pub fn erase_beside_interim(&self, index: usize) -> Result<(), ServiceError> {
        remove_own(&self.replica(index), |path| !path.ends_with(INTERIM))
    }

    pub fn disk(&self, replica: ReplicaId) -> Option<Disk> {
        let link = self.replica(replica.index());
        Some(Disk { replica, dir: link.parent()?.join(fs::read_link(&link).ok()?) })
    }

    pub fn disks(&self, record: &Record) -> Vec<Disk> {
        record.replica_ids().filter_map(|replica| self.disk(replica)).collect()
    }
}

impl Disk {
    /// The warning for a disk that a replacement has given up.
    pub fn given_up(&self) -> String {
        format!(
            "{} is missing, cannot be emptied, or may belong to the original of this service, so replica {} does \
             not use it any more. Unless an original uses them, delete the keys and data of the replica there",
            self.dir.display(),
            self.replica
        )
    }
}

/// Deletes the files of a replica, so that its successor has their space.
fn empty(dir: &Path) -> Result<(), ServiceError> {
    remove_own(dir, |_| true)
}

fn remove_own(dir: &Path, which: impl Fn(&Path) -> bool) -> Result<(), ServiceError> {
    let (mut paths, is_shared) = (entries(dir)?, dir.is_symlink() || is_mount_point(dir));
    paths.retain(|path| !is_shared || path.file_name().and_then(OsStr::to_str).is_some_and(is_own));
    // Without its genesis, a replica counts as erased if this is interrupted.
    paths.sort_by_key(|path| !path.ends_with(GENESIS_FILE));
    for path in paths.iter().filter(|path| which(path)) {
        if path.is_dir() {
            remove_tree(path)?;
        } else {
            fs::remove_file(path).map_err(|error| FileError::io(path, error))?;
        }
    }
    Ok(())
}

/// An interrupted write leaves `NAME.PID.tmp`.
fn is_own(name: &str) -> bool {
    let temporary = name.strip_suffix(".tmp").and_then(|name| name.rsplit_once('.'));
    let temporary = temporary.filter(|(_, pid)| pid.parse::<u32>().is_ok());
    OWN_NAMES.contains(&temporary.map_or(name, |(name, _)| name))
}

impl ServiceDir {
    /// Moves the directory of a replica that was replaced aside, where it stays until the change has ended.
    /// A link to another disk stays for its successor, unless that disk is missing or broken, or the
    /// service is a copy. So does a mount point. A replica under an agent has no files there.
    ///
    /// # Errors
    /// An IO error.
    pub fn put_replica_aside(&self, index: usize, erased: &Handle) -> Result<(), ServiceError> {
        let (path, aside) = (self.replica(index), self.aside().join(index.to_string()));
        if path.is_symlink() {
            let stays = erased.is_agent() || !erased.is_disowned() && path.is_dir() && empty(&path).is_ok();
            return if stays { Ok(()) } else { remove_tree(&path) };
        }
        if mounts::has_mount_point(&path) {
            return empty(&path);
        }
        // An interrupted change may have left a replica that never joined. Then the older one counts.
        if aside.exists() || !path.exists() {
            return remove_tree(&path);
        }
        files::private_dir(&self.aside())?;
        Ok(fs::rename(&path, &aside).map_err(|error| FileError::io(&aside, error))?)
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{at_places, blueprint};
    use smr_machines::process::this;

    use super::*;
    use crate::endpoints::spot;
    use crate::service::Home;

    #[test]
    fn a_disk_is_emptied_for_the_successor_and_a_missing_one_is_given_up() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&smr_plan::ServiceName::new("kv").unwrap());
        service.create().unwrap();
        let (disk, unmounted) = (dir.path().join("disk"), dir.path().join("unmounted/kv-1"));
        for folder in ["store/log", "photos"] {
            fs::create_dir_all(disk.join(folder)).unwrap();
        }
        fs::write(disk.join("identity.seed"), "secret").unwrap();
        fs::write(disk.join("channel.seed.77.tmp"), "secret").unwrap();

        let remote = spot(&Record::new(at_places(blueprint("kv", 1), "a")), 2, None).unwrap().unfinished();
        let mut copied = this();
        copied.disown();
        std::os::unix::fs::symlink(&disk, service.replica(2)).unwrap();
        for (handle, keeps_link) in [(remote, true), (copied, false)] {
            service.put_replica_aside(2, &handle).unwrap();
            assert_eq!((entries(&disk).unwrap().len(), service.replica(2).is_symlink()), (4, keeps_link));
        }

        for (index, target) in [&disk, &unmounted].into_iter().enumerate() {
            std::os::unix::fs::symlink(target, service.replica(index)).unwrap();
            service.put_replica_aside(index, &this()).unwrap();
        }
        assert_eq!(entries(&disk).unwrap(), [disk.join("photos")]);
        assert_eq!([0, 1].map(|id| service.disk(ReplicaId(id)).map(|it| it.dir)), [Some(disk), None]);
    }
}
