//! Campaigns: many runs, each determined by its seed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use smr_consensus::ProtocolName;
use smr_replica::{Config, Scheduling};
use smr_wire::ReplicaId;
use smr_wire::client::FaultModel;

use crate::adversary::Misdeed;
use crate::erratic::{ERRATIC, ERRATIC_SNAPSHOT};
use crate::network::Weather;
use crate::observe::Violation;
use crate::panics::caught;
use crate::regions::Regions;
use crate::rng::Rng;
use crate::run::{Demand, Failure, Summary, check, summary};
use crate::setting::{ANSWER_US, Kind, hasty_client};
use crate::threshold::Scheme;
use crate::trace::Trace;
use crate::transfers::TRANSFERS;
use crate::world::prepared::{Awakening, Rest};
use crate::world::{Setting, World, cramped_config, hasty_config};

/// Simulated time during which faults occur, in microseconds.
const CHAOS_US: u64 = 4_000_000;

/// Simulated time after that within which all correct replicas must reach the same state.
pub(crate) const CONVERGE_US: u64 = 30_000_000;

/// Interval of the check for equal states.
const LOOK_US: u64 = 200_000;

/// One of this many runs uses real threshold signatures. They cost milliseconds each, and no decision depends
/// on them.
const REAL_SCHEME_EVERY: u64 = 128;

/// One of this many runs generates the service key, which costs more than the rest of the run. The others
/// start with one of some prepared services.
const OWN_KEY_EVERY: u64 = 16;

const SERVICES: u64 = 24;

/// Number of clients of an atomic application.
const ATOMIC_CLIENTS: u32 = 32;

/// The configuration of a campaign. The seed determines everything else. Each thread needs its own value.
#[derive(Debug)]
pub struct Campaign {
    pub protocol: ProtocolName,
    pub faults: u16,
    /// The misdeed of the faulty replicas. Without it, the seed draws one, and often none.
    pub misdeed: Option<Misdeed>,
    /// Whether one replica runs on two machines, instead of a misdeed.
    cloned: bool,
    durable: bool,
    /// Whether many clients call an atomic application.
    is_atomic: bool,
    /// The program, if the service has the setting `confirm`.
    confirmed: Option<Program>,
    regions: Option<(String, Regions)>,
    rests: Rests,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Program {
    Correct,
    Erratic,
}

/// The prepared services by number, made at their first use.
#[derive(Default)]
struct Rests(RefCell<BTreeMap<u64, Result<Rc<Rest>, Violation>>>);

impl fmt::Debug for Rests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rests({})", self.0.borrow().len())
    }
}

/// Settings that all runs with the same prepared service share.
struct Service {
    number: u64,
    scheduling: Scheduling,
    /// Large replies, slow execution and small limits.
    is_heavy: bool,
    application: &'static str,
    scheme: Scheme,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Beginning {
    Own,
    Common(u64),
}

impl Campaign {
    pub fn new(protocol: ProtocolName, faults: u16, misdeed: Option<Misdeed>) -> Campaign {
        let (cloned, durable, is_atomic) = (false, false, false);
        Campaign {
            protocol,
            faults,
            misdeed,
            cloned,
            durable,
            is_atomic,
            confirmed: None,
            regions: None,
            rests: Rests::default(),
        }
    }

    /// With disks: any number of machines may crash, and restart with their stored data.
    pub fn on_disk(self) -> Campaign {
        Campaign { durable: true, rests: Rests::default(), ..self }
    }

    /// With 32 clients of [`crate::transfers`], in large batches. About half of the services have the
    /// scheduler `auto`.
    pub fn atomic(self) -> Campaign {
        Campaign { is_atomic: true, rests: Rests::default(), ..self }
    }

    /// Under the setting `confirm`, with the liars of that mechanism. Some runs switch it off and on again.
    pub fn confirming(self) -> Campaign {
        Campaign { confirmed: Some(Program::Correct), rests: Rests::default(), ..self }
    }

    /// For [`crate::mistakes`], which sends the commands.
    pub(crate) fn erratic(self) -> Campaign {
        Campaign { confirmed: Some(Program::Erratic), rests: Rests::default(), ..self }
    }

