//! Asks for [cosigned replies](smr_wire::cosigned), and verifies them.
//!
//! Each channel has its own certificate of reply keys, so a faulty contact cannot spoil the proofs of
//! another. A contact verifies the signatures that it passes on, so a wrong one is its own lie.

use smr_crypto::Digest;
use smr_wire::client::{CommandId, ToContact};
use smr_wire::cosigned::{BadProof, CosignedProof, CosignedReply};
use smr_wire::frames::{Accepts, ClientFrame};
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::stream::Push;
use smr_wire::web::Bound;
use smr_wire::{Reply, ReplyProof};

use super::event::{ContactId, Effect, Report};
use super::exchange::Exchange;
use super::last_proof::LastProof;
use super::{Asked, Invocation};
use crate::outcome::{Lie, Route};

impl Invocation {
    /// The frame that carries the `message` of an [`Effect::Send`] of the last step.
    #[must_use]
    pub fn frame_for(&self, contact: ContactId, message: ToContact) -> ClientFrame {
        match message {
            ToContact::Request(request) if self.contacts.cosigns(contact) => {
                let abouts = CommandId::all(&request.call);
                let accepts =
                    abouts.iter().filter_map(|about| self.asked.get(about)).map(Asked::accepts).min();
                ClientFrame::request(request, accepts.unwrap_or(Accepts::ReplyKeys))
            }
            other => other.into(),
        }
    }

    pub(super) fn reply_keys(&mut self, contact: ContactId, certificate: ReplyKeyCertificate) {
        match certificate.check(self.service, |statement, signature| self.proofs.verify(statement, signature))
        {
            Some(keys) => self.contacts.set_reply_keys(contact, keys),
            None => self.lie(contact, Lie::Signature),
        }
    }

    pub(super) fn cosigned(&mut self, contact: ContactId, reply: CosignedReply) {
        if reply.about.session == Push::SESSION {
            let leaf = Reply::leaf(&Push::CLIENT, &reply.about, &reply.outcome);
            return self
                .pushed(contact, &reply.outcome, |client| client.verify_leaf(contact, &reply.proof, leaf));
        }
        let Some(asked) = self.awaited(contact, reply.about) else { return };
        let route = if reply.proof.is_read() { Route::WithoutSlot } else { Route::Log };
        // It may answer an earlier call with this number, which needed no proof for others.
        if asked.accepts() == Accepts::ServiceKey {
            return self.effects.push(Effect::Report(Report::Surplus(contact)));
        }
        match self.judge_cosigned(contact, &reply, asked) {
            Ok(()) => {
                let CosignedReply { about, outcome, proof } = reply;
                let proof = ReplyProof::Channel { slot: proof.slot() };
                self.accept(contact, Reply { about, outcome, proof }, asked, route);
            }
            // It may answer a request of the earlier call, which is no longer known.
            Err(Lie::Signature)
                if asked.is_repeated
                    && route == Route::WithoutSlot
                    && self.doubts(contact, reply.about, asked.exchange) =>
            {
                self.effects.push(Effect::Report(Report::Surplus(contact)));
            }
            Err(lie) => self.lie(contact, lie),
        }
    }

    fn judge_cosigned(
        &mut self,
        contact: ContactId,
        CosignedReply { about, outcome, proof }: &CosignedReply,
        asked: Asked,
    ) -> Result<(), Lie> {
        let leaves: Vec<Digest> = if proof.is_read() {
            // A contact may still work on an earlier copy of the request, which had more commands.
            let copies = self.exchanges.get(&asked.exchange).into_iter().flat_map(Exchange::signed_copies);
            copies.map(|copy| copy.leaf(about.number, outcome)).collect()
        } else {
            asked.question_for(outcome).iter().map(|question| Bound::leaf(question, outcome)).collect()
        };
        // A command of the log that the service has not read as an envelope has the usual leaf.
        let client = (!proof.is_read()).then_some(self.client);
        let usual = client.iter().map(|client| Reply::leaf(client, about, outcome));
        for leaf in leaves.into_iter().chain(usual) {
            match self.verify_leaf(contact, proof, leaf) {
                Err(Lie::Signature) => {}
                verdict => return verdict.and(asked.check_kind(outcome)),
            }
        }
        Err(Lie::Signature)
    }

    fn verify_leaf(&mut self, contact: ContactId, proof: &CosignedProof, leaf: Digest) -> Result<(), Lie> {
        let keys = self.contacts.reply_keys(contact).ok_or(Lie::Unproven)?;
        if self.last_proof.as_ref().is_some_and(|last| last.covers(keys, proof, leaf, &mut self.climber)) {
            return Ok(());
        }
        match proof.claims(keys, leaf, &mut self.climber) {
            Ok(claims) if self.proofs.verify_claims(&claims) => {
                self.last_proof = LastProof::new(keys, proof, leaf, &mut self.climber);
                Ok(())
            }
            Err(BadProof::Path) => Err(Lie::Path),
            _ => Err(Lie::Signature),
        }
    }
}

impl Asked {
    fn accepts(&self) -> Accepts {
        self.caller.map_or(Accepts::ReplyKeys, |caller| caller.accepts)
    }
}
