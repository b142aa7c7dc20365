//! A replica in this process, which completes one operation at a time. Rust's test kit has seeded ones, and
//! each process of a trial has one with threads.

mod observer;

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use smr_exec::host::release::Driven;
use smr_exec::host::release::driver::{Driver, Inbox};
use smr_exec::{
    AnyHost, Application, CommandOutcome, CommandResult, Host, HostEvent, LateOutcome, SlotResult, SlotWork,
    Strategy,
};
use smr_replica::config::ENDLESS_MS;
use smr_state::{Chunk, Section};
use smr_wire::Slot;

use crate::events::Event;
use crate::interleavings::{Ran, Schedule, Scratch, Started};
use crate::messages::{Endless, Failure};
use observer::Observer;

/// Pause between two looks whether the host can still report.
const LOOK_MS: u64 = 50;

const WORKERS_MAX: NonZeroUsize = NonZeroUsize::new(4).expect("it is not 0");

/// Time in which a migration that was given up fails with a better reason.
const MIGRATION_GRACE: Duration = Duration::from_secs(2);

/// A host with the limits of a new service.
pub struct LocalReplica {
    driver: Driver,
    runs: Runs,
    observer: Arc<Observer>,
}

impl LocalReplica {
    /// Its commands run on the thread of the caller, in the order of `seed`.
    pub fn seeded(application: impl Application, schedule: Schedule, seed: u64) -> LocalReplica {
        let inbox = Inbox::default();
        let host =
            Host::new(application, schedule.host_config(), inbox.sink()).expect("the settings are in range");
        LocalReplica::observing(Driver::seeded(Arc::new(host), inbox, seed), Runs::OnCaller)
    }

    pub(crate) fn threaded(
        host: Box<dyn AnyHost>,
        inbox: Inbox,
        process: Option<Box<dyn Process>>,
    ) -> io::Result<LocalReplica> {
        // With several threads, Rust commands that share memory without a deterministic lock can race.
        let cores = std::thread::available_parallelism().ok().filter(|_| process.is_none());
        let driver =
            Driver::threaded(host.into(), inbox, cores.unwrap_or(NonZeroUsize::MIN).min(WORKERS_MAX))?;
        Ok(LocalReplica::observing(driver, process.map_or(Runs::OnThreads, Runs::InProcess)))
    }

    fn observing(driver: Driver, runs: Runs) -> LocalReplica {
        let observer = Arc::new(Observer::default());
        driver.host().observe().measure(observer.clone());
        LocalReplica { driver, runs, observer }
    }

    /// Executes the next slot.
    ///
    /// # Errors
    /// The slot does not end.
    pub fn execute(&mut self, work: SlotWork) -> Result<Outcomes, Stall> {
        self.observer.clear();
        self.host().execute(work).map_err(|error| Stall::Failed(error.to_string()))?;
        let event = self.wait()?;
        let HostEvent::Executed(SlotResult { outcomes, mut late, .. }) = event else {
            unreachable!("{event:?}")
        };
        late.retain(|late| !late.is_push());
        Ok(Outcomes { outcomes, late })
    }

    /// The state after `slot`, which must be the last one.
    ///
    /// # Errors
    /// The application gives no snapshot.
    pub fn checkpoint(&mut self, slot: Slot) -> Result<Vec<Chunk>, String> {
        self.host().checkpoint(slot, Strategy::Quiescent).map_err(|error| error.to_string())?;
        match self.wait() {
            Ok(HostEvent::Checkpointed { state, .. }) => {
                Ok(Section::flat(&state.sections().map_err(|error| error.to_string())?))
            }
            Err(Stall::Failed(why)) => Err(why),
            _ => Err("the application gave no snapshot".to_owned()),
        }
    }

    /// Continues with the state after `slot`.
    ///
    /// # Errors
    /// The application cannot read or migrate it.
    pub fn restore(&mut self, slot: Slot, chunks: Vec<Chunk>) -> Result<(), String> {
        self.host().restore(slot, chunks);
        match self.wait() {
            Ok(HostEvent::Restored { result, .. }) => result.map_err(|error| error.to_string()),
            Err(Stall::Failed(why)) => Err(why),
            _ => Err("the application does not finish its restore".to_owned()),
        }
    }

