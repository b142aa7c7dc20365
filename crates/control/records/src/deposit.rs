//! The copy of the record that each agent keeps. With it and the administrator's key, another machine takes
//! over a service, and an old copy of the record shows that it is behind.
//!
//! A deposit is encrypted and authenticated with a key that follows from the administrator's. So an agent can
//! withhold a deposit or show an earlier one, but it cannot read or forge any.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use serde::{Deserialize, Serialize};
use smr_node::identity::fresh_seed;
use smr_replica::Reconfiguration;

use crate::builds::Runs;
use crate::record::{Record, ReplicaRecord};
use crate::revision::Revision;
use crate::service::ServiceError;

/// All stored facts of a service, except keys and programs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Deposit {
    pub record: Record,
    pub genesis: Vec<u8>,
    pub runs: Option<Runs>,
    pub last_order: Option<Box<Reconfiguration>>,
}

impl Deposit {
    pub fn revision(&self) -> Option<&Revision> {
        self.record.revision.as_ref()
    }

    /// Whether both differ at most in facts that each planner observes by itself.
    pub fn is_like(&self, other: &Deposit) -> bool {
        (&self.runs, &self.last_order) == (&other.runs, &other.last_order)
            && lasting(&self.record) == lasting(&other.record)
    }

    /// # Errors
    /// The system has no random numbers.
    pub fn seal(&self, administrator: &[u8; 32]) -> Result<String, ServiceError> {
        let nonce: [u8; NONCE_LEN] = *fresh_seed()?.first_chunk().expect("a seed is longer");
        let mut bytes = serde_json::to_vec(self).expect("plain data with text keys");
        key(administrator)
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes)
            .expect("a record is small");
        bytes.extend(nonce);
        Ok(BASE64_STANDARD.encode(bytes))
    }

    /// `None` unless the owner of this key has sealed the text.
    ///
    /// # Errors
    /// The sealed record cannot be parsed.
    pub fn open(text: &str, administrator: &[u8; 32]) -> Result<Option<Deposit>, ServiceError> {
        let mut bytes = BASE64_STANDARD.decode(text).unwrap_or_default();
        let json = bytes.split_last_chunk_mut().and_then(|(sealed, nonce)| {
            key(administrator).open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), sealed).ok()
        });
        let parsed = json.map(|json| serde_json::from_slice(json)).transpose();
        parsed.map_err(|error| ServiceError::LaterDeposit { error: error.to_string() })
    }
}

fn key(administrator: &[u8; 32]) -> LessSafeKey {
    let secret = Salt::new(HKDF_SHA256, b"SMRCLOUD-DEPOSIT-V1").extract(administrator);
    LessSafeKey::new(UnboundKey::from(secret.expand(&[], &CHACHA20_POLY1305).expect("a key is short")))
}

/// The record without processes, and without work that `up` repeats anyway.
fn lasting(record: &Record) -> Record {
    let mut record = Record { stopped: false, refused: None, watcher: None, ..record.clone() };
    record.unconfigured.clear();
    record.lacks_addresses.clear();
    for (_, kept) in record.all_mut() {
        kept.handle.forget_process();
        *kept = ReplicaRecord { restarts: 0, ended: None, again_at: None, readmitted: None, ..kept.clone() };
    }
    record
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;

    #[test]
    fn only_the_administrator_reads_and_makes_a_deposit() {
        let record = Record::new(blueprint("clinic", 1));
        let deposit = Deposit { record, genesis: vec![1, 2], runs: None, last_order: None };
        let text = deposit.seal(&[1; 32]).unwrap();
        assert_eq!(Deposit::open(&text, &[1; 32]).unwrap(), Some(deposit));
        assert_eq!(Deposit::open(&text, &[2; 32]).unwrap(), None);
        let mut bytes = BASE64_STANDARD.decode(&text).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains("clinic"));
        bytes[20] ^= 1;
        for forged in [&BASE64_STANDARD.encode(bytes), "", "AAAA", "no base64"] {
            assert_eq!(Deposit::open(forged, &[1; 32]).unwrap(), None);
        }
    }
}
