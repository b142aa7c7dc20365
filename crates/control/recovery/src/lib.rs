//! Backups, a look at their state, and the ways back from losses that a service does not survive by itself.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod archiver;
pub mod backup;
pub mod brake;
mod certified;
pub mod export;
mod held_timers;
pub mod import;
pub mod inspect;
pub mod point_in_time;
pub mod purge;
pub mod rescue;
pub mod restore;
mod rotated_key;
pub mod scheduled;
mod sections;
mod succession;
pub mod timers;

use smr_plan::Application;
use smr_state::{Chunk, RestoreError};

/// The state with which an application continues from `chunks`, although its clients may have seen later
/// ones.
fn after_loss(application: &Application, chunks: &[Chunk]) -> Result<Vec<Chunk>, RestoreError> {
    if application.is_etcd() {
        smr_etcd_store::after_loss(chunks, smr_node::clock())
    } else {
        Ok(chunks.to_vec())
    }
}
