//! The replica itself: one `step` over ordering, sessions, replies, checkpoints, state transfer and key
//! generation.

mod adopting;
mod archiving;
mod checkpoint_on_demand;
mod checkpoints;
mod client;
mod configuration;
mod confirming;
mod converted_state;
mod cosigning;
mod demand;
mod dump;
pub mod early_messages;
mod endpoints;
mod envelopes;
mod execution;
mod full_log;
mod handover;
mod idempotency;
mod idle_checkpoint;
mod invariants;
mod key_fetching;
pub mod key_generation;
mod keys;
mod offline;
mod orders;
mod peer;
mod postponed_requests;
mod primary_choice;
mod program;
mod program_end;
mod purging;
mod pushes;
mod reads;
mod reexecution;
mod replay;
mod reply_expiry;
mod reply_keys;
mod restart;
mod result_comparison;
mod rollback_detection;
mod scheduler;
mod settings;
mod share_erasure;
mod share_timeout;
mod state_repair;
mod state_size;
mod stored_snapshots;
mod swap;
mod timer_budget;
mod transfer;
mod tuning;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use borsh::BorshSerialize;
use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::protocol::EngineObservation;
use smr_consensus::trusted_core::{AttestedDealing, Refusal};
use smr_consensus::verified::Verified;
use smr_consensus::{
    Batch, Engine, EngineEffect, EngineEffects, EngineEvent, EngineInput, Entry, Group, LocalReplica,
    Protocol, ProtocolName, Record,
};
use smr_crypto::dkg::Assurance;
use smr_crypto::threshold::GroupKey;
use smr_crypto::{Digest, Verifier};
use smr_state::Chunk;
use smr_wire::client::Endpoints;
use smr_wire::reply_keys::ReplyKeys;
use smr_wire::{ConfigurationNumber, EndpointCertificate, Epoch, ReplicaId, ServiceId, Slot, Timestamp};

use self::adopting::Adopting;
use self::checkpoint_on_demand::CheckpointOnDemand;
use self::configuration::Transition;
use self::confirming::{Confirming, Report};
pub use self::dump::Dump;
use self::handover::Handover;
use self::idle_checkpoint::Idling;
use self::key_fetching::Fetching;
use self::keys::Keys;
pub use self::offline::Offline;
use self::offline::stream::Stream;
use self::orders::PendingOrder;
use self::postponed_requests::Postponed;
use self::program::Releasing;
use self::program_end::Finishing;
use self::purging::Erasing;
use self::pushes::Subscribers;
use self::reads::Reading;
use self::replay::Replaying;
use self::restart::Restarting;
use self::result_comparison::Comparing;
use self::rollback_detection::RollbackDetection;
use self::share_timeout::Awaiting;
use self::state_repair::{Healed, Healing};
pub use self::stored_snapshots::{CannotResume, Found};
use self::stored_snapshots::{Keeping, Restoring};
use self::swap::Swapping;
use self::timer_budget::Pace;
use crate::checkpoints::checkpoint::Checkpoints;
use crate::checkpoints::transfer::Transfer;
use crate::genesis::Genesis;
use crate::interface::effect::{Effect, Event, Input, Observation, Timer};
use crate::interface::message::{Incoming, Message, PeerMessage};
use crate::interface::status::{Halt, Phase, Status};
use crate::membership::incarnations::Incarnations;
use crate::membership::reconfiguration::Reconfiguration;
use crate::membership::secrets::Secrets;
use crate::parameters::config::Config;
use crate::parameters::primary_choice::PrimaryChoice;
use crate::parameters::round_trips::RoundTrips;
use crate::parameters::scheduling::Scheduling;
use crate::parameters::settings::Settings;
use crate::replica::key_generation::{Voice, Wants};
use crate::replies::demand::Demand;
use crate::replies::quota::Quota;
use crate::replies::signers::Signers;
use crate::replies::waiting::ConnectionId;
use crate::replies::waiting::Waiting;
use crate::replies::{Blocks, Member, Shares, Statement};
use crate::state::confirmation::Stop;
use crate::state::sessions::Key;
use crate::state::system::{SystemCommand, SystemState};

