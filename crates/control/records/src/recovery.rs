//! The files of a restore or rescue: the draft of the next service, and those that a rescue sets aside.
//!
//! ```text
//!   HOME/services/.NAME/               a draft of the next service, which one rename puts in its place
//!   HOME/rescued/NAME/N/before/        the previous files, until `purge --rescued` or `down --erase`
//!                       fetched/       the previous stores at places
//!                       unfinished     exists while the previous files may still return
//! ```

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use smr_crypto::IdentityKey;
use smr_node::clock;
use smr_node::identity::seed_file;
use smr_node::serve::{GENESIS_BYTES_MAX, GENESIS_FILE};
use smr_os::files::{self, FileError, Secrecy};
use smr_pack::Scratch;
use smr_replica::Genesis;

use super::record::Record;
use super::record_store::RecordStore;
use super::service::{Home, ServiceDir, ServiceError, entries};
use super::statement::{End, Statement};
use crate::record::recovery::OpenRescue;

/// Why the timers of a restored service are parked. It is stored with each one, so it is short, and never
/// changes.
pub const HELD_REASON: &str = "restored; waits for `smrcloud resume`";

const UNFINISHED_FILE: &str = "unfinished";
pub const SUCCESSION_FILE: &str = "succession.json";

/// The files of a service before they count. They are deleted unless they are committed.
pub struct Draft {
    pub files: ServiceDir,
    _scratch: Scratch,
}

impl ServiceDir {
    /// The caller holds the lock.
    ///
    /// # Errors
    /// An IO error.
    pub fn draft(&self) -> Result<Draft, FileError> {
        // On the disk of the service, under a name that no service can have.
        let scratch = Scratch::create(self.path().with_file_name(format!(".{}", self.name())))?;
        Ok(Draft { files: Home::at(scratch.path().to_owned()).service(self.name()), _scratch: scratch })
    }

    /// Whether the directory is missing, or as a creation leaves it before its first record.
    pub fn is_blank(&self) -> bool {
        let has_no_replicas = entries(&self.path().join("replicas")).is_ok_and(|all| all.is_empty());
        matches!(self.record(), Ok(None)) && has_no_replicas && self.genesis().is_none()
    }

    /// # Errors
    /// An IO error.
    pub fn commit(&self, draft: &Draft) -> Result<(), FileError> {
        sync_tree(&draft.files.path())?;
        rename(&draft.files.path(), &self.path())
    }

    /// The directory with earlier states of this service, which rescues have kept.
    pub fn rescued(&self) -> PathBuf {
        self.home().join("rescued").join(self.name().as_str())
    }

    pub fn rescue_dir(&self, number: u32) -> PathBuf {
        self.rescued().join(number.to_string())
    }

    /// Creates the directory for the files that the next rescue keeps, and returns its number.
    ///
    /// # Errors
    /// An IO error.
    pub fn next_rescue(&self) -> Result<u32, FileError> {
        let number = (1..u32::MAX).find(|number| !self.rescue_dir(*number).exists());
        let number = number.expect("there are enough numbers");
        files::private_dir(&self.rescue_dir(number)).map(|()| number)
    }

    /// The directory of a rescue that has not finished.
    #[must_use]
    pub fn interrupted_rescue(&self) -> Option<PathBuf> {
        let open = || Some(self.rescue_dir(self.record().ok()??.open_rescue()?.number));
        self.revocable_rescue().or_else(open)
    }

    /// The directory of a rescue whose previous files may still return.
    pub fn revocable_rescue(&self) -> Option<PathBuf> {
        let mut all = entries(&self.rescued()).ok()?.into_iter();
        all.find(|aside| aside.join(UNFINISHED_FILE).exists() && before(aside).exists())
    }

    /// Whether `record` is that of an unfinished rescue. It means nothing without the files of that rescue.
    pub fn is_being_rescued(&self, record: &Record) -> bool {
        record.needs_previous_files() || (record.descriptor.is_none() && self.revocable_rescue().is_some())
    }

    /// Moves the files of the service into the directory of a rescue.
    ///
    /// # Errors
    /// An IO error.
    pub fn set_aside(&self, aside: &Path) -> Result<(), FileError> {
        self.make_rescue_final()?;
        files::write_atomically(&aside.join(UNFINISHED_FILE), b"", Secrecy::Public)?;
        // The originals of the fetched stores are about to be replaced.
        sync_tree(aside)?;
        aside.ancestors().take_while(|dir| dir.starts_with(self.home())).try_for_each(sync)?;
        rename(&self.path(), &before(aside))
    }

