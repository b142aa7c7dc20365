//! Starts replicas. Each process is recorded before it may outlive the command that started it. An unrecorded
//! process would occupy the address of the next one, and the administrator could not readmit its trusted
//! core.

use std::num::NonZeroUsize;

use smr_machines::machine::Request;
use smr_machines::{Handle, Launch, Remains, Spot, Tenancy, ssh};
use smr_node::monitoring::MonitoringAddress;
use smr_node::trusted::BackingName;
use smr_node::{Cause, ExitReport};
use smr_pack::confinement::{Limits, check_limits};
use smr_plan::{Application, Blueprint, Place, PlaceKind};
use smr_records::blueprint::CoreKind;
use smr_records::endpoints::{split, spot};
use smr_records::error::DeployError;
use smr_records::local::local;
use smr_records::programs::Programs;
use smr_records::record::handover::Successor;
use smr_records::record::{Record, ReplicaRecord};
use smr_records::record_store::RecordStore;
use smr_replica::programs::Right;
use smr_wire::ReplicaId;

use super::administrator::Administrator;
use super::asking::{check_image, check_machine};
use super::delivery::unrecorded_at;
use super::ports::{listen, metrics};
use crate::inventory::collection::exit_report;
use crate::inventory::replica_health::needed_program;

impl Administrator<'_> {
    /// Starts a known replica at its old address.
    pub(super) async fn start(&mut self, record: &mut Record, replica: ReplicaId) -> Result<(), DeployError> {
        let ended = self.last_exit(record, replica).await?;
        self.deliver(record, replica).await?;
        if Programs::of(self.service).runs()?.is_some_and(|runs| runs.is_changing()) {
            // During an upgrade, the old agent may refuse this. It has got no programs before.
            let _ = self.deliver_programs(record, replica).await;
        }
        let handle = self.start_again(record, replica, ended.as_ref()).await?;
        record.replicas[replica.index()].restarted(handle.clone(), ended);
        // An agent may have resumed its replica already, with the previous clients and settings.
        if !handle.is_agent() {
            record.unconfigured.remove(&replica);
        }
        self.note_start(record, replica, handle).await
    }

    /// Starts the next process of a replica that has `ended` so. The caller records it.
    pub(super) async fn start_again(
        &self,
        record: &Record,
        replica: ReplicaId,
        ended: Option<&ExitReport>,
    ) -> Result<Handle, DeployError> {
        let kept = &record.replicas[replica.index()];
        let port = kept.public.as_ref().and_then(|public| split(&public.address)).map_or(0, |(_, port)| port);
        let dir = self.service.dir_of(replica.index(), kept);
        Ok(self
            .provider
            .start(&Launch { dir, ..self.launch(record, replica, port, Some(kept), ended)? })
            .await?)
    }

    /// Why the process of a replica has exited. Fails if its directory is lost: it would make new keys.
    pub(super) async fn last_exit(
        &self,
        record: &Record,
        replica: ReplicaId,
    ) -> Result<Option<ExitReport>, DeployError> {
        match exit_report(
            record,
            replica,
            &self.provider.look(&record.replicas[replica.index()].handle).await?,
        ) {
            Some(ExitReport { cause: Cause::DirectoryLost, .. }) => {
                let advice = format!("`smrcloud replace {} {replica}`", record.blueprint.name);
                Err(DeployError::unclear(replica, format!("its directory is lost; type {advice} first")))
            }
            report => Ok(report),
        }
    }

    /// Starts a new replica. It listens at the address of its predecessor if that is free, so that clients
    /// with an old descriptor find it.
    pub(super) async fn create(
        &mut self,
        record: &mut Record,
        replica: ReplicaId,
    ) -> Result<(), DeployError> {
        let mut placed = record.clone();
        placed.place(replica);
        let spot = spot(&placed, replica.index(), None);
        let handle = self.start_new(&placed, replica, Successor::Final, spot).await?;
        let left = record.blueprint.place_of(replica.index()).cloned();
        *record = placed;
        record.created(replica, handle.clone());
        record.unconfigured.remove(&replica);
        self.note_start(record, replica, handle).await?;
        // A replica often moves because its cluster does not answer. The budget there then only stays strict.
        let left = left.filter(|left| record.blueprint.spread.get(replica.index()) != Some(&left.name));
        let _ = self.write_budgets(&record.blueprint, record.replicas.len(), &left).await;
        Ok(())
    }

    /// Starts the first process of a replica at its place in `placed`. The caller records it.
    pub(super) async fn start_new(
        &mut self,
        placed: &Record,
        replica: ReplicaId,
        successor: Successor,
        spot: Option<Spot>,
    ) -> Result<Handle, DeployError> {
        // An interrupted start may have left something there.
        if let Some(spot) = spot.as_ref().filter(|_| placed.change.is_some()) {
            self.provider.clear(&spot.unfinished(), Remains::Nothing).await?;
        }
        self.budget_for(placed, replica.index()).await?;
        let port = if spot.is_none() { self.new_port(placed, replica, successor).await? } else { 0 };
        let mut launch = Launch { spot, ..self.launch(placed, replica, port, None, None)? };
        if successor == Successor::Interim {
            launch.dir = self.service.interim(replica.index());
        }
        Ok(self.provider.start(&launch).await?)
    }

    /// A place that does not answer must not hold up the change, so the record forgets it in any case.
    pub(super) async fn erase_unrecorded(
        &self,
        record: &mut Record,
        replica: ReplicaId,
        place: Option<&Place>,
    ) -> Result<(), DeployError> {
        let mut erased = Ok(());
        if let Some(handle) = unrecorded_at(record, replica, place) {
            erased = self.provider.clear(&handle, Remains::Nothing).await;
            // The budget has counted it. If this fails, the budget only stays strict.
            let _ = self.write_budgets(&record.blueprint, record.replicas.len(), place).await;
        }
        record.change.iter_mut().for_each(|change| drop(change.unrecorded.remove(&replica)));
        self.service.keep(record)?;
        Ok(erased?)
    }

    /// Checks that the program of a replica is there, and that its place answers.
    pub(super) async fn check(&self, record: &Record, replica: ReplicaId) -> Result<(), DeployError> {
        let launch = self.launch(record, replica, 0, None, None)?;
        if !launch.program.exists() {
            return Err(DeployError::NoProgram { name: self.service.name().clone() });
        }
        let Some(spot) = &launch.spot else { return Ok(()) };
        self.provider.check(spot).await?;
        if record.blueprint.is_confined {
            ssh::check_lingering(&spot.place).await?;
        }
        if spot.place.image.is_some() {
            check_image(&record.blueprint, &spot.place, &launch.program).await?;
        }
        Ok(())
    }

    /// Checks that a new replica with this number can start. Returns the record with its place.
    pub(super) async fn check_create(
        &self,
        record: &Record,
        replica: ReplicaId,
    ) -> Result<Record, DeployError> {
        let mut placed = record.clone();
        placed.place(replica);
        self.check(&placed, replica).await?;
        self.check_move(record, &placed, replica).await?;
        Ok(placed)
    }

    /// Checks that the application runs on the machine to which a replica moves in `placed`.
    async fn check_move(
        &self,
        record: &Record,
        placed: &Record,
        replica: ReplicaId,
    ) -> Result<(), DeployError> {
        let [from, to] =
            [record, placed].map(|record| spot(record, replica.index(), None).map(|spot| spot.place));
        let stays = from.as_ref().map(|place| &place.kind) == to.as_ref().map(|place| &place.kind);
        // `check` has tried an image.
        if stays
            || !record.blueprint.application.is_separate()
            || to.iter().any(|place| place.image.is_some())
        {
            return Ok(());
        }
        check_machine(self.service, to.as_ref(), &self.launch(placed, replica, 0, None, None)?.program).await
    }

    async fn note_start(
        &mut self,
        record: &mut Record,
        replica: ReplicaId,
        handle: Handle,
    ) -> Result<(), DeployError> {
        record.replicas[replica.index()].core = Some(record.needed_core());
        self.keep_started(record, handle).await
    }

    /// Stores the record that names a new process, which may then outlive this one.
    pub(super) async fn keep_started(&mut self, record: &Record, handle: Handle) -> Result<(), DeployError> {
        if let Err(error) = self.service.keep(record) {
            self.provider.request(&handle, Request::Kill).await?;
            return Err(error.into());
        }
        self.provider.let_go(&handle);
        self.started.push(handle);
        Ok(())
    }

    /// How to start a replica that was there `before`, and has `ended` so. An agent has its own `port`.
    fn launch(
        &self,
        record: &Record,
        replica: ReplicaId,
        port: u16,
        before: Option<&ReplicaRecord>,
        ended: Option<&ExitReport>,
    ) -> Result<Launch, DeployError> {
        let (index, blueprint, programs) = (replica.index(), &record.blueprint, Programs::of(self.service));
        let place = blueprint.place_of(index);
        let (listen, advertised) = listen(self.options.machine.host, place, port);
        let runs = programs.runs()?.ok_or_else(|| DeployError::NoProgram { name: blueprint.name.clone() })?;
        let cores = cores_here();
        let kind = record.needed_core();
        let bind_builtin =
            blueprint.is_confined && !blueprint.application.is_separate() && limits_builtin(place);
        Ok(Launch {
            program: programs.file_for(index, &runs, ended.and_then(|ended| needed_program(ended.cause)))?,
            dir: self.service.replica(index),
            listen,
            advertised,
            metrics: match self.service.tenancy() {
                Tenancy::Single => {
                    MonitoringAddress::from_env().ok().map(|asked| metrics(asked, place, port))
                }
                Tenancy::Shared => Some(MonitoringAddress::Off),
            },
            workers: share(blueprint, cores),
            command_threads: command_threads(blueprint, place, cores),
            limits: Limits { bind_builtin, ..place.map(Limits::of).unwrap_or_default() },
            lifetime: self.options.lifetime,
            // Trusted cores run in processes of their own if the protocol relies on them.
            core: if kind == CoreKind::InProcess { BackingName::InProcess } else { BackingName::Process },
            tpm: (kind == CoreKind::Tpm).then(|| self.options.machine.tpm.clone()),
            local: local(record),
            spot: spot(record, index, before),
            right: if runs.replaces { Right::All } else { Right::Released },
        })
    }
}

