//! Clients of this contact: which of them wait for a reply, and when it is sent.

use std::collections::BTreeSet;

use smr_consensus::batch::EntryBody;
use smr_consensus::pool::Added;
use smr_consensus::{EngineEvent, Entry};
use smr_crypto::Digest;
use smr_crypto::threshold::{GroupKey, ServiceSignature, SignatureShare};
use smr_wire::client::{CommandId, FaultModel};
use smr_wire::frames::Accepts;
use smr_wire::{Call, EndpointCertificate, Hint, ReplicaId, Slot};

use super::{Offering, Replica};
use crate::interface::effect::{Effect, Observation};
use crate::interface::message::PeerMessage;
use crate::interface::reads::is_stale_read;
use crate::replies::signers::Turn;
use crate::replies::waiting::ConnectionId;
use crate::replies::{BlockProof, Enough, Statement};
use crate::state::sessions::Key;

impl Replica {
    /// Handles a verified request of a client. Stored replies are sent at once, and other commands are
    /// offered for ordering.
    pub(super) fn on_request(&mut self, connection: ConnectionId, entry: Entry, accepts: Accepts) {
        let EntryBody::Client(request) = entry.body() else {
            return;
        };
        if is_stale_read(request) {
            return self.turn_away(connection, &entry);
        }
        if let Call::Close { session } = request.call {
            let is_open = self.system.sessions.has(request.client, session) && self.is_proven(&entry);
            return self.on_close(entry, is_open);
        }
        let abouts = CommandId::all(&request.call);
        let about = abouts.first().copied();
        if self.postpones(connection, &entry, accepts) {
            return;
        }
        let is_closed = self.is_silent() || self.takes_no_commands();
        let is_unready = self.endpoints.is_none() || is_closed || self.transfer.is_wanted();
        if is_unready || !self.is_proven(&entry) {
            return self.turn_away(connection, &entry);
        }
        if entry.bytes() > self.config.request_bytes_max as usize {
            let bytes_max = self.config.request_bytes_max;
            return self.hint(connection, about, Hint::TooLarge { bytes_max });
        }
        let keys: Vec<Key> = abouts.iter().map(|about| (request.client, *about)).collect();
        if self.waiting.len_with(&keys) > self.config.waiting_max as usize {
            return self.hint(connection, about, Hint::Busy);
        }
        self.subscribe(connection, request, accepts);
        let (mut unsigned, mut answered) = (BTreeSet::new(), true);
        for key in &keys {
            if self.relying.contains(&connection)
                && let Some((slot, _)) = self.blocks.find(key)
            {
                self.blocks.doubt(slot);
                self.blocks.check(slot);
            }
            self.waiting.add(*key, connection, accepts);
            if self.send_reply(key) {
                continue;
            }
            self.give_up_unprovable(key);
            match self.blocks.find(key) {
                Some((slot, _)) => {
                    unsigned.insert(slot);
                }
                // The command was ordered and waits on a condition. Its reply will come.
                None if self.system.parked.contains(key) => self.report_parked(*key),
                None => answered = false,
            }
        }
        for slot in unsigned {
            self.try_cosign(slot);
            if self.is_awaited(slot) && !self.try_combine(Statement::Block(slot)) {
                self.ask_for_proof(slot);
                self.demand_proofs(accepts, self.executed.next());
                answered &= !self.is_past_proving(slot);
            }
        }
        if !answered {
            self.demand_proofs(accepts, self.executed.next());
            self.offering.insert(entry.digest(), Offering { connection, keys });
            self.inbox.push_back(EngineEvent::Offer(entry));
        }
    }

    /// Reports to the runtime that a command waits on a condition, if its client waits here.
    pub(super) fn report_parked(&mut self, key: Key) {
        let connection = self.waiting.connection(&key);
        self.effects.extend(connection.map(|connection| Effect::Parked { connection, about: key.1 }));
    }

    /// Sends the client to another contact.
    pub(super) fn turn_away(&mut self, connection: ConnectionId, entry: &Entry) {
        if let EntryBody::Client(request) = entry.body() {
            let about = CommandId::all(&request.call).first().copied();
            self.hint(connection, about, Hint::NotReady);
        }
    }

    fn hint(&mut self, connection: ConnectionId, about: Option<CommandId>, hint: Hint) {
        self.effects.push(Effect::Hint { connection, about, hint });
    }

    /// Offers the end of a session for ordering, unless the session is not open: such requests would fill the
    /// log. The client waits for no answer, and a session that is not closed gives way by itself.
    fn on_close(&mut self, entry: Entry, is_open: bool) {
        if is_open && !self.is_silent() && !self.takes_no_commands() {
            self.inbox.push_back(EngineEvent::Offer(entry));
        }
    }

