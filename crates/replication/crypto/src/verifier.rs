//! Verifies identity signatures, many at once.
//!
//! Replicas must agree on the validity of each signature, whether they check it alone or among others. So
//! there is one rule for both: ZIP 215 (<https://zips.z.cash/zip-0215>), without keys of small order, for
//! which one signature holds for many messages. It accepts all that the strict [`PublicKey::verify`] does.

mod batch;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use ed25519_zebra::VerificationKey;

use self::batch::Batch;
use crate::keys::simulated;
use crate::{Digest, IdentityKey, PublicKey, Signature};

/// A signature to verify.
#[derive(Clone, Copy, Debug)]
pub struct Claim {
    pub key: PublicKey,
    pub statement: Digest,
    pub signature: Signature,
}

/// Verifies identity signatures and caches recent valid ones. So a request that arrives alone and again
/// inside a proposal costs one verification. Shared by all threads.
#[derive(Debug)]
pub struct Verifier {
    known: Mutex<Known>,
    capacity: usize,
    /// Decoded keys, because decoding takes a fifth of a verification. `None` for keys that sign nothing.
    keys: Mutex<BTreeMap<PublicKey, Option<Decoded>>>,
    /// Set in a simulation only.
    secret: Option<[u8; 32]>,
}

/// A key in the forms for one signature and for many.
#[derive(Clone, Copy, Debug)]
struct Decoded {
    alone: VerificationKey,
    point: EdwardsPoint,
}

/// Most decoded keys, 600 bytes each.
const KEYS_MAX: usize = 4096;

#[derive(Debug, Default)]
struct Known {
    good: BTreeSet<Digest>,
    order: VecDeque<Digest>,
}

impl Verifier {
    /// A verifier that caches up to `capacity` valid signatures, about 120 bytes each.
    #[must_use]
    pub fn new(capacity: usize) -> Verifier {
        Verifier { known: Mutex::default(), capacity, keys: Mutex::default(), secret: None }
    }

    /// A verifier for simulations, where curve arithmetic would take most of the time. A signature is a
    /// hash under `secret`, bound to key and statement as usual. Only keys that are
    /// [`crate::IdentityKey::known_to`] this verifier can make one.
    #[must_use]
    pub fn simulated(secret: [u8; 32]) -> Verifier {
        Verifier { secret: Some(secret), ..Verifier::new(0) }
    }

    /// Whether `signature` is a signature of `key` over `statement`. False for invalid keys.
    #[must_use]
    pub fn verify(&self, key: &PublicKey, statement: &Digest, signature: &Signature) -> bool {
        self.verify_all(&[Claim { key: *key, statement: *statement, signature: *signature }])
    }

    /// Whether all of these signatures are valid. For 64 of them, each takes about a third of the time that
    /// it takes alone.
    #[must_use]
    pub fn verify_all(&self, claims: &[Claim]) -> bool {
        if let Some(secret) = self.secret {
            let is_good = |claim: &Claim| claim.signature == simulated(&secret, &claim.key, &claim.statement);
            return claims.iter().all(is_good);
        }
        let memos = claims.iter().map(memo);
        let new: Vec<(&Claim, Digest)> = {
            let known = self.lock();
            claims.iter().zip(memos).filter(|(_, memo)| !known.good.contains(memo)).collect()
        };
        let is_good = self.are_valid(&new);
        if is_good {
            new.into_iter().for_each(|(_, memo)| self.remember(memo));
        }
        is_good
    }

    fn remember(&self, memo: Digest) {
        let mut known = self.lock();
        if known.good.insert(memo) {
            known.order.push_back(memo);
            if known.order.len() > self.capacity
                && let Some(oldest) = known.order.pop_front()
            {
                known.good.remove(&oldest);
            }
        }
    }

