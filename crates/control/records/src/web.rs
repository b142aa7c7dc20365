//! What the log has to say about callers: the policy, and the rights of public gateways and of the owner.
//!
//! ```text
//!   [web] of the blueprint + the users of the record  --> Policy
//!   the administrator's key --> the Relay key         --> Rights
//!                           --> the owner's key       --> Rights
//! ```

use std::collections::BTreeMap;

use smr_crypto::{Digest, IdentityKey, PublicKey};
use smr_os::files::{self, Secrecy};
use smr_plan::Clients;
use smr_replica::Right;
use smr_replica::web::Policy;
use smr_text::problem::SECRET_KEY_PREFIX;
use smr_wire::{Descriptor, Timestamp};
use zeroize::Zeroizing;

use super::record::Record;
use super::record_store::RecordStore;
use super::service::{Home, ServiceDir, ServiceError};

/// Has the form of any client key, so a copy serves as `--key` on another machine.
const OWNER_FILE: &str = "owner.key";
const OWNER_FILE_BYTES_MAX: usize = 1 << 10;

/// The client key with which the commands of an owner call a service.
pub struct Owner {
    pub seed: Zeroizing<[u8; 32]>,
    /// All these commands share so many sessions.
    pub sessions_max: u32,
}

impl Record {
    /// `None` without `[web]`.
    pub fn policy(&self) -> Option<Policy> {
        let provider = &self.blueprint.web.as_ref()?.provider;
        Some(Policy {
            issuers: provider.iter().map(|it| (it.issuer.clone(), it.rules())).collect(),
            api_keys: self.users.api_keys.clone(),
            revoked: self.users.revoked.iter().map(|(id, it)| (*id, it.reach())).collect(),
            private_hosts: self.blueprint.private_hosts.clone(),
        })
    }

    /// The rights of clients and public gateways. `None`: every client may do everything.
    pub fn rights(&self) -> Option<BTreeMap<PublicKey, Right>> {
        let gateways = self.blueprint.web.iter().flat_map(|web| web.gateways.iter().chain(&self.relay));
        let mut rights = self.blueprint.rights()?;
        rights.extend(self.owner.filter(|_| self.is_private()).map(|key| (key, Right::All)));
        rights.extend(gateways.map(|key| (*key, Right::Relay)));
        Some(rights)
    }

    /// Follows a change of the list of clients in the blueprint. The supervisor orders the rest.
    pub fn note_other_clients(&mut self, now: Timestamp) {
        self.unconfigured = self.replica_ids().collect();
        self.users.note_other_access(now);
    }

    /// Whether the service admits only its owner.
    pub fn is_private(&self) -> bool {
        self.blueprint.clients == Some(Clients::Owner)
    }

