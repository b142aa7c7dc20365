//! Finds the archive of a service and its secrets.
//!
//! A supervisor that systemd starts lacks the variables of the shell that deployed the service. So `up` puts
//! credentials from variables into a private file beside the administrator's key. That file travels nowhere.

use std::path::{Path, PathBuf};

use smr_archive::{Access, Archive, Error, Location, Store};
use smr_os::credentials::VARIABLES;
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::ArchivePolicy;
use smr_records::archive::location;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use zeroize::Zeroizing;

use super::ArchiverError;

const CREDENTIALS_FILE: &str = "archive-credentials";

const PASSPHRASE_BYTES_MAX: usize = 1 << 10;

/// The archive of one service.
#[derive(Clone, Debug)]
pub struct Target {
    pub location: Location,
    pub access: Access,
    pub passphrase_file: PathBuf,
}

impl Target {
    /// # Errors
    /// `to` is no location.
    pub fn of(
        service: &ServiceDir,
        record: &Record,
        policy: &ArchivePolicy,
    ) -> Result<Target, ArchiverError> {
        let (mut access, remembered) = (access(policy), service.path().join(CREDENTIALS_FILE));
        access.credentials_file = access.credentials_file.or(remembered.exists().then_some(remembered));
        Ok(Target {
            location: location(record, policy)?,
            access,
            passphrase_file: policy.passphrase_file.clone(),
        })
    }

    /// # Errors
    /// There is no archive yet, the store fails, or the passphrase is wrong.
    pub fn open(&self) -> Result<Archive, ArchiverError> {
        Ok(Archive::open(self.store()?, &passphrase(&self.passphrase_file)?)?)
    }

    pub(super) fn store(&self) -> Result<Store, Error> {
        Store::open(&self.location, &self.access)
    }
}

/// Reads the passphrase, and tries each kind of request. It blocks.
///
/// # Errors
/// Why no service could be archived under `policy`.
pub fn check(policy: &ArchivePolicy) -> Result<(), ArchiverError> {
    passphrase(&policy.passphrase_file)?;
    Ok(Store::open(&policy.to.parse()?, &access(policy))?.probe()?)
}

/// As [`check`], for a service that may have an archive. Variables of this process count before remembered
/// ones.
///
/// # Errors
/// The same, or the passphrase is not that of the archive.
pub fn check_service(
    service: &ServiceDir,
    record: &Record,
    policy: &ArchivePolicy,
) -> Result<(), ArchiverError> {
    let mut target = Target::of(service, record, policy)?;
    if variables().is_some() {
        target.access = access(policy);
    }
    match target.open() {
        Ok(_) | Err(ArchiverError::Store(Error::NoArchive(_))) => Ok(target.store()?.probe()?),
        Err(error) => Err(error),
    }
}

/// Keeps the credentials in the variables of this process, if `policy` needs them. Otherwise it deletes those
/// that were kept.
///
/// # Errors
/// An IO error.
pub fn remember_variables(service: &ServiceDir, policy: Option<&ArchivePolicy>) -> Result<(), FileError> {
    let path = service.path().join(CREDENTIALS_FILE);
    if policy.is_some_and(|policy| policy.folder().is_none() && policy.credentials_file.is_none()) {
        return variables()
            .map_or(Ok(()), |text| files::write_atomically(&path, text.as_bytes(), Secrecy::Secret));
    }
    match std::fs::remove_file(&path) {
        Err(error) if !files::is_gone(&error) => Err(FileError::io(&path, error)),
        _ => Ok(()),
    }
}

/// As the lines of a credentials file.
fn variables() -> Option<Zeroizing<String>> {
    let [id, secret, token] = VARIABLES.map(|name| {
        let value = std::env::var(name).ok().filter(|value| !value.trim().is_empty())?;
        Some(format!("{name}={}\n", value.trim()))
    });
    Some(Zeroizing::new([id?, secret?, token.unwrap_or_default()].concat()))
}

fn access(policy: &ArchivePolicy) -> Access {
    let ArchivePolicy { endpoint, region, credentials_file, .. } = policy.clone();
    Access { endpoint, region, credentials_file }
}

/// Reads the file as `--passphrase-file` does.
pub(super) fn passphrase(path: &Path) -> Result<Zeroizing<String>, ArchiverError> {
    let bad = |why: &str| ArchiverError::Passphrase(format!("{} {why}", path.display()));
    let bytes = files::read_secret(path, PASSPHRASE_BYTES_MAX);
    let bytes = bytes.map_err(|error| ArchiverError::Passphrase(error.to_string()))?;
    let bytes = Zeroizing::new(bytes.ok_or_else(|| bad("does not exist"))?);
    let text = smr_text::decode(&bytes).map_err(|why| bad(&format!("cannot be read: {why}")))?;
    let text = Zeroizing::new(text.into_owned());
    let line = text.strip_suffix('\n').unwrap_or(&text);
    match line.strip_suffix('\r').unwrap_or(line) {
        "" => Err(bad("is empty")),
        line if line.contains('\0') => Err(bad("has zero bytes; save the file as UTF-8")),
        line if line.contains(['\n', '\r']) => Err(bad("has more than one line")),
        line => Ok(Zeroizing::new(line.to_owned())),
    }
}
