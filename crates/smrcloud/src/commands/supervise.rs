//! `smrcloud supervise`: keeps a service running without a terminal. `up --detach` and systemd start it.

use std::future::pending;
use std::process::ExitCode;

use clap::Args;
use futures_util::future::LocalBoxFuture;
use smr_admin::operations::down;
use smr_admin::operations::start::Start;
use smr_admin::operations::supervise::{Ending, LOG_FILE, first_in_line, keep, watch};
use smr_admin::{Follower, Service, Unfollowed};
use smr_machines::{Lifetime, Places};
use smr_node::log;
use smr_node::trusted::tpm::Device;
use smr_orchestrator::{Deployed, Event};
use smr_records::options::{DeployOptions, Machine, ProgramSource};
use smr_records::service::{Home, ServiceDir};
use tracing::info;

use super::deployment_words;
use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::Stop;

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
            Stop::listen()
                .unless_asked(watch(&keeper.on(&Unfollowed), &mut |event| keeper.event(&event)))
                .await;
            Ok(())
        })?;
        Ok(ExitCode::SUCCESS)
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
        let waiting = Logged { keeper: self, stop: None };
        let Some(record) = first_in_line(&self.on(&waiting)).await? else { return Ok(()) };
        let stop = Stop::listen();
        let follower = Logged { keeper: self, stop: Some(&stop) };
        let service = &self.on(&follower);
        match Start(&record.blueprint).unless_running(service).await {
            Ok(deployed) => {
                deployed.iter().flat_map(Deployed::shortfalls).for_each(|shortfall| self.say(&shortfall));
            }
            Err(_) if stop.is_asked() => return Ok(()),
            Err(error) => return Err(error.into()),
        }
        match keep(service, Vec::new(), stop.signal(), &mut |event| self.event(&event)).await? {
            Ending::ByAnother => {}
            Ending::Departed(departure) => self.say(&deployment_words::of_departure(&departure)),
            Ending::Stopped(removed) => self.say(&down::words(&removed)),
        }
        Ok(())
    }

    fn on<'a>(&'a self, follower: &'a dyn Follower) -> Service<'a> {
        let Keeper { home, service: dir, options, provider, .. } = self;
        Service { home, dir, provider, options, customer: None, follower }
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
}

/// Follows the operations of a keeper.
struct Logged<'a> {
    keeper: &'a Keeper,
    /// `None` while a signal ends the process at once.
    stop: Option<&'a Stop>,
}

impl Follower for Logged<'_> {
    fn say(&self, line: &str) {
        self.keeper.say(line);
    }

    fn cancelled(&self) -> LocalBoxFuture<'_, ()> {
        match self.stop {
            Some(stop) => Box::pin(stop.asked()),
            None => Box::pin(pending()),
        }
    }
}
