//! The formulas of `smr-predict` agree with simulated services that have the settings of real ones.

use std::collections::BTreeSet;
use std::fmt;

use smr_consensus::ProtocolName;
use smr_consensus::registry::PROTOCOLS;
use smr_predict::Estimate;
use smr_predict::distance::{IN_REGION_MS, between_regions_ms};
use smr_predict::latency::{Answering, Group, Pace};
use smr_replica::{Config, Scheduling, Settings};
use smr_sim::history::{Ask, Op};
use smr_sim::regions::Regions;
use smr_sim::rng::Rng;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

/// Each one chooses its own contact.
const CLIENTS: usize = 48;

// No constant in the formula of the median was fitted to these three. Fit on others.
const EUROPE: Geography = Geography {
    replicas: &["zurich", "milan", "warsaw", "london", "oslo", "paris", "berlin"],
    clients: "milan",
};
const AMERICA: Geography = Geography {
    replicas: &["chicago", "virginia", "texas", "seattle", "toronto", "california", "iowa"],
    clients: "chicago",
};
const WORLD: Geography = Geography {
    replicas: &["london", "virginia", "singapore", "sao-paulo", "tokyo", "mumbai", "sydney"],
    clients: "london",
};

const ONE_REGION: Geography = Geography { replicas: &["frankfurt"], clients: "frankfurt" };

/// Clients are as far from the primary as the farthest replica.
const FAR_CLIENTS: Geography = Geography { replicas: &["frankfurt", "virginia", "tokyo"], clients: "tokyo" };

#[test]
fn the_median_under_load_is_predicted_for_each_protocol() {
    for case in cases(&[AMERICA], &[1]) {
        assert_eq!(case.missed_medians(&[200]), [""; 0]);
    }
}

#[test]
#[ignore = "takes two minutes; .ci/full runs it"]
fn extended_the_median_is_predicted_on_three_geographies() {
    let cases = cases(&[EUROPE, AMERICA, WORLD], &[1, 2]);
    let missed: Vec<String> = cases.iter().flat_map(|case| case.missed_medians(&[0, 200])).collect();
    assert_eq!(missed, [""; 0]);
}

/// Slots that open in a bunch would add about a third.
#[test]
fn under_load_a_command_waits_for_a_small_part_of_a_distant_slot() {
    for protocol in [ProtocolName::Paxos, ProtocolName::Minbft, ProtocolName::Pbft] {
        let case = Case { protocol, faults: 1, geography: WORLD };
        let lone_ms = median(Service::start(case.setting(), 1).lone_times_ms(6));
        // The open slots together have more than half a batch, as under a high load.
        let mut setting = case.setting();
        setting.config.consensus.batch_entries_max = 32;
        let loaded_ms = median(Service::start(setting, 1).loaded_times_ms(200));
        assert!(loaded_ms < 1.25 * lone_ms, "{case}: {loaded_ms} ms, and {lone_ms} ms alone");
    }
}

#[test]
fn a_failover_ends_in_the_predicted_range() {
    cases(&[ONE_REGION, WORLD], &[1]).iter().for_each(|case| case.check_failovers(1));
}

#[test]
#[ignore = "takes a minute; .ci/full runs it"]
fn extended_a_failover_ends_in_the_predicted_range_with_any_distance_and_two_lost_replicas() {
    let cases = cases(&[ONE_REGION, EUROPE, AMERICA, WORLD, FAR_CLIENTS], &[1, 2]);
    cases.iter().for_each(|case| case.check_failovers(5));
}

/// With each protocol that survives a fault.
fn cases(geographies: &[Geography], faults: &[u16]) -> Vec<Case> {
    let mut cases = Vec::new();
    for &geography in geographies {
        for &protocol in PROTOCOLS.iter().filter(|protocol| protocol.profile().faults_max > 0) {
            cases.extend(faults.iter().map(|&faults| Case { protocol, faults, geography }));
        }
    }
    cases
}

/// Replicas take the regions in turn.
#[derive(Clone, Copy, Debug)]
struct Geography {
    replicas: &'static [&'static str],
    clients: &'static str,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    protocol: ProtocolName,
    faults: u16,
    geography: Geography,
}

impl Case {
    fn size(&self) -> usize {
        self.protocol.profile().replicas(self.faults).into()
    }

