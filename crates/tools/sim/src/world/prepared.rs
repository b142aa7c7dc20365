//! A prepared service from which many runs start. Key generation would cost more than the rest of each run.

use std::collections::BTreeMap;

use smr_replica::{Phase, Status};
use smr_state::Chunk;
use smr_wire::{ReplicaId, Slot, View};

use super::{Setting, World, adversary};
use crate::clients::Clients;
use crate::durable::Durable;
use crate::event::SimEvent;
use crate::host::Machine;
use crate::network::Network;
use crate::observe::Violation;
use crate::rng::Rng;
use crate::rounds::Rounds;
use crate::trace::Trace;

/// Maximum time until the service is ready, in microseconds.
const READY_US: u64 = 60_000_000;

/// Interval of the check, in microseconds.
const LOOK_US: u64 = 1_000;

/// A service with its key, without clients and without pending events.
pub struct Rest {
    world: World,
    /// The application's state on each machine.
    applications: Vec<Vec<Chunk>>,
    slot: Slot,
}

/// The parameters of a run that starts from a prepared service.
pub struct Awakening {
    /// Must equal the setting of the prepared service, except for clients, misdeeds, network and twin.
    pub setting: Setting,
    /// The seed of all later random choices.
    pub seed: u64,
    /// Partitions that depend on the view, until the faults end.
    pub rounds: Option<Rounds>,
}

impl World {
    /// Runs the service until all replicas are ready and no event is pending.
    ///
    /// # Errors
    /// A violation during this time.
    pub fn into_rest(mut self) -> Result<Rest, Violation> {
        while !self.rests() {
            if self.now_us >= READY_US {
                return Err(Violation::Liveness("the service does not come to rest".into()));
            }
            self.run(self.now_us + LOOK_US, u64::MAX)?;
        }
        self.machines.iter_mut().filter_map(|machine| machine.disk.as_mut()).for_each(Durable::settle);
        let slot = self.machines[0].replica.status().executed;
        let applications = self.machines.iter_mut().map(|machine| machine.write_state(slot)).collect();
        Ok(Rest { world: self, applications, slot })
    }

    fn rests(&self) -> bool {
        let stands: Vec<Status> = self.machines.iter().map(|machine| machine.replica.status()).collect();
        stands.iter().all(|status| status.phase == Phase::Ready && status.waiting == 0)
            && stands.windows(2).all(|pair| pair[0].executed == pair[1].executed)
            && self.queue.values().all(|event| event.is_wait())
            && self.machines.iter().filter_map(|machine| machine.disk.as_ref()).all(Durable::rests)
    }
}

impl Rest {
    /// The current view of the service.
    pub fn view(&self) -> View {
        self.world.machines[0].view
    }

    /// Starts a run from this service.
    pub fn wake(&self, awakening: Awakening, trace: Trace) -> World {
        let Awakening { setting, seed, rounds } = awakening;
        let (mut rng, rest) = (Rng::new(seed), &self.world);
        let machine = |(index, source): (usize, usize)| {
            let (before, state) = (&rest.machines[source], self.applications[source].clone());
            let adversary = adversary(&setting, index, &before.local, &mut rng, &rest.verifier);
            before.again(&rest.genesis, adversary, rng.draw(), self.slot, state)
        };
        let twin = setting.twin.map(ReplicaId::index);
        let mut machines: Vec<Machine> =
            (0..rest.machines.len()).chain(twin).enumerate().map(machine).collect();
        // A trusted core cannot be copied with its host.
        machines.iter_mut().skip(rest.machines.len()).for_each(|second| second.core = None);
        let clients = Clients::new(&setting, &rest.genesis, &rest.verifier, &rest.known, &mut rng);
        let mut world = World {
            network: Network::new(setting.weather.clone(), setting.regions.clone(), rng.fork()),
            rounds,
            now_us: rest.now_us,
            queue: BTreeMap::new(),
            happened: 0,
            first_client: machines.len(),
            machines,
            clients,
            known: rest.known.clone(),
            rng,
            group: rest.group.clone(),
            genesis: rest.genesis.clone(),
            administrator: rest.administrator.clone(),
            incarnations: rest.incarnations.clone(),
            wanted: None,
            hands_over: false,
            spares: Vec::new(),
            programs: rest.programs.clone(),
            restart_certificates: rest.restart_certificates.clone(),
            verifier: rest.verifier.clone(),
            observer: rest.observer.clone(),
            watch: rest.watch.clone(),
            refused: 0,
            has_mistakes: rest.has_mistakes,
            violation: None,
            stage: None,
            trace,
            setting,
        };
        world.plan_waits();
        world
    }
}

impl World {
    /// Schedules the timers of machines and clients.
    fn plan_waits(&mut self) {
        for machine in 0..self.machines.len() {
            for (timer, due_us) in self.machines[machine].timers.clone() {
                self.plan(due_us, SimEvent::Timer { machine, timer, due_us });
            }
            if let Some(look_us) = self.machines[machine].look_us {
                self.plan(look_us, SimEvent::Look { machine, look_us });
            }
        }
        for client in 0..self.setting.clients {
            let begin_us = self.now_us + self.rng.within(0, self.setting.pause_us_max);
            self.plan(begin_us, SimEvent::Client { client });
        }
    }
}
