//! Changes of configuration. The log determines each configuration and its last slot; see
//! [`crate::configuration`].
//!
//! A replica enters the next configuration when the checkpoint at the barrier is stable. Then n-f replicas
//! have that state, and lagging replicas can fetch it without any vote of the old configuration.

use std::collections::BTreeSet;
use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::protocol::EngineTimer;
use smr_consensus::trusted_core::{Operation, Refusal};
use smr_consensus::verified::{Rules, Verified, Verify};
use smr_consensus::{EngineEvent, Entry, EntryBody, Group, LocalReplica, Protocol, SystemEntry};
use smr_crypto::{PublicKey, Signature};
use smr_wire::client::{Contact, FaultModel};
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, Slot};

use super::Replica;
use super::restart::Restarting;
use crate::genesis::{Genesis, Member};
use crate::interface::effect::{Effect, KnownReplicas, Observation, Timer};
use crate::interface::message::PeerMessage;
use crate::interface::status::Halt;
use crate::membership::readmission_certificate::ReadmissionCertificate;
use crate::membership::reconfiguration::{Misfit, Reconfiguration};
use crate::membership::zone::ZoneReadmission;
use crate::orders::Order;
use crate::parameters::version::Version;
use crate::replica::early_messages::Early;
use crate::state::configuration::Configuration;
use crate::state::system::{SystemCommand, SystemState};

/// The configuration of a replica, and its knowledge of later ones.
#[derive(Clone, Debug, Default)]
pub(super) struct Transition {
    /// Where the members of this configuration are.
    contacts: Vec<Contact>,
    /// The order with which these members began.
    members: Option<Box<Reconfiguration>>,
    /// The order of a later configuration, from whose members this replica fetches the state.
    later: Option<Box<Reconfiguration>>,
    /// The order with which the members began whom `later` changes. While `later` is pending, their only
    /// certified state may be the one with which they began.
    before_later: Option<Box<Reconfiguration>>,
    /// An order like `later`, according to a peer. It counts once enough peers are in a later configuration.
    reported: Option<Box<Reconfiguration>>,
    /// Whether the administrator has sent it, so that it counts at once. All previous peers may have left.
    is_from_administrator: bool,
    /// Replicas that were in a later configuration in this period.
    ahead: BTreeSet<ReplicaId>,
    /// Messages for the ordering in the next configuration.
    early: Early,
    /// The administrator's key according to the directory of this replica, until it has a state.
    pub(super) administrator: Option<PublicKey>,
    /// The administrator's readmission certificate for the replica's incarnation.
    readmission: Option<ReadmissionCertificate>,
    /// The same, from the supervisor of the zone.
    zone_readmission: Option<ZoneReadmission>,
    /// The certified state with which this configuration began. `None` for the first one.
    opening: Option<CheckpointCertificate>,
    /// Replicas that were sent `opening` in this period.
    shown: BTreeSet<ReplicaId>,
    /// The slot after which a later configuration began, according to a peer.
    moved: Option<Slot>,
    /// The last executed slot at the end of the last period.
    executed_before: Slot,
    /// Number of periods without progress.
    stood: u32,
    /// Whether this replica follows `later` without the word of a correct peer.
    is_guess: bool,
    /// How often this transfer has lost its goal because the replica turned to other members.
    interruptions: u32,
    /// The last admitted slot when the application last reported that it stands still.
    starved: Option<Slot>,
    /// Number of outstanding requests to the trusted core.
    owed: u64,
    /// How many of them belong to an earlier configuration. These are answered first.
    stale: u64,
}

/// Number of periods without progress after which a replica at the end of its configuration turns to the
/// members of the next one, or back.
const PERIODS_AT_AN_END: u32 = 10;

/// Number of periods in which the guessed members have to show a later state. Peers show it once in a period.
const PERIODS_TO_ANSWER: u32 = 3;

impl Transition {
    /// The members of the first configuration.
    pub(super) fn among(genesis: &Genesis) -> Transition {
        let contacts = genesis.members.iter().map(Member::contact).collect();
        Transition { contacts, ..Transition::default() }
    }

    /// Accepts certificates of the members in `order`, to fetch their state.
    pub(super) fn follow(&mut self, order: Box<Reconfiguration>) {
        (self.later, self.before_later) = (Some(order), None);
    }

    /// Whether it is time to ask the other members. Each interrupted transfer doubles the length of a turn.
    /// So a transfer of any size finally fits into one, and a faulty source cannot prevent the next turn.
    fn has_turn_ended(&self) -> bool {
        self.stood.is_multiple_of(PERIODS_AT_AN_END.saturating_mul(2u32.saturating_pow(self.interruptions)))
    }

    /// Whether the guessed members still have time to show a later state. Only for turns that have not grown.
    fn awaits_answer(&self) -> bool {
        self.stood >= PERIODS_AT_AN_END && self.stood % PERIODS_AT_AN_END < PERIODS_TO_ANSWER
    }

    /// Keeps the newest order, or the administrator's. A faulty peer may repeat an old one without pause.
    fn report(&mut self, order: Box<Reconfiguration>) {
        let is_old = self.reported.as_ref().is_some_and(|known| known.configuration > order.configuration);
        if !is_old && !self.is_from_administrator {
            self.reported = Some(order);
        }
    }

    /// Whether this replica fetches the state of members that it knows from an order.
    pub(super) fn fetches(&self) -> bool {
        self.later.is_some()
    }