    /// Whether the others accept `entry` from this replica. Unless machines do not lie, they check the
    /// signature of the client.
    fn is_proven(&self, entry: &Entry) -> bool {
        let EntryBody::Client(request) = entry.body() else { return true };
        self.local.group.model == FaultModel::Crash || !request.is_unsigned()
    }

    /// Asks the others for their shares on the block of `slot`, within the limit of this period.
    pub(super) fn ask_shares(&mut self, slot: Slot) {
        if self.quota.may_ask() {
            self.broadcast(PeerMessage::ShareQuery { statement: Statement::Block(slot) });
            self.sign_out_of_turn(slot);
        }
    }

    /// Sends this replica's share on a statement to `from`.
    pub(super) fn on_share_query(&mut self, from: ReplicaId, statement: Statement) {
        if let Some(message) = self.endorsement(statement)
            && self.quota.may_answer(from)
        {
            self.send(from, message);
            if let Statement::Block(slot) = statement
                && self.sign_out_of_turn(slot)
            {
                self.signers.note_query(from);
            }
        }
    }

    /// Signs the block of `slot` although it is the turn of others, since their shares have not come
    /// everywhere. Returns whether this begins a signature.
    pub(super) fn sign_out_of_turn(&mut self, slot: Slot) -> bool {
        let statement = Statement::Block(slot);
        let Some(digest) = self.statement_digest(statement) else { return false };
        let signs = self.shares.agrees(statement, self.local.me, digest)
            && self.shares.of(statement, self.local.me, digest).is_none()
            && self.has_share_for(slot)
            && self.signers.signs_later(slot, digest);
        if signs {
            self.sign(statement);
        }
        signs
    }

    pub(super) fn turn(&self, slot: Slot) -> Turn {
        let size = self.local.group.size();
        let shares = self.keys.of(Statement::Block(slot)).map_or(size, |held| held.key.threshold.into());
        Turn { slot, size, shares }
    }

    /// Proves the replies of an executed slot, or signs them.
    pub(super) fn certify(&mut self, slot: Slot) {
        let Some(block) = self.blocks.get(slot) else { return };
        if self.is_silent() || self.executes_again() || self.replaying.holds_back(slot) {
            return;
        }
        if self.local.group.model == FaultModel::Crash
            && self.config.certified_replies == 0
            && !block.wants_proof()
        {
            // Under crash faults, a reply needs no signature, unless clients ask for it.
            self.blocks.prove(slot, BlockProof::Channel);
            self.reply(slot);
        } else if !block.members().is_empty() {
            self.sign_block(slot);
        }
    }

    /// Contributes to those proofs of the block of `slot` that the contacts want.
    fn sign_block(&mut self, slot: Slot) {
        let (need, wants_shares) = (self.need(slot), self.wants_shares(slot));
        self.renew_demand(slot, need);
        // Proposals wait for unsettled slots, so only shares that are sure to come may count.
        let expects_shares = wants_shares && !self.demand.is_late(slot);
        if self.has_share_for(slot) && (expects_shares || need.is_some()) {
            self.unsettled.insert(slot);
        }
        if wants_shares {
            self.await_shares(slot);
            self.sign_or_agree(slot);
            self.try_combine(Statement::Block(slot));
        } else {
            self.cosign(slot);
            // A command was woken, or an event has come, long after the last request of its kind.
            if need == Some(Accepts::ServiceKey) {
                self.ask_shares(slot);
                self.await_shares(slot);
            }
        }
    }

    /// Signs the block of `slot` if this replica's share is needed. Otherwise it only agrees on the block.
    pub(super) fn sign_or_agree(&mut self, slot: Slot) {
        let statement = Statement::Block(slot);
        let Some(digest) = self.statement_digest(statement) else { return };
        let signs_all = self.is_distant() || self.signers.is_needed();
        let is_signer = self.signers.of(self.turn(slot)).any(|signer| signer == self.local.me);
        if signs_all || (is_signer && self.lacks_shares(slot, digest)) {
            self.sign(statement);
        } else if !self.is_silent() {
            self.agree(statement, digest);
        }
    }

    /// Handles the word of a client that the signature of its reply is wrong. The client gets the reply
    /// again, with a signature that was checked here.
    pub(super) fn on_refuted(&mut self, connection: ConnectionId, key: Key) {
        let Some((slot, _)) = self.blocks.find(&key) else { return };
        self.waiting.add(key, connection, Accepts::ServiceKey);
        if self.blocks.doubt(slot) && !self.try_combine(Statement::Block(slot)) {
            self.ask_shares(slot);
        }
        self.reply(slot);
    }