    /// Gives the previous files of a revocable rescue their place again, and keeps those that it has made.
    ///
    /// # Errors
    /// An IO error.
    pub fn put_back(&self) -> Result<(), FileError> {
        let Some(aside) = self.revocable_rescue() else { return Ok(()) };
        if self.exists() {
            rename(&self.path(), &aside.join("failed"))?;
        }
        rename(&before(&aside), &self.path())?;
        remove(&aside.join(UNFINISHED_FILE))
    }

    /// From now on, the previous files stay aside.
    ///
    /// # Errors
    /// An IO error.
    pub fn make_rescue_final(&self) -> Result<(), FileError> {
        while let Some(aside) = self.revocable_rescue() {
            remove(&aside.join(UNFINISHED_FILE))?;
        }
        Ok(())
    }

    /// Writes the [`Statement`] of an open rescue under a new key, if this machine has the first key of the
    /// previous administrator. Clients know no later one.
    ///
    /// # Errors
    /// The previous keys cannot be read, or the statement cannot be written.
    pub fn sign_succession(&self, record: &Record) -> Result<(), ServiceError> {
        let (Some(OpenRescue { number, predecessor: Some(previous), .. }), Some(next)) =
            (record.open_rescue(), &record.descriptor)
        else {
            return Ok(());
        };
        let aside = self.rescue_dir(*number);
        let genesis = files::read(&before(&aside).join(GENESIS_FILE), GENESIS_BYTES_MAX)?;
        let (genesis, key) =
            (genesis.and_then(|it| Genesis::read(it).ok()), before(&aside).join("admin.key"));
        let Some(genesis) = genesis.filter(|it| it.service() == previous.descriptor.service && key.exists())
        else {
            return Ok(());
        };
        let key = IdentityKey::from_seed(&*seed_file(&key)?);
        if key.public() != genesis.administrator {
            return Ok(());
        }
        let end = End { slot: previous.slot, reason: previous.reason.clone(), made: clock() };
        let statement = Statement::sign(&key, &genesis, &previous.descriptor, next, end);
        let json = serde_json::to_vec_pretty(&statement).expect("plain data");
        // Beside the descriptor, because clients need both.
        let write =
            |dir: PathBuf| files::write_atomically(&dir.join(SUCCESSION_FILE), &json, Secrecy::Public);
        Ok([self.path(), aside].into_iter().try_for_each(write)?)
    }
}

/// The previous files in the directory of a rescue.
pub fn before(aside: &Path) -> PathBuf {
    aside.join("before")
}

fn rename(from: &Path, to: &Path) -> Result<(), FileError> {
    fs::rename(from, to).map_err(|error| FileError::io(to, error))?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(sync)
}

fn remove(file: &Path) -> Result<(), FileError> {
    fs::remove_file(file).map_err(|error| FileError::io(file, error))?;
    file.parent().map_or(Ok(()), sync)
}

fn sync(path: &Path) -> Result<(), FileError> {
    File::open(path).and_then(|file| file.sync_all()).map_err(|error| FileError::io(path, error))
}

fn sync_tree(path: &Path) -> Result<(), FileError> {
    if path.is_symlink() {
        return Ok(());
    }
    if path.is_dir() {
        entries(path)?.iter().try_for_each(|entry| sync_tree(entry))?;
    }
    sync(path)
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;

    #[test]
    fn the_previous_key_returns_after_each_move_until_the_rescue_is_final() {
        for done in 0..=3 {
            let dir = tempfile::tempdir().unwrap();
            let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
            let key = |files: &ServiceDir| files.create().and_then(|()| files.administrator_seed()).unwrap();
            let (draft, aside) =
                (service.draft().unwrap(), service.rescue_dir(service.next_rescue().unwrap()));
            let (previous, next) = (key(&service), key(&draft.files));
            let moves: [&dyn Fn() -> Result<(), FileError>; 3] =
                [&|| service.set_aside(&aside), &|| service.commit(&draft), &|| service.make_rescue_final()];
            moves[..done].iter().for_each(|perform| perform().unwrap());
            service.put_back().unwrap();
            assert_eq!(key(&service), if done < 3 { previous } else { next });
            assert_eq!((before(&aside).exists(), service.interrupted_rescue()), (done == 3, None));
        }
    }
}
