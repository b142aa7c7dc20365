//! The private keys of a replica. They come from the random source of its machine, stay in its directory, and
//! are never sent or logged.
//!
//! ```text
//!   identity.seed         signs messages
//!   channel.seed          proves the replica's identity on TLS connections
//!   decryption.seed       decrypts its share of the service key
//!   decryption-next.seed  during a change of members: decrypts its next share, then replaces the one above
//!   dealing.seed          derives its dealing in key generation
//! ```
//!
//! The key of the trusted core is not among them: the core makes a new one for each run and never stores it.

use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smr_crypto::boot::Evidence;
use smr_crypto::dkg::{DealingSeed, DecryptionKey, EncryptionKey};
use smr_crypto::{IdentityKey, PublicKey};
use smr_os::files::{self, FileError, Secrecy};
use smr_replica::{KeyChange, Member, Secrets};
use smr_transport::tls::ChannelKey;
use zeroize::Zeroizing;

use crate::dir::sealing::{SealingKey, Unsealable};

/// The files of the seeds that every replica has, in their order in a backup.
const SEED_FILES: [&str; 4] = ["identity.seed", "channel.seed", "decryption.seed", "dealing.seed"];

/// Comes last in a backup, if the replica has it.
const NEXT_FILE: &str = "decryption-next.seed";

/// The private keys of a replica. Their files have mode 0600, in a directory of mode 0700.
pub struct Identity {
    secrets: Secrets,
    channel: ChannelKey,
}

impl Identity {
    /// Reads the keys in `dir`, and creates those that are missing.
    ///
    /// # Errors
    /// A file or directory is readable by others, a file is not a seed, or an IO error occurred.
    pub fn create_or_open(dir: &Path) -> Result<Identity, IdentityError> {
        files::private_dir(dir)?;
        let [identity, channel, decryption, dealing] = SEED_FILES;
        let secrets = Secrets {
            identity: Arc::new(IdentityKey::from_seed(&*seed(dir, identity)?)),
            decryption: Arc::new(DecryptionKey::from_seed(&*seed(dir, decryption)?)),
            next_decryption: next_decryption(dir)?.map(Arc::new),
            dealing_seed: DealingSeed(*seed(dir, dealing)?),
        };
        Ok(Identity { secrets, channel: ChannelKey::from_seed(&*seed(dir, channel)?) })
    }

    /// The public keys of a replica that listens at `address`, with `boot` as evidence for its `incarnation`.
    #[must_use]
    pub fn public(&self, incarnation: PublicKey, boot: Option<Evidence>, address: String) -> Public {
        Public {
            identity: self.secrets.identity.public(),
            channel: self.channel.public(),
            encryption: self.secrets.decryption.public(),
            incarnation,
            boot,
            address,
        }
    }

    #[must_use]
    pub fn channel(&self) -> &ChannelKey {
        &self.channel
    }

    /// The key that signs messages.
    #[must_use]
    pub fn identity(&self) -> &Arc<IdentityKey> {
        &self.secrets.identity
    }

    /// The keys that the pure replica needs.
    #[must_use]
    pub fn secrets(&self) -> Secrets {
        self.secrets.clone()
    }
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Identity(of {:?})", self.secrets.identity.public())
    }
}

/// The public keys of an [`Identity`] and the replica's address: a [`Member`] before there is a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Public {
    /// Verifies messages.
    pub identity: PublicKey,
    /// Verifies TLS connections.
    pub channel: PublicKey,
    /// Encrypts shares of the service key.
    pub encryption: EncryptionKey,
    /// The current incarnation (see [`smr_consensus::Group::incarnations`]). With a trusted core, this is the
    /// core's signing key, and each run is an incarnation. Each run is one also for a service in memory.
    /// Otherwise an incarnation lasts as long as the store.
    #[serde(rename = "life")]
    pub incarnation: PublicKey,
    /// TPM evidence for the boot in which the key of the trusted core was made, if the replica uses a TPM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<Evidence>,
    /// `host:port`.
    pub address: String,
}

impl Public {
    #[must_use]
    pub fn member(self) -> Member {
        Member {
            identity: self.identity,
            channel: self.channel,
            encryption: self.encryption,
            incarnation: self.incarnation,
            address: self.address,
        }
    }
}