    pub(super) fn opening(&self) -> Option<&CheckpointCertificate> {
        self.opening.as_ref()
    }

    /// The last slot before the current configuration.
    pub(super) fn began_after(&self) -> Slot {
        self.opening.as_ref().map(|opening| opening.checkpoint.slot).unwrap_or_default()
    }
}

/// A configuration that begins or continues after a certified state.
pub(super) struct Beginning {
    configuration: Configuration,
    group: Group,
    /// The order with which its members began.
    order: Option<Box<Reconfiguration>>,
}

impl Beginning {
    /// The configuration of `system`, the state that `certificate` proves. If the configuration begins with
    /// it, the state contains the statement about that from now on.
    pub(super) fn after(
        system: &mut SystemState,
        service: ServiceId,
        certificate: &CheckpointCertificate,
    ) -> Beginning {
        let configuration = system.configurations.current().clone();
        let group = configuration.group(service);
        // Only the state with which a configuration begins does not contain the statement about itself.
        let opening = match system.resharing.opening {
            _ if system.version < Version::V0_2_0 => None,
            Some((number, opening)) if number == group.configuration => opening,
            _ => {
                let opening = Some(certificate.checkpoint.statement(&group));
                system.resharing.opening = Some((group.configuration, opening));
                opening
            }
        };
        let order = system.resharing.begun(&configuration).cloned().map(Box::new);
        Beginning { configuration, group: Group { opening, ..group }, order }
    }
}

impl Replica {
    pub(super) fn attest(&mut self, operation: Operation) {
        self.transition.owed += 1;
        self.effects.push(Effect::Attest(operation));
    }

    pub(super) fn on_attested(&mut self, answer: Result<Signature, Refusal>) {
        let transition = &mut self.transition;
        transition.owed = transition.owed.saturating_sub(1);
        if transition.stale > 0 {
            transition.stale -= 1;
        } else {
            self.inbox.push_back(EngineEvent::Attested(answer));
        }
    }

    pub(super) fn on_readmitted(&mut self, readmission: ReadmissionCertificate) {
        self.transition.readmission = Some(readmission);
        self.ask_to_rejoin();
    }

    /// The key of a zone alone cannot name an incarnation that this replica does not have.
    pub(super) fn on_readmitted_in_zone(&mut self, readmission: ZoneReadmission) {
        if readmission.readmission.incarnation == self.incarnations.under(self.local.group.model) {
            self.transition.zone_readmission = Some(readmission);
            self.ask_to_rejoin();
        }
    }

    /// Offers the readmission certificates to the log, while they can still help. The second one has no
    /// effect.
    fn ask_to_rejoin(&mut self) {
        if let Some(readmission) = self.transition.readmission
            && self.is_useful(&readmission)
        {
            self.offer_system(&SystemCommand::Rejoin(readmission));
        }
        // Earlier releases cannot read this command.
        if self.system.version >= Version::V0_2_0
            && let Some(readmission) = self.transition.zone_readmission.clone()
            && self.is_useful(&readmission.readmission)
        {
            self.offer_system(&SystemCommand::RejoinInZone(Box::new(readmission)));
        }
    }

    fn is_useful(&self, readmission: &ReadmissionCertificate) -> bool {
        !self.local.votes
            && readmission.configuration == self.local.group.configuration
            && !self.system.configurations.will_name(&readmission.incarnation)
    }

    /// Handles a message of another configuration. One for the next configuration is kept. A sender in an
    /// earlier one receives the state with which the current one began.
    pub(super) fn on_elsewhere(
        &mut self,
        from: ReplicaId,
        channel: PublicKey,
        configuration: ConfigurationNumber,
        message: smr_consensus::Message,
    ) {
        let here = self.local.group.configuration;
        if configuration > here {
            self.transition.ahead.insert(from);
            // Questions are not kept, because their answers would not count toward the limit for the asker.
            // It repeats them.
            if configuration == here.next() && !message.asks_for_much() {
                self.transition.early.keep(configuration, (from, channel), message);
            }
        } else if configuration < here
            && let Some(opening) = self.transition.opening.clone()
            && self.transition.shown.insert(from)
        {
            let current = self.system.configurations.current();
            let order = self.system.resharing.begun(current).cloned().map(Box::new);
            if let Some(order) = order.filter(|order| order.configuration >= configuration) {
                self.send(from, PeerMessage::Reconfigured(order));
            }
            self.send(from, PeerMessage::Moved(opening));
        }
    }

    /// Handles the order with which the members of a later configuration began, according to a peer.
    pub(super) fn on_reconfigured(&mut self, order: Box<Reconfiguration>) {
        // A faulty peer may repeat an older order than the one that this replica follows.
        let followed = self.transition.later.as_ref().filter(|_| !self.transition.is_guess);
        let newest = followed.map_or(self.local.group.configuration, |order| order.configuration);
        let Transition { later, before_later, .. } = &self.transition;
        let precedes = later.as_ref().is_some_and(|later| later.before == order.next.voters())
            && before_later.as_ref().is_none_or(|known| known.configuration < order.configuration);
        let is_new = order.configuration >= newest;
        if !(is_new || precedes)
            || !order.names(self.local.me, &self.secrets.identity.public())
            || !order.verify(self.service, &self.administrator())
        {
            return;
        }
        if is_new {
            self.transition.report(order);
        } else {
            self.transition.before_later = Some(order);
            self.regroup();
        }
    }