    /// With the latencies of `regions`, which the command line calls `table`. Limits and timeouts are those
    /// of production, because the latencies are real.
    pub fn across(self, table: &str, regions: Regions) -> Campaign {
        Campaign { regions: Some((table.into(), regions)), rests: Rests::default(), ..self }
    }

    /// With one replica on two machines, both with the code of a correct one. A trusted core cannot be
    /// copied, so both share one. The core then refuses the second machine's vote if it contradicts the first
    /// one's.
    pub fn cloned(self) -> Campaign {
        Campaign { cloned: true, ..self }
    }

    pub fn setting(&self, seed: u64) -> Setting {
        self.drawn(seed).0
    }

    fn drawn(&self, seed: u64) -> (Setting, Beginning) {
        let mut rng = Rng::new(seed ^ 0x5e77_1e55);
        let size = u64::from(self.protocol.profile().replicas(self.faults));
        let allowed = match self.protocol.profile().model {
            FaultModel::Byzantine | FaultModel::Hybrid if self.confirmed.is_some() && rng.chance(500) => {
                &[Misdeed::ForgeResults, Misdeed::ForgeResults, Misdeed::WasteSlots]
            }
            model => Misdeed::within(model),
        };
        let mut misdeeds = BTreeMap::new();
        let mut draw = || u16::try_from(rng.within(0, size - 1)).expect("a group is small");
        let twin = self.cloned.then(|| ReplicaId(draw()));
        let taken_over = if self.cloned {
            0
        } else if self.misdeed.is_some() {
            u64::from(self.faults)
        } else {
            rng.within(0, self.faults.into())
        };
        for _ in 0..taken_over {
            let who = u16::try_from(rng.within(0, size - 1)).expect("a group is small");
            misdeeds.insert(who, self.misdeed.unwrap_or_else(|| *rng.pick(allowed)));
        }
        let deals = misdeeds.values().any(|misdeed| *misdeed == Misdeed::DealBadShares);
        // Twins start from a prepared service, so key generation is impossible with them.
        let makes_key = deals || (seed.is_multiple_of(OWN_KEY_EVERY) && twin.is_none());
        let (service, beginning) = if makes_key {
            (Service::drawn(&mut rng, seed), Beginning::Own)
        } else {
            let number = rng.within(0, SERVICES - 1);
            (Service::common(number), Beginning::Common(number))
        };
        let mut setting = Setting {
            weather: if rng.chance(250) { Weather::calm() } else { Weather::drawn(&mut rng) },
            twin,
            misdeeds,
            clients: usize::try_from(rng.within(1, 4)).expect("few"),
            commands: usize::try_from(rng.within(5, 25)).expect("few"),
            encode: rng.chance(100),
            client_kinds: client_kinds(seed),
            ..self.calm(&service)
        };
        if self.is_atomic {
            (setting.clients, setting.commands) = (ATOMIC_CLIENTS as usize, 8);
        }
        if self.confirmed == Some(Program::Erratic) {
            (setting.clients, setting.commands) = (3, 0);
            // No call ends without an answer before the run does.
            setting.client_config.deadline_ms *= 10;
        } else if let Some(deadline_ms) = hurry_ms(seed) {
            setting.client_config.deadline_ms = deadline_ms;
        }
        (setting, beginning)
    }

    /// A run without commands and without faults.
    fn calm(&self, service: &Service) -> Setting {
        let is_heavy = service.is_heavy;
        let (config, client_config) = match (&self.regions, is_heavy) {
            (Some(_), _) => (Config::default(), smr_client::Config::default()),
            (None, true) => (self.roomy(cramped_config()), hasty_client()),
            (None, false) => (self.roomy(hasty_config()), hasty_client()),
        };
        let setting = Setting {
            faults: self.faults,
            scheme: service.scheme,
            regions: self.regions.as_ref().map(|(_, regions)| regions.clone()),
            scheduling: service.scheduling.clone(),
            config,
            clients: 0,
            commands: 0,
            pause_us_max: 200_000,
            // Consecutive failed views take ever longer. So clients must not give up before the run ends.
            client_config: smr_client::Config { deadline_ms: ANSWER_US / 1000, ..client_config },
            value_bytes: if is_heavy { 6 << 10 } else { 0 },
            execution_us_max: if is_heavy { 20_000 } else { 500 },
            durable: self.durable,
            application: service.application.into(),
            ..Setting::calm(self.protocol)
        };
        let setting = match self.confirmed {
            Some(program) => with_confirm(setting, program, service.number),
            None => setting,
        };
        if self.is_atomic { with_transfers(setting) } else { setting }
    }

