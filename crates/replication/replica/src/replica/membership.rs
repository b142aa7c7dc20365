//! Leads this replica from one configuration to the next: members, keys, orders and settings.

use std::collections::BTreeSet;
use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::protocol::EngineTimer;
use smr_consensus::trusted_core::Operation;
use smr_consensus::{
    EngineEvent, Entry, EntryBody, Group, LocalReplica, Protocol, Record, SystemEntry, record,
};
use smr_exec::{SlotRules, SlotWork};
use smr_genesis::membership::pairing::{Inherited, Pairing};
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_genesis::membership::secrets::{KeyChange, Secrets};
use smr_genesis::parameters::config::Config;
use smr_genesis::parameters::settings::Settings;
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot, Timestamp};

use super::Replica;
use crate::interface::effect::{Effect, KnownReplicas, Observation, Timer};
use crate::interface::message::{Incoming, PeerMessage};
use crate::interface::status::Halt;
use crate::orders::Order;
use crate::parts::confirming::starting::supervises;
use crate::parts::handover::Reaction;
use crate::parts::keys::Held;
use crate::parts::orders::share_erasure::superseding_key;
use crate::parts::restart::seal;
use crate::parts::slots::Admitted;
use crate::parts::transition::Beginning;
use crate::parts::transition::later_members::Choice;
use crate::state::snapshot::Snapshot;
use crate::state::system::SystemCommand;
use crate::state::system::erasure::NextKey;

impl Replica {
    /// Uses these settings from now on. Those that do not fit change nothing, since the runtime has refused
    /// them with the reason. A running timer may be much longer than the new one, so it starts again.
    pub(super) fn adapt(&mut self, settings: &Settings) {
        let Ok(config) = self.cx.agreed.with(settings) else { return };
        self.cx.settings = Some(settings.clone());
        let before = std::mem::replace(&mut self.cx.config, config);
        self.limit_room();
        if self.cx.config.ceremony_ms != before.ceremony_ms && self.keys.makes_shares(&self.cx) {
            self.cx.arm(Timer::Ceremony, self.cx.config.ceremony_ms);
        }
        let fetches = self.transfer.is_wanted() && !self.health.is_restoring();
        if self.cx.config.transfer_ms != before.transfer_ms && fetches {
            self.cx.arm(Timer::Transfer, self.cx.config.transfer_ms);
        }
        if self.cx.config.consensus != before.consensus {
            self.cx.inbox.push_back(EngineEvent::Adapt(self.cx.config.consensus.clone()));
        }
    }

    /// Uses the agreed settings of another configuration, with the local ones of this replica.
    pub(super) fn agree_on(&mut self, agreed: Config) {
        let with_local = self.cx.settings.as_ref().and_then(|settings| agreed.with(settings).ok());
        self.cx.config = with_local.unwrap_or_else(|| agreed.clone());
        self.cx.agreed = agreed;
        self.limit_room();
    }

    fn limit_room(&mut self) {
        self.replies.limit_blocks(&self.cx);
        self.checkpoints.limit(&self.cx.config, self.cx.local.group.faults);
    }
}

// Changes of configuration; see `parts/transition.rs`.
impl Replica {
    /// The replicas that this one talks to.
    pub fn known_replicas(&self) -> KnownReplicas {
        self.transition.known_replicas(&self.handover, &self.cx)
    }

    /// Continues from a stable checkpoint that is on disk: in the next configuration, if it begins with that
    /// state.
    pub(super) fn on_stable(&mut self, certificate: CheckpointCertificate) {
        if self.releases.awaits_host(&self.health, &self.cx) || !self.enter_configuration(&certificate) {
            self.cx.inbox.push_back(EngineEvent::Stable(certificate));
        }
    }

    /// Starts the ordering in this configuration. `certificate` proves a state in it.
    pub(super) fn join(&mut self, beginning: Beginning, certificate: &CheckpointCertificate) {
        let Beginning { configuration, group, order } = beginning;
        let votes = self.cx.incarnations.votes(self.cx.local.me, &group);
        self.cx.local = LocalReplica { votes, group: Arc::new(group), ..self.cx.local.clone() };
        self.agree_on(configuration.config(&self.cx.genesis));
        self.ordering.start_engine(configuration.protocol, &self.cx);
        self.transition.begin_with(&configuration, order, certificate);
    }