    /// By ZIP 215, and without keys of small order.
    fn are_valid(&self, claims: &[(&Claim, Digest)]) -> bool {
        // An empty batch would cost most of a verification, and most messages bring no new signature.
        if claims.is_empty() {
            return true;
        }
        if let [(Claim { key, statement, signature }, _)] = claims {
            let is_valid = |key: Decoded| key.alone.verify(&signature.0.into(), &statement.0).is_ok();
            return self.decoded(key).is_some_and(is_valid);
        }
        let mut seed = blake3::Hasher::new_keyed(b"SMRCLOUD-SIGNATURE-BATCH-SEED-V1");
        for (_, memo) in claims {
            seed.update(&memo.0);
        }
        let mut batch = Batch::new(*seed.finalize().as_bytes());
        let added = claims.iter().try_for_each(|(Claim { key, statement, signature }, _)| {
            batch.add((*key, self.decoded(key)?.point), statement, signature)
        });
        added.is_some() && batch.is_valid()
    }

    /// The key, unless it is invalid or of small order.
    fn decoded(&self, key: &PublicKey) -> Option<Decoded> {
        let lock = || self.keys.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if let Some(known) = lock().get(key) {
            return *known;
        }
        let point = CompressedEdwardsY(key.0).decompress().filter(|point| !point.is_small_order());
        let decoded = point.and_then(|point| Some(Decoded { alone: key.0.try_into().ok()?, point }));
        let mut keys = lock();
        // Keys of strangers can push out others, which are then decoded again.
        if keys.len() >= KEYS_MAX {
            keys.clear();
        }
        keys.insert(*key, decoded);
        decoded
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl IdentityKey {
    /// The same key for a simulation, where it signs for `verifier`; see [`Verifier::simulated`].
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "callers hold the verifier in an `Arc`")]
    pub fn known_to(mut self, verifier: Arc<Verifier>) -> IdentityKey {
        self.secret = verifier.secret;
        self
    }
}