    /// Colluding clients of each faulty replica open sessions without end, so the limit grows with the number
    /// of faulty replicas. Otherwise a client's session could be evicted before its first use, again and
    /// again.
    fn roomy(&self, config: Config) -> Config {
        Config { sessions_max: config.sessions_max * u32::from(self.faults.max(1)), ..config }
    }

    /// Executes the run with this seed until its end.
    ///
    /// # Errors
    /// The first violation.
    pub fn run(&self, seed: u64) -> Result<Summary, Box<Failure>> {
        self.run_until(seed, u64::MAX, Trace::off()).0
    }

    /// Runs `seed` for at most `steps` events, with a trace.
    pub fn run_until(&self, seed: u64, steps: u64, trace: Trace) -> (Result<Summary, Box<Failure>>, Trace) {
        let (mut world, heal_us) = match self.begin(seed, trace) {
            Ok(begun) => begun,
            Err(failure) => return (Err(failure), Trace::off()),
        };
        let demand = Demand { heal_us, answer_us: ANSWER_US, converge_us: CONVERGE_US, look_us: LOOK_US };
        let result = caught(|| check(&mut world, demand, steps)).map_err(|violation| {
            let (step, at_ms) = (world.happened(), world.now_us() / 1000);
            Box::new(Failure { seed, step, at_ms, violation })
        });
        (result.map(|()| summary(&world)), std::mem::take(&mut world.trace))
    }

    /// The service of a run with all faults scheduled, and the time of their end.
    pub(crate) fn begin(&self, seed: u64, trace: Trace) -> Result<(World, u64), Box<Failure>> {
        let (setting, beginning) = self.drawn(seed);
        let mut world = match beginning {
            Beginning::Own => World::new(setting, seed, trace),
            Beginning::Common(number) => match self.rest(number) {
                Ok(rest) => rest.wake(Awakening { setting, seed, rounds: None }, trace),
                Err(violation) => {
                    return Err(Box::new(Failure { seed, step: 0, at_ms: 0, violation }));
                }
            },
        };
        // A machine that restarts with its stored data is not a fault, so it may crash even in a service that
        // tolerates none.
        let suffers = self.faults > 0 || self.durable;
        let heal_us = if suffers { world.schedule_chaos(CHAOS_US) } else { world.now_us() + CHAOS_US };
        world.schedule_settings(seed, heal_us);
        // A resharing costs more than the rest of a run with few commands.
        let may_renew = !self.cloned && (self.confirmed != Some(Program::Erratic) || seed.is_multiple_of(2));
        if let Some(after_us) = renewal_after_us(seed).filter(|_| may_renew) {
            world.schedule_renewal(seed, world.now_us() + after_us);
        }
        if self.confirmed == Some(Program::Correct) {
            world.schedule_switches(seed, heal_us);
        }
        Ok((world, heal_us))
    }

    fn rest(&self, number: u64) -> Result<Rc<Rest>, Violation> {
        let make = || {
            let setting = self.calm(&Service::common(number));
            caught(|| World::new(setting, number, Trace::off()).into_rest().map(Rc::new))
        };
        self.rests.0.borrow_mut().entry(number).or_insert_with(make).clone()
    }