    /// Enters the next configuration if the state after the certified slot begins one. Returns whether it
    /// did.
    pub(super) fn enter_configuration(&mut self, certificate: &CheckpointCertificate) -> bool {
        if certificate.checkpoint.slot != self.cx.system.slot || !self.cx.is_at_the_end() {
            return false;
        }
        if self.leaves_with(certificate) {
            // The others may still need the state, and the last decisions.
            let number = self.cx.system.configurations.number();
            self.transition.note_opening(certificate);
            self.halt(Halt::Left(number));
            self.show_opening_to_partner();
            return true;
        }
        // An earlier configuration may have begun without it.
        self.health.forget_leaving();
        let (waiting, before) = (self.engine().waiting(), self.cx.local.group.clone());
        let beginning = Beginning::after(&mut self.cx.system, self.cx.service, certificate);
        self.join(beginning, certificate);
        let key = |group: &Group, member: ReplicaId| group.keys.get(member.index()).copied();
        let is_new = |member: &ReplicaId| key(&before, *member) != key(&self.cx.local.group, *member);
        let new: BTreeSet<ReplicaId> = self.cx.local.group.members().filter(is_new).collect();
        self.replies.replace_members(&new, &self.cx);
        for timer in [EngineTimer::Request, EngineTimer::NewView, EngineTimer::Status, EngineTimer::Gathering]
        {
            self.cx.effects.push(Effect::Disarm(Timer::Consensus(timer)));
        }
        self.restarting.forget_restart();
        self.handover.stay();
        self.show_opening_to_partner();
        if self.cx.local.group.is_bound_by_disk() && !before.is_bound_by_disk() {
            self.storage.count_on_store();
        }
        let to = self.cx.local.group.configuration;
        self.transition.regroup(&self.handover, &mut self.cx);
        if self.cx.local.votes && self.cx.local.group.model == FaultModel::Hybrid {
            self.transition.attest(Operation::Advance { to }, &mut self.cx);
        }
        self.transition.outdate_attestations();
        self.cx.report(Observation::Configuration(to));
        // These slots belong to the old configuration. The state with which the new one begins does not
        // include them.
        self.slots.drop_decided();
        self.confirming.forget_results();
        // The new engine has nothing to vote for yet, so the state comes first. Otherwise its primary would
        // fill the slots from 1 on.
        if let Some(barrier) = self.barrier() {
            self.cx.inbox.push_front(barrier);
        }
        self.cx.inbox.push_front(EngineEvent::Installed(certificate.clone()));
        self.cx.inbox.push_front(EngineEvent::Start);
        // While machines did not lie, members took requests on each other's word. Clients send them again.
        let is_on_word = before.model == FaultModel::Crash && self.cx.local.group.model != FaultModel::Crash;
        if is_on_word {
            self.replies.send_away(&mut self.cx);
        }
        // The signature of a member that has left proves nothing in the new group.
        let is_signed = |entry: &Entry| match entry.body() {
            EntryBody::Client(_) => !is_on_word,
            EntryBody::System(SystemEntry { author, .. }) => {
                self.cx.local.group.contains(*author) && !new.contains(author)
            }
        };
        self.cx.inbox.extend(waiting.into_iter().filter(is_signed).map(EngineEvent::Offer));
        self.transition.take_early(&mut self.cx);
        if self.endpoint_certificate().map(|certified| &certified.endpoints)
            != self.cx.system.endpoints.as_ref()
        {
            self.replies.certify_endpoints(&view!(self), &mut self.cx);
        }
        self.speaker.speak(false, &view!(self), &mut self.cx);
        self.replace_host(certificate.checkpoint.slot);
        true
    }

    /// Whether the state after the certified slot begins a configuration without this replica.
    pub(super) fn leaves_with(&self, certificate: &CheckpointCertificate) -> bool {
        let is_named = self
            .cx
            .system
            .configurations
            .current()
            .names(self.cx.local.me, &self.cx.secrets.identity.public());
        certificate.checkpoint.slot == self.cx.system.slot && self.cx.is_at_the_end() && !is_named
    }

    /// Gives the ordering the last slot of the configuration, if it is known.
    pub(super) fn show_barrier(&mut self) {
        let barrier = self.barrier();
        self.cx.inbox.extend(barrier);
    }

    /// The last slot of the configuration, as an event for the ordering. An engine with entries or
    /// votes must get it before a state above the slot that set it. The window could reach beyond it then.
    pub(super) fn barrier(&self) -> Option<EngineEvent<smr_consensus::Message>> {
        self.cx.system.configurations.barrier().map(EngineEvent::Barrier)
    }
}

