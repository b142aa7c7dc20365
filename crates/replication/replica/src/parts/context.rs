//! What every part is lent: the identity and configuration of the replica, the clock, the replicated state,
//! and the two lists to which a part adds its output.

use std::collections::VecDeque;
use std::sync::Arc;

use smr_consensus::batch::EntryBody;
use smr_consensus::verified::Verified;
use smr_consensus::{EngineEvent, Entry, LocalReplica, Record, Written};
use smr_genesis::genesis::Genesis;
use smr_genesis::membership::incarnations::Incarnations;
use smr_genesis::membership::secrets::Secrets;
use smr_genesis::parameters::config::Config;
use smr_genesis::parameters::settings::Settings;
use smr_wire::client::{CommandId, FaultModel};
use smr_wire::{Hint, ReplicaId, ServiceId, Slot, Timestamp};

use crate::interface::effect::{Effect, Observation, Timer};
use crate::interface::message::{Message, PeerMessage};
use crate::interface::swap::SwapEffect;
use crate::replies::waiting::ConnectionId;
use crate::state::system::SystemState;

#[derive(Clone, Debug)]
pub(crate) struct Context {
    /// Effects of the current step. Empty between steps.
    pub(crate) effects: Vec<Effect>,
    /// Events for the ordering, handled before the step ends, unless a replay holds them back.
    pub(crate) inbox: VecDeque<EngineEvent<smr_consensus::Message>>,
    pub(crate) genesis: Arc<Genesis>,
    /// The settings of the configuration that this replica has entered.
    pub(crate) agreed: Config,
    /// The local settings of this replica, once the runtime has sent them.
    pub(crate) settings: Option<Settings>,
    /// Both together.
    pub(crate) config: Config,
    /// The clock reading of the current input.
    pub(crate) clock: Timestamp,
    pub(crate) service: ServiceId,
    pub(crate) local: LocalReplica,
    pub(crate) incarnations: Incarnations,
    pub(crate) secrets: Secrets,
    pub(crate) offline: Option<Offline>,
    pub(crate) system: SystemState,
}

impl Context {
    /// Whether the next slot takes no commands of clients, because the configuration ends soon.
    pub(crate) fn reserves_next(&self) -> bool {
        self.system.configurations.reserves(self.system.slot.next())
    }

    pub(crate) fn window(&self) -> u64 {
        self.config.consensus.window_slots
    }

    /// Hands a message to the ordering, unless the sender's signature was checked against the voters of an
    /// earlier configuration.
    pub(crate) fn on_ordering(&mut self, message: Verified<smr_consensus::Message>) {
        if message.configuration() == self.local.group.configuration {
            self.inbox.push_back(EngineEvent::Message(message));
        }
    }

    pub(crate) fn broadcast(&mut self, message: PeerMessage) {
        self.effects.push(Effect::Broadcast(Message::Peer(message)));
    }

    pub(crate) fn send(&mut self, to: ReplicaId, message: PeerMessage) {
        self.effects.push(Effect::Send { to, message: Message::Peer(message) });
    }

    pub(crate) fn arm(&mut self, timer: Timer, after_ms: u64) {
        self.effects.push(Effect::Arm { timer, after_ms });
    }

    pub(crate) fn persist(&mut self, record: Record) {
        self.effects.push(Effect::Persist(self.written(record)));
    }

    pub(crate) fn report(&mut self, seen: Observation) {
        self.effects.push(Effect::Report(seen));
    }

    /// Sends the client to another contact.
    pub(crate) fn turn_away(&mut self, connection: ConnectionId, entry: &Entry) {
        if let EntryBody::Client(request) = entry.body() {
            let about = CommandId::all(&request.call).first().copied();
            self.hint(connection, about, Hint::NotReady);
        }
    }

    pub(crate) fn hint(&mut self, connection: ConnectionId, about: Option<CommandId>, hint: Hint) {
        self.effects.push(Effect::Hint { connection, about, hint });
    }

    /// Whether the last admitted slot ended the configuration, and this replica has not entered the next one.
    pub(crate) fn is_at_the_end(&self) -> bool {
        self.system.configurations.number() != self.local.group.configuration
    }

    /// Whether all slots with tasks need a confirmation in this configuration.
    pub(crate) fn confirms(&self) -> bool {
        self.config.confirm > 0
    }

    pub(crate) fn is_void(&self, slot: Slot) -> bool {
        self.offline.is_some_and(|offline| slot >= offline.void_from)
    }

    pub(crate) fn steady_clock(&self) -> Timestamp {
        self.clock.max(self.system.time).plus_ms(self.system.timers.set_back_ms)
    }

    /// Whether others count on the word of a single replica.
    pub(crate) fn is_believed(&self) -> bool {
        self.local.group.model == FaultModel::Crash
    }

    /// Whether the channel is no proof.
    pub(crate) fn uses_reply_keys(&self) -> bool {
        self.local.group.model != FaultModel::Crash || self.config.certified_replies != 0
    }

    /// Adds the current configuration to a record.
    pub(crate) fn written(&self, record: Record) -> Written {
        Written { configuration: self.local.group.configuration, record }
    }

    pub(crate) fn swap(&mut self, effect: SwapEffect) {
        self.effects.push(Effect::Swap(effect));
    }
}

/// What replaces the further decisions of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Offline {
    /// The last slot of the service. Slots that are open after it count as confirmed, because lost replicas
    /// may have answered from them.
    pub last: Slot,
    /// From this slot on, no request is admitted, and no timer or carried task starts. Other entries count,
    /// since they may decide on earlier slots.
    pub void_from: Slot,
    /// Whether results count that differ from the confirmed ones.
    pub accepts_changes: bool,
}
