//! The model: the stored files of a service, its machines, and the log of its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use smr_consensus::profile::Profile;
use smr_crypto::dkg::{DecryptionKey, EncryptionKey};
use smr_crypto::threshold::ServiceKey;
use smr_crypto::{Digest, PublicKey};
use smr_fixtures::at_places;
use smr_machines::Handle;
use smr_node::operator::{self, NodePhase};
use smr_node::{NodeStatus, Public};
use smr_plan::place::Host;
use smr_plan::{Application, Blueprint, Description, Facts, FaultModel};
use smr_records::blueprint::{counts_on_cores, proofs};
use smr_records::builds::{Builds, Program, Runs};
use smr_records::deposit::Deposit;
use smr_records::record::Record;
use smr_records::record::recovery::Key;
use smr_replica::programs::{Begins, Programs, Released};
use smr_replica::settings::{AGREED, CERTIFIED_REPLIES, CONFIRM, of_kind};
use smr_replica::web::{Policy, WebStatus};
use smr_replica::{
    AgreedSettings, Config, FirstConfiguration, Genesis, Order, ReadmissionCertificate, Reconfiguration,
    Rights, Scheduling, Voters,
};
use smr_wire::{ConfigurationNumber, Descriptor, Epoch, ReplicaId, Slot};

use super::beginnings::{self, Beginning, Kills};
use super::faults::{Lie, Random};
use super::homes::Home;
use super::leaders::Ledger;
use super::recovery::Recovery;
use super::staging::{self, Staging};
use crate::inventory::diagnosis::tests::up;
use crate::inventory::links::tests::unlink;

/// From this seed on, every second service has agents, and other machines adopt it.
const FIRST_WITH_AGENTS: u64 = 300;

pub(super) struct World {
    pub(super) random: Random,
    pub(super) is_traced: bool,
    pub(super) now_ms: u64,
    /// Counts the faults. A planner cannot know of one that came after it has observed.
    pub(super) faults: u32,
    pub(super) is_calm: bool,
    pub(super) has_places: bool,
    pub(super) has_agents: bool,
    /// The machines of the administrator. The fields below have the files of the one at `home`.
    pub(super) homes: Vec<Option<Home>>,
    pub(super) home: usize,
    /// Whether faults cut the links between replicas, and not whole machines.
    pub(super) cuts_links: bool,
    pub(super) record: Record,
    /// The lock is held while this is shared.
    pub(super) lock: Arc<()>,
    pub(super) genesis: Genesis,
    pub(super) runs: Runs,
    pub(super) last_order: Option<Box<Reconfiguration>>,
    /// By replica number.
    pub(super) machines: Vec<Machine>,
    /// The second machine with a number, during a planned replacement.
    pub(super) partner: Option<(usize, Machine)>,
    /// Numbers of replicas whose place can start none at the moment.
    pub(super) broken_places: BTreeSet<ReplicaId>,
    pub(super) log: Log,
    /// The members of the genesis, which a replica without a state reports.
    pub(super) first: Voters,
    /// Orders that replicas have received, and may still propose.
    pub(super) proposals: Vec<Proposal>,
    /// The groups that the administrator may ask for. The service begins with the first one.
    pub(super) groups: &'static [Blueprint],
    /// The faulty machines, and what they all report at the moment.
    pub(super) liars: BTreeSet<ReplicaId>,
    pub(super) lie: Option<Lie>,
    /// The cores that the restart certificate of each configuration names.
    pub(super) restarts: BTreeMap<ConfigurationNumber, Vec<PublicKey>>,
    pub(super) described: Builds,
    /// `None` once the service has begun.
    pub(super) kills: Option<Kills>,
    pub(super) recovery: Recovery,
    pub(super) is_offer: bool,
    pub(super) ledger: Option<Ledger>,
}

/// The features of a run.
struct Kind {
    stages: bool,
    has_places: bool,
    has_agents: bool,
    cuts_links: bool,
    is_offer: bool,
}