// The search for later members; see `parts/transition/later_members.rs`.
impl Replica {
    /// Handles a verified order for another group. If it names a replica that is about to join, that
    /// one looks for the state among these members.
    fn on_reconfigure(&mut self, order: Box<Reconfiguration>) {
        let is_newer = self.transition.supersedes(&order, &self.cx);
        if is_newer {
            self.transition.note_certain();
            self.turn_to(order);
        } else if order.configuration > self.cx.local.group.configuration {
            self.transition.on_later_order(order, &self.handover, &mut self.cx);
        } else {
            self.keep_order(Order::Reconfigure(order));
            self.advance_keys();
        }
    }

    /// Handles the state with which a later configuration may have begun.
    ///
    /// If this replica has the same state, it only missed the certificate. Otherwise it waits before it
    /// fetches the state. So a faulty peer cannot make it fetch a state that it is about to reach by
    /// execution.
    pub(super) fn on_moved(&mut self, certificate: CheckpointCertificate) {
        self.transition.note_moved(&certificate);
        self.settle_checkpoint(certificate);
    }

    /// Ends a period. Fetches the state of a later configuration if this replica has made no progress.
    pub(super) fn tick_configurations(&mut self) {
        let stands = self.transition.stands_still(&self.slots, &self.ordering, &self.confirming, &self.cx);
        if let Some(slot) = self.transition.moved().filter(|_| stands) {
            self.want_state(slot);
        }
        if self.transition.has_guessed_in_vain(stands, &self.transfer, &self.cx) {
            self.turn_back();
        }
        let ahead = self.transition.take_ahead();
        if stands {
            self.turn_to_next_members(ahead.len());
        }
        self.transition.ask_to_rejoin(&self.slots, &mut self.cx);
    }

    /// Fetches the state from the members of a later configuration, if one has begun. `ahead` peers say
    /// that they are in it.
    fn turn_to_next_members(&mut self, ahead: usize) {
        match self.transition.choose_members(
            ahead,
            &self.transfer,
            &self.health,
            &self.handover,
            &mut self.cx,
        ) {
            Some(Choice::Own) => self.turn_back(),
            Some(Choice::Later(order)) => self.turn_to(order),
            None => {}
        }
    }

    /// Fetches the state from the members in `order` from now on.
    fn turn_to(&mut self, order: Box<Reconfiguration>) {
        self.transition.follow(order);
        self.ask_other_replicas();
    }

    /// Gives up a guess, and returns to the members of this configuration.
    fn turn_back(&mut self) {
        self.transition.follow_none();
        self.ask_other_replicas();
    }

    /// They may have other numbers than the ones that were asked before, and those may have left.
    fn ask_other_replicas(&mut self) {
        self.transition.regroup(&self.handover, &mut self.cx);
        self.transition.count_interruption(&self.transfer);
        self.transfer.leave_all();
        if !self.health.is_restoring() {
            self.seek_state();
        }
    }
}

// A planned replacement; see `parts/handover.rs`.
impl Replica {
    pub(super) fn on_paired(&mut self, pairing: Pairing) {
        let own = self.known_replicas().contacts.get(self.cx.local.me.index()).map(|contact| contact.key);
        self.handover.pair(pairing, own, &self.keys, &self.cx);
        self.transition.regroup(&self.handover, &mut self.cx);
        self.tick_handover();
    }

    /// Handles a message from the other replica with this number.
    pub(super) fn on_partner(&mut self, incoming: Incoming) {
        let me = self.cx.local.me;
        match self.handover.hear(incoming, &self.health, &self.keys, &mut self.cx) {
            Some(Reaction::Forward(message)) => self.on_peer(me, message),
            Some(Reaction::FirstQuery { above, begun }) => {
                self.make_second_checkpoint(above);
                self.on_peer(me, PeerMessage::StateQuery { above, begun });
            }
            Some(Reaction::Leave(next)) => self.halt(Halt::Left(next)),
            Some(Reaction::Inherit) => self.inherit_late(),
            Some(Reaction::SeekCopy) => self.seek_copy(),
            None => {}
        }
    }

    /// An idle service would take none; see [`Inherited::needs_second_copy`].
    fn make_second_checkpoint(&mut self, first: Slot) {
        let is_large =
            self.checkpoints.image(first).is_some_and(|it| it.bytes() > Inherited::SMALL_BYTES_MAX);
        if is_large && first == self.checkpoints.stable() {
            self.on_checkpoint_asked(self.cx.clock);
        }
    }

