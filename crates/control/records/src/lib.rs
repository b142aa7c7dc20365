//! The stored state of a service: its record, keys and programs.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod archive;
pub mod backups;
pub mod blueprint;
pub mod builds;
pub mod change;
pub mod core_seconds;
pub mod deposit;
pub mod disks;
pub mod endpoints;
pub mod engines;
pub mod error;
mod footprint;
pub mod local;
pub mod lock;
mod mounts;
pub mod observations;
pub mod options;
pub mod placement;
pub mod privacy;
pub mod programs;
pub mod record;
pub mod record_store;
pub mod recovery;
pub mod refusal;
pub mod releases;
pub mod revision;
pub mod secret;
pub mod service;
pub mod sightings;
pub mod statement;
pub mod users;
pub mod web;

use smr_crypto::IdentityKey;
use smr_replica::{Genesis, Reconfiguration};

/// All stored facts from which the planner concludes what the service should be.
pub struct Wanted {
    pub record: record::Record,
    pub genesis: Option<Genesis>,
    /// `None` if the service has no copy of its program.
    pub runs: Option<builds::Runs>,
    /// The last order for other members that was signed. The log may not have it.
    pub last_order: Option<Box<Reconfiguration>>,
    /// Signs orders. `None` while the administrator's key is divided.
    pub signer: Option<IdentityKey>,
    /// The administrator's next key, while a change of that key is under way.
    pub next_signer: Option<IdentityKey>,
}
