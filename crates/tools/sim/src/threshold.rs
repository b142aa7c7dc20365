//! Simulated signatures, which cost a hash. Real ones would take most of the time of a run, and no decision
//! depends on them. Some runs use real ones nevertheless.

use smr_crypto::threshold::{GroupKey, KeyShare, ServiceKey, ServiceSignature, SignatureShare};
use smr_crypto::{Digest, Verifier};
use smr_wire::ReplicaId;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scheme {
    /// BLS12-381, as in production.
    Real,
    /// Hashes with this secret.
    Cheap(u64),
}

/// Number of verified signatures that a run with real ones caches.
const REMEMBERED: usize = 1 << 15;

impl Scheme {
    pub fn verifier(self) -> Verifier {
        match self {
            Scheme::Real => Verifier::new(REMEMBERED),
            Scheme::Cheap(secret) => Verifier::simulated(Digest::of_value("SIM-IDENTITIES", &secret).0),
        }
    }

    /// The signature share of `author` for `digest`.
    pub fn sign(self, author: u16, digest: &Digest, share: &KeyShare) -> SignatureShare {
        match self {
            Scheme::Real => share.sign(digest),
            Scheme::Cheap(secret) => cheap_share(secret, author, digest),
        }
    }

    /// Combines shares. Returns the signature, if there were enough valid shares, and the authors of invalid
    /// ones.
    pub fn combine(
        self,
        key: &GroupKey,
        digest: &Digest,
        shares: &[(u16, SignatureShare)],
    ) -> (Option<ServiceSignature>, Vec<ReplicaId>) {
        let Scheme::Cheap(secret) = self else {
            return real(key, digest, shares);
        };
        let is_good = |author: u16, share: &SignatureShare| *share == cheap_share(secret, author, digest);
        let bad = shares.iter().filter(|(author, share)| !is_good(*author, share));
        let culprits: Vec<ReplicaId> = bad.map(|(author, _)| ReplicaId(*author)).collect();
        let enough = shares.len() - culprits.len() >= usize::from(key.threshold);
        (enough.then(|| cheap_signature(secret, digest)), culprits)
    }

    /// Combines the first shares without a look at the result. `None` if there are too few.
    pub fn combine_blindly(
        self,
        key: &GroupKey,
        digest: &Digest,
        shares: &[(u16, SignatureShare)],
    ) -> Option<ServiceSignature> {
        let Scheme::Cheap(secret) = self else { return key.combine(shares).ok() };
        let first = shares.get(..key.threshold.into())?;
        let is_good =
            |(author, share): &(u16, SignatureShare)| *share == cheap_share(secret, *author, digest);
        let good = first.iter().all(is_good);
        Some(if good { cheap_signature(secret, digest) } else { spoiled_signature(secret, digest) })
    }

    /// Whether this signature may come from shares on `digest` of which one was bad. Of a real one, any may.
    pub fn may_be_spoiled(self, digest: &Digest, signature: &ServiceSignature) -> bool {
        match self {
            Scheme::Real => true,
            Scheme::Cheap(secret) => *signature == spoiled_signature(secret, digest),
        }
    }

    pub fn verify(self, key: &ServiceKey, digest: &Digest, signature: &ServiceSignature) -> bool {
        match self {
            Scheme::Real => key.verify(digest, signature),
            Scheme::Cheap(secret) => *signature == cheap_signature(secret, digest),
        }
    }
}

fn real(
    key: &GroupKey,
    digest: &Digest,
    shares: &[(u16, SignatureShare)],
) -> (Option<ServiceSignature>, Vec<ReplicaId>) {
    match key.combine_verified(digest, shares) {
        Ok(combined) => (Some(combined.signature), combined.culprits.into_iter().map(ReplicaId).collect()),
        Err(bad) => (None, bad.culprits.into_iter().map(ReplicaId).collect()),
    }
}

fn cheap_share(secret: u64, author: u16, digest: &Digest) -> SignatureShare {
    let hash = Digest::of_value("SIM-SHARE", &(secret, author, digest));
    SignatureShare(stretch(&hash))
}

fn cheap_signature(secret: u64, digest: &Digest) -> ServiceSignature {
    ServiceSignature(stretch(&Digest::of_value("SIM-SIGNATURE", &(secret, digest))))
}

fn spoiled_signature(secret: u64, digest: &Digest) -> ServiceSignature {
    ServiceSignature(stretch(&Digest::of_value("SIM-SPOILED", &(secret, digest))))
}

fn stretch(hash: &Digest) -> [u8; 96] {
    let mut bytes = [0; 96];
    bytes.chunks_mut(32).for_each(|chunk| chunk.copy_from_slice(&hash.0));
    bytes
}
