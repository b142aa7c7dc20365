//! The way of a reply: the clients that wait at this contact, the blocks of ended slots, and their proofs.

mod cosigning;
mod demand;
mod endpoints;
mod expiry;
mod postponed_requests;
pub(crate) mod pushes;
pub(crate) mod reply_keys;
mod share_timeout;
pub(crate) mod signing;

use std::collections::{BTreeMap, BTreeSet};

use smr_consensus::batch::EntryBody;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::pool::Added;
use smr_consensus::{EngineEvent, Entry};
use smr_crypto::Digest;
use smr_exec::LateOutcome;
use smr_genesis::parameters::config::Config;
use smr_wire::client::{CommandId, FaultModel};
use smr_wire::frames::Accepts;
use smr_wire::{Call, EndpointCertificate, Hint, ReplicaId, Slot, Timestamp};

use self::postponed_requests::Postponed;
use self::pushes::Subscribers;
use self::share_timeout::Awaiting;
use super::context::Context;
use super::view::View;
use crate::interface::effect::{Effect, Observation};
use crate::interface::reads::is_stale_read;
use crate::replies::demand::Demand;
use crate::replies::quota::Quota;
use crate::replies::signers::Signers;
use crate::replies::waiting::{ConnectionId, Waiting};
use crate::replies::{Block, Blocks, Shares, Statement};
use crate::state::sessions::Key;

/// Number of blocks whose clients may not have checked the signature yet.
const BLOCKS_IN_DOUBT: u64 = 64;

#[derive(Clone, Debug)]
pub(crate) struct Replies {
    blocks: Blocks,
    shares: Shares,
    signers: Signers,
    demand: Demand,
    /// See [`Status::accused`](crate::interface::status::Status::accused).
    accused: BTreeSet<ReplicaId>,
    /// Whether the signature that is being combined is checked here.
    combines_checked: bool,
    /// Clients that do not report a wrong signature.
    relying: BTreeSet<ConnectionId>,
    endpoints: Option<EndpointCertificate>,
    /// Time of the last request to renew the endpoint certificate, by this machine's clock.
    renewal_asked: Timestamp,
    waiting: Waiting,
    subscribers: Subscribers,
    postponed: Vec<Postponed>,
    /// Requests that the ordering has not accepted or refused yet. Empty between steps.
    offering: BTreeMap<Digest, Offering>,
    quota: Quota,
    /// Executed slots whose replies are not signed, or not sent to waiting clients.
    unsettled: BTreeSet<Slot>,
    awaiting: Awaiting,
}

impl Replies {
    pub(crate) fn new(config: &Config) -> Replies {
        Replies {
            blocks: Blocks::new(config.blocks_kept, config.blocks_bytes_max),
            shares: Shares::default(),
            signers: Signers::default(),
            demand: Demand::default(),
            accused: BTreeSet::new(),
            combines_checked: false,
            relying: BTreeSet::new(),
            endpoints: None,
            renewal_asked: Timestamp(0),
            waiting: Waiting::default(),
            subscribers: Subscribers::default(),
            postponed: Vec::new(),
            offering: BTreeMap::new(),
            quota: Quota::default(),
            unsettled: BTreeSet::new(),
            awaiting: Awaiting::default(),
        }
    }

    /// The contacts, signed by the service.
    pub(crate) fn endpoint_certificate(&self) -> Option<&EndpointCertificate> {
        self.endpoints.as_ref()
    }

    pub(crate) fn note_relying(&mut self, connection: ConnectionId) {
        self.relying.insert(connection);
    }

    pub(crate) fn on_closed(&mut self, connection: ConnectionId) {
        self.relying.remove(&connection);
        self.waiting.close(connection);
        self.subscribers.close(connection);
        self.drop_postponed_of(connection);
    }

    pub(crate) fn accused(&self) -> &BTreeSet<ReplicaId> {
        &self.accused
    }