#[derive(Clone, Debug)]
pub struct Replica {
    /// Effects of the current step. Empty between steps.
    effects: Vec<Effect>,
    genesis: Arc<Genesis>,
    /// The settings of the configuration that this replica has entered.
    agreed: Config,
    /// The local settings of this replica, once the runtime has sent them.
    settings: Option<Settings>,
    /// Both together.
    config: Config,
    /// The clock reading of the current input.
    clock: Timestamp,
    service: ServiceId,
    local: LocalReplica,
    incarnations: Incarnations,
    secrets: Secrets,
    engine: Engine,
    /// Events for the ordering, handled before the step ends, unless a replay holds them back.
    inbox: VecDeque<EngineEvent<smr_consensus::Message>>,
    system: SystemState,
    voice: Voice,
    /// What it has last said in key generation. A full pool may have dropped it.
    said: Option<SystemCommand>,
    keys: Keys,
    /// Decided slots that are not admitted yet, since a snapshot is being taken.
    decided: VecDeque<(Slot, Batch)>,
    /// Slots that are admitted, but not executed.
    executing: BTreeMap<Slot, Executing>,
    executed: Slot,
    /// Executed slots whose replies are not signed, or not sent to waiting clients.
    unsettled: BTreeSet<Slot>,
    awaiting: Awaiting,
    /// The slot at which the application's state is being taken.
    draining: Option<Slot>,
    /// Bytes of batches admitted since the last checkpoint.
    since_checkpoint: u64,
    /// Whether this replica has voted against the size of the state in this period.
    has_offered_size: bool,
    /// Batches admitted since the last stable checkpoint. They are executed again if this replica's state
    /// proves to be wrong. They share the memory and the limit of the ordering's log.
    admitted: VecDeque<(Slot, Batch)>,
    /// A state that is being installed.
    restoring: Option<Restoring>,
    keeping: Keeping,
    /// The flaw of this replica's state, until the certified one is installed.
    healing: Option<Healing>,
    healed: Healed,
    /// A flaw with which this replica continues until it has fetched the certified state.
    replacing: Option<Healing>,
    adopting: Adopting,
    /// Time for which this replica still votes beyond a full log.
    extension_ms: u64,
    offline: Option<Offline>,
    stream: Option<Stream>,
    is_archived: bool,
    /// The state of the application before slot 1, until there is a stable checkpoint. Empty if the
    /// application begins with its own.
    initial: Vec<Chunk>,
    /// Raised when the state proves to be wrong, so that snapshots of it that workers finish later are
    /// ignored.
    turn: u64,
    /// Reason why this replica no longer serves clients.
    halted: Option<Halt>,
    blocks: Blocks,
    shares: Shares,
    signers: Signers,
    demand: Demand,
    /// See [`Status::accused`].
    accused: BTreeSet<ReplicaId>,
    /// Whether the signature that is being combined is checked here.
    combines_checked: bool,
    /// Clients that do not report a wrong signature.
    relying: BTreeSet<ConnectionId>,
    endpoints: Option<EndpointCertificate>,
    /// Time of the last request to renew the endpoint certificate, by this machine's clock.
    renewal_asked: Timestamp,
    /// Whether the replica resumed from its disk.
    returns: bool,
    waiting: Waiting,
    subscribers: Subscribers,
    postponed: Vec<Postponed>,
    reading: Reading,
    /// Requests that the ordering has not accepted or refused yet. Empty between steps.
    offering: BTreeMap<Digest, Offering>,
    quota: Quota,
    checkpoints: Checkpoints,
    transfer: Transfer,
    transition: Transition,
    handover: Handover,
    restarting: Restarting,
    finishing: Finishing,
    on_demand: CheckpointOnDemand,
    orders: Vec<PendingOrder>,
    confirming: Confirming,
    comparing: Comparing,
    releasing: Releasing,
    swapping: Swapping,
    /// The scheduler of the current host.
    hosted: Scheduling,
    rollback_detection: RollbackDetection,
    replaying: Replaying,
    idling: Idling,
    erasing: Erasing,
    pace: Pace,
    fetching: Fetching,
    round_trips: RoundTrips,
    primary_choice: PrimaryChoice,
}

