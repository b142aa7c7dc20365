//! The real runtime of a replica: sockets, timers, threads and files. One process runs one replica.
//!
//! Each layer imports only from the layers below it. Public modules are exported here by their own names.
//!
//! | layer | subject | begin with |
//! | --- | --- | --- |
//! | `process` | command line, lifetime and log; work on a stopped replica | [`entry`], [`serve`] |
//! | `run` | the event loop, the listener, and the tasks for peers and clients | [`node`] |
//! | `admin` | interfaces for administrators and monitoring | [`operator`], [`backup`], [`monitoring`] |
//! | `runtime` | the state that the tasks of a replica share | |
//! | `clients` | the connections of clients, and the limits on their requests | |
//! | [`store`] | writes promises to disk before they leave the replica | |
//! | `alarm` | stops a replica when one of its threads fails | [`Ended`] |
//! | [`trusted`] | the trusted core | |
//! | `net`, [`metrics`] | TLS connections, bounded queues, counters | [`limits`], [`inbox`] |
//! | `dir` | the other files of a replica | [`files`], [`identity`] |

#![allow(
    missing_docs,
    reason = "users program against `main`; elsewhere a comment says what names and types do not"
)]

mod admin;
mod alarm;
mod clients;
mod clock;
mod dir;
#[cfg(test)]
mod fuzzers;
pub mod metrics;
mod net;
mod process;
mod run;
mod runtime;
pub mod store;
pub mod trusted;

pub use admin::{backup, monitoring, operator, statement, tuned};
pub use dir::delivered;
pub use dir::{
    addresses, administrator, damages, identity, initial_state, local, members, program, rewritten, sealing,
};
pub use metrics::{command_times, memory, slot_times};
pub use net::{budget, handshakes, inbox, limits, outbox};
pub use process::{
    atomicity, comparison, entry, exit_report, log, rehearsal, replay, running, serve, survivor,
};
#[cfg(feature = "misbehave")]
pub use run::misbehave;
pub use run::{applications, node, threads};
#[doc(inline)]
pub use smr_os::files;
pub use trusted::stall;

pub use admin::program_fault::{ProgramFault, ProgramFaultKind};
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
pub use serve::{Listen, NodeError, NodeOptions, Provisioned, run};
pub use stall::Stall;
pub use statement::{ServiceStatement, SignedServiceStatement};
