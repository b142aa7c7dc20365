//! Backups, a look at their state, and the ways back from losses that a service does not survive by itself.

pub mod archiver;
pub mod backup;
pub mod brake;
mod certified;
pub mod export;
mod held_timers;
pub mod import;
pub mod inspect;
pub(crate) mod placement;
pub mod point_in_time;
pub mod purge;
pub mod rescue;
pub mod restore;
mod rotated_key;
pub mod scheduled;
mod succession;
pub mod timers;

use smr_app::application::RestoreError;
use smr_app::state::Chunk;
use smr_plan::Application;

/// The state with which an application continues from `chunks`, although its clients may have seen later
/// ones.
fn after_loss(application: &Application, chunks: &[Chunk]) -> Result<Vec<Chunk>, RestoreError> {
    if application.is_etcd() {
        smr_etcd_store::after_loss(chunks, smr_node::clock())
    } else {
        Ok(chunks.to_vec())
    }
}
