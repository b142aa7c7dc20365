//! Changes of configuration. The log determines each configuration and its last slot; see
//! [`crate::configuration`].
//!
//! A replica enters the next configuration when the checkpoint at the barrier is stable. Then n-f replicas
//! have that state, and lagging replicas can fetch it without any vote of the old configuration.

mod early_messages;
pub(crate) mod later_members;

use std::collections::BTreeSet;
use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::trusted_core::{Operation, Refusal};
use smr_consensus::verified::{Rules, Verified, Verify};
use smr_consensus::{EngineEvent, Group};
use smr_crypto::{PublicKey, Signature};
use smr_genesis::genesis::{Genesis, Member};
use smr_genesis::membership::readmission_certificate::ReadmissionCertificate;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_genesis::membership::zone::ZoneReadmission;
use smr_wire::client::Contact;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, Slot};

use self::early_messages::Early;
use super::context::Context;
use super::handover::Handover;
use super::slots::Slots;
use crate::interface::effect::{Effect, KnownReplicas};
use crate::interface::message::PeerMessage;
use crate::state::configuration::Configuration;
use crate::state::system::{SystemCommand, SystemState};

/// The configuration of a replica, and its knowledge of later ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transition {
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
    administrator: Option<PublicKey>,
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
    pub(crate) fn among(genesis: &Genesis) -> Transition {
        let contacts = genesis.members.iter().map(Member::contact).collect();
        Transition { contacts, ..Transition::default() }
    }

    /// Whether this replica fetches the state of members that it knows from an order.
    pub(crate) fn fetches(&self) -> bool {
        self.later.is_some()
    }

    pub(crate) fn opening(&self) -> Option<&CheckpointCertificate> {
        self.opening.as_ref()
    }

    /// The last slot before the current configuration.
    pub(crate) fn began_after(&self) -> Slot {
        self.opening.as_ref().map(|opening| opening.checkpoint.slot).unwrap_or_default()
    }

    pub(crate) fn attest(&mut self, operation: Operation, cx: &mut Context) {
        self.owed += 1;
        cx.effects.push(Effect::Attest(operation));
    }

    pub(crate) fn on_attested(&mut self, answer: Result<Signature, Refusal>, cx: &mut Context) {
        let transition = &mut *self;
        transition.owed = transition.owed.saturating_sub(1);
        if transition.stale > 0 {
            transition.stale -= 1;
        } else {
            cx.inbox.push_back(EngineEvent::Attested(answer));
        }
    }

    pub(crate) fn on_readmitted(
        &mut self,
        readmission: ReadmissionCertificate,
        slots: &Slots,
        cx: &mut Context,
    ) {
        self.readmission = Some(readmission);
        self.ask_to_rejoin(slots, cx);
    }

    /// The key of a zone alone cannot name an incarnation that this replica does not have.
    pub(crate) fn on_readmitted_in_zone(
        &mut self,
        readmission: ZoneReadmission,
        slots: &Slots,
        cx: &mut Context,
    ) {
        if readmission.readmission.incarnation == cx.incarnations.under(cx.local.group.model) {
            self.zone_readmission = Some(readmission);
            self.ask_to_rejoin(slots, cx);
        }
    }

    /// Offers the readmission certificates to the log, while they can still help. The second one has no
    /// effect.
    pub(crate) fn ask_to_rejoin(&self, slots: &Slots, cx: &mut Context) {
        if let Some(readmission) = self.readmission
            && is_useful(&readmission, cx)
        {
            slots.offer_system(&SystemCommand::Rejoin(readmission), cx);
        }
        if let Some(readmission) = self.zone_readmission.clone()
            && is_useful(&readmission.readmission, cx)
        {
            slots.offer_system(&SystemCommand::RejoinInZone(Box::new(readmission)), cx);
        }
    }

    /// Handles a message of another configuration. One for the next configuration is kept. A sender in an
    /// earlier one receives the state with which the current one began.
    pub(crate) fn on_elsewhere(
        &mut self,
        from: ReplicaId,
        channel: PublicKey,
        configuration: ConfigurationNumber,
        message: smr_consensus::Message,
        cx: &mut Context,
    ) {
        let here = cx.local.group.configuration;
        if configuration > here {
            self.ahead.insert(from);
            // Questions are not kept, because their answers would not count toward the limit for the asker.
            // It repeats them.
            if configuration == here.next() && !message.asks_for_much() {
                self.early.keep(configuration, (from, channel), message);
            }
        } else if configuration < here
            && let Some(opening) = self.opening.clone()
            && self.shown.insert(from)
        {
            let current = cx.system.configurations.current();
            let order = cx.system.resharing.begun(current).cloned().map(Box::new);
            if let Some(order) = order.filter(|order| order.configuration >= configuration) {
                cx.send(from, PeerMessage::Reconfigured(order));
            }
            cx.send(from, PeerMessage::Moved(opening));
        }
    }

    /// Sends the runtime the members of the configuration, or of the later one from which this replica
    /// fetches the state.
    pub(crate) fn regroup(&self, handover: &Handover, cx: &mut Context) {
        let known = Arc::new(self.known_replicas(handover, cx));
        cx.effects.push(Effect::Regroup(known));
    }

    /// The replicas that this one talks to.
    pub(crate) fn known_replicas(&self, handover: &Handover, cx: &Context) -> KnownReplicas {
        let Transition { contacts, members, later, before_later, is_guess, .. } = self;
        let (voters, administrator) = (cx.local.group.clone(), self.administrator(cx));
        let (partner, is_guess) = (handover.partner().cloned(), *is_guess);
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
                    .flat_map(|order| order.groups(cx.service))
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

    /// Handles what the others sent for this configuration before this replica entered it.
    pub(crate) fn take_early(&mut self, cx: &mut Context) {
        for ((from, channel), messages) in self.early.take(cx.local.group.configuration) {
            // Another replica may have had this number.
            if self.contacts.get(from.index()).is_none_or(|contact| contact.key != channel) {
                continue;
            }
            for message in messages {
                let config = &cx.config.consensus;
                let rules = Rules { group: &cx.local.group, config, verifier: &cx.local.verifier };
                let Ok(message) = Verified::check(from, message, &rules) else { break };
                cx.on_ordering(message);
            }
        }
    }

    pub(crate) fn set_administrator(&mut self, administrator: Option<PublicKey>) {
        self.administrator = administrator;
    }

    pub(crate) fn stored_administrator(&self) -> Option<PublicKey> {
        self.administrator
    }

    /// Takes the members of the configuration that `certificate` opens, and forgets all later ones.
    pub(crate) fn begin_with(
        &mut self,
        configuration: &Configuration,
        order: Option<Box<Reconfiguration>>,
        certificate: &CheckpointCertificate,
    ) {
        self.opening = Some(certificate.clone());
        (self.contacts, self.members) = (configuration.contacts(), order);
        (self.later, self.reported, self.is_from_administrator) = (None, None, false);
        self.is_guess = false;
        self.administrator = None;
    }

    pub(crate) fn note_opening(&mut self, certificate: &CheckpointCertificate) {
        self.opening = Some(certificate.clone());
    }

    /// The answers that the trusted core still owes are not for the new ordering.
    pub(crate) fn outdate_attestations(&mut self) {
        self.stale = self.owed;
    }

    /// The key that signs orders now. A replica without a state knows it from its directory only.
    pub(crate) fn administrator(&self, cx: &Context) -> PublicKey {
        self.administrator.unwrap_or(cx.system.configurations.current().administrator)
    }
}

/// A configuration that begins or continues after a certified state.
pub(crate) struct Beginning {
    pub(crate) configuration: Configuration,
    pub(crate) group: Group,
    /// The order with which its members began.
    pub(crate) order: Option<Box<Reconfiguration>>,
}

impl Beginning {
    /// The configuration of `system`, the state that `certificate` proves. If the configuration begins with
    /// it, the state contains the statement about that from now on.
    pub(crate) fn after(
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

fn is_useful(readmission: &ReadmissionCertificate, cx: &Context) -> bool {
    !cx.local.votes
        && readmission.configuration == cx.local.group.configuration
        && !cx.system.configurations.will_name(&readmission.incarnation)
}
