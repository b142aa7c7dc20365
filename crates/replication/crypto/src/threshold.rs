//! Threshold signatures with shares of one BLS12-381 key. Any `threshold` participants make the
//! signature that a client checks with the service key. Fewer learn nothing about the key and cannot
//! sign. Source: Boldyreva, PKC 2003.
//!
//! ```text
//!   KeyShare::sign -> SignatureShare --\
//!   KeyShare::sign -> SignatureShare ---> GroupKey::combine_verified
//!                                            -> ServiceSignature -> ServiceKey::verify
//! ```
//!
//! Signatures are unique: their bytes do not depend on the participants that signed. So any participant may
//! combine the shares, and a cached signature stays valid when the shares change.
//!
//! Libraries for clients call the suite `BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_`. The message is a
//! digest of 32 bytes, whose tag identifies the kind of statement. Keys and signatures are transferred as
//! bytes that may be invalid, and are checked where they are used.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use zeroize::Zeroizing;

use crate::curve::{self, Point, Scalar, SharePoint};
use crate::{Digest, IdentityKey};

/// The public key of a service. It stays the same when the shares change. The 48 bytes may be no valid key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize)]
pub struct ServiceKey(pub [u8; 48]);

crate::hex::hex_bytes!(ServiceKey, 48);

impl ServiceKey {
    /// Whether `signature` is the service's signature over `statement`. False for invalid bytes. 1.3 ms.
    /// Decoding the key takes a twentieth of that, so caching a decoded key does not pay.
    #[must_use]
    pub fn verify(&self, statement: &Digest, signature: &ServiceSignature) -> bool {
        curve::verify(&self.0, &statement.0, &signature.0)
    }
}

/// The combined signature, which a client checks. The 96 bytes may be no valid signature.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct ServiceSignature(pub [u8; 96]);

crate::hex::hex_bytes!(ServiceSignature, 96);

/// A participant's part of a signature. The 96 bytes may be no valid share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct SignatureShare(pub [u8; 96]);

crate::hex::hex_bytes!(SignatureShare, 96);

/// The key with which a participant's signature shares are checked. The 48 bytes may be no valid key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct SharePublicKey(pub [u8; 48]);

crate::hex::hex_bytes!(SharePublicKey, 48);

/// A participant's secret share of the service key. Wiped when dropped, and never printed.
pub struct KeyShare {
    index: u16,
    secret: Scalar,
}

/// Length of [`KeyShare::to_secret_bytes`].
pub const KEY_SHARE_BYTES: usize = 34;

impl KeyShare {
    /// `None` if the secret is zero, which cannot sign.
    pub(crate) fn new(index: u16, secret: Scalar) -> Option<KeyShare> {
        (*secret.to_bytes() != [0; 32]).then_some(KeyShare { index, secret })
    }

    /// The participant's index, from 0.
    #[must_use]
    pub fn index(&self) -> u16 {
        self.index
    }

    pub(crate) fn secret(&self) -> Scalar {
        Scalar::from_bytes(&self.secret.to_bytes()).expect("it was just encoded")
    }

    #[must_use]
    pub fn public(&self) -> SharePublicKey {
        SharePublicKey(Point::generator().times(&self.secret).encode())
    }

    /// Signs a statement by its digest. 0.4 ms.
    ///
    /// # Panics
    /// Never: a share is not zero.
    #[must_use]
    pub fn sign(&self, statement: &Digest) -> SignatureShare {
        SignatureShare(
            self.secret.sign(&statement.0).expect("a share is made from a secret that is not zero"),
        )
    }

    /// An Ed25519 key that only a holder of this share can derive, and that reveals nothing about the share.
    /// Each `context` gives another key.
    #[must_use]
    pub fn derive_key(&self, context: &[u8]) -> IdentityKey {
        let secret = self.to_secret_bytes();
        let seed = Zeroizing::new(Digest::of("SMRCLOUD-DERIVED-KEY-V1", &[&*secret, context]).0);
        IdentityKey::from_seed(&seed)
    }

    /// For sealed storage: the index as two bytes little endian, then the secret as 32 bytes big endian.
    #[must_use]
    pub fn to_secret_bytes(&self) -> Zeroizing<[u8; KEY_SHARE_BYTES]> {
        let mut bytes = Zeroizing::new([0; KEY_SHARE_BYTES]);
        bytes[..2].copy_from_slice(&self.index.to_le_bytes());
        bytes[2..].copy_from_slice(&*self.secret.to_bytes());
        bytes
    }

    /// Reads the bytes of [`KeyShare::to_secret_bytes`]. `None` for any others.
    #[must_use]
    pub fn from_secret_bytes(bytes: &[u8]) -> Option<KeyShare> {
        let bytes: &[u8; KEY_SHARE_BYTES] = bytes.try_into().ok()?;
        let (index, secret) = bytes.split_first_chunk()?;
        KeyShare::new(u16::from_le_bytes(*index), Scalar::from_bytes(secret.first_chunk()?)?)
    }
}

