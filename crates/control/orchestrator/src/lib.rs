//! Deploys a service from a blueprint, and keeps it as it is wanted. `smr_records` stores what is wanted, and
//! `smr_machines` starts and stops the replicas.
//!
//! Each folder imports only from those below it:
//!
//! ```text
//!   commands      store what is wanted, and run the loop until it is reached
//!   supervisor    runs the loop without end, for a service or a zone
//!   reconciler    the loop: observe, plan, perform
//!   salvage       the last state in the stores of a stopped service
//!   planner       wanted state and inventory in, steps out; pure
//!   inventory     facts about machines and replicas, and their diagnosis
//! ```

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod commands;
mod inventory;
mod planner;
mod reconciler;
pub mod salvage;
#[cfg(test)]
mod simulator;
mod supervisor;

pub use commands::deploy::{self, Deployed, deploy};
pub use commands::hand_over::{HandedOver, hand_over};
pub use commands::leave::{Departure, leave};
pub use commands::remove::{RemoveError, Removed, abandon, remove, remove_unfinished, stop_for_rescue};
pub use commands::{adopt, apply, compare, key_shares, leftovers, rekey, releases, scheduler, users};
pub use inventory::archive::ArchiveStatus;
pub use inventory::backups::BackupStatus;
pub use inventory::check::{Check, Duty, DutyKind};
pub use inventory::collection::{
    ASK_TIMEOUT, ask_all, check_current, health, needs_help, places, running, watch_of,
};
pub use inventory::consumers::consumers;
pub use inventory::core_use::CoreUse;
pub use inventory::diagnosis::Diagnosis;
pub use inventory::given_up::silent_at_most;
pub use inventory::links::Link;
pub use inventory::memory::{Shortage, StateUse};
pub use inventory::problem::{self, Verdict};
pub use inventory::replica_health::{ReplicaHealth, ReplicaState, can_be_source};
pub use inventory::targets::supervisor_port;
pub use inventory::usage::{ProcessUse, Usage};
pub use inventory::web::{FetchFailure, ProviderUse, WebUse};
pub use inventory::{logs, losses, promises, reports, risks, status};
pub use planner::news::{Progress, Repair};
pub use planner::preparation::Preparation;
pub use planner::recovery::Sequel;
pub use planner::stages::Stage;
pub use planner::wait::Wait;
pub use planner::wish::Wish;
pub use reconciler::administrator::Administrator;
pub use reconciler::asking::check_machine;
pub use reconciler::described::Described;
pub use reconciler::dump::DumpError;
pub use reconciler::fuzzing::{Subjects, forget_verdicts};
pub use reconciler::{finish, numbered, timers};
pub use supervisor::{Event, Supervision, zone};
