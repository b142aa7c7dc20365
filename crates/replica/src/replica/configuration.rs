//! Changes of configuration. The log determines each configuration and its last slot; see
//! [`crate::configuration`].
//!
//! A replica enters the next configuration when the checkpoint at the barrier is stable. Then n-f replicas
//! have that state, and lagging replicas can fetch it without any vote of the old configuration.

mod later_members;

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

impl Transition {
    /// The members of the first configuration.
    pub(super) fn among(genesis: &Genesis) -> Transition {
        let contacts = genesis.members.iter().map(Member::contact).collect();
        Transition { contacts, ..Transition::default() }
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
        if let Some(readmission) = self.transition.zone_readmission.clone()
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
    use crate::interface::message::Message;
    use crate::state::configuration::tests::{at, readmission};
    use crate::state::system::SystemState;
    use smr_consensus::checkpoint::Checkpoint;
    use smr_consensus::quorum::{Ballot, Phase, QuorumCertificate};
    use smr_consensus::sync::SyncMessage;
    use smr_consensus::{Batch, Entry, EntryBody, ProtocolName, Record, Written, pbft};
    use smr_crypto::{Digest, Verifier};
    use smr_wire::{Call, Request, Timestamp, View};

    /// Replica 2 of a service, with waiting requests.
    pub(super) fn waiting(genesis: &Arc<Genesis>) -> Replica {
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

    pub(super) fn step(replica: &mut Replica, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        replica.step(Input { clock: Timestamp(1), event }, &mut effects);
        effects
    }

    pub(super) fn certificate(slot: Slot) -> CheckpointCertificate {
        let checkpoint = Checkpoint { slot, digest: Digest::default() };
        CheckpointCertificate { checkpoint, votes: Vec::new() }
    }

    pub(super) fn take_over(replica: &mut Replica, slot: Slot, system: SystemState) -> Vec<Effect> {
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
                let place = at(slot);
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
    pub(super) fn without(leaving: u8, genesis: &Genesis) -> (SystemState, Box<Reconfiguration>) {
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
        let stored = SystemState::read(&smr_wire::encode(&system)).expect("just written");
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
    fn a_first_member_without_a_snapshot_keeps_its_log_whatever_protocol_follows() {
        let (genesis, first) = (Arc::new(genesis(ProtocolName::Pbft, 1)), ConfigurationNumber(0));
        let mut next = Configuration::first(&genesis).membership();
        let before = next.voters();
        next.protocol = ProtocolName::Paxos;
        let (slot, batch) = (Slot(1), Batch::nil());
        let ballot = Ballot { phase: Phase::Commit, view: View(0), slot, digest: batch.digest() };
        let proof = QuorumCertificate { ballot, votes: Vec::new() }.into();
        let decided =
            Written { configuration: first, record: Record::Decided { slot, proof, batch: Some(batch) } };
        for ended in [first, first.next()] {
            let order =
                Reconfiguration::sign(&key(99), genesis.service(), ended, before.clone(), next.clone());
            let found = crate::Found {
                records: vec![decided.clone()],
                order: Some(Box::new(order)),
                ..Default::default()
            };
            let (incarnation, verifier) = (genesis.members[2].incarnation, Arc::new(Verifier::new(8)));
            let replica =
                Replica::resume(genesis.clone(), ReplicaId(2), secrets(2), incarnation, verifier, found);
            let replica = replica.expect("its disk is whole");
            assert_eq!((replica.group().model, replica.status().decided), (FaultModel::Byzantine, slot));
            assert!(replica.votes() && replica.transition.fetches());
        }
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
            let place = at(10 + 200 * u64::from(configuration));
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