    /// Follows a change of `[web]`, of `[access]`, or of the administrator's key.
    pub fn note_relay(&mut self, administrator: Option<&IdentityKey>) {
        let Some(administrator) = administrator else { return };
        let relay = self
            .blueprint
            .web
            .as_ref()
            .map(|_| IdentityKey::from_seed(&relay_seed(administrator, self.relay_generation)).public());
        let owner = self.is_private().then(|| IdentityKey::from_seed(&owner_seed(administrator)).public());
        if (self.relay, self.owner) != (relay, owner) {
            (self.relay, self.owner) = (relay, owner);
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

    /// The key of the owner. It follows from the administrator's key, so it returns with a backup or an
    /// `adopt`, and a thief of that key loses it at a `rekey`. `None` if the service lists its clients, or
    /// has always been open. One that was opened later keeps its owner, to whom idempotency keys belong.
    ///
    /// # Errors
    /// Neither the administrator's key nor the owner's can be read.
    pub fn owner(&self, record: &Record) -> Result<Option<Owner>, ServiceError> {
        let was_opened = record.blueprint.rights().is_none() && self.path().join(OWNER_FILE).exists();
        if !record.is_private() && !was_opened {
            return Ok(None);
        }
        let seed = match self.administrator_seed() {
            Ok(seed) => owner_seed(&IdentityKey::from_seed(&seed)),
            // The administrator's key may be divided, or offline.
            Err(lost @ ServiceError::KeyLost { .. }) => self.stored_owner()?.ok_or(lost)?,
            Err(error) => return Err(error),
        };
        let stated = || record.blueprint.limits.sessions_per_client();
        let sessions_max = self.genesis().map_or_else(stated, |genesis| genesis.config.client_sessions_max);
        Ok(Some(Owner { seed, sessions_max }))
    }

    /// Writes the key of the owner into its file, unless that has it.
    ///
    /// # Errors
    /// An IO error.
    pub fn keep_owner(&self) -> Result<(), ServiceError> {
        let Some(record) = self.record()? else { return Ok(()) };
        let Some(Owner { seed, .. }) = self.owner(&record)? else { return Ok(()) };
        if self.stored_owner().ok().flatten().as_ref() != Some(&seed) {
            let line = Zeroizing::new(format!("{SECRET_KEY_PREFIX}{}\n", Digest(*seed)));
            files::write_atomically(&self.path().join(OWNER_FILE), line.as_bytes(), Secrecy::Secret)?;
        }
        Ok(())
    }

    fn stored_owner(&self) -> Result<Option<Zeroizing<[u8; 32]>>, ServiceError> {
        let line =
            files::read_secret(&self.path().join(OWNER_FILE), OWNER_FILE_BYTES_MAX)?.map(Zeroizing::new);
        Ok(line.and_then(|line| {
            let Digest(seed) =
                str::from_utf8(&line).ok()?.trim().strip_prefix(SECRET_KEY_PREFIX)?.parse().ok()?;
            Some(Zeroizing::new(seed))
        }))
    }
}

impl Home {
    /// As [`ServiceDir::owner`]. `None` also if the service was not deployed from here.
    ///
    /// # Errors
    /// The service is here, but its keys cannot be read.
    pub fn owner_of(&self, descriptor: &Descriptor) -> Result<Option<Owner>, ServiceError> {
        let mut names = self.services().unwrap_or_default();
        // A restore may have given the service another name.
        names.sort_by_key(|name| name.as_str() != descriptor.name);
        let is_same =
            |it: &Descriptor| (it.service, it.service_key) == (descriptor.service, descriptor.service_key);
        let found = names.iter().map(|name| self.service(name)).find_map(|dir| {
            let record = dir.record().ok()??;
            record.descriptor.as_ref().is_some_and(is_same).then_some((dir, record))
        });
        found.map_or(Ok(None), |(dir, record)| dir.owner(&record))
    }
}

/// As [`relay_seed`].
fn owner_seed(administrator: &IdentityKey) -> Zeroizing<[u8; 32]> {
    let secret = Zeroizing::new(administrator.sign(&Digest::of("SMRCLOUD-OWNER-SECRET-V1", &[])).0);
    Zeroizing::new(Digest::of("SMRCLOUD-OWNER-SEED-V1", &[&secret[..]]).0)
}

/// Ed25519 signatures are deterministic, and this one never leaves the process.
fn relay_seed(administrator: &IdentityKey, generation: Option<u32>) -> Zeroizing<[u8; 32]> {
    let secret = Zeroizing::new(administrator.sign(&Digest::of("SMRCLOUD-RELAY-SECRET-V1", &[])).0);
    Zeroizing::new(Digest::of("SMRCLOUD-RELAY-SEED-V1", &[&secret[..], &smr_wire::encode(&generation)]).0)
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::this;
    use smr_plan::Web;

    use super::*;
    use crate::local::{change, is_news, local};
    use crate::record::ReplicaRecord;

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
        change(&mut record, &closed, Timestamp(0));
        assert_eq!((record.rights(), record.policy(), record.unconfigured.len()), (Some([].into()), None, 1));
    }

    #[test]
    fn the_owner_follows_the_key_of_the_administrator_until_a_description_names_other_clients() {
        let mut record = Record::new(blueprint("kv", 1));
        record.blueprint.clients = Some(Clients::Owner);
        assert_eq!(record.rights(), Some([].into()), "it is closed before the key is known");
        for administrator in [1, 2].map(|seed| IdentityKey::from_seed(&[seed; 32])) {
            record.note_relay(Some(&administrator));
            record.note_relay(None);
            change(&mut record, &blueprint("kv", 1), Timestamp(0));
            let owner = IdentityKey::from_seed(&owner_seed(&administrator)).public();
            assert_eq!(record.rights(), Some([(owner, Right::All)].into()));
        }
        record.blueprint.clients = Some(Clients::Listed([].into()));
        assert_eq!(record.rights(), Some([].into()));
    }
}
