//! Crashes and restarts of machines with disks, and the effects that wait for a disk.

use smr_consensus::{Protocol as _, Record};
use smr_replica::{CannotResume, Effect, Event, Found, Incarnations, Replica};

use super::{World, idle_core};
use crate::durable::Back;
use crate::event::{DiskWork, Fault, Note, Party, SimEvent};
use crate::host::{Health, Machine};

/// Maximum time of a disk sync, in microseconds.
const SYNC_US: u64 = 4_000;

/// Maximum time to write a state, in microseconds.
const KEEP_US: u64 = 500_000;

impl World {
    /// Executes an effect, or holds it back until the promises before it are durable.
    pub(super) fn act_durably(&mut self, machine: usize, effect: Effect) {
        if let (Effect::Persist(written), Some(_)) = (&effect, &self.machines[machine].disk)
            && let Record::Voted(vote) = &written.record
        {
            self.watch_vote_under_way(machine, vote.ballot);
        }
        if let Effect::Regroup(known) = &effect {
            let host = &mut self.machines[machine];
            (host.known, host.order) = (known.clone(), known.order.clone().or(host.order.take()));
        }
        let Some(disk) = &mut self.machines[machine].disk else {
            self.act(machine, effect);
            return;
        };
        match effect {
            Effect::Persist(written) => {
                if disk.write(written) {
                    self.sync(machine);
                }
            }
            Effect::Keep { certificate, image } => {
                let due_us = self.now_us + self.own_work_us(KEEP_US / 100, KEEP_US);
                let work = DiskWork::Kept(Box::new((certificate, image)));
                self.plan(due_us, SimEvent::Disk { machine, work });
            }
            Effect::Prune { slot, standing } => {
                disk.prune(slot, &standing);
                let all = disk.begin_sync();
                self.is_on_disk(machine, all);
            }
            effect => {
                if let Some(effect) = disk.pass(effect) {
                    self.act(machine, effect);
                }
            }
        }
    }

    fn sync(&mut self, machine: usize) {
        let covers = self.machines[machine].disk.as_ref().expect("it was written to").begin_sync();
        let due_us = self.now_us + self.own_work_us(50, SYNC_US);
        self.plan(due_us, SimEvent::Disk { machine, work: DiskWork::Synced(covers) });
    }

    /// Handles a completed disk operation.
    pub(super) fn on_disk(&mut self, machine: usize, work: DiskWork) {
        let disk = self.machines[machine].disk.as_mut().expect("whose disk works has one");
        match work {
            DiskWork::Kept(state) => {
                let (certificate, image) = *state;
                let slot = certificate.checkpoint.slot;
                let kept = disk.keep(&certificate, &image);
                self.step(
                    machine,
                    kept.map_or_else(|why| Event::NotKept { slot, why }, |()| Event::Kept(slot)),
                );
            }
            DiskWork::Synced(up_to) => {
                let again = disk.ends_sync(up_to);
                self.is_on_disk(machine, up_to);
                self.look_again(machine);
                if again {
                    self.sync(machine);
                }
            }
        }
    }

    /// Marks records as durable, and executes the effects that waited for them.
    fn is_on_disk(&mut self, machine: usize, up_to: u64) {
        let disk = self.machines[machine].disk.as_mut().expect("whose disk works has one");
        let (fresh, free) = disk.synced(up_to);
        fresh.iter().for_each(|written| self.watch_record(machine, written));
        for effect in free {
            self.act(machine, effect);
        }
    }

    /// Crashes a machine, and restarts it after `down_us`. With `rots`, a bit of its disk flips in between.
    pub(super) fn crash(&mut self, machine: usize, down_us: u64, rots: bool) {
        if self.machines[machine].health == Health::Dead || self.machines[machine].disk.is_none() {
            return;
        }
        self.machines[machine].health = Health::Dead;
        self.drop_own_work(machine);
        self.schedule(self.now_us + down_us, Fault::Return(machine, rots));
    }

    /// Restarts a machine from its disk. If the disk is damaged, votes may be lost, so the replica starts a
    /// new incarnation.
    pub(super) fn come_back(&mut self, machine: usize, rots: bool) {
        if !self.machines[machine].remembers {
            return self.forget(machine);
        }
        let Some(disk) = self.machines[machine].disk.take() else { return };
        let back = match disk.crash(&mut self.rng, rots) {
            Ok(back) => back,
            Err(damage) => {
                self.note(|_| {
                    Note::says(Party::Replica(machine), format!("begins a new incarnation: {damage}"))
                });
                return self.forget(machine);
            }
        };
        self.select_program(machine);
        let Back { disk, found, fresh } = back;
        fresh.iter().for_each(|written| self.watch_record(machine, written));
        self.note(|_| Note::says(Party::Replica(machine), "comes back with what is on its disk".into()));
        let Machine { local, secrets, incarnations, channel, order, restarts, .. } = &self.machines[machine];
        let restarts = restarts + 1;
        let core = idle_core(&incarnations.store, restarts, &self.verifier);
        let incarnations = Incarnations { core: core.public(), ..*incarnations };
        let (channel, order) = (*channel, order.clone());
        let found = Found { order: order.clone(), ..self.converted(found) };
        let (local, secrets, me) = (local.clone(), secrets.clone(), local.me);
        let (genesis, verifier) = (self.genesis.clone(), self.verifier.clone());
        let replica = Replica::resume(genesis, me, secrets.clone(), incarnations, verifier, found);
        let replica = match replica {
            Ok(replica) => replica.running(self.programs.running(machine)),
            // Damage to a fetched state leaves a gap before the later records.
            Err(why) if rots => {
                self.note(|_| {
                    Note::says(Party::Replica(machine), format!("begins a new incarnation: {why}"))
                });
                return self.forget(machine);
            }
            Err(CannotResume::Left(_)) => return,
            Err(why) => panic!("a replica cannot restart from an undamaged disk: {why}"),
        };
        let finds = self.observer.finds(machine, replica.status().decided);
        self.fail(finds);
        self.observer.returns(machine, replica.status().decided);
        let stands = (replica.status().decided, replica.engine().status().stable);
        self.watch.iter_mut().for_each(|watch| watch.returns(me, replica.group(), stands));
        let (seed, has_core) = (self.rng.draw(), self.machines[machine].core.is_some());
        self.machines[machine] = Machine::new(local, secrets, replica, &self.genesis, None, seed);
        let returned = &mut self.machines[machine];
        (returned.incarnations, returned.channel, returned.disk) = (incarnations, channel, Some(disk));
        (returned.restarts, returned.order) = (restarts, order);
        self.incarnations.insert(incarnations.core);
        if has_core {
            self.give_core(machine);
            self.notice_lost_core(machine);
        }
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Start });
    }

    /// Removes the pending work of a crashed machine.
    pub(super) fn drop_own_work(&mut self, machine: usize) {
        self.queue.retain(|_, sim_event| {
            let is_own = matches!(
                **sim_event,
                SimEvent::Event { .. }
                    | SimEvent::Timer { .. }
                    | SimEvent::Look { .. }
                    | SimEvent::Standby { .. }
                    | SimEvent::Chunk { .. }
                    | SimEvent::Disk { .. }
            );
            !is_own || sim_event.machine() != Some(machine)
        });
    }
}
