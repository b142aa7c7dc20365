//! How a server reaches the provider's store.

use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_archive::{Access, Archive, Error, Location, Store};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::ArchivePolicy;

const CREDENTIALS_BYTES_MAX: usize = 32 << 10;

/// A policy with the contents of its files.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreSettings {
    pub(crate) policy: ArchivePolicy,
    pub(crate) location: Location,
    pub(crate) passphrase: String,
    credentials: Option<Vec<u8>>,
}

impl StoreSettings {
    /// # Errors
    /// The location is malformed, or the credentials cannot be read.
    pub fn read(policy: ArchivePolicy, passphrase: String) -> Result<StoreSettings, String> {
        let read = |path: &Path| {
            let bytes = files::read_secret(path, CREDENTIALS_BYTES_MAX).map_err(|error| error.to_string())?;
            bytes.ok_or_else(|| format!("the credentials file {} does not exist", path.display()))
        };
        Ok(StoreSettings {
            location: policy.to.parse().map_err(|error| format!("`to`: {error}"))?,
            credentials: policy.credentials_file.as_deref().map(read).transpose()?,
            policy,
            passphrase,
        })
    }

    pub(crate) fn open(&self, folder: &str) -> Result<Archive, Error> {
        Archive::open(self.store(folder)?, &self.passphrase)
    }

    pub(crate) fn store(&self, folder: &str) -> Result<Store, Error> {
        let ArchivePolicy { endpoint, region, credentials_file, .. } = self.policy.clone();
        Store::open(&self.location.join(folder), &Access { endpoint, region, credentials_file })
    }

    pub(crate) fn with_files_in(mut self, dir: &Path) -> StoreSettings {
        self.policy.passphrase_file = dir.join("passphrase");
        self.policy.credentials_file = self.credentials.as_ref().map(|_| dir.join("credentials"));
        self
    }

    pub(crate) fn write_files(&self) -> Result<(), FileError> {
        let credentials = self.policy.credentials_file.iter().zip(self.credentials.as_deref());
        let mut all = credentials.chain([(&self.policy.passphrase_file, self.passphrase.as_bytes())]);
        all.try_for_each(|(path, bytes)| files::write_atomically(path, bytes, Secrecy::Secret))
    }
}
