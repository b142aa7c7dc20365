//! A simulated machine: the replica of production, its application under a seeded scheduler, and its timers.

mod preparation;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use smr_builtins::kv::{Kv, Limits};
use smr_consensus::LocalReplica;
use smr_consensus::trusted_core::SoftwareCore;
use smr_crypto::{Digest, PublicKey};
use smr_exec::{AnyHost, EventSink, Host, HostEvent, SlotResult, Strategy};
use smr_replica::{
    Event, Genesis, Incarnations, KnownReplicas, Reconfiguration, Replica, Scheduling, Secrets, Timer,
};
use smr_scheduler::Seeded;
use smr_state::cache::{Cache, InMemory};
use smr_state::{Chunk, Section};
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, Slot, Timestamp, View};

pub(crate) use self::preparation::Preparation;
use crate::adversary::Adversary;
use crate::durable::Durable;
use crate::erratic::{Erratic, Process, Stall, VERSIONED, is_erratic, lock};
use crate::events::{EVENTS, Events};
use crate::rng::Rng;
use crate::transfers::{TRANSFERS, Transfers};

/// A replica with the other parts of its machine.
pub(crate) struct Machine {
    pub(crate) local: LocalReplica,
    /// Its keys, which survive the loss of its disk.
    pub(crate) secrets: Secrets,
    pub(crate) replica: Replica,
    pub(crate) host: Arc<dyn AnyHost>,
    /// The build of the host.
    pub(crate) program: Digest,
    pub(crate) standby: Option<Preparation>,
    /// The build that replaces this process.
    pub(crate) replacement: Option<Digest>,
    /// The scheduler of the host, and of later ones.
    pub(crate) scheduling: Scheduling,
    /// The executor of the application's tasks.
    pub(crate) executor: Seeded,
    /// Events of the application that the simulation has not processed yet.
    reported: Arc<Mutex<Reported>>,
    /// Makes each process of a program with mistakes behave differently.
    luck: Rng,
    /// The configuration in which it sends messages.
    pub(crate) says_in: ConfigurationNumber,
    /// Proves its connections.
    pub(crate) channel: PublicKey,
    /// The replicas that it talks to.
    pub(crate) known: Arc<KnownReplicas>,
    /// The last order for other members that it knew. Like the keys, it survives the loss of the store.
    pub(crate) order: Option<Box<Reconfiguration>>,
    /// When the contacts were issued that it last sent its clients.
    pub(crate) certified: Option<Timestamp>,
    pub(crate) timers: BTreeMap<Timer, u64>,
    pub(crate) health: Health,
    /// The view of the replica, or the one that it is changing to.
    pub(crate) view: View,
    /// Its trusted core, if the protocol uses one. The core stays correct on a compromised host.
    pub(crate) core: Option<SoftwareCore>,
    pub(crate) incarnations: Incarnations,
    /// How often it has returned in its incarnation.
    pub(crate) restarts: u32,
    /// Whether it has all of its votes and decisions. False after their loss, until it is readmitted.
    pub(crate) remembers: bool,
    pub(crate) disk: Option<Durable>,
    /// Whether its disk was set back since its last incarnation began.
    pub(crate) is_set_back: bool,
    /// The time at which the trusted core has answered all requests, in microseconds.
    pub(crate) core_until_us: u64,
    pub(crate) adversary: Option<Adversary>,
    /// The time of the last report of the application. Later reports must not overtake it.
    pub(crate) busy_until_us: u64,
    /// The time of the next check of the application for starvation, if one is scheduled.
    pub(crate) look_us: Option<u64>,
    /// How many times as long as on the fastest machine commands compute here.
    pub(crate) speed: u64,
    /// Whether a command never ends, so that the host reports nothing more.
    pub(crate) is_stuck: bool,
    /// `None` if it has memory for all pages.
    pub(crate) cache: Option<Arc<Cache>>,
}

