//! A whole replica as a pure value: ordering, sessions, replies, checkpoints, state transfer, key generation
//! and changes of configuration behind one `step`.
//!
//! ```text
//!   client request -> consensus -> Decide -> sessions (at most once) -> Execute -> replies -> block -> share
//!                                    \-> system commands (key generation)            combined -> client
//!   every K slots: drain -> Checkpoint -> chunks -> vote -> stable -> log pruned
//! ```
//!
//! A replica resumes after a crash ([`Replica::resume`]) from its records ([`Effect::Persist`]) and snapshots
//! ([`Effect::Keep`]).
//!
//! # The loop that drives a replica
//!
//! The real runtime (`node`) and the simulator run the same value. They carry out the effects and return the
//! results as events. This is the smallest such loop. The tests of this crate use it:
//!
//! ```
#![doc = include_str!("../tests/common/runtime.rs")]
//! ```
//!
//! Effects are carried out in their order, except for those that wait for the disk:
//!
//! - A record that is a promise must be on disk before any later message leaves the machine. Otherwise the
//!   replica could forget a vote in a crash, and vote for something else.
//! - It must also be there before later slots reach the application, because they may rest on that vote.
//! - Timers, signatures and further records do not wait. [`Gate`] holds back the other effects.
//! - Before records are dropped ([`Effect::Prune`]), the records that replace them are on disk.

#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "most names say it all, and users do not program against this crate"
)]

#[cfg(test)]
extern crate self as smr_replica;

pub mod checkpoint;
#[cfg(test)]
#[path = "../tests/common/mod.rs"]
mod common;
pub mod config;
pub mod configuration;
pub mod early;
pub mod effect;
pub mod epoch;
pub mod erasure;
pub mod gate;
pub mod genesis;
pub mod incarnations;
pub mod initial_state;
pub mod message;
pub mod orders;
pub mod parked;
pub mod programs;
pub mod quota;
pub mod readmission_certificate;
pub mod reconfiguration;
pub mod replica;
pub mod replies;
pub mod rescued;
pub mod restart;
pub mod restart_certificate;
pub mod restored;
pub mod rights;
pub mod round_trips;
pub mod scheduling;
pub mod secrets;
mod sections;
pub mod sessions;
pub mod settings;
pub mod settling;
mod signed;
pub mod signers;
pub mod snapshot;
pub mod state_size;
pub mod status;
pub mod succession;
pub mod system;
pub mod transfer;
pub mod tuning;
pub mod version;
pub mod waiting;
pub mod witness;
pub mod zone;

pub use config::Config;
pub use configuration::{Configuration, Configurations};
pub use effect::{ConnectionId, Effect, Event, Input, KnownReplicas, Observation, Timer};
pub use erasure::OldShares;
pub use gate::Gate;
pub use genesis::{FirstConfiguration, Genesis, Member};
pub use incarnations::Incarnations;
pub use message::{Incoming, Message};
pub use orders::{CheckpointOrder, NewAdministrator, NewRights, NewScheduling, NewSettings, Order, Upgrade};
pub use readmission_certificate::ReadmissionCertificate;
pub use reconfiguration::{Membership, Reconfiguration, Voters};
pub use replica::{CannotGoOn, Found, Replica};
pub use replies::Statement;
pub use restart_certificate::RestartCertificate;
pub use rights::{Right, Rights};
pub use scheduling::Scheduling;
pub use secrets::{KeyChange, Secrets};
pub use settings::{AgreedSettings, Settings};
pub use snapshot::Snapshot;
pub use status::{Flaw, Halt, Phase, Status};
pub use version::Version;
pub use zone::{ZoneGrant, ZoneReadmission};