impl Kind {
    /// Each range of seeds has its subject, and the last one combines them all.
    fn of(seed: u64, random: &mut Random) -> Kind {
        let is_even = seed.is_multiple_of(2);
        if seed >= beginnings::FIRST_SEED {
            let [stages, has_places, has_agents, cuts_links, is_offer] =
                [4, 2, 2, 4, 2].map(|odds| random.below(odds) == 0);
            // An offer runs its services at places, and restores them under a new key.
            let is_offer = is_offer && is_even && Beginning::of(seed) != Beginning::Restore(Key::Kept);
            return Kind {
                stages,
                has_places: has_places || is_offer,
                has_agents: has_agents || is_offer,
                cuts_links,
                is_offer,
            };
        }
        Kind {
            stages: seed >= staging::FIRST_SEED,
            has_places: (super::FIRST_SEED_WITH_PLACES..staging::FIRST_SEED).contains(&seed),
            has_agents: (FIRST_WITH_AGENTS..super::FIRST_SEED_WITH_PLACES).contains(&seed) && is_even,
            cuts_links: seed % 1000 >= LINK_SEEDS_FROM,
            is_offer: false,
        }
    }
}

/// The replicated state that concerns the administrator.
#[derive(Clone)]
pub(super) struct Log {
    pub(super) configuration: ConfigurationNumber,
    pub(super) voters: Voters,
    pub(super) incarnations: Vec<PublicKey>,
    epoch: Epoch,
    pub(super) agreed: AgreedSettings,
    pub(super) rights: Rights,
    pub(super) web: WebStatus,
    scheduling: Scheduling,
    pub(super) programs: Programs,
    /// `None` if the replicas do not report it.
    pub(super) staging: Option<Staging>,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Proposal {
    Order(Order),
    Direct(operator::Order),
    Readmission(ReadmissionCertificate),
}

#[derive(Clone)]
pub(super) struct Machine {
    pub(super) public: Public,
    pub(super) pid: u32,
    pub(super) program: Digest,
    pub(super) delivered: Vec<Digest>,
    pub(super) runs: bool,
    pub(super) is_cut_off: bool,
    /// The administrator reaches it, and its peers do not.
    pub(super) is_isolated: bool,
    pub(super) has_directory: bool,
    pub(super) has_genesis: bool,
    /// The log as far as the replica knows it. `None` until it has fetched a state.
    pub(super) known: Option<Log>,
    pub(super) sealed: Option<(ConfigurationNumber, Slot)>,
    pub(super) has_finished: bool,
    pub(super) is_endless: bool,
    pub(super) deposit: Option<Arc<Deposit>>,
    pub(super) pairing: Option<smr_replica::Pairing>,
    /// Whether it has copied the state and the share of its leaver.
    pub(super) has_inherited: bool,
    /// The commands of clients in its store. They are counted until the service has begun.
    pub(super) commands: u32,
}

/// The groups between which a run changes, and how many machines lie in it.
static GROUPS: LazyLock<[(Vec<Blueprint>, usize); 6]> = LazyLock::new(|| {
    let [pbft, paxos, minbft] =
        ["pbft", "paxos", "minbft"].map(|name| [1, 2].map(|faults| blueprint(name, faults)));
    [
        (pbft.to_vec(), 1),
        (vec![pbft[1].clone(), pbft[0].clone()], 1),
        (vec![pbft[1].clone()], 2),
        (paxos.to_vec(), 0),
        (vec![paxos[0].clone(), pbft[0].clone()], 0),
        (minbft.to_vec(), 1),
    ]
});

/// The places of a service that has some: one for each letter.
pub(super) const PLACES: &str = "abcd";

/// The seeds from this one to 999, in each thousand, cut links between replicas.
pub(super) const LINK_SEEDS_FROM: u64 = 700;

static ENCRYPTION: LazyLock<EncryptionKey> = LazyLock::new(|| DecryptionKey::from_seed(&[1; 32]).public());

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> World {
        let mut random = Random::new(seed);
        let (groups, liars) = &GROUPS[random.below(GROUPS.len())];
        let Kind { stages, has_places, has_agents, cuts_links, is_offer } = Kind::of(seed, &mut random);
        let blueprint =
            &at_places(groups[0].clone(), if has_places && seed.is_multiple_of(2) { PLACES } else { "" });
        let builds = builds(1);
        let voters = Voters {
            protocol: blueprint.protocol.parse().unwrap(),
            faults: blueprint.faults,
            keys: Vec::new(),
        };
        let scheduler = &blueprint.scheduler;
        let scheduling = Scheduling {
            preset: scheduler.preset.clone(),
            primaries: scheduler.primaries,
            steps: scheduler.steps,
        };
        let first = FirstConfiguration {
            name: "kv".to_owned(),
            application: "kv".to_owned(),
            protocol: voters.protocol,
            faults: voters.faults,
            members: Vec::new(),
            administrator: PublicKey([0; 32]),
            durable: true,
            scheduling: scheduling.clone(),
            config: Config::default(),
        };
        let (genesis, mut programs) = (Genesis::new(first), Programs::default());
        programs.released.push(Released {
            from: Slot(1),
            number: 1,
            builds: builds.digests().into_iter().collect(),
        });
        let descriptor = Descriptor {
            name: genesis.name.clone(),
            service: genesis.service(),
            service_key: ServiceKey([0; 48]),
            endpoints: Vec::new(),
            proofs: proofs(voters.protocol),
        };
        let mut world = World {
            is_traced,
            now_ms: 1 << 40,
            faults: 0,
            is_calm: false,
            has_places,
            has_agents,
            homes: vec![None],
            home: 0,
            cuts_links,
            record: Record {
                service: Some(genesis.service()),
                descriptor: Some(descriptor),
                ..Record::new(blueprint.clone())
            },
            lock: Arc::default(),
            genesis,
            runs: Runs::only(builds.clone()),
            last_order: None,
            machines: Vec::new(),
            partner: None,
            broken_places: BTreeSet::new(),
            first: voters.clone(),
            log: Log {
                configuration: ConfigurationNumber(0),
                voters,
                incarnations: Vec::new(),
                epoch: Epoch(1),
                agreed: AgreedSettings::default(),
                rights: Rights::default(),
                web: WebStatus::default(),
                scheduling,
                programs,
                staging: stages.then_some((0, None)),
            },
            proposals: Vec::new(),
            groups,
            liars: (0..*liars).map(|_| ReplicaId::at(random.below(3))).collect(),
            lie: None,
            restarts: BTreeMap::new(),
            described: builds,
            kills: None,
            recovery: Recovery::default(),
            is_offer,
            ledger: None,
            random,
        };
        for replica in (0..blueprint.replicas).map(ReplicaId) {
            let handle = world.create(replica);
            world.listen(replica, blueprint);
            let public = world.machines[replica.index()].public.clone();
            world.log.voters.keys.push(public.identity);
            world.log.incarnations.push(public.incarnation);
            world.record.created(replica, handle);
            world.record.replicas[replica.index()].public = Some(public);
        }
        if stages && seed.is_multiple_of(2) {
            world.record.blueprint.application = Application::Program("kv".to_owned());
        }
        world.first = world.log.voters.clone();
        for machine in &mut world.machines {
            (machine.has_genesis, machine.known) = (true, Some(world.log.clone()));
        }
        world
    }

