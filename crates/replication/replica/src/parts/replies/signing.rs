//! Signs statements with this replica's share of the service key, and combines the shares of its peers.

use smr_crypto::threshold::{GroupKey, ServiceSignature, SignatureShare};
use smr_crypto::{Digest, Signature};
use smr_wire::client::{Endpoints, FaultModel};
use smr_wire::frames::Accepts;
use smr_wire::reply_keys::ReplyKeys;
use smr_wire::{EndpointCertificate, ReplicaId, Slot};

use super::Replies;
use super::endpoints::endpoints_statement;
use super::reply_keys::{has_uncertified_keys, reply_keys_statement};
use crate::interface::effect::{Effect, Observation};
use crate::interface::message::PeerMessage;
use crate::parts::context::Context;
use crate::parts::view::View;
use crate::replies::{BlockProof, Enough, Statement};
use crate::state::sessions::Key;

/// Most blocks that are signed before a share is erased. New replies wait behind them.
const LAST_SIGNATURES_MAX: usize = 256;

impl Replies {
    /// The digest of a statement, if this replica has computed it.
    pub(super) fn statement_digest(&self, statement: Statement, cx: &Context) -> Option<Digest> {
        match statement {
            Statement::Block(slot) => self.blocks.get(slot).map(|block| block.statement(&cx.service, slot)),
            Statement::ReplyKeys(..) => {
                let current = cx.system.reply_keys.as_ref().map(ReplyKeys::statement);
                current.filter(|_| reply_keys_statement(cx) == Some(statement))
            }
            Statement::Endpoints(..) => {
                let current = cx.system.endpoints.as_ref().map(Endpoints::statement);
                current.filter(|_| endpoints_statement(cx) == Some(statement))
            }
        }
    }

    /// Asks the others for their shares on the block of `slot`, within the limit of this period.
    pub(super) fn ask_shares(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        if self.quota.may_ask() {
            cx.broadcast(PeerMessage::ShareQuery { statement: Statement::Block(slot) });
            self.sign_out_of_turn(slot, view, cx);
        }
    }

    /// Sends this replica's share on a statement to `from`.
    pub(crate) fn on_share_query(
        &mut self,
        from: ReplicaId,
        statement: Statement,
        view: &View,
        cx: &mut Context,
    ) {
        if let Some(message) = self.endorsement(statement, view, cx)
            && self.quota.may_answer(from)
        {
            cx.send(from, message);
            if let Statement::Block(slot) = statement
                && self.sign_out_of_turn(slot, view, cx)
            {
                self.signers.note_query(from);
            }
        }
    }

    /// Signs the block of `slot` although it is the turn of others, since their shares have not come
    /// everywhere. Returns whether this begins a signature.
    pub(super) fn sign_out_of_turn(&mut self, slot: Slot, view: &View, cx: &mut Context) -> bool {
        let statement = Statement::Block(slot);
        let Some(digest) = self.statement_digest(statement, cx) else { return false };
        let signs = self.shares.agrees(statement, cx.local.me, digest)
            && self.shares.of(statement, cx.local.me, digest).is_none()
            && view.keys.has_share_for(slot)
            && self.signers.signs_later(slot, digest);
        if signs {
            self.sign(statement, view, cx);
        }
        signs
    }

    /// Proves the replies of an executed slot, or signs them.
    pub(crate) fn certify(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        let Some(block) = self.blocks.get(slot) else { return };
        if view.health.is_silent() || view.health.executes_again() || view.replaying.holds_back(slot) {
            return;
        }
        if cx.local.group.model == FaultModel::Crash
            && cx.config.certified_replies == 0
            && !block.wants_proof()
        {
            // Under crash faults, a reply needs no signature, unless clients ask for it.
            self.blocks.prove(slot, BlockProof::Channel);
            self.reply(slot, cx);
        } else if !block.members().is_empty() {
            self.sign_block(slot, view, cx);
        }
    }

    /// Contributes to those proofs of the block of `slot` that the contacts want.
    fn sign_block(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        let (need, wants_shares) = (self.need(slot), self.wants_shares(slot, view, cx));
        self.renew_demand(slot, need, view, cx);
        // Proposals wait for unsettled slots, so only shares that are sure to come may count.
        let expects_shares = wants_shares && !self.demand.is_late(slot);
        if view.keys.has_share_for(slot) && (expects_shares || need.is_some()) {
            self.unsettled.insert(slot);
        }
        if wants_shares {
            self.await_shares(slot, view, cx);
            self.sign_or_agree(slot, view, cx);
            self.try_combine(Statement::Block(slot), view, cx);
        } else {
            self.cosign(slot, view, cx);
            // A command was woken, or an event has come, long after the last request of its kind.
            if need == Some(Accepts::ServiceKey) {
                self.ask_shares(slot, view, cx);
                self.await_shares(slot, view, cx);
            }
        }
    }

