//! Objects by name, in a bucket or a folder.

mod access;
mod bucket;
mod folder;

use std::sync::Arc;

pub use self::access::Access;
use self::bucket::Bucket;
use self::folder::Folder;
use crate::error::Error;
use crate::location::{Kind, Location};
use crate::names::{self, FOLDERS, KEY};

/// Each call sees the effect of all that have returned before it.
pub(crate) trait Objects: Send + Sync {
    /// Stores an object durably, whole or not at all. One that has this name already stays as it is.
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error>;

    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Error>;

    /// The names directly in `folder` that sort after `after`, in any order. They begin with `folder`, and
    /// those of folders end with a slash.
    fn list(&self, folder: &str, after: &str) -> Result<Vec<String>, Error>;

    /// Succeeds if there is no such object.
    fn delete(&self, name: &str) -> Result<(), Error>;

    /// Removes the remains of interrupted uploads.
    fn tidy(&self) -> Result<(), Error> {
        Ok(())
    }
}

/// A location, with the means to reach it. Clones share their connections.
#[derive(Clone)]
pub struct Store {
    location: Location,
    pub(crate) objects: Arc<dyn Objects>,
}

impl Store {
    /// Reads the credentials, and sends nothing.
    ///
    /// # Errors
    /// A bucket lacks credentials or a valid endpoint.
    pub fn open(location: &Location, access: &Access) -> Result<Store, Error> {
        let objects: Arc<dyn Objects> = match &location.0 {
            Kind::Folder(path) => Arc::new(Folder(path.clone())),
            Kind::Bucket { name, prefix } => Arc::new(Bucket::new(name, prefix, access)?),
        };
        Ok(Store { location: location.clone(), objects })
    }

    /// Where it is.
    #[must_use]
    pub fn location(&self) -> &Location {
        &self.location
    }

    /// Tries each kind of request that an archive needs.
    ///
    /// # Errors
    /// That of the first one that fails.
    pub fn probe(&self) -> Result<(), Error> {
        let name = names::name("probe-", [names::nonce()]);
        self.objects.put(&name, name.as_bytes())?;
        let (read, listed) = (self.objects.get(&name), self.objects.list(names::BASES, ""));
        self.objects.delete(&name)?;
        listed?;
        if read?.is_some_and(|read| read == name.as_bytes()) { Ok(()) } else { Err(Error::Damaged(name)) }
    }

    /// This location if it has an archive, and otherwise the archives directly below it.
    ///
    /// # Errors
    /// The store has failed.
    pub fn archives(&self) -> Result<Vec<Location>, Error> {
        let names = self.list("", "")?;
        if names.iter().any(|name| name == KEY) {
            return Ok(vec![self.location.clone()]);
        }
        let mut found = Vec::new();
        // Other folders may be closed to this user, such as `lost+found`.
        for folder in names.iter().filter_map(|name| name.strip_suffix('/')).filter(|it| it.contains('-')) {
            if self.objects.get(&format!("{folder}/{KEY}"))?.is_some() {
                found.push(self.location.join(folder));
            }
        }
        Ok(found)
    }

    /// Deletes the archive at this location. The key goes last, so [`Store::archives`] finds an archive whose
    /// deletion was interrupted.
    ///
    /// # Errors
    /// The store has failed.
    pub fn erase(&self) -> Result<(), Error> {
        self.contents()?.iter().try_for_each(|name| self.objects.delete(name))?;
        self.objects.delete(KEY)
    }

    /// All objects of the archive but its key.
    pub(crate) fn contents(&self) -> Result<Vec<String>, Error> {
        let lists = FOLDERS.iter().map(|folder| self.list(folder, "")).collect::<Result<Vec<_>, _>>()?;
        Ok(lists.into_iter().flatten().filter(|name| names::is_known(name)).collect())
    }

    pub(crate) fn list(&self, folder: &str, after: &str) -> Result<Vec<String>, Error> {
        let mut names = self.objects.list(folder, after)?;
        names.sort_unstable();
        Ok(names)
    }
}