    /// Starts a new replica.
    pub(super) fn create(&mut self, replica: ReplicaId) -> Handle {
        let [identity, channel, incarnation] = [(); 3].map(|()| self.random.key());
        let address = format!("host:{}", self.random.below(3));
        let machine = Machine {
            public: Public { identity, channel, encryption: *ENCRYPTION, incarnation, boot: None, address },
            pid: 0,
            program: Digest::default(),
            delivered: Vec::new(),
            runs: false,
            is_cut_off: false,
            is_isolated: false,
            has_directory: true,
            has_genesis: false,
            known: None,
            sealed: None,
            has_finished: false,
            is_endless: false,
            deposit: None,
            pairing: None,
            has_inherited: false,
            commands: 0,
        };
        self.machines.resize(self.machines.len().max(replica.index() + 1), machine.clone());
        self.machines[replica.index()] = machine;
        self.start(replica)
    }

    pub(super) fn start(&mut self, replica: ReplicaId) -> Handle {
        let (machine, core) = (&mut self.machines[replica.index()], self.random.key());
        assert!(!machine.runs, "replica {replica} is started twice");
        assert!(machine.has_directory, "replica {replica} is started without its keys");
        (machine.runs, machine.has_finished, machine.is_endless) = (true, false, false);
        (machine.pairing, machine.has_inherited) = (None, false);
        (machine.pid, machine.program) =
            (machine.pid + 1, self.runs.program.of_replica(replica.index()).digest);
        if counts_on_cores(&self.record.blueprint) {
            machine.public.incarnation = core;
        }
        machine.process()
    }

