//! The state of a service as data, for `smrcloud status --json` and the events of the supervisor.

use serde::Serialize;
use smr_crypto::Digest;
use smr_node::clock;
use smr_node::command_times::CommandTimes;
use smr_node::local::Checkpoints;
use smr_node::memory::Memory;
use smr_node::trusted::CoreStatus;
use smr_node::tuned::Tuned;
use smr_node::{Damages, ExitReport, Stall};
use smr_plan::PlaceName;
use smr_records::record::{Record, ReplicaRecord};
use smr_records::service::ServiceDir;
use smr_replica::primary_choice::PrimaryMove;
use smr_replica::programs::Released;
use smr_replica::witness::Difference;
use smr_replica::{OldShares, Rights, Settings};
use smr_wire::delivery::StreamStatus;
use smr_wire::stream::ConsumerStatus;
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, Slot, View};

use crate::inventory::archive::ArchiveStatus;
use crate::inventory::backups::BackupStatus;
use crate::inventory::check::{Check, Facts};
use crate::inventory::consumers::{consumers, streams};
use crate::inventory::core_use::CoreUse;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::memory::StateUse;
use crate::inventory::problem::Watch;
use crate::inventory::promises::Promise;
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::inventory::reports::Reports;
use crate::inventory::web::WebUse;

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct ServiceStatus {
    /// Whether a person has to act. Its verdict decides the exit code of `status --check`.
    pub check: Check,
    pub group: Diagnosis,
    pub replicas: Vec<ReplicaStatus>,
    /// The programs that execute the log, in the order of their slots. The last one executes now.
    pub programs: Vec<Released>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_program: Option<NextProgram>,
    /// Why the current primary has its role, if it was moved toward the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary_move: Option<PrimaryMove>,
    /// What clients may do, according to the log. `None` if the service has an earlier version, or too few
    /// replicas answer.
    pub rights: Option<Rights>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub web: Option<WebUse>,
    /// `None` if too few replicas report it.
    pub state: Option<StateUse>,
    /// `None` if the service has no schedule of backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveStatus>,
    /// `None` for a built-in application or an image, and while replicas have executed few commands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cost: Option<CommandCost>,
    /// Empty if the service has no wishes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub promises: Vec<Promise>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub consumers: Vec<ConsumerStatus>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub streams: Vec<StreamStatus>,
    /// Places that get no replicas.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drained: Vec<PlaceName>,
    /// Whether the application runs in a sandbox.
    #[serde(rename = "confined")]
    pub is_confined: bool,
}

/// The processor time of a replica with its application, for each command that it executes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct CommandCost {
    /// Under full load, without the protocol.
    pub planned_us: u64,
    /// Since the start of its process. f+1 replicas reach it.
    pub measured_us: u64,
}

impl CommandCost {
    /// With fewer commands, the start of the processes would dominate.
    const COMMANDS_MIN: u64 = 1000;

    fn of(record: &Record, reports: &Reports<'_>) -> Option<CommandCost> {
        let measured_us = reports.reached(|status| {
            let commands = status.commands.verbs.values().map(|verb| verb.count).fold(0, u64::saturating_add);
            (commands >= Self::COMMANDS_MIN && status.family_cpu_us > 0)
                .then(|| status.family_cpu_us / commands)
        })??;
        Some(CommandCost { planned_us: record.demand()?.executed_us(), measured_us })
    }
}

