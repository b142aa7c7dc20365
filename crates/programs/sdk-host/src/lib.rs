//! The host of an application in another process, in any language. `proto/smrcloud/v1/application.proto` is
//! the protocol.
//!
//! ```text
//!   Host --> Relay: a task for each command --turn--> Link: one thread --socket--> Process
//!              Run: locks, reads, writes    <--step--   Dispatcher decides
//! ```
//!
//! The state, the locks and their order stay in the replica, in the containers and the scheduler that Rust
//! applications use. The process only computes what lies between two operations of a command.

mod broken;
mod declaration;
mod dispatcher;
mod host;
mod import;
mod import_schemas;
pub mod limits;
mod link;
mod migration;
mod note;
mod pool;
mod preview;
mod process;
mod rate;
mod rehearsal;
mod relay;
mod rules;
mod run;
mod threads;

pub use host::Remote;
pub use link::Link;
pub use migration::summary;
pub use note::Note;
pub use process::{Launch, OUTDATED_SDK, StartError, Transport};
pub use rate::log_at_limited_rate;
pub use rules::{Secret, variables};
pub use smr_schema::Builds;