    /// Signs the block of `slot` if this replica's share is needed. Otherwise it only agrees on the block.
    fn sign_or_agree(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        let statement = Statement::Block(slot);
        let Some(digest) = self.statement_digest(statement, cx) else { return };
        let signs_all = view.ordering.is_distant(cx) || self.signers.is_needed();
        let is_signer = self.signers.of(view.keys.turn(slot, cx)).any(|signer| signer == cx.local.me);
        if signs_all || (is_signer && self.lacks_shares(slot, digest, view, cx)) {
            self.sign(statement, view, cx);
        } else if !view.health.is_silent() {
            self.agree(statement, digest, view, cx);
        }
    }

    /// Adds this replica's share on a statement, and sends it to the others.
    pub(crate) fn on_signed(
        &mut self,
        statement: Statement,
        digest: Digest,
        share: SignatureShare,
        view: &View,
        cx: &mut Context,
    ) {
        // The share covers a state that proved to be wrong.
        if view.health.is_silent()
            || view.health.executes_again()
            || self.statement_digest(statement, cx) != Some(digest)
        {
            return;
        }
        self.shares.add(statement, cx.local.me, digest, share);
        self.endorse(statement, view, cx);
    }

    /// Agrees on the digest of a block of replies, for which this replica has no share.
    fn agree(&mut self, statement: Statement, digest: Digest, view: &View, cx: &mut Context) {
        if matches!(statement, Statement::Block(_)) {
            self.shares.agree(statement, cx.local.me, digest);
            self.endorse(statement, view, cx);
        }
    }

    fn endorse(&mut self, statement: Statement, view: &View, cx: &mut Context) {
        if let Some(message) = self.endorsement(statement, view, cx) {
            cx.broadcast(message);
        }
        self.on_agreed(statement, view, cx);
    }

    pub(super) fn on_agreed(&mut self, statement: Statement, view: &View, cx: &mut Context) {
        if let Statement::Block(slot) = statement {
            self.try_cosign(slot, view, cx);
        }
        self.try_combine(statement, view, cx);
        if let Statement::Block(slot) = statement {
            self.note_shares(slot, view, cx);
            self.settle(slot, view, cx);
        }
    }

    /// Combines the shares on a statement if there are enough of them and a client or the endpoint
    /// certificate needs the result. Returns whether it started.
    pub(super) fn try_combine(&mut self, statement: Statement, view: &View, cx: &mut Context) -> bool {
        let needed = match statement {
            Statement::Block(slot) => {
                !self.blocks.is_proven(slot) && self.has_shares(slot, view) && self.is_awaited(slot)
            }
            Statement::ReplyKeys(..) => has_uncertified_keys(view.keys, cx),
            Statement::Endpoints(_, issued) => {
                self.endpoints.as_ref().is_none_or(|certificate| certificate.endpoints.issued < issued)
            }
        };
        let key = view.keys.of(statement).map(|held| held.key.clone());
        let (Some(key), Some(digest)) = (key, self.statement_digest(statement, cx)) else {
            return false;
        };
        if !needed || view.health.is_silent() || view.health.executes_again() {
            return false;
        }
        let Some(shares) = self.shares.begin(statement, digest, enough(statement, &key, cx)) else {
            return false;
        };
        let is_checked = match statement {
            Statement::Block(slot) => {
                let relies = |key: Key| {
                    self.waiting.connection(&key).is_some_and(|connection| self.relying.contains(&connection))
                };
                if self.blocks.answered_by(slot, &self.waiting).any(relies) {
                    self.blocks.check(slot);
                }
                self.blocks.is_checked(slot)
            }
            Statement::Endpoints(..) | Statement::ReplyKeys(..) => true,
        };
        self.combines_checked = is_checked;
        cx.effects.push(Effect::Combine { statement, digest, is_checked, shares, key });
        true
    }

    /// Starts the next combination that is needed: the certificates first, then blocks by age.
    pub(crate) fn combine_next(&mut self, view: &View, cx: &mut Context) {
        let blocks = self.awaited_slots().into_iter().map(Statement::Block);
        let mut needed = endpoints_statement(cx).into_iter().chain(reply_keys_statement(cx)).chain(blocks);
        needed.any(|statement| self.try_combine(statement, view, cx));
    }