    pub(crate) fn forgive_voters(&mut self, certificate: &CheckpointCertificate) {
        certificate.votes.iter().for_each(|(author, _)| self.shares.forgive(*author));
    }

    /// Handles a verified request of a client. Stored replies are sent at once, and other commands are
    /// offered for ordering.
    pub(crate) fn on_request(
        &mut self,
        connection: ConnectionId,
        entry: Entry,
        accepts: Accepts,
        view: &View,
        cx: &mut Context,
    ) {
        let EntryBody::Client(request) = entry.body() else {
            return;
        };
        if is_stale_read(request) {
            return cx.turn_away(connection, &entry);
        }
        if let Call::Close { session } = request.call {
            let is_open = cx.system.sessions.has(request.client, session) && is_proven(&entry, cx);
            return on_close(entry, is_open, view, cx);
        }
        let abouts = CommandId::all(&request.call);
        let about = abouts.first().copied();
        if self.postpones(connection, &entry, accepts, view, cx) {
            return;
        }
        let is_closed = view.health.is_silent() || view.takes_no_commands(cx);
        let is_unready = self.endpoints.is_none() || is_closed || view.transfer.is_wanted();
        if is_unready || !is_proven(&entry, cx) {
            return cx.turn_away(connection, &entry);
        }
        if entry.bytes() > cx.config.request_bytes_max as usize {
            let bytes_max = cx.config.request_bytes_max;
            return cx.hint(connection, about, Hint::TooLarge { bytes_max });
        }
        let keys: Vec<Key> = abouts.iter().map(|about| (request.client, *about)).collect();
        if self.waiting.len_with(&keys) > cx.config.waiting_max as usize {
            return cx.hint(connection, about, Hint::Busy);
        }
        self.subscribe(connection, request, accepts, cx);
        let (mut unsigned, mut answered) = (BTreeSet::new(), true);
        for key in &keys {
            if self.relying.contains(&connection)
                && let Some((slot, _)) = self.blocks.find(key)
            {
                self.blocks.doubt(slot);
                self.blocks.check(slot);
            }
            self.waiting.add(*key, connection, accepts);
            if self.send_reply(key, cx) {
                continue;
            }
            self.give_up_unprovable(key, view, cx);
            match self.blocks.find(key) {
                Some((slot, _)) => {
                    unsigned.insert(slot);
                }
                // The command was ordered and waits on a condition. Its reply will come.
                None if cx.system.parked.contains(key) => self.report_parked(*key, cx),
                None => answered = false,
            }
        }
        for slot in unsigned {
            self.try_cosign(slot, view, cx);
            if self.is_awaited(slot) && !self.try_combine(Statement::Block(slot), view, cx) {
                self.ask_for_proof(slot, view, cx);
                self.demand_proofs(accepts, view.slots.executed().next(), view, cx);
                answered &= !self.is_past_proving(slot, view, cx);
            }
        }
        if !answered {
            self.demand_proofs(accepts, view.slots.executed().next(), view, cx);
            self.offering.insert(entry.digest(), Offering { connection, keys });
            cx.inbox.push_back(EngineEvent::Offer(entry));
        }
    }

    /// Reports to the runtime that a command waits on a condition, if its client waits here.
    pub(crate) fn report_parked(&self, key: Key, cx: &mut Context) {
        let connection = self.waiting.connection(&key);
        cx.effects.extend(connection.map(|connection| Effect::Parked { connection, about: key.1 }));
    }

    /// Handles the word of a client that the signature of its reply is wrong. The client gets the reply
    /// again, with a signature that was checked here.
    pub(crate) fn on_refuted(&mut self, connection: ConnectionId, key: Key, view: &View, cx: &mut Context) {
        let Some((slot, _)) = self.blocks.find(&key) else { return };
        self.waiting.add(key, connection, Accepts::ServiceKey);
        if self.blocks.doubt(slot) && !self.try_combine(Statement::Block(slot), view, cx) {
            self.ask_shares(slot, view, cx);
        }
        self.reply(slot, cx);
    }

