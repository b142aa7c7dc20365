//! Implements [`smr_store::Disk`] for a directory. Files have mode 0600, the directory has mode 0700, and one
//! process at a time may use it.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use rustix::buffer::spare_capacity;
use rustix::fs::{AtFlags, renameat, statat};
use rustix::io::{pread, retry_on_intr};
use smr_crypto::Digest;
use smr_os::files::{FileError, private_dir};
use smr_store::{Disk, FileEntry, is_damaged, last_record};

use crate::dir::locks;
use crate::metrics::waits::DiskWait;

/// Locked while the directory is in use. The system releases the lock when the process ends, even by a crash.
const LOCK: &str = "lock";

/// Begins the name of an empty file that states its own creation time and the last record, as [`Mark::name`]
/// writes them. It is renamed as the log grows. A tool that puts files back cannot set a creation time. So
/// it either leaves a mark that names more records than the log has, or one that was created at another time.
///
/// Modes, owners and the names of directories do not matter. After a power cut the mark may have an earlier
/// name, with fewer records.
const MARK: &str = "mark-";

/// The name of a mark until its creation time is known.
const NEW_MARK: &str = "mark-new";

/// Zeros for one write call. Linux caches a file in pieces as large as its first writes, and goes through a
/// whole piece for each small write and sync.
const ZEROS: &[u8] = &[0; 32 << 10];

/// A directory in use. All clones refer to the same one, and dropping the last of them releases it.
#[derive(Debug)]
pub struct Files {
    directory: Arc<Directory>,
    /// The file that was used last, with its name at that time, because commits go to one file for long.
    open: Option<(String, File)>,
    mark: Option<Mark>,
    /// Each clone has its own.
    wait: DiskWait,
}

#[derive(Clone, Copy, Debug)]
struct Mark {
    made: u128,
    record: u64,
}

impl Mark {
    fn name(self) -> String {
        format!("{MARK}{:x}-{:x}", self.made, self.record)
    }

    fn parse(name: &str) -> Option<Mark> {
        let (made, record) = name.strip_prefix(MARK)?.split_once('-')?;
        let (made, record) = (u128::from_str_radix(made, 16).ok()?, u64::from_str_radix(record, 16).ok()?);
        Some(Mark { made, record })
    }

    /// The marks in the directory at `path`: one, unless files were put back.
    fn all(path: &Path) -> io::Result<Vec<Mark>> {
        let names =
            fs::read_dir(path)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
        Ok(names.iter().filter_map(|name| Mark::parse(name.to_str()?)).collect())
    }
}

#[derive(Debug)]
struct Directory {
    path: PathBuf,
    /// Needed to sync the names of files.
    itself: File,
    _lock: File,
}

impl Files {
    /// Opens and locks the directory at `path`. Creates it if it does not exist.
    ///
    /// # Errors
    /// [`FileError::InUse`], the directory cannot be created, or other users may access it.
    pub fn open(path: &Path) -> Result<Files, FileError> {
        private_dir(path)?;
        let at = path.join(LOCK);
        let lock = locks::lock(&at)?.ok_or_else(|| FileError::InUse { path: path.to_owned() })?;
        mark_original(&lock).map_err(|error| FileError::io(&at, error))?;
        // Files are durable only if the name of their directory is.
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let synced = File::open(parent).and_then(|parent| parent.sync_all());
        synced.map_err(|error| FileError::io(parent, error))?;
        let mut files = Files::with(path, lock).map_err(|error| FileError::io(path, error))?;
        let marks = Mark::all(path).map_err(|error| FileError::io(path, error))?;
        files.mark = marks.first().copied().or_else(|| files.new_mark().ok());
        Ok(files)
    }

    /// The directory at `path`, only for reading. A process may use it meanwhile.
    pub(crate) fn beside_its_user(path: &Path) -> Result<Files, FileError> {
        let files = File::open(path.join(LOCK)).and_then(|lock| Files::with(path, lock));
        files.map_err(|error| FileError::io(path, error))
    }

    fn with(path: &Path, lock: File) -> io::Result<Files> {
        let directory = Directory { path: path.to_owned(), itself: File::open(path)?, _lock: lock };
        Ok(Files { directory: Arc::new(directory), open: None, mark: None, wait: DiskWait::default() })
    }

