//! Verifies signatures of the service. One pairing takes about a millisecond. It covers all replies of a
//! block, for all clients that share a [`ServiceProofs`]. They also share the certificates of reply keys, and
//! the signatures of these keys.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use smr_crypto::threshold::{ServiceKey, ServiceSignature};
use smr_crypto::{Claim, Digest, Verifier};

/// Verifies signatures of one service.
pub trait ProofCheck: Send + Sync {
    /// Whether `signature` is the signature of the service on `statement`.
    fn verify(&self, statement: &Digest, signature: &ServiceSignature) -> bool;

    /// Whether all these signatures of reply keys are valid by ZIP 215.
    fn verify_claims(&self, claims: &[Claim]) -> bool {
        Verifier::new(0).verify_all(claims)
    }
}

/// Parts of the cache. Statements in different parts are verified in parallel.
const PARTS: usize = 16;

/// The key of a service, and a cache of statements that it has signed.
pub struct ServiceProofs {
    key: ServiceKey,
    parts: Vec<Mutex<Part>>,
    part_max: usize,
    reply_keys: Verifier,
}

#[derive(Default)]
struct Part {
    signed: BTreeMap<Digest, ServiceSignature>,
    order: VecDeque<Digest>,
}

impl ServiceProofs {
    /// A cache for about `remembered_max` statements of about 250 bytes each, and as many signatures of reply
    /// keys of about 120 bytes.
    #[must_use]
    pub fn new(key: ServiceKey, remembered_max: usize) -> ServiceProofs {
        let parts = (0..PARTS).map(|_| Mutex::default()).collect();
        let reply_keys = Verifier::new(remembered_max);
        ServiceProofs { key, parts, part_max: remembered_max.div_ceil(PARTS), reply_keys }
    }

    /// The key that verifies the signatures.
    #[must_use]
    pub fn key(&self) -> &ServiceKey {
        &self.key
    }

    fn part(&self, statement: &Digest) -> MutexGuard<'_, Part> {
        let part = &self.parts[usize::from(statement.0[0]) % PARTS];
        part.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProofCheck for ServiceProofs {
    /// Holds the lock on its part of the cache during verification. A second client with a reply of the same
    /// block then waits for the result instead of repeating the pairing.
    fn verify(&self, statement: &Digest, signature: &ServiceSignature) -> bool {
        let mut part = self.part(statement);
        // BLS signatures are unique: a key has exactly one valid signature on a statement.
        if let Some(signed) = part.signed.get(statement) {
            return signed == signature;
        }
        if !self.key.verify(statement, signature) {
            return false;
        }
        part.signed.insert(*statement, *signature);
        part.order.push_back(*statement);
        if part.order.len() > self.part_max
            && let Some(oldest) = part.order.pop_front()
        {
            part.signed.remove(&oldest);
        }
        true
    }

    fn verify_claims(&self, claims: &[Claim]) -> bool {
        self.reply_keys.verify_all(claims)
    }
}

impl std::fmt::Debug for ServiceProofs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ServiceProofs(of {:?})", self.key)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The whole private key of a service. In a real service no single process has it.
    pub(crate) struct Signer(blst::min_pk::SecretKey);

    impl Signer {
        pub(crate) fn new(seed: u8) -> Signer {
            Signer(blst::min_pk::SecretKey::key_gen(&[seed; 32], &[]).unwrap())
        }

        pub(crate) fn key(&self) -> ServiceKey {
            ServiceKey(self.0.sk_to_pk().to_bytes())
        }

        pub(crate) fn sign(&self, statement: &Digest) -> ServiceSignature {
            let dst = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";
            ServiceSignature(self.0.sign(&statement.0, dst, &[]).to_bytes())
        }
    }

    /// Whether the next check of this statement needs no pairing.
    pub(crate) fn remembers(proofs: &ServiceProofs, statement: &Digest) -> bool {
        proofs.part(statement).signed.contains_key(statement)
    }

    #[test]
    fn the_memo_answers_as_the_key_does() {
        let signer = Signer::new(1);
        let proofs = ServiceProofs::new(signer.key(), 8);
        let (a, b) = (Digest::of("TEST", &[b"a"]), Digest::of("TEST", &[b"b"]));
        for _ in 0..2 {
            assert!(!proofs.verify(&a, &signer.sign(&b)));
            assert!(proofs.verify(&a, &signer.sign(&a)));
            assert!(!proofs.verify(&a, &Signer::new(2).sign(&a)));
        }
    }

    #[test]
    fn the_memo_forgets_the_oldest() {
        let signer = Signer::new(1);
        let proofs = ServiceProofs::new(signer.key(), 16);
        for n in 0..40u8 {
            let statement = Digest::of("TEST", &[&[n]]);
            assert!(proofs.verify(&statement, &signer.sign(&statement)));
            assert!(remembers(&proofs, &statement), "the last one stays");
        }
        assert!(proofs.parts.iter().all(|part| part.lock().unwrap().signed.len() <= 1));
    }

    #[test]
    fn one_wrong_signature_of_a_reply_key_spoils_a_proof() {
        let proofs = ServiceProofs::new(Signer::new(1).key(), 8);
        let (signer, statement) = (smr_crypto::IdentityKey::from_seed(&[1; 32]), Digest([1; 32]));
        let right = Claim { key: signer.public(), statement, signature: signer.sign(&statement) };
        assert!(proofs.verify_claims(&[right]));
        assert!(!proofs.verify_claims(&[right, Claim { statement: Digest([2; 32]), ..right }]));
    }
}
