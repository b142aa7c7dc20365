//! The lock of a service. A command holds it while it changes the service, and the system releases it when
//! the command ends.

use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use smr_os::files::{self, FileError, is_at};

use crate::record_store::{Lock, RecordStore};
use crate::service::{ServiceDir, ServiceError};

/// The file contains the id of the process that holds the lock.
const HOLDER_BYTES_MAX: usize = 32;

/// A process that is being started holds the locks of its parent for a moment.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);

/// Longest wait for a repair of the supervisor.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(30);

const LOCK_POLL: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) struct ServiceLock {
    file: File,
    path: PathBuf,
    /// The file stays for as long as this directory. `None`: only while it is locked.
    service: Option<PathBuf>,
}

/// Work that one process at a time does for a service, without the lock of the service.
#[derive(Clone, Copy, Debug)]
pub enum Chore {
    Archive,
    Backup,
    Creation,
}

impl Drop for ServiceLock {
    /// Removes the file with the service. It is still locked then, so no two commands hold the lock.
    fn drop(&mut self) {
        if !self.service.as_deref().is_some_and(Path::exists)
            && is_at(&self.file, &self.path).unwrap_or(false)
        {
            // A file that stays does no harm.
            let _ = fs::remove_file(&self.path);
        }
    }
}

impl ServiceDir {
    pub(super) fn lock_file(&self, chore: Option<Chore>) -> Result<ServiceLock, ServiceError> {
        self.check_writers()?;
        self.check_root()?;
        let locks = self.locks();
        files::private_dir(&locks)?;
        let path = locks.join(self.name().as_str());
        let path = path.with_extension(match chore {
            None => "",
            Some(Chore::Archive) => "archive",
            Some(Chore::Backup) => "backup",
            Some(Chore::Creation) => "creation",
        });
        let busy = || {
            let said = files::read(&path, HOLDER_BYTES_MAX).ok().flatten();
            let holder = said.and_then(|said| str::from_utf8(&said).ok()?.parse().ok());
            ServiceError::Busy { name: self.name().clone(), holder }
        };
        let began = Instant::now();
        loop {
            let open = files::nofollow().create(true).truncate(false).open(&path);
            let file = open.map_err(|error| FileError::io(&path, error))?;
            match file.try_lock() {
                Ok(()) if is_at(&file, &path)? => {
                    // The content is only for messages, so a full disk does not prevent a stop.
                    let _ = file.set_len(0).and_then(|()| write!(&file, "{}", std::process::id()));
                    return Ok(ServiceLock { file, path, service: chore.is_none().then(|| self.path()) });
                }
                // The last holder may have removed the file after it was opened here.
                Ok(()) | Err(TryLockError::WouldBlock) if began.elapsed() < LOCK_TIMEOUT => sleep(LOCK_POLL),
                Ok(()) | Err(TryLockError::WouldBlock) => return Err(busy()),
                Err(TryLockError::Error(error)) => return Err(FileError::io(&path, error).into()),
            }
        }
    }

    /// As [`RecordStore::lock`], but waits while the supervisor holds the lock for a repair.
    ///
    /// # Errors
    /// Another command holds the lock.
    pub async fn lock_between_repairs(&self) -> Result<Lock, ServiceError> {
        let began = Instant::now();
        let supervisor = || Some(self.record().ok()??.watcher?.pid());
        loop {
            match self.lock() {
                Err(ServiceError::Busy { holder: holder @ Some(_), .. })
                    if holder == supervisor() && began.elapsed() < REPAIR_TIMEOUT =>
                {
                    tokio::time::sleep(LOCK_POLL).await;
                }
                locked => return locked,
            }
        }
    }

    /// `None` while another process does this chore.
    ///
    /// # Errors
    /// The lock file cannot be opened.
    pub fn try_lock_for(&self, chore: Chore) -> Result<Option<Lock>, ServiceError> {
        match self.lock_file(Some(chore)) {
            Ok(lock) => Ok(Some(Box::new(lock))),
            Err(ServiceError::Busy { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// As [`RecordStore::lock`]; `None` while another command changes the service.
    ///
    /// # Errors
    /// The lock file cannot be opened.
    pub fn try_lock(&self) -> Result<Option<Lock>, ServiceError> {
        match self.lock() {
            Ok(lock) => Ok(Some(lock)),
            Err(ServiceError::Busy { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::this;
    use smr_plan::ServiceName;

    use super::*;
    use crate::record::Record;
    use crate::service::Home;

    #[tokio::test]
    async fn a_command_waits_for_the_supervisor_but_not_for_another_command() {
        let (dir, mut record) = (tempfile::tempdir().unwrap(), Record::new(blueprint("kv", 1)));
        let service = Home::at(dir.path().join("home")).service(&record.blueprint.name);
        service.create().unwrap();
        service.keep(&record).unwrap();
        let held = service.lock().unwrap();
        assert!(matches!(service.lock_between_repairs().await, Err(ServiceError::Busy { .. })));
        record.watcher = Some(this());
        service.keep(&record).unwrap();
        // The first future is polled first, so it finds the lock taken.
        let (locked, ()) = tokio::join!(service.lock_between_repairs(), async { drop(held) });
        locked.unwrap();
    }

    #[test]
    fn two_do_not_change_a_service_at_the_same_time() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&ServiceName::new("kv").unwrap());
        let lock = service.lock().unwrap();
        assert!(matches!(service.lock(), Err(ServiceError::Busy { .. })));
        drop(lock);
        service.lock().unwrap();
    }

    #[test]
    fn a_link_in_the_place_of_a_lock_is_not_followed() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&ServiceName::new("kv").unwrap());
        let (private, lock) = (dir.path().join("private"), dir.path().join("home/locks/kv"));
        fs::write(&private, "kept").unwrap();
        // Without a service, only the directory of the locks stays.
        drop(service.lock().unwrap());
        std::os::unix::fs::symlink(&private, &lock).unwrap();
        assert!(service.lock().unwrap_err().to_string().contains("remove the link"));
        assert_eq!(fs::read(&private).unwrap(), b"kept");
    }

    #[test]
    fn the_file_of_a_lock_stays_with_the_service_and_goes_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&ServiceName::new("kv").unwrap());
        let file = dir.path().join("home/locks/kv");
        service.create().unwrap();
        drop(service.lock().unwrap());
        assert!(file.exists());
        let lock = service.lock().unwrap();
        service.erase().unwrap();
        drop(lock);
        assert!(!file.exists());
        // A process whose file is gone from its path does not hold the lock.
        let lock = service.lock_file(None).unwrap();
        fs::remove_file(&file).unwrap();
        File::create(&file).unwrap();
        assert!(!is_at(&lock.file, &file).unwrap());
    }
}
