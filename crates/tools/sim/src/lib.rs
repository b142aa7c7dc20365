//! The simulated runtime. A seed determines a run; its result is a history.
//!
//! It runs the replica, application and client values of production in virtual time. The network loses,
//! repeats and delays messages, machines crash, and some replicas are faulty. One seed determines all random
//! choices, so it repeats a failed run.
//!
//! - [`campaign`]: many runs, each determined by its seed;
//! - [`changes`]: runs through every kind of change, with faults in each;
//! - [`mistakes`]: runs of a program whose commands differ between replicas, or never end;
//! - [`releases`]: runs in which replicas swap their program while they serve;
//! - [`run`]: the checks of a single run;
//! - [`world`]: the simulated system of replicas, clients, network and clock;
//! - [`network`], [`regions`]: faults and latencies of the network;
//! - [`disk`]: the effect of a crash on written data;
//! - [`adversary`]: the misdeeds of faulty replicas;
//! - [`twins`]: two machines that are one replica, and all ways to part them from the others;
//! - [`observe`], [`check`]: observations of replicas, and linearizability of the clients' history.

#![allow(missing_docs, reason = "only this workspace uses this crate, and most names are plain")]

pub mod adversary;
pub mod campaign;
pub mod changes;
pub mod check;
pub mod clients;
pub mod disk;
mod durable;
pub mod erratic;
pub mod event;
pub mod events;
pub mod history;
mod host;
pub mod mistakes;
pub mod network;
pub mod observe;
mod panics;
pub mod regions;
pub mod releases;
pub mod reply;
pub mod rng;
pub mod rounds;
pub mod run;
pub mod setting;
pub mod threshold;
pub mod times;
pub mod trace;
pub mod transfers;
pub mod twins;
pub mod words;
pub mod world;

pub use adversary::Misdeed;
pub use campaign::Campaign;
pub use regions::Regions;
pub use run::{Failure, Summary};
