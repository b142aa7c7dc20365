//! The replies of one batch have the same signatures. After the first, only their paths need a check.

use smr_crypto::Digest;
use smr_crypto::merkle::Climber;
use smr_wire::cosigned::CosignedProof;
use smr_wire::reply_keys::ReplyKeys;

/// A verified proof, with the root of each branch.
#[derive(Clone, Debug)]
pub(super) struct LastProof {
    /// The proof counts only under the certificate with which it was verified.
    keys: ReplyKeys,
    proof: CosignedProof,
    roots: Vec<Digest>,
}

impl LastProof {
    pub(super) fn new(
        keys: &ReplyKeys,
        proof: &CosignedProof,
        leaf: Digest,
        climber: &mut Climber,
    ) -> Option<LastProof> {
        let roots = proof.branches().iter().map(|branch| climber.root_from(&branch.path, leaf));
        Some(LastProof { roots: roots.collect::<Option<_>>()?, keys: keys.clone(), proof: proof.clone() })
    }

    /// Whether `proof` leads from `leaf` to the same signed statements.
    pub(super) fn covers(
        &self,
        keys: &ReplyKeys,
        proof: &CosignedProof,
        leaf: Digest,
        climber: &mut Climber,
    ) -> bool {
        let known = self.proof.branches().iter().zip(&self.roots);
        *keys == self.keys
            && proof.is_read() == self.proof.is_read()
            && proof.branches().len() == self.roots.len()
            && proof.branches().iter().zip(known).all(|(new, (old, root))| {
                (new.slot, new.path.count, &new.signatures) == (old.slot, old.path.count, &old.signatures)
                    && climber.root_from(&new.path, leaf) == Some(*root)
            })
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::{Signature, merkle};
    use smr_wire::cosigned::Branch;
    use smr_wire::{Epoch, ReplicaId, ServiceId, Slot};

    use super::*;

    #[test]
    fn it_covers_only_leaves_under_the_same_statement_and_certificate() {
        let tree = merkle::Tree::new((0..4).map(|byte| merkle::leaf(&[byte])).collect());
        let signatures = vec![(ReplicaId(1), Signature([1; 64]))];
        let branch = |index| Branch { slot: Slot(1), path: tree.path(index), signatures: signatures.clone() };
        let (climber, read) = (&mut Climber::default(), |branch| CosignedProof::Read(vec![branch]));
        let service = ServiceId(Digest::default());
        let keys =
            ReplyKeys { service, epoch: Epoch(1), write_threshold: 1, read_threshold: 1, keys: vec![] };
        let last = LastProof::new(&keys, &read(branch(0)), tree.leaf(0), climber).unwrap();
        assert!(last.covers(&keys, &read(branch(1)), tree.leaf(1), climber));
        for other in [
            read(branch(0)),
            read(Branch { slot: Slot(2), ..branch(1) }),
            read(Branch { signatures: Vec::new(), ..branch(1) }),
            read(Branch { path: merkle::Path { count: 3, ..tree.path(1) }, ..branch(1) }),
            CosignedProof::Read(Vec::new()),
            CosignedProof::Block(branch(1)),
        ] {
            assert!(!last.covers(&keys, &other, tree.leaf(1), climber), "{other:?}");
        }
        let later = ReplyKeys { epoch: Epoch(2), ..keys };
        assert!(!last.covers(&later, &read(branch(1)), tree.leaf(1), climber));
    }
}