    /// Handles a verified order for another group. If it names a replica that is about to join, that
    /// one looks for the state among these members.
    pub(super) fn on_reconfigure(&mut self, order: Box<Reconfiguration>) {
        let is_newer = self.transition.later.as_ref().is_some_and(|known| {
            order.configuration > known.configuration
                && order.names(self.local.me, &self.secrets.identity.public())
        });
        if is_newer {
            self.transition.is_guess = false;
            self.turn_to(order);
        } else if order.configuration > self.local.group.configuration {
            (self.transition.reported, self.transition.is_from_administrator) = (None, false);
            self.on_reconfigured(order);
            self.transition.is_from_administrator = self.transition.reported.is_some();
        } else {
            self.keep_order(Order::Reconfigure(order));
            self.advance_keys();
        }
    }

    /// Whether the administrator wants a resharing after the current configuration.
    pub(super) fn expects_resharing(&self) -> bool {
        let mut orders =
            self.pending_reconfiguration().into_iter().chain(self.system.resharing.order.as_deref());
        orders.any(|order| order.configuration == self.system.configurations.number())
    }

    /// Reason why the log would not accept the administrator's order now.
    pub(super) fn not_reconfigured(&self) -> Option<Misfit> {
        self.system.may_become(self.pending_reconfiguration()?, &self.genesis).err()
    }

    fn pending_reconfiguration(&self) -> Option<&Reconfiguration> {
        self.orders.iter().find_map(|pending| match &pending.order {
            Order::Reconfigure(order) => Some(&**order),
            _ => None,
        })
    }

    /// Sends the runtime the members of the configuration, or of the later one from which this replica
    /// fetches the state.
    pub(super) fn regroup(&mut self) {
        let known = Arc::new(self.known_replicas());
        self.effects.push(Effect::Regroup(known));
    }

    /// The replicas that this one talks to.
    pub fn known_replicas(&self) -> KnownReplicas {
        let Transition { contacts, members, later, before_later, is_guess, .. } = &self.transition;
        let (voters, administrator) = (self.local.group.clone(), self.administrator());
        let (partner, is_guess) = (self.handover.partner().cloned(), *is_guess);
        match later {
            None => {
                let (order, contacts) = (members.clone(), contacts.clone());
                KnownReplicas { voters, later: Vec::new(), contacts, is_guess, partner, order, administrator }
            }
            Some(order) => KnownReplicas {
                voters,
                later: [order]
                    .into_iter()
                    .chain(before_later)
                    .flat_map(|order| order.groups(self.service))
                    .collect(),
                contacts: order.next.members.iter().map(Member::contact).collect(),
                is_guess,
                partner,
                // After a restart, a stored order counts as certain.
                order: if is_guess { members.clone() } else { Some(order.clone()) },
                administrator,
            },
        }
    }

    /// Handles the state with which a later configuration may have begun.
    ///
    /// If this replica has the same state, it only missed the certificate. Otherwise it waits before it
    /// fetches the state. So a faulty peer cannot make it fetch a state that it is about to reach by
    /// execution.
    pub(super) fn on_moved(&mut self, certificate: CheckpointCertificate) {
        self.transition.moved = self.transition.moved.max(Some(certificate.checkpoint.slot));
        self.settle_checkpoint(certificate);
    }

    /// Notes that the application stands still until another slot is admitted.
    pub(super) fn note_starving(&mut self) {
        self.transition.starved = Some(self.system.slot);
    }

    /// Whether this replica cannot proceed in its configuration. Either it has executed all decided slots, or
    /// the rest waits for further commands, or for the decision on one. These will not come. Other commands
    /// that only take long do not count.
    fn is_at_a_loss(&self) -> bool {
        let decided = self.engine.status().decided;
        let starves = self.transition.starved == Some(self.system.slot);
        let waits = starves || self.cases.are_urgent() || self.confirming.awaits_others();
        decided <= self.executed || (waits && decided == self.system.slot)
    }

    /// Ends a period. Fetches the state of a later configuration if this replica has made no progress.
    pub(super) fn tick_configurations(&mut self) {
        self.transition.shown.clear();
        let before = std::mem::replace(&mut self.transition.executed_before, self.executed);
        self.transition.moved = self.transition.moved.filter(|slot| *slot > self.system.slot);
        let stands = before == self.executed && self.is_at_a_loss();
        if let Some(slot) = self.transition.moved.filter(|_| stands) {
            self.want_state(slot);
        }
        self.transition.stood = if stands { self.transition.stood + 1 } else { 0 };
        if !self.transfer.is_wanted() {
            self.transition.interruptions = 0;
            // The replica has caught up in its configuration, or the guessed members have shown no state.
            if self.transition.is_guess && !self.is_at_the_end() && !self.transition.awaits_answer() {
                self.turn_back();
            }
        }
        let ahead = std::mem::take(&mut self.transition.ahead);
        if stands {
            self.turn_to_next_members(ahead.len());
        }
        self.ask_to_rejoin();
    }

