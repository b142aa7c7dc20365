//! Runs through [staged releases](smr_replica::staging) under load, with waiting commands and timers.
//!
//! ```text
//!   order --> a disturbance at some phase --> all replicas serve with one program --> audit --> next order
//! ```

use smr_consensus::ProtocolName;
use smr_exec::host::swap::Migrating;
use smr_replica::settings::CONFIRM;
use smr_replica::staging::{Process, StagePlan};
use smr_replica::{AgreedSettings, Phase, Replica, Scheduling, Status};
use smr_wire::client::FaultModel;

use crate::Misdeed;
use crate::check::journal::check_journal;
use crate::erratic::build::{Build, Defect};
use crate::erratic::{TIMER, VERSIONED, VERSIONED_ATOMIC};
use crate::event::Fault;
use crate::history::{Ask, BankOp};
use crate::network::Weather;
use crate::observe::Violation;
use crate::panics::caught;
use crate::rng::Rng;
use crate::setting::ANSWER_US;
use crate::trace::Trace;
use crate::world::{Setting, World};

/// The releases of a run.
const RELEASES: u8 = 4;

/// Maximum interval of the checks, in microseconds.
const LOOK_US: u64 = 20_000;

/// Executes the run with this seed. Returns the number of releases that took effect, or the first violation.
pub fn run(protocol: ProtocolName, seed: u64, trace: Trace) -> (Result<u32, String>, Trace) {
    run_changed(protocol, seed, trace, |_| ())
}

/// The same with an atomic program under `confirm`, and with reads throughout.
pub fn run_with_reads(protocol: ProtocolName, seed: u64, trace: Trace) -> (Result<u32, String>, Trace) {
    run_changed(protocol, seed, trace, |it| {
        (it.application, it.config.confirm) = (VERSIONED_ATOMIC.into(), 1);
    })
}

fn run_changed(
    protocol: ProtocolName,
    seed: u64,
    trace: Trace,
    change: fn(&mut Setting),
) -> (Result<u32, String>, Trace) {
    let mut rng = Rng::new(seed ^ 0x57a6_ed00);
    let mut setting = setting(protocol, &mut rng);
    change(&mut setting);
    let world = World::new(setting, seed, trace);
    let mut run = Run { world, rng, commands_left: 0, order: None, doing: String::new() };
    let result = caught(|| run.release_all()).map_err(|violation| format!("{violation}; {}", run.describe()));
    (result, run.world.trace)
}

struct Run {
    world: World,
    rng: Rng,
    commands_left: u32,
    /// It is repeated, because a restart loses it.
    order: Option<(u32, Option<StagePlan>)>,
    doing: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Disturbance {
    Withdrawal,
    Hang,
    Crash,
    PowerCut,
    LostDisk,
    Lag,
    Barrier,
    OtherConfirm,
    PassingFaults,
}

impl Run {
    fn release_all(&mut self) -> Result<u32, Violation> {
        // Only passing faults bring bad weather.
        self.world.schedule(0, Fault::Heal);
        self.demand("the start", |replica| replica.status().phase == Phase::Ready)?;
        self.world.name_program(self.world.now_us());
        self.demand("the first program", |replica| replica.system().programs.last().is_some())?;
        self.call("note")?;
        // A rehearsal needs one on disk.
        self.world.survivors().into_iter().for_each(|machine| self.world.ask_for_checkpoint(machine));
        self.demand("the first checkpoint", |replica| replica.finished().is_some())?;
        (1..=RELEASES).try_for_each(|number| self.release(number))?;
        let last = self.world.observer().last_command();
        self.world.survivors().into_iter().for_each(|machine| self.world.ask_for_checkpoint(machine));
        self.demand("a checkpoint", |replica| replica.status().stable >= last)?;
        Ok(self.foremost().system().programs.next_number() - 2)
    }

    fn release(&mut self, number: u8) -> Result<(), Violation> {
        let ((build, plan), order) = (self.draw_plan(number), 2 * u32::from(number));
        let is_calm = self.rng.chance(200);
        self.doing = format!("{build:?}, {:?}, {:?}", plan.migrating, plan.process);
        let load = *self.rng.pick(&[0, 4, 4, 4]);
        (self.order, self.commands_left) = (Some((order, Some(plan.clone()))), 3 * load);
        for phase in 0..3 {
            self.until("the next phase", |world| {
                let staging = &world.replica(world.foremost()).system().staging;
                let has_come = [true, staging.switches_after().is_some(), false][phase];
                staging.order >= order && (has_come || staging.staged.is_none())
            })?;
            self.commands_left += load;
            if !is_calm && self.rng.chance(600) {
                (0..self.rng.within(0, 4).pow(2)).try_for_each(|_| self.step())?;
                self.disturb(&build, order, phase);
            }
        }
        self.audit()?;
        let system = self.foremost().system();
        let is_right = match (system.programs.next_number() > plan.release, build.defect) {
            (true, Some(Defect::FailsOnAll | Defect::DiffersOnAll)) => false,
            (false, None) => !is_calm,
            _ => true,
        };
        is_right
            .then_some(())
            .ok_or(Violation::Liveness(format!("cancelled: {:?}", system.staging.cancelled)))
    }