    pub(super) fn tick_handover(&mut self) {
        if !self.handover.continue_inheriting(&self.transfer, &mut self.cx) {
            return;
        }
        self.seek_copy();
        self.show_opening_to_partner();
        if !self.keys.makes_shares(&self.cx) {
            self.handover.end_handover();
            self.transition.regroup(&self.handover, &mut self.cx);
        }
    }

    /// Reports to the partner that the successor's configuration has begun.
    fn show_opening_to_partner(&mut self) {
        if let Some(opening) = self.transition.opening().filter(|_| self.handover.partner().is_some()) {
            self.cx.send(self.cx.local.me, PeerMessage::Moved(opening.clone()));
        }
    }

    /// Asks for a later state, unless one is being fetched or stored.
    fn seek_copy(&mut self) {
        let stored = self.storage.kept();
        if let Some(copied) = self.handover.copied(&self.keys).filter(|copied| *copied <= stored)
            && !self.health.is_restoring()
            && self.transfer.progress().is_none()
        {
            self.transfer.want(copied.next());
            self.seek_state();
        }
    }

    /// Keeps a state in memory and on disk, so that only its later changes are fetched and written.
    pub(super) fn keep_copy(&mut self, certificate: CheckpointCertificate, image: Snapshot) {
        self.handover.note_copy(&certificate, &image);
        self.transfer.continue_from(image.sections());
        self.cx.effects.push(Effect::Keep { certificate, image: Arc::new(image) });
    }

    pub(super) fn on_copy_kept(&mut self, slot: Slot) {
        if self.handover.count_copy(slot) {
            self.seek_copy();
        }
    }

    /// Fetches the parts of a copy again that have changed in memory.
    pub(super) fn on_copy_not_kept(&mut self) {
        if let Some(stored) = self.handover.drop_copy() {
            self.transfer.begin_again(stored.next());
        }
    }
}

// The service key; see `parts/keys.rs`.
impl Replica {
    /// Takes the service key and this replica's present share from the replicated state.
    pub(super) fn take_key(&mut self) {
        if let Some(key) = self.cx.system.key.clone() {
            let (epoch, since) = (self.cx.system.epoch(), self.cx.system.resharing.since);
            let share = self.cx.system.key_share(self.cx.local.me, &self.cx.secrets);
            let share = share.ok().map(Arc::new).or(self.handover.take_share(self.cx.local.me.0, &key));
            let mut held = Held::new(epoch, since, key);
            if let Some(share) = share {
                held.set_share(share, &self.cx.local.verifier);
            }
            self.keys.add(held);
        }
        self.replies.certify_endpoints(&view!(self), &mut self.cx);
        self.replies.certify_reply_keys(&view!(self), &mut self.cx);
    }

    /// Takes the share of the leaver, if it arrives after the state.
    fn inherit_late(&mut self) {
        let Some(held) = self.keys.present() else { return };
        if let Some(share) = self.handover.take_share(self.cx.local.me.0, &held.key) {
            self.keys.set_present_share(share, &self.cx);
            self.replies.certify_endpoints(&view!(self), &mut self.cx);
            self.replies.certify_reply_keys(&view!(self), &mut self.cx);
            self.speaker.speak(false, &view!(self), &mut self.cx);
        }
    }

    /// Erases the shares that this replica no longer needs, after it has executed a slot. First it signs the
    /// blocks that may lack a share, because that is impossible afterwards.
    pub(super) fn erase_shares(&mut self) {
        if !self.keys.has_old(self.executed()) || self.health.executes_again() {
            return;
        }
        self.replies.sign_last_blocks(&view!(self), &mut self.cx);
        self.keys.erase(self.executed());
    }
}

// Orders of the administrator; see `parts/orders.rs`.
impl Replica {
    pub(super) fn on_order(&mut self, order: Order) {
        if !order.kind().is_valid(&self.cx.genesis)
            || !order.verify(self.cx.service, &self.transition.administrator(&self.cx))
        {
            return;
        }
        match order {
            Order::Reconfigure(order) => self.on_reconfigure(order),
            Order::Checkpoint(_) => {
                self.keep_order(order);
                // The others offer it only if the primary does not.
                self.continue_finishing();
            }
            _ => self.keep_order(order),
        }
    }

    /// Adds a verified order, in place of an earlier one of its kind.
    fn keep_order(&mut self, order: Order) {
        self.orders.add_order(order, &view!(self), &mut self.cx);
        if self.orders.has_urgent_order(&self.pace, &view!(self), &self.cx) {
            self.ordering.extend_log();
        }
    }
}

