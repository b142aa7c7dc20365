//! Random faults of machines and links.

use smr_replica::settings::LOCAL;
use smr_replica::{Config, Event, Genesis, Settings};
use smr_wire::client::FaultModel;

use super::World;
use crate::adversary::{Adversary, Misdeed};
use crate::event::{Note, Party, SimEvent};
use crate::host::Health;
use crate::network::Weather;
use crate::rng::Rng;

pub use crate::event::Fault;

/// Local settings with random valid values.
fn drawn(rng: &mut Rng, config: &Config) -> Settings {
    let mut settings = Settings::new();
    for name in LOCAL {
        let value = rng.within(1, 8) << rng.within(0, 17);
        let with = settings.clone().into_iter().chain([((*name).to_owned(), value)]).collect();
        if rng.chance(300) && config.with(&with).is_ok() {
            settings = with;
        }
    }
    settings
}

impl World {
    pub fn schedule(&mut self, at_us: u64, fault: Fault) {
        self.plan(at_us, SimEvent::Fault(fault));
    }

    /// Schedules random faults within the next `chaos_us`, and returns the time of their end. At most f
    /// replicas are faulty or stop for ever; the others suffer only temporary faults.
    pub fn schedule_chaos(&mut self, chaos_us: u64) -> u64 {
        let now_us = self.now_us;
        let size = self.machines.len();
        let taken_over = self.setting.misdeeds.len() + usize::from(self.setting.twin.is_some());
        let may_kill = usize::from(self.setting.faults).saturating_sub(taken_over);
        for _ in 0..self.rng.within(0, may_kill as u64) {
            let victims: Vec<usize> = (0..size).filter(|m| self.is_correct(*m)).collect();
            let victim = *self.rng.pick(&victims);
            let at_us = self.rng.within(0, chaos_us);
            let comes_back = self.group.model == FaultModel::Hybrid && self.rng.chance(500);
            let rots = self.setting.durable && self.group.is_bound_by_disk() && self.rng.chance(500);
            // Half of the selected replicas lose their disk, or their memory if they have none.
            let forgets = at_us.is_multiple_of(2) && (self.setting.durable || self.group.is_bound_by_disk());
            let fault = if comes_back {
                Fault::Reboot(victim)
            } else if forgets && !rots {
                Fault::Forget(victim)
            } else if self.setting.durable && self.group.model == FaultModel::Hybrid {
                // The machine must return: if too many trusted cores are lost, it may be the only one that
                // knows an acknowledged command.
                Fault::Crash(victim, chaos_us - at_us)
            } else if rots {
                Fault::Rot(victim, chaos_us - at_us)
            } else {
                Fault::Kill(victim)
            };
            self.schedule(now_us + at_us, fault);
        }
        for _ in 0..self.rng.within(0, 4) {
            let at_us = self.rng.within(0, chaos_us);
            let island = (0..size).filter(|_| self.rng.chance(400)).collect();
            self.schedule(now_us + at_us, Fault::Cut(island));
            let reconnect_us = at_us + self.rng.within(10_000, chaos_us / 2);
            self.schedule(now_us + reconnect_us.min(chaos_us), Fault::Reconnect);
        }
        for _ in 0..self.rng.within(0, 3) {
            let at_us = self.rng.within(0, chaos_us);
            let machine = usize::try_from(self.rng.within(0, size as u64 - 1)).expect("an index");
            let pause_us = self.rng.within(1_000, chaos_us / 2).min(chaos_us - at_us);
            self.schedule(now_us + at_us, Fault::Pause(machine, pause_us));
        }
        if self.rng.chance(300) {
            let at_us = self.rng.within(0, chaos_us);
            let weather = Weather::drawn(&mut self.rng);
            self.schedule(now_us + at_us, Fault::Weather(weather));
        }
        // A replica whose new core deals a second time is excluded from the key. Together with a faulty
        // dealer, too few dealers would remain.
        let lies = self.setting.misdeeds.values().any(|misdeed| *misdeed == Misdeed::DealBadShares);
        if self.setting.durable && !(lies && self.group.model == FaultModel::Hybrid) {
            self.schedule_crashes(chaos_us);
        }
        for machine in self.with_failing_memory() {
            for _ in 0..self.rng.within(1, 6) {
                let (at_us, draw) = (self.rng.within(0, chaos_us), self.rng.draw());
                self.schedule(now_us + at_us, Fault::Flip(machine, draw));
            }
        }
        self.schedule(now_us + chaos_us, Fault::Heal);
        now_us + chaos_us
    }