    /// Fetches the state from the members of a later configuration, if one has begun. `ahead` peers say
    /// that they are in it.
    fn turn_to_next_members(&mut self, ahead: usize) {
        let is_sure = ahead >= self.local.group.one_correct() || self.transition.is_from_administrator;
        // A faulty peer may have sent the order early. Then the previous members still need this replica's
        // vote for their last state, or only they can help it. So without a correct witness, it turns to the
        // ones and the others by turns.
        let turn = self.transition.has_turn_ended();
        let is_stranded = self.is_stranded();
        // Certificates of new members verify only while the replica follows their order.
        let may_lag = is_stranded || (ahead > 0 && self.restoring.is_none());
        let may_guess = self.is_confirmed_by_log() || (may_lag && !self.transition.fetches());
        if turn && !is_sure && self.transition.is_guess && (is_stranded || !self.transfer.is_wanted()) {
            self.turn_back();
        } else if (is_sure || (turn && may_guess))
            && let Some(order) = self.transition.reported.take()
        {
            self.transition.is_from_administrator = false;
            if self.transition.later.as_ref() != Some(&order) {
                self.transition.is_guess = !is_sure;
                self.turn_to(order);
            } else if is_sure && std::mem::take(&mut self.transition.is_guess) {
                self.regroup();
            }
        }
    }

    /// Whether this replica waits for a state. If the members that leave have failed, fewer than f+1 of its
    /// peers can be in the next configuration.
    fn is_stranded(&self) -> bool {
        self.transfer.is_wanted() && self.restoring.is_none()
    }

    /// Fetches the state from the members in `order` from now on.
    fn turn_to(&mut self, order: Box<Reconfiguration>) {
        self.transition.follow(order);
        self.ask_other_replicas();
    }

    /// Gives up a guess, and returns to the members of this configuration.
    fn turn_back(&mut self) {
        (self.transition.later, self.transition.is_guess) = (None, false);
        self.ask_other_replicas();
    }

    /// They may have other numbers than the ones that were asked before, and those may have left.
    fn ask_other_replicas(&mut self) {
        self.regroup();
        self.transition.interruptions += u32::from(self.transfer.progress().is_some());
        self.transfer.leave_all();
        if self.restoring.is_none() {
            self.seek_state();
        }
    }

    /// Number of replicas that this one may ask for a state, and how many of them include a correct one.
    pub(super) fn askable(&self) -> (usize, usize) {
        match &self.transition.later {
            Some(order) => (order.next.members.len(), usize::from(order.next.faults) + 1),
            None => (self.local.group.size(), self.local.group.one_correct()),
        }
    }

    /// Whether the log that this replica executed ends with the reported order.
    fn is_confirmed_by_log(&self) -> bool {
        let begun = self.system.resharing.begun(self.system.configurations.current());
        self.is_at_the_end() && begun.is_some() && begun == self.transition.reported.as_deref()
    }

    /// Continues from a stable checkpoint that is on disk: in the next configuration, if it begins with that
    /// state.
    pub(super) fn on_stable(&mut self, certificate: CheckpointCertificate) {
        if self.awaits_host() || !self.enter_configuration(&certificate) {
            self.inbox.push_back(EngineEvent::Stable(certificate));
        }
    }

    /// Starts the ordering in this configuration. `certificate` proves a state in it.
    pub(super) fn join(&mut self, beginning: Beginning, certificate: &CheckpointCertificate) {
        let Beginning { configuration, group, order } = beginning;
        let votes = self.incarnations.votes(self.local.me, &group);
        self.local = LocalReplica { votes, group: Arc::new(group), ..self.local.clone() };
        self.agree_on(configuration.config(&self.genesis));
        self.engine = configuration.protocol.start(self.local.clone(), self.config.consensus.clone());
        self.transition.opening = Some(certificate.clone());
        (self.transition.contacts, self.transition.members) = (configuration.contacts(), order);
        (self.transition.later, self.transition.reported, self.transition.is_from_administrator) =
            (None, None, false);
        self.transition.is_guess = false;
        self.transition.administrator = None;
    }