    /// Hosts are the replicas, and then the clients.
    fn round_trip_ms(&self, from: usize, to: usize) -> f64 {
        let Geography { replicas, clients } = self.geography;
        let region = |host| if host < self.size() { replicas[host % replicas.len()] } else { clients };
        match (from == to, region(from) == region(to)) {
            (true, _) => 0.0,
            (false, true) => IN_REGION_MS,
            (false, false) => between_regions_ms(region(from), region(to)).expect("known regions"),
        }
    }

    fn delays_ms(&self, from: usize) -> Vec<f64> {
        (0..self.size()).map(|to| self.round_trip_ms(from, to) / 2.0).collect()
    }

    fn group(&self) -> Group {
        let delays_ms = (0..self.size()).map(|from| self.delays_ms(from)).collect();
        Group { protocol: self.protocol.profile(), faults: self.faults, delays_ms }
    }

    fn regions(&self) -> Regions {
        let hosts = 0..self.size() + CLIENTS;
        let line = |from| hosts.clone().map(move |to| format!(" {}", self.round_trip_ms(from, to)));
        let table: Vec<String> =
            hosts.clone().map(|from| format!("host{}", String::from_iter(line(from)))).collect();
        Regions::parse(&table.join("\n")).expect("a square table")
    }

    /// What `smrcloud up` gives a service of `kv`.
    fn setting(&self) -> Setting {
        let mut config = Config::default();
        let window_slots = self.group().window_slots();
        (config.consensus.window_slots, config.consensus.backlog_slots_max) = (window_slots, window_slots);
        Setting {
            faults: self.faults,
            regions: Some(self.regions()),
            config,
            scheduling: Scheduling { preset: "mat".into(), primaries: 1, steps: 1 },
            durable: true,
            clients: CLIENTS,
            commands: 0,
            handshake_round_trips: 2,
            client_config: smr_client::Config::default(),
            execution_us_max: 100,
            ..Setting::calm(self.protocol)
        }
    }

    /// The time of a lone write without distances, as a calibration would measure it.
    fn local_ms(&self) -> f64 {
        median(Service::start(Setting { regions: None, ..self.setting() }, 1).lone_times_ms(6))
    }

    /// The loads at which the predicted median misses its goal. Load 0 is a lone client.
    fn missed_medians(&self, loads_per_s: &[u32]) -> Vec<String> {
        let is_close = [ProtocolName::Paxos, ProtocolName::Minbft].contains(&self.protocol);
        let (group, local_ms, factor) = (self.group(), self.local_ms(), if is_close { 1.3 } else { 1.7 });
        let check = |load_per_s: &u32| {
            let pace = Pace {
                window_slots: group.window_slots(),
                load_per_s: (*load_per_s).into(),
                local_ms,
                answering: Answering::AtOnce,
            };
            let Estimate { low, expected: predicted, high } =
                group.median_ms(&self.delays_ms(self.size()), &pace);
            let mut service = Service::start(self.setting(), 1);
            let measured = median(match *load_per_s {
                0 => service.lone_times_ms(CLIENTS),
                per_s => service.loaded_times_ms(per_s.into()),
            });
            let ratio = predicted / measured;
            println!("{self}, {load_per_s}/s: predicted {predicted:.0}, measured {measured:.0}, {ratio:.2}");
            assert!((low..=high).contains(&measured), "{self}: {measured} is not {low} to {high}");
            let side = if ratio > 1.0 { "high" } else { "low" };
            (!(1.0 / factor..=factor).contains(&ratio)).then(|| format!("{self}, {load_per_s}/s: too {side}"))
        };
        loads_per_s.iter().filter_map(check).collect()
    }

    /// Compares the waits after the loss of the primary, and of f replicas, with the predicted range.
    fn check_failovers(&self, seeds: u64) {
        let timeout_ms = ms(1000 * Config::default().consensus.patience_ms);
        let Estimate { low, expected, high } = self.group().failover_ms(timeout_ms);
        let keeps_contact = self.geography.clients == FAR_CLIENTS.clients;
        let expected = expected - if keeps_contact { self.group().leaving_ms() } else { 0.0 };
        let wait_ms = |contact, lost: u16, seed| {
            Service::start(self.setting(), seed).failover_ms(contact, (0..lost.into()).collect())
        };
        let usual = wait_ms(self.size() - 1, 1, 1);
        let worst = (1..=seeds).map(|seed| wait_ms(0, self.faults, seed)).fold(usual, f64::max);
        println!(
            "{self}: expected {expected:.0}, measured {usual:.0}; at most {high:.0}, measured {worst:.0}"
        );
        assert!(low <= usual && worst <= high && (1.0 / 1.5..=1.5).contains(&(expected / usual)), "{self}");
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, f = {}, clients in {}", self.protocol, self.faults, self.geography.clients)
    }
}

