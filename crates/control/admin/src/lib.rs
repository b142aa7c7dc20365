//! The operations on a service. Each has one file with its arguments, its execution and its words.
//!
//! ```text
//!   command line ---------------------------+
//!   command line with --at --HTTP--> offer -+--> Operation::perform(Service) --> orchestrator
//!   browser --HTTP--> offer ----------------+              |
//!   operator -------------------------------+              +--> Follower: progress, cancellation
//! ```
//!
//! A [`Request`] is an operation whose arguments are plain data. Its line in [`operations::list`] gives it a
//! route, a command, and `--at`. The machine that performs it also writes its [`Answer`], so the output is
//! the same everywhere.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

mod error;
pub mod logs;
mod operation;
pub mod operations;
mod service;
mod stored;

pub use error::Error;
pub use operation::{AnyRequest, List, Mode, Operation, Request};
pub use service::{Customer, Follower, Service, Unfollowed};
pub use smr_offer_state::Answer;
pub use stored::request_of;
