//! What changes of the members leave in the replicated state: the last order, and the new shares of the
//! service key.
//!
//! ```text
//!   Reconfiguration accepted --> barrier --> configuration g+1 begins; the previous shares sign
//!     its members reshare the key in its log, as in key generation
//!     Close in slot s: the new shares sign the blocks after s, and the earlier ones are erased
//! ```
//!
//! The next change waits for that end. So at most f members have left since the last shares were made, and
//! the others can sign.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::dkg::{Ceremony, EncryptionKey, NoShare, Resharing, Setup};
use smr_crypto::threshold::KeyShare;
use smr_crypto::{Digest, PublicKey};
use smr_genesis::genesis::Genesis;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_genesis::membership::secrets::Secrets;
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, Slot};

use crate::state::configuration::Configuration;
use crate::state::sessions::LogPosition;
use crate::state::system::SystemState;

/// Part of the replicated state.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct ResharingState {
    /// The last order that the log has accepted.
    pub order: Option<Box<Reconfiguration>>,
    /// The order with which the members began who accepted that one. Lagging members need it until the next
    /// ones begin.
    pub order_before: Option<Box<Reconfiguration>>,
    /// The number of a configuration, and the statement about the state with which it began; see
    /// [`smr_consensus::Group::opening`]. That state itself does not contain it, and a configuration that
    /// began without a statement, such as the first, has none.
    pub opening: Option<(ConfigurationNumber, Option<Digest>)>,
    /// Number of resharings that have ended.
    pub reshared: u32,
    /// The current shares sign what comes after this slot.
    pub since: Slot,
    /// The transcript from which a replica gets its current share. `None` for the shares of key generation.
    pub shares: Option<Resharing>,
    /// The resharing that has yet to end.
    pub pending: Option<Resharing>,
}

impl ResharingState {
    /// The order with which the members of `present` began.
    pub fn begun(&self, present: &Configuration) -> Option<&Reconfiguration> {
        let began = |order: &&Reconfiguration| {
            order.configuration < present.number && order.next.voters() == present.membership().voters()
        };
        self.order.iter().chain(&self.order_before).map(AsRef::as_ref).find(began)
    }
}

impl SystemState {
    /// The ceremony in progress, or else the last one.
    pub fn last_ceremony(&self) -> &Ceremony {
        let resharing = self.resharing.pending.as_ref().or(self.resharing.shares.as_ref());
        resharing.map_or(&self.ceremony, Resharing::ceremony)
    }

    /// The epoch of the key shares. It is 0 until there is a key.
    pub fn epoch(&self) -> Epoch {
        Epoch(if self.key.is_some() { 1 + self.resharing.reshared } else { 0 })
    }

    /// The current share of a replica.
    pub fn key_share(&self, me: ReplicaId, secrets: &Secrets) -> Result<KeyShare, NoShare> {
        let receiver = self.receiver(me).ok_or(NoShare::NoParticipant(me.0))?;
        let key = secrets.decrypting(receiver).ok_or(NoShare::OtherKey)?;
        match &self.resharing.shares {
            Some(resharing) => resharing.key_share(me.0, key),
            None => self.ceremony.key_share(me.0, key),
        }
    }

    /// Ends the current configuration for the one that `order` asks for. The caller has checked the order.
    pub(crate) fn accept(&mut self, order: Box<Reconfiguration>, place: LogPosition, genesis: &Genesis) {
        let begun = self.resharing.begun(self.configurations.current());
        self.resharing.order_before = begun.cloned().map(Box::new);
        self.configurations.become_next(&order, place, genesis);
        self.resharing.order = Some(order);
    }

    /// Notes that all commands of `slot` are admitted. Returns whether the configuration ends with it.
    pub fn end_configuration(&mut self, slot: Slot, genesis: &Genesis) -> bool {
        let before = self.configurations.current().clone();
        if !self.configurations.end_slot(slot) {
            return false;
        }
        if self.resharing.order.as_ref().is_some_and(|order| order.configuration == before.number) {
            let keys = |configuration: &Configuration| configuration.membership().voters().keys;
            let (old, new) = (keys(&before), keys(self.configurations.current()));
            let is_new = |(place, key): &(u16, &PublicKey)| old.get(usize::from(*place)) != Some(*key);
            let joined = (0..).zip(&new).filter(is_new).map(|(place, _)| place).collect();
            let receivers = self.take_receivers(&joined);
            // A successor may have the share of the member that it replaces, so it may deal.
            self.reshare(BTreeSet::new(), receivers, genesis);
            self.issue_endpoints(genesis);
        } else if let Some(endpoints) = &self.endpoints
            && endpoints.model != self.configurations.current().model_for_clients(genesis)
        {
            self.issue_endpoints(genesis);
        }
        true
    }

    /// Begins a resharing that encrypts shares to `receivers`. The replicas of `barred` cannot deal in it.
    pub(crate) fn reshare(
        &mut self,
        barred: BTreeSet<u16>,
        receivers: Vec<EncryptionKey>,
        genesis: &Genesis,
    ) {
        let Some(present) = self.key.clone() else { return };
        self.attempt += 1;
        let epoch = Epoch(self.epoch().0 + 1);
        let current = self.configurations.current();
        let setup = current.ceremony(genesis.service(), epoch, self.attempt);
        let setup = Setup { dealings: present.threshold, encryption_keys: receivers, ..setup };
        self.resharing.pending = Some(Resharing::new(present, barred, setup));
    }
}
