//! Services that exist for one measurement. They have a home and keys of their own, so they share nothing
//! with the user's services.

use std::path::Path;
use std::time::Duration;

use smr_admin::operations::apply::Apply;
use smr_admin::operations::down::Down;
use smr_admin::{Operation, Service};
use smr_bench::{CommandFile, CommandReport, CommandRun};
use smr_machines::{Lifetime, Places};
use smr_node::{NodeStatus, program};
use smr_orchestrator::health;
use smr_plan::{Blueprint, Description};
use smr_records::options::DeployOptions;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};
use smr_wire::Descriptor;
use tempfile::TempDir;

use super::{bench, plan};
use crate::administration::Quiet;
use crate::calibration_file::cores;
use crate::output::Trouble;
use crate::runtime::Runtime;
use crate::services::{self, ASK_TIMEOUT};
use crate::stop::Stop;

/// Load before each measurement. Batches have their size, and caches are warm after it.
const WARM_UP: Duration = Duration::from_millis(500);

/// A temporary home for such services. From its creation on, a signal only asks the command to stop.
pub(super) struct Workshop {
    dir: TempDir,
    pub(super) runtime: Runtime,
    pub(super) stop: Stop,
}

pub(super) struct ScratchService<'a> {
    workshop: &'a Workshop,
    provider: &'a Places,
    dir: ServiceDir,
    descriptor: Descriptor,
}

#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) clients: u32,
    pub(super) connections: u32,
    pub(super) time: Duration,
}

/// The result of a load, and the status of each replica around it.
pub(super) struct Run {
    pub(super) report: CommandReport,
    pub(super) before: Vec<NodeStatus>,
    pub(super) after: Vec<NodeStatus>,
}

impl Workshop {
    pub(super) fn in_dir(parent: &Path) -> Result<Workshop, Trouble> {
        let runtime = services::runtime()?;
        let stop = runtime.block_on(async { Stop::listen_also_for_hangup() });
        let dir =
            smr_records::privacy::private_temporary().prefix("smrcloud-calibration-").tempdir_in(parent);
        let unusable = |error| Trouble::new(format!("cannot create a temporary directory: {error}"));
        Ok(Workshop { dir: dir.map_err(unusable)?, runtime, stop })
    }

    pub(super) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Fails if the command was asked to stop.
    pub(super) fn check(&self) -> Result<(), Trouble> {
        if self.stop.is_asked() { Err(Trouble::new("interrupted; nothing was stored")) } else { Ok(()) }
    }

    /// Deploys a service for the time of `work`. The paths of its application are relative to `base`.
    pub(super) fn with_service<T>(
        &self,
        blueprint: &Blueprint,
        base: &Path,
        work: impl FnOnce(&ScratchService<'_>) -> Result<T, Trouble>,
    ) -> Result<T, Trouble> {
        self.check()?;
        let (home, name) = (Home::at(self.path().to_owned()), &blueprint.name);
        let provider = &Places::new(home.clone());
        let mut options = DeployOptions { lifetime: Lifetime::WithParent, ..services::options(base)? };
        if program::is_loaded() {
            options.machine.binary = program::this();
        }
        let (dir, follower) = (&home.service(name), &Quiet { stop: &self.stop, on_progress: &drop });
        let on = &Service { home: &home, dir, provider, options: &options, customer: None, follower };
        let deployed = self.runtime.block_on(Apply { blueprint, allows_less: false }.perform(on));
        // The logs that the whole error names do not outlast the command.
        let descriptor = deployed.map_err(|error| Trouble::new(error.cause()))?.descriptor;
        let result = work(&ScratchService { workshop: self, provider, dir: dir.clone(), descriptor });
        self.runtime.block_on(Down::ERASE.perform(on)).map_err(Trouble::new).and(result)
    }
}

impl ScratchService<'_> {
    pub(super) fn run(&self, commands: CommandFile, load: Load) -> Result<Run, Trouble> {
        self.run_after(None, commands, load)
    }

    pub(super) fn run_after(
        &self,
        setup: Option<&CommandFile>,
        commands: CommandFile,
        load: Load,
    ) -> Result<Run, Trouble> {
        let owner =
            Home::at(self.workshop.path().to_owned()).owner_of(&self.descriptor).map_err(Trouble::new)?;
        let clients = bench::clients(load.clients, Some(load.connections), owner.as_ref())?;
        let run = CommandRun::new(&self.descriptor, clients, commands).map_err(Trouble::new)?;
        run.await_sessions().map_err(Trouble::new)?;
        setup.map_or(Ok(()), |setup| run.prepare(setup)).map_err(Trouble::new)?;
        let send = |time| {
            self.workshop.check()?;
            let report = run.measure("", time, &|| ());
            match report.failure() {
                Some(why) => Err(Trouble::new([vec![why], report.reasons()].concat().join("\n"))),
                None => Ok(report),
            }
        };
        send(WARM_UP)?;
        let before = self.replicas()?;
        Ok(Run { report: send(load.time)?, before, after: self.replicas()? })
    }

    fn replicas(&self) -> Result<Vec<NodeStatus>, Trouble> {
        let silent = || Trouble::new("a temporary replica does not answer");
        let record = self.dir.record().map_err(Trouble::new)?.ok_or_else(silent)?;
        let seen = self.workshop.runtime.block_on(health(&self.dir, &record, self.provider, ASK_TIMEOUT));
        let replicas = seen.map_err(Trouble::new)?.replicas;
        replicas.iter().map(|replica| replica.status().cloned().ok_or_else(silent)).collect()
    }
}

/// `kv` on this machine, with the fewest replicas that the protocol is made for.
pub(super) fn kv_blueprint(protocol: &str) -> Blueprint {
    let faults = u8::from(protocol != "solo");
    let against = if protocol == "paxos" { "crash" } else { "byzantine" };
    let text = format!(
        "name = \"calibration\"\n[application]\nbuiltin = \"kv\"\n[wish]\nfaults = {faults}\n\
         against = \"{against}\"\n[protocol]\nname = \"{protocol}\"\n"
    );
    let description = Description::parse(&text, "", &["kv"]).expect("a valid description");
    smr_plan::plan(&description, &plan::facts(cores())).expect("it has no wish that could be refused")
}

/// The user's application on one replica.
pub(super) fn alone(description: &Description) -> Blueprint {
    let mut blueprint = kv_blueprint("solo");
    blueprint.application = description.application.clone();
    blueprint.is_confined = description.is_confined;
    blueprint.settings.clone_from(&description.settings);
    if let Some(scheduler) = &description.scheduler {
        (blueprint.scheduler, blueprint.is_scheduler_planned) = (scheduler.clone(), false);
    }
    blueprint
}
