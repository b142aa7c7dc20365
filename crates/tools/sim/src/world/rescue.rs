//! `rescue --stalled`: one replica executes the stored log alone, and all continue with its state.

use std::collections::{BTreeMap, VecDeque};

use smr_consensus::evidence::{Evidence, Reader, batch, decision};
use smr_consensus::verified::Rules;
use smr_consensus::{Batch, Group, Written};
use smr_replica::effect::WhichHost;
use smr_replica::initial_state::InitialState;
use smr_replica::programs::Right;
use smr_replica::rescue::with_members;
use smr_replica::{
    Configuration, Dump, Effect, Event, Found, Input, Offline, Reconfiguration, Replica, Snapshot,
};
use smr_state::Section;
use smr_wire::{Slot, View};

use super::World;
use super::restore::Backup;
use crate::host::{Health, Machine};
use crate::network::Weather;
use crate::observe::Violation;
use crate::setting::Setting;
use crate::trace::Trace;

impl World {
    /// Stops the service, and continues it from the disks of the correct replicas.
    pub(crate) fn rescue(&mut self) -> Result<(), Violation> {
        let stores: Vec<_> = self.survivors().into_iter().map(|it| (it, self.read_disk(it))).collect();
        let state = self.last_state(&stores)?;
        // Only the members start again, and a change of them is given up.
        self.machines.iter_mut().for_each(|machine| machine.health = Health::Dead);
        self.wanted = None;
        let order = self.order_same_members(state.system.configurations.current());
        self.continue_with(&state, &with_members(state.system.clone(), order, &self.genesis, self.clock()));
        Ok(())
    }

    /// The new service that continues one in memory, from the dumps of the correct replicas.
    pub(crate) fn rescue_from_memory(&mut self) -> Result<World, Violation> {
        let store = |machine| {
            let Dump { checkpoint, records } = self.replica(machine).dump()?;
            let checkpoint = checkpoint.map(|(certificate, state)| (certificate, Snapshot::clone(&state)));
            Some((machine, Found { checkpoint, records, ..Found::default() }))
        };
        let stores: Vec<_> = self.survivors().into_iter().filter_map(store).collect();
        let state = self.last_state(&stores)?;
        let initial = Some(InitialState::of_checkpoint(&state.application).expect("a host has written it"));
        let setting = Setting { initial, weather: Weather::calm(), ..self.setting.clone() };
        Ok(World::new(setting, self.rng.draw(), std::mem::replace(&mut self.trace, Trace::off())))
    }

    /// The state after the last slot that the `stores` of these machines prove.
    fn last_state(&mut self, stores: &[(usize, Found)]) -> Result<Backup, Violation> {
        let base = |found: &Found| found.checkpoint.as_ref().map(|(proof, _)| proof.checkpoint.slot);
        let newest = stores.iter().max_by_key(|(_, found)| (base(found), found.records.len()));
        let (machine, newest) = newest.expect("some replica is correct");
        let configuration = match &newest.checkpoint {
            None => Configuration::first(&self.genesis),
            Some((_, state)) => state.read().expect("it is certified").0.configurations.current().clone(),
        };
        let mut proven = self.proven(stores, &configuration.group(self.service()));
        let first = base(newest).unwrap_or_default();
        let last = proven.keys().copied().fold(first, Slot::max);
        let every = configuration.config(&self.genesis).checkpoint_slots;
        let written = |slot| Written {
            configuration: configuration.number,
            record: decision(configuration.protocol, slot, proven.remove(&slot).unwrap_or_else(Batch::nil)),
        };
        let records = first.up_to(Slot((last.0 / every + 1) * every)).map(written).collect();
        let order = self.machines[*machine].order.clone().filter(|_| newest.checkpoint.is_some());
        let initial = if newest.checkpoint.is_some() { Vec::new() } else { self.setting.initial_chunks() };
        let draft =
            Found { checkpoint: newest.checkpoint.clone(), records, order, initial, administrator: None };
        self.execute_offline(*machine, draft, &configuration, last)
    }

