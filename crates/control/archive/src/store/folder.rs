//! Objects as files.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use smr_os::files::{self, FileError};

use super::Objects;
use crate::cipher::OBJECT_BYTES_MAX;
use crate::error::Error;

/// Begins the name of a file that is being written.
const DRAFT: &str = ".smrcloud-draft-";

/// A draft that has not changed for so long has no writer.
const DRAFT_AGE_MAX: Duration = Duration::from_secs(3600);

pub(super) struct Folder(pub(super) PathBuf);

impl Objects for Folder {
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let path = self.0.join(name);
        let write = || {
            create_parent(&path)?;
            let mut draft = tempfile::Builder::new().prefix(DRAFT).tempfile_in(&self.0)?;
            draft.as_file_mut().write_all(bytes)?;
            draft.as_file().sync_all()?;
            let named = draft.persist_noclobber(&path).map(drop).map_err(|failure| failure.error);
            except(ErrorKind::AlreadyExists, named)?;
            files::sync_names(&path)
        };
        Ok(write().map_err(|error| FileError::io(&self.0, error))?)
    }

    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        Ok(files::read(&self.0.join(name), OBJECT_BYTES_MAX)?)
    }

    fn list(&self, folder: &str, after: &str) -> Result<Vec<String>, Error> {
        let path = self.0.join(folder);
        let name = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            let slash = if entry.file_type().is_ok_and(|kind| kind.is_dir()) { "/" } else { "" };
            Ok(format!("{folder}{}{slash}", entry.file_name().display()))
        };
        let listed = fs::read_dir(&path).and_then(|entries| entries.map(name).collect());
        let mut names: Vec<String> =
            except(ErrorKind::NotFound, listed).map_err(|error| FileError::io(&path, error))?;
        names.retain(|name| name.as_str() > after);
        Ok(names)
    }

    fn delete(&self, name: &str) -> Result<(), Error> {
        let path = self.0.join(name);
        let removed = fs::remove_file(&path).and_then(|()| files::sync_names(&path));
        Ok(except(ErrorKind::NotFound, removed).map_err(|error| FileError::io(&path, error))?)
    }

    fn tidy(&self) -> Result<(), Error> {
        let age = |name: &str| fs::metadata(self.0.join(name)).ok()?.modified().ok()?.elapsed().ok();
        let is_left = |name: &&String| name.starts_with(DRAFT) && age(name) > Some(DRAFT_AGE_MAX);
        self.list("", "")?.iter().filter(is_left).try_for_each(|name| self.delete(name))
    }
}

/// Creates the folders above `path`, durably.
fn create_parent(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|it| !it.as_os_str().is_empty() && !it.exists()) else {
        return Ok(());
    };
    create_parent(parent)?;
    except(ErrorKind::AlreadyExists, DirBuilder::new().mode(0o700).create(parent))?;
    files::sync_names(parent)
}

fn except<T: Default>(harmless: ErrorKind, result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| if error.kind() == harmless { Ok(T::default()) } else { Err(error) })
}