pub(super) fn cores_here() -> NonZeroUsize {
    std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN)
}

/// The part of this machine's cores for each replica.
fn share(blueprint: &Blueprint, cores: NonZeroUsize) -> NonZeroUsize {
    NonZeroUsize::new(cores.get() / usize::from(blueprint.replicas)).unwrap_or(NonZeroUsize::MIN)
}

/// The threads that execute the commands of a replica on this machine. Only the commands of a Rust program
/// compute in them for long. For other applications, each slot would wake further threads in vain.
pub(super) fn command_threads(
    blueprint: &Blueprint,
    place: Option<&Place>,
    cores: NonZeroUsize,
) -> NonZeroUsize {
    let stated = place.and_then(|place| Some(place.cores?.threads()));
    stated.unwrap_or_else(|| match blueprint.application {
        Application::Program(_) => cores,
        Application::Builtin(_) | Application::Command(_) | Application::Image(_) => share(blueprint, cores),
    })
}

/// A built-in application is trusted code, so it also runs if this machine has no control groups for it. The
/// other machines of an offer must have them.
fn limits_builtin(place: Option<&Place>) -> bool {
    use std::io::ErrorKind::{OutOfMemory, WouldBlock};
    if place.is_some_and(|place| place.kind != PlaceKind::Here) {
        return true;
    }
    // A machine that is short of processes or memory needs its limits most.
    let lack = check_limits().err().filter(|error| !matches!(error.kind(), OutOfMemory | WouldBlock));
    lack.inspect(|error| tracing::warn!(%error, "a built-in application starts without limits")).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_of_a_rust_program_get_all_cores_unless_its_place_has_a_limit() {
        let (mut four, cores) = (smr_fixtures::blueprint("kv", 1), NonZeroUsize::new(8).unwrap());
        assert_eq!(command_threads(&four, None, cores).get(), 2);
        four.application = Application::Program("bank".to_owned());
        assert_eq!((command_threads(&four, None, cores).get(), share(&four, cores).get()), (8, 2));
        let name = smr_plan::PlaceName::new("here").unwrap();
        let place = Place {
            zone: smr_plan::ZoneName::from(&name),
            name,
            kind: PlaceKind::Here,
            address: "127.0.0.1".parse().unwrap(),
            ports: None,
            cores: "1-2.5".parse().ok(),
            memory_bytes: None,
            replicas_max: None,
            image: None,
            traits: smr_plan::Traits::default(),
        };
        assert_eq!(command_threads(&four, Some(&place), cores).get(), 3);
    }
}
