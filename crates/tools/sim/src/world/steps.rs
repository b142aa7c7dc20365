//! The processing of events.

use smr_consensus::Protocol as _;
use smr_replica::message::PeerMessage;
use smr_replica::{Effect, Event, Incoming, Input, Message};
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, Epoch, FromContact, ReplicaId, Slot};

use super::World;
use crate::clients::CHANNEL;
use crate::event::{Letter, Note, Party, SimEvent};
use crate::host::{Health, Machine};
use crate::observe::Violation;
use crate::setting::Kind;
use crate::words::Words;

impl World {
    pub(super) fn happen(&mut self, sim_event: SimEvent) {
        if let Some(machine) = sim_event.machine() {
            match self.machines[machine].health {
                Health::Dead => return,
                Health::PausedUntil(until_us) if self.now_us < until_us => {
                    self.plan(until_us, sim_event);
                    return;
                }
                Health::PausedUntil(_) | Health::Up => self.machines[machine].health = Health::Up,
            }
        }
        let _cache =
            sim_event.machine().and_then(|machine| Some(self.machines[machine].cache.as_ref()?.enter()));
        let (now_us, step) = (self.now_us, self.happened);
        self.trace.note(now_us, step, || Words::plain().sim_event(&sim_event));
        match sim_event {
            SimEvent::Arrival(letter) => self.arrive(letter),
            SimEvent::Timer { machine, timer, due_us } => {
                // The event is obsolete if the timer was disarmed or armed again.
                let current = self.machines[machine].timers.get(&timer) == Some(&due_us);
                if current {
                    self.machines[machine].timers.remove(&timer);
                    self.step(machine, Event::Timer(timer));
                }
            }
            SimEvent::Event { machine, event } => self.step(machine, event),
            SimEvent::Look { machine, look_us } => self.look_at_host(machine, look_us),
            SimEvent::Chunk { machine, slot, turn, system, application } => {
                self.chunk(machine, slot, turn, &system, application);
            }
            SimEvent::Standby { machine, turn } => self.run_standby(machine, turn),
            SimEvent::Disk { machine, work } => self.on_disk(machine, work),
            SimEvent::Operator { machine } => self.operate(machine),
            SimEvent::Administrator => self.administer(),
            SimEvent::Renew(replica) => self.renew(replica),
            SimEvent::Switch(protocol) => self.switch(protocol),
            SimEvent::Client { client } => {
                self.clients.wake(client, now_us);
                self.serve_client(client);
            }
            SimEvent::Fault(fault) => self.suffer(fault),
        }
    }

    fn arrive(&mut self, letter: Letter) {
        match letter {
            Letter::Peer { from, to, configuration, message } => {
                self.deliver(from, to, (configuration, message));
            }
            Letter::ToContact { client, contact, frame } => self.on_contact(client, contact, frame),
            Letter::Reply { client, contact, reply } => self.deliver_reply(contact, client, &reply),
            Letter::ToClient { client, contact, frame } => {
                if matches!(frame, FromContact::Welcome { .. }) {
                    let round_trip_us = self.round_trip_us(Party::Client(client), Party::Replica(contact));
                    self.clients.measured(client, self.core_of(contact), round_trip_us, self.now_us);
                }
                // New contacts may make the client connect again, which resets what follows.
                if let FromContact::Welcome { certificate: Some(certificate), .. } = &frame
                    && certificate.endpoints.epoch > Epoch(1)
                {
                    let contacts = self.contacts_in(certificate);
                    self.clients.learn(client, certificate.endpoints.issued, contacts, self.now_us);
                }
                let contact = self.core_of(contact);
                if matches!(frame, FromContact::Welcome { .. }) {
                    self.clients.reads_deadlines(client, contact, self.now_us);
                    if self.clients.kind(client) == Kind::Current {
                        self.clients.cosigns(client, contact, self.now_us);
                    }
                }
                if let FromContact::Welcome { certificate: Some(certificate), .. } = &frame {
                    let is_known = certificate.endpoints.model == FaultModel::Crash;
                    self.clients.knows_channel(client, contact, is_known.then_some(CHANNEL), self.now_us);
                }
                self.clients.frame(client, contact, frame, self.now_us);
                self.serve_client(client);
            }
        }
    }

