//! Batches of earlier views for which the replica voted in a slot. A later view may have to propose one of
//! them again.

use smr_crypto::Digest;

use crate::batch::Batch;

/// Most batches kept for a slot. Each stands for a failed view that proposed another batch than the views
/// before it. The oldest is dropped first.
pub const KEPT_BATCHES_MAX: usize = 8;

/// Distinct batches, the latest last.
#[derive(Clone, Debug, Default)]
pub struct KeptBatches(Vec<Batch>);

impl KeptBatches {
    /// Adds `batch` as the latest.
    pub fn keep(&mut self, batch: Batch) {
        self.0.retain(|kept| *kept != batch);
        self.0.push(batch);
        let surplus = self.0.len().saturating_sub(KEPT_BATCHES_MAX);
        self.0.drain(..surplus);
    }

    /// The batches, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Batch> {
        self.0.iter()
    }

    /// The digests, oldest first.
    pub fn digests(&self) -> Vec<Digest> {
        self.0.iter().map(Batch::digest).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_wire::Timestamp;

    #[test]
    fn the_latest_are_kept_and_each_once() {
        let batch = |time| Batch::new(Timestamp(time), Vec::new());
        let mut kept = KeptBatches::default();
        (0..10).chain([3]).for_each(|time| kept.keep(batch(time)));
        let expected: Vec<Digest> = [2, 4, 5, 6, 7, 8, 9, 3].map(|time| batch(time).digest()).to_vec();
        assert_eq!(kept.digests(), expected);
    }
}
