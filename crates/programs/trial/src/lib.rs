//! Tries a program without a network. Each replica of a trial is a process with one host:
//!
//! ```text
//!   Trial --> Replica --socket pair--> serve --> host with a Rust application
//!        \--> Replica --socket pair--> serve --> host --gRPC--> process of an SDK
//! ```
//!
//! So replicas share no global variable, and a trial survives a program that exits or hangs.
//! Each process serves a [`local`] replica; Rust's test kit has two of them in the process of the test.
//! [`interleavings`] compares commands that ran side by side with their serial orders.

mod caller;
mod error;
mod events;
pub mod interleavings;
pub mod local;
mod messages;
mod processes;
mod program;
mod replica;
pub mod server;
mod trial;

pub use caller::{Caller, User};
pub use error::{NotStarted, TrialError};
pub use events::Event;
pub use messages::{Endless, Failure};
pub use program::{Fuzzing, Limits, Machine, Printed, Program};
pub use trial::{Stopwatch, Times, Trial, Tried};
