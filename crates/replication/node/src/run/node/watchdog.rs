//! Decides that a command hangs. It reports a tentative slot that the host does not finish, as
//! [`Event::Stuck`], and sets the time of a read. Built-in applications have no tentative slots.
//!
//! ```text
//!   samples of the commands, less waits for cores and pages --> Hang
//!   the application's process has exited twice              --> Exit
//!   the host cannot read the state after the slot           --> Exit
//!   this replica has exited twice                           --> Exit, and the host does not get the slot
//! ```

mod core_time;
mod exits;
mod hangs;
mod progress;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use smr_exec::host::tentative::{Root, SlotMode};
use smr_exec::{AnyHost, Computing, SlotWork};
use smr_os::process;
use smr_replica::config::ENDLESS_MS;
use smr_replica::confirmation::{Mistake, Observed, Suspect};
use smr_replica::system::SystemState;
use smr_replica::{Config, Event, Genesis};
use smr_state::cache;
use smr_wire::{ConfigurationNumber, Slot};
use tokio::time::Instant;
use tracing::warn;

use super::proc;
use super::retired::Retired;
use crate::runtime::Runtime;
use core_time::{CoreTime, Passed};
use exits::Attempt;
use hangs::{Hangs, Sample};
use progress::Given;
pub(super) use progress::{FILE as EXECUTING_FILE, Progress};

/// Time between two looks at the threads that execute commands.
const PERIOD: Duration = Duration::from_millis(100);

/// Most time that counts between two looks. The machine may have slept.
const PASSED_MAX: Duration = Duration::from_millis(200);

/// For each exit, a fatal slot that the log has confirmed waits this long for the state of a peer, or for the
/// administrator. Then the host gets it again.
const WITHHELD: Duration = Duration::from_secs(5);
const WITHHELD_MAX: Duration = Duration::from_secs(60);

pub(super) struct Watchdog {
    genesis: Arc<Genesis>,
    progress: Arc<Progress>,
    watched: Option<Watched>,
    withheld: Option<Withheld>,
    /// The last slot that was reported as stuck.
    reported: Option<Slot>,
    next_turn: Instant,
}

/// A slot in the same processes of the application. A new process begins the commands again.
struct Watched {
    slot: Slot,
    processes: Vec<u32>,
    /// The processes with their descendants. Few slots last long enough to need them.
    family: Option<Vec<u32>>,
    looked: Instant,
    /// See [`cache::excused`], at that time.
    paging: Duration,
    time: CoreTime,
    hangs: Hangs,
}

struct Withheld {
    slot: Slot,
    timer: Option<Root>,
    /// When the slot was last seen open.
    since: Instant,
}

impl Watchdog {
    pub(super) fn new(runtime: &Runtime) -> Watchdog {
        let progress = Arc::new(Progress::open(&runtime.addresses.dir, runtime.metrics.commands.clone()));
        Watchdog {
            genesis: runtime.genesis.clone(),
            progress,
            watched: None,
            withheld: None,
            reported: None,
            next_turn: Instant::now(),
        }
    }

    /// Each host reports to it.
    pub(super) fn progress(&self) -> &Arc<Progress> {
        &self.progress
    }

    pub(super) fn has_tentative(&self) -> bool {
        self.progress.current().is_some()
    }

    /// Whether the host gets this slot now.
    pub(super) fn admit(
        &mut self,
        work: &SlotWork,
        configuration: ConfigurationNumber,
        host: &dyn AnyHost,
    ) -> bool {
        if work.rules.supervision.mode != SlotMode::Tentative {
            return true;
        }
        let (slot, attempt) = (work.slot, host.process().is_none().then(|| Attempt::of(work, configuration)));
        if let Some((exits, timer)) = attempt.and_then(|attempt| self.progress.judge(attempt)) {
            let withheld = self.withheld.get_or_insert(Withheld { slot, timer, since: Instant::now() });
            if withheld.since.elapsed() < (WITHHELD * exits).min(WITHHELD_MAX) {
                return false;
            }
        }
        self.withheld = None;
        self.progress.give(Given {
            slot,
            is_migration: work.rules.begins_release || work.rules.reverses.is_some(),
            attempt,
        });
        true
    }

    /// The host drops all its slots.
    pub(super) fn clear(&mut self) {
        self.progress.clear();
        (self.watched, self.withheld, self.reported) = (None, None, None);
    }

    /// Reports a slot that is withheld, once the host has finished the earlier ones.
    pub(super) fn tick_withheld(&mut self, now: Instant, system: &SystemState) -> Option<Event> {
        let withheld = self.withheld.as_mut()?;
        let (slot, timer) = (withheld.slot, withheld.timer.clone());
        let is_next = self.progress.current().is_none();
        if system.confirmation.is_open(slot) || !is_next {
            withheld.since = now;
        }
        (is_next && self.reported != Some(slot))
            .then(|| self.report(slot, Mistake::Exit, timer.into_iter().collect()))
    }

