//! The quick replicas are a quorum, so f slow backups must not slow down the clients of the others.

use smr_consensus::ProtocolName::{self, Minbft, Paxos, Pbft};
use smr_replica::message::PeerMessage;
use smr_replica::{Config, Message, Scheduling, Settings};
use smr_sim::clients::Kind;
use smr_sim::history::{Ask, Op};
use smr_sim::network::Weather;
use smr_sim::regions::Regions;
use smr_sim::trace::{Said, Trace};
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

const DELAY_US: u64 = 350;

const A_TENTH: Slowness = Slowness::Pauses { pause_ms: 90, period_ms: 100 };

#[test]
fn a_backup_that_runs_a_tenth_of_the_time_delays_no_reply() {
    let cases = [Pbft, Minbft, Paxos].map(|protocol| Case { protocol, slow: vec![2], contact: 0 });
    keep_their_rate(&cases, &[A_TENTH]);
}

#[test]
#[ignore = "simulates twenty services; .ci/run runs it"]
fn short_pauses_and_slow_links_of_a_backup_delay_no_reply() {
    let cases = [Pbft, Minbft].map(|protocol| Case { protocol, slow: vec![1], contact: 2 });
    let short = Slowness::Pauses { pause_ms: 20, period_ms: 100 };
    keep_their_rate(&cases, &[short, Slowness::Links(5), Slowness::Links(200), Slowness::LinkToContact(50)]);
}

#[test]
#[ignore = "simulates over a hundred services; .ci/full runs it"]
fn extended_no_backup_delays_replies_however_it_is_slow() {
    let mut cases = Vec::new();
    for protocol in [Pbft, Minbft, Paxos] {
        let size = usize::from(protocol.profile().replicas(1));
        cases.extend((1..size).map(|slow| Case { protocol, slow: vec![slow], contact: (slow + 1) % size }));
        cases.push(Case { protocol, slow: vec![2, 3], contact: 0 });
    }
    let pauses = [(90, 100), (50, 100), (20, 100), (9, 10), (400, 500), (2000, 2000)]
        .map(|(pause_ms, period_ms)| Slowness::Pauses { pause_ms, period_ms });
    let links = [5, 20, 200].map(Slowness::Links);
    keep_their_rate(&cases, &[&pauses[..], &links, &[Slowness::LinkToContact(50)]].concat());
}

#[test]
fn only_the_signers_in_turn_sign_once_the_backup_has_recovered() {
    let mut world = Case { protocol: Pbft, slow: vec![2], contact: 0 }.service(Kind::Released, None);
    world.schedule(world.now_us(), Fault::Pause(2, SECOND_US / 5));
    writes_in(&mut world, SECOND_US / 2);
    let shares = shares_per_write(&mut world, SECOND_US / 4);
    assert!(shares < 2.1, "{shares}");
}

#[test]
fn distant_replicas_all_sign() {
    let mut world = Case { protocol: Pbft, slow: vec![2], contact: 0 }
        .service(Kind::Released, Some(regions(5, |_, _| 20)));
    let shares = shares_per_write(&mut world, SECOND_US);
    assert!(shares > 3.9, "{shares}");
}

