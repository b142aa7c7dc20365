//! A slot whose replies may leave, as an archive stores it. Archives outlive releases, so the encoding of
//! [`EndedSlot`] never changes.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Batch;
use smr_crypto::Digest;
use smr_wire::{Slot, Timestamp};

/// The memory of a slot or an entry beyond its encoding, roughly.
const OVERHEAD_BYTES: usize = 256;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct EndedSlot {
    pub slot: Slot,
    /// The agreed time that its commands saw.
    pub time: Timestamp,
    /// The digest of the log up to and including this slot.
    pub history: Digest,
    pub batch: Batch,
    /// As `Results::commands`. Empty also if the slot was aborted, or if replicas differ in them.
    pub results: Vec<u64>,
}

/// Stands for an [`EndedSlot`] when replicas are compared.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Fingerprint {
    /// Covers all that follows from the log alone.
    pub decision: Digest,
    pub results: Digest,
}

impl EndedSlot {
    pub fn fingerprint(&self) -> Fingerprint {
        let decision = (self.slot, self.time, self.history, self.batch.digest());
        Fingerprint {
            decision: Digest::of_value("SMRCLOUD-ENDED-DECISION-V1", &decision),
            results: Digest::of_value("SMRCLOUD-ENDED-RESULTS-V1", &self.results),
        }
    }

    /// An estimate, which is above the length of the encoding.
    pub fn memory_bytes(&self) -> usize {
        self.batch.bytes() + (1 + self.batch.entries().len()) * OVERHEAD_BYTES + 8 * self.results.len()
    }

    /// A piece of an archive's log.
    pub fn encode_all(slots: &[EndedSlot]) -> Vec<u8> {
        smr_wire::encode(&slots)
    }

    pub fn decode_all(bytes: &[u8]) -> Result<Vec<EndedSlot>, String> {
        smr_wire::decode(bytes, bytes.len()).map_err(|error| error.to_string())
    }
}
