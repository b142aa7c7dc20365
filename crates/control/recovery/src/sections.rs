//! What a reader keeps beside the sections of a certified state.

use std::io;

use smr_consensus::checkpoint::Checkpoint;
use smr_plan::Blueprint;
use smr_replica::{Genesis, Snapshot};
use smr_rows::state::{Sections, Wanted};
use smr_state::Chunk;

/// The service and the checkpoint to which sections belong.
pub(crate) struct Origin {
    pub(crate) blueprint: Blueprint,
    pub(crate) genesis: Genesis,
    pub(crate) checkpoint: Checkpoint,
}

/// A state in memory: one of an earlier format after its conversion, or a replayed one.
pub(crate) struct Converted {
    pub(super) state: Snapshot,
    pub(super) lengths: Vec<u8>,
}

impl Sections for Converted {
    fn lengths(&self) -> &[u8] {
        &self.lengths
    }

    fn read(&mut self, Wanted { section, chunk, .. }: Wanted) -> io::Result<Vec<Chunk>> {
        Ok(self.state.sections()[section].chunks()[chunk..].to_vec())
    }
}
