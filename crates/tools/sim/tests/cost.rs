//! The cost of a write of 100 bytes under each protocol, with the settings of production and without faults.
//!
//! Messages, bytes and signatures are compared with `cost.txt`; `RECORD=1` records them.
//! `cargo xtask instructions` counts the instructions of the same runs.

use std::collections::BTreeSet;
use std::fmt;

use smr_consensus::ProtocolName::{self, Ebawa, Mencius, Minbft, Paxos, Pbft};
use smr_crypto::{Claim, Digest, IdentityKey, Verifier};
use smr_replica::{Config, Scheduling};
use smr_sim::clients::Kind;
use smr_sim::history::Ask;
use smr_sim::network::Weather;
use smr_sim::threshold::Scheme;
use smr_sim::trace::{Said, Trace};
use smr_sim::world::{Setting, World};
use smr_wire::encode;

const PROTOCOLS: [ProtocolName; 5] = [Paxos, Mencius, Pbft, Minbft, Ebawa];

const COLUMNS: [&str; 6] = ["messages", "bytes", "client-frames", "client-bytes", "ed25519", "bls"];

/// Local work takes a random time, so an unrelated change can move a write into another batch.
const DRIFT: f64 = 0.05;

const SECOND_US: u64 = 1_000_000;

#[test]
fn a_write_takes_the_recorded_messages_bytes_and_signatures() {
    let cases = PROTOCOLS.into_iter().flat_map(|protocol| [1, 64].map(|writes| Case::new(protocol, writes)));
    let mut table = row("each-write", COLUMNS.map(String::from));
    table.extend(cases.map(|case| row(&case.to_string(), case.cost().map(|each| format!("{each:.3}")))));
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cost.txt");
    if std::env::var_os("RECORD").is_some() {
        std::fs::write(path, &table).unwrap();
    }
    let recorded = std::fs::read_to_string(path).unwrap();
    let is_near = |(now, then): (&str, &str)| match (now.parse::<f64>(), then.parse::<f64>()) {
        (Ok(now), Ok(then)) => (now - then).abs() <= then * DRIFT,
        _ => now == then,
    };
    let (now, then) = (table.split_whitespace(), recorded.split_whitespace());
    assert!(
        now.clone().count() == then.clone().count() && now.zip(then).all(is_near),
        "recorded:\n{recorded}\nnow:\n{table}\nIf that is intended, run this test with RECORD=1."
    );
}

#[test]
#[ignore = "`cargo xtask instructions` runs it under callgrind"]
fn callgrind_entry_point() {
    let real = Case { scheme: Scheme::Real, ..Case::new(Pbft, 1) };
    let lone = [Case::new(Paxos, 1), Case::new(Pbft, 1), real, Case { kind: Kind::Released, ..real }];
    for case in PROTOCOLS.map(|protocol| Case::new(protocol, 64)).into_iter().chain(lone) {
        let mut world = case.warm_service();
        counted(&case.to_string(), case.waves() * case.writes, &mut || case.run(&mut world));
    }
    // Simulated replicas share a cache of valid signatures, so none of them verifies a whole batch.
    let claims: Vec<Claim> = (0..64).map(claim).collect();
    let verifier = Verifier::new(claims.len());
    counted("batch-64-signatures", 64, &mut || assert!(verifier.verify_all(&claims)));
}

/// Callgrind finds this function by its name, and `xtask` reads the line that it prints.
#[inline(never)]
fn counted(name: &str, writes: u32, work: &mut dyn FnMut()) {
    work();
    println!("\ncounted {name} {writes}");
}

/// A signature of one of 16 clients.
fn claim(number: u8) -> Claim {
    let (key, statement) = (IdentityKey::from_seed(&[number % 16; 32]), Digest([number; 32]));
    Claim { key: key.public(), statement, signature: key.sign(&statement) }
}

#[derive(Clone, Copy)]
struct Case {
    protocol: ProtocolName,
    /// Writes that are sent at once.
    writes: u32,
    scheme: Scheme,
    /// The service key signs the replies to released clients, as it does for those that want a proof.
    kind: Kind,
}

impl Case {
    fn new(protocol: ProtocolName, writes: u32) -> Case {
        Case { protocol, writes, scheme: Scheme::Cheap(1), kind: Kind::Current }
    }

