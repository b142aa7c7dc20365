//! Stores the service that a rescue has decided on, in the place of the previous one.

use std::path::Path;

use smr_crypto::Digest;
use smr_machines::{Handle, Left, Provider};
use smr_node::clock;
use smr_os::files::{self, Secrecy};
use smr_plan::{Application, Blueprint};
use smr_records::builds::{Builds, Runs};
use smr_records::error::DeployError;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::placement::{drained, inherited, spots};
use smr_records::programs::{self, Programs};
use smr_records::record::Record;
use smr_records::record::recovery::{Key, OpenRecovery, OpenRescue, Predecessor};
use smr_records::record_store::RecordStore;
use smr_records::recovery::before;
use smr_records::service::ServiceDir;
use smr_records::sightings::{Presence, Sighting};
use smr_replica::initial_state::InitialState;
use smr_replica::{Genesis, Snapshot};

use super::fetching::Directories;
use super::{Findings, RescueError, same_key};
use crate::after_loss;

/// The parts of the service that continues.
pub(super) struct Successor {
    pub(super) request: Digest,
    pub(super) state: Snapshot,
    /// The program with which the service continues, unless it is the selected one.
    pub(super) upgraded: Option<Builds>,
    pub(super) genesis: Genesis,
    pub(super) directories: Directories,
    /// The service at the places where it continues.
    pub(super) blueprint: Blueprint,
}

/// The deployment that finishes a rescue.
pub(super) struct Start {
    pub(super) blueprint: Blueprint,
    pub(super) options: DeployOptions,
    pub(super) recovery: OpenRecovery,
}

impl Start {
    /// For a record with an open rescue.
    pub(super) fn of(record: Record, options: &DeployOptions) -> Start {
        Start {
            blueprint: record.blueprint,
            options: DeployOptions { program: ProgramSource::Current, ..options.clone() },
            recovery: *record.recovery.expect("its rescue is open"),
        }
    }
}

impl Successor {
    /// The new configuration begins only with all its members.
    pub(super) async fn check_places(&self, key: Key, provider: &dyn Provider) -> Result<(), RescueError> {
        for spot in spots(&self.blueprint) {
            provider.check(&spot).await.map_err(RescueError::NoPlace)?;
            // Under the old key, the new agent replaces the files of the old one.
            if key == Key::Kept && self.directories.uncopied.contains(&spot.replica) {
                let left = provider.earlier_files(&spot, self.genesis.administrator).await;
                left.map_err(RescueError::NoPlace)?
                    .map_or(Ok(()), |left| Err(RescueError::Uncopied(left)))?;
            }
        }
        Ok(())
    }

    /// What stays of the `old` replicas. Under the old key, a replica replaces its own files.
    pub(super) fn left(&self, old: &Record, key: Key) -> Vec<Left> {
        let left = |handle: &Handle| {
            let Handle::Agent(away) = handle else { return None };
            let place = self.blueprint.place_of(away.replica.index());
            let is_same = !away.is_interim && place.is_some_and(|place| place.kind == away.place.kind);
            (key == Key::New || !is_same).then(|| away.left(self.genesis.administrator))
        };
        old.handles().iter().chain(old.partner()).filter_map(left).collect()
    }