    /// Schedules random faults of the current members and their links, which all end within `span_us`. Faulty
    /// replicas flood for as long.
    pub(crate) fn schedule_passing_faults(&mut self, span_us: u64) {
        let (now_us, end_us) = (self.now_us, self.now_us + span_us);
        let end = self.clock().plus_ms(span_us / 1000);
        self.machines
            .iter_mut()
            .flat_map(|host| &mut host.adversary)
            .for_each(|adversary| adversary.flood_until(end));
        let (victims, failing) = (self.survivors(), self.with_failing_memory());
        // All machines are down while they get a new program.
        let faults = if victims.is_empty() { 0 } else { self.rng.within(1, 3) };
        for _ in 0..faults {
            let (victim, at_us) = (*self.rng.pick(&victims), self.rng.within(now_us, end_us - 1));
            let for_us = self.rng.within(1, end_us - at_us);
            let fault = match self.rng.within(0, if self.setting.durable { 3 } else { 1 }) {
                0 => {
                    self.schedule(at_us + for_us, Fault::Reconnect);
                    Fault::Cut([self.host(Party::Replica(victim))].into())
                }
                1 => Fault::Pause(victim, for_us),
                _ => Fault::Crash(victim, for_us),
            };
            self.schedule(at_us, fault);
        }
        for machine in failing {
            let (at_us, draw) = (self.rng.within(now_us, end_us), self.rng.draw());
            self.schedule(at_us, Fault::Flip(machine, draw));
        }
        self.schedule(now_us + 1, Fault::Weather(self.setting.weather.clone()));
        self.schedule(end_us, Fault::Heal);
    }

