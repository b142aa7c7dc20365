//! The steps of a deployment, as data. The command line describes them in words.

use std::collections::BTreeSet;
use std::path::PathBuf;

use smr_plan::{Choice, ServiceName};
use smr_replica::Settings;
use smr_replica::witness::Difference;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, Slot};

use crate::group::Stage;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Progress {
    /// The planner has changed a choice, now that it knows the program.
    Chosen(Choice),
    /// The directory of a new service exists.
    Prepared { dir: PathBuf },
    /// A stopped service continues.
    Found { dir: PathBuf },
    /// The description does not list clients, so the earlier list stays.
    KeepsClients { listed: usize },
    /// The description has no settings, so the earlier ones stay.
    KeepsSettings { settings: Settings },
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
    /// An earlier release kept no copy of the program. The described one is copied now.
    FirstKept,
    /// The service runs this file, because a copy of it behaves differently.
    InPlace { program: PathBuf },
    /// The described program tries a copy of the state.
    Rehearsing,
    /// The service accepts no more commands before another program takes over.
    Finishing,
    /// The described program takes over.
    Changing,
    /// The described program takes over although the previous one has not finished.
    Replacing,
    /// The new program failed, so the previous one continues.
    GoingBack,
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
    /// The next order has to wait.
    Waiting { until: String },
    /// These members may still have earlier shares of the service key.
    Unerased { name: ServiceName, replicas: Vec<ReplicaId> },
    /// The service has the wanted members.
    Regrouped { replicas: u16 },
    /// Enough replicas state the same service key.
    Agreed { replicas: usize, needed: usize },
}