    /// Enters the next configuration if the state after the certified slot begins one. Returns whether it
    /// did.
    pub(super) fn enter_configuration(&mut self, certificate: &CheckpointCertificate) -> bool {
        if certificate.checkpoint.slot != self.system.slot || !self.is_at_the_end() {
            return false;
        }
        if self.leaves_with(certificate) {
            // The others may still need the state, and the last decisions.
            let number = self.system.configurations.number();
            self.transition.opening = Some(certificate.clone());
            self.halt(Halt::Left(number));
            self.show_opening_to_partner();
            return true;
        }
        // An earlier configuration may have begun without it.
        self.halted.take_if(|why| matches!(why, Halt::Left(_)));
        let (waiting, before) = (self.engine.waiting(), self.local.group.clone());
        let beginning = Beginning::after(&mut self.system, self.service, certificate);
        self.join(beginning, certificate);
        let key = |group: &Group, member: ReplicaId| group.keys.get(member.index()).copied();
        let is_new = |member: &ReplicaId| key(&before, *member) != key(&self.local.group, *member);
        let new: BTreeSet<ReplicaId> = self.local.group.members().filter(is_new).collect();
        new.iter().for_each(|member| self.shares.replace(*member));
        self.accused.retain(|member| self.local.group.contains(*member) && !new.contains(member));
        for timer in [EngineTimer::Request, EngineTimer::NewView, EngineTimer::Status, EngineTimer::Gathering]
        {
            self.effects.push(Effect::Disarm(Timer::Consensus(timer)));
        }
        self.restarting = Restarting::default();
        self.handover.stay();
        self.show_opening_to_partner();
        if self.local.group.is_bound_by_disk() && !before.is_bound_by_disk() {
            self.count_on_store();
        }
        let to = self.local.group.configuration;
        self.regroup();
        if self.local.votes && self.local.group.model == FaultModel::Hybrid {
            self.attest(Operation::Advance { to });
        }
        self.transition.stale = self.transition.owed;
        self.report(Observation::Configuration(to));
        // These slots belong to the old configuration. The state with which the new one begins does not
        // include them.
        self.decided.clear();
        self.forget_results();
        self.foresee_again();
        // The new engine has nothing to vote for yet, so the state comes first. Otherwise its primary would
        // fill the slots from 1 on.
        if let Some(barrier) = self.barrier() {
            self.inbox.push_front(barrier);
        }
        self.inbox.push_front(EngineEvent::Installed(certificate.clone()));
        self.inbox.push_front(EngineEvent::Start);
        // While machines did not lie, members took requests on each other's word. Clients send them again.
        let is_on_word = before.model == FaultModel::Crash && self.local.group.model != FaultModel::Crash;
        if is_on_word {
            self.send_away();
        }
        // The signature of a member that has left proves nothing in the new group.
        let is_signed = |entry: &Entry| match entry.body() {
            EntryBody::Client(_) => !is_on_word,
            EntryBody::System(SystemEntry { author, .. }) => {
                self.local.group.contains(*author) && !new.contains(author)
            }
        };
        self.inbox.extend(waiting.into_iter().filter(is_signed).map(EngineEvent::Offer));
        self.take_early();
        if self.endpoints.as_ref().map(|certified| &certified.endpoints) != self.system.endpoints.as_ref() {
            self.certify_endpoints();
        }
        self.speak(false);
        self.replace_host(certificate.checkpoint.slot);
        true
    }

    /// Whether the state after the certified slot begins a configuration without this replica.
    pub(super) fn leaves_with(&self, certificate: &CheckpointCertificate) -> bool {
        let is_named =
            self.system.configurations.current().names(self.local.me, &self.secrets.identity.public());
        certificate.checkpoint.slot == self.system.slot && self.is_at_the_end() && !is_named
    }

    /// Handles what the others sent for this configuration before this replica entered it.
    fn take_early(&mut self) {
        for ((from, channel), messages) in self.transition.early.take(self.local.group.configuration) {
            // Another replica may have had this number.
            if self.transition.contacts.get(from.index()).is_none_or(|contact| contact.key != channel) {
                continue;
            }
            for message in messages {
                let config = &self.config.consensus;
                let rules = Rules { group: &self.local.group, config, verifier: &self.local.verifier };
                let Ok(message) = Verified::check(from, message, &rules) else { break };
                self.on_ordering(message);
            }
        }
    }

    /// Gives the ordering the last slot of the configuration, if it is known.
    pub(super) fn show_barrier(&mut self) {
        let barrier = self.barrier();
        self.inbox.extend(barrier);
    }

    /// The last slot of the configuration, as an event for the ordering. An engine with entries or
    /// votes must get it before a state above the slot that set it. The window could reach beyond it then.
    fn barrier(&self) -> Option<EngineEvent<smr_consensus::Message>> {
        self.system.configurations.barrier().map(EngineEvent::Barrier)
    }