/// Reads the Ed25519 seed at `path`, or creates it. The administrator's key of a service is such a seed, too.
///
/// # Errors
/// As [`Identity::create_or_open`].
pub fn seed_file(path: &Path) -> Result<Zeroizing<[u8; 32]>, IdentityError> {
    if let Some(seed) = read_seed(path)? {
        return Ok(seed);
    }
    let seed = fresh_seed()?;
    files::write_atomically(path, &*seed, Secrecy::Secret)?;
    Ok(seed)
}

/// `None` if there is no such file.
fn read_seed(path: &Path) -> Result<Option<Zeroizing<[u8; 32]>>, IdentityError> {
    let Some(bytes) = files::read_secret(path, 32)?.map(Zeroizing::new) else { return Ok(None) };
    let seed = bytes.as_slice().try_into().map_err(|_| IdentityError::NoSeed { path: path.into() })?;
    Ok(Some(Zeroizing::new(seed)))
}

fn next_decryption(dir: &Path) -> Result<Option<DecryptionKey>, IdentityError> {
    Ok(read_seed(&dir.join(NEXT_FILE))?.map(|seed| DecryptionKey::from_seed(&seed)))
}

/// The identity key of the replica in `dir`. `None` if one of its keys is missing or cannot be read.
#[must_use]
pub fn stored_identity(dir: &Path) -> Option<PublicKey> {
    let [identity, others @ ..] = SEED_FILES.map(|name| read_seed(&dir.join(name)).ok().flatten());
    let identity = identity.filter(|_| others.iter().all(Option::is_some))?;
    Some(IdentityKey::from_seed(&identity).public())
}

/// Changes the keys of the running replica in `dir`, which has these `secrets`. Returns its new ones.
pub(crate) fn change_keys(
    dir: &Path,
    secrets: &Secrets,
    change: KeyChange,
) -> Result<Secrets, IdentityError> {
    let [.., decryption, dealing] = SEED_FILES.map(|name| dir.join(name));
    let mut secrets = secrets.clone();
    match change {
        KeyChange::MakeNext if secrets.next_decryption.is_none() => {
            secrets.next_decryption = Some(Arc::new(DecryptionKey::from_seed(&*seed(dir, NEXT_FILE)?)));
        }
        KeyChange::MakeNext => {}
        KeyChange::EraseBefore(key) => {
            let Some(next) = secrets.next_decryption.take_if(|next| next.public() == key) else {
                return Ok(secrets);
            };
            let fresh = fresh_seed()?;
            files::erasing(&dealing, || files::write_atomically(&dealing, &*fresh, Secrecy::Secret))?;
            // An attempt that failed late has moved the file already.
            if next_decryption(dir)?.is_some_and(|stored| stored.public() == key) {
                files::erasing(&decryption, || files::rename(&dir.join(NEXT_FILE), &decryption))?;
            }
            (secrets.decryption, secrets.dealing_seed) = (next, DealingSeed(*fresh));
        }
    }
    Ok(secrets)
}

/// The seeds of the replica in `dir`, encrypted for the key of a backup.
///
/// # Errors
/// A seed is missing, or an IO error.
pub fn sealed_seeds(dir: &Path, key: SealingKey) -> Result<Vec<u8>, IdentityError> {
    // It is read first, because the replica may move it to the place of the present key meanwhile.
    let next = read_seed(&dir.join(NEXT_FILE))?;
    let mut seeds = Zeroizing::new(Vec::with_capacity(32 * (SEED_FILES.len() + 1)));
    for name in SEED_FILES {
        let path = dir.join(name);
        seeds.extend_from_slice(&*read_seed(&path)?.ok_or(IdentityError::NoSeed { path })?);
    }
    next.iter().for_each(|next| seeds.extend_from_slice(&**next));
    Ok(key.seal(&seeds)?)
}

