//! The administrator changes the members of the service while it runs.

use std::sync::Arc;

use smr_consensus::registry::PROTOCOLS;
use smr_consensus::trusted_core::SoftwareCore;
use smr_consensus::{LocalReplica, ProtocolName};
use smr_crypto::dkg::DealingSeed;
use smr_crypto::{Digest, IdentityKey, PublicKey};
use smr_replica::{
    ConnectionId, Event, Found, Halt, Member, Membership, Pairing, Phase, Reconfiguration, Replica, Secrets,
};
use smr_wire::client::{EndpointCertificate, FaultModel, WIRE_VERSION};
use smr_wire::{Epoch, FromContact, ReplicaId};

use super::{World, idle_core, secrets};
use crate::durable::Durable;
use crate::event::{Fault, SimEvent};
use crate::host::{Health, Machine};
use crate::rng::Rng;

/// Interval of the administrator's steps, in microseconds.
const STEP_US: u64 = 200_000;

/// A machine that may become a member.
pub(crate) struct Spare {
    secrets: Secrets,
    /// The key of its trusted core, or of its first incarnation.
    core: Arc<IdentityKey>,
    member: Member,
}

/// A member of a wanted group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Seat {
    /// The machine that is there.
    Present,
    /// A new machine.
    New,
}

/// Whether a machine that crashed starts again with this event.
fn returns(event: &SimEvent, machine: usize) -> bool {
    matches!(event, SimEvent::Fault(Fault::Return(returning, _)) if *returning == machine)
}

impl World {
    /// The administrator brings the service to a group with these members, step by step.
    pub fn want(&mut self, protocol: ProtocolName, faults: u16, seats: &[Seat]) {
        let present = self.membership(protocol);
        let mut member = |(place, seat): (usize, &Seat)| match seat {
            Seat::Present => present.members[place].clone(),
            Seat::New => self.add_spare(),
        };
        let members = seats.iter().enumerate().map(&mut member).collect();
        self.wanted = Some(Membership { protocol, faults, members });
        self.plan(self.now_us, SimEvent::Administrator);
    }

    /// The administrator changes the group at `at_us`, if the service can do that by then. Half of the
    /// runs replace a replica: a faulty one, or else a random one. The others get another protocol.
    pub fn schedule_renewal(&mut self, seed: u64, at_us: u64) {
        let (size, mut rng) = (self.group.size() as u64, Rng::new(seed ^ 0x4e3e_11a1));
        let replica = ReplicaId::at(usize::try_from(rng.within(0, size - 1)).expect("an index"));
        // Clients of a service whose machines only crash would have to stop believing replicas first.
        let is_possible = |protocol: &&ProtocolName| {
            let crash = |protocol: ProtocolName| protocol.profile().model == FaultModel::Crash;
            **protocol != self.setting.protocol
                && protocol.profile().faults_max >= self.setting.faults
                && crash(**protocol) == crash(self.setting.protocol)
        };
        let others: Vec<&ProtocolName> = PROTOCOLS.iter().filter(is_possible).collect();
        let event =
            if rng.chance(500) { SimEvent::Renew(replica) } else { SimEvent::Switch(**rng.pick(&others)) };
        self.plan(at_us, event);
    }

    /// The administrator changes to another protocol, with as many replicas as it needs.
    pub(super) fn switch(&mut self, protocol: ProtocolName) {
        let system = self.machines[self.foremost()].replica.system();
        let Membership { faults, members, .. } = system.configurations.current().membership();
        if faults == 0 {
            return;
        }
        let seat = |place| if place < members.len() { Seat::Present } else { Seat::New };
        let seats: Vec<Seat> = (0..protocol.profile().replicas(faults).into()).map(seat).collect();
        self.want(protocol, faults, &seats);
    }

    pub(super) fn renew(&mut self, replica: ReplicaId) {
        // While a replica is replaced, the service survives one failure less. One that crashed may return,
        // but a faulty one stays faulty.
        let first = |fails: fn(&Machine) -> bool| self.machines.iter().position(fails).map(ReplicaId::at);
        let faulty = first(|machine| machine.adversary.is_some());
        let failing = faulty.or_else(|| first(|machine| machine.health == Health::Dead));
        let replica = failing.unwrap_or(replica);
        let system = self.machines[self.foremost()].replica.system();
        let Membership { protocol, faults, members } = system.configurations.current().membership();
        if faults == 0 {
            return;
        }
        let mut seats = vec![Seat::Present; members.len()];
        seats[replica.index()] = Seat::New;
        self.want(protocol, faults, &seats);
    }

