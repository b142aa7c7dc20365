//! Signs blocks with the reply key, and proves them with the signatures of f+1 replicas.
//!
//! ```text
//!   executed -> own signature to the contacts that want it -> n-f equal blocks -> f verified -> replies
//! ```
//!
//! Signing and verifying cost less than the way to a worker and back, so both happen within the step. The
//! contact verifies each signature that it passes on, so a client never blames it for that of a faulty peer.

use smr_crypto::{Claim, Digest, Signature};
use smr_wire::frames::Accepts;
use smr_wire::reply_keys::ReplyKeys;
use smr_wire::{ReplicaId, Slot};

use super::Replies;
use crate::interface::effect::{Effect, Observation};
use crate::interface::message::PeerMessage;
use crate::parts::context::Context;
use crate::parts::view::View;
use crate::replies::waiting::ConnectionId;
use crate::replies::{Cosignatures, Statement};

impl Replies {
    /// Agrees on the block of `slot`, on which no contact wants shares.
    pub(super) fn cosign(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        let statement = Statement::Block(slot);
        let Some(digest) = self.statement_digest(statement, cx) else { return };
        self.shares.agree(statement, cx.local.me, digest);
        let receivers: Vec<ReplicaId> =
            self.demand.receivers(slot).filter(|peer| cx.local.group.contains(*peer)).collect();
        if !receivers.is_empty()
            && let Some(message) = self.endorsement(statement, view, cx)
        {
            receivers.into_iter().for_each(|peer| cx.send(peer, message.clone()));
        }
        self.on_agreed(statement, view, cx);
    }

    /// The message with all that this replica contributes to the proofs of a statement, once it agrees on it.
    pub(super) fn endorsement(
        &mut self,
        statement: Statement,
        view: &View,
        cx: &Context,
    ) -> Option<PeerMessage> {
        let digest = self.statement_digest(statement, cx)?;
        if !self.shares.agrees(statement, cx.local.me, digest) || view.health.is_silent() {
            return None;
        }
        let share = self.shares.of(statement, cx.local.me, digest);
        if let Statement::Block(slot) = statement
            && let Some(signature) = self.own_signature(slot, digest, view, cx)
        {
            return Some(PeerMessage::Cosigned { slot, digest, signature, share });
        }
        let agrees = PeerMessage::Agrees { statement, digest };
        Some(share.map_or(agrees, |share| PeerMessage::ShareOn { statement, digest, share }))
    }

    /// Signs a block on first use. Only a block on which this replica agrees has passed the checks of
    /// [`Replies::certify`].
    fn own_signature(&mut self, slot: Slot, digest: Digest, view: &View, cx: &Context) -> Option<Signature> {
        let (statement, me) = (Statement::Block(slot), cx.local.me);
        if !cx.uses_reply_keys() || view.health.executes_again() || !self.shares.agrees(statement, me, digest)
        {
            return None;
        }
        let known = self.shares.signatures(slot, digest).find(|(signer, _)| *signer == me);
        known.map(|(_, signature)| signature).or_else(|| {
            let held = view.keys.of(statement)?;
            let signature = held.reply_key()?.sign(&ReplyKeys::block_statement(held.epoch, &digest));
            self.shares.cosign(slot, me, digest, signature);
            Some(signature)
        })
    }

    /// Proves the block of `slot` with reply keys and sends its replies, if a client here accepts them and
    /// [enough](crate::parts::replies::signing::enough) replicas agree.
    pub(crate) fn try_cosign(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        let Some(certificate) = view.keys.certificate_for(slot, cx).cloned() else { return };
        let Some(block) = self.blocks.get(slot).filter(|block| !block.is_cosigned()) else { return };
        let digest = block.statement(&cx.service, slot);
        if view.health.is_silent() || view.health.executes_again() || !self.awaits_cosignatures(slot) {
            return;
        }
        // Made while the signatures of the peers are still on their way.
        self.own_signature(slot, digest, view, cx);
        if self.shares.agreeing(Statement::Block(slot), digest).count() >= cx.local.group.available()
            && let Some(signatures) = self.valid_signatures(slot, digest, &certificate.keys, view, cx)
        {
            self.blocks.cosign(slot, Cosignatures { certificate, signatures });
            self.reply(slot, cx);
            self.settle(slot, view, cx);
        }
    }

    fn awaits_cosignatures(&self, slot: Slot) -> bool {
        let accepts = Some(Accepts::ReplyKeys);
        self.blocks.answered_by(slot, &self.waiting).any(|key| self.waiting.accepts(&key) == accepts)
            || self.need_of_pushes(slot) == accepts
    }

    /// As many valid signatures as a proof takes. That of this replica comes first, as it needs no check.
    fn valid_signatures(
        &mut self,
        slot: Slot,
        digest: Digest,
        keys: &ReplyKeys,
        view: &View,
        cx: &mut Context,
    ) -> Option<Vec<(ReplicaId, Signature)>> {
        let (me, statement) = (cx.local.me, ReplyKeys::block_statement(keys.epoch, &digest));
        let own_key = view.keys.in_epoch(keys.epoch)?.reply_key().map(|key| (me, key.public()));
        let mut candidates: Vec<_> = self.shares.signatures(slot, digest).collect();
        candidates.sort_by_key(|(signer, _)| (*signer != me, self.accused.contains(signer)));
        let mut valid = Vec::new();
        for (signer, signature) in candidates {
            let Some(key) = keys.of(signer) else { continue };
            let claim = Claim { key, statement, signature };
            if own_key == Some((signer, key)) || cx.local.verifier.verify_all(&[claim]) {
                valid.push((signer, signature));
            } else {
                self.on_bad_signature(slot, signer, keys, view, cx);
            }
            if valid.len() == usize::from(keys.write_threshold) {
                return Some(valid);
            }
        }
        None
    }

    fn on_bad_signature(
        &mut self,
        slot: Slot,
        signer: ReplicaId,
        keys: &ReplyKeys,
        view: &View,
        cx: &mut Context,
    ) {
        self.shares.drop_signature(slot, signer);
        // After a change of members, the key or the signature may be that of a predecessor.
        let is_proven = keys.epoch == cx.system.epoch()
            && !view.keys.makes_shares(cx)
            && !self.shares.is_inherited(Statement::Block(slot), signer);
        if is_proven && self.accused.insert(signer) {
            cx.report(Observation::BadShare(signer));
        }
    }

    /// The effect that sends the reply at `index` of a block, if that has a proof which the client accepts.
    pub(super) fn proven_reply(
        &self,
        (slot, index): (Slot, usize),
        connection: ConnectionId,
        accepts: Accepts,
    ) -> Option<Effect> {
        let block = self.blocks.get(slot)?;
        if accepts == Accepts::ReplyKeys
            && let Some((reply, certificate)) = block.cosigned_reply(slot, index)
        {
            return Some(Effect::Cosigned { connection, reply, certificate });
        }
        Some(Effect::Reply { connection, reply: block.reply(slot, index)? })
    }
}
