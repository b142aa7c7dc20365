//! The operating system, for the crates that act. It knows nothing of replication.
//!
//! `smr-node` re-exports [`files`], so the items that its documentation shows are stable under that name.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod cgroup;
pub mod credentials;
pub mod files;
pub mod process;