    /// Gives a machine its local settings, as a node does at its start. From then on the replica tunes the
    /// others; see [`smr_replica::tuning`].
    pub fn adapt(&mut self, machine: usize, settings: Settings) {
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Adapt(settings) });
    }

    /// Gives machines other local settings at random moments until `until_us`, each for itself. Then all
    /// return to those of the service. Half of the runs go without, and all draws are separate from others.
    pub fn schedule_settings(&mut self, seed: u64, until_us: u64) {
        let (mut rng, now_us) = (Rng::new(seed ^ 0x5e77_1465), self.now_us);
        if rng.chance(500) {
            return;
        }
        for _ in 0..rng.within(1, 8) {
            let machine = usize::try_from(rng.within(0, self.machines.len() as u64 - 1)).expect("an index");
            let event = Event::Adapt(drawn(&mut rng, &self.genesis.config));
            self.plan(rng.within(now_us, until_us), SimEvent::Event { machine, event });
        }
        for machine in 0..self.machines.len() {
            // Pauses delay events until this moment at most.
            let event = Event::Adapt(Settings::new());
            self.plan(until_us + 1, SimEvent::Event { machine, event });
        }
    }

    /// Schedules crashes of any number of machines, separately or at the same time. All of them restart.
    fn schedule_crashes(&mut self, chaos_us: u64) {
        let now_us = self.now_us;
        let victims: Vec<usize> = (0..self.machines.len()).filter(|m| self.is_correct(*m)).collect();
        for _ in 0..self.rng.within(0, 4) {
            let victim = *self.rng.pick(&victims);
            let at_us = self.rng.within(0, chaos_us);
            let down_us = self.rng.within(1_000, chaos_us / 2).min(chaos_us - at_us);
            self.schedule(now_us + at_us, Fault::Crash(victim, down_us));
        }
        if self.rng.chance(300) {
            let at_us = self.rng.within(0, chaos_us);
            for victim in victims {
                let down_us = self.rng.within(1_000, chaos_us / 4).min(chaos_us - at_us);
                self.schedule(now_us + at_us, Fault::Crash(victim, down_us));
            }
        }
    }

    pub(super) fn suffer(&mut self, fault: Fault) {
        match fault {
            // While the members change, the service survives one failure less.
            Fault::Kill(_) if self.wanted.is_some() && !self.hands_over => {
                self.schedule(self.now_us + 200_000, fault);
            }
            Fault::Cut(island) => self.network.cut(island),
            Fault::Reconnect => self.network.reconnect_one(),
            Fault::Pause(machine, pause_us) => {
                if self.machines[machine].health == Health::Up {
                    self.machines[machine].health = Health::PausedUntil(self.now_us + pause_us);
                }
            }
            Fault::Thaw(machine) => self.thaw(machine),
            // If too many trusted cores are lost, it may be the only one that knows an acknowledged command.
            Fault::Kill(machine)
                if self.setting.durable && self.machines[machine].model() == FaultModel::Hybrid =>
            {
                self.crash(machine, 1_000_000, false);
            }
            Fault::Kill(machine) => self.machines[machine].health = Health::Dead,
            Fault::Crash(machine, down_us) => self.crash(machine, down_us, false),
            Fault::Rot(machine, down_us) => self.crash(machine, down_us, true),
            Fault::Return(machine, _) if self.machines[machine].model() == FaultModel::Hybrid => {
                self.begin_incarnation(machine);
            }
            Fault::Return(machine, rots) => self.come_back(machine, rots),
            Fault::Reboot(machine) | Fault::Forget(machine)
                if self.machines[machine].health == Health::Dead => {}
            Fault::Reboot(machine) => self.begin_incarnation(machine),
            Fault::Forget(machine) => self.forget(machine),
            Fault::Flip(machine, draw) => {
                self.machines[machine].disk.iter_mut().for_each(|disk| disk.flip_next(draw));
                if self.machines[machine]
                    .host
                    .observe()
                    .containers()
                    .is_some_and(|state| state.flip_bit(draw))
                {
                    self.note(|_| {
                        Note::says(Party::Replica(machine), "has a bit of its memory flipped".into())
                    });
                }
            }
            Fault::Weather(weather) => self.network.weather = weather,
            Fault::Heal => {
                self.network.heal();
                self.rounds = None;
            }
        }
    }

    /// Resumes a machine, which then receives all waiting events.
    fn thaw(&mut self, machine: usize) {
        if !matches!(self.machines[machine].health, Health::PausedUntil(_)) {
            return;
        }
        self.machines[machine].health = Health::Up;
        let mine = |sim_event: &SimEvent| sim_event.machine() == Some(machine);
        let (waited, other) = std::mem::take(&mut self.queue).into_iter().partition(|(_, h)| mine(h));
        self.queue = other;
        let waited: std::collections::BTreeMap<(u64, u64), Box<SimEvent>> = waited;
        waited.into_values().for_each(|sim_event| self.plan(self.now_us, *sim_event));
    }

    /// Running replicas whose only fault is their memory.
    pub fn with_failing_memory(&self) -> Vec<usize> {
        let fails = |machine: &usize| {
            let misdeed = self.machines[*machine].adversary.as_ref().map(Adversary::misdeed);
            misdeed == Some(Misdeed::FailMemory) && self.machines[*machine].health != Health::Dead
        };
        (0..self.machines.len()).filter(fails).collect()
    }

    /// Whether a replica with failing memory knows that its state is wrong.
    pub(super) fn heals(&self, machine: usize) -> bool {
        !self.is_correct(machine) && self.machines[machine].means_well() && self.replica(machine).is_healing()
    }

    /// Whether no fault is still to begin or end, and no application of a correct replica has a timer.
    pub(crate) fn is_at_peace(&self) -> bool {
        !self.queue.values().any(|event| matches!(**event, SimEvent::Fault(_)))
            && self.survivors().iter().all(|machine| self.machines[*machine].host.observe().due().is_none())
    }

    /// Correct replicas that run.
    pub fn survivors(&self) -> Vec<usize> {
        (0..self.machines.len())
            .filter(|m| self.is_correct(*m) && self.machines[*m].health != Health::Dead)
            .collect()
    }

    pub fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    pub fn status(&self, machine: usize) -> smr_replica::Status {
        self.machines[machine].replica.status()
    }
}
