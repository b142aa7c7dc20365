//! The administrator's signed statement that a service has ended and another one continues its state. Clients
//! cannot find the new service key by themselves, and must not believe it to anyone else.
//!
//! The statement contains the genesis of the old service, whose digest is its id. The genesis names the key
//! that signed the statement. So the old descriptor is enough to check it.

use serde::{Deserialize, Serialize};
use smr_crypto::threshold::ServiceKey;
use smr_crypto::{Digest, IdentityKey, Signature};
use smr_replica::Genesis;
use smr_wire::{Descriptor, ServiceId, Slot, Timestamp};

/// "`service` ended after `slot`, and `next` continues its state."
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Statement {
    pub service: ServiceId,
    pub service_key: ServiceKey,
    /// The last slot whose commands the new service has.
    pub slot: Slot,
    pub next: Next,
    pub reason: String,
    pub made: Timestamp,
    /// The stored bytes of the old genesis, in hexadecimal digits.
    pub genesis: String,
    /// By the administrator's key in the genesis.
    pub signature: Signature,
}

/// The new service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Next {
    pub service: ServiceId,
    pub service_key: ServiceKey,
}

/// The end of a service, as far as it is known before the new one has its key.
#[derive(Clone, Debug)]
pub(crate) struct End {
    pub(crate) slot: Slot,
    pub(crate) reason: String,
    pub(crate) made: Timestamp,
}

impl Statement {
    pub(crate) fn sign(
        administrator: &IdentityKey,
        genesis: &Genesis,
        before: &Descriptor,
        next: &Descriptor,
        end: End,
    ) -> Statement {
        let End { slot, reason, made } = end;
        let unsigned = Statement {
            service: genesis.service(),
            service_key: before.service_key,
            slot,
            next: Next { service: next.service, service_key: next.service_key },
            reason,
            made,
            genesis: genesis.bytes().iter().map(|byte| format!("{byte:02x}")).collect(),
            signature: Signature([0; 64]),
        };
        Statement { signature: administrator.sign(&unsigned.digest()), ..unsigned }
    }

    /// Checks the statement for a client that knows the service by its descriptor.
    ///
    /// # Errors
    /// It is about another service, or its administrator did not sign it.
    pub fn check(&self, known: &Descriptor) -> Result<(), BadStatement> {
        if (self.service, self.service_key) != (known.service, known.service_key) {
            return Err(BadStatement::Other);
        }
        let genesis = bytes(&self.genesis).and_then(|bytes| Genesis::read(bytes).ok());
        let genesis = genesis.filter(|genesis| genesis.service() == known.service);
        let genesis = genesis.ok_or(BadStatement::Genesis)?;
        let is_signed = genesis.administrator.verify(&self.digest(), &self.signature);
        if is_signed { Ok(()) } else { Err(BadStatement::Unsigned) }
    }

    fn digest(&self) -> Digest {
        let Statement { service, service_key, slot, next, reason, made, .. } = self;
        let content = (service, service_key, slot, next.service, next.service_key, reason, made);
        Digest::of_value("SMRCLOUD-SUCCESSOR-V1", &content)
    }
}

fn bytes(digits: &str) -> Option<Vec<u8>> {
    let (pairs, rest) = digits.as_bytes().as_chunks::<2>();
    let byte = |pair: &[u8; 2]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    if rest.is_empty() { pairs.iter().map(byte).collect() } else { None }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadStatement {
    #[error("the statement is about another service than the descriptor")]
    Other,
    #[error("the genesis in the statement is not that of the service")]
    Genesis,
    #[error("the administrator of the service did not sign the statement")]
    Unsigned,
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_replica::{Config, FirstConfiguration, Scheduling};

    use super::*;

    fn genesis(administrator: &IdentityKey) -> Genesis {
        Genesis::new(FirstConfiguration {
            name: "kv".to_owned(),
            application: "kv".to_owned(),
            protocol: ProtocolName::Pbft,
            faults: 1,
            members: Vec::new(),
            administrator: administrator.public(),
            durable: true,
            scheduling: Scheduling::sequential(),
            config: Config::default(),
        })
    }

    fn descriptor(genesis: &Genesis, seed: u8) -> Descriptor {
        Descriptor {
            name: "kv".to_owned(),
            service: genesis.service(),
            service_key: ServiceKey([seed; 48]),
            endpoints: Vec::new(),
            proofs: Vec::new(),
        }
    }

    #[test]
    fn the_old_descriptor_is_enough_to_check_who_signed() {
        let [old, new] = [1, 2].map(|seed| IdentityKey::from_seed(&[seed; 32]));
        let (before, after) = (genesis(&old), genesis(&new));
        let (known, next) = (descriptor(&before, 1), descriptor(&after, 2));
        let end = || End { slot: Slot(9), reason: "disks died".to_owned(), made: Timestamp(1) };
        let statement = Statement::sign(&old, &before, &known, &next, end());
        assert_eq!(statement.check(&known), Ok(()));
        assert_eq!(statement.check(&next), Err(BadStatement::Other));
        let forged = Statement::sign(&new, &before, &known, &next, end());
        assert_eq!(forged.check(&known), Err(BadStatement::Unsigned));
        let other_key = Next { service_key: ServiceKey([3; 48]), ..statement.next.clone() };
        let changed = Statement { next: other_key, ..statement.clone() };
        assert_eq!(changed.check(&known), Err(BadStatement::Unsigned));
        // An administrator of another service cannot speak for this one.
        let swapped =
            Statement { genesis: Statement::sign(&new, &after, &next, &known, end()).genesis, ..statement };
        assert_eq!(swapped.check(&known), Err(BadStatement::Genesis));
    }
}