/// A simulated service, whose clients write when the test says so.
struct Service {
    world: World,
    rng: Rng,
}

impl Service {
    /// Returns once the replicas have their key and have tuned themselves.
    fn start(setting: Setting, seed: u64) -> Service {
        let mut world = World::new(setting, seed, Trace::off());
        world.survivors().into_iter().for_each(|machine| world.adapt(machine, Settings::new()));
        let mut service = Service { world, rng: Rng::new(seed) };
        service.pass(8 * SECOND_US);
        service
    }

    fn pass(&mut self, span_us: u64) {
        self.world
            .run(self.world.now_us() + span_us, u64::MAX)
            .unwrap_or_else(|violation| panic!("{violation}"));
    }

    fn write(&mut self, client: usize) {
        let value = format!("v{}", self.written());
        self.world.ask(client, Ask::Kv("k".into(), Op::Put(value)));
    }

    fn written(&self) -> usize {
        self.world.clients().history().len()
    }

    fn await_answers(&mut self) {
        while !self.world.clients().are_done() {
            self.pass(1000);
        }
    }

    /// The times of the writes from number `first` on.
    fn times_ms(&self, first: usize) -> Vec<f64> {
        let records = self.world.clients().history()[first..].iter();
        records.map(|record| ms(record.answer.as_ref().expect("an answer").0 - record.asked_us)).collect()
    }

    /// One client after the other is alone, and waits for each answer.
    fn lone_times_ms(&mut self, clients: usize) -> Vec<f64> {
        let mut times_ms = Vec::new();
        for client in 0..clients {
            // The first two find a contact and open a session.
            let first = self.written() + 2;
            for _ in 0..5 {
                self.write(client);
                self.await_answers();
            }
            times_ms.extend(self.times_ms(first));
        }
        times_ms
    }

    /// All clients write at random times, whatever the answers.
    fn load(&mut self, per_s: u64, span_us: u64) {
        let end_us = self.world.now_us() + span_us;
        while self.world.now_us() < end_us {
            let (client, pause_us) = (self.written() % CLIENTS, self.rng.within(0, 2 * SECOND_US / per_s));
            self.write(client);
            self.pass(pause_us);
        }
    }

    fn loaded_times_ms(&mut self, per_s: u64) -> Vec<f64> {
        for _ in 0..2 {
            (0..CLIENTS).for_each(|client| self.write(client));
            self.await_answers();
        }
        self.load(per_s, SECOND_US);
        let first = self.written();
        self.load(per_s, 2 * SECOND_US);
        self.await_answers();
        self.times_ms(first)
    }

    /// A lone client of `contact` writes when the replicas that are `lost` fall silent. Returns its wait.
    fn failover_ms(&mut self, contact: usize, lost: BTreeSet<usize>) -> f64 {
        let all: Vec<usize> = (0..self.world.size()).collect();
        self.world.connect(0, &[contact]);
        self.lone_times_ms(1);
        self.world.connect(0, &all);
        // A distant client moves to its quickest contact, and learns how long a reply takes there.
        for _ in 0..4 {
            self.lone_times_ms(1);
        }
        let pause_us = self.rng.within(0, SECOND_US);
        self.pass(pause_us);
        self.world.schedule(self.world.now_us(), Fault::Cut(lost));
        self.pass(1);
        let first = self.written();
        // With proposers in turn, the first write may come before the turn of a lost one.
        let view = |world: &World| world.status(world.size() - 1).view;
        let before = view(&self.world);
        while view(&self.world) == before {
            self.write(0);
            self.await_answers();
        }
        self.times_ms(first).iter().sum()
    }
}

fn ms(us: u64) -> f64 {
    f64::from(u32::try_from(us).expect("less than an hour")) / 1000.0
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
