//! Gives decided slots and checkpoints to the host of the application, a limited number at a time.

use std::collections::VecDeque;
use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use smr_crypto::Digest;
use smr_exec::{AnyHost, SlotWork, Strategy};
use smr_replica::effect::WhichHost;
use smr_replica::programs::OtherProgram;
use smr_replica::swap::SwapEffect;
use smr_replica::system::SystemState;
use smr_replica::{Event, Scheduling};
use smr_scheduler::Workers;
use smr_state::Chunk;
use smr_wire::{ConfigurationNumber, Slot};
use tokio::time::Instant;
use tracing::{error, info, warn};

use super::StartError;
use super::hosts::{Hosted, IN_HOST_MAX, Outlet};
use super::retired::Retired;
use super::standby::{Current, Preparation};
use super::system_commands::{Care, Looker, Needs};
use super::watchdog::Watchdog;
use crate::alarm::Ended;
use crate::clock::clock;
use crate::dir::{delivered, prepared};
use crate::metrics::slot_times::{Executing, RecentSlots, SlotTimes};
use crate::run::applications::Applications;
use crate::runtime::Runtime;

/// Number of operations that the host gets at once, so that it always has work. The limit is low because the
/// replies of each slot may take `slot_reply_bytes_max`. A replica that restarts or catches up has many slots
/// to execute.
const AHEAD_MAX: u32 = 16;

#[expect(clippy::large_enum_variant, reason = "nearly all values are slots")]
pub(super) enum HostWork {
    Execute(SlotWork, ConfigurationNumber),
    Checkpoint(Slot, Strategy),
}

pub(super) struct Execution {
    runtime: Arc<Runtime>,
    applications: Applications,
    /// Of the current host and of later ones.
    scheduling: Scheduling,
    hosted: Hosted,
    workers: Workers,
    /// Operations beyond the limit of the host, in order. The replica limits the slots in execution, and so
    /// this queue.
    held: VecDeque<HostWork>,
    /// Number of operations that the host has not reported yet.
    in_host: u32,
    /// Whether the only one is a restore.
    is_restoring: bool,
    /// Number of reports that the event loop has taken.
    reports: u64,
    /// So many of the first reports are from replaced hosts.
    stale_reports: u64,
    care: Care,
    times: SlotTimes,
    watchdog: Watchdog,
    retired: Retired,
    current: Current,
    standby: Option<Preparation>,
}

impl Execution {
    /// Starts a host, and `workers` threads that execute its commands.
    pub(super) fn start(
        runtime: Arc<Runtime>,
        applications: &Applications,
        workers: NonZeroUsize,
    ) -> Result<Execution, StartError> {
        let scheduling = runtime.genesis.scheduling.clone();
        let watchdog = Watchdog::new(&runtime);
        let hosted = Hosted::start(&runtime, applications, &scheduling, watchdog.progress())?;
        let current = Current::default();
        current.set(Some(&hosted.host));
        Ok(Execution {
            workers: Workers::start(hosted.host.scheduler(), workers).map_err(StartError::Threads)?,
            runtime,
            applications: applications.clone(),
            scheduling,
            hosted,
            held: VecDeque::new(),
            in_host: 0,
            is_restoring: false,
            reports: 0,
            stale_reports: 0,
            care: Care::default(),
            times: SlotTimes::default(),
            watchdog,
            retired: Retired::default(),
            current,
            standby: None,
        })
    }

    pub(super) fn endless(&self) -> u32 {
        self.retired.endless()
    }

    pub(super) fn recent_slots(&self) -> RecentSlots {
        self.times.recent()
    }

    pub(super) fn executed(&mut self, slot: Slot) {
        self.times.end(slot, Instant::now);
    }

    /// Whether all threads work that execute commands.
    pub(super) fn is_whole(&self) -> bool {
        self.workers.is_whole()
    }

