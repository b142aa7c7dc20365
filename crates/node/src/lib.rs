//! The real runtime of a replica: sockets, timers, threads and files. One process runs one replica.
//!
//! - [`serve`]: runs a replica from its first start in an empty directory to its end;
//! - [`node`]: a running replica, whose event loop steps the pure replica and performs its effects;
//!   `runtime`: the state that its tasks share;
//! - [`trusted`]: the trusted core; [`stall`]: detects a trusted core that does not answer;
//! - [`identity`], [`files`]: private keys, which never leave the machine;
//! - `channel`, `listener`: TLS connections, all through one listener; [`handshakes`]: limits for connections
//!   that have not proven a key; `sharing`: which connection gives way to a new one;
//! - `inbox`: the queues of the event loop, served in fair turns; [`budget`]: limits the answers to each
//!   peer;
//! - `peers`: links between replicas; [`members`]: those of now; [`addresses`]: where they listen; `gateway`:
//!   connections of clients;
//! - [`operator`], [`statement`]: the administrator's interface, both sides;
//! - [`backup`]: what the administrator reads for a backup, and a replica that begins with it;
//! - [`applications`]: the applications in this program; [`entry`]: `main` of a program with an application
//!   of its own;
//! - `allocator`: the memory allocator of every program that links this crate;
//! - [`survivor`], [`replay`]: what is left of a replica, and the state after its last slot, for a service
//!   that lost more replicas than it survives;
//! - [`initial_state`]: the state with which a restored service begins under a new key;
//! - [`atomicity`]: how a program tells whether it is atomic; [`slot_times`]: whether execution limits a
//!   service;
//! - [`log`]: a log file of bounded size;
//! - [`monitoring`]: the HTTP endpoint with metrics and probes; [`command_times`]: figures by verb;
//! - [`running`]: whether a replica runs; [`exit_report`]: the exit report; `alarm`: ends a replica when one
//!   of its threads fails;
//! - [`limits`], [`metrics`], [`outbox`]: limits, counters, and a bounded queue whose sender never waits;
//! - [`store`]: writes promises to disk before they leave the replica; [`damages`]: reports disk damage.

#![allow(
    missing_docs,
    reason = "users program against `main`; elsewhere a comment says what names and types do not"
)]

pub mod addresses;
pub mod administrator;
mod alarm;
mod allocator;
pub mod applications;
pub mod atomicity;
pub mod backup;
pub mod budget;
mod channel;
mod clock;
pub mod command_times;
pub mod damages;
mod dumps;
pub mod entry;
pub mod exit_report;
pub mod files;
mod gateway;
pub mod handshakes;
pub mod identity;
pub mod inbox;
pub mod initial_state;
pub mod limits;
mod listener;
pub mod local;
mod locks;
pub mod log;
pub mod members;
pub mod memory;
pub mod metrics;
#[cfg(feature = "misbehave")]
pub mod misbehave;
pub mod monitoring;
pub mod node;
pub mod operator;
pub mod outbox;
#[cfg(test)]
mod outside;
mod peers;
mod port;
pub mod program;
mod program_fault;
mod questions;
pub mod rehearsal;
pub mod replay;
pub mod rewritten;
pub mod running;
mod runtime;
pub mod sealing;
pub mod serve;
mod sharing;
pub mod slot_times;
pub mod stall;
pub mod statement;
pub mod store;
pub mod survivor;
pub mod trusted;
pub mod tuned;

pub use alarm::Ended;
pub use applications::Applications;
pub use clock::clock;
pub use damages::Damages;
pub use entry::main;
pub use exit_report::{Cause, ExitReport};
pub use identity::{Identity, Public};
pub use limits::Limits;
pub use node::{Node, Parts};
pub use operator::{NodePhase, NodeStatus};
pub use program_fault::{ProgramFault, ProgramFaultKind};
pub use serve::{Listen, NodeError, NodeOptions, Provisioned, run};
pub use stall::Stall;
pub use statement::{ServiceStatement, SignedServiceStatement};
