//! A simulated service in one thread.
//!
//! Virtual time jumps from event to event. The seed determines everything that could differ between two runs:
//! delays, losses, faults, commands, and the order in which tasks are polled. So equal seeds produce equal
//! runs, byte for byte.

mod changed_code;
mod confirmation;
mod conversion;
mod crash;
mod effects;
pub mod faults;
mod forgery;
mod keys;
mod lanes_checks;
pub mod members;
pub mod prepared;
mod programs;
mod reads;
mod reboot;
mod replies;
mod rescue;
mod restart;
pub mod restore;
pub mod set_back;
pub(crate) mod stage;
mod standby;
mod steps;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smr_consensus::absences::Absence;
use smr_consensus::trusted_core::SoftwareCore;
use smr_consensus::verified::Rules;
use smr_consensus::{Group, LocalReplica};
use smr_crypto::dkg::{DealingSeed, DecryptionKey};
use smr_crypto::{Digest, IdentityKey, PublicKey, Verifier};
use smr_replica::programs::{Begins, Release, Running};
use smr_replica::{
    AgreedSettings, CheckpointOrder, Event, FirstConfiguration, Found, Genesis, Incarnations, Member,
    Membership, NewRights, NewScheduling, NewSettings, PurgeOrder, Replica, RestartCertificate, Rights,
    Scheduling, Secrets,
};
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, Timestamp};

use crate::adversary::Adversary;
use crate::check::lanes::Watches;
use crate::clients::{Clients, KnownKey};
use crate::durable::Durable;
use crate::event::{Party, SimEvent};
use crate::history::Ask;
use crate::host::Machine;
use crate::network::Network;
use crate::observe::{Observer, Violation};
use crate::regions::Host;
use crate::rng::Rng;
use crate::rounds::Rounds;
use crate::setting::START;
use crate::trace::Trace;
use members::Spare;
use programs::Programs;
use stage::Stage;

pub use crate::setting::{Setting, cramped_config, hasty_config};

/// A service with its clients, network and clock.
pub struct World {
    setting: Setting,
    now_us: u64,
    /// Events are large, and the map moves its values at each insertion and removal.
    queue: BTreeMap<(u64, u64), Box<SimEvent>>,
    happened: u64,
    machines: Vec<Machine>,
    clients: Clients,
    known: KnownKey,
    network: Network,
    rounds: Option<Rounds>,
    rng: Rng,
    /// The number of the first client's host in the network.
    first_client: Host,
    /// The group of the first configuration.
    group: Arc<Group>,
    genesis: Arc<Genesis>,
    administrator: Arc<IdentityKey>,
    /// The incarnations that replicas ever had.
    incarnations: BTreeSet<PublicKey>,
    /// The group that the administrator wants, until the service has it.
    wanted: Option<Membership>,
    /// Whether replacements are planned ones.
    hands_over: bool,
    spares: Vec<Spare>,
    programs: Programs,
    /// The restart certificates, by the configuration that they end.
    restart_certificates: BTreeMap<ConfigurationNumber, RestartCertificate>,
    verifier: Arc<Verifier>,
    observer: Observer,
    /// The checks of the invariants of `lanes`, if the protocol uses that engine.
    watch: Option<Watches>,
    refused: u64,
    /// Whether results differ on purpose.
    has_mistakes: bool,
    violation: Option<Violation>,
    /// The state of a scenario, if a script drives this system.
    stage: Option<Stage>,
    pub trace: Trace,
}

impl World {
    /// A service whose replicas and clients start soon.
    pub fn new(setting: Setting, seed: u64, trace: Trace) -> World {
        let mut world = World::still(setting, seed, trace);
        for index in 0..world.machines.len() {
            // A replica restores an initial state when it starts, so no message may reach it before.
            let start_us = if world.setting.initial.is_some() { 0 } else { world.rng.within(0, 20_000) };
            world.plan(start_us, SimEvent::Event { machine: index, event: Event::Start });
        }
        for client in 0..world.setting.clients {
            let start_us = world.rng.within(0, 20_000);
            world.plan(start_us, SimEvent::Client { client });
        }
        world
    }