    /// The events that the last slot has appended to streams.
    #[must_use]
    pub fn take_appended(&self) -> Vec<Event> {
        Event::all_in(&self.take_results())
    }

    /// The spawned and delayed commands of the last slot.
    #[must_use]
    pub fn take_started(&self) -> Started {
        self.observer.take_started()
    }

    pub(crate) fn take_failures(&self) -> Vec<Failure> {
        self.observer.take_failures()
    }

    pub(crate) fn take_results(&self) -> Vec<CommandResult> {
        self.observer.take_results()
    }

    pub(crate) fn process(&self) -> Option<&dyn Process> {
        match &self.runs {
            Runs::InProcess(process) => Some(&**process),
            Runs::OnCaller | Runs::OnThreads => None,
        }
    }

    fn wait(&mut self) -> Result<HostEvent, Stall> {
        let (mut computing, mut unchanged_ms) = (Vec::new(), 0);
        self.driver.wait(Duration::from_millis(LOOK_MS), |host| match &self.runs {
            Runs::OnCaller => Some(Stall::Failed(
                "the command never ends: it waits for something that no command gives".to_owned(),
            )),
            Runs::OnThreads => {
                let before = std::mem::replace(&mut computing, host.observe().computing());
                unchanged_ms = if before == computing { unchanged_ms + LOOK_MS } else { 0 };
                let command = computing.first().filter(|_| unchanged_ms >= ENDLESS_MS)?;
                Some(Stall::Endless(Endless { place: command.place.clone(), crashes: false }))
            }
            Runs::InProcess(process) => process.given_up().map(Stall::Endless).or_else(|| {
                let why = process.trouble()?;
                Some(Stall::Failed(format!("no new process of the application continues: {why}")))
            }),
        })
    }
}

impl Driven for LocalReplica {
    fn host(&self) -> &dyn AnyHost {
        self.driver.host()
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        let endless = "a waiting or timed command computes without end";
        Ok(Some(match self.wait() {
            Ok(event) => event,
            Err(Stall::Endless(_)) => self.driver.wait(MIGRATION_GRACE, |_| Some(endless))?,
            Err(Stall::Failed(why)) => return Err(why),
        }))
    }
}

/// The outcomes of a slot.
#[derive(PartialEq, Eq, Debug)]
pub struct Outcomes {
    /// Of its commands; `None` for one that waits on a condition.
    pub outcomes: Vec<Option<CommandOutcome>>,
    /// Of earlier commands that have waited.
    pub late: Vec<LateOutcome>,
}

/// The reason why an operation does not end.
#[derive(Debug, thiserror::Error)]
pub enum Stall {
    /// A new replica can execute the slot without this command.
    #[error("a command does not end")]
    Endless(Endless),
    /// The application cannot continue.
    #[error("{0}")]
    Failed(String),
}

/// The process of an application in another language. Its host replaces it whenever it exits.
pub trait Process {
    /// A command that ends every process, or hangs.
    fn given_up(&self) -> Option<Endless>;

    /// Why the last processes exited, if several in a row answered nothing.
    fn trouble(&self) -> Option<String>;

    /// Kills the process after this many further steps of commands.
    fn kill_after(&self, steps: u32);

    /// Leaves the process without a host. Returns whether it has exited by itself in this time.
    fn close(&self, time_limit: Duration) -> bool;
}

/// Where the commands run. That decides how an endless one is recognised.
enum Runs {
    OnCaller,
    OnThreads,
    InProcess(Box<dyn Process>),
}

/// Gives each run of a check a new application on a seeded replica.
pub struct Fresh<'a, A>(pub &'a dyn Fn() -> A);

impl<A: Application> Scratch for Fresh<'_, A> {
    fn run(&mut self, schedule: Schedule, state: &[Chunk], work: &SlotWork) -> Result<Ran, String> {
        let mut replica = LocalReplica::seeded((self.0)(), schedule, 1);
        replica.restore(work.slot.minus(1), state.to_vec())?;
        let executed = replica.execute(work.clone());
        let Outcomes { outcomes, late } = executed.map_err(|stall| stall.to_string())?;
        Ok(Ran { outcomes, late, results: replica.take_results(), state: replica.checkpoint(work.slot)? })
    }
}