    /// Handles the pool's answer to an offered request.
    pub(super) fn on_offered(&mut self, entry: Digest, added: Added) {
        let Some(Offering { connection, keys }) = self.offering.remove(&entry) else {
            return;
        };
        if added == Added::Full {
            let about = keys.first().map(|(_, about)| *about);
            self.forget(&keys);
            self.hint(connection, about, Hint::Busy);
        }
    }

    /// Stops waiting for the replies of these commands.
    pub(super) fn forget(&mut self, keys: &[Key]) {
        for key in keys {
            self.waiting.take(key);
        }
    }

    /// Sends all waiting clients to another contact. This replica may have missed the slots of their
    /// commands, or may no longer answer.
    pub(super) fn send_away(&mut self) {
        for connection in self.waiting.clear() {
            self.hint(connection, None, Hint::NotReady);
        }
    }

    /// Adds this replica's share on a statement, and sends it to the others.
    pub(super) fn on_signed(&mut self, statement: Statement, digest: Digest, share: SignatureShare) {
        // The share covers a state that proved to be wrong.
        if self.is_silent() || self.executes_again() || self.statement_digest(statement) != Some(digest) {
            return;
        }
        self.shares.add(statement, self.local.me, digest, share);
        self.endorse(statement);
    }

    /// Agrees on the digest of a block of replies, for which this replica has no share.
    pub(super) fn agree(&mut self, statement: Statement, digest: Digest) {
        if matches!(statement, Statement::Block(_)) {
            self.shares.agree(statement, self.local.me, digest);
            self.endorse(statement);
        }
    }

    fn endorse(&mut self, statement: Statement) {
        if let Some(message) = self.endorsement(statement) {
            self.broadcast(message);
        }
        self.on_agreed(statement);
    }

    pub(super) fn on_agreed(&mut self, statement: Statement) {
        if let Statement::Block(slot) = statement {
            self.try_cosign(slot);
        }
        self.try_combine(statement);
        if let Statement::Block(slot) = statement {
            self.note_shares(slot);
            self.settle(slot);
        }
    }

    /// Marks `slot` as settled if this replica agrees on its block, the wanted shares are there, and no
    /// client waits here for its replies.
    pub(super) fn settle(&mut self, slot: Slot) {
        if !self.unsettled.contains(&slot) {
            return;
        }
        let statement = Statement::Block(slot);
        let digest = self.statement_digest(statement);
        let agrees = digest.is_some_and(|digest| self.shares.agrees(statement, self.local.me, digest));
        let are_there = (self.has_shares(slot) || !self.awaits_shares(slot)) && !self.is_awaited(slot);
        if agrees && (self.blocks.is_proven(slot) || are_there) && self.unsettled.remove(&slot) {
            self.report_settled();
        }
    }

    /// Reports to the ordering up to which slot all replies are settled.
    pub(super) fn report_settled(&mut self) {
        let settled = self.unsettled.first().map_or(self.executed, |first| first.minus(1));
        self.inbox.push_back(EngineEvent::Settled(settled));
    }

