//! The state with which the application of a restored service begins. The genesis names its digest, so no two
//! replicas can begin with different ones.
//!
//! The state comes from a checkpoint of an earlier service. Sessions, configurations and keys end with that
//! service, and so do the commands that wait on a condition: they have changed nothing. Delayed commands
//! stay.

use smr_crypto::Digest;
use smr_exec::host::without_waiting;
use smr_state::{Chunk, RestoreError};

/// The chunks of the host and its application.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InitialState(Vec<Chunk>);

impl InitialState {
    /// Made of the chunks of the application in a checkpoint, as [`crate::Snapshot::read`] returns them.
    ///
    /// # Errors
    /// The chunks are no such state.
    pub fn of_checkpoint(chunks: &[Chunk]) -> Result<InitialState, RestoreError> {
        without_waiting(chunks).map(InitialState)
    }

    /// The state that a replica found on its disk. The caller compares its digest with that in the genesis.
    pub fn of_chunks(chunks: Vec<Chunk>) -> InitialState {
        InitialState(chunks)
    }

    pub fn chunks(&self) -> &[Chunk] {
        &self.0
    }

    /// The digest that the genesis names.
    pub fn digest(&self) -> Digest {
        let digests: Vec<Digest> = self.0.iter().map(Chunk::digest).collect();
        Digest::of_value("SMRCLOUD-INITIAL-STATE-V1", &digests)
    }
}