/// A release that f+1 replicas report as under way.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct NextProgram {
    pub converted_rows: u64,
}

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct ReplicaStatus {
    pub id: ReplicaId,
    pub pid: u32,
    pub address: Option<String>,
    /// `None` if the description names no places.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<PlaceName>,
    /// Where the metrics of the replica are, over HTTP.
    pub metrics: Option<String>,
    /// The phase of a replica that works with the others, otherwise [`DOWN`] or another reason.
    pub state: String,
    pub primary: bool,
    pub view: Option<View>,
    pub slot: Option<Slot>,
    pub digest: Option<Digest>,
    /// Of its last stable checkpoint.
    pub checkpoint_slot: Option<Slot>,
    /// Protection of the trusted core. `None` if the protocol uses no trusted cores.
    pub core: Option<CoreStatus>,
    pub core_stall: Option<Stall>,
    #[serde(rename = "generation")]
    pub configuration: Option<ConfigurationNumber>,
    /// The format of its state.
    pub version: Option<u16>,
    /// SHA-256 of the program that the replica runs.
    pub program: Option<Digest>,
    /// The last exit report, of this process or the previous one.
    pub ended: Option<ExitReport>,
    /// Pause before the supervisor starts the replica again.
    pub again_in_ms: Option<u64>,
    pub restarts: u32,
    /// How often the replica replaced a wrong state since its process started.
    pub heals: u64,
    /// The command whose replay differs, while the replica is silent because of it.
    pub replay_differs: Option<Difference>,
    /// Local settings that differ from the service's own.
    pub settings: Settings,
    /// Settings that the replica has derived from its measurements.
    pub tuned: Vec<Tuned>,
    /// The preset of the application's scheduler. `None` for earlier releases.
    pub scheduler: Option<String>,
    pub checkpoints: Option<Checkpoints>,
    /// Number of the present shares of the service key, from 1.
    pub epoch: Option<Epoch>,
    pub old_shares: Option<OldShares>,
    pub memory: Option<Memory>,
    /// `None` without a container that has `cores`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cores: Option<CoreUse>,
    /// The commands that it has executed since its process started.
    pub commands: Option<CommandTimes>,
    pub disk_damages: Option<Damages>,
    pub trouble: Option<String>,
}

/// The trouble of a replica after an interrupted change of program.
const UNRELEASED: &str =
    "it executes no commands, because the log names another program: `smrcloud up` completes the change";

/// The state of a replica that does not answer.
pub const DOWN: &str = "down";

impl ServiceStatus {
    /// With the state of the backups and the archive, which the files of the service have.
    pub fn read(service: &ServiceDir, diagnosis: Diagnosis, record: &Record) -> ServiceStatus {
        let (backups, archive) = (BackupStatus::read(service, record), ArchiveStatus::read(service, record));
        ServiceStatus::new(diagnosis, record, backups, archive)
    }

    pub(crate) fn new(
        diagnosis: Diagnosis,
        record: &Record,
        backups: Option<BackupStatus>,
        archive: Option<ArchiveStatus>,
    ) -> ServiceStatus {
        let seen = diagnosis.replicas.iter().zip(&record.replicas);
        let place = |health: &ReplicaHealth| {
            record.blueprint.place_of(health.replica.index()).map(|it| it.name.clone())
        };
        let replicas = seen.map(|(seen, kept)| replica(seen, kept, place(seen), &diagnosis)).collect();
        let reports = Reports::of(&diagnosis.replicas, diagnosis.f);
        let (programs, state) = (reports.released().map(<[_]>::to_vec), StateUse::of(&reports));
        let rights = reports.rights().cloned();
        let converted = reports.reached(|status| {
            let staging = diagnosis.replicas.get(status.replica.index())?.vitals.staging.as_ref()?;
            staging.is_under_way.then_some(staging.rows)
        });
        let moved =
            reports.reached(|status| diagnosis.replicas.get(status.replica.index())?.vitals.primary_move);
        let (consumers, streams) = (consumers(&diagnosis), streams(&diagnosis));
        let web = WebUse::of(record, &diagnosis.replicas);
        ServiceStatus {
            check: Check::of(&Facts {
                blueprint: &record.blueprint,
                group: &diagnosis,
                backups: backups.as_ref(),
                archive: archive.as_ref(),
                consumers: &consumers,
                streams: &streams,
                web: web.as_ref(),
            }),
            primary_move: moved
                .flatten()
                .filter(|moved| reports.confirm(|status| status.primary == moved.to)),
            cost: CommandCost::of(record, &reports),
            consumers,
            streams,
            web,
            group: diagnosis,
            replicas,
            programs: programs.unwrap_or_default(),
            next_program: converted.flatten().map(|converted_rows| NextProgram { converted_rows }),
            rights,
            state,
            backups,
            archive,
            promises: Vec::new(),
            drained: record.drained.iter().cloned().collect(),
            is_confined: record.blueprint.is_confined,
        }
    }

