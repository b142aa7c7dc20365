//! Load for a service: a YCSB workload or a user's own commands in, latencies out.
//!
//! The crate `smrcloud` is compiled without optimisation. So no public function here is generic or `async`:
//! its code would be instantiated there, and the generator would take processor time from the replicas.
//!
//! - `workload`: the work, read from a YCSB file of `properties`;
//! - `generator`: the sequence of operations, drawn by `chance` from a seed;
//! - `record`: the written values;
//! - `load`: one closed-loop client;
//! - `run`: all clients, and their runtime;
//! - `inserts`: the records that all clients have added;
//! - `histogram`: the latencies;
//! - `report`: the result of all clients together;
//! - `commands`: a file of commands in place of a workload, with its own clients and report;
//! - `answers`: the time for which clients wait;
//! - `cost`: the resources that the replicas used.

mod answers;
mod chance;
mod commands;
mod cost;
mod generator;
mod histogram;
mod inserts;
mod load;
mod properties;
mod record;
mod report;
mod run;
mod workload;

pub use commands::{COMMANDS_BYTES_MAX, CommandFile, CommandReport, CommandRun, Fit};
pub use cost::{Counted, Counts};
pub use report::{Errors, Report};
pub use run::{Clients, Length, Run};
pub use workload::{WORKLOAD_BYTES_MAX, Workload, standard};
