//! The model around the ledger, and the invariants of each tick.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smr_machines::Probe;
use smr_offer_state::commands::*;
use smr_offer_state::*;
use smr_plan::description::parse_places;
use smr_plan::{Blueprint, PlaceName};
use smr_wire_fuzz::Dice;

use crate::api::tokens::new_token;
use crate::founding::empty;
use crate::key::Key;
use crate::machines::detector::Detector;
use crate::machines::moves::Candidate;
use crate::planning::{self, Wanted, footprint};

pub(super) const MACHINES: usize = 5;
pub(super) const GRACE_S: u64 = 60;
const TICK_S: u64 = 5;

/// The id of the first service.
const LEDGER: u64 = 1;

/// Each machine has an agent that the ledger does not know.
const STRANGER: &str = "0/0/";

pub(super) struct World {
    pub(super) dice: Dice,
    pub(super) servers: [Server; 2],
    /// The number of moves that have begun.
    pub(super) moves: usize,
    ledger: Ledger,
    now_s: u64,
    /// Of the current leader.
    epoch: u64,
    down_since: [Option<u64>; MACHINES],
    /// Each with its machine. A name is `SERVICE/KEY/`, and a trace selects by prefix.
    agents: BTreeSet<(usize, String)>,
    groups: BTreeMap<u64, Group>,
}

pub(super) struct Server {
    pub(super) reach: Reach,
    term: Option<(u64, Detector)>,
}

/// What a server reaches. Each includes the previous ones.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Reach {
    Nothing,
    Ledger,
    /// Only its logins fail.
    Replicas,
    All,
}

struct Group {
    blueprint: Blueprint,
    members: Vec<(usize, String)>,
    /// As its customer wants it.
    state: State,
}

impl World {
    pub(super) fn new(seed: u64) -> World {
        let mut world = World {
            dice: Dice::new(seed),
            servers: [(); 2].map(|()| Server { reach: Reach::All, term: None }),
            moves: 0,
            ledger: Ledger::default(),
            now_s: 0,
            epoch: 0,
            down_since: [None; MACHINES],
            agents: (0..MACHINES).map(|machine| (machine, STRANGER.to_owned())).collect(),
            groups: BTreeMap::new(),
        };
        let file: String =
            (0..MACHINES).map(|it| format!("[[place]]\nname = 'm{it}'\nssh = 'm{it}'\n")).collect();
        let places = Vec::from_iter(parse_places(&file, "").unwrap().iter().map(empty));
        let (blueprint, plan) = planned(1, &places);
        let (token, _) = new_token(&Key::fresh(), Name::provider(), Name::provider(), Role::Provider, DAY_MS);
        world.call(Found { spec: plan.spec, stored: stored(&blueprint, State::Running), token });
        world.act(SetPlaces(
            places.into_iter().map(|it| (it.name, (it.place.capacity, it.place.definition))).collect(),
        ));
        world.start(LEDGER, blueprint, State::Running);
        world.run(TICK_S);
        world
    }

    /// Returns the machines of the new service.
    pub(super) fn create(&mut self, state: State, faults: u16) -> Vec<usize> {
        let (blueprint, plan) = planned(faults, &self.places());
        let (service, work) = (
            format!("s{}", self.dice.draw()),
            Work::Apply { allows_less: false, reverses_migrations: false },
        );
        let id =
            self.act(Submit { service: service.parse().unwrap(), version: None, work, plan: Some(plan) }).id;
        self.write(AddTraces(id, [Trace(format!("{id}/"))].into()));
        self.write(Store(id, stored(&blueprint, state)));
        self.write(Finish { service: id, operation: id, outcome: Outcome::default(), is_gone: false });
        self.start(id, blueprint, state);
        self.groups[&id].members.iter().map(|(machine, _)| *machine).collect()
    }

    /// Leaves all agents of the service to the sweep.
    pub(super) fn erase_one(&mut self) {
        let id = *self.dice.pick(&Vec::from_iter(self.groups.keys().copied())).unwrap();
        let Service { name, version, open, .. } = self.call(Load { service: id }).unwrap();
        if id != LEDGER && open.is_none() {
            let work = Work::Remove { abandons: true };
            let operation = self.act(Submit { service: name, version: Some(version), work, plan: None }).id;
            self.write(Finish { service: id, operation, outcome: Outcome::default(), is_gone: true });
            self.groups.remove(&id);
            assert_eq!(self.call(ListErased([LEDGER, id, u64::MAX].into())), [id].into());
        }
    }

