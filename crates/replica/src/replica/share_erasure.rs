//! This replica announces its next decryption key, and erases the earlier one; see [`crate::erasure`].

use smr_crypto::dkg::EncryptionKey;
use smr_wire::{ReplicaId, Timestamp};

use super::Replica;
use crate::interface::effect::Effect;
use crate::membership::reconfiguration::Reconfiguration;
use crate::membership::secrets::{KeyChange, Secrets};
use crate::state::erasure::{NextKey, OldShares};
use crate::state::system::SystemCommand;

impl Replica {
    pub(super) fn on_secrets(&mut self, secrets: Secrets) {
        self.secrets = secrets;
        self.advance_keys();
    }

    /// Takes the next step with the decryption keys, if one is due.
    pub(super) fn advance_keys(&mut self) {
        if let Some(key) = self.superseding_key() {
            let (_, on_disk) = self.keeping.kept;
            if on_disk >= self.system.resharing.since {
                self.effects.push(Effect::ChangeKeys(KeyChange::EraseBefore(key)));
            }
        } else if self.system.takes_key_of(self.local.me) && self.needs_next_key() {
            match self.secrets.next_key() {
                None => self.effects.push(Effect::ChangeKeys(KeyChange::MakeNext)),
                Some(key) if self.system.erasure.announced.get(&self.local.me) == Some(&key) => {}
                Some(key) => {
                    // Rounded, so that the pool knows a repeated offer.
                    let at =
                        Timestamp(self.clock.0 - self.clock.0 % self.config.consensus.skew_max_ms.max(1));
                    self.offer_system(&SystemCommand::NextKey(NextKey {
                        epoch: self.system.epoch(),
                        key,
                        at,
                    }));
                }
            }
        }
    }

    /// Whether a resharing is about to begin, or is in progress with a key that this replica has lost.
    fn needs_next_key(&self) -> bool {
        let Some(pending) = &self.system.resharing.pending else { return self.expects_resharing() };
        let receiver = pending.ceremony().setup().encryption_keys.get(self.local.me.index());
        receiver.is_some_and(|key| self.secrets.decrypting(*key).is_none())
    }

    /// The next decryption key, if the current share is encrypted to it.
    fn superseding_key(&self) -> Option<EncryptionKey> {
        self.secrets.next_key().filter(|next| self.system.receiver(self.local.me) == Some(*next))
    }

    /// Whether each member that stays with `order` has announced a key.
    pub(super) fn have_all_announced(&self, order: &Reconfiguration) -> bool {
        let members = (0..).map(ReplicaId::at).zip(&order.before.keys);
        let mut staying = members.filter(|(member, identity)| order.names(*member, identity));
        staying.all(|(member, _)| self.system.erasure.announced.contains_key(&member))
    }

    pub(super) fn old_shares(&self) -> OldShares {
        let is_present = self.system.receiver(self.local.me) == Some(self.secrets.decryption.public());
        let is_reused = self.system.erasure.reused.contains(&self.local.me);
        if self.superseding_key().is_some() {
            OldShares::Erasing
        } else if is_present && !is_reused {
            OldShares::Erased
        } else {
            OldShares::Kept
        }
    }
}