    /// Gives a replica that starts the address of its place.
    pub(super) fn listen(&mut self, replica: ReplicaId, blueprint: &Blueprint) {
        let host = blueprint.place_of(replica.index()).map_or(&Host::LOOPBACK, |place| &place.address);
        if self.has_places {
            self.machines[replica.index()].public.address = host.with_port(replica.0 + 1);
        }
    }

    /// Whether a replica answers at the loopback address only.
    pub(super) fn is_closed(&self, index: usize) -> bool {
        self.machines[index].answers() && self.machines[index].public.address.starts_with("127.")
    }

    /// Whether a machine is a member according to the log, and takes part in it.
    pub(super) fn votes(&self, index: usize) -> bool {
        self.with_number(index).any(|machine| {
            machine.runs
                && machine.has_peers()
                && machine.known.is_some()
                && machine.votes_in(&self.log, index)
        })
    }

    pub(super) fn voting(&self) -> usize {
        (0..self.log.voters.keys.len()).filter(|index| self.votes(*index)).count()
    }

    pub(super) fn needed(&self) -> usize {
        self.log.voters.keys.len() - usize::from(self.log.voters.faults)
    }

    /// Lets time pass. The log takes a proposal now and then, and the replicas follow it after a while.
    pub(super) fn tick(&mut self) {
        self.now_ms += self.random.below(if self.is_calm { 10_000 } else { 2000 }) as u64;
        let has_quorum = self.voting() >= self.needed();
        if has_quorum
            && !self.proposals.is_empty()
            && self.random.below(if self.is_calm { 2 } else { 12 }) == 0
        {
            let proposal = self.proposals.swap_remove(self.random.below(self.proposals.len()));
            let configuration = self.log.configuration;
            self.log.apply(proposal);
            // The quorum that has decided it knows it.
            for machine in self.machines.iter_mut().filter(|machine| machine.runs && machine.has_peers()) {
                if machine.known.as_ref().is_some_and(|known| known.configuration == configuration)
                    && self.log.voters.keys.contains(&machine.public.identity)
                {
                    machine.known = Some(self.log.clone());
                }
            }
        }
        if self.is_offer && self.random.below(4) == 0 {
            self.store_in_ledger();
        }
        self.tick_handover();
        self.tick_staging();
        let partner = self.partner.as_mut().map(|(index, machine)| (*index, machine));
        for (index, machine) in self.machines.iter_mut().enumerate().chain(partner) {
            let is_named = self.log.voters.keys.get(index) == Some(&machine.public.identity);
            if machine.runs
                && machine.has_genesis
                && machine.has_peers()
                && is_named
                && self.random.below(4) == 0
            {
                machine.known = Some(self.log.clone());
                // A replica that has missed a release exits at the next command of a client.
                let is_released = self.log.names(self.runs.program.of_replica(index).digest);
                machine.runs = !(self.is_calm && is_released) || self.log.names(machine.program);
            }
        }
    }