/// Writes the decrypted seeds of a backup to `dir`.
///
/// # Errors
/// The bytes are no seeds, or an IO error.
pub fn write_seeds(dir: &Path, seeds: &[u8]) -> Result<Identity, IdentityError> {
    files::private_dir(dir)?;
    let (seeds, rest) = seeds.as_chunks::<32>();
    if !(SEED_FILES.len()..=SEED_FILES.len() + 1).contains(&seeds.len()) || !rest.is_empty() {
        return Err(IdentityError::NoSeed { path: dir.into() });
    }
    for (name, seed) in SEED_FILES.into_iter().chain([NEXT_FILE]).zip(seeds) {
        files::write_atomically(&dir.join(name), seed, Secrecy::Secret)?;
    }
    Identity::create_or_open(dir)
}

/// A seed from the random source of the system.
///
/// # Errors
/// [`IdentityError::Chance`].
pub fn fresh_seed() -> Result<Zeroizing<[u8; 32]>, IdentityError> {
    let mut seed = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *seed).map_err(|error| IdentityError::Chance(error.to_string()))?;
    Ok(seed)
}

fn seed(dir: &Path, name: &str) -> Result<Zeroizing<[u8; 32]>, IdentityError> {
    seed_file(&dir.join(name))
}

#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The file has another length than a seed.
    #[error("{path} is not a seed of 32 bytes: restore the file, or replace the replica")]
    NoSeed { path: std::path::PathBuf },
    #[error(transparent)]
    Sealing(#[from] Unsealable),
    #[error("cannot read random bytes from the operating system: {0}")]
    Chance(String),
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn an_identity_survives_being_opened_again_and_no_two_are_alike() {
        let (a, b) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (a, b) = (a.path().join("r"), b.path().join("r"));
        let public =
            |dir| Identity::create_or_open(dir).unwrap().public(PublicKey([1; 32]), None, "x:1".to_owned());
        let first = public(&a);
        assert_eq!(public(&a), first);
        let other = public(&b);
        assert_ne!((other.identity, other.channel), (first.identity, first.channel));
        assert_ne!(first.identity, first.channel);
    }

    #[test]
    fn the_next_key_survives_restarts_and_backups_and_then_erases_the_earlier_one() {
        let dir = tempfile::tempdir().unwrap();
        let (copy, dir) = (dir.path().join("copy"), dir.path().join("r"));
        let stored = |dir| Identity::create_or_open(dir).unwrap().secrets();
        let keys =
            |secrets: &Secrets| (secrets.decryption.public(), secrets.next_key(), secrets.dealing_seed.0);
        let first = stored(&dir);
        let both = change_keys(&dir, &first, KeyChange::MakeNext).unwrap();
        let next = both.next_key().unwrap();
        assert_eq!(keys(&stored(&dir)), (first.decryption.public(), Some(next), first.dealing_seed.0));
        for void in [KeyChange::MakeNext, KeyChange::EraseBefore(first.decryption.public())] {
            assert_eq!(keys(&change_keys(&dir, &both, void).unwrap()), keys(&both), "{void:?}");
        }
        let backup = crate::dir::sealing::OpeningKey::random();
        let seeds = backup.open(&sealed_seeds(&dir, backup.sealing()).unwrap()).unwrap();
        assert_eq!(keys(&write_seeds(&copy, &seeds).unwrap().secrets()), keys(&both));

        let old_file = std::fs::File::open(dir.join("decryption.seed")).unwrap();
        let erased = change_keys(&dir, &both, KeyChange::EraseBefore(next)).unwrap();
        assert_eq!((erased.decryption.public(), erased.next_key()), (next, None));
        assert_ne!(erased.dealing_seed.0, first.dealing_seed.0);
        assert_eq!(keys(&stored(&dir)), keys(&erased));
        assert_eq!(std::io::read_to_string(old_file).unwrap(), "\0".repeat(32));
    }

    #[test]
    fn secrets_that_others_may_read_or_that_are_damaged_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("r");
        Identity::create_or_open(&dir).unwrap();
        let path = dir.join("channel.seed");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        assert!(matches!(Identity::create_or_open(&dir), Err(IdentityError::File(_))));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        std::fs::write(&path, [0; 31]).unwrap();
        assert!(matches!(Identity::create_or_open(&dir), Err(IdentityError::NoSeed { .. })));
    }
}
