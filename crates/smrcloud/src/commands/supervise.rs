//! `smrcloud supervise`: keeps a service running without a terminal. `up --detach` and systemd start it.

use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use smr_cloud::problem::Watch;
use smr_cloud::{
    Departure, DeployError, DeployOptions, Event, Home, Lifetime, Losses, Machine, Places, ProgramSource,
    Record, RecordStore, ServiceDir, Supervision, deploy, leave, remove, watch_of,
};
use smr_node::log;
use smr_node::trusted::tpm::Device;
use smr_os::files::append;
use tokio::time::sleep;
use tracing::info;

use super::{deployment_words, down};
use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::Stop;

/// The log of a supervisor without a terminal, in the directory of its service.
const LOG_FILE: &str = "supervisor.log";

/// Pause before a supervisor looks again whether another one still runs.
const STANDBY: Duration = Duration::from_secs(1);

/// How long a new supervisor may take to begin.
const START_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args)]
pub(crate) struct Supervise {
    /// The service's name.
    service: String,
    /// Start the service first. On SIGTERM, stop the replicas of this machine, as systemd expects.
    #[arg(long)]
    system: bool,
    /// The TPM, as for `up`.
    #[arg(long)]
    tpm: Option<Device>,
}

impl Supervise {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        // In a session of its own, it does not end with a terminal. Under systemd it has one already.
        let _ = rustix::process::setsid();
        let (service, _) = services::service(&self.service)?;
        log::begin(&service.path().join(LOG_FILE));
        let options = services::options("/")?;
        let tpm = self.tpm.unwrap_or(options.machine.tpm);
        let machine = Machine { tpm, ..options.machine };
        let options = DeployOptions {
            machine,
            lifetime: Lifetime::Detached,
            program: ProgramSource::Current,
            ..options
        };
        let keeper =
            Keeper { home: services::home()?, service, options, output, provider: services::places()? };
        services::runtime()?.block_on(async {
            if self.system {
                return keeper.run().await;
            }
            // After a signal the replicas continue. The next supervisor finds them.
            Stop::listen().unless_asked(keeper.supervise()).await;
            Ok(())
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// On SIGTERM, leaves a service to its replicas under agents. `None` if the whole service has to stop: after
/// Ctrl-C, or because all its replicas are processes of this machine.
pub(super) async fn depart(
    service: &ServiceDir,
    provider: &Places,
    stop: &Stop,
) -> Result<Option<Departure>, Trouble> {
    match service.record().map_err(Trouble::new)?.filter(|_| stop.is_shutdown()) {
        Some(record) => leave(&record, provider, down::STOP_TIMEOUT).await.map_err(Trouble::new),
        None => Ok(None),
    }
}

/// Keeps one service running.
struct Keeper {
    home: Home,
    service: ServiceDir,
    options: DeployOptions,
    output: Output,
    provider: Places,
}

impl Keeper {
    /// Starts the service if it does not run, and supervises it until another command stops it, or until
    /// this process is asked to end.
    async fn run(&self) -> Result<(), Trouble> {
        let Some(record) = self.first_in_line().await? else { return Ok(()) };
        let stop = Stop::listen();
        let on_progress = |progress: smr_cloud::Progress| self.say(&progress.words());
        match deploy(&self.home, &record.blueprint, &self.options, &self.provider, on_progress, stop.asked())
            .await
        {
            Ok(deployed) => deployed.shortfalls().iter().for_each(|shortfall| self.say(shortfall)),
            Err(DeployError::Running { .. }) => {}
            Err(_) if stop.is_asked() => return Ok(()),
            Err(error) => return Err(down::trouble(&error, error.help())),
        }
        tokio::select! {
            biased;
            () = stop.asked() => {}
            () = self.supervise() => return Ok(()),
        }
        if let Some(departure) = depart(&self.service, &self.provider, &stop).await? {
            self.say(&deployment_words::of_departure(&departure));
            return Ok(());
        }
        let name = self.service.name();
        let removed =
            remove(&self.home, name, &self.provider, down::STOP_TIMEOUT, false, Losses::Refused).await;
        self.say(&down::words(&removed.map_err(Trouble::new)?));
        Ok(())
    }

    async fn supervise(&self) {
        let reported = Vec::new();
        let mut supervision = Supervision::new(self.service.clone(), &self.options, &self.provider, reported);
        supervision.run(&mut |event| self.event(&event)).await;
    }

    fn event(&self, event: &Event) {
        if self.output.json {
            // A lost line must not end the supervisor.
            let _ = self.output.event(event, deployment_words::of_event);
        } else {
            self.say(&deployment_words::of_event(event));
        }
    }

    fn say(&self, text: &str) {
        if !self.output.json {
            text.lines().filter(|line| !line.is_empty()).for_each(|line| info!("{line}"));
        }
    }

    /// Waits while another supervisor runs. `None` if the service was stopped or removed meanwhile.
    async fn first_in_line(&self) -> Result<Option<Record>, Trouble> {
        let mut waited = false;
        loop {
            let record = self.service.record().map_err(Trouble::new)?;
            let Some(record) = record.filter(|record| !(waited && record.stopped)) else { return Ok(None) };
            if watch_of(&record) == Watch::Left {
                return Ok(Some(record));
            }
            if !waited {
                self.say("another supervisor runs; this one takes over when it ends");
            }
            waited = true;
            sleep(STANDBY).await;
        }
    }
}

/// Starts a supervisor in the background, and waits until it has begun.
pub(crate) fn start(service: &ServiceDir, home: &Path, tpm: &Device) -> Result<(), Trouble> {
    let binary = std::env::current_exe().map_err(Trouble::new)?;
    let log = append(&service.path().join(LOG_FILE)).map_err(Trouble::new)?;
    let also = log.try_clone().map_err(Trouble::new)?;
    let mut command = Command::new(binary);
    command.args(["supervise", service.name().as_str(), "--tpm", &tpm.to_string()]);
    command.env("SMRCLOUD_HOME", std::path::absolute(home).map_err(Trouble::new)?).current_dir("/");
    let started = command.stdin(Stdio::null()).stdout(log).stderr(also).spawn();
    let mut started = started.map_err(Trouble::new)?;
    let began = Instant::now();
    // It ends at once if another one has just begun.
    while !runs(service)? {
        let path = service.path().join(LOG_FILE);
        if (has_ended(&mut started) && !runs(service)?) || began.elapsed() > START_TIMEOUT {
            return Err(Trouble::new("the service runs, but its supervisor does not start")
                .help(format!("{} says why; `smrcloud up` tries again", path.display())));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Whether a supervisor runs.
pub(crate) fn runs(service: &ServiceDir) -> Result<bool, Trouble> {
    let record = service.record().map_err(Trouble::new)?;
    Ok(record.is_some_and(|record| watch_of(&record) == Watch::Kept))
}

fn has_ended(child: &mut Child) -> bool {
    !matches!(child.try_wait(), Ok(None))
}
