//! How an offer survives the loss of its servers and its ledger.
//!
//! ```text
//!   a source: folder or archive ----restore----> a new ledger --+
//!                                                               +--resumption--> the offer runs
//!   the stores that are left --`smrcloud rescue ledger`---------+
//! ```
//!
//! Either way the ledger may have lost its last commands. A census of the places shows what they have done.

pub(crate) mod census;
mod folder;
pub(crate) mod restore;
pub(crate) mod resumption;
mod schedule;
pub(crate) mod source;

pub use schedule::Backups;