// A restart without trusted cores; see `parts/restart.rs`.
impl Replica {
    /// Handles the order to seal `configuration`.
    pub(super) fn on_seal(&mut self, configuration: ConfigurationNumber, slot: Slot) {
        // A restart certificate already names the last slot.
        let is_ordered = self.engine().status().sealed.is_some_and(|sealed| sealed.order.is_some());
        if configuration == self.cx.local.group.configuration
            && !self.cx.local.group.is_bound_by_disk()
            && !is_ordered
        {
            seal(record::Seal { configuration, slot, order: None }, &mut self.cx);
        }
    }

    /// Puts the certificate into the next slot, once all slots up to its own are admitted. It has no effect
    /// if the configuration has ended normally, since the other replicas then have that state too.
    pub(super) fn try_restart(&mut self) {
        let Some(certificate) = self.restarting.restart_certificate() else { return };
        let is_there = self.cx.system.slot == certificate.slot;
        let is_free = !self.slots.is_draining() && self.health.has_own_state();
        if !is_there || !is_free || self.cx.is_at_the_end() {
            return;
        }
        let certificate = certificate.clone();
        let (slot, digest) = (self.cx.system.slot.next(), certificate.digest(self.cx.service));
        self.cx.system.begin_slot(slot, &digest, self.cx.system.time);
        self.cx.system.configurations.restart(&certificate);
        let (time, seed) = (self.cx.system.time, self.cx.system.history);
        // Scheduler rounds get no further commands in this configuration.
        let work = SlotWork {
            slot,
            time,
            seed,
            commands: Vec::new(),
            timers: false,
            fill: true,
            rules: SlotRules::default(),
        };
        let mut admitted = Admitted { work, members: Vec::new(), stops: Vec::new() };
        if supervises(&self.cx) {
            self.supervise(&mut admitted, true);
        }
        self.begin_execution(admitted, digest, Default::default());
        assert!(self.cx.system.confirmation.takes_checkpoint(true), "the last slot leaves none open");
        self.begin_checkpoint(slot);
    }

    /// Whether a restart certificate takes the next slot. The disk has only its digest, so a replay cannot
    /// execute that slot until the administrator sends the certificate again.
    pub(super) fn awaits_restart_slot(&self) -> bool {
        self.engine()
            .status()
            .sealed
            .is_some_and(|seal| seal.order.is_some() && seal.slot == self.cx.system.slot)
    }

    /// Checks the records on disk for a seal. A replica that sealed its configuration must not vote in it.
    pub(super) fn found_end(&mut self, records: &[Record]) {
        self.cx.local.votes &= !records.iter().any(|record| matches!(record, Record::Sealed(_)));
    }
}

// The erasure of shares; see `parts/orders/share_erasure.rs`.
impl Replica {
    pub(super) fn on_secrets(&mut self, secrets: Secrets) {
        self.cx.secrets = secrets;
        self.advance_keys();
    }

    /// Takes the next step with the decryption keys, if one is due.
    pub(super) fn advance_keys(&mut self) {
        if let Some(key) = superseding_key(&self.cx) {
            let on_disk = self.storage.kept();
            if on_disk >= self.cx.system.resharing.since {
                self.cx.effects.push(Effect::ChangeKeys(KeyChange::EraseBefore(key)));
            }
        } else if self.cx.system.takes_key_of(self.cx.local.me) && self.needs_next_key() {
            match self.cx.secrets.next_key() {
                None => self.cx.effects.push(Effect::ChangeKeys(KeyChange::MakeNext)),
                Some(key) if self.cx.system.erasure.announced.get(&self.cx.local.me) == Some(&key) => {}
                Some(key) => {
                    // Rounded, so that the pool knows a repeated offer.
                    let at = Timestamp(
                        self.cx.clock.0 - self.cx.clock.0 % self.cx.config.consensus.skew_max_ms.max(1),
                    );
                    self.slots.offer_system(
                        &SystemCommand::NextKey(NextKey { epoch: self.cx.system.epoch(), key, at }),
                        &mut self.cx,
                    );
                }
            }
        }
    }

    /// Whether a resharing is about to begin, or is in progress with a key that this replica has lost.
    fn needs_next_key(&self) -> bool {
        let Some(pending) = &self.cx.system.resharing.pending else {
            return self.orders.expects_resharing(&self.cx);
        };
        let receiver = pending.ceremony().setup().encryption_keys.get(self.cx.local.me.index());
        receiver.is_some_and(|key| self.cx.secrets.decrypting(*key).is_none())
    }
}