    /// Handles the pool's answer to an offered request.
    pub(crate) fn on_offered(&mut self, entry: Digest, added: Added, cx: &mut Context) {
        let Some(Offering { connection, keys }) = self.offering.remove(&entry) else {
            return;
        };
        if added == Added::Full {
            let about = keys.first().map(|(_, about)| *about);
            self.forget(&keys);
            cx.hint(connection, about, Hint::Busy);
        }
    }

    /// Stops waiting for the replies of these commands.
    pub(crate) fn forget(&mut self, keys: &[Key]) {
        for key in keys {
            self.waiting.take(key);
        }
    }

    /// Sends all waiting clients to another contact. This replica may have missed the slots of their
    /// commands, or may no longer answer.
    pub(crate) fn send_away(&mut self, cx: &mut Context) {
        for connection in self.waiting.clear() {
            cx.hint(connection, None, Hint::NotReady);
        }
    }

    /// Marks `slot` as settled if this replica agrees on its block, the wanted shares are there, and no
    /// client waits here for its replies.
    fn settle(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        if !self.unsettled.contains(&slot) {
            return;
        }
        let statement = Statement::Block(slot);
        let digest = self.statement_digest(statement, cx);
        let agrees = digest.is_some_and(|digest| self.shares.agrees(statement, cx.local.me, digest));
        let are_there = (self.has_shares(slot, view) || !self.awaits_shares(slot)) && !self.is_awaited(slot);
        if agrees && (self.blocks.is_proven(slot) || are_there) && self.unsettled.remove(&slot) {
            self.report_settled(view, cx);
        }
    }

    /// Reports to the ordering up to which slot all replies are settled.
    pub(crate) fn report_settled(&self, view: &View, cx: &mut Context) {
        let settled = self.unsettled.first().map_or(view.slots.executed(), |first| first.minus(1));
        cx.inbox.push_back(EngineEvent::Settled(settled));
    }

    fn is_awaited(&self, slot: Slot) -> bool {
        self.blocks.answered_by(slot, &self.waiting).next().is_some()
            || self.subscribers.unsent.contains(&slot)
    }

