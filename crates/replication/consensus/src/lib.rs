//! Consensus protocols as pure values: an input goes in, an ordered list of effects comes out.
//!
//! ```text
//!   Entry (client request or system command) -> pool -> Batch -> proposal, votes -> Decide(slot, batch)
//! ```
//!
//! - [`protocol`]: the interface of every engine;
//! - engines: [`pbft`] with 3f+1 replicas, [`lanes`] with 2f+1 replicas, [`solo`] with one;
//! - [`registry`]: all protocols, one line each, for the planner, the simulator and the tests;
//! - [`state`]: the state that all voting engines share, built from the parts below;
//! - [`sync`]: the messages that all voting engines share (sync messages);
//! - [`record`]: the records from which a replica resumes after a crash; [`evidence`]: what they prove to
//!   others.
//!
//! Shared parts:
//!
//! - votes: [`group`] (quorum sizes), [`verified`] (checked messages), [`quorum`] (votes and certificates);
//! - entries: [`pool`] (waiting), [`batcher`] (when to propose), [`batch`] (the content of a slot);
//! - slots: [`window`] (open), [`log`] (decided), [`decision`] (proofs), [`ledger`] (open and decided),
//!   [`checkpoint`] (certificates for pruning), [`catch_up`] (which peer to ask for missed decisions);
//! - view changes: `request_timer` (entries that wait too long), [`presence`] (silent replicas),
//!   [`absences`] (closed and silent links), [`turnaround`] (slow primaries), [`view_change_votes`] (votes
//!   for another view).

#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "most names say it all, and users do not program against this crate"
)]

pub mod absences;
pub mod batch;
pub mod batcher;
pub mod catch_up;
pub mod checkpoint;
pub mod config;
pub mod consents;
pub mod decision;
pub mod evidence;
pub mod group;
pub mod kept;
pub mod lanes;
pub mod ledger;
pub mod log;
pub mod pbft;
pub mod pool;
pub mod presence;
pub mod profile;
pub mod protocol;
pub mod quorum;
pub mod record;
pub mod refused;
pub mod registry;
pub mod solo;
pub mod state;
pub mod sync;
pub mod trusted_core;
pub mod turnaround;
pub mod verified;
pub mod view_change_votes;
pub mod window;

pub use batch::{Batch, Entry, EntryBody, SystemEntry};
pub use config::{Config, Tuning};
pub use group::{Group, LocalReplica};
pub use protocol::{
    Barrier, EngineEffect, EngineEffects, EngineEvent, EngineInput, EngineObservation, EngineStatus,
    EngineTimer, Protocol,
};
pub use refused::Refused;
pub use registry::{Engine, Message, ProtocolName, Record, Written};
pub use verified::{Verified, Verify};