    /// Accepts the log as it is, though records may be missing.
    pub(crate) fn adopt(self) -> io::Result<()> {
        Mark::all(&self.directory.path)?.iter().try_for_each(|mark| fs::remove_file(self.path(&mark.name())))
    }

    /// Marks a directory that has no mark. Some file systems have no creation times.
    fn new_mark(&self) -> io::Result<Mark> {
        let new = self.path(NEW_MARK);
        let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        let Some(made) = made(&file) else {
            fs::remove_file(&new)?;
            return Err(io::ErrorKind::Unsupported.into());
        };
        let mark = Mark { made, record: 0 };
        fs::rename(&new, self.path(&mark.name()))?;
        Ok(mark)
    }

    /// The lock file, which exists while the directory is in use.
    pub(crate) fn lock(&self) -> PathBuf {
        self.path(LOCK)
    }

    /// Shows for how long the current write through this handle has lasted.
    pub(crate) fn wait(&self) -> DiskWait {
        self.wait.clone()
    }

    /// The directory itself.
    pub(crate) fn dir(&self) -> &Path {
        &self.directory.path
    }

    /// The parent directory.
    pub(crate) fn parent(&self) -> &Path {
        self.directory.path.parent().unwrap_or(Path::new("."))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path.join(name)
    }

    fn file(&mut self, name: &str) -> io::Result<&File> {
        if self.open.as_ref().is_none_or(|(open, _)| open != name) {
            let file = OpenOptions::new().write(true).open(self.path(name))?;
            self.open = Some((name.to_string(), file));
        }
        Ok(self.open.as_ref().map(|(_, file)| file).expect("opened above"))
    }
}

/// Creation time of a file, which a copy does not keep. `None` if the file system does not record it. Btrfs
/// may lose it in a power cut, and then states 1970.
fn made(file: &File) -> Option<u128> {
    let made = file.metadata().ok()?.created().ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos();
    Some(made).filter(|made| *made > 0)
}

/// Writes the creation time of the lock file into the lock file, which marks this directory as the original.
/// It is written at each start: rsync(1) keeps an existing file that has the same size and modification time
/// as in the backup.
fn mark_original(lock: &File) -> io::Result<()> {
    let said = made(lock).map(|made| made.to_string()).unwrap_or_default();
    lock.write_all_at(said.as_bytes(), 0)?;
    lock.set_len(said.len() as u64)?;
    lock.sync_all()
}

/// Whether a process uses the directory at `path`; `None` if it was never in use.
pub(crate) fn is_in_use(path: &Path) -> Option<bool> {
    locks::is_locked(&path.join(LOCK))
}

/// Whether the directory at `path` was copied or put back since it was last in use, if the file system can
/// show. `None` if it was never in use.
pub(crate) fn is_copy(path: &Path) -> Option<bool> {
    let lock = File::open(path.join(LOCK)).ok()?;
    let said = io::read_to_string(&lock).ok().and_then(|said| said.parse::<u128>().ok());
    let is_copy = said.zip(made(&lock)).is_some_and(|(said, made)| said != made);
    Some(is_copy || Files::with(path, lock).is_ok_and(|files| is_old(&files)))
}

/// Whether a mark proves that the log lacks records.
fn is_old(files: &Files) -> bool {
    let Ok(marks) = Mark::all(&files.directory.path) else { return false };
    let is_recreated = |mark: &Mark| {
        let file = File::open(files.path(&mark.name()));
        file.is_ok_and(|file| made(&file).is_some_and(|made| made != mark.made))
    };
    let named = marks.iter().map(|mark| mark.record).max();
    let lacks = |record| last_record(files.clone()).is_ok_and(|last| last < record);
    // Damage can destroy the last records as well. Such a store does not open, and the replica discards it.
    marks.iter().any(is_recreated) || (named.is_some_and(lacks) && !is_damaged(files.clone()))
}