fn memo(claim: &Claim) -> Digest {
    let mut bytes = [0; 128];
    bytes[..64].copy_from_slice([claim.key.0, claim.statement.0].as_flattened());
    bytes[64..].copy_from_slice(&claim.signature.0);
    Digest(*blake3::hash(&bytes).as_bytes())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::IdentityKey;

    fn statement(text: &str) -> Digest {
        Digest::of("TEST", &[text.as_bytes()])
    }

    #[test]
    fn the_memo_answers_as_verification_does_and_forgets_the_oldest() {
        let key = IdentityKey::from_seed(&[1; 32]);
        let verifier = Verifier::new(2);
        let good = key.sign(&statement("a"));
        for _ in 0..3 {
            assert!(verifier.verify(&key.public(), &statement("a"), &good));
            assert!(!verifier.verify(&key.public(), &statement("b"), &good));
        }
        for text in ["b", "c", "d"] {
            assert!(verifier.verify(&key.public(), &statement(text), &key.sign(&statement(text))));
        }
        assert_eq!(verifier.lock().good.len(), 2);
    }

    #[test]
    fn in_a_simulation_too_a_signature_holds_for_its_key_and_statement_only() {
        let verifier = Arc::new(Verifier::simulated([7; 32]));
        let key = |seed| IdentityKey::from_seed(&[seed; 32]).known_to(verifier.clone());
        let (key, other, outsider) = (key(1), key(2), IdentityKey::from_seed(&[1; 32]));
        let signature = key.sign(&statement("a"));
        assert!(verifier.verify(&key.public(), &statement("a"), &signature));
        assert!(!verifier.verify(&key.public(), &statement("b"), &signature));
        assert!(!verifier.verify(&other.public(), &statement("a"), &signature));
        assert!(!verifier.verify(&outsider.public(), &statement("a"), &outsider.sign(&statement("a"))));
    }

    fn claims(count: u8) -> Vec<Claim> {
        let claim = |seed: u8| {
            let (key, statement) = (IdentityKey::from_seed(&[seed; 32]), statement(&seed.to_string()));
            Claim { key: key.public(), statement, signature: key.sign(&statement) }
        };
        (1..=count).map(claim).collect()
    }

    #[test]
    fn one_wrong_signature_among_many_is_noticed() {
        let (verifier, mut claims) = (Verifier::new(100), claims(20));
        claims[7].signature.0[3] ^= 1;
        assert!(!verifier.verify_all(&claims));
        claims[7].signature.0[3] ^= 1;
        assert!(verifier.verify_all(&claims) && verifier.verify_all(&[]));
    }

    #[test]
    fn a_batch_refuses_each_changed_bit_as_the_library_does_alone() {
        let (verifier, good) = (Verifier::new(0), claims(2));
        for bit in 0..1024 {
            let mut claim = good[0];
            let Claim { key, statement, signature } = &mut claim;
            let mut bytes = key.0.iter_mut().chain(&mut statement.0).chain(&mut signature.0);
            *bytes.nth(bit / 8).unwrap() ^= 1 << (bit % 8);
            assert!(!verifier.verify_all(&[claim]), "{bit}");
            assert!(!verifier.verify_all(&[good[0], claim, good[1]]), "{bit}");
        }
        assert!(verifier.verify_all(&[good[0], good[0], good[1]]));
    }

    #[test]
    fn errors_that_cancel_out_and_unreduced_scalars_are_refused() {
        let (verifier, good) = (Verifier::new(0), claims(2));
        let mut swapped = good.clone();
        for (claim, other) in swapped.iter_mut().zip(good.iter().rev()) {
            claim.signature.0[32..].copy_from_slice(&other.signature.0[32..]);
        }
        assert!(!verifier.verify_all(&swapped));
        // Adds the order of the group, which is -1 with a carry of 1.
        let (mut unreduced, mut carry) = (good, 1);
        let minus_one = (-curve25519_dalek::Scalar::ONE).to_bytes();
        for (byte, added) in unreduced[0].signature.0[32..].iter_mut().zip(minus_one) {
            [*byte, carry] = (u16::from(*byte) + u16::from(added) + u16::from(carry)).to_le_bytes();
        }
        assert!(!verifier.verify_all(&unreduced) && !verifier.verify_all(&unreduced[..1]));
    }

    /// All signatures of small order: an encoding of each such point as the key and as the first half of the
    /// signature, and zero as the other half. Source: ZIP 215, test vectors.
    #[test]
    fn a_key_of_small_order_signs_nothing_alone_or_among_others() {
        let verifier = Verifier::new(0);
        let mut neutral = [0; 32];
        neutral[0] = 1;
        for key in [[0; 32], neutral] {
            for half in [[0; 32], neutral] {
                let mut signature = [0; 64];
                signature[..32].copy_from_slice(&half);
                let claim =
                    Claim { key: PublicKey(key), statement: statement("a"), signature: Signature(signature) };
                assert!(!verifier.verify_all(&[claim]));
                assert!(!verifier.verify_all(&[&claims(3)[..], &[claim]].concat()));
            }
        }
    }

    /// A point of small order added to the first half of a signature: the strict rule refuses it.
    #[test]
    fn both_ways_agree_on_a_signature_that_the_strict_rule_refuses() {
        use curve25519_dalek::{constants, scalar::Scalar};
        use sha2::{Digest as _, Sha512};
        let secret = Scalar::from(12_345u64);
        let key = EdwardsPoint::mul_base(&secret).compress().0;
        let torsion = constants::EIGHT_TORSION[1];
        let (nonce, message) = (Scalar::from(678u64), statement("a"));
        let first = (EdwardsPoint::mul_base(&nonce) + torsion).compress().0;
        let hash = Sha512::new().chain_update(first).chain_update(key).chain_update(message.0);
        let second = nonce + Scalar::from_bytes_mod_order_wide(&hash.finalize().into()) * secret;
        let mut signature = [0; 64];
        signature[..32].copy_from_slice(&first);
        signature[32..].copy_from_slice(&second.to_bytes());
        let claim = Claim { key: PublicKey(key), statement: message, signature: Signature(signature) };
        assert!(!claim.key.verify(&claim.statement, &claim.signature), "by the strict rule");
        let verifier = Verifier::new(0);
        assert!(verifier.verify_all(&[claim]));
        assert!(verifier.verify_all(&[&claims(5)[..], &[claim]].concat()));
    }
}