    /// Executed slots with unsigned replies that clients wait for, oldest first.
    pub(crate) fn awaited_slots(&self) -> Vec<Slot> {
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
    fn reply(&mut self, slot: Slot, cx: &mut Context) {
        let answered: Vec<Key> = self.blocks.answered_by(slot, &self.waiting).collect();
        for key in answered {
            self.send_reply(&key, cx);
        }
        self.push(slot, cx);
    }

    /// Sends the reply to a waiting command, if it has a proof that the client accepts. Returns whether it
    /// did.
    fn send_reply(&mut self, key: &Key, cx: &mut Context) -> bool {
        let proven =
            |place| self.proven_reply(place, self.waiting.connection(key)?, self.waiting.accepts(key)?);
        let Some(effect) = self.blocks.find(key).and_then(proven) else { return false };
        self.waiting.take(key);
        cx.effects.push(effect);
        true
    }

    pub(crate) fn is_waiting(&self, key: &Key) -> bool {
        self.waiting.contains(key)
    }

    /// The connection that waits for the reply to a command.
    pub(crate) fn connection(&self, key: &Key) -> Option<ConnectionId> {
        self.waiting.connection(key)
    }

    pub(crate) fn accepts(&self, key: &Key) -> Option<Accepts> {
        self.waiting.accepts(key)
    }

    pub(crate) fn add_waiting(&mut self, key: Key, connection: ConnectionId, accepts: Accepts) {
        self.waiting.add(key, connection, accepts);
    }

    pub(crate) fn take_waiting(&mut self, key: &Key) -> Option<ConnectionId> {
        self.waiting.take(key)
    }

    /// How many commands would wait for a reply if these did too.
    pub(crate) fn waiting_with(&self, keys: &[Key]) -> usize {
        self.waiting.len_with(keys)
    }

    pub(crate) fn reset_quota(&mut self) {
        self.quota.reset();
    }

    pub(crate) fn tick_signers(&mut self) {
        self.signers.period_passed(self.blocks.oldest());
    }

    pub(crate) fn settle_all(&mut self, view: &View, cx: &mut Context) {
        self.unsettled.clear();
        self.report_settled(view, cx);
    }

    /// Holds nothing against a member that its predecessor has done.
    pub(crate) fn replace_members(&mut self, new: &BTreeSet<ReplicaId>, cx: &Context) {
        new.iter().for_each(|member| self.shares.replace(*member));
        self.accused.retain(|member| cx.local.group.contains(*member) && !new.contains(member));
    }

    pub(crate) fn close_block(&mut self, slot: Slot, block: Block, view: &View, cx: &mut Context) {
        let lost = self.blocks.add(slot, block);
        self.forget(&lost);
        self.shares.prune(self.blocks.oldest());
        self.expect_pushes(slot);
        self.certify(slot, view, cx);
        self.report_settled(view, cx);
    }

    pub(crate) fn accuse(&mut self, replicas: &[ReplicaId]) {
        self.accused.extend(replicas);
    }

    pub(crate) fn note_exposed(&mut self, late: &[LateOutcome]) {
        self.subscribers.note_exposed(late);
    }

    /// An old block needs no share if [the log](Replies::is_past_proving) can repeat all its outcomes.
    fn may_lack_share(&self, slot: Slot, view: &View, cx: &Context) -> bool {
        // Of the last blocks, a share may still prove bad.
        let is_recent = slot > view.slots.executed().minus(BLOCKS_IN_DOUBT);
        let mut members = self.blocks.get(slot).into_iter().flat_map(Block::members);
        let is_only_copy = members.any(|member| cx.system.sessions.lacks_outcome(member.about));
        !self.shares.has(Statement::Block(slot), cx.local.me)
            && (is_recent || (is_only_copy && !self.has_shares(slot, view)))
    }

    pub(crate) fn report_key(
        &mut self,
        qualified: Vec<u16>,
        excluded: Vec<(u16, smr_crypto::dkg::Reason)>,
        view: &View,
        cx: &mut Context,
    ) {
        self.accused.extend(excluded.iter().map(|(dealer, _)| ReplicaId(*dealer)));
        let share = view.keys.present().is_some_and(|held| held.share.is_some());
        cx.report(Observation::KeyGenerated { qualified, excluded, share });
    }

    pub(crate) fn stop_awaiting_shares(&mut self) {
        self.awaiting = Default::default();
    }

    /// Drops the blocks, because the state after `slot` is installed.
    pub(crate) fn reset_blocks(&mut self, slot: Slot) {
        self.unsettled.clear();
        self.blocks.reset(slot);
    }

    pub(crate) fn limit_blocks(&mut self, cx: &Context) {
        self.blocks.limit(cx.config.blocks_kept, cx.config.blocks_bytes_max);
    }

    /// A replica with a wrong state has held correct shares for wrong ones.
    pub(crate) fn forget_accusations(&mut self) {
        self.shares.forget();
        self.accused.clear();
    }
}

/// A request on its way into the pool.
#[derive(Clone, Debug)]
struct Offering {
    connection: ConnectionId,
    keys: Vec<Key>,
}

/// Offers the end of a session for ordering, unless the session is not open: such requests would fill the
/// log. The client waits for no answer, and a session that is not closed gives way by itself.
fn on_close(entry: Entry, is_open: bool, view: &View, cx: &mut Context) {
    if is_open && !view.health.is_silent() && !view.takes_no_commands(cx) {
        cx.inbox.push_back(EngineEvent::Offer(entry));
    }
}

/// Whether the others accept `entry` from this replica. Unless machines do not lie, they check the
/// signature of the client.
fn is_proven(entry: &Entry, cx: &Context) -> bool {
    let EntryBody::Client(request) = entry.body() else { return true };
    cx.local.group.model == FaultModel::Crash || !request.is_unsigned()
}
