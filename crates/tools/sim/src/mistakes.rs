//! Runs in which [a program with mistakes](crate::erratic) meets the faults and adversaries of a campaign.
//!
//! ```text
//!   commands and faults --> all commands end --> the journal is read --> a checkpoint covers all of them
//!                             \--no progress: `Status` must show a limit --> the administrator cures it
//! ```

mod advice;

use smr_replica::vitals::RiskKind;
use smr_replica::{Phase, Status};
use smr_wire::Slot;

use self::advice::{Advice, advice};
use crate::campaign::Campaign;
use crate::check::journal::{check_effects, check_journal};
use crate::erratic;
use crate::history::{Ask, BankOp, Record};
use crate::observe::Violation;
use crate::panics::caught;
use crate::rng::Rng;
use crate::run::Failure;
use crate::setting::ANSWER_US;
use crate::trace::Trace;
use crate::world::World;

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 250_000;

/// Time without a new stable checkpoint after which the administrator acts on a limit, in microseconds.
const STALLED_US: u64 = 15_000_000;

/// This client makes no mistake, and none of its commands waits.
const CAREFUL: usize = 0;

/// A campaign of such runs.
#[derive(Debug)]
pub struct Mistakes(Campaign);

/// The result of a run without a violation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ending {
    /// The strongest one that the run has needed.
    pub cure: Option<Cure>,
    pub aborts: usize,
    pub culprits: usize,
}

/// An order of the administrator that ends a limit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cure {
    AcceptReplay,
    Adopt,
    /// An adoption lacks a slot or a source.
    Rescue,
    /// The same in memory. A new service continues with the state.
    RescueFromMemory,
}

impl Mistakes {
    pub fn new(campaign: Campaign) -> Mistakes {
        Mistakes(campaign.erratic())
    }

    /// Executes the run with this seed until its end, or until the first violation.
    pub fn run(&self, seed: u64, trace: Trace) -> (Result<Ending, Box<Failure>>, Trace) {
        let (world, heal_us) = match self.0.begin(seed, trace) {
            Ok(begun) => begun,
            Err(failure) => return (Err(failure), Trace::off()),
        };
        let mut run = Run {
            world,
            cure: None,
            adopted_after: None,
            source: None,
            binding_from: 0,
            inherited: Vec::new(),
        };
        let result = caught(|| run.make_mistakes(seed, heal_us).and_then(|()| run.finish())).map(|()| {
            let culprits = run.world.status(run.world.foremost()).program_faults.len();
            Ending { cure: run.cure, aborts: run.world.observer().aborted(), culprits }
        });
        let (step, at_ms) = (run.world.happened(), run.world.now_us() / 1000);
        (result.map_err(|violation| Box::new(Failure { seed, step, at_ms, violation })), run.world.trace)
    }
}

struct Run {
    world: World,
    cure: Option<Cure>,
    /// The stable checkpoint at the time of the last adoption.
    adopted_after: Option<Slot>,
    /// That of the last adoption, until the administrator has looked for quarantines.
    source: Option<usize>,
    /// The first command after the last cure. The administrator has accepted that earlier answers may change.
    binding_from: usize,
    /// The commands of the services that this one continues.
    inherited: Vec<Record>,
}