    fn draw_plan(&mut self, number: u8) -> (Build, StagePlan) {
        let mut build = Build { number, defect: None, ..Build::of(self.foremost().status().program) };
        let reverses = build.migrations.pop_if(|_| self.rng.chance(350)).map(|by| by.to_string());
        if self.rng.chance(650) {
            use Defect::{DiffersOnAll, DiffersOnFirst, FailsOnAll, FailsOnFirst};
            let defects = [FailsOnAll, DiffersOnAll, FailsOnFirst, DiffersOnFirst];
            let possible =
                if self.tolerates_fault() { 4 } else { 1 + usize::from(self.world.setting().faults) };
            build.defect = self.rng.chance(350).then(|| *self.rng.pick(&defects[..possible]));
            build.migrations.push(number);
        }
        // A simulated trusted core does not survive the process of its replica.
        let may_replace = reverses.is_none() && self.foremost().group().is_bound_by_disk();
        let plan = StagePlan {
            release: self.foremost().system().programs.next_number(),
            builds: vec![build.digest()],
            migrating: Migrating { reverses, is_online: self.rng.chance(600) },
            process: if may_replace && self.rng.chance(400) { Process::IsReplaced } else { Process::Stays },
            awaited: u16::try_from(self.world.survivors().len()).expect("few")
                - u16::from(self.rng.chance(500)),
            grace_ms: 5_000,
            prepare_ms: 20_000,
            switch_ms: 8_000,
        };
        (build, plan)
    }

    fn tolerates_fault(&self) -> bool {
        self.world.setting().faults > 0 && self.world.setting().misdeeds.is_empty()
    }

    fn disturb(&mut self, build: &Build, order: u32, phase: usize) {
        use Disturbance::{
            Barrier, Crash, Hang, Lag, LostDisk, OtherConfirm, PassingFaults, PowerCut, Withdrawal,
        };
        let disturbance = *self.rng.pick(&[
            Withdrawal,
            Hang,
            Crash,
            PowerCut,
            PowerCut,
            LostDisk,
            Lag,
            Barrier,
            OtherConfirm,
            PassingFaults,
        ]);
        let (now_us, all) = (self.world.now_us(), correct(&self.world));
        let (victim, for_us) = (*self.rng.pick(&all), self.rng.within(1_000, 2_000_000));
        match disturbance {
            Withdrawal => self.order = Some((order + 1, None)),
            Hang if self.world.setting().config.confirm > 0 => self.ask(1, "hang # always"),
            Crash => self.world.schedule(now_us, Fault::Crash(victim, for_us)),
            PowerCut => {
                all.iter().for_each(|it| {
                    self.world.schedule(now_us, Fault::Crash(*it, self.rng.within(1, for_us)));
                });
            }
            // Only one replica fails during a release.
            LostDisk if self.tolerates_fault() => {
                let victim = if build.spoils_first() { 0 } else { usize::from(build.number) % all.len() };
                self.world.schedule(now_us, Fault::Forget(victim));
            }
            Lag => {
                self.world.schedule(now_us, Fault::Cut([victim].into()));
                self.world.schedule(now_us + for_us * *self.rng.pick(&[1, 1, 10]), Fault::Reconnect);
            }
            Barrier => self.world.reschedule(&scheduling(&mut self.rng)),
            PassingFaults => self.world.schedule_passing_faults(for_us),
            OtherConfirm if self.world.setting().config.confirm == 0 => {
                let settings = [(CONFIRM.to_owned(), self.rng.chance(700).into())].into();
                self.world.agree_on(AgreedSettings { order, settings });
            }
            Hang | OtherConfirm | LostDisk => return,
        }
        self.doing = format!("{}, {disturbance:?} in phase {phase} at {} ms", self.doing, now_us / 1000);
    }

    /// Demands that all commands end, all timers run, and all replicas serve.
    fn audit(&mut self) -> Result<(), Violation> {
        (0..30).try_for_each(|_| self.step())?;
        self.commands_left = 0;
        self.call("open")?;
        self.until("the answers", |world| world.clients().are_done() && world.is_at_peace())?;
        let order = self.order.as_ref().map_or(0, |(order, _)| *order);
        self.demand("the end of the release", |replica| {
            let (status, system) = (replica.status(), replica.system());
            let has_ended = system.staging.order == order && system.staging.staged.is_none();
            let is_stable =
                system.programs.last().is_some_and(|it| it.number == 1 || status.stable.next() >= it.from);
            has_ended && is_stable && status.phase == Phase::Ready && !status.unreleased
        })?;
        // A host that was restoring its state has shown no timer.
        self.until("the timers", World::is_at_peace)?;
        self.call("note")?;
        let (journal, history) = (self.call("audit")?, self.world.clients().history());
        check_journal(history, &journal).map_err(Violation::Linearizability)?;
        let lost = history.iter().zip(1..).find(|(record, number)| {
            let lacks = |number| !journal.split(' ').any(|entry| entry == format!("{number}=000"));
            match &record.command()[..4] {
                b"hang" | b"audi" => false,
                b"afte" => lacks(TIMER + number),
                _ => lacks(*number),
            }
        });
        lost.map_or(Ok(()), |(record, _)| Err(Violation::Liveness(format!("no effect of {record:?}"))))
    }

