//! This replica's [reply key](smr_wire::reply_keys), and the certificate of all of them.
//!
//! ```text
//!   new share -> announcement in the log -> n-f keys listed -> shares on the list -> certificate
//!                                           a late key      -> shares on the list -> certificate
//! ```
//!
//! Until a replica has the certificate of an epoch, it proves replies with the service key.

use std::sync::Arc;

use smr_crypto::IdentityKey;
use smr_crypto::threshold::ServiceSignature;
use smr_wire::Epoch;
use smr_wire::client::FaultModel;
use smr_wire::reply_keys::{ReplyKeyCertificate, ReplyKeys};

use super::Replica;
use crate::replies::Statement;
use crate::state::reply_keys::Announcement;
use crate::state::system::SystemCommand;

impl Replica {
    /// The reply key of this replica in the current epoch.
    pub fn reply_key(&self) -> Option<&Arc<IdentityKey>> {
        self.keys.in_epoch(self.system.epoch())?.reply_key()
    }

    /// The certificate of the current epoch. It may lack the keys of f members.
    pub fn reply_key_certificate(&self) -> Option<&Arc<ReplyKeyCertificate>> {
        self.keys.in_epoch(self.system.epoch())?.certificate.as_ref()
    }

    /// The announced keys, and the one with which this replica signs reads. There is none during a
    /// resharing: the threshold for reads fits only the quorums of the members that announced the keys.
    pub(super) fn read_signer(&self) -> Option<(&ReplyKeys, &IdentityKey)> {
        let (keys, key) = (self.system.reply_keys.as_ref()?, self.reply_key()?);
        let is_listed = keys.of(self.local.me) == Some(key.public());
        (is_listed && !self.makes_shares() && !self.is_silent()).then_some((keys, &**key))
    }

    /// Whether the channel is no proof.
    pub(super) fn uses_reply_keys(&self) -> bool {
        self.local.group.model != FaultModel::Crash || self.config.certified_replies != 0
    }

    /// Offers the reply key to the log, unless it is there. A replay may still find it.
    pub(super) fn announce_reply_key(&mut self) {
        let is_listed = self.system.reply_keys.as_ref().is_some_and(|keys| keys.of(self.local.me).is_some());
        let waits = self.is_silent() || self.takes_no_commands() || self.replaying.is_under_way();
        if !is_listed
            && !waits
            && self.local.votes
            && self.uses_reply_keys()
            && let (Some(key), Some(holder)) = (self.reply_key(), self.system.holder(self.local.me))
        {
            let announcement = Announcement::new(key, holder);
            self.offer_system(&SystemCommand::ReplyKey(announcement));
        }
    }

    /// The statement about the announced keys, once at most f are missing.
    pub(super) fn reply_keys_statement(&self) -> Option<Statement> {
        let list = self.system.reply_keys.as_ref()?;
        let (count, missing) = (u16::try_from(list.count()).ok()?, list.keys.len() - list.count());
        (missing < list.write_threshold.into()).then_some(Statement::ReplyKeys(list.epoch, count))
    }

    pub(super) fn certify_reply_keys(&mut self) {
        if let Some(statement) = self.reply_keys_statement() {
            self.shares.prune_certificates(Statement::ReplyKeys(Epoch(0), 0)..statement);
            self.sign(statement);
        }
    }

    /// Whether the log has keys that this replica's certificate lacks.
    pub(super) fn has_uncertified_keys(&self) -> bool {
        let certified = self.reply_key_certificate().map(|certificate| certificate.keys.count());
        certified < self.system.reply_keys.as_ref().map(ReplyKeys::count)
    }

    /// Exchanges shares on the certificate, unless this replica has it.
    pub(super) fn ask_for_reply_keys(&mut self) {
        if let Some(statement) = self.reply_keys_statement().filter(|_| self.has_uncertified_keys()) {
            self.exchange_shares(statement);
        }
    }

    /// Takes the verified signature of the service on the announced keys.
    pub(super) fn on_reply_keys_certified(&mut self, signature: ServiceSignature) {
        if let Some(keys) = self.system.reply_keys.clone() {
            self.keys.certify(ReplyKeyCertificate { keys, signature });
            self.awaited_slots().into_iter().for_each(|slot| self.try_cosign(slot));
        }
    }
}
