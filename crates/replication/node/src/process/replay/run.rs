//! One execution of a draft or a stream, by a replica that hears only from its application.

use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use smr_crypto::Digest;
use smr_exec::host::release::driver::Driver;
use smr_exec::host::swap::Roots;
use smr_replica::effect::WhichHost;
use smr_replica::staging::Process;
use smr_replica::swap::{Standby, StandbyReport, SwapEffect};
use smr_replica::{Configuration, Effect, Event, Genesis, Input, Offline, Replica, Snapshot};
use smr_state::Chunk;
use smr_wire::Slot;

use super::feed::Feed;
use super::{Differs, Endless, Failure, host_config};
use crate::clock::clock;
use crate::dir::delivered;
use crate::process::rehearsal::offline::drive;
use crate::run::applications::Applications;
use crate::run::next_program::NextProgram;
use crate::run::node::hosts::event_of;
use crate::run::node::watchdog::wall_clock_limit;

/// How long the application may execute without finishing a slot.
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Run<'a> {
    feed: Option<&'a mut Feed>,
    replica: Replica,
    driver: Driver,
    applications: Applications,
    genesis: Arc<Genesis>,
    standby: Option<(u64, Box<Standby>)>,
    next: Option<NextProgram>,
    /// An event that needs no host.
    report: Option<Event>,
    offline: Offline,
    /// A command that runs at two looks this far apart is endless.
    look: Duration,
}

pub(super) enum Ending {
    /// The first state that covers the last slot, or with which a stream needs another process.
    State(Slot, Snapshot),
    /// One of these builds has to continue.
    OtherProgram(Vec<Digest>),
    Endless(Endless),
}

/// The reason to stop waiting for the host.
enum Stall {
    Endless(Endless),
    Timeout(Duration),
}

