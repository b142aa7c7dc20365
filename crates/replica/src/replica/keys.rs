//! The service key with this replica's shares of it. After a resharing, the new shares sign later blocks, and
//! the earlier ones only what they had begun to sign.

use std::sync::Arc;

use smr_crypto::threshold::{GroupKey, KeyShare};
use smr_crypto::{IdentityKey, Verifier};
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::{Epoch, ReplicaId, Slot};

use super::Replica;
use crate::interface::effect::{Effect, Observation};
use crate::replies::{Block, Statement};
use crate::state::reply_keys;

/// Number of blocks whose clients may not have checked the signature yet.
const BLOCKS_IN_DOUBT: u64 = 64;

/// Most blocks that are signed before a share is erased. New replies wait behind them.
const LAST_SIGNATURES_MAX: usize = 256;

/// Oldest first. Replicas sign each statement with shares of one epoch, since others do not fit together.
#[derive(Clone, Debug, Default)]
pub(super) struct Keys(Vec<Held>);

/// The key with the shares of one epoch.
#[derive(Clone, Debug)]
pub(super) struct Held {
    pub(super) epoch: Epoch,
    /// The shares sign blocks after this slot.
    since: Slot,
    pub(super) key: Arc<GroupKey>,
    /// `None` if this replica has none, or has erased it.
    pub(super) share: Option<Arc<KeyShare>>,
    /// Derived from the share, and erased with it.
    reply_key: Option<Arc<IdentityKey>>,
    pub(super) certificate: Option<Arc<ReplyKeyCertificate>>,
}

impl Held {
    fn new(epoch: Epoch, since: Slot, key: GroupKey) -> Held {
        Held { epoch, since, key: Arc::new(key), share: None, reply_key: None, certificate: None }
    }

    fn set_share(&mut self, share: Arc<KeyShare>, verifier: &Arc<Verifier>) {
        let reply_key = reply_keys::derive(&share, self.epoch);
        self.reply_key = Some(Arc::new(reply_key.known_to(verifier.clone())));
        self.share = Some(share);
    }

    pub(super) fn reply_key(&self) -> Option<&Arc<IdentityKey>> {
        self.reply_key.as_ref()
    }
}

impl Keys {
    /// The key with the current shares, once there is one.
    pub(super) fn present(&self) -> Option<&Held> {
        self.0.last()
    }

    /// The key with the shares that sign a statement.
    pub(super) fn of(&self, statement: Statement) -> Option<&Held> {
        self.0.iter().rev().find(|held| match statement {
            Statement::Block(slot) => slot > held.since,
            Statement::Endpoints(epoch, _) | Statement::ReplyKeys(epoch, _) => held.epoch == epoch,
        })
    }

    pub(super) fn in_epoch(&self, epoch: Epoch) -> Option<&Held> {
        self.0.iter().find(|held| held.epoch == epoch)
    }

    pub(super) fn certify(&mut self, certificate: ReplyKeyCertificate) {
        if let Some(held) = self.0.iter_mut().find(|held| held.epoch == certificate.keys.epoch) {
            held.certificate = Some(Arc::new(certificate));
        }
    }

    /// Adds the shares of a new epoch. Those of the last one stay for the blocks up to its end.
    fn add(&mut self, mut held: Held) {
        // A state transfer within an epoch brings the same shares again.
        let same = self.in_epoch(held.epoch).filter(|known| known.key == held.key);
        held.certificate = same.and_then(|known| known.certificate.clone());
        self.0.retain(|earlier| earlier.epoch.0 + 1 == held.epoch.0);
        self.0.push(held);
    }

    /// Whether [`Keys::erase`] would erase a share.
    fn has_old(&self, executed: Slot) -> bool {
        self.0.windows(2).any(|pair| pair[0].share.is_some() && pair[1].since <= executed)
    }

    /// Erases the shares that sign nothing after `executed`.
    fn erase(&mut self, executed: Slot) {
        let ends: Vec<Slot> = self.0.iter().skip(1).map(|next| next.since).collect();
        for (held, end) in self.0.iter_mut().zip(ends) {
            if end <= executed {
                held.share = None;
                held.reply_key = None;
            }
        }
    }
}

impl Replica {
    /// Takes the service key and this replica's present share from the replicated state.
    pub(super) fn take_key(&mut self) {
        if let Some(key) = self.system.key.clone() {
            let (epoch, since) = (self.system.epoch(), self.system.resharing.since);
            let share = self.system.key_share(self.local.me, &self.secrets);
            let share = share.ok().map(Arc::new).or(self.handover.take_share(self.local.me.0, &key));
            let mut held = Held::new(epoch, since, key);
            if let Some(share) = share {
                held.set_share(share, &self.local.verifier);
            }
            self.keys.add(held);
        }
        self.certify_endpoints();
        self.certify_reply_keys();
    }

    /// Takes the share of the leaver, if it arrives after the state.
    pub(super) fn inherit_late(&mut self) {
        let Some(held) = self.keys.0.last_mut() else { return };
        if let Some(share) = self.handover.take_share(self.local.me.0, &held.key) {
            held.set_share(share, &self.local.verifier);
            self.certify_endpoints();
            self.certify_reply_keys();
            self.speak(false);
        }
    }

    /// Whether this replica has the share that signs the block of `slot`, for checks.
    pub fn has_share_for(&self, slot: Slot) -> bool {
        self.keys.of(Statement::Block(slot)).is_some_and(|held| held.share.is_some())
    }

    /// Signs a statement with this replica's share, unless its state is wrong.
    pub(super) fn sign(&mut self, statement: Statement) {
        if self.is_silent() {
            return;
        }
        let (Some(held), Some(digest)) = (self.keys.of(statement), self.statement_digest(statement)) else {
            return;
        };
        match held.share.clone() {
            Some(share) => self.effects.push(Effect::Sign { statement, digest, share }),
            None => self.agree(statement, digest),
        }
    }

    /// Erases the shares that this replica no longer needs, after it has executed a slot. First it signs the
    /// blocks that may lack a share, because that is impossible afterwards.
    pub(super) fn erase_shares(&mut self) {
        if !self.keys.has_old(self.executed) || self.executes_again() {
            return;
        }
        let slots: Vec<Slot> = self.blocks.slots().filter(|slot| self.may_lack_share(*slot)).collect();
        for slot in &slots[slots.len().saturating_sub(LAST_SIGNATURES_MAX)..] {
            self.sign(Statement::Block(*slot));
        }
        self.keys.erase(self.executed);
    }

    /// An old block needs no share if [the log](Self::is_past_proving) can repeat all its outcomes.
    fn may_lack_share(&self, slot: Slot) -> bool {
        // Of the last blocks, a share may still prove bad.
        let is_recent = slot > self.executed.minus(BLOCKS_IN_DOUBT);
        let mut members = self.blocks.get(slot).into_iter().flat_map(Block::members);
        let is_only_copy = members.any(|member| self.system.sessions.lacks_outcome(member.about));
        !self.shares.has(Statement::Block(slot), self.local.me)
            && (is_recent || (is_only_copy && !self.has_shares(slot)))
    }

    pub(super) fn report_key(&mut self, qualified: Vec<u16>, excluded: Vec<(u16, smr_crypto::dkg::Reason)>) {
        self.accused.extend(excluded.iter().map(|(dealer, _)| ReplicaId(*dealer)));
        let share = self.keys.present().is_some_and(|held| held.share.is_some());
        self.report(Observation::KeyGenerated { qualified, excluded, share });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_crypto::threshold::ServiceKey;
    use smr_wire::Timestamp;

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