    /// `#` stands for the number of the command, and `@` for that of its timer.
    fn ask(&mut self, client: usize, command: &str) {
        let number = self.world.clients().history().len() as u64 + 1;
        let command = command.replace('#', &number.to_string()).replace('@', &(TIMER + number).to_string());
        self.world.ask(client, Ask::Bank(BankOp::Neutral(command)));
    }

    fn call(&mut self, verb: &str) -> Result<String, Violation> {
        let asked = self.world.clients().history().len();
        self.ask(0, &format!("{verb} #"));
        self.until(verb, |world| world.clients().is_done(0))?;
        Ok(self.world.clients().history()[asked].answer.clone().unwrap_or_default().1)
    }

    fn step(&mut self) -> Result<(), Violation> {
        if self.commands_left > 0 && self.rng.chance(300) {
            self.commands_left -= 1;
            let commands =
                [(0, "note #"), (1, "note #"), (1, "after # note @"), (2, "wait # note #"), (0, "open #")];
            let (client, command) = *self.rng.pick(&commands);
            self.ask(client, command);
        }
        let is_staged = || self.foremost().system().staging.staged.is_some();
        if self.world.setting().application == VERSIONED_ATOMIC
            && self.world.clients().is_done(1)
            && self.commands_left + u32::from(is_staged()) > 0
        {
            self.ask(1, "audit #");
        }
        if let Some((order, plan)) = self.order.clone().filter(|_| self.rng.chance(100))
            && self.foremost().system().staging.order < order
        {
            self.world.order_stage(order, plan);
        }
        self.world.run(self.world.now_us() + self.rng.within(1, LOOK_US), u64::MAX)
    }

    fn until(&mut self, what: &str, has_come: impl Fn(&World) -> bool) -> Result<(), Violation> {
        let deadline_us = self.world.now_us() + ANSWER_US;
        while !has_come(&self.world) {
            if self.world.now_us() > deadline_us {
                return Err(Violation::Liveness(format!("{what} does not come")));
            }
            self.step()?;
        }
        Ok(())
    }

    /// Waits until all correct replicas run and have `what`.
    fn demand(&mut self, what: &str, has: impl Fn(&Replica) -> bool) -> Result<(), Violation> {
        self.until(what, |world| {
            world.survivors() == correct(world) && correct(world).iter().all(|it| has(world.replica(*it)))
        })
    }

    fn foremost(&self) -> &Replica {
        self.world.replica(self.world.foremost())
    }

    fn describe(&self) -> String {
        let standing = |machine| {
            let Status { phase, decided, executed, stable, program, .. } = self.world.status(machine);
            format!("r{machine} {phase:?} with build {} at {stable}/{executed}/{decided}", program.0[0])
        };
        let replicas = Vec::from_iter(correct(&self.world).into_iter().map(standing)).join(", ");
        let (at_ms, confirm) = (self.world.now_us() / 1000, self.world.setting().config.confirm);
        format!("{at_ms} ms, confirm {confirm}, {}; {replicas}", self.doing)
    }
}

fn setting(protocol: ProtocolName, rng: &mut Rng) -> Setting {
    let mut setting = Setting {
        application: VERSIONED.into(),
        faults: protocol.profile().faults_max.min(1),
        scheduling: scheduling(rng),
        weather: if rng.chance(300) { Weather::drawn(rng) } else { Weather::calm() },
        execution_us_max: *rng.pick(&[500, 500, 20_000]),
        commands: 0,
        durable: true,
        ..Setting::calm(protocol)
    };
    let (config, longer) = (&mut setting.config, rng.within(1, 4));
    (config.confirm, config.session_reply_bytes_max) = (rng.chance(500).into(), 64 << 10);
    config.answer_bytes = 32 << 10;
    config.consensus.log_slots_max <<= longer;
    config.checkpoint_slots <<= longer;
    setting.client_config.deadline_ms = 10 * ANSWER_US / 1000;
    if setting.faults > 0 && protocol.profile().model != FaultModel::Crash && rng.chance(300) {
        // It only lies in its votes on releases.
        setting.misdeeds.insert(*rng.pick(&[0, 1]), Misdeed::FollowScript);
    }
    setting
}

fn scheduling(rng: &mut Rng) -> Scheduling {
    let rounds = Scheduling { preset: "rounds".into(), primaries: *rng.pick(&[2, 4]), steps: 1 };
    rng.pick(&[Scheduling::sequential(), Scheduling::auto(), rounds]).clone()
}

fn correct(world: &World) -> Vec<usize> {
    world.roster().into_iter().filter(|machine| world.is_correct(*machine)).collect()
}
