//! Which process supervises a service: starts one in the background, waits for the turn of this one, and
//! leaves the service when the machine shuts down.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use smr_machines::Lifetime;
use smr_node::trusted::tpm::Device;
use smr_orchestrator::problem::Watch;
use smr_orchestrator::{Departure, leave, watch_of};
use smr_os::files::append;
use smr_plan::Blueprint;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;
use tokio::time::sleep;

use super::down::STOP_TIMEOUT;
use crate::error::Error;
use crate::service::Service;

/// The log of a supervisor without a terminal, in the directory of its service.
pub const LOG_FILE: &str = "supervisor.log";

/// Pause before a supervisor looks again whether another one still runs.
const STANDBY: Duration = Duration::from_secs(1);

/// How long a new supervisor may take to begin.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts a supervisor after a deployment, if the options ask for one and none runs.
///
/// # Errors
/// It does not begin.
pub fn ensure(service: &Service<'_>) -> Result<(), Error> {
    let &Service { home, dir, options, .. } = service;
    if options.is_supervised && !runs(dir)? { start(dir, home.path(), &options.machine.tpm) } else { Ok(()) }
}

/// Whether the service outlives this process, and has no supervisor to take the backups of its `blueprint`.
///
/// # Errors
/// Its record cannot be read.
pub fn is_missing_for_backups(service: &Service<'_>, blueprint: &Blueprint) -> Result<bool, Error> {
    let has_backups = blueprint.backup_schedule().is_some() || blueprint.archive().is_some();
    Ok(has_backups && service.options.lifetime == Lifetime::Detached && !runs(service.dir)?)
}

/// Starts `supervise` of this executable in the background, and waits until it has begun.
///
/// # Errors
/// It does not begin.
#[expect(clippy::disallowed_methods, reason = "it waits for a real process")]
pub fn start(service: &ServiceDir, home: &Path, tpm: &Device) -> Result<(), Error> {
    let binary = std::env::current_exe().map_err(Error::failed)?;
    let log = append(&service.path().join(LOG_FILE)).map_err(Error::failed)?;
    let also = log.try_clone().map_err(Error::failed)?;
    let mut command = Command::new(binary);
    command.args(["supervise", service.name().as_str(), "--tpm", &tpm.to_string()]);
    command.env("SMRCLOUD_HOME", std::path::absolute(home).map_err(Error::failed)?).current_dir("/");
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

/// Waits while another supervisor runs. `None` if the service was stopped or removed meanwhile.
///
/// # Errors
/// Its record cannot be read.
pub async fn first_in_line(service: &Service<'_>) -> Result<Option<Record>, Error> {
    let mut waited = false;
    loop {
        let record = service.dir.record().map_err(Error::failed)?;
        let Some(record) = record.filter(|record| !(waited && record.stopped)) else { return Ok(None) };
        if watch_of(&record) == Watch::Left {
            return Ok(Some(record));
        }
        if !waited {
            service.follower.say("another supervisor runs; this one takes over when it ends");
        }
        waited = true;
        sleep(STANDBY).await;
    }
}

/// Why a supervisor is asked to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// Ctrl-C.
    Interrupt,
    /// SIGTERM, which every process gets when its machine shuts down.
    Shutdown,
}

/// At a shutdown, leaves a service to its replicas under agents. `None` if the whole service has to stop:
/// after Ctrl-C, or because all its replicas are processes of this machine.
///
/// # Errors
/// Its record cannot be read, or a replica of this machine does not stop.
pub async fn depart(service: &Service<'_>, signal: Signal) -> Result<Option<Departure>, Error> {
    match service.dir.record().map_err(Error::failed)?.filter(|_| signal == Signal::Shutdown) {
        Some(record) => leave(&record, service.provider, STOP_TIMEOUT).await.map_err(Error::failed),
        None => Ok(None),
    }
}

fn runs(service: &ServiceDir) -> Result<bool, Error> {
    let record = service.record().map_err(Error::failed)?;
    Ok(record.is_some_and(|record| watch_of(&record) == Watch::Kept))
}

fn has_ended(child: &mut Child) -> bool {
    !matches!(child.try_wait(), Ok(None))
}
