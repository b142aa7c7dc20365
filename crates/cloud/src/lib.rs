//! The control plane: deploys a service from a blueprint, and keeps it as it is wanted.
//!
//! Each folder imports only from those below it:
//!
//! ```text
//!   recovery      backup, restore, rescue, inspect, export
//!   commands      store what is wanted, and run the loop until it is reached
//!   supervisor    runs the loop without end, for a service or a zone
//!   reconciler    the loop: observe, plan, perform
//!   salvage       the last state in the stores of a stopped service
//!   planner       wanted state and inventory in, steps out; pure
//!   inventory     facts about machines and replicas, and their diagnosis
//!   state         the record and the other files of a service
//!   provider      starts and stops replicas
//! ```

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod commands;
mod inventory;
mod planner;
pub mod provider;
mod reconciler;
mod recovery;
mod salvage;
#[cfg(test)]
mod simulator;
mod state;
mod supervisor;

pub use commands::deploy::{self, Deployed, deploy};
pub use commands::hand_over::{HandedOver, hand_over};
pub use commands::leave::{Departure, leave};
pub use commands::remove::{RemoveError, Removed, abandon, remove, remove_unfinished, stop_for_rescue};
pub use commands::{adopt, apply, compare, key_shares, leftovers, rekey, releases, scheduler, users};
pub use inventory::archive::ArchiveStatus;
pub use inventory::backups::BackupStatus;
pub use inventory::check::{Check, Duty, DutyKind};
pub use inventory::collection::{health, needs_help, running, watch_of};
pub use inventory::consumers::consumers;
pub use inventory::core_use::CoreUse;
pub use inventory::diagnosis::Diagnosis;
pub use inventory::links::Link;
pub use inventory::memory::{Shortage, StateUse};
pub use inventory::problem::{self, Verdict};
pub use inventory::replica_health::{ReplicaHealth, ReplicaState};
pub use inventory::usage::{ProcessUse, Usage};
pub use inventory::web::{FetchFailure, ProviderUse, WebUse};
pub use inventory::{logs, losses, promises, risks, status};
pub use planner::news::{Progress, Repair};
pub use planner::preparation::Preparation;
pub use planner::stages::Stage;
pub use planner::wait::Wait;
pub use planner::wish::Wish;
pub use provider::process::Processes;
pub use provider::{Handle, Lifetime, Places, Provider, agent, machine};
pub use reconciler::dump::DumpError;
pub use reconciler::fuzzing::{Subjects, forget_verdicts};
pub use recovery::{
    archiver, backup, brake, export, import, inspect, point_in_time, purge, rescue, restore, scheduled,
    timers,
};
pub use state::disks::Disk;
pub use state::endpoints::OldEndpoints;
pub use state::error::DeployError;
pub use state::options::{Consent, DeployOptions, Losses, Machine, ProgramSource};
pub use state::privacy::private_temporary;
pub use state::record::Record;
pub use state::record_store::{Lock, RecordStore};
pub use state::service::{self, Home, ServiceDir};
pub use state::web::Owner;
pub use supervisor::{Event, Supervision, zone};