impl Run {
    /// Sends bursts of commands, so that they share slots.
    fn make_mistakes(&mut self, seed: u64, until_us: u64) -> Result<(), Violation> {
        let mut rng = Rng::new(seed ^ 0xe22a_71c5);
        let odds: [&[&str]; 4] =
            [&["always"], &["first", "others"], &["luck"], &["always", "first", "others", "luck"]];
        let odds = *rng.pick(&odds);
        while self.world.now_us() < until_us {
            self.world.run(self.world.now_us() + rng.within(0, 6 * LOOK_US), u64::MAX)?;
            for _ in 0..rng.within(1, 3) {
                self.ask(*rng.pick(&[1, 2]), erratic::draw(&mut rng, self.next_number(), odds));
            }
            if rng.chance(300) {
                self.ask(CAREFUL, format!("open {}", self.next_number()));
            }
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), Violation> {
        self.call("open")?;
        self.demand("the answers", |world| world.clients().are_done())?;
        loop {
            let (binding_from, journal) = (self.binding_from, self.call("audit")?);
            let commands = [&self.inherited, self.world.clients().history()].concat();
            let (earlier, history) = commands.split_at(self.binding_from);
            check_journal(history, &journal).map_err(Violation::Linearizability)?;
            check_effects(earlier, &journal).map_err(Violation::Linearizability)?;
            self.take_checkpoint()?;
            if binding_from == self.binding_from {
                return Ok(());
            }
        }
    }

    fn take_checkpoint(&mut self) -> Result<(), Violation> {
        self.demand("the repair of all replicas", |world| {
            world.is_as_wanted() && statuses(world).iter().all(|status| status.phase == Phase::Ready)
        })?;
        let last = self.world.observer().last_command();
        self.world.survivors().into_iter().for_each(|machine| self.world.ask_for_checkpoint(machine));
        self.demand("a checkpoint", |world| statuses(world).iter().all(|status| status.stable >= last))
    }

    fn commands(&self) -> usize {
        self.inherited.len() + self.world.clients().history().len()
    }

    fn next_number(&self) -> u64 {
        self.commands() as u64 + 1
    }

    fn ask(&mut self, client: usize, command: String) {
        self.world.ask(client, Ask::Bank(BankOp::Neutral(command)));
    }

    /// The answer to a correct command. It is repeated, since it may wake a culprit, or read snapshots that
    /// differ.
    fn call(&mut self, verb: &str) -> Result<String, Violation> {
        for _ in 0..5 {
            self.ask(CAREFUL, format!("{verb} {}", self.next_number()));
            self.demand(verb, |world| world.clients().is_done(CAREFUL))?;
            let answer = self.world.clients().history().last().and_then(|last| last.answer.clone());
            if let Some((_, answer)) = answer.filter(|(_, answer)| answer.starts_with(char::is_numeric)) {
                return Ok(answer);
            }
            self.take_checkpoint()?;
            self.end_quarantines();
        }
        Err(Violation::Liveness(format!(
            "a correct command fails: {:?}",
            self.world.clients().history().last()
        )))
    }

    /// As `rescue --adopt`, repeats the order once the replicas have the state, if a verb is in quarantine.
    fn end_quarantines(&mut self) {
        let world = &mut self.world;
        let vitals = world.replica(world.foremost()).vitals(world.clock());
        if let Some(source) = self.source.take().filter(|_| vitals.shows(RiskKind::VerbQuarantined)) {
            world.adopt(source);
        }
    }

    /// Demands that `what` comes in time, if necessary after a cure. A new service owes nothing of the old
    /// one, so its start ends the demand. [`Run::finish`] then begins again.
    fn demand(&mut self, what: &str, has_come: impl Fn(&World) -> bool) -> Result<(), Violation> {
        let (began_us, service) = (self.world.now_us(), self.world.service());
        let mut progress = (stable(&self.world), began_us);
        while !has_come(&self.world) {
            let now_us = self.world.now_us();
            if now_us > began_us + 3 * ANSWER_US {
                return Err(Violation::Liveness(format!("{what} does not come: {}", self.describe())));
            }
            if stable(&self.world) > progress.0 || (now_us > progress.1 + STALLED_US && self.cure_limit()?) {
                progress = (stable(&self.world), now_us);
            }
            if self.world.service() != service {
                return Ok(());
            }
            self.world.run(now_us + LOOK_US, u64::MAX)?;
        }
        Ok(())
    }

    /// Cures the limit that the correct replicas show. Returns false if they show none.
    fn cure_limit(&mut self) -> Result<bool, Violation> {
        let world = &mut self.world;
        let adoption_has_failed = self.adopted_after == stable(world);
        let cure = match advice(world, self.cure.is_some(), adoption_has_failed) {
            None => return Ok(false),
            Some(Advice::Accept(machines, accepted)) => {
                machines.into_iter().for_each(|machine| world.accept_replay(machine, accepted));
                Cure::AcceptReplay
            }
            Some(Advice::Adopt(source)) => {
                world.adopt(source);
                (self.adopted_after, self.source) = (stable(world), Some(source));
                Cure::Adopt
            }
            Some(Advice::Rescue) if world.setting().durable => world.rescue().map(|()| Cure::Rescue)?,
            Some(Advice::Rescue) => {
                self.inherited.extend_from_slice(world.clients().history());
                (*world, self.adopted_after, self.source) = (world.rescue_from_memory()?, None, None);
                Cure::RescueFromMemory
            }
        };
        world.give_up_answers();
        (self.cure, self.binding_from) = (self.cure.max(Some(cure)), self.commands());
        Ok(true)
    }

    fn describe(&self) -> String {
        let standing = |machine| {
            let Status { phase, decided, executed, stable, replay_differs, .. } = self.world.status(machine);
            let differs = replay_differs.map(|it| format!(" ({it})")).unwrap_or_default();
            format!("r{machine} {phase:?}{differs} at {stable}/{executed}/{decided}")
        };
        let replicas: Vec<String> = self.world.survivors().into_iter().map(standing).collect();
        let setting = self.world.setting();
        let (application, faulty, log) =
            (&setting.application, &setting.misdeeds, setting.config.consensus.log_slots_max);
        format!(
            "{}; {application}, log of {log}, faulty: {faulty:?}, cure: {:?}",
            replicas.join(", "),
            self.cure
        )
    }
}

fn stable(world: &World) -> Option<Slot> {
    statuses(world).iter().map(|status| status.stable).max()
}

fn statuses(world: &World) -> Vec<Status> {
    world.survivors().into_iter().map(|machine| world.status(machine)).collect()
}
