//! The keys of a service in a backup.
//!
//! ```text
//!   passphrase --> key of this backup --> seeds of each replica, encrypted on its machine
//!                                      --> seed of the administrator
//! ```
//!
//! So no private key leaves a machine in the clear, and the passphrase opens all of them.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_machines::Provider;
use smr_machines::machine::{Reply, Request};
use smr_node::sealing::{OpeningKey, Unsealable};
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_wire::ReplicaId;
use zeroize::Zeroizing;

use super::BackupError;

#[derive(Clone, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Encrypted {
    /// The private key of this backup, encrypted with the passphrase.
    own: Vec<u8>,
    /// The others are encrypted for this key.
    administrator: Vec<u8>,
    pub(super) replicas: BTreeMap<ReplicaId, Vec<u8>>,
}

/// The decrypted keys of a service.
pub(crate) struct Keys {
    pub(crate) administrator: Zeroizing<[u8; 32]>,
    /// Without those that a machine encrypted wrongly.
    pub(crate) replicas: BTreeMap<ReplicaId, Zeroizing<Vec<u8>>>,
}

impl Encrypted {
    /// Has the machine of each replica encrypt its seeds. The port of a replica never gives them out.
    pub(super) async fn collect(
        service: &ServiceDir,
        record: &Record,
        provider: &dyn Provider,
        passphrase: &str,
    ) -> Result<Encrypted, BackupError> {
        let key = OpeningKey::random();
        let sealing = key.sealing();
        let administrator = sealing.seal(&*service.administrator_seed()?).map_err(KeyError::Encrypt)?;
        let mut replicas = BTreeMap::new();
        for (index, kept) in record.replicas.iter().enumerate() {
            // The keys of up to f replicas may be missing.
            if let Ok(Reply::Keys(keys)) = provider.ask(&kept.handle, Request::Keys(sealing)).await {
                replicas.insert(ReplicaId::at(index), keys);
            }
        }
        let own = key.lock(passphrase).map_err(KeyError::Encrypt)?;
        Ok(Encrypted { own, administrator, replicas })
    }

    /// Decrypts the keys.
    ///
    /// # Errors
    /// The passphrase is wrong, or the keys are of another form.
    pub(crate) fn open(&self, passphrase: &str) -> Result<Keys, KeyError> {
        let own = OpeningKey::unlock(&self.own, passphrase).map_err(|_| KeyError::Passphrase)?;
        let replicas = self.replicas.iter();
        let replicas = replicas.filter_map(|(replica, key)| Some((*replica, own.open(key).ok()?)));
        let administrator = own.open(&self.administrator).map_err(KeyError::Decrypt)?;
        let administrator = Zeroizing::new(administrator[..].try_into().map_err(|_| KeyError::NoSeed)?);
        Ok(Keys { administrator, replicas: replicas.collect() })
    }
}

#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error("cannot encrypt the keys: {0}")]
    Encrypt(Unsealable),
    #[error("the passphrase is wrong")]
    Passphrase,
    #[error("cannot decrypt the keys: {0}")]
    Decrypt(Unsealable),
    #[error("the administrator's key in the backup is damaged; restore with `--new-key`")]
    NoSeed,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_passphrase_is_reported_as_such_and_a_key_that_a_machine_spoilt_is_left_out() {
        let key = OpeningKey::random();
        let sealed = |secret: &[u8]| key.sealing().seal(secret).unwrap();
        let encrypted = Encrypted {
            own: key.lock("right").unwrap(),
            administrator: sealed(&[7; 32]),
            replicas: [(ReplicaId(0), sealed(b"0")), (ReplicaId(1), vec![1; 500])].into(),
        };
        let keys = encrypted.open("right").unwrap();
        assert_eq!(*keys.administrator, [7; 32]);
        assert_eq!(keys.replicas, [(ReplicaId(0), Zeroizing::new(b"0".to_vec()))].into());
        assert!(matches!(encrypted.open("wrong"), Err(KeyError::Passphrase)));
    }
}