    /// Turns a machine off, or on again.
    pub(super) fn switch(&mut self, machine: usize) {
        self.down_since[machine] = self.down_since[machine].xor(Some(self.now_s));
        // No detector can notice a return that ends before its next probe.
        self.run(TICK_S);
    }

    pub(super) fn repair(&mut self) {
        self.down_since = [None; MACHINES];
        self.servers.iter_mut().for_each(|server| server.reach = Reach::All);
        self.run(TICK_S);
    }

    pub(super) fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / TICK_S {
            self.now_s += TICK_S;
            (0..self.servers.len()).for_each(|server| self.tick(server));
            let members = self.groups.values().flat_map(|group| group.members.clone());
            for agent in members.chain((0..MACHINES).map(|machine| (machine, STRANGER.to_owned()))) {
                assert!(self.agents.contains(&agent), "{agent:?} is removed");
            }
        }
    }

    pub(super) fn places(&mut self) -> Vec<PlaceUse> {
        self.call(ListPlaces { except: None })
    }

    /// The number of services that lack a replica, have two on one machine, or have an open operation.
    pub(super) fn degraded(&mut self) -> usize {
        let services = self.call(ListServices { customer: Name::provider() });
        let lacking =
            self.groups.values().filter(|it| BTreeSet::from_iter(self.up(it)).len() < it.members.len());
        lacking.count() + services.iter().filter(|it| it.operation.is_some()).count()
    }

    pub(super) fn leftovers(&self) -> usize {
        self.agents.len() - MACHINES - self.groups.values().map(|it| it.members.len()).sum::<usize>()
    }

    fn tick(&mut self, server: usize) {
        let (reach, term) = (self.servers[server].reach, self.servers[server].term.take());
        if reach == Reach::Nothing || !self.has_quorum(LEDGER) {
            return;
        }
        let epoch = term.as_ref().map(|(epoch, _)| *epoch);
        let standing = self.call(Heartbeat { server: server.to_string(), address: String::new(), epoch });
        let Some(epoch) = standing.epoch else { return };
        let mut term =
            term.filter(|it| it.0 == epoch).unwrap_or((epoch, Detector::new(Duration::from_secs(GRACE_S))));
        self.epoch = epoch;
        self.patrol(&mut term.1, reach);
        self.servers[server].term = Some(term);
        for duty in standing.duties.iter().filter(|duty| duty.must_move || duty.operation.is_some()) {
            let service = self.call(Load { service: duty.service }).unwrap();
            match service.open.clone() {
                Some(open) => self.perform(service.id, open, reach),
                None => self.begin_move(service, reach),
            }
        }
    }

    fn patrol(&mut self, detector: &mut Detector, reach: Reach) {
        let probes = self.down_since.map(|down| match down.is_none() && reach == Reach::All {
            true => Probe::Works,
            false => Probe::Silent(String::new()),
        });
        let round = Vec::from_iter(self.places().into_iter().zip(probes));
        let running =
            self.groups.values().filter(|it| it.state == State::Running && reach >= Reach::Replicas);
        let voting = running.flat_map(|it| self.up(it)).map(|machine| format!("m{machine}")).collect();
        for (place, condition) in detector.step(Duration::from_secs(self.now_s), &round, &voting) {
            let dies = condition.health == Health::Dead
                && round[machine(&place)].0.place.condition.health != Health::Dead;
            let is_due = self.down_since[machine(&place)].is_some_and(|since| since + GRACE_S <= self.now_s);
            assert!(!dies || is_due, "{place} is declared dead too early");
            self.write(SetCondition(place, condition));
        }
        let answering = round.into_iter().filter(|(_, probe)| *probe == Probe::Works).map(|(it, _)| it.name);
        for (place, traces) in self.call(ListLeftovers(answering.collect())) {
            self.agents.retain(|(at, name)| {
                *at != machine(&place) || !traces.iter().any(|it| name.starts_with(&it.0))
            });
            self.write(Swept(place, traces));
        }
    }

    fn begin_move(&mut self, service: Service, reach: Reach) {
        let (places, group) = (self.call(ListPlaces { except: Some(service.id) }), &self.groups[&service.id]);
        let up = if reach >= Reach::Replicas { self.up(group).len() } else { 0 };
        let candidate = Candidate {
            state: service.state(),
            blueprint: &group.blueprint,
            up,
            needs_rescue: false,
            is_trusted: false,
        };
        let Ok(work) = candidate.work(&places) else { return };
        assert!(self.has_quorum(service.id), "a service without a quorum begins to move");
        let (is_held, wanted) = (are_moves_held(&places), Wanted::of(&service.spec.description.0, &["kv"]));
        let moved = planning::moved(&wanted, &group.blueprint, &candidate.targets(places));
        if let Some(to) = moved.ok().filter(|to| to.spread != group.blueprint.spread) {
            assert!(!is_held, "a move begins while moves are held");
            let plan = Some(plan(service.spec, &to));
            self.act(Submit { service: service.name, version: Some(service.version), work, plan });
            self.moves += 1;
        }
    }

    /// One in five moves fails without a cause.
    fn perform(&mut self, id: u64, open: Open, reach: Reach) {
        let to: Blueprint = serde_json::from_str(&open.plan.unwrap().blueprint.0).unwrap();
        let targets = to.spread.iter().map(PlaceName::as_str).map(machine);
        let can_start = targets.clone().all(|target| self.down_since[target].is_none());
        let succeeds = reach == Reach::All && can_start && self.has_quorum(id) && !self.dice.chance(200);
        let mut group = self.groups.remove(&id).unwrap();
        assert_eq!(open.work == Work::MoveStopped, group.state == State::Stopped);
        if succeeds {
            for (member, target) in
                group.members.iter_mut().zip(targets).filter(|(it, target)| it.0 != *target)
            {
                let (left, name) = std::mem::replace(member, self.agent(id, target));
                self.write(AddLeftover(format!("m{left}"), Trace(name)));
            }
            self.write(Store(id, stored(&to, group.state)));
            group.blueprint = to;
        }
        self.groups.insert(id, group);
        let outcome = Outcome { error: (!succeeds).then(String::new), ..Outcome::default() };
        self.write(Finish { service: id, operation: open.operation, outcome, is_gone: false });
    }

    fn start(&mut self, id: u64, blueprint: Blueprint, state: State) {
        let members = blueprint.spread.iter().map(|place| self.agent(id, machine(place.as_str()))).collect();
        self.groups.insert(id, Group { blueprint, members, state });
    }

    fn agent(&mut self, service: u64, machine: usize) -> (usize, String) {
        assert_eq!(self.down_since[machine], None, "a new replica is placed on m{machine}");
        let agent = (machine, format!("{service}/{}/", self.dice.draw()));
        self.agents.insert(agent.clone());
        agent
    }

    /// The machine of each member that could run.
    fn up(&self, group: &Group) -> Vec<usize> {
        group.members.iter().map(|it| it.0).filter(|machine| self.down_since[*machine].is_none()).collect()
    }

    fn has_quorum(&self, service: u64) -> bool {
        let group = &self.groups[&service];
        self.up(group).len() + usize::from(group.blueprint.faults) >= group.members.len()
    }

    fn call<C: Command + Into<Any>>(&mut self, command: C) -> C::Reply {
        let reply = step(&mut self.ledger, 1000 * self.now_s, &crate::ledger::encoded(command));
        serde_json::from_slice::<Result<_, Refusal>>(&reply).unwrap().unwrap()
    }

    fn act<A: Action>(&mut self, action: A) -> A::Reply
    where
        Any: From<Acting<A>>,
    {
        self.call(Acting { caller: Caller::Server(Name::provider()), repeatable: None, action })
    }

    fn write<W: Write>(&mut self, write: W)
    where
        Any: From<Fenced<W>>,
    {
        self.call(Fenced { epoch: self.epoch, write });
    }
}

fn machine(place: &str) -> usize {
    place[1..].parse().unwrap()
}

fn planned(faults: u16, places: &[PlaceUse]) -> (Blueprint, Plan) {
    let text = format!("name = 's'\n[application]\nbuiltin = 'kv'\n[wish]\nfaults = {faults}");
    let blueprint = planning::plan(&Wanted::of(&text, &["kv"]), None, places).unwrap().blueprint;
    let plan = plan(
        Spec { description: Sealed(text), upload: None, millicores: None, memory_bytes: None },
        &blueprint,
    );
    (blueprint, plan)
}

fn plan(spec: Spec, blueprint: &Blueprint) -> Plan {
    Plan {
        note: None,
        spec,
        blueprint: Sealed(serde_json::to_string(blueprint).unwrap()),
        footprint: footprint(blueprint),
    }
}

fn stored(blueprint: &Blueprint, state: State) -> Stored {
    let (files, is_stopped) = (Sealed(String::new()), state == State::Stopped);
    Stored {
        files,
        programs: [].into(),
        footprint: footprint(blueprint),
        is_stopped,
        descriptor: None,
        releases: Vec::new(),
    }
}