    /// Starts or stops threads, if their wanted number has changed.
    pub(super) fn tick_threads(&mut self, now: Instant) {
        self.retired.tick(now);
        let wanted = self.applications.threads.as_mut().and_then(|threads| threads.look(now.into_std()));
        // A thread that has panicked must stay, so that the replica exits.
        let Some(count) = wanted.filter(|count| count.get() != self.workers.count() && self.is_whole())
        else {
            return;
        };
        match self.workers.set_count(count) {
            Ok(()) => info!(count, "changed the number of threads that execute commands"),
            Err(error) => warn!(%error, count, "cannot start more threads that execute commands"),
        }
    }

    /// The threads that execute commands, to be stopped.
    pub(super) fn into_workers(self) -> Workers {
        self.workers
    }

    pub(super) fn host(&self) -> &dyn AnyHost {
        &*self.hosted.host
    }

    /// Asks the watchdog whether the host is stuck in a slot. Each look is also a sample for the metrics.
    pub(super) fn watch(&mut self, system: &SystemState) -> Option<Event> {
        let now = Instant::now();
        if let Some(stuck) = self.watchdog.tick_withheld(now, system) {
            return Some(stuck);
        }
        self.give_held(AHEAD_MAX);
        if self.in_host == 0 || !self.watchdog.takes_turn(now) {
            return None;
        }
        let computing = self.hosted.host.observe().computing();
        self.runtime.metrics.commands.sample(computing.len(), self.hosted.host.observe().contention());
        self.watchdog.look(&*self.hosted.host, &computing, &self.retired, system)
    }

    pub(super) fn give(&mut self, work: HostWork) {
        self.held.push_back(work);
        self.give_held(AHEAD_MAX);
    }

    /// Counts an event that reports an operation, and returns it for the replica. Reports from before a
    /// restore may still arrive.
    pub(super) fn note(&mut self, event: Event) -> Event {
        let is_restored = match event {
            Event::Restored { .. } => true,
            Event::Executed { .. } | Event::Checkpointed { .. } => false,
            _ => return event,
        };
        self.reports += 1;
        if self.reports <= self.stale_reports || (self.is_restoring && !is_restored) {
            return event;
        }
        if std::mem::take(&mut self.is_restoring) {
            self.current.set(Some(&self.hosted.host));
        }
        self.in_host = self.in_host.saturating_sub(1);
        self.give_held(AHEAD_MAX);
        self.watchdog.translate(event)
    }

    /// Replaces the state of the application, and with it the results of all earlier operations.
    ///
    /// # Errors
    /// The system refuses threads for a new host.
    pub(super) fn restore(
        &mut self,
        slot: Slot,
        chunks: Vec<Chunk>,
        host: &WhichHost,
    ) -> Result<(), StartError> {
        self.current.set(None);
        self.held.clear();
        self.times = SlotTimes::default();
        self.watchdog.clear();
        self.in_host = 1;
        // An earlier restore may still be on its way to the host.
        let was_restoring = std::mem::replace(&mut self.is_restoring, true);
        match host {
            WhichHost::Same if !was_restoring => {
                self.hosted.host.restore(slot, chunks);
                return Ok(());
            }
            WhichHost::Same | WhichHost::New => {}
            WhichHost::Scheduled(scheduling) => self.scheduling.clone_from(scheduling),
        }
        // The old process may compute without end.
        self.stale_reports += self.hosted.disown();
        let hosted =
            Hosted::start(&self.runtime, &self.applications, &self.scheduling, self.watchdog.progress())?;
        self.replace_host(hosted, self.applications.clone()).map_err(StartError::Threads)?;
        self.hosted.begin_with(slot, chunks).map_err(StartError::Threads)
    }

    /// Performs a step of a staged release. An error ends this process, mostly for another program.
    pub(super) fn swap(&mut self, effect: SwapEffect, (runs, slot): (Digest, Slot)) -> Result<(), Ended> {
        let replacement = match effect {
            SwapEffect::Prepare { turn, standby } => {
                let outlet = Outlet::new(&self.runtime, self.watchdog.progress());
                let current = (self.applications.clone(), self.current.clone());
                self.standby =
                    Some(Preparation::start(self.runtime.clone(), (turn, *standby), current, outlet));
                None
            }
            SwapEffect::Switch { chunks, is_released } => {
                self.standby.as_ref().and_then(|standby| standby.switch(self.host(), chunks, is_released))
            }
            SwapEffect::TakeOver(slot) => {
                return self.take_over(slot).map_err(|it| Ended::NoHost(it.to_string()));
            }
            SwapEffect::Drop => {
                prepared::remove(&self.runtime.addresses.dir);
                self.standby.take().and(None)
            }
            SwapEffect::Follow(builds) => delivered::among(&self.runtime.addresses.dir, &builds),
        };
        replacement.map_or(Ok(()), |needs| {
            Err(OtherProgram { runs, needs, from: slot.next(), unreadable: None }.into())
        })
    }

