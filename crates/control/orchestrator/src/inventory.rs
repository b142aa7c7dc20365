//! The facts about a service that runs. [`collection`] asks its machines and replicas, and [`diagnosis`]
//! concludes from their answers.

pub(crate) mod archive;
pub(crate) mod backups;
pub(crate) mod check;
pub(crate) mod collection;
pub(crate) mod consumers;
pub(crate) mod core_use;
pub(crate) mod deposits;
pub(crate) mod diagnosis;
pub(crate) mod given_up;
pub(crate) mod links;
pub mod logs;
pub mod losses;
pub(crate) mod measuring;
pub(crate) mod memory;
pub(crate) mod mistakes;
mod outliers;
mod past_outages;
pub(crate) mod present;
pub mod problem;
pub mod promises;
pub(crate) mod replays;
pub(crate) mod replica_health;
pub mod reports;
pub mod risks;
mod shares;
pub(crate) mod stalls;
pub mod status;
pub(crate) mod targets;
pub(crate) mod trend;
pub(crate) mod usage;
pub(crate) mod web;
mod witnesses;

use std::collections::BTreeMap;

use smr_machines::machine::{Seen, Store};
use smr_node::statement::SignedServiceStatement;
use smr_records::revision::Behind;
use smr_wire::ReplicaId;

/// The facts of one round. Both lists have an entry for each replica of the record, by number.
#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) replicas: Vec<replica_health::ReplicaHealth>,
    pub(crate) machines: Vec<Seen>,
    pub(crate) partner: Option<Partner>,
    /// The stores of replicas that have exited, if their machines answer.
    pub(crate) stores: BTreeMap<ReplicaId, Store>,
    pub(crate) watch: problem::Watch,
    /// The service key according to each replica, while the record has none.
    pub(crate) statements: Vec<(ReplicaId, SignedServiceStatement)>,
    /// The number of replicas that accept the administrator's next key.
    pub(crate) accept_next_key: usize,
    pub(crate) deposits: deposits::Deposits,
    /// Set if the record lacks later changes. The other facts may then be about replicas that have left.
    pub(crate) behind: Option<Behind>,
    /// Why facts are missing.
    pub(crate) errors: Vec<String>,
}

/// The facts about the second replica of a planned replacement.
pub(crate) struct Partner {
    pub(crate) health: replica_health::ReplicaHealth,
    pub(crate) machine: Seen,
}

/// The facts that a round needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Detail {
    /// Machines and the reports of replicas.
    Reports,
    /// Machines and stores. A replica that hangs does not delay this.
    Stores,
    All,
}
