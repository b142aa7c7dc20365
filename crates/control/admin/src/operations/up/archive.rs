//! Checks the store of an archive before and after a deployment.

use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use smr_plan::{ArchivePolicy, Blueprint};
use smr_records::record::Record;
use smr_records::service::Home;
use smr_recovery::archiver;

use crate::error::Error;
use crate::service::Service;

/// The time limit for a store that the service had before.
const KNOWN_STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// Refuses an archive that cannot work, unless the service has it already.
///
/// # Errors
/// Why it cannot work.
pub fn check_archive(service: &Service<'_>, asked: &Blueprint) -> Result<(), Error> {
    let before = service.record().ok();
    let Some(policy) = asked.archive().filter(|policy| is_new(policy, before.as_ref())) else {
        return Ok(());
    };
    let folder = policy.folder().map_or(Ok(()), |folder| check_folder(Some(service.home), folder));
    let store = |()| match &before {
        Some(record) => {
            archiver::check_service(service.dir, record, policy).map_err(|error| error.to_string())
        }
        None => archiver::check(policy).map_err(|error| error.to_string()),
    };
    folder.and_then(store).map_err(|why| {
        Error::failed(format!("[backups] cannot work: {why}"))
            .with_help("correct that, or the description; nothing was changed")
    })
}

/// The first backup creates a folder that is missing.
///
/// # Errors
/// Why backups cannot stay in it.
pub fn check_folder(home: Option<&Home>, folder: &Path) -> Result<(), String> {
    let existing = folder.ancestors().find(|path| path.symlink_metadata().is_ok()).unwrap_or(folder);
    let unwritable = |error| format!("cannot write into {}: {error}", existing.display());
    tempfile::tempfile_in(existing).map_err(unwritable)?;
    let resolved = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let services = home.map(|home| home.path().join("services"));
    if services.is_some_and(|all| folder.starts_with(&all) || resolved(existing).starts_with(resolved(&all)))
    {
        return Err(format!(
            "{} is among the files of services, which `down --erase` deletes",
            folder.display()
        ));
    }
    Ok(())
}

/// Once the service runs: warns of an archive that no longer works, and keeps credentials that do.
pub(super) fn follow(service: &Service<'_>, before: Option<&Record>) {
    let Ok(record) = service.record() else { return };
    let policy = record.blueprint.archive().cloned();
    if let Some(policy) = policy.clone().filter(|policy| !is_new(policy, before)) {
        let (dir, (sender, checked)) = (service.dir.clone(), mpsc::channel());
        std::thread::spawn(move || drop(sender.send(archiver::check_service(&dir, &record, &policy))));
        match checked.recv_timeout(KNOWN_STORE_TIMEOUT) {
            Ok(Ok(())) => {}
            Ok(Err(why)) => return service.warn(format!("[backups] cannot work: {why}")),
            Err(_) => {
                return service.warn(
                    "the store of [backups] is slow, so its credentials were neither checked nor replaced",
                );
            }
        }
    }
    if let Err(error) = archiver::remember_variables(service.dir, policy.as_ref()) {
        service.warn(format!("a later supervisor may lack the credentials of [backups]: {error}"));
    }
}

/// A restore writes the record before it starts any replica.
fn is_new(policy: &ArchivePolicy, before: Option<&Record>) -> bool {
    before.filter(|record| !record.replicas.is_empty()).and_then(|record| record.blueprint.archive())
        != Some(policy)
}