impl std::fmt::Debug for KeyShare {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KeyShare(of participant {})", self.index)
    }
}

/// The public keys that belong to one set of shares.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct GroupKey {
    /// Number of participants that must sign, at least 1.
    pub threshold: u16,
    pub service_key: ServiceKey,
    /// By participant.
    pub share_keys: Vec<SharePublicKey>,
}

impl GroupKey {
    /// Whether `share` is the share of participant `index` for `statement`. False for unknown participants
    /// and invalid bytes. 1.3 ms.
    #[must_use]
    pub fn verify_share(&self, index: u16, statement: &Digest, share: &SignatureShare) -> bool {
        let key = self.share_keys.get(usize::from(index));
        key.is_some_and(|key| curve::verify(&key.0, &statement.0, &share.0))
    }

    /// Combines the first `threshold` of `shares` without verifying the result. A bad share leads to
    /// a bad signature. A good signature does not prove that each share is good. 0.6 ms for a
    /// threshold of 2, 1.4 ms for one of 6.
    ///
    /// # Errors
    /// There are too few shares, two come from one participant, or one is invalid.
    pub fn combine(&self, shares: &[(u16, SignatureShare)]) -> Result<ServiceSignature, CombineError> {
        let threshold = usize::from(self.threshold.max(1));
        let Some(shares) = shares.get(..threshold) else {
            return Err(CombineError::TooFew { shares: shares.len(), threshold });
        };
        let mut points: Vec<(u16, SharePoint)> = Vec::with_capacity(threshold);
        for (index, share) in shares {
            if usize::from(*index) >= self.share_keys.len() {
                return Err(CombineError::NoParticipant(*index));
            }
            if points.iter().any(|(earlier, _)| earlier == index) {
                return Err(CombineError::Repeated(*index));
            }
            points.push((*index, SharePoint::decode(&share.0).ok_or(CombineError::Malformed(*index))?));
        }
        let signature = curve::interpolate(&points).expect("there are shares, and of different participants");
        Ok(ServiceSignature(signature))
    }

    /// Combines shares into a verified signature. In the usual case this costs one combination and one
    /// verification. Only if that fails, each share is checked, and the good ones are combined if they are
    /// enough. The first share of each participant counts, and shares of unknown ones are ignored.
    ///
    /// # Errors
    /// Fewer than `threshold` shares are good.
    pub fn combine_verified(
        &self,
        statement: &Digest,
        shares: &[(u16, SignatureShare)],
    ) -> Result<Combined, BadShares> {
        let mut first: BTreeMap<u16, SignatureShare> = BTreeMap::new();
        for (index, share) in shares.iter().filter(|(index, _)| usize::from(*index) < self.share_keys.len()) {
            first.entry(*index).or_insert(*share);
        }
        let mut shares: Vec<(u16, SignatureShare)> = first.into_iter().collect();
        let threshold = usize::from(self.threshold.max(1));
        if shares.len() >= threshold
            && let Some(signature) = self.combine_good(statement, &shares)
        {
            return Ok(Combined { signature, culprits: Vec::new() });
        }
        let mut culprits = Vec::new();
        shares.retain(|(index, share)| {
            let good = self.verify_share(*index, statement, share);
            if !good {
                culprits.push(*index);
            }
            good
        });
        match self.combine_good(statement, &shares) {
            Some(signature) => Ok(Combined { signature, culprits }),
            None => Err(BadShares { good: shares.len(), threshold, culprits }),
        }
    }

    fn combine_good(&self, statement: &Digest, shares: &[(u16, SignatureShare)]) -> Option<ServiceSignature> {
        let signature = self.combine(shares).ok()?;
        self.service_key.verify(statement, &signature).then_some(signature)
    }
}

/// A verified signature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Combined {
    pub signature: ServiceSignature,
    /// Participants with bad shares, ascending. Empty if the first combination was good, even if
    /// some of the unused shares are bad.
    pub culprits: Vec<u16>,
}

/// The reason why shares cannot be combined.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CombineError {
    #[error("{shares} shares, but {threshold} are needed")]
    TooFew { shares: usize, threshold: usize },
    #[error("there is no participant {0}")]
    NoParticipant(u16),
    #[error("two shares of participant {0}")]
    Repeated(u16),
    #[error("participant {0} sent an invalid signature share")]
    Malformed(u16),
}

/// Fewer good shares than the threshold.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{good} good shares, but {threshold} are needed; bad ones came from {culprits:?}")]
pub struct BadShares {
    pub good: usize,
    pub threshold: usize,
    /// Participants with bad shares, ascending.
    pub culprits: Vec<u16>,
}

#[cfg(test)]
mod tests;