    /// A service without any scheduled events.
    fn still(setting: Setting, seed: u64, trace: Trace) -> World {
        let mut rng = Rng::new(seed);
        let size = usize::from(setting.protocol.profile().replicas(setting.faults));
        let verifier = Arc::new(setting.scheme.verifier());
        let secrets: Vec<Secrets> = (0..size).map(|_| secrets(&mut rng, &verifier)).collect();
        let has_cores = setting.protocol.profile().model == FaultModel::Hybrid;
        let key = |rng: &mut Rng| Arc::new(IdentityKey::from_seed(&rng.bytes32()).known_to(verifier.clone()));
        let cores: Vec<_> = (0..size).filter(|_| has_cores).map(|_| key(&mut rng)).collect();
        let incarnation = |(index, own): (usize, &Secrets)| match cores.get(index) {
            Some(core) => core.public().into(),
            None => {
                let store = PublicKey(Digest::of("SIM-LIFE-V1", &[&own.identity.public().0]).0);
                Incarnations { core: idle_core(&store, 0, &verifier).public(), store }
            }
        };
        let incarnations: Vec<Incarnations> = secrets.iter().enumerate().map(incarnation).collect();
        let named: Vec<PublicKey> =
            incarnations.iter().map(|keys| keys.under(setting.protocol.profile().model)).collect();
        let (genesis, administrator) = genesis(&setting, &secrets, &named, &mut rng);
        let genesis = Arc::new(genesis);
        let group = Arc::new(genesis.group());
        let mut machines = Vec::with_capacity(size);
        for (index, own) in secrets.into_iter().enumerate() {
            let local = LocalReplica::new(
                group.clone(),
                ReplicaId::at(index),
                own.identity.clone(),
                verifier.clone(),
            );
            let adversary = adversary(&setting, index, &local, &mut rng, &verifier);
            let found = Found { initial: setting.initial_chunks(), ..Found::default() };
            let (keys, verifier) = (incarnations[index], verifier.clone());
            let replica = Replica::resume(genesis.clone(), local.me, own.clone(), keys, verifier, found)
                .expect("it has no records");
            let mut machine = Machine::new(local.clone(), own, replica, &genesis, adversary, rng.draw());
            let window_slots = genesis.config.consensus.window_slots;
            let core = |key: &Arc<IdentityKey>| {
                let seed = DealingSeed(rng.bytes32());
                SoftwareCore::new(group.clone(), window_slots, local.me, key.clone(), seed)
            };
            machine.core = cores.get(index).map(core);
            machine.incarnations = incarnations[index];
            // A faulty replica is not bound by its promises, so it needs no disk.
            machine.disk = (setting.durable && machine.means_well()).then(Durable::new);
            machines.push(machine);
        }
        let consensus = &genesis.config.consensus;
        let lanes = machines.first().and_then(|first| first.replica.engine().lanes());
        let watch = lanes.map(|lanes| Watches::new(lanes, group.clone(), consensus.clone()));
        let known = KnownKey::default();
        let clients = Clients::new(&setting, &genesis, &verifier, &known, &mut rng);
        World {
            network: Network::new(setting.weather.clone(), setting.regions.clone(), rng.fork()),
            rounds: None,
            now_us: 0,
            queue: BTreeMap::new(),
            happened: 0,
            first_client: machines.len(),
            machines,
            clients,
            known,
            rng,
            group,
            genesis,
            administrator: Arc::new(administrator),
            incarnations: incarnations.into_iter().flat_map(|keys| [keys.core, keys.store]).collect(),
            wanted: None,
            hands_over: false,
            spares: Vec::new(),
            programs: Programs::default(),
            restart_certificates: BTreeMap::new(),
            verifier,
            observer: Observer::default(),
            watch,
            refused: 0,
            has_mistakes: false,
            violation: None,
            stage: None,
            trace,
            setting,
        }
    }

    /// Processes events until `until_us`, until `steps` events are done, or until a violation.
    ///
    /// # Errors
    /// The violation.
    pub fn run(&mut self, until_us: u64, steps: u64) -> Result<(), Violation> {
        while self.happened < steps
            && let Some(((due, _), _)) = self.queue.first_key_value()
            && *due <= until_us
        {
            let ((due, _), sim_event) = self.queue.pop_first().expect("looked at just now");
            self.now_us = due;
            self.happened += 1;
            self.happen(*sim_event);
            (0..self.machines.len()).for_each(|machine| self.replace_process(machine));
            if let Some(violation) = self.violation.take() {
                return Err(violation);
            }
        }
        if self.happened < steps {
            self.now_us = self.now_us.max(until_us);
        }
        Ok(())
    }

