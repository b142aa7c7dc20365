//! The unpacked packages of a service on one machine. Its replicas and trials share them, and with them what
//! Python has compiled.
//!
//! ```text
//!   packages/lock               held while packages are unpacked or deleted
//!            DIGEST/.unpacked   has the id of the boot, and a shared lock of each user
//! ```
//!
//! The files are not synced, so they count only until the machine restarts.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use smr_crypto::Digest;
use smr_os::files::is_gone;

const MARK: &str = ".unpacked";

/// Unused folders that stay when another one is unpacked. A release or a rollback may need them next.
const SPARE_MAX: usize = 2;

/// The folder is not deleted while this value exists.
#[derive(Debug)]
pub(crate) struct Cached {
    pub(crate) path: PathBuf,
    _mark: File,
}

impl Cached {
    /// The packages with this digest in the directory `cache`. If they are missing, `unpack` writes them.
    pub(crate) fn open(
        cache: &Path,
        digest: Digest,
        unpack: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<Cached> {
        let lock = File::create(cache.join("lock"))?;
        lock.lock()?;
        let path = std::path::absolute(cache.join(digest.to_string()))?;
        let boot = fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        if fs::read(path.join(MARK)).ok().as_ref() != Some(&boot) {
            remove(&path)?;
            remove_unused(cache)?;
            let unpacked = unpack(&path).and_then(|()| fs::write(path.join(MARK), boot));
            unpacked.inspect_err(|_| drop(remove(&path)))?;
        }
        let mark = File::open(path.join(MARK))?;
        mark.lock_shared()?;
        mark.set_modified(SystemTime::now())?;
        Ok(Cached { path, _mark: mark })
    }
}

fn remove_unused(cache: &Path) -> io::Result<()> {
    let mut unused = Vec::new();
    for entry in fs::read_dir(cache)? {
        let path = entry?.path();
        match File::open(path.join(MARK)) {
            Ok(mark) if mark.try_lock().is_ok() => unused.push((mark.metadata()?.modified()?, path)),
            Err(_) if path.is_dir() => remove(&path)?,
            _ => {}
        }
    }
    unused.sort();
    unused.iter().rev().skip(SPARE_MAX).try_for_each(|(_, path)| remove(path))
}

/// The mark goes first, so that an interruption leaves no folder that seems complete.
fn remove(path: &Path) -> io::Result<()> {
    let _ = fs::remove_file(path.join(MARK));
    fs::remove_dir_all(path).or_else(|error| if is_gone(&error) { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_are_unpacked_once_in_a_boot_and_few_unused_ones_stay() {
        let cache = tempfile::tempdir().unwrap();
        let open =
            |seed| Cached::open(cache.path(), Digest([seed; 32]), |path| fs::create_dir(path)).unwrap();
        let used = open(0);
        fs::write(used.path.join("compiled"), "").unwrap();
        (1..9).for_each(|seed| drop(open(seed)));
        assert_eq!(fs::read_dir(cache.path()).unwrap().flatten().filter(|it| it.path().is_dir()).count(), 4);
        assert!(open(0).path.join("compiled").exists());
        fs::write(used.path.join(MARK), "another boot").unwrap();
        assert!(!open(0).path.join("compiled").exists());
    }
}