impl<'a> Run<'a> {
    pub(super) fn start(
        replica: Replica,
        offline: Offline,
        (genesis, configuration): (&Arc<Genesis>, &Configuration),
        applications: &Applications,
    ) -> Result<Run<'a>, Failure> {
        let driver =
            drive(applications, &genesis.application, host_config(genesis, &configuration.scheduling))?;
        let look = wall_clock_limit(&configuration.config(genesis));
        Ok(Run {
            feed: None,
            look,
            replica: replica.offline(offline),
            driver,
            applications: applications.clone(),
            genesis: genesis.clone(),
            standby: None,
            next: None,
            report: None,
            offline,
        })
    }

    pub(super) fn fed_by(self, feed: &'a mut Feed) -> Run<'a> {
        Run { feed: Some(feed), ..self }
    }

    /// Executes all slots. Only one above `answered` can be endless.
    pub(super) fn finish(mut self, answered: Option<Slot>) -> Result<Ending, Failure> {
        let ending = self.execute(answered);
        // The thread of an endless command cannot be joined.
        if !matches!(ending, Ok(Ending::State(..))) {
            self.driver.host().process().iter().for_each(|process| process.kill());
            std::mem::forget(self);
        }
        ending
    }

    fn execute(&mut self, answered: Option<Slot>) -> Result<Ending, Failure> {
        let mut event = Event::Start;
        loop {
            self.feed.iter_mut().try_for_each(|feed| feed.supply(&mut self.replica))?;
            let mut effects = Vec::new();
            self.replica.step(Input { clock: clock(), event }, &mut effects);
            for effect in effects {
                if let Some(state) = self.act(effect)? {
                    return Ok(state);
                }
            }
            if let Some(builds) = self.replica.barring_builds().or(self.replica.succeeding_builds()) {
                return Ok(Ending::OtherProgram(builds.to_vec()));
            }
            let slot = self.next_slot()?;
            event = match self.report.take().map_or_else(|| self.wait(answered), Ok) {
                Ok(event) => event,
                Err(Stall::Endless(endless)) => return Ok(Ending::Endless(endless)),
                Err(Stall::Timeout(timeout)) => return Err(self.overdue(slot, timeout, answered)),
            };
        }
    }

    fn wait(&mut self, answered: Option<Slot>) -> Result<Event, Stall> {
        // An endless command can also hold up those of earlier slots, which share its process.
        let unanswered = answered.map_or(self.offline.void_from, Slot::next)..self.offline.void_from;
        let without_pages = || Instant::now() - smr_state::cache::excused();
        let (timeout, began, mut before) = (TIMEOUT.max(3 * self.look), without_pages(), Vec::new());
        let (look, mut looked) = (self.look, began);
        let event = self.driver.wait(look, |host| {
            let now = without_pages();
            if now - looked < look {
                return None;
            }
            let computing = host.observe().computing();
            let endless =
                computing.iter().filter(|it| unanswered.contains(&it.block) && before.contains(&it.place));
            if let Some(command) = endless.min() {
                return Some(Stall::Endless(Endless { slot: command.block, verb: command.word.clone() }));
            }
            (before, looked) = (computing.into_iter().map(|command| command.place).collect(), now);
            (now - began >= timeout).then_some(Stall::Timeout(timeout))
        })?;
        Ok(event_of(event))
    }

    /// The slot that has to end next, if the replica can continue.
    fn next_slot(&self) -> Result<Slot, Failure> {
        let status = self.replica.status();
        if let Some(difference) = status.replay_differs {
            return Err(Differs(difference).into());
        }
        if let Some(why) = status.halted {
            return Err(format!("after slot {}: {why}", status.executed).into());
        }
        if let Some(flaw) = status.healing {
            return Err(format!("after slot {}: {flaw}", status.executed).into());
        }
        Ok(status.executed.next())
    }

    fn act(&mut self, effect: Effect) -> Result<Option<Ending>, Failure> {
        match effect {
            Effect::Execute(work) => self.driver.host().execute(work)?,
            Effect::Checkpoint { slot, strategy } => self.driver.host().checkpoint(slot, strategy)?,
            Effect::Restore { slot, chunks, host: WhichHost::Same | WhichHost::Scheduled(_) } => {
                self.driver.host().restore(slot, chunks);
            }
            Effect::Restore { slot, host: WhichHost::New, .. } => {
                return Err(format!("a command after slot {slot} computes without end").into());
            }
            Effect::Swap(SwapEffect::Switch { .. }) if let Some(builds) = self.replacing_builds() => {
                return Ok(Some(Ending::OtherProgram(builds)));
            }
            Effect::Swap(effect) => self.swap(effect)?,
            Effect::Chunk { slot, system, application, .. } => {
                let state = || application.sections().map(|sections| Snapshot::new(&system, sections));
                if slot >= self.offline.last
                    || self.feed.as_ref().is_some_and(|feed| feed.stops_with(&system))
                {
                    return Ok(Some(Ending::State(slot, state()?)));
                }
                // Otherwise it is dropped, because the host waits for that before it takes the next state.
                if let Some(feed) = &mut self.feed {
                    feed.pass(&system, state()?)?;
                }
            }
            _ => {}
        }
        Ok(None)
    }

    /// Follows a staged release, with the copies of programs that are beside this one.
    fn swap(&mut self, effect: SwapEffect) -> Result<(), Failure> {
        match effect {
            SwapEffect::Prepare { turn, standby } => self.standby = Some((turn, standby)),
            SwapEffect::Switch { chunks, .. } => self.report = Some(self.switch(chunks)?),
            SwapEffect::TakeOver(slot) => {
                let NextProgram { host, applications, .. } = self.next.take().expect("it has switched");
                host.swap().continue_after(slot);
                self.driver.replace_host(host)?;
                self.applications = applications;
            }
            SwapEffect::Drop => self.next = None,
            // After a stop, the next program rests until the log names it.
            SwapEffect::Follow(_) => {}
        }
        Ok(())
    }

    /// The next program, if it needs a process of its own.
    fn replacing_builds(&self) -> Option<Vec<Digest>> {
        let Standby { plan, current, .. } = &*self.standby.as_ref()?.1;
        (plan.process == Process::IsReplaced && !plan.builds.contains(current)).then(|| plan.builds.clone())
    }

    fn switch(&mut self, chunks: Option<Vec<Chunk>>) -> Result<Event, Failure> {
        let (turn, standby) = self.standby.take().expect("it was prepared");
        let is_own = standby.plan.builds.contains(&standby.current);
        if let Some(feed) = self.feed.as_mut().filter(|_| !is_own) {
            feed.fetch(&standby.plan.builds)?;
        }
        let program = if is_own { standby.current } else { copy_of(&standby.plan.builds)? };
        let (current, config) = (
            (&self.applications, &*self.genesis.application),
            host_config(&self.genesis, &standby.scheduling),
        );
        let next =
            self.next.insert(NextProgram::start(current, program, &standby, &config, self.driver.sink())?);
        let (sender, roots) = channel();
        match chunks {
            Some(chunks) => sender.send(Ok(Roots::read(&chunks)?))?,
            None => self.driver.host().swap().export(sender),
        }
        let state = next.transition.take_over(roots.recv()??, &|_, _| Ok(()))?;
        Ok(Event::Standby { turn, report: StandbyReport::Switched { program, state } })
    }

    fn overdue(&self, slot: Slot, timeout: Duration, answered: Option<Slot>) -> Failure {
        let help = match (answered, &self.feed) {
            (None, None) => ". `--accept-replay` leaves it out if no replica is lost or has ended it",
            _ => "",
        };
        format!("the application does not finish slot {slot} within {timeout:?}{help}").into()
    }
}

pub(super) fn copy_of(builds: &[Digest]) -> Result<Digest, String> {
    let found = builds.iter().copied().find(|build| delivered::file(*build).exists());
    found.ok_or_else(|| format!("the log needs the program {}, of which this machine has no copy", builds[0]))
}
