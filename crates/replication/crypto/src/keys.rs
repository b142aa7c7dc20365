//! Ed25519 identity keys of replicas, clients and administrators.
//!
//! Source: RFC 8032. A check of one signature with the key alone uses `verify_strict` of ed25519-dalek.
//! Replicas check many at once; see [`crate::Verifier`].

use borsh::{BorshDeserialize, BorshSerialize};
use ed25519_dalek::Signer;

use crate::Digest;

/// A secret signing key. Wiped when dropped, never printed or encoded.
pub struct IdentityKey {
    key: ed25519_dalek::SigningKey,
    public: PublicKey,
    /// Set in a simulation only.
    pub(crate) secret: Option<[u8; 32]>,
}

impl IdentityKey {
    /// Derives the key from `seed`, which must come from a secure random source and be kept secret.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> IdentityKey {
        let key = ed25519_dalek::SigningKey::from_bytes(seed);
        let public = PublicKey(key.verifying_key().to_bytes());
        IdentityKey { key, public, secret: None }
    }

    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.public
    }

    /// Signs a statement by its digest. The tag of the digest identifies the kind of statement. About 14 us.
    #[must_use]
    pub fn sign(&self, statement: &Digest) -> Signature {
        match self.secret {
            Some(secret) => simulated(&secret, &self.public, statement),
            None => Signature(self.key.sign(&statement.0).to_bytes()),
        }
    }
}

impl std::fmt::Debug for IdentityKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "IdentityKey(of {:?})", self.public())
    }
}

/// An Ed25519 public key. The 32 bytes may be no valid point.
#[derive(Clone, Copy, PartialEq, Eq, Hash, BorshSerialize, BorshDeserialize)]
pub struct PublicKey(pub [u8; 32]);

impl PublicKey {
    /// Whether `signature` is a signature of this key over `statement`. False for invalid keys. About 34 us.
    #[must_use]
    pub fn verify(&self, statement: &Digest, signature: &Signature) -> bool {
        let Ok(key) = ed25519_dalek::VerifyingKey::from_bytes(&self.0) else { return false };
        key.verify_strict(&statement.0, &ed25519_dalek::Signature::from_bytes(&signature.0)).is_ok()
    }
}

crate::hex::hex_bytes!(PublicKey, 32);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct Signature(pub [u8; 64]);

crate::hex::hex_bytes!(Signature, 64);

pub(crate) fn simulated(secret: &[u8; 32], key: &PublicKey, statement: &Digest) -> Signature {
    let hash = Digest::plain(&[secret, &key.0, &statement.0]);
    let mut bytes = [0; 64];
    bytes.chunks_mut(32).for_each(|half| half.copy_from_slice(&hash.0));
    Signature(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statement(text: &str) -> Digest {
        Digest::of("TEST", &[text.as_bytes()])
    }

    #[test]
    fn a_signature_holds_for_its_key_and_statement_only() {
        let (key, other) = (IdentityKey::from_seed(&[1; 32]), IdentityKey::from_seed(&[2; 32]));
        let signature = key.sign(&statement("a"));
        assert!(key.public().verify(&statement("a"), &signature));
        assert!(!key.public().verify(&statement("b"), &signature));
        assert!(!other.public().verify(&statement("a"), &signature));
    }

    #[test]
    fn bytes_that_are_no_key_verify_nothing() {
        let signature = IdentityKey::from_seed(&[1; 32]).sign(&statement("a"));
        assert!(!PublicKey([0xff; 32]).verify(&statement("a"), &signature));
    }

    #[test]
    fn a_secret_key_does_not_show_itself() {
        let text = format!("{:?}", IdentityKey::from_seed(&[7; 32]));
        assert!(!text.contains("07070707"), "{text}");
    }
}