    /// Combines the shares on a statement if there are enough of them and a client or the endpoint
    /// certificate needs the result. Returns whether it started.
    pub(super) fn try_combine(&mut self, statement: Statement) -> bool {
        let needed = match statement {
            Statement::Block(slot) => {
                !self.blocks.is_proven(slot) && self.has_shares(slot) && self.is_awaited(slot)
            }
            Statement::ReplyKeys(..) => self.has_uncertified_keys(),
            Statement::Endpoints(_, issued) => {
                self.endpoints.as_ref().is_none_or(|certificate| certificate.endpoints.issued < issued)
            }
        };
        let key = self.keys.of(statement).map(|held| held.key.clone());
        let (Some(key), Some(digest)) = (key, self.statement_digest(statement)) else {
            return false;
        };
        if !needed || self.is_silent() || self.executes_again() {
            return false;
        }
        let Some(shares) = self.shares.begin(statement, digest, self.enough(statement, &key)) else {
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
        self.effects.push(Effect::Combine { statement, digest, is_checked, shares, key });
        true
    }

    /// The replicas that must agree before a signature is made. f+1 can make one. But a correct contact lets
    /// no replica whose memory has failed sign a wrong reply together with f liars.
    pub(super) fn enough(&self, statement: Statement, key: &GroupKey) -> Enough {
        let shares = key.threshold.into();
        match statement {
            Statement::Block(_) => Enough { agree: self.local.group.available(), shares },
            _ => Enough { agree: shares, shares },
        }
    }

    pub(super) fn is_awaited(&self, slot: Slot) -> bool {
        self.blocks.answered_by(slot, &self.waiting).next().is_some()
            || self.subscribers.unsent.contains(&slot)
    }

    /// Handles the result of [`Effect::Combine`].
    pub(super) fn on_combined(
        &mut self,
        (statement, digest): (Statement, Digest),
        signature: Option<ServiceSignature>,
        culprits: &[ReplicaId],
    ) {
        if self.statement_digest(statement) != Some(digest) {
            self.shares.combined(&[]);
            self.combine_next();
            return;
        }
        for faulty in self.shares.combined(culprits) {
            self.accused.insert(faulty);
            self.report(Observation::BadShare(faulty));
        }
        match (statement, signature) {
            // Meanwhile a client came that does not check it.
            (Statement::Block(slot), Some(_)) if self.blocks.is_checked(slot) && !self.combines_checked => {}
            (Statement::Block(slot), Some(signature)) => {
                self.blocks.prove(slot, BlockProof::Signed(signature));
                self.reply(slot);
                self.settle(slot);
            }
            (Statement::Endpoints(_, issued), Some(signature)) => {
                let current = self.system.endpoints.clone().filter(|endpoints| endpoints.issued == issued);
                self.endpoints = current
                    .map(|endpoints| EndpointCertificate { endpoints, signature })
                    .or(self.endpoints.take());
            }
            (Statement::ReplyKeys(..), Some(signature)) => self.on_reply_keys_certified(signature),
            // Only f+1 replicas have signed, so no further share may be on its way.
            (Statement::Block(slot), None) => self.ask_shares(slot),
            (_, None) => {}
        }
        self.combine_next();
    }

    /// Starts the next combination that is needed: the certificates first, then blocks by age.
    pub(super) fn combine_next(&mut self) {
        let blocks = self.awaited_slots().into_iter().map(Statement::Block);
        let mut needed =
            self.endpoints_statement().into_iter().chain(self.reply_keys_statement()).chain(blocks);
        needed.any(|statement| self.try_combine(statement));
    }

    /// Executed slots with unsigned replies that clients wait for, oldest first.
    pub(super) fn awaited_slots(&self) -> Vec<Slot> {
        let mut slots: Vec<Slot> = self
            .waiting
            .commands()
            .filter_map(|key| self.blocks.find(key))
            .map(|(slot, _)| slot)
            .chain(self.subscribers.unsent.iter().copied())
            .filter(|slot| !self.blocks.is_proven(*slot))
            .collect();
        slots.sort_unstable();
        slots.dedup();
        slots
    }

    /// Sends the replies of a proven block to the clients that wait for them.
    pub(super) fn reply(&mut self, slot: Slot) {
        let answered: Vec<Key> = self.blocks.answered_by(slot, &self.waiting).collect();
        for key in answered {
            self.send_reply(&key);
        }
        self.push(slot);
    }

    /// Sends the reply to a waiting command, if it has a proof that the client accepts. Returns whether it
    /// did.
    fn send_reply(&mut self, key: &Key) -> bool {
        let proven =
            |place| self.proven_reply(place, self.waiting.connection(key)?, self.waiting.accepts(key)?);
        let Some(effect) = self.blocks.find(key).and_then(proven) else { return false };
        self.waiting.take(key);
        self.effects.push(effect);
        true
    }

    /// Repeats messages that may have been lost: shares, an unfinished checkpoint vote and key generation.
    pub(super) fn repeat(&mut self) {
        self.quota.reset();
        if self.genesis.durable {
            self.inbox.push_back(EngineEvent::ProposeAhead);
        }
        self.checkpoints.period_passed();
        self.tick_confirming();
        self.tick_results();
        self.tick_converted();
        self.tick_configurations();
        self.tick_orders();
        self.advance_keys();
        self.tick_finishing();
        self.turn_away_postponed();
        self.tick_reads();
        self.tick_program();
        self.tick_swapping();
        self.tick_rollback_detection();
        self.signers.period_passed(self.blocks.oldest());
        self.tick_replay();
        self.tick_idling();
        self.tick_state_size();
        self.tick_blocks();
        self.tick_subscribers();
        self.tick_tuning();
        self.tick_fetching();
        // Missing shares must not hold up the ordering for longer than a period.
        self.unsettled.clear();
        self.report_settled();
        if !self.is_silent()
            && let Some(vote) = self.checkpoints.unfinished()
        {
            self.broadcast(vote);
        }
        self.ask_for_endpoints();
        self.announce_reply_key();
        self.ask_for_reply_keys();
        self.tick_demand();
        self.combine_next();
    }
}
