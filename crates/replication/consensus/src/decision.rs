//! Decisions with their proof, and proofs that all slots up to one are decided. `C` is the certificate type
//! of an engine.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::Slot;

use crate::batch::Batch;
use crate::checkpoint::CheckpointCertificate;
use crate::ledger::Ledger;
use crate::refused::Refused;
use crate::verified::Rules;

pub const DECISIONS_MAX: usize = 1024;

/// A certificate that a slot is decided. It convinces everyone who knows the group.
pub trait Decides: Clone {
    fn slot(&self) -> Slot;

    /// Digest of the decided batch.
    fn digest(&self) -> Digest;

    /// Checks that the certificate decides its slot.
    fn check_decides(&self, rules: &Rules<'_>) -> Result<(), Refused>;
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Decision<C> {
    pub batch: Batch,
    /// Names the slot.
    pub certificate: C,
}

impl<C: Decides> Decision<C> {
    /// Checks that the certificate is valid and decides this batch.
    pub fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        if self.certificate.digest() != self.batch.digest() {
            return Err(Refused::Certificate);
        }
        self.certificate.check_decides(rules)
    }
}

/// Proves that all slots up to one are decided: a checkpoint, and certificates for the last slots. The slots
/// before them need no certificate, because a correct replica votes at most a window above its decided
/// prefix.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct PrefixProof<C> {
    /// A stable checkpoint. If it lies at or above the slot, it is the whole proof.
    pub checkpoint: Option<CheckpointCertificate>,
    /// Certificates of the slots after the checkpoint, or of the last window, whichever is shorter.
    pub commits: Vec<C>,
}

impl<C> Default for PrefixProof<C> {
    fn default() -> PrefixProof<C> {
        PrefixProof { checkpoint: None, commits: Vec::new() }
    }
}

impl<C: Decides> PrefixProof<C> {
    /// The slot below the first certificate. At least one correct replica has decided everything up to it, so
    /// a lagging replica can fetch that.
    pub fn base(&self, decided: Slot) -> Slot {
        decided.minus(self.commits.len() as u64)
    }

    /// Checks the proof that all slots up to `decided` are decided.
    pub fn check(&self, decided: Slot, rules: &Rules<'_>) -> Result<(), Refused> {
        let checkpoint = self.checkpoint.as_ref().map(|c| c.checkpoint.slot).unwrap_or_default();
        let from = checkpoint.max(decided.minus(rules.config.window_slots));
        let covered = self.commits.len() as u64 == decided.since(from)
            && from.up_to(decided).zip(&self.commits).all(|(slot, commit)| commit.slot() == slot);
        if !covered {
            return Err(Refused::Shape);
        }
        self.checkpoint.iter().try_for_each(|certificate| certificate.check(rules))?;
        self.commits.iter().try_for_each(|commit| commit.check_decides(rules))
    }
}

impl<P: Default, C: Decides> Ledger<P, C> {
    /// Proves the whole decided prefix.
    pub fn prefix_proof(&self) -> PrefixProof<C> {
        let (stable, _) = self.checkpoints();
        let from = stable.max(self.decided().minus(self.window_slots()));
        let commits = self.log.after(from).map(|(_, (_, certificate))| certificate.clone()).collect();
        PrefixProof { checkpoint: self.stable().cloned(), commits }
    }

    /// Decisions after `after`, in order, for a lagging replica: as many as its window holds and one message
    /// may carry. At least one, if there is any.
    pub fn decisions_after(&self, after: Slot, bytes_max: usize) -> Vec<Decision<C>> {
        let (mut decisions, mut bytes) = (Vec::new(), 0);
        for (_, (batch, certificate)) in self.log.after(after).take(self.window.places().min(DECISIONS_MAX)) {
            bytes += batch.bytes();
            if !decisions.is_empty() && bytes > bytes_max {
                break;
            }
            decisions.push(Decision { batch: batch.clone(), certificate: certificate.clone() });
        }
        decisions
    }
}