    /// Whether the service has the wanted group, and all its members have their shares of the key.
    pub fn is_as_wanted(&self) -> bool {
        self.wanted.is_none()
    }

    fn add_spare(&mut self) -> Member {
        let secrets = secrets(&mut self.rng, &self.verifier);
        let core = Arc::new(IdentityKey::from_seed(&self.rng.bytes32()).known_to(self.verifier.clone()));
        let member = Member {
            identity: secrets.identity.public(),
            channel: IdentityKey::from_seed(&self.rng.bytes32()).public(),
            encryption: secrets.decryption.public(),
            incarnation: core.public(),
            address: format!("spare-{}:1", self.incarnations.len()),
        };
        self.incarnations.insert(member.incarnation);
        self.spares.push(Spare { secrets, core, member: member.clone() });
        member
    }

    /// The correct replica that has entered the latest configuration.
    pub(crate) fn foremost(&self) -> usize {
        // One that is about to join has no state yet.
        let progress = |machine: &usize| {
            let Machine { replica, known, .. } = &self.machines[*machine];
            let entered = known.later.is_empty().then(|| replica.group().configuration);
            (entered, replica.system().slot)
        };
        let correct = (0..self.machines.len()).filter(|machine| self.is_correct(*machine));
        correct.max_by_key(progress).expect("some replica is correct")
    }

    /// The members of the latest configuration, with the incarnations that their machines have now, and on
    /// which this protocol counts.
    pub fn membership(&self, protocol: ProtocolName) -> Membership {
        let replica = &self.machines[self.foremost()].replica;
        let mut present = replica.system().configurations.current().membership();
        for member in &mut present.members {
            let machine = self.machines.iter().find(|machine| machine.channel == member.channel);
            let model = protocol.profile().model;
            member.incarnation =
                machine.map_or(member.incarnation, |machine| machine.incarnations.under(model));
        }
        present
    }

    /// Takes the next step towards the wanted group.
    pub(super) fn administer(&mut self) {
        let Some(mut wanted) = self.wanted.clone() else { return };
        self.plan(self.now_us + STEP_US, SimEvent::Administrator);
        self.readmit_all();
        let replica = &self.machines[self.foremost()].replica;
        let (system, number) = (replica.system(), replica.group().configuration);
        if system.configurations.barrier().is_some()
            || system.configurations.number() != number
            || system.resharing.pending.is_some()
            || system.key.is_none()
        {
            return;
        }
        let (before, present) =
            (system.configurations.current().membership(), self.membership(wanted.protocol));
        for (member, now) in wanted.members.iter_mut().zip(&present.members) {
            if member.identity == now.identity {
                member.clone_from(now);
            }
        }
        if before == wanted {
            return self.end_change();
        }
        self.give_cores(wanted.protocol);
        let Some(next) = before.toward(&wanted) else { return };
        // The administrator waits while the service might stop.
        let stays = |machine: &usize| {
            let Machine { channel, health, .. } = &self.machines[*machine];
            *health != Health::Dead && next.members.iter().any(|member| member.channel == *channel)
        };
        let staying: Vec<usize> = self.roster().into_iter().filter(stays).collect();
        let available = |group: &Membership| group.members.len() - usize::from(group.faults);
        if staying.len() < available(&before).max(available(&next)) {
            return self.replace_dead(before);
        }
        let reports: Vec<bool> = staying.iter().filter_map(|machine| self.reports_share(*machine)).collect();
        let next = if reports.iter().filter(|has| **has).count() >= before.voters().holders_needed() {
            next
        } else if reports.contains(&false) {
            // An order for the same members deals new shares.
            before.clone()
        } else {
            return;
        };
        let service = self.group.service;
        let order = Reconfiguration::sign(&self.administrator, service, number, before.voters(), next);
        for place in 0..order.next.members.len() {
            self.start_spare(ReplicaId::at(place), &order);
        }
        if self.hands_over && !self.prepare_successors(&before, &order) {
            return;
        }
        for machine in 0..self.machines.len() {
            let event = Event::Order(order.clone().into());
            self.plan(self.now_us, SimEvent::Event { machine, event });
        }
    }

    /// From now on, a member that is replaced hands over to its successor. Machines may die meanwhile.
    pub fn plan_replacements(&mut self) {
        self.hands_over = true;
    }