    /// Orders a replica to finish before a new program starts: it accepts no more commands. If the service
    /// knows the order for a checkpoint, the replica gets it, too.
    pub fn finish(&mut self, machine: usize) {
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Finish });
        if let Some(last) = self.replica(machine).system().programs.last_checkpoint() {
            let order = CheckpointOrder::sign(&self.administrator, self.group.service, last);
            self.plan(self.now_us, SimEvent::Event { machine, event: Event::Order(order.into()) });
        }
    }

    /// The administrator orders another scheduler for the configuration after the current one.
    pub fn reschedule(&mut self, scheduling: &Scheduling) {
        let present = self.replica(0).system().configurations.number();
        let order = NewScheduling::sign(&self.administrator, self.group.service, present, scheduling.clone());
        for machine in 0..self.machines.len() {
            self.plan(self.now_us, SimEvent::Event { machine, event: Event::Order(order.clone().into()) });
        }
    }

    /// A replica learns that its store may have so many bytes.
    pub fn resize_disk(&mut self, machine: usize, bytes: u64) {
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Disk { bytes } });
    }

    /// The administrator orders other agreed settings.
    pub fn agree_on(&mut self, agreed: AgreedSettings) {
        let order = NewSettings::sign(&self.administrator, self.group.service, agreed);
        for machine in 0..self.machines.len() {
            self.plan(self.now_us, SimEvent::Event { machine, event: Event::Order(order.clone().into()) });
        }
    }

    /// The administrator has the log name the program that all replicas run.
    pub fn name_program(&mut self, at_us: u64) {
        let builds = vec![Running::default().program];
        let release = Release::sign(&self.administrator, self.group.service, 1, Begins::AtOnce, builds);
        for machine in 0..self.machines.len() {
            self.plan(at_us, SimEvent::Event { machine, event: Event::Order(release.clone().into()) });
        }
    }

    /// The administrator orders a purge at `at_us`.
    pub fn purge(&mut self, number: u32, at_us: u64) {
        let order = PurgeOrder::sign(&self.administrator, self.group.service, number);
        for machine in 0..self.machines.len() {
            self.plan(at_us, SimEvent::Event { machine, event: Event::Order(order.into()) });
        }
    }

    /// The names of the files of a machine that contain `text`.
    pub fn files_with(&self, machine: usize, text: &str) -> Vec<String> {
        self.machines[machine].disk.iter().flat_map(|disk| disk.files_with(text)).collect()
    }

    /// The administrator gives clients other rights, and sends the order to one replica.
    pub fn set_rights(&mut self, machine: usize, rights: Rights) {
        let event = Event::Order(NewRights::sign(&self.administrator, self.group.service, rights).into());
        self.plan(self.now_us, SimEvent::Event { machine, event });
    }

    /// The links of a machine report that `peer` is absent, which need not be true.
    pub fn report_absence(&mut self, machine: usize, peer: ReplicaId, absence: Absence) {
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Absent(peer, absence) });
    }

    /// Each client sends so many commands from now on.
    pub fn load(&mut self, commands: usize) {
        self.clients.set_left(commands);
        for client in 0..self.setting.clients {
            self.plan(self.now_us, SimEvent::Client { client });
        }
    }

    /// Sends a command whose results differ between replicas.
    pub fn make_mistake(&mut self, client: usize, ask: Ask) {
        self.has_mistakes = true;
        self.clients.ask(client, ask, self.now_us);
        self.serve_client(client);
    }

    pub fn service(&self) -> ServiceId {
        self.group.service
    }

    pub fn setting(&self) -> &Setting {
        &self.setting
    }

    pub fn now_us(&self) -> u64 {
        self.now_us
    }

    /// The number of processed events.
    pub fn happened(&self) -> u64 {
        self.happened
    }

    pub fn observer(&self) -> &Observer {
        &self.observer
    }

    /// The number of lost messages, and of messages that failed verification.
    pub fn dropped(&self) -> (u64, u64) {
        (self.network.lost, self.refused)
    }

    pub fn clients(&self) -> &Clients {
        &self.clients
    }

    /// The trusted core of a machine's replica, if its protocol uses one.
    pub fn core(&self, machine: usize) -> Option<&SoftwareCore> {
        let is_used = self.machines[machine].model() == FaultModel::Hybrid;
        self.machines[self.core_of(machine)].core.as_ref().filter(|_| is_used)
    }

    /// Whether the trusted core has answered all requests, and the replica has received the answers.
    pub fn core_rests(&self, machine: usize) -> bool {
        self.machines[machine].core_until_us < self.now_us
    }

    pub fn replica(&self, machine: usize) -> &Replica {
        &self.machines[machine].replica
    }

    pub fn local(&self, machine: usize) -> &LocalReplica {
        &self.machines[machine].local
    }

    /// The clock of all machines, which are synchronous here.
    pub fn clock(&self) -> Timestamp {
        START.plus_ms(self.now_us / 1000)
    }

    fn plan(&mut self, due_us: u64, sim_event: SimEvent) {
        let sequence = self.happened.wrapping_shl(20) + self.queue.len() as u64;
        let mut key = (due_us, sequence);
        loop {
            if let Entry::Vacant(place) = self.queue.entry(key) {
                place.insert(Box::new(sim_event));
                return;
            }
            key.1 += 1;
        }
    }

    fn fail(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result {
            self.violation.get_or_insert(violation);
        }
    }

    pub(crate) fn is_correct(&self, machine: usize) -> bool {
        let Machine { adversary, local, .. } = &self.machines[machine];
        adversary.is_none() && self.setting.twin != Some(local.me)
    }

    /// The machine whose trusted core this one uses. Twins share one.
    fn core_of(&self, machine: usize) -> usize {
        match self.setting.twin {
            Some(twin) if machine == self.group.size() => twin.index(),
            _ => machine,
        }
    }

    /// The machines of a replica: one, or two for the twin.
    fn machines_of(&self, replica: ReplicaId) -> impl Iterator<Item = usize> + use<> {
        let second = self.setting.twin.filter(|twin| *twin == replica).map(|_| self.group.size());
        std::iter::once(replica.index()).chain(second)
    }

    /// The rules by which a machine verifies messages of other replicas.
    pub fn rules(&self, machine: usize) -> Rules<'_> {
        let group = self.machines[machine].replica.group();
        Rules { group, config: &self.genesis.config.consensus, verifier: &self.verifier }
    }

    /// The number of a host in the network. Clients follow the replicas.
    fn host(&self, party: Party) -> Host {
        match party {
            Party::Replica(machine) if machine < self.first_client => machine,
            // Members that came later follow the clients.
            Party::Replica(machine) => machine + self.setting.clients,
            Party::Client(client) => self.first_client + client,
        }
    }

    /// The shortest one that the network allows.
    fn round_trip_us(&self, from: Party, to: Party) -> u64 {
        let regions = self.setting.regions.as_ref();
        let distance_us = regions.map_or(0, |regions| regions.one_way_us(self.host(from), self.host(to)));
        2 * (distance_us + self.setting.weather.delay_us_min)
    }
}

