//! Checks many Ed25519 signatures with one equation, by ZIP 215 (<https://zips.z.cash/zip-0215>).
//!
//! A signature (R, s) of the key A is valid if 8 (R + k A - s B) is the neutral point, where k is the hash of
//! R, A and the statement. The sum of these points, each with an unpredictable factor of 128 bits, shares
//! its doublings. `ed25519_zebra::batch` does the same, but decodes each key again in each batch.

use std::collections::BTreeMap;

use chacha20::ChaCha20Rng;
use chacha20::rand_core::{Rng, SeedableRng};
use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity, VartimeMultiscalarMul};
use ring::digest::{Context, SHA512};

use crate::{Digest, PublicKey, Signature};

pub(super) struct Batch {
    factors: ChaCha20Rng,
    base: Scalar,
    /// Signatures of one key share its term.
    keys: BTreeMap<PublicKey, (Scalar, EdwardsPoint)>,
    nonces: Vec<(Scalar, EdwardsPoint)>,
}

impl Batch {
    /// `seed` must be a hash of all keys, statements and signatures, so that no author can aim at a factor.
    pub(super) fn new(seed: [u8; 32]) -> Batch {
        let factors = ChaCha20Rng::from_seed(seed);
        Batch { factors, base: Scalar::ZERO, keys: BTreeMap::new(), nonces: Vec::new() }
    }

    /// `point` is the decoded `key`. Returns `None` if the signature is malformed.
    pub(super) fn add(
        &mut self,
        (key, point): (PublicKey, EdwardsPoint),
        statement: &Digest,
        signature: &Signature,
    ) -> Option<()> {
        let (r, s) = (*signature.0.first_chunk()?, *signature.0.last_chunk()?);
        let (nonce, s) =
            (CompressedEdwardsY(r).decompress()?, Scalar::from_canonical_bytes(s).into_option()?);
        let mut hash = Context::new(&SHA512);
        hash.update([r, key.0, statement.0].as_flattened());
        let k = Scalar::from_bytes_mod_order_wide(hash.finish().as_ref().try_into().ok()?);
        let mut factor = [0; 16];
        self.factors.fill_bytes(&mut factor);
        let factor = Scalar::from(u128::from_le_bytes(factor));
        self.base -= factor * s;
        self.keys.entry(key).or_insert((Scalar::ZERO, point)).0 += factor * k;
        self.nonces.push((factor, nonce));
        Some(())
    }

    pub(super) fn is_valid(&self) -> bool {
        let base = (self.base, ED25519_BASEPOINT_POINT);
        let terms = || self.keys.values().chain(&self.nonces).chain([&base]);
        let sum = EdwardsPoint::vartime_multiscalar_mul(terms().map(|it| &it.0), terms().map(|it| &it.1));
        sum.mul_by_cofactor().is_identity()
    }
}
