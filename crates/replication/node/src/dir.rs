//! The files in the directory of a replica, beside its store.

pub mod addresses;
pub mod administrator;
pub mod damages;
pub mod delivered;
pub mod identity;
pub mod initial_state;
pub mod local;
pub(crate) mod locks;
pub(crate) mod log_file;
pub mod members;
pub(crate) mod prepared;
pub mod program;
pub(crate) mod public_file;
pub mod rewritten;
pub mod sealing;

/// `up` writes this file into the directory of each replica. It contains the first configuration of the
/// service.
pub const GENESIS_FILE: &str = "genesis.bin";

/// This file shows that the replica has run before. If its store is missing, its votes are lost.
pub(crate) const RAN_FILE: &str = "ran";

pub const GENESIS_BYTES_MAX: usize = 1 << 20;

/// The result of a reversal, during a rehearsal.
pub const REVERSED_FILE: &str = "reversed.state";

/// The converted tables and new indexes of a release, while the replica replaces its process.
pub const PREPARED_FILE: &str = "prepared.state";
