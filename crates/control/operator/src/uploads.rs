//! The files from which a service is restored. They wait on the operator's volume under the name of the
//! service, so a spec names no path, and cannot take the backup of another service.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;
use std::time::SystemTime;

use smr_os::files::private_dir;
use smr_plan::ServiceName;
use smr_records::service::Home;
use smr_recovery::backup::Unopened;
use smr_recovery::restore::{Backup, Build, Purpose};
use tempfile::NamedTempFile;

use crate::resource::{Key, OPERATOR};
use crate::status::{Stage, refused, words};

/// Exists once a restore has begun with these files.
const TAKEN_FILE: &str = "taken";

pub struct Uploads<'a> {
    pub home: &'a Home,
    pub service: &'a ServiceName,
}

#[derive(Clone, Copy, Debug)]
pub enum Upload {
    Backup,
    Passphrase,
}

/// A verified backup.
pub(crate) struct Uploaded {
    pub(crate) backup: Backup,
    pub(crate) builds: Vec<Build>,
    /// Set if the service keeps its key.
    pub(crate) passphrase: Option<String>,
}

impl Uploads<'_> {
    /// Stores a file. The operator sees it only when it is complete.
    ///
    /// # Errors
    /// The input is empty, or the volume cannot be written.
    pub fn receive(&self, upload: Upload, mut input: impl Read) -> io::Result<()> {
        private_dir(&self.dir()).map_err(io::Error::other)?;
        let mut file = NamedTempFile::new_in(self.dir())?;
        if io::copy(&mut input, &mut file)? == 0 {
            return Err(io::Error::other("the input is empty: `kubectl exec` passes it only with `-i`"));
        }
        file.as_file().sync_all()?;
        if self.are_taken() {
            fs::remove_file(self.dir().join(TAKEN_FILE))?;
        }
        file.persist(self.path(upload))?;
        Ok(())
    }

    pub(crate) fn has(&self, upload: Upload) -> bool {
        self.path(upload).exists()
    }

    /// Changes with each upload.
    pub(crate) fn modified(&self) -> Option<SystemTime> {
        self.dir().metadata().ok()?.modified().ok()
    }

    pub(crate) fn read(&self, key: Key) -> Result<Uploaded, Stage> {
        let file = self.open(Upload::Backup)?;
        let (path, for_keys) = (self.path(Upload::Backup), (key == Key::Same).then(|| self.passphrase()));
        let (passphrase, file) = (for_keys.transpose()?, Unopened::new(&path, file).map_err(refused)?);
        let for_file = file.is_encrypted().then(|| self.passphrase()).transpose()?;
        let file = file.open(for_file.as_deref()).map_err(refused)?;
        let (mut backup, builds) = Backup::read_with_program(&path, file, self.home).map_err(refused)?;
        intend(&mut backup, key, self.home, self.service);
        if let Some(passphrase) = &passphrase
            && backup.administrator(passphrase).map_err(refused)?.is_none()
        {
            return Err(refused("the backup has no keys: restore it with `key: new`"));
        }
        Ok(Uploaded { backup, builds, passphrase })
    }

    pub(crate) fn take(&self) -> Result<(), String> {
        fs::write(self.dir().join(TAKEN_FILE), "").map_err(words)
    }

    pub(crate) fn are_taken(&self) -> bool {
        self.dir().join(TAKEN_FILE).exists()
    }

    /// Otherwise a later resource of this name would begin with an outdated backup.
    pub(crate) fn remove_if_taken(&self) -> Result<(), String> {
        if !self.are_taken() {
            return Ok(());
        }
        fs::remove_dir_all(self.dir()).map_err(|error| format!("cannot delete the restored backup: {error}"))
    }

    fn passphrase(&self) -> Result<String, Stage> {
        let unreadable = |why: String| refused(format!("cannot read the passphrase: {why}"));
        let mut bytes = Vec::new();
        self.open(Upload::Passphrase)?.read_to_end(&mut bytes).map_err(|why| unreadable(why.to_string()))?;
        let text = smr_text::decode(&bytes).map_err(|why| unreadable(why.to_string()))?;
        Ok(smr_text::unmarked(&text).lines().next().unwrap_or_default().to_owned())
    }

    fn open(&self, upload: Upload) -> Result<File, Stage> {
        let (name, service) = (upload.name(), self.service);
        File::open(self.path(upload)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Stage::Applying(format!(
                "the restore waits for `kubectl exec -i {OPERATOR}-0 -- /program pod receive-{name} {service} <FILE`"
            )),
            _ => words(error).into(),
        })
    }

    fn path(&self, upload: Upload) -> PathBuf {
        self.dir().join(upload.name())
    }

    fn dir(&self) -> PathBuf {
        self.home.path().join("uploads").join(self.service.as_str())
    }
}

/// A new key makes a copy, unless the backup has no other, and replaces a service that the operator erased.
pub(crate) fn intend(backup: &mut Backup, key: Key, home: &Home, name: &ServiceName) {
    let original = backup.find_original(home, name);
    let purpose = match key {
        Key::Same => Purpose::TakeOver,
        Key::New if backup.has_keys() => Purpose::Copy,
        Key::New => original.purpose(backup.keys(), name).unwrap_or(Purpose::Copy),
    };
    backup.intend(purpose, original);
}

impl Upload {
    fn name(self) -> &'static str {
        match self {
            Upload::Backup => "backup",
            Upload::Passphrase => "passphrase",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_waits_for_each_file_and_refuses_a_wrong_one() {
        let dir = smr_records::privacy::private_temporary().tempdir().unwrap();
        let uploads =
            Uploads { home: &Home::at(dir.path().to_owned()), service: &ServiceName::new("kv").unwrap() };
        for (upload, awaited) in
            [(Upload::Backup, "receive-backup kv"), (Upload::Passphrase, "receive-passphrase kv")]
        {
            assert!(uploads.receive(upload, io::empty()).is_err());
            assert!(matches!(uploads.read(Key::Same), Err(Stage::Applying(line)) if line.contains(awaited)));
            uploads.receive(upload, &b"a b \r\n"[..]).unwrap();
        }
        assert_eq!(uploads.passphrase().unwrap(), "a b ");
        assert!(matches!(uploads.read(Key::Same), Err(Stage::Refused(_))));
        // A later upload outlasts the restore that took the earlier one.
        uploads.take().unwrap();
        uploads.receive(Upload::Backup, &b"later"[..]).unwrap();
        assert!(uploads.remove_if_taken().is_ok() && uploads.has(Upload::Backup));
        uploads.take().unwrap();
        assert!(uploads.remove_if_taken().is_ok() && !uploads.has(Upload::Backup));
    }
}