    /// Whether the last admitted slot ended the configuration, and this replica has not entered the next one.
    pub(super) fn is_at_the_end(&self) -> bool {
        self.system.configurations.number() != self.local.group.configuration
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Genesis;
    use crate::common::{genesis, key, secrets};
    use crate::interface::effect::{Event, Input};
    use crate::interface::message::{Message, Offer};
    use crate::state::configuration::tests::{at, readmission};
    use crate::state::system::SystemState;
    use smr_consensus::checkpoint::Checkpoint;
    use smr_consensus::sync::SyncMessage;
    use smr_consensus::{Entry, EntryBody, ProtocolName, pbft};
    use smr_crypto::{Digest, Verifier};
    use smr_wire::{Call, Request, Timestamp, View};

    /// Replica 2 of a service, with waiting requests.
    fn waiting(genesis: &Arc<Genesis>) -> Replica {
        let (incarnation, verifier) = (key(22).public(), Arc::new(Verifier::new(8)));
        let mut replica = Replica::new(genesis.clone(), ReplicaId(2), secrets(2), incarnation, verifier);
        step(&mut replica, Event::Start);
        for nonce in 0..100 {
            let client = key(u8::try_from(100 + nonce).expect("small"));
            let request = Request::sign(&client, genesis.service(), Call::Open { nonce, window: 1 });
            replica.inbox.push_back(EngineEvent::Offer(Entry::new(EntryBody::Client(request))));
        }
        replica
    }

    fn step(replica: &mut Replica, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        replica.step(Input { clock: Timestamp(1), event }, &mut effects);
        effects
    }

    fn certificate(slot: Slot) -> CheckpointCertificate {
        let checkpoint = Checkpoint { slot, digest: Digest::default() };
        CheckpointCertificate { checkpoint, votes: Vec::new() }
    }

    fn take_over(replica: &mut Replica, slot: Slot, system: SystemState) -> Vec<Effect> {
        let system = SystemState { slot, ..system };
        replica.install(slot, certificate(slot), system);
        replica.run_consensus(Timestamp(2));
        std::mem::take(&mut replica.effects)
    }

    /// The slots that the replica votes for after it has installed the state after `slot`.
    fn votes_after(replica: &mut Replica, slot: Slot, system: SystemState) -> Vec<Slot> {
        let items = take_over(replica, slot, system).into_iter().filter_map(|effect| match effect {
            Effect::Attest(Operation::Endorse { items, .. }) => Some(items),
            _ => None,
        });
        items.flatten().map(|item| item.slot).collect()
    }

    #[test]
    fn a_replica_that_installs_a_state_after_a_readmission_does_not_vote_above_the_barrier() {
        let genesis = Arc::new(genesis(ProtocolName::Ebawa, 1));
        // With a second readmission certificate, the state also belongs to another configuration.
        for earlier in [0, 1] {
            let mut system = SystemState::new(&genesis);
            for configuration in 0..=earlier {
                let seed = 50 + u8::try_from(configuration).expect("small");
                let slot = 10 + 200 * u64::from(configuration);
                let word = readmission(&genesis, 99, 1, configuration, seed);
                let place = at(slot, Version::LATEST);
                assert!(system.configurations.readmit(ReplicaId(1), &word, place, &genesis));
                if configuration < earlier {
                    let barrier = system.configurations.barrier().expect("just admitted");
                    assert!(system.configurations.end_slot(barrier.slot));
                }
            }
            let barrier = system.configurations.barrier().expect("just admitted").slot;
            let mut voted = 0;
            for behind in 0..6 {
                let votes = votes_after(&mut waiting(&genesis), barrier.minus(behind), system.clone());
                assert!(votes.iter().all(|slot| *slot <= barrier), "{votes:?} beyond {barrier}");
                voted += votes.len();
            }
            assert!(voted > 0, "it votes at all");
            let after = votes_after(&mut waiting(&genesis), barrier, SystemState::new(&genesis));
            assert!(after.iter().any(|slot| *slot > barrier), "without a barrier it continues");
        }
    }

    #[test]
    fn a_replica_left_in_an_old_configuration_fetches_the_state_once_it_cannot_proceed() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let asks = |replica: &mut Replica, event| {
            let is_query = |effect: &Effect| {
                matches!(effect, Effect::Send { message: Message::Peer(PeerMessage::StateQuery { .. }), .. })
            };
            step(replica, event).iter().any(is_query)
        };
        let left_behind = |executed| {
            let mut replica = waiting(&genesis);
            take_over(&mut replica, Slot(10), SystemState::new(&genesis));
            replica.executed = executed;
            replica.on_moved(certificate(Slot(40)));
            assert!(!asks(&mut replica, Event::Timer(Timer::Repeat)), "it has had no time to continue");
            replica
        };
        let period = |replica: &mut Replica| asks(replica, Event::Timer(Timer::Repeat));

        assert!(period(&mut left_behind(Slot(10))), "everything is executed");
        let mut at_work = left_behind(Slot(9));
        assert!(!period(&mut at_work) && !period(&mut at_work), "commands may take long");
        assert!(!asks(&mut at_work, Event::Starving) && period(&mut at_work), "they wait for later ones");
    }