    /// The command line that repeats a failed run.
    pub fn replay(&self, failure: &Failure) -> String {
        let misdeed = self.misdeed.map(|m| format!(" --misdeed {}", m.name())).unwrap_or_default();
        let latency =
            self.regions.as_ref().map(|(table, _)| format!(" --latency {table}")).unwrap_or_default();
        let disk = if self.durable { " --durability disk" } else { "" };
        let atomic = if self.is_atomic { " --atomic" } else { "" };
        format!(
            "smrcloud simulate {} --faults {}{misdeed}{latency}{disk}{atomic} --seed {:#x} --until {}",
            self.protocol, self.faults, failure.seed, failure.step
        )
    }
}

/// The same service with [`crate::transfers`], and with room for its clients. Slots execute slowly, so that
/// commands gather.
fn with_transfers(mut setting: Setting) -> Setting {
    setting.config.sessions_max += ATOMIC_CLIENTS * setting.config.client_sessions_max;
    setting.config.consensus.batch_entries_max = ATOMIC_CLIENTS;
    if setting.scheduling.primaries > 2 {
        setting.scheduling = Scheduling::auto();
    }
    Setting { application: TRANSFERS.into(), execution_us_max: 40_000, ..setting }
}

/// The same service under `confirm`. Its `number` selects the length of the log, and the kind of state.
fn with_confirm(mut setting: Setting, program: Program, number: u64) -> Setting {
    setting.config.confirm = 1;
    setting.config.consensus.log_slots_max <<= 2 * (number % 3);
    setting.config.checkpoint_slots <<= number % 3;
    match (program, number % 4) {
        (Program::Correct, _) => setting,
        (Program::Erratic, 0) => {
            Setting { application: ERRATIC_SNAPSHOT.into(), scheduling: Scheduling::sequential(), ..setting }
        }
        (Program::Erratic, _) => Setting { application: ERRATIC.into(), ..setting },
    }
}

impl Service {
    fn drawn(rng: &mut Rng, seed: u64) -> Service {
        let is_heavy = rng.chance(200);
        let preset = rng.pick(&smr_scheduler::preset::NAMES);
        Service {
            number: seed / OWN_KEY_EVERY,
            scheduling: scheduling(preset, rng),
            is_heavy,
            application: if rng.chance(125) { "bank" } else { "kv" },
            scheme: if seed.is_multiple_of(REAL_SCHEME_EVERY) { Scheme::Real } else { Scheme::Cheap(seed) },
        }
    }

    /// A prepared service. Together they cover all scheduler presets, and some have heavy load or run the
    /// bank.
    fn common(number: u64) -> Service {
        let presets = smr_scheduler::preset::NAMES;
        let preset = presets[usize::try_from(number).expect("few") % presets.len()];
        Service {
            number,
            scheduling: scheduling(preset, &mut Rng::new(number)),
            is_heavy: number % 5 == 4,
            application: if number % 9 == 8 || number == SERVICES - 1 { "bank" } else { "kv" },
            scheme: Scheme::Cheap(number),
        }
    }
}

/// When the group changes, in one of three runs: at any time until long after healing. It is drawn by itself,
/// so that all else in the run is as it would be without.
fn renewal_after_us(seed: u64) -> Option<u64> {
    let mut rng = Rng::new(seed ^ 0x11e3_be25);
    rng.chance(333).then(|| rng.within(0, 2 * CHAOS_US))
}

/// The time limit of calls in one of four runs. In the others, clients do not give up before the run ends. It
/// is drawn by itself, so that all else in the run is as it would be without.
fn hurry_ms(seed: u64) -> Option<u64> {
    let mut rng = Rng::new(seed ^ 0x4a57_e000);
    rng.chance(250).then(|| 50 << rng.within(0, 6))
}

/// Half of the runs have only current clients, so replicas compute no shares. The others begin with a
/// released one. It is drawn by itself, so that all else in the run is as it would be without.
fn client_kinds(seed: u64) -> Vec<Kind> {
    let is_mixed = Rng::new(seed ^ 0xc11e_4750).chance(500);
    if is_mixed { vec![Kind::Released, Kind::Current] } else { vec![Kind::Current] }
}

fn scheduling(preset: &str, rng: &mut Rng) -> Scheduling {
    let (primaries, steps) = (rng.within(1, 8), rng.within(1, 3));
    let number = |drawn| u32::try_from(drawn).expect("few");
    Scheduling { preset: preset.into(), primaries: number(primaries), steps: number(steps) }
}