/// A host that does not execute yet.
pub(crate) struct NextHost {
    pub(crate) host: Arc<dyn AnyHost>,
    pub(crate) program: Digest,
    scheduling: Scheduling,
    reported: Arc<Mutex<Reported>>,
}

#[derive(Default)]
struct Reported {
    /// Each with the first command before it that has not ended in time.
    events: Vec<(HostEvent, Option<Stall>)>,
    stall: Option<Stall>,
}

/// One in four machines evicts pages, and half of those keep none. No result may depend on that.
fn draw_cache(seed: u64) -> Option<Arc<Cache>> {
    let bytes = [0, 4 << 10, 0, 32 << 10].get(usize::from(seed.to_le_bytes()[1] % 16))?;
    Some(Cache::new(Arc::new(InMemory), *bytes))
}

fn new_host(
    machine: usize,
    program: Digest,
    genesis: &Genesis,
    scheduling: &Scheduling,
    reported: &Arc<Mutex<Reported>>,
    luck: Rng,
) -> Box<dyn AnyHost> {
    let (events, stalls) = (reported.clone(), reported.clone());
    let sink: EventSink = Arc::new(move |event| {
        let mut reported = lock(&events);
        let stall = reported.stall.take_if(|_| matches!(event, HostEvent::Executed(_)));
        reported.events.push((event, stall));
    });
    let config = genesis.host_config_for(scheduling);
    if is_erratic(&genesis.application) || genesis.application.starts_with(VERSIONED) {
        let stall = Arc::new(move |stall: Stall| {
            let ends = stall.ends;
            lock(&stalls).stall.get_or_insert(stall).ends &= ends;
        });
        let process = Process { replica: machine, program, luck: Mutex::new(luck), stall };
        return Erratic::start(&genesis.application, process, config, sink);
    }
    if genesis.application == EVENTS {
        return Events::start(machine, config, sink);
    }
    if genesis.application == TRANSFERS {
        return Transfers::start(config, sink);
    }
    // With a limit of its own, a store takes a second lock for some writes. Those need a further round.
    if genesis.application == "kv" {
        let host = Host::new(Kv::new(Limits::default()), config, sink);
        return Box::new(host.expect("the default settings are valid"));
    }
    let application =
        smr_builtins::find(&genesis.application).expect("simulations run built-in applications");
    application.start(config, sink).expect("the default settings are valid")
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Health {
    Up,
    /// It is paused until this time in microseconds, as by SIGSTOP. It then receives all waiting messages.
    PausedUntil(u64),
    /// It has stopped for ever.
    Dead,
}

impl Machine {
    /// A machine for `replica`. `seed` determines the order in which tasks of the application are polled.
    pub(crate) fn new(
        local: LocalReplica,
        secrets: Secrets,
        replica: Replica,
        genesis: &Genesis,
        adversary: Option<Adversary>,
        seed: u64,
    ) -> Machine {
        let (reported, mut luck) = (Arc::default(), Rng::new(seed));
        let program = replica.status().program;
        let host = new_host(local.me.index(), program, genesis, &genesis.scheduling, &reported, luck.fork());
        let known = Arc::new(replica.known_replicas());
        let named = genesis.members.get(local.me.index());
        Machine {
            incarnations: named.map_or(PublicKey([0; 32]), |member| member.incarnation).into(),
            restarts: 0,
            channel: known.contacts[local.me.index()].key,
            order: known.order.clone(),
            known,
            certified: None,
            remembers: true,
            local,
            secrets,
            replica,
            host: host.into(),
            program,
            standby: None,
            replacement: None,
            scheduling: genesis.scheduling.clone(),
            executor: Seeded::new(seed),
            reported,
            luck,
            says_in: ConfigurationNumber(0),
            timers: BTreeMap::new(),
            health: Health::Up,
            view: View(0),
            core: None,
            disk: None,
            is_set_back: false,
            core_until_us: 0,
            adversary,
            busy_until_us: 0,
            look_us: None,
            speed: 1 + seed % 3,
            is_stuck: false,
            cache: draw_cache(seed),
        }
    }

    /// Replaces the host, in which some command never ends, or which has another scheduler.
    pub(crate) fn renew_host(&mut self, genesis: &Genesis, now_us: u64) {
        let next = self.start_host(genesis, self.scheduling.clone(), self.program);
        self.take_host(next, now_us);
    }

    pub(crate) fn start_host(
        &mut self,
        genesis: &Genesis,
        scheduling: Scheduling,
        program: Digest,
    ) -> NextHost {
        let reported = Arc::default();
        let host =
            new_host(self.local.me.index(), program, genesis, &scheduling, &reported, self.luck.fork());
        NextHost { host: host.into(), program, scheduling, reported }
    }

    pub(crate) fn take_host(&mut self, next: NextHost, now_us: u64) {
        (self.host, self.program, self.scheduling, self.reported) =
            (next.host, next.program, next.scheduling, next.reported);
        (self.busy_until_us, self.is_stuck) = (now_us, false);
    }

    /// A copy of this machine, whose application restores `state`, the one after `slot`.
    pub(crate) fn again(
        &self,
        genesis: &Genesis,
        adversary: Option<Adversary>,
        seed: u64,
        slot: Slot,
        state: Vec<Chunk>,
    ) -> Machine {
        let mut again = Machine::new(
            self.local.clone(),
            self.secrets.clone(),
            self.replica.clone(),
            genesis,
            adversary,
            seed,
        );
        if self.scheduling != again.scheduling {
            again.scheduling = self.scheduling.clone();
            again.renew_host(genesis, self.busy_until_us);
        }
        again.host.restore(slot, state);
        let restored = again.run_host();
        assert!(matches!(restored[..], [(HostEvent::Restored { result: Ok(()), .. }, _)]), "{restored:?}");
        again.timers = self.timers.clone();
        again.view = self.view;
        again.says_in = self.says_in;
        (again.channel, again.known) = (self.channel, self.known.clone());
        again.core = self.core.clone();
        (again.incarnations, again.restarts) = (self.incarnations, self.restarts);
        again.remembers = self.remembers;
        again.disk = self.disk.as_ref().filter(|_| again.means_well()).map(Durable::again);
        again.look_us = self.look_us;
        again
    }

    /// The kind of faults against which it takes part in the service now.
    pub(crate) fn model(&self) -> FaultModel {
        self.replica.group().model
    }

    /// Whether it keeps its promises.
    pub(crate) fn means_well(&self) -> bool {
        self.adversary.as_ref().is_none_or(Adversary::means_well)
    }

    /// The application's state after `slot`, which must be the last executed slot.
    pub(crate) fn write_state(&mut self, slot: Slot) -> Vec<Chunk> {
        self.host.checkpoint(slot, Strategy::Quiescent).expect("nothing is executed");
        let mut written = self.run_host();
        match written.pop() {
            Some((HostEvent::Checkpointed { state, .. }, _)) => {
                Section::flat(&state.sections().expect("memory is sound"))
            }
            other => panic!("expected a checkpoint, not {other:?}"),
        }
    }

    /// A report of the host, as the replica takes it.
    pub(crate) fn event_of(report: HostEvent) -> Event {
        match report {
            HostEvent::Executed(SlotResult { slot, outcomes, late, results, words, end }) => {
                Event::Executed { slot, outcomes, late, results, words, end }
            }
            HostEvent::Checkpointed { slot, state } => Event::Checkpointed { slot, state: Ok(state) },
            HostEvent::CheckpointFailed { slot, why } => {
                Event::Checkpointed { slot, state: Err(why.to_string()) }
            }
            HostEvent::Restored { slot, result } => {
                Event::Restored { slot, result: result.map_err(|error| error.to_string()) }
            }
        }
    }

    /// Runs the application until it waits, and returns its reports.
    pub(crate) fn run_host(&mut self) -> Vec<(HostEvent, Option<Stall>)> {
        self.executor.run(self.host.scheduler());
        std::mem::take(&mut lock(&self.reported).events)
    }
}
