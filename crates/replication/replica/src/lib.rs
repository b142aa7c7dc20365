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
//! # Layers
//!
//! A folder imports only from the rows below it. Other crates name a module without its folder.
//!
//! ```text
//!   replica       the one value and its `step`: coordinates the parts
//!   parts         ordering, slots, replies, reads and others, each with private fields
//!   recovery      restart, restore, rescue        checkpoints   votes for snapshots, state transfer
//!   interface     events, effects, messages, status
//!   orders        the administrator's orders      replies       blocks and their signatures
//!   state         the replicated state, and its snapshots
//!   witness       stored digests of results
//! ```
//!
//! Below them lies [`smr_genesis`]. Its parameters and members are part of the interface of this crate.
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

mod checkpoints;
#[cfg(test)]
#[path = "../tests/common/mod.rs"]
mod common;
mod interface;
pub mod orders;
mod parts;
mod recovery;
pub mod replica;
pub mod replies;
mod state;
pub mod witness;

pub use checkpoints::{checkpoint, transfer};
pub use interface::{effect, ended, gate, message, reads, status, swap, vitals};
pub use parts::key_generation;
pub use recovery::{initial_state, rescue, restart, restore};
pub use smr_genesis::genesis;
pub use smr_genesis::membership::{
    incarnations, readmission_certificate, reconfiguration, restart_certificate, secrets, zone,
};
pub use smr_genesis::parameters::{
    FORMAT, config, primary_choice, round_trips, scheduling, settings, tuning,
};
pub use state::import;
pub use state::system::{adoption, disks, erasure, purging, resharing, state_size};
pub use state::{
    configuration, confirmation, idempotency, parked, programs, reply_keys, rights, sessions, snapshot,
    staging, system, timers, web,
};

pub use config::Config;
pub use configuration::{Configuration, Configurations};
pub use effect::{Effect, Event, Input, KnownReplicas, Observation, Timer};
pub use erasure::OldShares;
pub use gate::Gate;
pub use genesis::{FirstConfiguration, Genesis, Member};
pub use incarnations::Incarnations;
pub use message::{Incoming, Message};
pub use orders::Order;
pub use orders::administrator::NewAdministrator;
pub use orders::adopt::Adopt;
pub use orders::checkpoint::CheckpointOrder;
pub use orders::interruption::Interruption;
pub use orders::policy::NewPolicy;
pub use orders::purge::PurgeOrder;
pub use orders::reversal::Reversal;
pub use orders::rights::NewRights;
pub use orders::scheduler::NewScheduling;
pub use orders::settings::NewSettings;
pub use orders::stage::Stage;
pub use orders::timers::TimerOrder;
pub use parts::context::Offline;
pub use readmission_certificate::ReadmissionCertificate;
pub use reconfiguration::{Membership, Reconfiguration, Voters};
pub use replica::{CannotResume, Dump, Found, Replica};
pub use replies::Statement;
pub use replies::waiting::ConnectionId;
pub use restart_certificate::RestartCertificate;
pub use rights::{Right, Rights};
pub use scheduling::Scheduling;
pub use secrets::{KeyChange, Secrets};
pub use settings::{AgreedSettings, Settings};
pub use smr_genesis::membership::pairing::{Inherited, Pairing};
pub use snapshot::Snapshot;
pub use status::{Flaw, Halt, Phase, Status};
pub use zone::{ZoneGrant, ZoneReadmission};
