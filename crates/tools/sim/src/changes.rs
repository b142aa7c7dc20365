//! Runs in which one service goes through every kind of change, under load and with faults in each.
//!
//! ```text
//!   pbft, 4 replicas --> 7 --> two replaced --> 4 --> ebawa, 3 --> pbft, 4 --> new program --> each replaced
//! ```
//!
//! In three of four runs one replica is faulty. It stays a member until the last change. Only a service on
//! disk gets a new program, because all its replicas restart for that.

use smr_consensus::ProtocolName::{self, Ebawa, Pbft};
use smr_crypto::Digest;
use smr_replica::Phase;
use smr_wire::client::FaultModel;

use crate::adversary::Misdeed;
use crate::campaign::{CONVERGE_US, Campaign};
use crate::observe::Violation;
use crate::panics::caught;
use crate::rng::Rng;
use crate::run::{Demand, Failure, Summary, check, summary};
use crate::setting::ANSWER_US;
use crate::trace::Trace;
use crate::transfers::TRANSFERS;
use crate::world::faults::Fault;
use crate::world::members::Seat;
use crate::world::{Setting, World};

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 50_000;

/// Duration of a round of faults, in microseconds.
const ROUND_US: u64 = 1_000_000;

/// Most rounds of faults during one change. After them, the change must end.
const ROUNDS_MAX: usize = 6;

/// Commands of each client in a round.
const COMMANDS: usize = 5;

const NEW_PROGRAM: Digest = Digest([1; 32]);

/// A campaign of such runs.
#[derive(Debug)]
pub struct Changes(Campaign);

impl Changes {
    pub fn in_memory() -> Changes {
        Changes(Campaign::new(Pbft, 1, None))
    }

    pub fn on_disk() -> Changes {
        Changes(Campaign::new(Pbft, 1, None).on_disk())
    }

    /// With the application of [`Campaign::atomic`].
    pub fn atomic(self) -> Changes {
        Changes(self.0.atomic())
    }

    /// Under the setting `confirm`.
    pub fn confirming(self) -> Changes {
        Changes(self.0.confirming())
    }

    /// Executes the run with this seed until its end, or until the first violation.
    pub fn run(&self, seed: u64, trace: Trace) -> (Result<Summary, Box<Failure>>, Trace) {
        let mut rng = Rng::new(seed ^ 0xc4a2_6e55);
        // The smallest group has three members.
        let last = *rng.pick(&[0, 1, 2]);
        let misdeed = rng.chance(750).then(|| *rng.pick(Misdeed::within(FaultModel::Hybrid)));
        let drawn = self.0.setting(seed);
        let setting = Setting {
            application: if drawn.application == TRANSFERS { TRANSFERS } else { "kv" }.into(),
            misdeeds: misdeed.map(|misdeed| (last, misdeed)).into_iter().collect(),
            commands: COMMANDS,
            pause_us_max: 2 * ROUND_US / COMMANDS as u64,
            client_config: smr_client::Config {
                deadline_ms: ANSWER_US / 1000,
                ..drawn.client_config.clone()
            },
            ..drawn
        };
        let mut changes = Change::all(last, &mut rng);
        changes.retain(|change| setting.durable || *change != Change::Program);
        let mut world = World::new(setting, seed, trace);
        let result = caught(|| go_through(&mut world, &changes)).map_err(|violation| {
            Box::new(Failure { seed, step: world.happened(), at_ms: world.now_us() / 1000, violation })
        });
        (result.map(|()| summary(&world)), std::mem::take(&mut world.trace))
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Change {
    /// The smallest group for this protocol and number of faults. The replicas in `new` are new machines.
    Group {
        protocol: ProtocolName,
        faults: u16,
        new: Vec<u16>,
    },
    Program,
}

impl Change {
    /// The changes of a run. Only the last one replaces the replica `last`.
    fn all(last: u16, rng: &mut Rng) -> Vec<Change> {
        let group = |protocol, faults, new: &[u16]| Change::Group { protocol, faults, new: new.to_vec() };
        let two = [[1, 2, 3], [4, 5, 6]].map(|distances| (last + rng.pick(&distances)) % 7);
        let first = [
            group(Pbft, 2, &[4, 5, 6]),
            group(Pbft, 2, &two),
            group(Pbft, 1, &[]),
            group(Ebawa, 1, &[]),
            group(Pbft, 1, &[3]),
            Change::Program,
        ];
        let rejuvenation = (1..=4).map(|distance| group(Pbft, 1, &[(last + distance) % 4]));
        first.into_iter().chain(rejuvenation).collect()
    }

    fn make(&self, world: &mut World) -> Result<(), Violation> {
        if let Change::Group { protocol, faults, new } = self {
            let seat = |replica| if new.contains(&replica) { Seat::New } else { Seat::Present };
            let seats: Vec<Seat> = (0..protocol.profile().replicas(*faults)).map(seat).collect();
            world.want(*protocol, *faults, &seats);
        }
        let advance = |world: &mut World| match self {
            Change::Group { .. } => world.is_as_wanted(),
            Change::Program => world.release(NEW_PROGRAM),
        };
        for _ in 0..ROUNDS_MAX {
            let end_us = world.now_us() + ROUND_US;
            world.load(COMMANDS);
            world.schedule_passing_faults(ROUND_US);
            if run_until(world, end_us, advance)? {
                return world.run(end_us, u64::MAX);
            }
        }
        demand(world, &format!("the change {self:?}"), advance)
    }
}

fn go_through(world: &mut World, changes: &[Change]) -> Result<(), Violation> {
    world.name_program(world.now_us() + LOOK_US);
    world.schedule(world.now_us(), Fault::Heal);
    demand(world, "the start", |world| {
        let is_ready =
            |status: smr_replica::Status| status.phase == Phase::Ready && status.programs.last().is_some();
        world.survivors().into_iter().all(|machine| is_ready(world.status(machine)))
    })?;
    changes.iter().try_for_each(|change| change.make(world))?;
    let heal_us = world.now_us();
    world.load(COMMANDS);
    check(
        world,
        Demand { heal_us, answer_us: ANSWER_US, converge_us: CONVERGE_US, look_us: LOOK_US },
        u64::MAX,
    )
}

/// Demands that `what` ends in time, without further faults.
fn demand(world: &mut World, what: &str, has_ended: impl Fn(&mut World) -> bool) -> Result<(), Violation> {
    if run_until(world, world.now_us() + ANSWER_US, has_ended)? {
        return Ok(());
    }
    let standing = |machine| {
        let status = world.status(machine);
        let configuration = status.voters.configuration;
        format!("r{machine} {:?} at s{} of configuration {configuration}", status.phase, status.executed)
    };
    let replicas: Vec<String> = world.survivors().into_iter().map(standing).collect();
    let (faulty, ceremony) = (&world.setting().misdeeds, world.status(world.foremost()).ceremony);
    Err(Violation::Liveness(format!(
        "{what} does not end: {}; faulty: {faulty:?}; {ceremony}",
        replicas.join(", ")
    )))
}

/// Returns whether `has_ended` held before `end_us`.
fn run_until(
    world: &mut World,
    end_us: u64,
    has_ended: impl Fn(&mut World) -> bool,
) -> Result<bool, Violation> {
    while world.now_us() < end_us {
        if has_ended(world) {
            return Ok(true);
        }
        world.run(world.now_us() + LOOK_US, u64::MAX)?;
    }
    Ok(false)
}