    /// Sets the files of the `old` service aside. The caller holds the lock.
    pub(super) fn store(
        self,
        service: &ServiceDir,
        mut old: Record,
        findings: &Findings,
        options: &DeployOptions,
    ) -> Result<Start, RescueError> {
        // The old service may be that of an open rescue.
        service.sign_succession(&old)?;
        old.end_recovery();
        let (number, report) = (service.next_rescue()?, &findings.report);
        let (aside, json) =
            (service.rescue_dir(number), serde_json::to_vec_pretty(report).expect("plain data"));
        files::write_atomically(&aside.join("report.json"), &json, Secrecy::Public)?;
        let agents = self.directories.unreached.iter().chain(&old.abandoned);
        let predecessor = (report.key == Key::New).then(|| Predecessor {
            descriptor: old.descriptor.clone().expect("a service that began has one"),
            slot: report.result.map(|result| result.slot).unwrap_or_default(),
            reason: report
                .new_key_because
                .as_deref()
                .unwrap_or("the administrator chose a new key")
                .to_owned(),
            abandoned: inherited(agents, &self.blueprint, self.genesis.administrator),
            drained: drained(&old, &self.blueprint),
        });
        let findings = serde_json::to_value(findings).expect("plain data");
        let rescue = OpenRescue { number, lost: report.judgement.lost.clone(), predecessor, findings };
        let recovery = OpenRecovery { request: self.request, rescue: Some(rescue) };
        match report.key {
            Key::Kept => Ok(Start::of(self.under_old_key(service, &old, recovery, &aside)?, options)),
            Key::New => {
                // A backup may bring the old key back, and its restore has to know of later revocations.
                Sighting::in_dir(service, &old, clock(), Presence::Unknown).keep(service.home())?;
                let mut users = old.users;
                users.origin = users.origin.or(old.service);
                self.under_new_key(service, &DeployOptions { users, ..options.clone() }, recovery, &aside)
            }
        }
    }

    fn under_old_key(
        self,
        service: &ServiceDir,
        old: &Record,
        recovery: OpenRecovery,
        aside: &Path,
    ) -> Result<Record, RescueError> {
        let (draft, Successor { state, upgraded, genesis, directories, blueprint, .. }) =
            (service.draft()?, self);
        let (new, from) = (&draft.files, (service, &directories));
        let record = same_key::create(new, from, (old, &blueprint), &genesis, &state, upgraded.as_ref())?;
        let record = Record { recovery: Some(Box::new(recovery)), ..record };
        new.keep(&record)?;
        upgraded.map_or(Ok(()), |builds| Programs::of(new).run(&Runs::only(builds)))?;
        directories.keep_in(aside)?;
        service.set_aside(aside)?;
        service.commit(&draft)?;
        Ok(record)
    }

    /// The deployment stores the first record, as for any new service.
    fn under_new_key(
        self,
        service: &ServiceDir,
        options: &DeployOptions,
        recovery: OpenRecovery,
        aside: &Path,
    ) -> Result<Start, RescueError> {
        let Successor { state, upgraded, genesis, mut blueprint, .. } = self;
        let unreadable = |error: &dyn ToString| RescueError::Unreadable { why: error.to_string() };
        let (system, application) = state.read().map_err(|error| unreadable(&error))?;
        let application =
            after_loss(&blueprint.application, &application).map_err(|error| unreadable(&error))?;
        let initial = InitialState::of_checkpoint(&application).map_err(|error| unreadable(&error))?;
        // The statement of succession takes the key and the genesis from the previous files.
        service.settle_administrator(&system.configurations.current().administrator)?;
        service.administrator()?;
        service.keep_genesis(&genesis)?;
        service.set_aside(aside)?;
        let mut options = DeployOptions { initial: Some(initial), ..options.clone() };
        // The description may be gone, and its paths were relative to it.
        if !matches!(blueprint.application, Application::Builtin(_)) {
            let old = Programs::moved(service, before(aside).join(programs::DIR));
            let runs = old.runs()?.ok_or_else(|| DeployError::NoProgram { name: service.name().clone() })?;
            let builds = upgraded.unwrap_or(runs.program);
            let builds = builds.all().map(|build| old.file(build)).collect::<Result<Vec<_>, _>>()?;
            if blueprint.application.is_separate() {
                options.program =
                    ProgramSource::Recovered { packs: builds, application: genesis.application.clone() };
            } else {
                let builds: Vec<String> = builds.iter().map(|path| path.display().to_string()).collect();
                blueprint.application = Application::Program(builds[0].clone());
                blueprint.programs = if builds.len() > 1 { builds } else { Vec::new() };
            }
        }
        Ok(Start { blueprint, options, recovery })
    }
}