    /// Replicas receive an order, unless it is lost.
    pub(super) fn receive(&mut self, proposal: Proposal, to: &BTreeSet<ReplicaId>) {
        let mut reached = to
            .iter()
            .filter(|replica| self.machines.get(replica.index()).is_some_and(Machine::answers))
            .map(|replica| replica.index());
        if !self.is_calm && self.random.below(4) == 0 {
            return;
        }
        match proposal {
            Proposal::Direct(operator::Order::Seal { configuration, slot }) => {
                reached
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|index| self.machines[index].sealed = Some((configuration, slot)));
            }
            Proposal::Direct(operator::Order::Restart(certificate))
                if certificate.configuration == self.log.configuration =>
            {
                self.log.incarnations = certificate.cores;
                self.log.configuration = self.log.configuration.next();
            }
            proposal if reached.next().is_some() && !self.proposals.contains(&proposal) => {
                self.proposals.push(proposal);
            }
            _ => {}
        }
    }

    /// The true report of a replica. `None` if it does not answer.
    pub(super) fn status(&self, replica: ReplicaId) -> Option<NodeStatus> {
        let machine = Some(&self.machines[replica.index()]).filter(|machine| machine.answers())?;
        let mut status = up(replica.0).status().unwrap().clone();
        (status.program, status.incarnation) = (Some(machine.program), machine.public.incarnation);
        let is_isolated = |peer: ReplicaId| self.machines[peer.index()].is_isolated;
        if self.cuts_links {
            unlink(&mut status, self.machines.len(), |peer| machine.is_isolated || is_isolated(peer));
        }
        let Some(log) = &machine.known else {
            return Some(NodeStatus {
                phase: NodePhase::CatchingUp,
                share: false,
                certified: false,
                epoch: Epoch(0),
                protocol: self.first.protocol.to_string(),
                faults: self.first.faults,
                members: self.first.keys.clone(),
                ..status
            });
        };
        let votes = machine.votes_in(log, replica.index());
        Some(NodeStatus {
            phase: if votes { NodePhase::Ready } else { NodePhase::Rejoining },
            votes,
            sealed: machine
                .sealed
                .filter(|(configuration, _)| *configuration == log.configuration)
                .map(|(_, slot)| slot),
            configuration: log.configuration,
            protocol: log.voters.protocol.to_string(),
            faults: log.voters.faults,
            members: log.voters.keys.clone(),
            epoch: log.epoch,
            settings: log.agreed.settings.clone(),
            agreed: log.agreed.clone(),
            rights: log.rights.clone(),
            scheduling: Some(log.scheduling.clone()),
            unreleased: !log.names(machine.program),
            programs: log.programs.clone(),
            endless: machine.is_endless.into(),
            ..status
        })
    }

    /// The first way in which the service differs from what is wanted.
    pub(super) fn shortfall(&self) -> Option<&'static str> {
        let (record, log, blueprint) = (&self.record, &self.log, &self.record.blueprint);
        let mut settings = log.agreed.settings.clone();
        settings.remove(CERTIFIED_REPLIES);
        // The planner adds it for a program of the customer.
        if matches!(blueprint.application, Application::Program(_)) {
            settings.remove(CONFIRM);
        }
        let works = |index: usize| {
            self.votes(index) && log.names(self.machines[index].program) && !self.machines[index].is_endless
        };
        let differences = [
            (record.change.is_some(), "the change has not ended"),
            (self.runs.staged.is_some(), "the staged release has not ended"),
            (log.programs.last().is_some_and(|last| last.builds.len() > 1), "the roll has not ended"),
            (record.handover.is_some(), "a surplus replica is left"),
            (
                record.replicas.iter().any(smr_records::record::ReplicaRecord::is_interim),
                "an interim replica is left",
            ),
            (record.voters().as_ref() != Some(&log.voters), "the record has other members than the log"),
            (!(0..self.machines.len()).all(works), "a replica does not work"),
            (
                !self.runs.program.digests().into_iter().all(|build| log.names(build)),
                "the program is not released",
            ),
            (
                blueprint.spread.iter().any(|place| record.drained.contains(place)),
                "a drained place is in use",
            ),
            (
                self.has_places
                    && blueprint.places.is_empty()
                    && !(0..self.machines.len()).all(|index| self.is_closed(index)),
                "a service without places is open to the network",
            ),
            (
                blueprint.settings.as_ref().is_some_and(|asked| of_kind(AGREED, asked) != settings),
                "other settings",
            ),
            (record.rights() != log.rights.clients, "other clients"),
            (record.policy().as_ref().map(Policy::digest) != log.web.policy, "another policy"),
            (!record.uninformed().is_empty(), "a replica lacks clients or addresses"),
            (
                self.proposals.iter().any(|proposal| log.next_size(proposal).is_some()),
                "an order may still count",
            ),
        ];
        differences.into_iter().find(|(differs, _)| *differs).map(|(_, what)| what)
    }
}

