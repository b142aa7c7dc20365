//! Starts a supervisor in the background.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use smr_machines::Lifetime;
use smr_orchestrator::problem::Watch;
use smr_orchestrator::watch_of;
use smr_os::files::append;
use smr_plan::Blueprint;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;

use crate::error::Error;
use crate::service::Service;

/// The log of a supervisor without a terminal, in the directory of its service.
pub const LOG_FILE: &str = "supervisor.log";

/// How long a new supervisor may take to begin.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts a supervisor after a deployment, if the options ask for one and none runs.
///
/// # Errors
/// It does not begin.
pub fn ensure(service: &Service<'_>) -> Result<(), Error> {
    if service.options.is_supervised && !runs(service.dir)? { start(service) } else { Ok(()) }
}

/// Whether the service outlives this process, and has no supervisor to take the backups of its `blueprint`.
pub(crate) fn is_missing_for_backups(service: &Service<'_>, blueprint: &Blueprint) -> Result<bool, Error> {
    let has_backups = blueprint.backup_schedule().is_some() || blueprint.archive().is_some();
    Ok(has_backups && service.options.lifetime == Lifetime::Detached && !runs(service.dir)?)
}

/// Starts `supervise` of this executable in the background, and waits until it has begun.
pub(super) fn start(&Service { home, dir: service, options, .. }: &Service<'_>) -> Result<(), Error> {
    let binary = std::env::current_exe().map_err(Error::failed)?;
    let log = append(&service.path().join(LOG_FILE)).map_err(Error::failed)?;
    let also = log.try_clone().map_err(Error::failed)?;
    let mut command = Command::new(binary);
    command.args(["supervise", service.name().as_str(), "--tpm", &options.machine.tpm.to_string()]);
    command.env("SMRCLOUD_HOME", std::path::absolute(home.path()).map_err(Error::failed)?).current_dir("/");
    let started = command.stdin(Stdio::null()).stdout(log).stderr(also).spawn();
    let mut started = started.map_err(Error::failed)?;
    let began = Instant::now();
    // It ends at once if another one has just begun.
    while !runs(service)? {
        let path = service.path().join(LOG_FILE);
        if (has_ended(&mut started) && !runs(service)?) || began.elapsed() > START_TIMEOUT {
            return Err(Error::failed("the service runs, but its supervisor does not start")
                .with_help(format!("{} says why; `smrcloud up` tries again", path.display())));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

fn runs(service: &ServiceDir) -> Result<bool, Error> {
    let record = service.record().map_err(Error::failed)?;
    Ok(record.is_some_and(|record| watch_of(&record) == Watch::Kept))
}

fn has_ended(child: &mut Child) -> bool {
    !matches!(child.try_wait(), Ok(None))
}
