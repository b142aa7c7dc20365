//! Encrypts secrets for a key (HPKE, RFC 9180), and for a passphrase (Argon2id, RFC 9106).

use argon2::{Algorithm, Argon2, Params, Version};
use hpke::aead::ChaCha20Poly1305;
use hpke::kdf::HkdfSha256;
use hpke::kem::X25519HkdfSha256;
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable, single_shot_open, single_shot_seal};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

type Private = <X25519HkdfSha256 as Kem>::PrivateKey;
type Public = <X25519HkdfSha256 as Kem>::PublicKey;
type Encapsulated = <X25519HkdfSha256 as Kem>::EncappedKey;

/// Ties encrypted texts to this use.
const INFO: &[u8] = b"SMRCLOUD-SEALED-V1";

const KEY_BYTES: usize = 32;

/// Length of the salt that makes equal passphrases different.
const SALT_BYTES: usize = 16;

/// Memory in KiB and passes of Argon2id, the second recommendation of RFC 9106, section 4. A try takes a
/// tenth of a second.
const MEMORY_KIB: u32 = 64 << 10;
const PASSES: u32 = 3;

/// Decrypts what was encrypted for its [`SealingKey`].
pub struct OpeningKey(Private);

/// Encrypts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SealingKey([u8; KEY_BYTES]);

impl OpeningKey {
    /// A new key from the random source of the system.
    #[must_use]
    pub fn random() -> OpeningKey {
        OpeningKey(X25519HkdfSha256::gen_keypair().0)
    }

    fn of_passphrase(passphrase: &str, salt: &[u8]) -> Result<OpeningKey, Unsealable> {
        let parameters = Params::new(MEMORY_KIB, PASSES, 1, None).expect("they are within the limits");
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        let argon = Argon2::new(Algorithm::Argon2id, Version::V0x13, parameters);
        let derived = argon.hash_password_into(passphrase.as_bytes(), salt, &mut *key);
        derived.map_err(|_| Unsealable)?;
        Ok(OpeningKey(X25519HkdfSha256::derive_keypair(&*key).0))
    }

    /// The key that encrypts for this one.
    #[must_use]
    pub fn sealing(&self) -> SealingKey {
        SealingKey(X25519HkdfSha256::sk_to_pk(&self.0).to_bytes().into())
    }

    /// # Errors
    /// It was encrypted for another key, or changed.
    pub fn open(&self, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, Unsealable> {
        let (key, sealed) = sealed.split_at_checked(KEY_BYTES).ok_or(Unsealable)?;
        let key = Encapsulated::from_bytes(key).map_err(|_| Unsealable)?;
        let opened = single_shot_open::<ChaCha20Poly1305, HkdfSha256, X25519HkdfSha256>(
            &OpModeR::Base,
            &self.0,
            &key,
            INFO,
            sealed,
            b"",
        );
        opened.map(Zeroizing::new).map_err(|_| Unsealable)
    }

    /// The key itself, encrypted with a passphrase.
    ///
    /// # Errors
    /// Too little memory, or no random numbers.
    pub fn lock(&self, passphrase: &str) -> Result<Vec<u8>, Unsealable> {
        let mut salt = [0; SALT_BYTES];
        getrandom::fill(&mut salt).map_err(|_| Unsealable)?;
        let secret = Zeroizing::new(self.0.to_bytes().to_vec());
        let locked = OpeningKey::of_passphrase(passphrase, &salt)?.sealing().seal(&secret)?;
        Ok([&salt[..], &locked].concat())
    }

    /// Reverses [`OpeningKey::lock`].
    ///
    /// # Errors
    /// The passphrase is wrong, or the bytes were changed.
    pub fn unlock(locked: &[u8], passphrase: &str) -> Result<OpeningKey, Unsealable> {
        let (salt, locked) = locked.split_at_checked(SALT_BYTES).ok_or(Unsealable)?;
        let secret = OpeningKey::of_passphrase(passphrase, salt)?.open(locked)?;
        Private::from_bytes(&secret).map(OpeningKey).map_err(|_| Unsealable)
    }
}

impl SealingKey {
    /// # Errors
    /// This is no key.
    pub fn seal(&self, secret: &[u8]) -> Result<Vec<u8>, Unsealable> {
        let key = Public::from_bytes(&self.0).map_err(|_| Unsealable)?;
        let sealed = single_shot_seal::<ChaCha20Poly1305, HkdfSha256, X25519HkdfSha256>(
            &OpModeS::Base,
            &key,
            INFO,
            secret,
            b"",
        );
        let (key, sealed) = sealed.map_err(|_| Unsealable)?;
        Ok([&key.to_bytes()[..], &sealed].concat())
    }
}

/// The libraries give no reason, because it could help an attacker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the key does not fit, or the encrypted text was changed")]
pub struct Unsealable;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_opens_with_its_key_only() {
        let (key, other) = (OpeningKey::random(), OpeningKey::random());
        let sealed = key.sealing().seal(b"secret").unwrap();
        assert_eq!(*key.open(&sealed).unwrap(), b"secret");
        assert_eq!(other.open(&sealed), Err(Unsealable));
        for place in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[place] ^= 1;
            assert_eq!(key.open(&changed), Err(Unsealable), "byte {place}");
        }
        assert_eq!(key.open(&sealed[..20]), Err(Unsealable));
    }

    #[test]
    fn a_key_is_unlocked_by_its_passphrase_only() {
        let key = OpeningKey::random();
        let locked = key.lock("right").unwrap();
        assert_ne!(locked, key.lock("right").unwrap(), "each has a salt of its own");
        assert_eq!(OpeningKey::unlock(&locked, "right").unwrap().sealing(), key.sealing());
        for wrong in ["wrong", "right ", ""] {
            assert!(OpeningKey::unlock(&locked, wrong).is_err(), "{wrong:?}");
        }
    }
}
