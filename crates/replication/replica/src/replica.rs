//! The replica itself: one `step` over its parts. The files of this module coordinate the parts, one subject
//! each. They call the methods of parts, and cannot name their fields.

/// The [`View`](crate::parts::view::View) of a replica. A method would borrow the parts above the view too.
macro_rules! view {
    ($replica:expr) => {
        crate::parts::view::View {
            checkpoints: &$replica.checkpoints,
            transfer: &$replica.transfer,
            health: &$replica.health,
            slots: &$replica.slots,
            ordering: &$replica.ordering,
            storage: &$replica.storage,
            keys: &$replica.keys,
            finishing: &$replica.finishing,
            releases: &$replica.releases,
            replaying: &$replica.replaying,
            confirming: &$replica.confirming,
            transition: &$replica.transition,
        }
    };
}

mod admission;
mod checkpoints;
mod confirmation;
mod events;
mod inspection;
mod membership;
mod releases;
mod repair;
mod resuming;
#[cfg(test)]
mod tests;

pub use self::resuming::{CannotResume, Dump, Found};

use std::collections::VecDeque;
use std::sync::Arc;

use smr_consensus::{Group, LocalReplica, ProtocolName};
use smr_crypto::Verifier;
use smr_genesis::genesis::Genesis;
use smr_genesis::membership::incarnations::Incarnations;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_genesis::membership::secrets::Secrets;
use smr_wire::{ConfigurationNumber, ReplicaId, Timestamp};

use crate::checkpoints::checkpoint::Checkpoints;
use crate::checkpoints::transfer::Transfer;
use crate::interface::effect::{Effect, Input};
use crate::parts::adopting::Adopting;
use crate::parts::confirming::Confirming;
use crate::parts::context::Context;
use crate::parts::fallbacks::Answered;
use crate::parts::finishing::Finishing;
use crate::parts::handover::Handover;
use crate::parts::health::Health;
use crate::parts::key_fetching::Fetching;
use crate::parts::key_generation::Speaker;
use crate::parts::keys::Keys;
use crate::parts::ordering::Ordering;
use crate::parts::orders::Orders;
use crate::parts::reads::Reading;
use crate::parts::releases::Releases;
use crate::parts::replay::Replaying;
use crate::parts::replies::Replies;
use crate::parts::restart::Restarting;
use crate::parts::result_comparison::Comparing;
use crate::parts::slots::Slots;
use crate::parts::storage::Storage;
use crate::parts::streaming::Streaming;
use crate::parts::timer_budget::Pace;
use crate::parts::transition::Transition;
use crate::parts::upkeep::Upkeep;
use crate::state::system::SystemState;

#[derive(Clone, Debug)]
pub struct Replica {
    cx: Context,

    // The log
    ordering: Ordering,
    slots: Slots,
    confirming: Confirming,
    replaying: Replaying,
    comparing: Comparing,
    pace: Pace,
    fetching: Fetching,

    // Clients
    replies: Replies,
    keys: Keys,
    speaker: Speaker,
    reading: Reading,
    answered: Answered,

    // Snapshots, and the repair of the state
    checkpoints: Checkpoints,
    storage: Storage,
    adopting: Adopting,
    upkeep: Upkeep,
    health: Health,
    transfer: Transfer,
    streaming: Streaming,

    // Membership
    transition: Transition,
    handover: Handover,
    restarting: Restarting,
    orders: Orders,

    // Releases
    releases: Releases,
    finishing: Finishing,
}

impl Replica {
    /// A new replica of the service with this valid `genesis`. It does not vote while the configuration names
    /// another incarnation than its own; see [`Group::incarnations`].
    pub fn new(
        genesis: Arc<Genesis>,
        me: ReplicaId,
        secrets: Secrets,
        incarnations: impl Into<Incarnations>,
        verifier: Arc<Verifier>,
    ) -> Replica {
        let group = Arc::new(genesis.group());
        let engine = genesis.protocol;
        Replica::in_group(genesis, (group, engine), me, secrets, incarnations.into(), verifier)
    }

    /// A replica that waits for the state with which the members of `order` begin.
    fn joining(
        genesis: Arc<Genesis>,
        me: ReplicaId,
        secrets: Secrets,
        incarnations: Incarnations,
        verifier: Arc<Verifier>,
        order: Box<Reconfiguration>,
    ) -> Replica {
        let [_, mut next] = order.groups(genesis.service());
        // The order may wait for the vote of this member. Peers offer their state only to a replica that
        // speaks in an earlier configuration than theirs.
        if order.before.keys.contains(&secrets.identity.public()) {
            next.configuration = ConfigurationNumber(order.configuration.0.saturating_sub(1));
        }
        let place = (Arc::new(next), order.next.protocol);
        let mut replica = Replica::in_group(genesis, place, me, secrets, incarnations, verifier);
        replica.transition.follow(order);
        replica
    }

    fn in_group(
        genesis: Arc<Genesis>,
        (group, protocol): (Arc<Group>, ProtocolName),
        me: ReplicaId,
        secrets: Secrets,
        incarnations: Incarnations,
        verifier: Arc<Verifier>,
    ) -> Replica {
        assert!(group.contains(me), "replica {me} is not in a group of {}", group.size());
        let votes = incarnations.votes(me, &group);
        let faults = group.faults;
        let local =
            LocalReplica { votes, ..LocalReplica::new(group, me, secrets.identity.clone(), verifier) };
        let engine = protocol.start(local.clone(), genesis.config.consensus.clone());
        Replica {
            ordering: Ordering::new(engine),
            slots: Slots::default(),
            confirming: Confirming::default(),
            replaying: Replaying::default(),
            comparing: Comparing::default(),
            pace: Pace::default(),
            fetching: Fetching::default(),
            replies: Replies::new(&genesis.config),
            keys: Keys::default(),
            speaker: Speaker::default(),
            reading: Reading::default(),
            answered: Answered::default(),
            checkpoints: Checkpoints::new(&genesis.config, faults),
            storage: Storage::default(),
            adopting: Adopting::default(),
            upkeep: Upkeep::default(),
            health: Health::default(),
            transfer: Transfer::default(),
            streaming: Streaming::default(),
            transition: Transition::among(&genesis),
            handover: Handover::None,
            restarting: Restarting::default(),
            orders: Orders::default(),
            releases: Releases::new(genesis.scheduling.clone()),
            finishing: Finishing::default(),
            cx: Context {
                effects: Vec::new(),
                inbox: VecDeque::new(),
                clock: Timestamp(0),
                service: local.group.service,
                local,
                incarnations,
                secrets,
                offline: None,
                system: SystemState::new(&genesis),
                agreed: genesis.config.clone(),
                settings: None,
                config: genesis.config.clone(),
                genesis,
            },
        }
    }

    /// Handles an input, and appends its effects.
    pub fn step(&mut self, Input { clock, event }: Input, effects: &mut Vec<Effect>) {
        std::mem::swap(&mut self.cx.effects, effects);
        self.cx.clock = clock;
        self.on_event(clock, event);
        self.run_log(clock);
        self.reading.continue_reading(&mut self.replies, &view!(self), &mut self.cx);
        if self.replies.takes_postponed(&view!(self), &mut self.cx) || !self.cx.inbox.is_empty() {
            self.run_log(clock);
        }
        std::mem::swap(&mut self.cx.effects, effects);
    }
}