fn keep_their_rate(cases: &[Case], kinds: &[Slowness]) {
    let mut missed = Vec::new();
    for (case, client) in cases.iter().flat_map(|case| [(case, Kind::Current), (case, Kind::Released)]) {
        let calm = writes_in(&mut case.service(client, None), SECOND_US);
        for slowness in kinds {
            let slow = writes_in(&mut case.slowed(client, *slowness), SECOND_US);
            let calm = case.possible_writes(client, calm);
            let line = format!(
                "{case:?}, {client:?}, {slowness:?}: {slow} of {calm} writes, {} %",
                100 * slow / calm
            );
            println!("{line}");
            missed.extend((10 * slow < 9 * calm).then_some(line));
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}

#[derive(Clone, Copy, Debug)]
enum Slowness {
    Pauses {
        pause_ms: u64,
        period_ms: u64,
    },
    /// Each round trip of the backup takes this many ms longer.
    Links(u64),
    /// Only that to the contact does, so the other replicas find the backup punctual.
    LinkToContact(u64),
}

/// A group that tolerates as many faults as it has `slow` backups, with a lone client.
#[derive(Debug)]
struct Case {
    protocol: ProtocolName,
    slow: Vec<usize>,
    contact: usize,
}

impl Case {
    fn faults(&self) -> u16 {
        self.slow.len().try_into().expect("few")
    }

    /// The writes a second that the quick replicas alone allow. Under `minbft`, backups decide one message
    /// delay before the primary. So a backup gets the reply signature of the primary that much later than
    /// the one of the other backup.
    fn possible_writes(&self, client: Kind, calm: u32) -> u32 {
        if self.protocol != Minbft || self.contact == 0 || client == Kind::Released {
            return calm;
        }
        u32::try_from(SECOND_US / (SECOND_US / u64::from(calm) + DELAY_US)).expect("fewer than before")
    }

    fn service(&self, client: Kind, regions: Option<Regions>) -> World {
        let setting = Setting {
            faults: self.faults(),
            regions,
            // With random delays, a quorum that has no replica to spare is slower by itself.
            weather: Weather { delay_us_min: DELAY_US, delay_us_max: DELAY_US, ..Weather::calm() },
            config: Config::default(),
            client_config: smr_client::Config::default(),
            scheduling: Scheduling::sequential(),
            clients: 1,
            client_kinds: vec![client],
            commands: 0,
            ..Setting::calm(self.protocol)
        };
        let mut world = World::new(setting, 1, Trace::off());
        world.survivors().into_iter().for_each(|machine| world.adapt(machine, Settings::new()));
        pass(&mut world, 3 * SECOND_US);
        world.connect(0, &[self.contact]);
        writes_in(&mut world, SECOND_US / 5);
        world
    }

    fn slowed(&self, client: Kind, slowness: Slowness) -> World {
        let hosts = usize::from(self.protocol.profile().replicas(self.faults())) + 1;
        let round_trip_ms = |from, to| match slowness {
            Slowness::Links(ms) if self.slow.contains(&from) => ms,
            Slowness::LinkToContact(ms) if self.slow.contains(&from) && to == self.contact => ms,
            _ => 0,
        };
        let mut world = self.service(client, Some(regions(hosts, round_trip_ms)));
        if let Slowness::Pauses { pause_ms, period_ms } = slowness {
            for period in 0..=1000 / period_ms {
                let at_us = world.now_us() + 1000 * period * period_ms;
                self.slow.iter().for_each(|slow| world.schedule(at_us, Fault::Pause(*slow, 1000 * pause_ms)));
            }
        }
        world
    }
}

/// A region for each host. Of the two directions of a link, the longer time counts.
fn regions(hosts: usize, round_trip_ms: impl Fn(usize, usize) -> u64) -> Regions {
    let cell = |from, to| round_trip_ms(from, to).max(round_trip_ms(to, from)).to_string();
    let row = |from| format!("host {}", Vec::from_iter((0..hosts).map(|to| cell(from, to))).join(" "));
    Regions::parse(&Vec::from_iter((0..hosts).map(row)).join("\n")).expect("a square table")
}

/// The client writes for this time, and waits for each answer.
fn writes_in(world: &mut World, span_us: u64) -> u32 {
    let (until_us, mut writes) = (world.now_us() + span_us, 0);
    while world.now_us() < until_us {
        world.ask(0, Ask::Kv("k".into(), Op::Put(format!("v{}", world.clients().history().len()))));
        while !world.clients().are_done() {
            pass(world, 50);
        }
        writes += 1;
    }
    writes
}

fn shares_per_write(world: &mut World, span_us: u64) -> f64 {
    world.trace = Trace::of_what_is_said();
    let writes = writes_in(world, span_us);
    let is_share = |said: &&Said| {
        matches!(
            said,
            Said::Between { message: Message::Peer(PeerMessage::Cosigned { share: Some(_), .. }), .. }
        )
    };
    let shares = world.trace.said().iter().filter(is_share).count() / (world.size() - 1);
    f64::from(u32::try_from(shares).expect("few")) / f64::from(writes)
}

fn pass(world: &mut World, span_us: u64) {
    world.run(world.now_us() + span_us, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
}
