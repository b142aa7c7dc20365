//! What a planner reports, as data. The command line describes it in words.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Serialize;
use smr_plan::{Choice, PlaceName, ServiceName};
use smr_records::builds::Builds;
use smr_replica::Settings;
use smr_replica::witness::Difference;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, Slot};

use super::stages::Stage;
use super::wait::Wait;
use crate::inventory::problem::NewIncarnation;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum News {
    /// For the user of a command.
    Progress(Progress),
    /// For the log of a supervisor.
    Repaired(Repair),
    /// A failure that a later round may overcome.
    Failed(String),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Progress {
    /// The planner has changed a choice, now that it knows the program.
    Chosen(Choice),
    /// These places get the agent's program.
    Preparing { places: Vec<PlaceName> },
    /// A place has the agent's program.
    PlacePrepared { place: PlaceName },
    /// The same for a machine that cannot start its agents after a reboot.
    NoStartAtBoot { place: PlaceName },
    /// A replica restarts under an agent of this program, in the described image.
    RenewingAgent { replica: ReplicaId },
    /// The directory of a new service exists.
    Prepared { dir: PathBuf },
    /// A stopped service continues.
    Found { dir: PathBuf },
    /// The description does not list clients, so the earlier list stays.
    KeepsClients { listed: usize },
    /// The description has no settings, so the earlier ones stay.
    KeepsSettings { settings: Settings },
    /// The description has no backups, so the earlier schedule stays.
    KeepsBackups,
    /// The others continue without this replica.
    NotStarted { replica: usize, why: String },
    /// These replicas continue from copies of their stores.
    Copies { replicas: Vec<ReplicaId> },
    /// Replicas read their disks.
    Returning { ready: usize, of: usize },
    /// Some links between replicas, or to them, stay down.
    LinksDown { report: String },
    /// Too few trusted cores are left, so all replicas are asked for their last slot.
    Asking { of: usize },
    /// A rescue continues without these replicas.
    Without { replicas: BTreeSet<ReplicaId> },
    /// All replicas have reported their last slot: this configuration ended, and one with new trusted cores
    /// begins.
    Restarting { configuration: ConfigurationNumber, slot: Slot },
    /// The service stops, and its state gets the format of this release.
    Upgrading,
    /// The service runs this file, because a copy of it behaves differently.
    InPlace { program: PathBuf },
    /// The described program tries a copy of the state.
    Rehearsing,
    /// How far the rehearsal has come, or what a migration has done in it.
    Rehearsed { line: String },
    /// The rehearsal has found a possible mistake.
    Warning { text: String },
    /// The new program does not take timers with this verb.
    Parked { verb: String },
    /// Conversions that cannot run online took so long in the rehearsal.
    WillPause { ms: u64 },
    /// The replicas prepare the described program while they serve.
    Staging,
    /// They have converted this part of so many rows.
    Converting { percent: u64, rows: u64 },
    /// A replica restarts with another `smrcloud`.
    Rolling { replica: ReplicaId },
    /// The service accepts no more commands before another program takes over.
    Finishing,
    /// The current program reverses this migration and the later ones, for an earlier version.
    Reversing { migration: String },
    /// The described program takes over.
    Changing,
    /// The described program takes over although the previous one has not finished.
    Replacing,
    /// The new program failed, so the previous one continues.
    GoingBack,
    /// The service runs a new release, which may have brought back an earlier one.
    Released { number: u32, rollback_to: Option<u32> },
    /// The same application runs with another `smrcloud` or interpreter.
    SameRelease { number: u32 },
    /// A replica is silent, because its replay differs from what it executed before.
    ReplayDiffers { difference: Difference },
    /// The process of a replica runs.
    Started { replica: usize, of: usize },
    /// A replica has made its keys.
    Listening { replica: usize, address: String },
    /// All replicas have the genesis.
    Begun { service: ServiceId },
    /// The replicas generate the service key. One of them describes the progress of that.
    Forming { ready: usize, of: usize, ceremony: String },
    /// The replicas have an order for other members.
    Regrouping(Stage),
    /// A replica has restarted with a trusted core, which the next protocol needs.
    GotCore { replica: ReplicaId },
    /// A new or lagging replica fetches a state.
    Fetching { replica: ReplicaId, percent: u64 },
    /// The next order has to wait.
    Waiting { until: Wait },
    /// These members may still have earlier shares of the service key.
    Unerased { name: ServiceName, replicas: Vec<ReplicaId> },
    /// A replica that never became a member may still run at this place.
    MayBeLeft { replica: ReplicaId, place: PlaceName, why: String },
    /// The service has the wanted members.
    Regrouped { replicas: u16 },
    /// Enough replicas state the same service key.
    Agreed { replicas: usize, needed: usize },
}

/// The names in JSON are released.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "mend", rename_all = "snake_case")]
pub enum Repair {
    Restart {
        replica: ReplicaId,
    },
    /// The replica restarts, because a command computes without end in it.
    Renew {
        replica: ReplicaId,
    },
    /// The next restart follows after a pause, because the replica exited soon after the last one.
    Wait {
        replica: ReplicaId,
        pause_ms: u64,
    },
    #[serde(rename = "vouch")]
    Readmit(NewIncarnation),
    /// A restart certificate is signed, because too few trusted cores are left.
    #[serde(rename = "revive")]
    RestartCores,
    /// The replica has received the current clients, settings and addresses.
    #[serde(rename = "admit")]
    Configure {
        replica: ReplicaId,
    },
    /// A new replica is to take the place of this one.
    Replace {
        replica: ReplicaId,
    },
    /// The same for one that lies or is often wrong, at most once a day.
    ReplaceSuspect {
        replica: ReplicaId,
    },
    /// The members are to deal new shares of the service key, at most once an hour.
    Refresh,
    /// A former replica is gone from a machine that was out of reach when it left the service.
    EraseAbandoned {
        replica: ReplicaId,
    },
    /// A replica of the service before a restore or a rescue no longer runs.
    StopInherited {
        replica: ReplicaId,
    },
    /// The replicas have an order for other members or new shares.
    Regroup,
}

impl Progress {
    /// Names the builds that run from their original files.
    pub(crate) fn in_place(builds: &Builds) -> impl Iterator<Item = Progress> {
        builds.all().filter_map(|build| Some(Progress::InPlace { program: build.original.clone()? }))
    }
}

impl From<Progress> for News {
    fn from(progress: Progress) -> News {
        News::Progress(progress)
    }
}