/// The key of a trusted core that no protocol has used yet: that of the replica with this store, after
/// `restarts`. It is not drawn, so that runs without such cores are as they would be.
fn idle_core(store: &PublicKey, restarts: u32, verifier: &Arc<Verifier>) -> Arc<IdentityKey> {
    let seed = Digest::of_value("SIM-CORE-V1", &(store, restarts));
    Arc::new(IdentityKey::from_seed(&seed.0).known_to(verifier.clone()))
}

/// The misbehaviour of a machine, if it is faulty.
fn adversary(
    setting: &Setting,
    index: usize,
    local: &LocalReplica,
    rng: &mut Rng,
    verifier: &Arc<Verifier>,
) -> Option<Adversary> {
    let index = u16::try_from(index).expect("a group is small");
    let misdeed = setting.misdeeds.get(&index).copied();
    misdeed.map(|misdeed| Adversary::new(misdeed, local.clone(), rng.fork(), START, verifier))
}

fn secrets(rng: &mut Rng, verifier: &Arc<Verifier>) -> Secrets {
    Secrets {
        identity: Arc::new(IdentityKey::from_seed(&rng.bytes32()).known_to(verifier.clone())),
        decryption: Arc::new(DecryptionKey::from_seed(&rng.bytes32())),
        next_decryption: None,
        dealing_seed: DealingSeed(rng.bytes32()),
    }
}

/// The genesis of the service, and the key of its administrator.
fn genesis(
    setting: &Setting,
    secrets: &[Secrets],
    incarnations: &[PublicKey],
    rng: &mut Rng,
) -> (Genesis, IdentityKey) {
    let member = |own: &Secrets, index: usize, rng: &mut Rng| Member {
        identity: own.identity.public(),
        channel: IdentityKey::from_seed(&rng.bytes32()).public(),
        encryption: own.decryption.public(),
        incarnation: incarnations[index],
        address: format!("replica-{index}:1"),
    };
    let members = secrets.iter().enumerate().map(|(index, own)| member(own, index, rng)).collect();
    let administrator = IdentityKey::from_seed(&rng.bytes32());
    let first = FirstConfiguration {
        name: "sim".into(),
        application: setting.application.clone(),
        protocol: setting.protocol,
        faults: setting.faults,
        members,
        administrator: administrator.public(),
        durable: setting.durable,
        scheduling: setting.scheduling.clone(),
        config: setting.config.clone(),
    };
    let genesis = match &setting.initial {
        Some(state) => Genesis::with_state(first, state.digest()),
        None => Genesis::new(first),
    };
    genesis.validate().expect("settings of simulations are valid");
    (genesis, administrator)
}
