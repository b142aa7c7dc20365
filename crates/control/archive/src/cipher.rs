//! The stored form of objects.
//!
//! ```text
//!   an object:  salt | ChaCha20-Poly1305(length, LZ4(contents)), under HKDF(key, salt, name of the object)
//!   the key:    MAGIC | salt | the key as such an object, under Argon2id(passphrase, salt)
//! ```
//!
//! Each derived key encrypts one object, so the nonce is constant. The name is part of the derivation, so an
//! object does not open under another name.

use argon2::{Algorithm, Argon2, Params, Version};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce};
use ring::hkdf::{HKDF_SHA256, Salt};
use zeroize::Zeroizing;

/// Names the form of the whole archive.
pub(crate) const MAGIC: &[u8] = b"SMRCLOUD-ARCHIVE-V1\n";

/// Most bytes of the contents of an object.
pub(crate) const CONTENTS_BYTES_MAX: usize = 256 << 20;

/// LZ4 makes random bytes a little longer.
pub(crate) const OBJECT_BYTES_MAX: usize = CONTENTS_BYTES_MAX + CONTENTS_BYTES_MAX / 100;

const KEY_BYTES: usize = 32;
pub(crate) const SALT_BYTES: usize = 32;

/// As for the keys in a backup.
const ARGON_MEMORY_KIB: u32 = 64 << 10;
const ARGON_PASSES: u32 = 3;

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the kernel has random numbers");
    bytes
}

#[derive(Clone)]
pub(crate) struct Key(Zeroizing<[u8; KEY_BYTES]>);

impl Key {
    pub(crate) fn random() -> Key {
        Key(Zeroizing::new(random()))
    }

    pub(crate) fn of_passphrase(passphrase: &str, salt: &[u8]) -> Key {
        let cost = Params::new(ARGON_MEMORY_KIB, ARGON_PASSES, 1, None).expect("within the limits");
        let mut key = Key(Zeroizing::default());
        Argon2::new(Algorithm::Argon2id, Version::V0x13, cost)
            .hash_password_into(passphrase.as_bytes(), salt, &mut *key.0)
            .expect("the lengths are within the limits");
        key
    }

    pub(crate) fn lock(&self, passphrase: &str) -> Vec<u8> {
        let salt: [u8; SALT_BYTES] = random();
        [MAGIC, &salt, &Key::of_passphrase(passphrase, &salt).seal("", &*self.0)].concat()
    }

    pub(crate) fn unlock(locked: &[u8], passphrase: &str) -> Option<Key> {
        let (salt, sealed) = locked.strip_prefix(MAGIC)?.split_at_checked(SALT_BYTES)?;
        let key = Key::of_passphrase(passphrase, salt).open("", &mut Zeroizing::new(sealed.to_vec()))?;
        Some(Key(Zeroizing::new(Zeroizing::new(key).as_slice().try_into().ok()?)))
    }

    pub(crate) fn seal(&self, name: &str, contents: &[u8]) -> Vec<u8> {
        let (salt, mut body) = (random::<SALT_BYTES>(), lz4_flex::block::compress_prepend_size(contents));
        let (key, nonce) = self.derive(&salt, name);
        let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut body).expect("it is short enough");
        [&salt, &body[..], tag.as_ref()].concat()
    }

    pub(crate) fn open(&self, name: &str, object: &mut [u8]) -> Option<Vec<u8>> {
        let (salt, body) = object.split_at_mut_checked(SALT_BYTES)?;
        let (key, nonce) = self.derive(salt, name);
        let body = key.open_in_place(nonce, Aad::empty(), body).ok()?;
        let (length, compressed) =
            lz4_flex::block::uncompressed_size(body).ok().filter(|it| it.0 <= CONTENTS_BYTES_MAX)?;
        lz4_flex::block::decompress(compressed, length).ok()
    }

    pub(crate) fn derive(&self, salt: &[u8], name: &str) -> (LessSafeKey, Nonce) {
        let (secret, info) = (Salt::new(HKDF_SHA256, salt).extract(&*self.0), [MAGIC, name.as_bytes()]);
        let key = secret.expand(&info, &CHACHA20_POLY1305).expect("a key is short enough");
        (LessSafeKey::new(key.into()), Nonce::assume_unique_for_key([0; NONCE_LEN]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_opens_only_unchanged_with_its_key_and_name() {
        let key = Key::random();
        let sealed = key.seal("a", b"diagnosis");
        assert_eq!(key.open("a", &mut sealed.clone()).unwrap(), b"diagnosis");
        assert!(!sealed.windows(9).any(|window| window == b"diagnosis"));
        assert_eq!(key.open("b", &mut sealed.clone()), None);
        assert_eq!(Key::random().open("a", &mut sealed.clone()), None);
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(
                (key.open("a", &mut changed), key.open("a", &mut sealed[..at].to_vec())),
                (None, None)
            );
        }
    }
}
