//! The stored state of a service: its record, keys and programs.

pub(crate) mod archive;
pub(crate) mod backups;
pub(crate) mod blueprint;
pub(crate) mod builds;
pub(crate) mod change;
pub(crate) mod core_seconds;
pub(crate) mod deposit;
pub(crate) mod disks;
pub(crate) mod endpoints;
pub(crate) mod error;
pub(crate) mod handover;
pub(crate) mod local;
pub(crate) mod lock;
mod mounts;
pub(crate) mod observations;
pub(crate) mod options;
pub(crate) mod privacy;
pub(crate) mod programs;
pub(crate) mod record;
pub(crate) mod record_store;
pub(crate) mod recovery;
pub(crate) mod refusal;
pub(crate) mod releases;
pub(crate) mod revision;
pub(crate) mod secret;
pub mod service;
pub(crate) mod sightings;
pub mod statement;
pub(crate) mod users;
pub(crate) mod web;

use smr_crypto::IdentityKey;
use smr_replica::{Genesis, Reconfiguration};

/// All stored facts from which the planner concludes what the service should be.
pub(crate) struct Wanted {
    pub(crate) record: record::Record,
    pub(crate) genesis: Option<Genesis>,
    /// `None` if the service has no copy of its program.
    pub(crate) runs: Option<builds::Runs>,
    /// The last order for other members that was signed. The log may not have it.
    pub(crate) last_order: Option<Box<Reconfiguration>>,
    /// Signs orders. `None` while the administrator's key is divided.
    pub(crate) signer: Option<IdentityKey>,
    /// The administrator's next key, while a change of that key is under way.
    pub(crate) next_signer: Option<IdentityKey>,
}