    /// A service whose clients have their sessions.
    fn warm_service(self) -> World {
        let setting = Setting {
            scheme: self.scheme,
            weather: Weather { delay_us_min: 200, delay_us_max: 200, ..Weather::calm() },
            scheduling: Scheduling { preset: "mat".into(), primaries: 1, steps: 1 },
            config: Config::default(),
            client_config: smr_client::Config::default(),
            clients: self.writes.min(4) as usize,
            client_kinds: vec![self.kind],
            commands: 0,
            encode: true,
            durable: true,
            ..Setting::calm(self.protocol)
        };
        let mut world = World::new(setting, 1, Trace::off());
        pass(&mut world, 2 * SECOND_US);
        for client in 0..world.setting().clients {
            world.connect(client, &[client % world.size()]);
        }
        // A simulated client closes its session once, when it is idle after four commands.
        let one_each = Case { writes: self.writes.min(4), ..self };
        (0..4).for_each(|_| one_each.wave(&mut world));
        pass(&mut world, SECOND_US);
        one_each.wave(&mut world);
        world
    }

    /// The checks of the simulator take a time that is quadratic in the number of writes.
    fn waves(self) -> u32 {
        match self.scheme {
            Scheme::Real => 4,
            Scheme::Cheap(_) => (512 / self.writes).min(64),
        }
    }

    fn run(self, world: &mut World) {
        (0..self.waves()).for_each(|_| self.wave(world));
        for record in world.clients().history() {
            assert!(record.answer.as_ref().is_some_and(|(_, answer)| answer == "ok"), "{self}: {record:?}");
        }
    }

    /// Sends the writes, and waits for all answers.
    fn wave(self, world: &mut World) {
        for write in 0..self.writes as usize {
            let command = format!("put key{write:02} {:0100}", world.clients().history().len());
            world.ask(write % world.setting().clients, Ask::of_store(&command).expect("a command of kv"));
        }
        while !world.clients().are_done() {
            pass(world, 1_000);
        }
    }

    /// The [`COLUMNS`] for one write.
    fn cost(self) -> [f64; 6] {
        let mut world = self.warm_service();
        world.trace = Trace::of_what_is_said();
        self.run(&mut world);
        let (mut messages, mut frames) = (Vec::new(), Vec::new());
        for said in world.trace.said() {
            match said {
                Said::Between { message, .. } => messages.push(encode(message)),
                Said::ToContact(frame) => frames.push(encode(frame)),
                Said::FromContact(frame) => frames.push(encode(frame)),
                Said::State(_) | Said::Session(_) => {}
            }
        }
        let sent: BTreeSet<_> = messages.iter().chain(&frames).flat_map(|bytes| signatures(bytes)).collect();
        let of_length = |bytes| sent.iter().filter(|(length, _)| *length == bytes).count();
        let bytes = |all: &[Vec<u8>]| all.iter().map(Vec::len).sum();
        [messages.len(), bytes(&messages), frames.len(), bytes(&frames), of_length(64), of_length(96)]
            .map(|count| count as f64 / f64::from(self.waves() * self.writes))
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match (self.scheme, self.kind) {
            (Scheme::Cheap(_), _) => "",
            (Scheme::Real, Kind::Current) => "-signatures",
            (Scheme::Real, Kind::Released) => "-proofs",
        };
        write!(f, "{}-{}{scheme}", self.protocol, self.writes)
    }
}

fn pass(world: &mut World, span_us: u64) {
    world.run(world.now_us() + span_us, u64::MAX).expect("a run without faults");
}

/// The length and identity of each signature in an encoding. A simulated signature repeats a hash until it is
/// as long as a real one, so it is found in any kind of message. Its identity is the set of its bytes,
/// because a match begins early if the byte before it happens to fit.
fn signatures(mut bytes: &[u8]) -> Vec<(usize, BTreeSet<u8>)> {
    let mut found = Vec::new();
    while let Some(hash) = bytes.get(..32) {
        let length = 32 * bytes.chunks(32).take(3).take_while(|next| *next == hash).count();
        let identity = (length > 32).then(|| BTreeSet::from_iter(hash.iter().copied()));
        // Padding repeats too, but has few different bytes.
        let signature = identity.filter(|identity| identity.len() > 20).map(|identity| (length, identity));
        bytes = &bytes[if signature.is_some() { length } else { 1 }..];
        found.extend(signature);
    }
    found
}

fn row(name: &str, cells: [String; 6]) -> String {
    format!("{name:<10}{}\n", cells.map(|cell| format!("{cell:>15}")).concat())
}