    fn deliver(&mut self, from: usize, to: usize, said: (ConfigurationNumber, Message)) {
        // A chunk in memory carries its sender's digest. A real receiver computes it from the bytes.
        let has_chunks = matches!(said.1, Message::Peer(PeerMessage::Chunks { .. }));
        let said = if self.setting.encode || has_chunks {
            let bytes = smr_wire::encode(&said);
            smr_wire::decode(&bytes, bytes.len()).expect("what was encoded reads back")
        } else {
            said
        };
        let copied = self.machines[to].adversary.as_mut().and_then(|adversary| adversary.overhear(&said.1));
        if let Some(copied) = copied {
            self.plan(self.now_us, SimEvent::Event { machine: to, event: Event::Dealt(Ok(copied)) });
        }
        let Some(sender) = self.sender(from, to) else {
            self.refused += 1;
            return;
        };
        let (configuration, message) = said;
        let Machine { adversary: Some(adversary), replica, .. } = &mut self.machines[to] else {
            return self.verify((from, sender), to, (configuration, message));
        };
        adversary.forger.hear(sender, &message);
        for message in adversary.receive(sender, message, &replica.system().confirmation) {
            self.verify((from, sender), to, (configuration, message));
        }
        self.send_forged(to);
    }

    fn verify(
        &mut self,
        (from, sender): (usize, ReplicaId),
        to: usize,
        said: (ConfigurationNumber, Message),
    ) {
        let channel = self.machines[from].channel;
        match Incoming::check(sender, channel, said, &self.rules(to), &self.machines[to].known.later) {
            Ok(incoming) => self.step(to, Event::Peer(incoming)),
            Err(why) => {
                self.refused += 1;
                self.note(|_| Note::says(Party::Replica(to), format!("refuses it: {why}")));
            }
        }
    }

    /// Checks that a correct replica keeps its share for `slot` until it has executed that slot. Clients
    /// would hide the loss: they repeat their requests, and the new shares sign the replies in a later block.
    fn keeps_share_for(&self, machine: usize, slot: Slot) -> Result<(), Violation> {
        let is_lost = !self.replica(machine).has_share_for(slot) && self.status(machine).executed < slot;
        let wrong = Violation::Wronged { replica: machine, wrong: "erases a share that has yet to sign" };
        if is_lost && self.is_correct(machine) { Err(wrong) } else { Ok(()) }
    }

    /// Passes an event to a replica, and executes its effects.
    pub(super) fn step(&mut self, machine: usize, event: Event) {
        let clock = self.clock();
        let mut effects = Vec::new();
        let heals_already = self.heals(machine);
        let last_of_old_share = self.replica(machine).system().resharing.since;
        let had_old_share = self.replica(machine).has_share_for(last_of_old_share);
        let Machine { replica, host, adversary, .. } = &mut self.machines[machine];
        if matches!(event, Event::Start) && smr_builtins::find(&self.genesis.application).is_some() {
            replica.set_builtin();
        }
        let event = replica.classify(event, &**host);
        replica.step(Input { clock, event }, &mut effects);
        if let Some(adversary) = adversary {
            adversary.steal_key(replica);
        }
        let checked = self.replica(machine).check_invariants();
        self.fail(checked.map_err(|invariant| Violation::Replica { replica: machine, invariant }));
        if had_old_share {
            self.fail(self.keeps_share_for(machine, last_of_old_share));
        }
        self.machines[machine].remembers |= self.machines[machine].replica.votes();
        if heals_already && self.heals(machine) && effects.iter().any(answers) {
            self.fail(Err(Violation::Silence { replica: machine }));
        }
        let promises =
            |effect: &Effect| matches!(effect, Effect::Persist(written) if written.record.is_promise());
        let outline = self.look_before(machine, effects.iter().any(promises));
        effects.iter().for_each(|effect| self.watch_read_index(machine, effect));
        for effect in effects {
            self.act_durably(machine, effect);
        }
        self.look_after(machine, outline);
        self.announce_contacts(machine);
        // Results differ on purpose here, and execution may wait for the log.
        if self.is_correct(machine) && !self.has_mistakes {
            self.watch_culprits(machine);
            self.watch_progress(machine);
        }
    }

    /// Checks a correct replica's results against those of the others, and its log against the limits.
    fn watch_progress(&mut self, machine: usize) {
        let replica = self.replica(machine);
        let executed = replica.executed();
        let (results, ordering) = (replica.system().results, replica.engine().status());
        if !self.had_other_code(machine) {
            let stands = self.observer.stands(machine, executed, results);
            self.fail(stands);
        }
        let keeps = self.observer.keeps(machine, &ordering, executed, &self.limits());
        self.fail(keeps);
    }
}

/// Whether the effect reveals the replica's state to clients.
fn answers(effect: &Effect) -> bool {
    match effect {
        Effect::Reply { .. } | Effect::Cosigned { .. } | Effect::Sign { .. } | Effect::Combine { .. } => true,
        Effect::Send { message, .. } | Effect::Broadcast(message) => {
            matches!(message, Message::Peer(PeerMessage::Cosigned { .. } | PeerMessage::ReadLeaves(_)))
        }
        _ => false,
    }
}
