//! The ledger of an offer: all that its servers share. It is a pure value, and runs as a replicated service.
//!
//! ```text
//!   any server:  Acting  checks quota and room, opens an operation, appends to the audit log
//!                queries
//!   the leader:  Fenced  progress, files, status and usage; refused once a later epoch has begun
//! ```
//!
//! Descriptions and the files of services may contain secrets, so the ledger stores them [`Sealed`].

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod archives;
mod audit;
pub mod commands;
mod customer;
mod health;
mod hour;
mod leftovers;
mod operation;
mod prices;
mod refusal;
mod replicated;
mod room;
mod service;
mod state;
#[cfg(test)]
mod tests;
mod usage;
mod values;

pub use archives::{Archive, ArchiveStore, Span, StoredArchive};
pub use audit::AuditEntry;
pub use customer::{Backup, Caller, Quota, Role, StoredBackup, Terms, Token};
pub use health::{Condition, Health};
pub use hour::Interval;
pub use leftovers::Trace;
pub use operation::{Answer, Operation, Outcome, Phase, ReleaseChoices, Rescue, Until, Work};
pub use prices::Prices;
pub use refusal::{Reason, Refusal};
pub use replicated::Replicated;
pub use room::{Capacity, Footprint, Place, Room};
pub use service::{Open, Plan, Promise, Release, Replica, Risk, Service, Site, Spec, State, Status, Stored};
pub use state::Ledger;
pub use usage::{DAY_MS, DAYS_KEPT, Meter, Process, Reading, Usage};
pub use values::{Name, Sealed, Sha256};

/// The name of the application, and of its service among those of the provider.
pub const NAME: &str = "ledger";