    /// The administrator links a machine to its partner.
    pub fn pair(&mut self, machine: usize, pairing: Pairing) {
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Paired(Box::new(pairing)) });
    }

    /// Pairs the members that `order` replaces with their successors. Returns whether these are ready.
    fn prepare_successors(&mut self, before: &Membership, order: &Reconfiguration) -> bool {
        let (stable, mut are_ready) = (self.status(self.foremost()).stable, true);
        for (old, new) in before.members.iter().zip(&order.next.members) {
            let [leaver, successor] = [old, new].map(|member| {
                self.machines.iter().position(|it| it.channel == member.channel).expect("it was started")
            });
            if leaver == successor || self.machines[leaver].health == Health::Dead {
                continue;
            }
            let configuration = order.configuration;
            let pairing = Pairing { configuration, leaver: old.contact(), successor: new.contact() };
            let vitals = [leaver, successor].map(|machine| self.replica(machine).vitals(self.clock()));
            are_ready &= vitals[1].inherited.is_enough(stable);
            if vitals.iter().any(|vitals| vitals.pairing.as_ref() != Some(&pairing)) {
                let event = Event::Order(order.clone().into());
                self.plan(self.now_us, SimEvent::Event { machine: successor, event });
                self.pair(leaver, pairing.clone());
                self.pair(successor, pairing);
                are_ready = false;
            }
        }
        are_ready
    }

    /// Whether a member reports a current share. `None` while it lags. A faulty member always claims one.
    fn reports_share(&self, machine: usize) -> Option<bool> {
        if !self.is_correct(machine) {
            return Some(true);
        }
        let status = self.status(machine);
        (status.epoch == self.status(self.foremost()).epoch).then_some(status.share)
    }

    /// Starts the trusted cores on which this protocol counts, where the service had none.
    fn give_cores(&mut self, protocol: ProtocolName) {
        if protocol.profile().model != FaultModel::Hybrid {
            return;
        }
        for machine in 0..self.machines.len() {
            if self.machines[machine].core.is_none() {
                self.give_core(machine);
            }
        }
    }

    /// Starts a trusted core that no configuration names yet.
    pub(super) fn give_core(&mut self, machine: usize) {
        let Machine { incarnations, restarts, replica, local, .. } = &self.machines[machine];
        let key = idle_core(&incarnations.store, *restarts, &self.verifier);
        let seed = DealingSeed(Digest::of_value("SIM-DEALING-V1", &key.public()).0);
        let window_slots = self.genesis.config.consensus.window_slots;
        let core = SoftwareCore::new(replica.group().clone(), window_slots, local.me, key, seed);
        self.machines[machine].core = Some(core);
    }

    /// Readmits replicas whose trusted cores were lost while the protocol changed.
    fn readmit_all(&mut self) {
        for machine in 0..self.machines.len() {
            let Machine { known, health, .. } = &self.machines[machine];
            let is_member = known.later.is_empty() && *health != Health::Dead;
            if is_member && self.status(machine).phase == Phase::Rejoining {
                self.readmit(machine);
            }
        }
    }

    /// Replaces a machine that has stopped for ever, before the members change in another way.
    fn replace_dead(&mut self, mut present: Membership) {
        let will_return = |machine: usize| self.queue.values().any(|event| returns(event, machine));
        let is_dead =
            |machine: &usize| self.machines[*machine].health == Health::Dead && !will_return(*machine);
        let dead = self.roster().iter().position(is_dead);
        if let Some(place) = dead {
            present.members[place] = self.add_spare();
            self.wanted = Some(present);
        }
    }

    /// Stops the machines that are no members any more, once the others no longer need them.
    fn end_change(&mut self) {
        let contacts = &self.machines[self.foremost()].known.contacts;
        let members: Vec<PublicKey> = contacts.iter().map(|contact| contact.key).collect();
        let number = self.machines[self.foremost()].replica.group().configuration;
        let is_there = |machine: &Machine| {
            let is_member = members.contains(&machine.channel);
            // A faulty one may never get there.
            let is_waited_for = is_member && machine.health != Health::Dead && machine.adversary.is_none();
            !is_waited_for || machine.replica.group().configuration == number
        };
        if self.machines.iter().all(is_there) {
            let has_left = |machine: &Machine| !members.contains(&machine.channel);
            let left: Vec<usize> =
                (0..self.machines.len()).filter(|at| has_left(&self.machines[*at])).collect();
            left.iter().for_each(|machine| self.machines[*machine].health = Health::Dead);
            self.queue.retain(|_, event| !left.iter().any(|machine| returns(event, *machine)));
            self.wanted = None;
        }
    }

    /// Starts the machine that becomes the member `me` by this order, if it does not run yet.
    fn start_spare(&mut self, me: ReplicaId, order: &Reconfiguration) {
        let named = &order.next.members[me.index()];
        let Some(place) = self.spares.iter().position(|spare| spare.member == *named) else { return };
        let Spare { secrets, core, member } = self.spares.remove(place);
        let [_, next] = order.groups(self.group.service);
        let group = Arc::new(next);
        let found = Found { order: Some(Box::new(order.clone())), ..Found::default() };
        let (genesis, verifier) = (self.genesis.clone(), self.verifier.clone());
        let replica = Replica::resume(genesis, me, secrets.clone(), member.incarnation, verifier, found);
        let replica = replica.expect("there is nothing on its disk");
        let replica = replica.running(self.programs.running(self.machines.len()));
        let local = LocalReplica::new(group.clone(), me, secrets.identity.clone(), self.verifier.clone());
        let seed = self.rng.draw();
        let mut machine = Machine::new(local, secrets, replica, &self.genesis, None, seed);
        (machine.channel, machine.incarnations) = (member.channel, member.incarnation.into());
        machine.disk = self.setting.durable.then(Durable::new);
        let window_slots = self.genesis.config.consensus.window_slots;
        let seed = DealingSeed(self.rng.bytes32());
        machine.core = Some(SoftwareCore::new(group, window_slots, me, core, seed));
        self.machines.push(machine);
        let machine = self.machines.len() - 1;
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Start });
    }

    /// The machine of each member of the latest configuration, by replica number.
    pub(crate) fn roster(&self) -> Vec<usize> {
        let contacts = &self.machines[self.foremost()].known.contacts;
        let machine = |key: &PublicKey| self.machines.iter().position(|machine| machine.channel == *key);
        contacts.iter().map(|contact| machine(&contact.key).expect("each member has one")).collect()
    }

    /// The machines that `from` reaches as this replica. Both machines of a twin have its keys.
    pub(super) fn machines_at(&self, from: usize, to: ReplicaId) -> Vec<usize> {
        let Machine { known, local, .. } = &self.machines[from];
        let Some(contact) = known.peer(local.me, to) else { return Vec::new() };
        (0..self.machines.len()).filter(|machine| self.machines[*machine].channel == contact.key).collect()
    }

    /// The replica as which `to` knows the machine `from`.
    pub(super) fn sender(&self, from: usize, to: usize) -> Option<ReplicaId> {
        let Machine { known, local, .. } = &self.machines[to];
        known.peer_with(local.me, &self.machines[from].channel)
    }

    /// Whether a replica halts because the service has replaced it.
    pub(super) fn has_left(&self, machine: usize, why: &Halt) -> bool {
        let channel = self.machines[machine].channel;
        matches!(why, Halt::Left(_))
            && self.machines[machine]
                .replica
                .known_replicas()
                .contacts
                .iter()
                .any(|known| known.key == channel)
    }

    /// Sends all clients the new contacts, once a machine can prove them.
    pub(super) fn announce_contacts(&mut self, machine: usize) {
        let Machine { replica, certified, .. } = &mut self.machines[machine];
        let certificate = replica.endpoint_certificate();
        let Some(certificate) = certificate.filter(|certificate| certificate.endpoints.epoch > Epoch(1))
        else {
            return;
        };
        let issued = certificate.endpoints.issued;
        if certified.replace(issued) == Some(issued) {
            return;
        }
        let welcome = FromContact::Welcome { version: WIRE_VERSION, certificate: Some(certificate.clone()) };
        for client in 0..self.setting.clients {
            self.send_to_client(machine, ConnectionId(client as u64), &welcome);
        }
    }

    /// The machines behind the contacts of a certificate.
    pub(super) fn contacts_in(&self, certificate: &EndpointCertificate) -> Vec<usize> {
        let is_named = |machine: &Machine| {
            certificate.endpoints.contacts.iter().any(|named| named.key == machine.channel)
        };
        (0..self.machines.len()).filter(|machine| is_named(&self.machines[*machine])).collect()
    }
}
