//! What this replica knows of its disk: the stored snapshots, and the one that is being written.
//!
//! ```text
//!   stable checkpoint --Keep--> Kept: the log below is dropped in memory (Stable),
//!                                      and on disk up to the snapshot before (Prune)
//!   fetched state ----Keep--> Kept --Restore--> Restored: installed
//! ```
//!
//! A snapshot replaces the records below it. So it is on disk before they are dropped, and before any message
//! relies on it.

pub(crate) mod rollback_detection;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_state::Chunk;
use smr_wire::Slot;

use self::rollback_detection::RollbackDetection;

#[derive(Clone, Debug, Default)]
pub(crate) struct Storage {
    keeping: Keeping,
    /// The state of the application before slot 1, until there is a stable checkpoint. Empty if the
    /// application begins with its own.
    initial: Vec<Chunk>,
    /// Whether the replica resumed from its disk.
    returns: bool,
    rollback_detection: RollbackDetection,
}

impl Storage {
    /// The slot of the newest snapshot on disk.
    pub(crate) fn kept(&self) -> Slot {
        self.keeping.kept.1
    }

    /// The snapshot after `slot` is on disk.
    pub(crate) fn note_kept(&mut self, slot: Slot) {
        let last = self.keeping.kept.1;
        if slot > last {
            self.keeping.kept = (last, slot);
        }
    }

    pub(crate) fn set_initial(&mut self, initial: Vec<Chunk>) {
        self.initial = initial;
    }

    pub(crate) fn note_resumed(&mut self) {
        self.returns = true;
    }

    pub(crate) fn initial(&self) -> &[Chunk] {
        &self.initial
    }

    /// The slot of the snapshot on disk before the newest.
    pub(crate) fn kept_before(&self) -> Slot {
        self.keeping.kept.0
    }

    pub(crate) fn has_resumed(&self) -> bool {
        self.returns
    }

    /// Whether a snapshot is on its way to the disk.
    pub(crate) fn is_keeping(&self) -> bool {
        self.keeping.under_way.is_some()
    }

    pub(crate) fn begin_keeping(&mut self, certificate: CheckpointCertificate) {
        self.keeping.under_way = Some(certificate);
    }

    pub(crate) fn end_keeping(&mut self, slot: Slot) -> Option<CheckpointCertificate> {
        self.keeping.under_way.take_if(|certificate| certificate.checkpoint.slot == slot)
    }
}

/// Snapshots on disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keeping {
    /// Slots of the last two snapshots, the newest second.
    kept: (Slot, Slot),
    /// Certificate of the snapshot that is being written.
    under_way: Option<CheckpointCertificate>,
}