/// A request on its way into the pool.
#[derive(Clone, Debug)]
struct Offering {
    connection: ConnectionId,
    keys: Vec<Key>,
}

/// A slot that the application is executing.
#[derive(Clone, Debug)]
struct Executing {
    batch: Digest,
    members: Vec<Member>,
    /// Digest of the log up to the slot.
    history: Digest,
    /// The waiting commands that it stops.
    stops: Vec<Stop>,
    /// The steady time of the slot, for idempotency keys.
    time: Timestamp,
    /// The time that its commands see.
    agreed_time: Timestamp,
    lookups: idempotency::Lookups,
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
            effects: Vec::new(),
            clock: Timestamp(0),
            service: local.group.service,
            local,
            secrets,
            engine,
            inbox: VecDeque::new(),
            system: SystemState::new(&genesis),
            voice: Voice::default(),
            said: None,
            keys: Keys::default(),
            decided: VecDeque::new(),
            executing: BTreeMap::new(),
            executed: Slot(0),
            unsettled: BTreeSet::new(),
            awaiting: Awaiting::default(),
            draining: None,
            since_checkpoint: 0,
            has_offered_size: false,
            admitted: VecDeque::new(),
            restoring: None,
            keeping: Keeping::default(),
            healing: None,
            healed: Healed::default(),
            replacing: None,
            adopting: Adopting::default(),
            extension_ms: 0,
            offline: None,
            stream: None,
            is_archived: false,
            initial: Vec::new(),
            turn: 0,
            halted: None,
            blocks: Blocks::new(genesis.config.blocks_kept, genesis.config.blocks_bytes_max),
            shares: Shares::default(),
            signers: Signers::default(),
            demand: Demand::default(),
            accused: BTreeSet::new(),
            combines_checked: false,
            relying: BTreeSet::new(),
            endpoints: None,
            renewal_asked: Timestamp(0),
            returns: false,
            waiting: Waiting::default(),
            subscribers: Subscribers::default(),
            postponed: Vec::new(),
            reading: Reading::default(),
            offering: BTreeMap::new(),
            quota: Quota::default(),
            checkpoints: Checkpoints::new(&genesis.config, faults),
            transfer: Transfer::default(),
            transition: Transition::among(&genesis),
            handover: Handover::None,
            incarnations,
            restarting: Restarting::default(),
            finishing: Finishing::default(),
            on_demand: CheckpointOnDemand::default(),
            orders: Vec::new(),
            confirming: Confirming::default(),
            comparing: Comparing::default(),
            releasing: Releasing::default(),
            swapping: Swapping::default(),
            hosted: genesis.scheduling.clone(),
            rollback_detection: RollbackDetection::default(),
            replaying: Replaying::default(),
            idling: Idling::default(),
            erasing: Erasing::default(),
            pace: Pace::default(),
            fetching: Fetching::default(),
            agreed: genesis.config.clone(),
            round_trips: RoundTrips::default(),
            primary_choice: PrimaryChoice::default(),
            settings: None,
            config: genesis.config.clone(),
            genesis,
        }
    }

    /// Handles an input, and appends its effects.
    pub fn step(&mut self, Input { clock, event }: Input, effects: &mut Vec<Effect>) {
        std::mem::swap(&mut self.effects, effects);
        self.clock = clock;
        self.on_event(clock, event);
        self.run_log(clock);
        self.continue_reading();
        if self.takes_postponed() || !self.inbox.is_empty() {
            self.run_log(clock);
        }
        std::mem::swap(&mut self.effects, effects);
    }

    fn on_event(&mut self, clock: Timestamp, event: Event) {
        match event {
            Event::Start => {
                self.inbox.push_back(EngineEvent::Start);
                self.arm(Timer::Repeat, self.config.repeat_ms);
                self.begin_replay();
                self.begin();
                self.speak(false);
                self.tick_rollback_detection();
            }
            Event::Paired(pairing) => self.on_paired(*pairing),
            Event::Peer(incoming) if incoming.sender() == self.local.me => self.on_partner(incoming),
            Event::Peer(Incoming::Consensus(message)) => self.on_ordering(message),
            Event::Peer(Incoming::Elsewhere { from, channel, configuration, message }) => {
                self.on_elsewhere(from, channel, configuration, *message);
            }
            Event::Peer(Incoming::Peer(message)) => {
                let (from, message) = message.into_parts();
                self.on_peer(from, message);
            }
            Event::Request { connection, entry, accepts } => self.on_request(connection, entry, accepts),
            Event::Reads { connection, entry, source, accepts } => {
                self.on_reads(connection, entry, source, accepts);
            }
            Event::PeerReads { from, batch, sources } => self.on_read_batch(from, batch, sources),
            Event::SnapshotRead(outcomes) => self.on_snapshot_read(outcomes),
            Event::Read { slot, requests, answers } => self.on_read(slot, requests, answers),
            Event::Relies(connection) => {
                self.relying.insert(connection);
            }
            Event::Closed(connection) => {
                self.relying.remove(&connection);
                self.waiting.close(connection);
                self.subscribers.close(connection);
                self.drop_postponed_of(connection);
                self.drop_reads_of(connection);
            }
            Event::Attested(answer) => self.on_attested(answer),
            Event::Readmitted(readmission) => self.on_readmitted(readmission),
            Event::ReadmittedInZone(readmission) => self.on_readmitted_in_zone(*readmission),
            Event::Seal { configuration, slot } => self.on_seal(configuration, slot),
            Event::Restart(restart_certificate) => self.on_restart(restart_certificate),
            Event::Finish => self.on_finish(),
            Event::TakeCheckpoint => self.on_checkpoint_asked(clock),
            Event::Order(order) => self.on_order(order),
            Event::Resign if self.may_resign() => self.inbox.push_back(EngineEvent::Resign),
            Event::Absent(peer, absence) if self.reports_absences() => {
                self.inbox.push_back(EngineEvent::Absent(peer, absence));
            }
            Event::Resign | Event::Absent(..) => {}
            Event::AcceptReplay { slot, accepted } => self.on_replay_accepted(slot, accepted),
            Event::Adapt(settings) => self.adapt(&settings),
            Event::Secrets(secrets) => self.on_secrets(secrets),
            Event::Dealt(answer) => self.on_dealt(answer),
            Event::Timer(timer) => self.on_timer(timer, clock),
            Event::Executed { slot, outcomes, late, results, words, end } => {
                self.on_executed(slot, Report { outcomes, late, results, words }, end);
            }
            Event::Stuck { slot, observed } => self.on_stuck(slot, observed),
            Event::Growth(growth) => self.on_growth(growth),
            Event::Starving => {
                self.note_starving();
                self.replaying.note_starving();
                self.offer_system(&SystemCommand::Fill { end: self.system.slot });
            }
            Event::ProviderKeys { issuer, keys } => self.on_provider_keys(issuer, keys),
            Event::TimersDue => self.on_timers_due(),
            Event::Checkpointed { slot, state } => self.on_checkpointed(slot, state),
            Event::Snapshot { slot, turn, state } => self.on_chunked(slot, turn, state),
            Event::Kept(slot) => self.on_kept(slot),
            Event::Erased { files_left } => self.on_erased(files_left),
            Event::NotKept { slot, why } => self.on_not_kept(slot, why),
            Event::Standby { turn, report } => self.on_standby(turn, report),
            Event::Restored { slot, result } => self.on_restored(slot, result),
            Event::Refuted { connection, client, about } => self.on_refuted(connection, (client, about)),
            Event::Signed { statement, digest, share } => self.on_signed(statement, digest, share),
            Event::Combined { statement, digest, signature, culprits } => {
                self.on_combined((statement, digest), signature, &culprits);
            }
        }
    }

    pub fn status(&self) -> Status {
        let ordering = self.engine.status();
        // No replica gets past an open slot, and `up` releases a correction only to replicas that are ready.
        let reached = if self.confirming.awaits_others() { self.system.slot } else { self.executed };
        let behind = self.transfer.is_wanted() || ordering.highest.since(reached) > 2 * self.window();
        // A replica that resumes gets the key from the log, and waits for an endpoint certificate again.
        let finds_key = self.returns && (self.keys.present().is_some() || self.executed < ordering.decided);
        let phase = if self.halted.is_some() {
            Phase::Halted
        } else if self.healing.is_some() || self.replaying.differs() || self.confirming.is_outvoted() {
            Phase::Healing
        } else if behind || self.replaying.is_under_way() {
            Phase::CatchingUp
        } else if !self.local.votes {
            Phase::Rejoining
        } else if !ordering.installed {
            Phase::ChangingView
        } else if self.endpoints.is_none() {
            if finds_key { Phase::CatchingUp } else { Phase::GeneratingKey }
        } else {
            Phase::Ready
        };
        Status {
            phase,
            agreed: self.system.configurations.current().agreed.settings.clone(),
            scheduling: self.system.configurations.current().scheduling.clone(),
            next_agreed: self.system.configurations.last().agreed.clone(),
            rights: self.system.rights.clone(),
            web: self.system.web.status(self.clock, &self.local.group),
            programs: self.system.programs.clone(),
            unreleased: self.is_unreleased(),
            program: self.running_program().program,
            epoch: self.system.epoch(),
            voters: self.local.group.clone(),
            // The state may have reached the next configuration already.
            protocol: self.engine.name(),
            votes: self.local.votes,
            sealed: ordering.sealed.map(|sealed| sealed.slot),
            not_restarted: self.restarting.refused,
            not_reconfigured: self.not_reconfigured(),
            reshares: self.system.resharing.pending.is_some(),
            finished: self.finished().filter(|_| self.should_finish()),
            view: ordering.view,
            primary: ordering.primary,
            decided: ordering.decided,
            executed: self.executed,
            stable: self.checkpoints.stable(),
            digest: self.system.results,
            waiting: ordering.waiting,
            sessions: self.system.sessions.len(),
            state_bytes: self.system.size.bytes(),
            admitted_commands: self.system.commands,
            share: self.keys.present().is_some_and(|held| held.share.is_some()),
            old_shares: self.old_shares(),
            accused: self.accused.clone(),
            ceremony: self.system.last_ceremony().progress(),
            healing: self.healing.as_ref().map(|healing| healing.flaw.clone()),
            heals: self.healed.all,
            replay_differs: self.replaying.difference().or(self.confirming.difference()).cloned(),
            fetched: self.transfer.progress(),
            halted: self.halted.clone(),
            program_faults: self.system.confirmation.faults().cloned().collect(),
            tuned: self.tuned(),
        }
    }

    pub fn is_primary(&self) -> bool {
        let ordering = self.engine.status();
        ordering.installed && ordering.primary == self.local.me
    }

    /// Whether this replica is the primary, and others can take over. They end as well if the service
    /// finishes.
    pub fn may_resign(&self) -> bool {
        self.is_primary() && !self.finishing.is_asked()
    }

    /// All peers end if the service finishes, or if a release replaces their processes.
    fn reports_absences(&self) -> bool {
        !self.finishing.is_asked() && !self.replaces_process()
    }

    /// Whether this replica waits for the beginning of another view.
    pub fn awaits_view(&self) -> bool {
        self.engine.status().awaits_view
    }

    /// The key of the service, with the epoch of its shares.
    pub fn group_key(&self) -> Option<(Epoch, &GroupKey)> {
        self.keys.present().map(|held| (self.system.epoch(), &*held.key))
    }

    /// The contacts, signed by the service.
    pub fn endpoint_certificate(&self) -> Option<&EndpointCertificate> {
        self.endpoints.as_ref()
    }

    /// The voters of the current configuration.
    pub fn group(&self) -> &Arc<Group> {
        &self.local.group
    }

    pub fn votes(&self) -> bool {
        self.local.votes
    }

    /// As in [`Replica::status`], which may verify signatures.
    pub fn executed(&self) -> Slot {
        self.executed
    }

    pub fn is_healing(&self) -> bool {
        self.healing.is_some()
    }

    pub fn halted(&self) -> Option<&Halt> {
        self.halted.as_ref()
    }

    /// The replicated state besides that of the application, for checks.
    pub fn system(&self) -> &SystemState {
        &self.system
    }

    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Whether the next slot takes no commands of clients, because the configuration ends soon.
    fn reserves_next(&self) -> bool {
        self.system.configurations.reserves(self.system.slot.next())
    }

    fn window(&self) -> u64 {
        self.config.consensus.window_slots
    }

    /// Runs ordering and confirmation until neither has work for the other.
    fn run_log(&mut self, clock: Timestamp) {
        loop {
            self.run_consensus(clock);
            self.continue_confirming();
            self.continue_swapping();
            if self.inbox.is_empty() || self.pauses_ordering() {
                return;
            }
        }
    }

    /// Hands the waiting events to the ordering, until there are none left.
    fn run_consensus(&mut self, clock: Timestamp) {
        if self.follows_stream() || self.pauses_ordering() {
            return;
        }
        let mut ordered = EngineEffects::default();
        while let Some(event) = self.inbox.pop_front() {
            self.engine.step(EngineInput { clock, event }, &mut ordered);
            for effect in ordered.drain() {
                self.on_consensus(effect);
            }
        }
        self.try_restart();
    }

    fn on_consensus(&mut self, effect: EngineEffect<smr_consensus::Message, Record>) {
        match effect {
            EngineEffect::Send { to, message } => {
                self.effects.push(Effect::Send { to, message: Message::Consensus(message) });
            }
            EngineEffect::Attest(operation) => self.attest(operation),
            EngineEffect::Broadcast(message) => {
                self.effects.push(Effect::Broadcast(Message::Consensus(message)));
            }
            EngineEffect::Decide { slot, batch } => {
                self.count_load(&batch);
                self.decided.push_back((slot, batch));
                self.admit_decided();
            }
            EngineEffect::Offered { entry, added } => self.on_offered(entry, added),
            EngineEffect::NeedState { base } => self.want_state(base),
            EngineEffect::Arm { timer, after_ms } => {
                self.effects.push(Effect::Arm { timer: Timer::Consensus(timer), after_ms });
            }
            EngineEffect::Disarm(timer) => self.effects.push(Effect::Disarm(Timer::Consensus(timer))),
            EngineEffect::Persist(record) => {
                self.finishing.note_record(&record);
                self.persist(record);
            }
            EngineEffect::Report(seen) => {
                self.note_view();
                self.report(Observation::Consensus(seen));
            }
        }
    }

    /// Carries out the next action of this replica in key generation, if there is one.
    ///
    /// The dealing of a trusted core counts only in a configuration that names the core, and it deals once.
    fn speak(&mut self, waited: bool) {
        if self.system.last_ceremony().setup().assurance == Assurance::Attested {
            let group = self.system.configurations.current().group(self.service);
            if group.core(self.local.me) != Some(&self.incarnations.core) {
                return;
            }
        }
        let share = self.keys.present().and_then(|held| held.share.as_ref());
        match self.voice.next(self.local.me, &self.system, &self.secrets, share, waited) {
            None => {}
            Some(Wants::Deal(attempt)) => self.effects.push(Effect::Deal(Box::new(attempt))),
            Some(Wants::Say(command)) => self.say(command),
        }
    }

    /// Offers a command of key generation. The timer repeats the offer, because a full pool drops it.
    fn say(&mut self, command: SystemCommand) {
        self.offer_system(&command);
        self.said = Some(command);
        let progress = self.system.last_ceremony().progress();
        self.report(Observation::Ceremony(progress));
        self.arm(Timer::Ceremony, self.config.ceremony_ms);
    }

    /// Whether key generation or a resharing is in progress.
    fn makes_shares(&self) -> bool {
        self.keys.present().is_none() || self.system.resharing.pending.is_some()
    }

    /// Offers the dealing of the trusted core to the log. Other replicas ignore it if its attempt is over.
    fn on_dealt(&mut self, answer: Result<Box<AttestedDealing>, Refusal>) {
        match answer {
            Ok(dealing) => self.say(SystemCommand::Attested(dealing)),
            Err(why) => {
                let refused = EngineObservation::CoreRefused(why);
                self.report(Observation::Consensus(refused));
            }
        }
    }

    /// Offers a [`SystemCommand`] or an [`Order`](crate::Order) to the log.
    fn offer_system(&mut self, command: &impl BorshSerialize) {
        let body = EntryBody::System(SystemEntry::sign(&self.local, smr_wire::encode(command)));
        let entry = Entry::new(body);
        // While execution stands still, repeats would use up the slots that are left.
        let is_decided = self.decided.iter().any(|(_, batch)| batch.entries().contains(&entry));
        if !is_decided {
            self.inbox.push_back(EngineEvent::Offer(entry));
        }
    }

    /// Hands a message to the ordering, unless the sender's signature was checked against the voters of an
    /// earlier configuration.
    fn on_ordering(&mut self, message: Verified<smr_consensus::Message>) {
        if message.configuration() == self.local.group.configuration {
            self.inbox.push_back(EngineEvent::Message(message));
        }
    }

    fn on_timer(&mut self, timer: Timer, clock: Timestamp) {
        match timer {
            Timer::Consensus(timer) => self.inbox.push_back(EngineEvent::Timer(timer)),
            Timer::Repeat => {
                self.arm(Timer::Repeat, self.config.repeat_ms);
                self.repeat();
                self.tick_adopting();
                self.tick_full_log();
                self.tick_handover();
                self.tick_endpoints(clock);
                self.tick_timers();
                self.tick_purging();
                self.tick_primary_choice();
            }
            Timer::Ceremony => {
                if self.makes_shares() {
                    self.arm(Timer::Ceremony, self.config.ceremony_ms);
                    if let Some(said) = self.said.clone() {
                        self.offer_system(&said);
                    }
                    self.speak(true);
                }
            }
            Timer::Transfer => self.on_transfer_timer(),
            Timer::Reads => self.on_reads_timer(),
            // The end of the step sends the batch.
            Timer::ReadBatch => {}
            Timer::AtHand => self.continue_fetching(),
            Timer::Shares => self.on_shares_timer(),
        }
    }

    /// Stops signing and answering for ever, since the state of this replica cannot be trusted.
    fn halt(&mut self, why: Halt) {
        self.halted.get_or_insert_with(|| why.clone());
        self.report(Observation::Halted(why));
        self.send_away();
    }

    fn broadcast(&mut self, message: PeerMessage) {
        self.effects.push(Effect::Broadcast(Message::Peer(message)));
    }

    fn send(&mut self, to: ReplicaId, message: PeerMessage) {
        self.effects.push(Effect::Send { to, message: Message::Peer(message) });
    }

    fn arm(&mut self, timer: Timer, after_ms: u64) {
        self.effects.push(Effect::Arm { timer, after_ms });
    }

    fn persist(&mut self, record: Record) {
        self.effects.push(Effect::Persist(self.written(record)));
    }

    fn report(&mut self, seen: Observation) {
        self.effects.push(Effect::Report(seen));
    }

    /// The digest of a statement, if this replica has computed it.
    fn statement_digest(&self, statement: Statement) -> Option<Digest> {
        match statement {
            Statement::Block(slot) => self.blocks.get(slot).map(|block| block.statement(&self.service, slot)),
            Statement::ReplyKeys(..) => {
                let current = self.system.reply_keys.as_ref().map(ReplyKeys::statement);
                current.filter(|_| self.reply_keys_statement() == Some(statement))
            }
            Statement::Endpoints(..) => {
                let current = self.system.endpoints.as_ref().map(Endpoints::statement);
                current.filter(|_| self.endpoints_statement() == Some(statement))
            }
        }
    }
}