    /// A line for each fact, so that a supervisor reports only new ones.
    pub(crate) fn facts(&self) -> Vec<String> {
        let troubled = self
            .replicas
            .iter()
            .filter_map(|replica| Some(format!("replica {}: {}", replica.id, replica.trouble.as_ref()?)));
        let group = format!("{}: {}", self.group.name, self.check.summary);
        troubled.chain([group]).chain(self.group.advice.iter().cloned()).collect()
    }

    /// Adds the measurements of the supervisor to each replica whose container has `cores`.
    pub fn read_core_use(&mut self, service: &ServiceDir, record: &Record) {
        for (status, kept) in self.replicas.iter_mut().zip(&record.replicas) {
            let cores = kept.handle.agent().and_then(|away| away.place.container_cores());
            status.cores = cores.map(|cores| CoreUse::read(service, status.id, cores));
        }
    }
}

fn replica(
    seen: &ReplicaHealth,
    kept: &ReplicaRecord,
    place: Option<PlaceName>,
    diagnosis: &Diagnosis,
) -> ReplicaStatus {
    let (status, waits) = (seen.status(), kept.again_at.filter(|_| diagnosis.watch == Watch::Kept));
    let (state, trouble, ended, again_at) = match &seen.state {
        ReplicaState::Up { status } => {
            let state = match status.core_stall {
                None if seen.vitals.is_log_stalled() => "disk stalled".to_owned(),
                None if diagnosis.cut_off.contains(&seen.replica) => "cut off".to_owned(),
                None if diagnosis.lagging.contains(&seen.replica) => "lagging".to_owned(),
                None => status.phase.to_string(),
                Some(Stall::Stopped) => "core stopped".to_owned(),
                Some(Stall::Silent { .. }) => "core silent".to_owned(),
            };
            let waits = || status.unreleased.then(|| UNRELEASED.to_owned());
            let differs = || status.replay_differs.as_ref().map(|difference| format!("replay: {difference}"));
            (
                state,
                status.halted.clone().or_else(differs).or_else(|| status.healing.clone()).or_else(waits),
                &kept.ended,
                None,
            )
        }
        ReplicaState::Down { reason, is_away } => {
            let state = if *is_away { "out of reach" } else { DOWN };
            (state.to_owned(), Some(reason.clone()), &kept.ended, None)
        }
        ReplicaState::Ended { last } => {
            let silent = "it could not say why: killed, perhaps for lack of memory, or its machine went down"
                .to_owned();
            let why = last.as_ref().map_or(silent, ExitReport::reason);
            (DOWN.to_owned(), Some(format!("its process has ended ({why})")), last, waits)
        }
    };
    ReplicaStatus {
        id: seen.replica,
        // The supervisor of a zone may have had it started again.
        pid: status.map_or(kept.handle.pid(), |status| status.pid),
        address: seen.address.clone(),
        place,
        metrics: seen.metrics.clone(),
        state,
        primary: status.is_some_and(|status| status.primary == seen.replica),
        view: status.map(|status| status.view),
        slot: status.map(|status| status.executed),
        checkpoint_slot: status.map(|status| status.stable),
        digest: status.map(|status| status.digest),
        core: status.and_then(|status| status.core.clone()),
        core_stall: status.and_then(|status| status.core_stall),
        configuration: status.map(|status| status.configuration),
        version: status.map(|status| status.version),
        program: status.and_then(|status| status.program),
        ended: ended.clone(),
        again_in_ms: again_at.map(|at| at.since(clock())).filter(|ms| *ms > 0),
        restarts: kept.restarts,
        heals: status.map_or(0, |status| status.heals),
        replay_differs: status.and_then(|status| status.replay_differs.clone()),
        settings: status.map(|status| status.settings.clone()).unwrap_or_default(),
        tuned: status.map(|status| status.tuned.clone()).unwrap_or_default(),
        scheduler: status.and_then(|status| Some(status.scheduling.as_ref()?.preset.clone())),
        checkpoints: status.and_then(|status| status.checkpoints),
        epoch: status.map(|status| status.epoch),
        old_shares: status.map(|status| status.old_shares),
        memory: status.and_then(|status| status.memory),
        cores: None,
        commands: status.map(|status| status.commands.clone()),
        disk_damages: seen.damages.clone(),
        trouble,
    }
}