    #[test]
    fn the_administrator_leads_a_replica_to_members_that_it_does_not_know() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let mut next = Configuration::first(&genesis).membership();
        let before = next.voters();
        next.members[0].identity = key(70).public();
        next.members[1].identity = key(71).public();
        let order = |configuration| {
            let number = ConfigurationNumber(configuration);
            let signed =
                Reconfiguration::sign(&key(99), genesis.service(), number, before.clone(), next.clone());
            Box::new(signed)
        };
        let follows = |replica: &mut Replica| {
            step(replica, Event::Timer(Timer::Repeat));
            !replica.known_replicas().later.is_empty()
        };
        let mut replica = waiting(&genesis);
        replica.on_reconfigured(order(3));
        assert!(!follows(&mut replica), "a single peer reported it");
        step(&mut replica, Event::Order(Order::Reconfigure(order(0))));
        assert!(!follows(&mut replica), "the log has yet to decide on it");
        step(&mut replica, Event::Order(Order::Reconfigure(order(3))));
        assert!(follows(&mut replica));
    }

    #[test]
    fn a_replica_that_gets_no_state_asks_the_reported_members_and_its_own_by_turns() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, order) = (waiting(&genesis), without(1, &genesis).1);
        let follows_after_a_turn = |replica: &mut Replica| {
            replica.on_reconfigured(order.clone());
            for _ in 0..PERIODS_AT_AN_END {
                step(replica, Event::Timer(Timer::Repeat));
            }
            let known = replica.known_replicas();
            assert_eq!(known.order, None, "a guess is not stored");
            !known.later.is_empty()
        };
        assert!(!follows_after_a_turn(&mut replica), "it does not lag");
        replica.on_moved(certificate(Slot(40)));
        assert_eq!([(); 3].map(|()| follows_after_a_turn(&mut replica)), [true, false, true]);
    }

    #[test]
    fn a_single_peer_that_claims_to_be_ahead_has_three_periods_of_each_turn_to_prove_it() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, order) = (waiting(&genesis), without(1, &genesis).1);
        let follows = |_: &u32| {
            replica.on_reconfigured(order.clone());
            replica.transition.ahead.insert(ReplicaId(0));
            step(&mut replica, Event::Timer(Timer::Repeat));
            assert_eq!(replica.known_replicas().order, None, "a guess is not stored");
            replica.transition.fetches()
        };
        assert_eq!(Vec::from_iter((1..30).filter(follows)), [10, 11, 12, 20, 21, 22]);
    }

    #[test]
    fn a_faulty_peer_hides_neither_a_newer_order_nor_that_of_the_administrator() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let Reconfiguration { before, next, .. } = *without(1, &genesis).1;
        let order = |number| {
            let (number, service) = (ConfigurationNumber(number), genesis.service());
            Box::new(Reconfiguration::sign(&key(99), service, number, before.clone(), next.clone()))
        };
        let mut replica = waiting(&genesis);
        [1, 5, 1].into_iter().for_each(|number| replica.on_reconfigured(order(number)));
        assert_eq!(replica.transition.reported, Some(order(5)));
        step(&mut replica, Event::Order(Order::Reconfigure(order(3))));
        [1, 5].into_iter().for_each(|number| replica.on_reconfigured(order(number)));
        assert_eq!(regrouped(&mut replica).expect("it follows at once").order, Some(order(3)));
    }

    /// A replica that lags, and follows an order that one peer has reported.
    fn guessing(genesis: &Arc<Genesis>) -> (Replica, Box<Reconfiguration>) {
        let (mut replica, order) = (waiting(genesis), without(1, genesis).1);
        replica.on_moved(certificate(Slot(40)));
        replica.on_reconfigured(order.clone());
        for _ in 0..PERIODS_AT_AN_END {
            step(&mut replica, Event::Timer(Timer::Repeat));
        }
        assert!(replica.known_replicas().is_guess);
        (replica, order)
    }

    /// The members that the replica reports to its runtime in the next period.
    fn regrouped(replica: &mut Replica) -> Option<Arc<KnownReplicas>> {
        step(replica, Event::Timer(Timer::Repeat)).into_iter().find_map(|effect| match effect {
            Effect::Regroup(known) => Some(known),
            _ => None,
        })
    }

    #[test]
    fn turns_grow_longer_while_they_interrupt_a_transfer() {
        let (mut replica, order) = guessing(&Arc::new(genesis(ProtocolName::Minbft, 1)));
        let turns = [(); 5].map(|()| {
            let offer = Offer { certificate: certificate(Slot(40)), count: 1, root: Digest::default() };
            replica.on_state_offer(ReplicaId(0), offer);
            assert!(replica.transfer.progress().is_some());
            replica.on_reconfigured(order.clone());
            (1..1000).find(|_| regrouped(&mut replica).is_some()).expect("each turn ends")
        });
        assert_eq!(turns, [10, 20, 40, 80, 160]);
    }

    #[test]
    fn a_replica_that_catches_up_in_its_own_configuration_gives_up_its_guess() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, _) = guessing(&genesis);
        replica.transfer.finish();
        take_over(&mut replica, Slot(40), SystemState::new(&genesis));
        let known = regrouped(&mut replica).expect("it turns back at once");
        assert!(known.later.is_empty() && !known.is_guess);
    }

    #[test]
    fn a_wrong_guess_also_ends_at_the_barrier() {
        let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
        let (mut replica, _) = guessing(&genesis);
        replica.system = without(0, &genesis).0;
        replica.on_moved(certificate(replica.system.slot.next()));
        assert!(replica.is_at_the_end() && replica.transfer.is_wanted());
        let known = (0..PERIODS_AT_AN_END).find_map(|_| regrouped(&mut replica));
        assert!(known.expect("it turns back").later.is_empty());
    }

    #[test]
    fn a_guess_is_stored_once_enough_peers_confirm_it() {
        let (mut replica, order) = guessing(&Arc::new(genesis(ProtocolName::Minbft, 1)));
        replica.on_reconfigured(order.clone());
        replica.transition.ahead.extend([ReplicaId(0), ReplicaId(1)]);
        let known = regrouped(&mut replica).expect("the order is certain");
        assert!(known.order == Some(order) && !known.is_guess);
    }

    /// Accepts an order that replaces the member `leaving`.
    fn replace(system: &mut SystemState, leaving: u8, genesis: &Genesis) -> Box<Reconfiguration> {
        let (number, mut next) =
            (system.configurations.number(), system.configurations.current().membership());
        let before = next.voters();
        next.members[usize::from(leaving)].identity = key(70 + leaving).public();
        let order = Box::new(Reconfiguration::sign(&key(99), genesis.service(), number, before, next));
        system.accept(order.clone(), system.place(), genesis);
        order
    }

    /// The state with which the second configuration begins, without the member `leaving`.
    fn without(leaving: u8, genesis: &Genesis) -> (SystemState, Box<Reconfiguration>) {
        let mut system = SystemState::new(genesis);
        let order = replace(&mut system, leaving, genesis);
        system.slot = system.configurations.barrier().expect("just accepted").slot;
        assert!(system.end_configuration(system.slot, genesis));
        (system, order)
    }

    #[test]
    fn a_primary_that_enters_a_configuration_with_a_barrier_proposes_only_above_the_state() {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        let (mut system, _) = without(1, &genesis);
        replace(&mut system, 3, &genesis);
        let (slot, verifier) = (system.slot.next(), Arc::new(Verifier::new(8)));
        let incarnation = genesis.members[0].incarnation;
        let mut primary = Replica::new(genesis, ReplicaId(0), secrets(0), incarnation, verifier);
        let proposed = take_over(&mut primary, slot, system).into_iter().find_map(|effect| match effect {
            Effect::Broadcast(Message::Consensus(smr_consensus::Message::Pbft(
                pbft::Message::Proposal { slot, .. },
            ))) => Some(slot),
            _ => None,
        });
        assert_eq!(proposed, Some(slot.next()));
    }

    #[test]
    fn a_member_that_leaves_does_not_store_the_state_that_excludes_it() {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        for (leaving, stores) in [(1, true), (2, false)] {
            let mut replica = waiting(&genesis);
            replica.system = without(leaving, &genesis).0;
            let (slot, image) = (replica.system.slot, crate::Snapshot::new(&replica.system, Vec::new()));
            let checkpoint = Checkpoint { slot, digest: image.digest() };
            replica.checkpoints.keep(slot, image);
            replica.settle_checkpoint(CheckpointCertificate { checkpoint, votes: Vec::new() });
            assert_eq!(replica.effects.iter().any(|effect| matches!(effect, Effect::Keep { .. })), stores);
            assert_eq!(replica.halted.is_none(), stores);
        }
    }

    #[test]
    fn a_lagging_member_learns_the_present_group_while_the_next_change_is_pending() {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        let (mut system, present) = without(0, &genesis);
        replace(&mut system, 1, &genesis);
        let mut replica = waiting(&genesis);
        let stored = SystemState::read(&smr_wire::encode(&system), &genesis).expect("just written");
        take_over(&mut replica, stored.slot.next(), stored);
        let status = SyncMessage::Status { view: View(0), installed: true, decided: Slot(0) };
        let status = smr_consensus::Message::Pbft(pbft::Message::SyncMessage(status));
        replica.on_elsewhere(ReplicaId(3), genesis.members[3].channel, ConfigurationNumber(0), status);
        let reported = Message::Peer(PeerMessage::Reconfigured(present));
        assert!(
            replica
                .effects
                .iter()
                .any(|effect| matches!(effect, Effect::Send { message, .. } if *message == reported))
        );
    }

    #[test]
    fn a_member_without_a_state_that_resumes_with_a_pending_order_can_fetch_the_present_state() {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        let mut present = Configuration::first(&genesis).membership();
        let first = present.voters();
        present.members[2].identity = secrets(7).identity.public();
        let (service, number) = (genesis.service(), ConfigurationNumber(1));
        let begun =
            Reconfiguration::sign(&key(99), service, ConfigurationNumber(0), first.clone(), present.clone());
        let order = Reconfiguration::sign(&key(99), service, number, present.voters(), present);
        let found = crate::Found { order: Some(Box::new(order)), ..Default::default() };
        let (incarnation, verifier) = (key(27).public(), Arc::new(Verifier::new(8)));
        let replica = Replica::resume(genesis, ReplicaId(2), secrets(7), incarnation, verifier, found);
        let mut replica = replica.expect("its disk is empty");
        assert!(replica.group().configuration < number);
        let certifiers =
            |replica: &Replica| replica.known_replicas().later.iter().any(|group| group.keys == first.keys);
        assert!(!certifiers(&replica));
        replica.on_reconfigured(Box::new(begun));
        assert!(certifiers(&replica), "they certified the state with which its configuration began");
    }

    #[test]
    fn a_new_member_resumes_with_a_state_from_before_its_time_but_not_with_one_from_after_it() {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        let mut next = Configuration::first(&genesis).membership();
        let before = next.voters();
        next.members[2].identity = secrets(7).identity.public();
        let order = Reconfiguration::sign(&key(99), genesis.service(), ConfigurationNumber(0), before, next);
        let mut system = SystemState::new(&genesis);
        for (configuration, has_left) in [(0u8, false), (1, false), (2, true)] {
            let checkpoint = Some((certificate(system.slot), crate::Snapshot::new(&system, Vec::new())));
            let found =
                crate::Found { checkpoint, order: Some(Box::new(order.clone())), ..Default::default() };
            let (incarnation, verifier) = (key(27).public(), Arc::new(Verifier::new(8)));
            match Replica::resume(genesis.clone(), ReplicaId(2), secrets(7), incarnation, verifier, found) {
                Ok(replica) => assert!(!has_left && replica.transition.fetches() && !replica.votes()),
                Err(why) => assert!(has_left && matches!(why, crate::CannotResume::Left(_)), "{why}"),
            }
            let word = readmission(&genesis, 99, 1, configuration.into(), 50 + configuration);
            let place = at(10 + 200 * u64::from(configuration), Version::LATEST);
            assert!(system.configurations.readmit(ReplicaId(1), &word, place, &genesis));
            let barrier = system.configurations.barrier().expect("just admitted");
            assert!(system.configurations.end_slot(barrier.slot));
        }
    }

    #[test]
    fn a_checkpoint_ahead_of_the_replica_reaches_only_the_engine() {
        let mut replica = waiting(&Arc::new(genesis(ProtocolName::Minbft, 1)));
        replica.settle_checkpoint(certificate(Slot(40)));
        replica.run_consensus(Timestamp(2));
        let lanes = replica.engine().lanes().expect("minbft is of lanes").outline();
        assert_eq!((lanes.state.stable.0, replica.status().stable), (Slot(40), Slot(0)));
    }
}