    /// Turns the host's failure at the end of a tentative slot into an observation.
    pub(super) fn translate(&mut self, event: Event) -> Event {
        match event {
            Event::Checkpointed { slot, state: Err(why) }
                if self.progress.current().is_some_and(|it| it.slot == slot) =>
            {
                warn!(slot = slot.0, %why, "the state is unreadable; a command may have leaked a guard");
                self.report(slot, Mistake::Exit, BTreeSet::new())
            }
            other => other,
        }
    }

    /// Whether a look is due. If so, the next one is due a period later.
    pub(super) fn takes_turn(&mut self, now: Instant) -> bool {
        let is_due = now >= self.next_turn;
        if is_due {
            self.next_turn = now + PERIOD;
        }
        is_due
    }

    /// Takes a sample of the slot that `host` executes.
    pub(super) fn look(
        &mut self,
        host: &dyn AnyHost,
        computing: &[Computing],
        retired: &Retired,
        system: &SystemState,
    ) -> Option<Event> {
        let Given { slot, is_migration, .. } =
            self.progress.current().filter(|it| self.reported != Some(it.slot))?;
        let (now, process) = (Instant::now(), host.process().map(|it| it.report()));
        let is_starting = process.as_ref().is_some_and(|process| process.id.is_none());
        let process = process.unwrap_or_default();
        let fatal: BTreeSet<Root> =
            process.fatal.iter().filter_map(|place| host.observe().root_of(place)).collect();
        if !fatal.is_empty() {
            return Some(self.report(slot, Mistake::Exit, fatal));
        }
        if is_migration || is_starting || computing.iter().any(|command| command.block < slot) {
            self.watched = None;
            return None;
        }
        let processes: Vec<u32> = process.id.into_iter().chain(process.others).collect();
        let is_watched = |it: &&mut Watched| it.slot == slot && it.processes == processes;
        let Some(watched) = self.watched.as_mut().filter(is_watched) else {
            self.watched = Some(Watched::new(slot, processes, now));
            return None;
        };
        let own = computing.iter().filter(|command| command.block == slot);
        let computing = own
            .filter_map(|command| Some((command.clone(), host.observe().root_of(&command.place)?)))
            .collect();
        let sample = Sample { computing, ended: self.progress.commands_ended() };
        let passed = watched.passed(now, sample.computing.len(), retired);
        let limit = command_limit(&system.configurations.current().config(&self.genesis));
        let roots = watched.hangs.step(sample, passed, limit)?;
        Some(self.report(slot, Mistake::Hang, roots))
    }

    fn report(&mut self, slot: Slot, mistake: Mistake, roots: BTreeSet<Root>) -> Event {
        self.reported = Some(slot);
        let verbs: BTreeSet<&str> = roots.iter().map(|root| root.call.verb.as_str()).collect();
        warn!(
            slot = slot.0,
            ?mistake,
            suspects = roots.len(),
            ?verbs,
            "the program does not finish this slot"
        );
        let suspects = roots.into_iter().map(|root| Suspect { root, entries: Vec::new() }).collect();
        Event::Stuck { slot, observed: Observed { mistake, suspects } }
    }
}

/// The time of a command, with all its operations.
fn command_limit(config: &Config) -> Duration {
    Duration::from_millis(if config.command_ms == 0 { ENDLESS_MS } else { config.command_ms })
}

/// The time of a command where its waits for a core count too: never less than the default.
pub(crate) fn wall_clock_limit(config: &Config) -> Duration {
    command_limit(config).max(Duration::from_millis(ENDLESS_MS))
}

/// Twice the time of a command, because reads compete with the log for the cores.
pub(super) fn read_limit(config: &Config) -> Duration {
    2 * wall_clock_limit(config)
}

/// A replica that stops in order was not killed by its slot.
impl Drop for Watchdog {
    fn drop(&mut self) {
        self.progress.clear();
    }
}

impl Watched {
    fn new(slot: Slot, processes: Vec<u32>, now: Instant) -> Watched {
        Watched {
            slot,
            processes,
            family: None,
            looked: now,
            paging: cache::excused(),
            time: CoreTime::default(),
            hangs: Hangs::default(),
        }
    }

    /// The time that counts since the last look.
    fn passed(&mut self, now: Instant, commands: usize, retired: &Retired) -> Duration {
        let family = self
            .family
            .get_or_insert_with(|| self.processes.iter().copied().flat_map(process::family).collect());
        let threads = family.iter().copied().flat_map(process::threads).chain(retired.current_workers());
        let times = threads.filter_map(|id| Some((id, proc::times(id)?))).collect();
        let (passed, paging) = (now - std::mem::replace(&mut self.looked, now), cache::excused());
        let paging = paging.saturating_sub(std::mem::replace(&mut self.paging, paging));
        self.time.step(times, Passed { all: passed, paging }, commands).min(PASSED_MAX)
    }
}