    /// The order for a configuration in which each member votes with a new store.
    fn order_same_members(&mut self, current: &Configuration) -> Reconfiguration {
        let mut next = current.membership();
        for member in &mut next.members {
            let machine = self.machines.iter_mut().find(|machine| machine.channel == member.channel);
            let machine = machine.expect("each member has one");
            (member.incarnation, machine.remembers) = (machine.incarnations.store, true);
        }
        let before = current.membership().voters();
        let order = Reconfiguration::sign(&self.administrator, self.service(), current.number, before, next);
        self.machines.iter_mut().for_each(|machine| machine.order = Some(Box::new(order.clone())));
        order
    }

    fn read_disk(&mut self, machine: usize) -> Found {
        let mut disk = self.machines[machine].disk.take().expect("only a service on disk is rescued");
        disk.settle();
        let back = disk.crash(&mut self.rng, false).expect("nothing damages it");
        self.machines[machine].disk = Some(back.disk);
        back.found
    }

    /// The batch of each slot that is decided, or else claimed in the highest view.
    fn proven(&self, stores: &[(usize, Found)], group: &Group) -> BTreeMap<Slot, Batch> {
        let rules = Rules { group, config: &self.genesis.config.consensus, verifier: &self.verifier };
        let (mut batches, mut evidence) = (BTreeMap::new(), Vec::new());
        for (_, found) in stores {
            let mut reader = Reader::default();
            for written in found.records.iter().filter(|it| it.configuration == group.configuration) {
                batches.extend(batch(&written.record).map(|(_, batch)| (batch.digest(), batch)));
                evidence.extend(reader.read(&written.record, &rules).ok().flatten().map(|it| match it {
                    Evidence::Decided { slot, digest } => (View(u64::MAX), slot, digest),
                    Evidence::Claimed { slot, view, digest } => (view, slot, digest),
                }));
            }
        }
        evidence.sort_unstable();
        let stored = |digest| batches.get(&digest).copied().cloned().unwrap_or_else(Batch::nil);
        evidence.into_iter().map(|(_, slot, digest)| (slot, stored(digest))).collect()
    }

    /// The first state that covers the slot `last`. Every command ends here.
    fn execute_offline(
        &mut self,
        member: usize,
        draft: Found,
        configuration: &Configuration,
        last: Slot,
    ) -> Result<Backup, Violation> {
        let fails = |why: String| Violation::Liveness(format!("the rescue fails: {why}"));
        let Machine { local, secrets, incarnations, .. } = &self.machines[member];
        let (genesis, verifier) = (self.genesis.clone(), self.verifier.clone());
        let mut running = self.programs.running(member);
        running.right = Right::All;
        let replica = Replica::resume(genesis, local.me, secrets.clone(), *incarnations, verifier, draft)
            .map_err(|why| fails(why.to_string()))?
            .running(running)
            .offline(Offline { last, void_from: last.next(), accepts_changes: true });
        let mut machine =
            Machine::new(local.clone(), secrets.clone(), replica, &self.genesis, None, self.rng.draw());
        machine.scheduling = configuration.scheduling.clone();
        machine.renew_host(&self.genesis, self.now_us);
        let mut events = VecDeque::from([Event::Start]);
        while let Some(event) = events.pop_front() {
            let mut effects = Vec::new();
            machine.replica.step(Input { clock: self.clock(), event }, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Execute(work) => {
                        machine.host.execute(work).expect("it has room");
                    }
                    Effect::Checkpoint { slot, strategy } => {
                        machine.host.checkpoint(slot, strategy).expect("it has room");
                    }
                    Effect::Restore { slot, host: WhichHost::New, .. } => {
                        return Err(fails(format!("it goes back to slot {slot}")));
                    }
                    Effect::Restore { slot, chunks, .. } => machine.host.restore(slot, chunks),
                    Effect::Chunk { slot, system, application, .. } if slot >= last => {
                        let application = Section::flat(&application.sections().expect("memory is sound"));
                        let restart_certificates = self.restart_certificates.clone();
                        return Ok(Backup { system: *system, application, restart_certificates });
                    }
                    _ => {}
                }
                events.extend(machine.run_host().into_iter().map(|(event, _)| Machine::event_of(event)));
            }
        }
        Err(fails(format!("slot {last} is not reached: {:?}", machine.replica.status())))
    }
}