/// A digest that changes with every write to the store at `path`, and differs for every copy. It covers all
/// files except the lock, with their change times, which only the system sets. It holds only for this boot:
/// after a power cut, a synced file may have another change time.
pub(crate) fn stamp(path: &Path) -> io::Result<Digest> {
    let mut files = BTreeMap::new();
    for file in fs::read_dir(path)? {
        let file = file?;
        let (name, found) = (file.file_name(), file.metadata()?);
        if name != LOCK {
            files.insert(name.into_vec(), (found.ino(), found.len(), found.ctime(), found.ctime_nsec()));
        }
    }
    let boot = fs::read("/proc/sys/kernel/random/boot_id")?;
    Ok(Digest::of_value("SMRCLOUD-STORE-STAMP-V1", &(boot, files)))
}

impl Clone for Files {
    fn clone(&self) -> Files {
        Files { directory: self.directory.clone(), open: None, mark: None, wait: DiskWait::default() }
    }
}

impl Disk for Files {
    fn list(&self) -> io::Result<Vec<FileEntry>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.directory.path)? {
            let entry = entry?;
            // The other handle may have renamed or removed the file meanwhile.
            let metadata = match entry.metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                metadata => metadata?,
            };
            if let Ok(name) = entry.file_name().into_string()
                && metadata.is_file()
                && name != LOCK
                && !name.starts_with(MARK)
            {
                found.push(FileEntry { name, bytes: metadata.len() });
            }
        }
        Ok(found)
    }

    fn read(&self, name: &str, offset: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
        let file = File::open(self.path(name))?;
        let length = file.metadata()?.len().saturating_sub(offset);
        let length = usize::try_from(length).unwrap_or(usize::MAX).min(bytes_max);
        let mut bytes = Vec::with_capacity(length);
        // Unlike `read_exact_at`, this need not fill the buffer with zeros first.
        while bytes.len() < length {
            let at = offset + bytes.len() as u64;
            if retry_on_intr(|| pread(&file, spare_capacity(&mut bytes), at))? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(bytes)
    }

    fn create(&mut self, name: &str, bytes: u64) -> io::Result<()> {
        let _call = self.wait.begin();
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(self.path(name))?;
        let mut filled = 0;
        while filled < bytes {
            let zeros = usize::try_from(bytes - filled).unwrap_or(ZEROS.len()).min(ZEROS.len());
            file.write_all_at(&ZEROS[..zeros], filled)?;
            filled += zeros as u64;
        }
        self.open = Some((name.to_string(), file));
        Ok(())
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let _call = self.wait.begin();
        self.file(name)?.write_all_at(bytes, offset)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let _call = self.wait.begin();
        self.file(name)?.sync_data()
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let _call = self.wait.begin();
        // Another file may take the name of the open one.
        self.open = None;
        fs::rename(self.path(from), self.path(to))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        let _call = self.wait.begin();
        self.open = None;
        fs::remove_file(self.path(name))
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        let _call = self.wait.begin();
        self.directory.itself.sync_all()
    }

    fn mark(&mut self, sequence: u64) {
        let _call = self.wait.begin();
        // Otherwise the directory is being deleted, and a file with a new name would make that fail.
        if statat(&self.directory.itself, LOCK, AtFlags::empty()).is_err() {
            return;
        }
        let Some(mark) = self.mark.or_else(|| self.new_mark().ok()) else { return };
        let next = Mark { record: sequence, ..mark };
        // Otherwise the mark keeps its name, with fewer records. A full disk must not end a replica that can
        // still write to its log.
        let renamed = renameat(&self.directory.itself, mark.name(), &self.directory.itself, next.name());
        self.mark = Some(if renamed.is_ok() { next } else { mark });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_store::{Fault, OpenError, Store, StoreConfig};
    use std::os::unix::fs::PermissionsExt;

    const OWNER: [u8; 32] = [7; 32];

    fn small() -> StoreConfig {
        StoreConfig { segment_bytes: 8 << 10, record_bytes_max: 2000, ..StoreConfig::with_salt(11) }
    }

    fn open(path: &Path) -> Result<(Store<Files>, smr_store::Found), OpenError> {
        Store::open(Files::open(path).unwrap(), small(), &OWNER)
    }

    /// Fills a log over several segments, prunes it, and adds two checkpoints.
    fn filled(path: &Path) -> Vec<Vec<u8>> {
        let (mut store, found) = open(path).unwrap();
        assert!(found.records.is_empty());
        let mut checkpoints = store.checkpoint_writer(Files::clone(store.disk()));
        let record = |slot: u64| vec![u8::try_from(slot).unwrap(); 1000];
        for slot in 1..=20 {
            store.append(slot, &record(slot)).unwrap();
            store.sync().unwrap();
        }
        let state = vec![vec![([1; 32], b"one"), ([2; 32], b"two")]];
        checkpoints.keep(4, b"four", &state).unwrap();
        let kept = checkpoints.keep(8, b"eight", &state).unwrap();
        assert_eq!(kept.prune_to, Some(4));
        store.prune(4, &[b"head"]).unwrap();
        store.append(21, &record(21)).unwrap();
        store.close().unwrap();
        (4..=20).map(record).chain([b"head".to_vec(), record(21)]).collect()
    }

    #[test]
    fn what_was_stored_is_found_again_in_files_of_their_owner() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let expected = filled(&path);
        let (_, found) = open(&path).unwrap();
        assert!(found.torn.is_none() && found.skipped.is_empty());
        assert!(expected.ends_with(&found.records), "{} records", found.records.len());
        assert!(found.records.len() >= 18, "{} records", found.records.len());
        assert_eq!(found.checkpoints.iter().map(|found| found.slot).collect::<Vec<_>>(), [8, 4]);
        assert_eq!(found.checkpoints[0].header, b"eight");
        assert_eq!(found.chunks[1], b"two");
        for file in fs::read_dir(&path).unwrap() {
            assert_eq!(file.unwrap().metadata().unwrap().mode() & 0o777, 0o600);
        }
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o700);
    }

    #[test]
    fn a_copy_is_distinguished_from_what_it_was_made_of_until_somebody_uses_it() {
        let dir = tempfile::tempdir().unwrap();
        let [path, copy, moved] = ["store", "copy", "moved"].map(|name| dir.path().join(name));
        assert_eq!(is_copy(&path), None);
        drop(Files::open(&path).unwrap());
        fs::create_dir(&copy).unwrap();
        fs::copy(path.join(LOCK), copy.join(LOCK)).unwrap();
        fs::rename(&path, &moved).unwrap();
        assert_eq!((is_copy(&copy), is_copy(&moved)), (Some(true), Some(false)));
        fs::set_permissions(&copy, fs::Permissions::from_mode(0o700)).unwrap();
        drop(Files::open(&copy).unwrap());
        assert_eq!(is_copy(&copy), Some(false));
    }

    #[test]
    fn a_backup_that_rsync_puts_back_is_known_for_a_copy() {
        let dir = tempfile::tempdir().unwrap();
        let lock = dir.path().join(LOCK);
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o700)).unwrap();
        drop(Files::open(dir.path()).unwrap());
        let long_ago = UNIX_EPOCH + std::time::Duration::from_secs(1);
        File::options().write(true).open(&lock).unwrap().set_modified(long_ago).unwrap();
        drop(Files::open(dir.path()).unwrap());
        // rsync replaces a file whose modification time differs from the backup. The new file then has
        // another creation time than its content says.
        assert_ne!(fs::metadata(&lock).unwrap().modified().unwrap(), long_ago);
    }

    #[test]
    fn a_log_that_was_put_back_is_old_whichever_way_it_came() {
        let dir = tempfile::tempdir().unwrap();
        let [path, moved] = ["store", "moved"].map(|name| dir.path().join(name));
        let (mut store, _) = open(&path).unwrap();
        let mut write = |slot| {
            store.append(slot, b"vote").unwrap();
            store.sync().unwrap();
        };
        write(1);
        let files = || fs::read_dir(&path).unwrap().map(|file| file.unwrap().path());
        let backup: Vec<_> = files().map(|file| (fs::read(&file).unwrap(), file)).collect();
        let mark = || path.join(Mark::all(&path).unwrap()[0].name());
        let earlier = mark();
        write(2);
        drop(store);

        // Harmless changes: modes, other names of the directory, and a power cut that took the last name.
        for mode in [0o400, 0o600] {
            files().for_each(|file| fs::set_permissions(file, fs::Permissions::from_mode(mode)).unwrap());
        }
        fs::rename(&path, &moved).unwrap();
        assert_eq!(is_copy(&moved), Some(false));
        fs::rename(&moved, &path).unwrap();
        let newest = mark();
        fs::rename(&newest, &earlier).unwrap();
        assert_eq!(is_copy(&path), Some(false));
        fs::rename(&earlier, &newest).unwrap();

        // `cp` writes into the files, and creates the mark of the backup beside the last one.
        backup.iter().for_each(|(bytes, file)| fs::write(file, bytes).unwrap());
        assert_eq!(is_copy(&path), Some(true), "two marks");
        fs::remove_file(&earlier).unwrap();
        assert_eq!(is_copy(&path), Some(true), "fewer records than the mark names");
        // `rsync --delete` leaves only the mark of the backup.
        fs::remove_file(&newest).unwrap();
        fs::write(&earlier, b"").unwrap();
        assert_eq!(is_copy(&path), Some(true), "the mark was created at another time than it says");
        Files::open(&path).unwrap().adopt().unwrap();
        assert_eq!(is_copy(&path), Some(false));
    }

    #[test]
    fn a_damaged_log_that_has_lost_its_last_records_is_no_copy() {
        let dir = tempfile::tempdir().unwrap();
        let (path, mut slots) = (dir.path().join("store"), 1..);
        let (mut store, _) = open(&path).unwrap();
        while store.segments() < 2 {
            store.append(slots.next().unwrap(), &[1; 1000]).unwrap();
            store.sync().unwrap();
        }
        store.close().unwrap();
        let destroy_records = |segment: u64| {
            let file = path.join(format!("log-{segment:016x}"));
            let mut bytes = fs::read(&file).unwrap();
            bytes[4096..].fill(0);
            fs::write(file, bytes).unwrap();
        };
        destroy_records(2);
        assert_eq!(is_copy(&path), Some(true), "it would open without its last votes");
        destroy_records(1);
        assert_eq!(is_copy(&path), Some(false));
        assert!(matches!(open(&path), Err(OpenError::Damaged(_))));
    }

    #[test]
    fn two_never_use_one_directory() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let first = Files::open(&path).unwrap();
        let other = first.clone();
        drop(first);
        assert!(matches!(Files::open(&path), Err(FileError::InUse { .. })));
        drop(other);
        Files::open(&path).unwrap();
    }

    #[test]
    fn another_ones_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        filled(&path);
        let refused = Store::open(Files::open(&path).unwrap(), small(), &[8; 32]);
        assert!(matches!(refused, Err(OpenError::OtherOwner { .. })));
    }

    #[test]
    fn damage_is_reported_with_its_file_and_place() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        filled(&path);
        let logs = || {
            let mut logs: Vec<PathBuf> =
                fs::read_dir(&path).unwrap().map(|file| file.unwrap().path()).collect();
            logs.retain(|path| path.file_name().unwrap().to_str().unwrap().starts_with("log-"));
            logs.sort();
            logs
        };
        let damage_found = || match open(&path) {
            Err(OpenError::Damaged(damage)) => damage,
            other => panic!("{:?}", other.map(|(_, found)| found)),
        };
        let last = logs().pop().unwrap();
        let whole = fs::read(&last).unwrap();
        let mut flipped = whole.clone();
        flipped[4096 + 40 + 100] ^= 4;
        fs::write(&last, &flipped).unwrap();
        let damage = damage_found();
        assert_eq!(
            (damage.file.as_str(), damage.offset),
            (last.file_name().unwrap().to_str().unwrap(), 4136)
        );
        assert!(matches!(damage.fault, Fault::Record { .. }), "{damage}");
        fs::write(&last, &whole[..5000]).unwrap();
        assert!(matches!(damage_found().fault, Fault::Length { found: 5000, made: 8192 }));
        fs::write(&last, &whole).unwrap();

        let first = logs().remove(0);
        let kept = fs::read(&first).unwrap();
        fs::remove_file(&first).unwrap();
        assert_eq!(damage_found().fault, Fault::Missing);
        fs::write(&first, &kept).unwrap();
        open(&path).unwrap();
    }
}
