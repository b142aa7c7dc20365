//! `smrcloud archiver`: writes the archive of a service. Also checks the store for `up` and `apply`.

use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;

use clap::Args;
use smr_plan::{ArchivePolicy, Blueprint};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;
use smr_recovery::archiver;

use crate::output::{Output, Trouble};
use crate::services;

/// How long `up` waits for a store that the service had before.
const KNOWN_STORE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(crate) struct Archiver {
    /// The service's name.
    service: String,
}

impl Archiver {
    pub(crate) fn run(self, _output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        archiver::run_supervised(service, &record, services::places()?).map_err(Trouble::new)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Refuses an archive that cannot work, unless the service has it already.
pub(super) fn check_new(
    service: &ServiceDir,
    asked: &Blueprint,
    before: Option<&Record>,
) -> Result<(), Trouble> {
    let Some(policy) = asked.archive().filter(|policy| is_new(policy, before)) else { return Ok(()) };
    let folder = policy.folder().map_or(Ok(()), super::scheduled_backup::check_folder);
    let store = |()| match before {
        Some(record) => archiver::check_service(service, record, policy).map_err(|error| error.to_string()),
        None => archiver::check(policy).map_err(|error| error.to_string()),
    };
    folder.and_then(store).map_err(|why| {
        Trouble::new(format!("[backups] cannot work: {why}"))
            .help("correct that, or the description; nothing was changed")
    })
}

/// Once the service runs: warns of an archive that no longer works, and keeps credentials that do.
pub(super) fn follow(service: &ServiceDir, before: Option<&Record>, output: Output) {
    let Ok(Some(record)) = service.record() else { return };
    let policy = record.blueprint.archive().cloned();
    if let Some(policy) = policy.clone().filter(|policy| !is_new(policy, before)) {
        let (service, (sender, checked)) = (service.clone(), mpsc::channel());
        std::thread::spawn(move || drop(sender.send(archiver::check_service(&service, &record, &policy))));
        match checked.recv_timeout(KNOWN_STORE_TIMEOUT) {
            Ok(Ok(())) => {}
            Ok(Err(why)) => return output.warning(&format!("[backups] cannot work: {why}")),
            Err(_) => {
                return output.warning(
                    "the store of [backups] is slow, so its credentials were neither checked nor replaced",
                );
            }
        }
    }
    if let Err(error) = archiver::remember_variables(service, policy.as_ref()) {
        output.warning(&format!("a later supervisor may lack the credentials of [backups]: {error}"));
    }
}

/// A restore writes the record before it starts any replica.
fn is_new(policy: &ArchivePolicy, before: Option<&Record>) -> bool {
    before.filter(|record| !record.replicas.is_empty()).and_then(|record| record.blueprint.archive())
        != Some(policy)
}
