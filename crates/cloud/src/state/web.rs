//! What the log has to say about the web: the policy, and the rights of public gateways.
//!
//! ```text
//!   [web] of the blueprint + the users of the record  --> Policy
//!   the administrator's key --> the Relay key         --> Rights
//! ```

use std::collections::BTreeMap;

use smr_crypto::{Digest, IdentityKey, PublicKey};
use smr_replica::Right;
use smr_replica::web::Policy;
use zeroize::Zeroizing;

use super::record::Record;
use super::record_store::RecordStore;
use super::service::{ServiceDir, ServiceError};

impl Record {
    /// `None` without `[web]`.
    pub(crate) fn policy(&self) -> Option<Policy> {
        let provider = &self.blueprint.web.as_ref()?.provider;
        Some(Policy {
            issuers: provider.iter().map(|it| (it.issuer.clone(), it.rules())).collect(),
            api_keys: self.users.api_keys.clone(),
            revoked: self.users.revoked.iter().map(|(id, it)| (*id, it.reach())).collect(),
            private_hosts: self.blueprint.private_hosts.clone(),
        })
    }

    /// The rights of clients and public gateways. `None`: every client may do everything.
    pub(crate) fn rights(&self) -> Option<BTreeMap<PublicKey, Right>> {
        let gateways = self.blueprint.web.iter().flat_map(|web| web.gateways.iter().chain(&self.relay));
        let mut rights = self.blueprint.rights()?;
        rights.extend(gateways.map(|key| (*key, Right::Relay)));
        Some(rights)
    }

    /// Follows a change of `[web]`, or of the administrator's key.
    pub(crate) fn note_relay(&mut self, administrator: Option<&IdentityKey>) {
        let Some(administrator) = administrator else { return };
        let relay = self
            .blueprint
            .web
            .as_ref()
            .map(|_| IdentityKey::from_seed(&relay_seed(administrator, self.relay_generation)).public());
        if std::mem::replace(&mut self.relay, relay) != relay {
            self.unconfigured = self.replica_ids().collect();
        }
    }
}

impl ServiceDir {
    /// The seed of the key with which the service's own public gateways relay. It follows from the
    /// administrator's key, so it needs no backup, and is replaced together with that key.
    ///
    /// # Errors
    /// The record or the administrator's key cannot be read.
    pub fn relay_seed(&self) -> Result<Zeroizing<[u8; 32]>, ServiceError> {
        let generation = self.record()?.and_then(|record| record.relay_generation);
        Ok(relay_seed(&IdentityKey::from_seed(&*self.administrator_seed()?), generation))
    }
}

/// Ed25519 signatures are deterministic, and this one never leaves the process.
fn relay_seed(administrator: &IdentityKey, generation: Option<u32>) -> Zeroizing<[u8; 32]> {
    let secret = Zeroizing::new(administrator.sign(&Digest::of("SMRCLOUD-RELAY-SECRET-V1", &[])).0);
    Zeroizing::new(Digest::of("SMRCLOUD-RELAY-SEED-V1", &[&secret[..], &smr_wire::encode(&generation)]).0)
}

#[cfg(test)]
mod tests {
    use smr_plan::{Clients, Web};

    use super::*;
    use crate::provider::process::this;
    use crate::state::local::{change, is_news, local};
    use crate::state::record::ReplicaRecord;
    use crate::state::service::tests::blueprint;

    #[test]
    fn the_gateways_follow_the_description_and_the_key_of_the_administrator() {
        let (mut closed, other) = (blueprint("kv", 1), PublicKey([7; 32]));
        closed.clients = Some(Clients::Listed([].into()));
        let mut record = Record { replicas: vec![ReplicaRecord::new(this())], ..Record::new(closed.clone()) };
        record.blueprint.web = Some(Web { gateways: [other].into(), ..Web::default() });
        for (seed, is_new) in [(1, true), (1, false), (2, true)] {
            let administrator = IdentityKey::from_seed(&[seed; 32]);
            record.note_relay(Some(&administrator));
            let own = IdentityKey::from_seed(&relay_seed(&administrator, None)).public();
            assert_eq!(record.rights(), Some([(own, Right::Relay), (other, Right::Relay)].into()));
            assert_eq!(local(&record).clients, Some([own, other].into()));
            assert_eq!(record.unconfigured.pop_first().is_some(), is_new);
        }
        assert!(is_news(&record, &closed));
        change(&mut record, &closed);
        assert_eq!((record.rights(), record.policy(), record.unconfigured.len()), (Some([].into()), None, 1));
    }
}