    /// The rows that the next program has converted.
    pub(super) fn converted_rows(&self) -> u64 {
        self.standby.as_ref().map_or(0, Preparation::rows)
    }

    fn take_over(&mut self, slot: Slot) -> io::Result<()> {
        let (hosted, applications, scheduling) =
            self.standby.take().expect("it has switched").into_switched();
        hosted.host.swap().continue_after(slot);
        self.scheduling = scheduling;
        self.current.set(Some(&hosted.host));
        self.stale_reports += self.hosted.disown();
        self.replace_host(hosted, applications)
    }

    /// The current host is disowned.
    fn replace_host(&mut self, hosted: Hosted, applications: Applications) -> io::Result<()> {
        // Before the new threads exist, which have the same name.
        let ids = self.retired.current_workers();
        let count = NonZeroUsize::new(self.workers.count()).unwrap_or(NonZeroUsize::MIN);
        let workers = Workers::start(hosted.host.scheduler(), count)?;
        let host = std::mem::replace(&mut self.hosted, hosted).host;
        let applications = std::mem::replace(&mut self.applications, applications);
        self.retired.add((host, applications), std::mem::replace(&mut self.workers, workers), ids)
    }

    /// The system commands that the application needs now. `looker` is slow, so it is called only when a
    /// check is due.
    pub(super) fn needs(&mut self, looker: impl FnOnce() -> Looker) -> Needs {
        let now = Instant::now();
        if !self.care.is_time(now, self.in_host) {
            return Needs::default();
        }
        // A tentative slot needs no later one, and ends the rounds before it.
        let may_starve = !self.watchdog.has_tentative();
        if may_starve && self.hosted.host.scheduler().is_starving() {
            self.give_held(IN_HOST_MAX);
        }
        let needs = self.care.look(now, clock(), looker(), self.in_host, &*self.hosted.host);
        Needs { fill: needs.fill && may_starve, ..needs }
    }

    pub(super) fn note_timers_run(&mut self) {
        self.care.note_timers_run();
    }

    /// Time of the next check for such needs.
    pub(super) fn next_look(&self) -> Option<Instant> {
        self.care.next()
    }

    /// Gives held operations to the host until it has `in_host_max`.
    fn give_held(&mut self, in_host_max: u32) {
        while self.in_host < in_host_max
            && !self.is_restoring
            && let Some(work) = self.held.pop_front()
        {
            if let HostWork::Execute(slot, configuration) = &work
                && !self.watchdog.admit(slot, *configuration, &*self.hosted.host)
            {
                return self.held.push_front(work);
            }
            self.in_host += 1;
            let given = match work {
                HostWork::Execute(slot, _) => {
                    let counters = &self.runtime.metrics.counters;
                    counters.slots_given.one();
                    counters.slots_filled.add(slot.fill.into());
                    if let commands @ 2.. = slot.commands.len() {
                        let ordering = Duration::from_millis(clock().since(slot.time));
                        self.times.begin(Executing {
                            slot: slot.slot,
                            commands,
                            ordering,
                            since: Instant::now(),
                        });
                    }
                    if slot.rules.is_replay {
                        self.runtime.metrics.commands.note_replay(slot.slot);
                    }
                    self.hosted.host.execute(slot)
                }
                HostWork::Checkpoint(slot, strategy) => self.hosted.host.checkpoint(slot, strategy),
            };
            // Either the replica has halted and reported that, or this is a bug. Nothing is executed in both
            // cases.
            if let Err(error) = given {
                error!(%error, "the application does not execute further slots");
            }
        }
    }
}
