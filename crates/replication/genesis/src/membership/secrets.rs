//! The private keys of a replica.

use std::sync::Arc;

use smr_crypto::IdentityKey;
use smr_crypto::dkg::{DealingSeed, DecryptionKey, EncryptionKey};

/// They are made on the machine of the replica, never encoded and never sent.
#[derive(Clone, Debug)]
pub struct Secrets {
    /// Signs messages and votes.
    pub identity: Arc<IdentityKey>,
    /// Decrypts a share of the service key.
    pub decryption: Arc<DecryptionKey>,
    /// Decrypts the share of a later resharing; see `smr_replica::erasure`.
    pub next_decryption: Option<Arc<DecryptionKey>>,
    /// Seed of its dealing in key generation, if no trusted core deals. So a restarted replica repeats its
    /// dealing instead of making another one.
    pub dealing_seed: DealingSeed,
}

impl Secrets {
    /// The key that decrypts what was encrypted to `key`.
    pub fn decrypting(&self, key: EncryptionKey) -> Option<&DecryptionKey> {
        let mut own = std::iter::once(&self.decryption).chain(&self.next_decryption);
        own.find(|own| own.public() == key).map(AsRef::as_ref)
    }

    pub fn next_key(&self) -> Option<EncryptionKey> {
        self.next_decryption.as_ref().map(|next| next.public())
    }
}

/// A change of the stored [`Secrets`]. Repeating it has no further effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyChange {
    /// Make a random next decryption key, unless there is one.
    MakeNext,
    /// If this is the next decryption key, it replaces the current one, and a random dealing seed replaces
    /// that of key generation.
    EraseBefore(EncryptionKey),
}
