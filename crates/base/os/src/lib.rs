//! The operating system, for the crates that act. It knows nothing of replication.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod cgroup;
pub mod credentials;
pub mod engine;
pub mod files;
pub mod process;