impl Machine {
    pub(super) fn process(&self) -> Handle {
        Handle::Process { pid: self.pid, began: 0, boot: String::new(), dir: None }
    }

    pub(super) fn answers(&self) -> bool {
        self.runs && self.has_genesis && !self.is_cut_off
    }

    pub(super) fn has_peers(&self) -> bool {
        !self.is_cut_off && !self.is_isolated
    }

    fn votes_in(&self, log: &Log, index: usize) -> bool {
        log.voters.keys.get(index) == Some(&self.public.identity)
            && log.incarnations[index] == self.public.incarnation
            && self.sealed.is_none_or(|(configuration, _)| configuration != log.configuration)
    }
}

impl Log {
    pub(super) fn names(&self, program: Digest) -> bool {
        self.programs.last().is_some_and(|released| released.builds.contains(&program))
    }

    /// The size of the group if the log accepted this order for members now.
    pub(super) fn next_size(&self, proposal: &Proposal) -> Option<usize> {
        let Proposal::Order(Order::Reconfigure(order)) = proposal else { return None };
        (order.configuration == self.configuration).then_some(order.next.members.len())
    }

    /// An obsolete order has no effect.
    fn apply(&mut self, proposal: Proposal) {
        let (current, next) = (self.configuration, self.configuration.next());
        match proposal {
            Proposal::Readmission(certificate) if certificate.configuration == current => {
                let member = self.incarnations.get_mut(certificate.replica.index());
                *member.expect("the record has a member that the log has removed") = certificate.incarnation;
                self.configuration = next;
            }
            Proposal::Order(Order::Reconfigure(order)) if order.configuration == current => {
                assert_eq!(order.before, self.voters, "an order names members that the service never had");
                self.voters.lead_to(&order.next).expect("an order that the log can accept");
                self.incarnations = order.next.members.iter().map(|member| member.incarnation).collect();
                (self.voters, self.configuration, self.epoch) =
                    (order.next.voters(), next, Epoch(self.epoch.0 + 1));
            }
            Proposal::Order(Order::Settings(order)) if order.agreed.order > self.agreed.order => {
                (self.agreed, self.configuration) = (order.agreed, next);
            }
            Proposal::Order(Order::Schedule(order)) if order.configuration == current => {
                (self.scheduling, self.configuration) = (order.scheduling, next);
            }
            Proposal::Order(Order::Rights(order)) if order.rights.order > self.rights.order => {
                self.rights = order.rights;
            }
            Proposal::Order(Order::Policy(order)) if order.order > self.web.order => {
                (self.web.order, self.web.policy) = (order.order, order.policy.as_ref().map(Policy::digest));
            }
            Proposal::Order(Order::Stage(order)) => self.stage(&order),
            Proposal::Order(Order::Release(order)) if order.number >= self.programs.next_number() => {
                assert!(
                    matches!(order.begins, Begins::AtOnce | Begins::After(Slot(0))),
                    "no such checkpoint"
                );
                self.programs.released =
                    vec![Released { from: Slot(1), number: order.number, builds: order.builds }];
            }
            _ => {}
        }
    }
}

/// The program with this number.
pub(super) fn builds(number: u8) -> Builds {
    Builds::new(Program { digest: Digest([number; 32]), original: None }, Vec::new())
}

fn blueprint(protocol: &'static str, faults: u16) -> Blueprint {
    let (model, per_fault, against) = match protocol {
        "paxos" => (FaultModel::Crash, 2, "against = 'crash'"),
        "minbft" => (FaultModel::Hybrid, 2, "against = 'byzantine', trusted_hardware = 'software'"),
        _ => (FaultModel::Byzantine, 3, "against = 'byzantine'"),
    };
    let text = format!(
        "name = 'kv'\napplication.builtin = 'kv'\nwish = {{ faults = {faults}, durability = 'disk', {against} }}"
    );
    let fact = Profile { name: protocol, model, per_fault, faults_max: 5, strength: "", source: "" };
    let facts = Facts { protocols: vec![fact], cores: 4, ..Facts::default() };
    smr_plan::plan(&Description::parse(&text, "kv.toml", &["kv"]).unwrap(), &facts).unwrap()
}
