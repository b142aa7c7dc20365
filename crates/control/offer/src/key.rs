//! `offer.key`: the one secret that the servers of an offer share, and the way to their ledger.

mod stream;

use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, IdentityKey};
use smr_gateway::webhooks::Secret;
use smr_offer_state::{Name, Reason, Refusal, Sealed};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::Webhook;
use smr_transport::tls::{ChannelKey, system_seed};
use smr_wire::Descriptor;

pub(crate) const FILE: &str = smr_records::service::OFFER_KEY_FILE;

const FILE_BYTES_MAX: usize = 64 << 10;

/// The default of zlib.
const COMPRESSION: u8 = 6;

#[derive(Serialize, Deserialize)]
pub(crate) struct KeyFile {
    pub(crate) secret: Key,
    /// `None` until the first server has created the ledger.
    pub(crate) ledger: Option<Descriptor>,
    /// When a server has learnt that descriptor. Unlike the time of the file, a copy keeps it.
    #[serde(default)]
    pub(crate) since_ms: u64,
    /// Keeps a plain start from founding an empty offer in place of an interrupted restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_being_restored: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Key(Digest);

impl KeyFile {
    pub(crate) fn new(secret: Key, ledger: Option<Descriptor>) -> KeyFile {
        KeyFile { secret, ledger, since_ms: smr_node::clock().0, is_being_restored: false }
    }

    pub(crate) fn read(path: &Path) -> Result<Option<KeyFile>, FileError> {
        let Some(bytes) = files::read_secret(path, FILE_BYTES_MAX)? else { return Ok(None) };
        // The error of the parser may quote the secret.
        let other = |_| FileError::io(path, std::io::Error::other(format!("this is no copy of {FILE}")));
        serde_json::from_slice(&bytes).map(Some).map_err(other)
    }

    pub(crate) fn write(&self, dir: &Path) -> Result<(), FileError> {
        files::write_atomically(
            &dir.join(FILE),
            &serde_json::to_vec(self).expect("plain data"),
            Secrecy::Secret,
        )
    }
}

impl Key {
    pub(crate) fn fresh() -> Key {
        Key(random())
    }

    /// The only client that the ledger lets in.
    pub(crate) fn client(&self) -> IdentityKey {
        IdentityKey::from_seed(&self.derived("client"))
    }

    /// The client that makes the trial calls of a customer, at those of its services that list it.
    pub(crate) fn trial_client(&self, customer: &Name) -> IdentityKey {
        IdentityKey::from_seed(&self.derived(&format!("trial/{customer}")))
    }

    /// As [`Key::trial_client`], but only for tokens with the role `own`.
    pub(crate) fn owner_client(&self, customer: &Name) -> IdentityKey {
        IdentityKey::from_seed(&self.derived(&format!("owner/{customer}")))
    }

    /// The client that delivers the webhooks of the service with this id.
    pub(crate) fn webhook_client(&self, service: u64) -> IdentityKey {
        IdentityKey::from_seed(&self.derived(&format!("webhooks/{service}")))
    }

    /// Like the `label` of its service, it outlasts a restore. A former receiver cannot sign for the next.
    pub(crate) fn webhook_secret(&self, label: &str, Webhook { name, url, .. }: &Webhook) -> Secret {
        Secret::new(self.derived(&format!("webhook/{}", serde_json::json!([label, name, url]))))
    }

    /// By which servers recognise each other.
    pub(crate) fn channel(&self) -> ChannelKey {
        ChannelKey::from_seed(&self.derived("channel"))
    }

    pub(crate) fn seal(&self, value: &impl Serialize) -> Sealed {
        let mut bytes = compress_to_vec(&serde_json::to_vec(value).expect("plain data"), COMPRESSION);
        let nonce: [u8; NONCE_LEN] = *random().0.first_chunk().expect("a digest is longer");
        self.cipher("seal")
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes)
            .expect("a value is small");
        bytes.extend(nonce);
        Sealed(BASE64_STANDARD.encode(bytes))
    }

    pub(crate) fn open<T: DeserializeOwned>(&self, sealed: &Sealed) -> Result<T, Refusal> {
        let opened = || {
            let mut bytes = BASE64_STANDARD.decode(&sealed.0).ok()?;
            let (bytes, nonce) = bytes.split_last_chunk_mut()?;
            let plain =
                self.cipher("seal").open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), bytes);
            serde_json::from_slice(&decompress_to_vec(plain.ok()?).ok()?).ok()
        };
        opened().ok_or_else(|| Reason::Unavailable.because("this server cannot read a value of the ledger"))
    }

    fn cipher(&self, purpose: &str) -> LessSafeKey {
        LessSafeKey::new(
            UnboundKey::new(&CHACHA20_POLY1305, &self.derived(purpose)).expect("it has 32 bytes"),
        )
    }

    fn derived(&self, purpose: &str) -> [u8; 32] {
        let (secret, mut key) = (Salt::new(HKDF_SHA256, b"SMRCLOUD-OFFER-V1").extract(&self.0.0), [0; 32]);
        secret
            .expand(&[purpose.as_bytes()], HKDF_SHA256)
            .and_then(|it| it.fill(&mut key))
            .expect("it is short");
        key
    }
}

pub(crate) fn random() -> Digest {
    Digest(system_seed().expect("Linux has random numbers"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_key_opens_a_sealed_value() {
        let key = Key::fresh();
        let sealed = key.seal(&"a password");
        assert_eq!(key.open::<String>(&sealed).unwrap(), "a password");
        assert!(Key::fresh().open::<String>(&sealed).is_err());
        assert_ne!(key.seal(&"a password"), sealed);
    }
}