    /// Uses the result of a combination. A signature on the reply keys is returned, for the keys to keep.
    pub(crate) fn take_combined(
        &mut self,
        (statement, digest): (Statement, Digest),
        signature: Option<ServiceSignature>,
        culprits: &[ReplicaId],
        view: &View,
        cx: &mut Context,
    ) -> Option<ServiceSignature> {
        if self.statement_digest(statement, cx) != Some(digest) {
            self.shares.combined(&[]);
            return None;
        }
        for faulty in self.shares.combined(culprits) {
            self.accused.insert(faulty);
            cx.report(Observation::BadShare(faulty));
        }
        match (statement, signature) {
            // Meanwhile a client came that does not check it.
            (Statement::Block(slot), Some(_)) if self.blocks.is_checked(slot) && !self.combines_checked => {}
            (Statement::Block(slot), Some(signature)) => {
                self.blocks.prove(slot, BlockProof::Signed(signature));
                self.reply(slot, cx);
                self.settle(slot, view, cx);
            }
            (Statement::Endpoints(_, issued), Some(signature)) => {
                let current = cx.system.endpoints.clone().filter(|endpoints| endpoints.issued == issued);
                self.endpoints = current
                    .map(|endpoints| EndpointCertificate { endpoints, signature })
                    .or(self.endpoints.take());
            }
            (Statement::ReplyKeys(..), Some(signature)) => return Some(signature),
            // Only f+1 replicas have signed, so no further share may be on its way.
            (Statement::Block(slot), None) => self.ask_shares(slot, view, cx),
            (_, None) => {}
        }
        None
    }

    /// Signs a statement with this replica's share, unless its state is wrong.
    pub(crate) fn sign(&mut self, statement: Statement, view: &View, cx: &mut Context) {
        if view.health.is_silent() {
            return;
        }
        let (Some(held), Some(digest)) = (view.keys.of(statement), self.statement_digest(statement, cx))
        else {
            return;
        };
        match held.share.clone() {
            Some(share) => cx.effects.push(Effect::Sign { statement, digest, share }),
            None => self.agree(statement, digest, view, cx),
        }
    }

    /// Signs the blocks that may still need this replica's share, before that is erased.
    pub(crate) fn sign_last_blocks(&mut self, view: &View, cx: &mut Context) {
        let slots: Vec<Slot> =
            self.blocks.slots().filter(|slot| self.may_lack_share(*slot, view, cx)).collect();
        for slot in &slots[slots.len().saturating_sub(LAST_SIGNATURES_MAX)..] {
            self.sign(Statement::Block(*slot), view, cx);
        }
    }

    pub(crate) fn on_share(
        &mut self,
        from: ReplicaId,
        statement: Statement,
        digest: Digest,
        share: SignatureShare,
        view: &View,
        cx: &mut Context,
    ) {
        if self.wants_share(statement, cx) {
            self.shares.add(statement, from, digest, share);
            self.on_agreed(statement, view, cx);
        }
    }

    pub(crate) fn on_cosigned(
        &mut self,
        from: ReplicaId,
        (slot, digest): (Slot, Digest),
        signature: Signature,
        share: Option<SignatureShare>,
        view: &View,
        cx: &mut Context,
    ) {
        let statement = Statement::Block(slot);
        if self.wants_share(statement, cx) {
            self.shares.cosign(slot, from, digest, signature);
            if let Some(share) = share {
                self.shares.add(statement, from, digest, share);
            }
            self.on_agreed(statement, view, cx);
        }
    }

    fn wants_share(&self, statement: Statement, cx: &Context) -> bool {
        match statement {
            Statement::Block(slot) => self.blocks.wants(slot),
            // Only shares on the current endpoint certificate are useful.
            Statement::Endpoints(..) => endpoints_statement(cx) == Some(statement),
            // The sender may have admitted more announcements than this replica.
            Statement::ReplyKeys(epoch, count) => {
                epoch == cx.system.epoch() && usize::from(count) <= cx.local.group.size()
            }
        }
    }

    pub(crate) fn on_agrees(
        &mut self,
        from: ReplicaId,
        statement: Statement,
        digest: Digest,
        view: &View,
        cx: &mut Context,
    ) {
        if self.wants_share(statement, cx) {
            self.shares.agree(statement, from, digest);
            self.on_agreed(statement, view, cx);
        }
    }
}

/// The replicas that must agree before a signature is made. f+1 can make one. But a correct contact lets
/// no replica whose memory has failed sign a wrong reply together with f liars.
pub(crate) fn enough(statement: Statement, key: &GroupKey, cx: &Context) -> Enough {
    let shares = key.threshold.into();
    match statement {
        Statement::Block(_) => Enough { agree: cx.local.group.available(), shares },
        _ => Enough { agree: shares, shares },
    }
}
