//! The service key with this replica's shares of it. After a resharing, the new shares sign later blocks, and
//! the earlier ones only what they had begun to sign.

use std::sync::Arc;

use smr_crypto::threshold::{GroupKey, KeyShare};
use smr_crypto::{IdentityKey, Verifier};
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::{Epoch, Slot};

use super::context::Context;
use crate::replies::Statement;
use crate::replies::signers::Turn;
use crate::state::reply_keys;

/// Oldest first. Replicas sign each statement with shares of one epoch, since others do not fit together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys(Vec<Held>);

/// The key with the shares of one epoch.
#[derive(Clone, Debug)]
pub(crate) struct Held {
    pub(crate) epoch: Epoch,
    /// The shares sign blocks after this slot.
    since: Slot,
    pub(crate) key: Arc<GroupKey>,
    /// `None` if this replica has none, or has erased it.
    pub(crate) share: Option<Arc<KeyShare>>,
    /// Derived from the share, and erased with it.
    reply_key: Option<Arc<IdentityKey>>,
    pub(crate) certificate: Option<Arc<ReplyKeyCertificate>>,
}

impl Held {
    pub(crate) fn new(epoch: Epoch, since: Slot, key: GroupKey) -> Held {
        Held { epoch, since, key: Arc::new(key), share: None, reply_key: None, certificate: None }
    }

    pub(crate) fn set_share(&mut self, share: Arc<KeyShare>, verifier: &Arc<Verifier>) {
        let reply_key = reply_keys::derive(&share, self.epoch);
        self.reply_key = Some(Arc::new(reply_key.known_to(verifier.clone())));
        self.share = Some(share);
    }

    pub(crate) fn reply_key(&self) -> Option<&Arc<IdentityKey>> {
        self.reply_key.as_ref()
    }
}

impl Keys {
    /// The key with the current shares, once there is one.
    pub(crate) fn present(&self) -> Option<&Held> {
        self.0.last()
    }

    /// The key with the shares that sign a statement.
    pub(crate) fn of(&self, statement: Statement) -> Option<&Held> {
        self.0.iter().rev().find(|held| match statement {
            Statement::Block(slot) => slot > held.since,
            Statement::Endpoints(epoch, _) | Statement::ReplyKeys(epoch, _) => held.epoch == epoch,
        })
    }

    pub(crate) fn in_epoch(&self, epoch: Epoch) -> Option<&Held> {
        self.0.iter().find(|held| held.epoch == epoch)
    }

    pub(crate) fn certify(&mut self, certificate: ReplyKeyCertificate) {
        if let Some(held) = self.0.iter_mut().find(|held| held.epoch == certificate.keys.epoch) {
            held.certificate = Some(Arc::new(certificate));
        }
    }

    /// Adds the shares of a new epoch. Those of the last one stay for the blocks up to its end.
    pub(crate) fn add(&mut self, mut held: Held) {
        // A state transfer within an epoch brings the same shares again.
        let same = self.in_epoch(held.epoch).filter(|known| known.key == held.key);
        held.certificate = same.and_then(|known| known.certificate.clone());
        self.0.retain(|earlier| earlier.epoch.0 + 1 == held.epoch.0);
        self.0.push(held);
    }

    /// Whether [`Keys::erase`] would erase a share.
    pub(crate) fn has_old(&self, executed: Slot) -> bool {
        self.0.windows(2).any(|pair| pair[0].share.is_some() && pair[1].since <= executed)
    }

    /// Erases the shares that sign nothing after `executed`.
    pub(crate) fn erase(&mut self, executed: Slot) {
        let ends: Vec<Slot> = self.0.iter().skip(1).map(|next| next.since).collect();
        for (held, end) in self.0.iter_mut().zip(ends) {
            if end <= executed {
                held.share = None;
                held.reply_key = None;
            }
        }
    }

    /// Whether key generation or a resharing is in progress.
    pub(crate) fn makes_shares(&self, cx: &Context) -> bool {
        self.present().is_none() || cx.system.resharing.pending.is_some()
    }

    pub(crate) fn turn(&self, slot: Slot, cx: &Context) -> Turn {
        let size = cx.local.group.size();
        let shares = self.of(Statement::Block(slot)).map_or(size, |held| held.key.threshold.into());
        Turn { slot, size, shares }
    }

    /// The certificate of the keys that sign the block of `slot`.
    pub(crate) fn certificate_for(&self, slot: Slot, cx: &Context) -> Option<&Arc<ReplyKeyCertificate>> {
        self.of(Statement::Block(slot))?.certificate.as_ref().filter(|_| cx.uses_reply_keys())
    }

    /// Whether this replica has the share that signs the block of `slot`, for checks.
    pub(crate) fn has_share_for(&self, slot: Slot) -> bool {
        self.of(Statement::Block(slot)).is_some_and(|held| held.share.is_some())
    }

    pub(crate) fn set_present_share(&mut self, share: Arc<KeyShare>, cx: &Context) {
        if let Some(held) = self.0.last_mut() {
            held.set_share(share, &cx.local.verifier);
        }
    }

    /// The reply key of this replica in the current epoch.
    pub(crate) fn reply_key(&self, cx: &Context) -> Option<&Arc<IdentityKey>> {
        self.in_epoch(cx.system.epoch())?.reply_key()
    }

    /// The certificate of the current epoch. It may lack the keys of f members.
    pub(crate) fn reply_key_certificate(&self, cx: &Context) -> Option<&Arc<ReplyKeyCertificate>> {
        self.in_epoch(cx.system.epoch())?.certificate.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_crypto::Verifier;
    use smr_crypto::threshold::{GroupKey, KeyShare, ServiceKey};
    use smr_wire::{Epoch, Slot, Timestamp};

    use super::{Held, Keys};
    use crate::replies::Statement;

    fn held(epoch: u32, since: u64) -> Held {
        let key = GroupKey { threshold: 1, service_key: ServiceKey([0; 48]), share_keys: Vec::new() };
        let share = KeyShare::from_secret_bytes(&[1; 34]).expect("a number below the order");
        let mut held = Held::new(Epoch(epoch), Slot(since), key);
        held.set_share(Arc::new(share), &Arc::new(Verifier::new(0)));
        held
    }

    #[test]
    fn each_statement_is_signed_with_the_shares_of_one_epoch_and_earlier_shares_are_erased() {
        let mut keys = Keys::default();
        [held(1, 0), held(2, 40), held(3, 90)].into_iter().for_each(|held| keys.add(held));
        let signs = |keys: &Keys, statement| {
            keys.of(statement).and_then(|held| held.share.is_some().then_some(held.epoch.0))
        };
        let block = |slot| Statement::Block(Slot(slot));
        assert_eq!([40, 41, 90, 91].map(|slot| signs(&keys, block(slot))), [None, Some(2), Some(2), Some(3)]);
        assert_eq!(signs(&keys, Statement::Endpoints(Epoch(2), Timestamp(0))), Some(2));
        keys.erase(Slot(89));
        assert_eq!(signs(&keys, block(90)), Some(2), "it has yet to execute the last block");
        keys.erase(Slot(90));
        assert_eq!([90, 91].map(|slot| signs(&keys, block(slot))), [None, Some(3)]);
        assert!(keys.of(block(90)).is_some(), "shares of others can still be combined");
        assert_eq!([90, 91].map(|slot| keys.of(block(slot)).unwrap().reply_key().is_some()), [false, true]);
    }
}
