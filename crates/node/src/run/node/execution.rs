//! Gives decided slots and checkpoints to the host of the application, a limited number at a time.

use std::collections::VecDeque;
use std::fs;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, setpriority_process};
use smr_app::state::Chunk;
use smr_app::{AnyHost, SlotRules, SlotWork, Strategy, WhichCommand};
use smr_replica::effect::WhichHost;
use smr_replica::{Event, Scheduling};
use smr_uds::Workers;
use smr_uds::executor::WORKER_NAME;
use smr_wire::Slot;
use tokio::time::Instant;
use tracing::{error, info, warn};

use super::StartError;
use super::endless_commands::Overtime;
use super::hosts::Hosted;
use super::system_commands::{Care, Looker, Needs};
use crate::clock::clock;
use crate::metrics::slot_times::{Executing, RecentSlots, SlotTimes};
use crate::run::applications::Applications;
use crate::runtime::Runtime;

/// Number of operations that the host gets at once, so that it always has work. The limit is low because the
/// replies of each slot may take `slot_reply_bytes_max`. A replica that restarts or catches up has many slots
/// to execute.
const AHEAD_MAX: u32 = 16;

/// The limit while the application starves, because the command that it waits for may be in any of the next
/// slots.
const IN_HOST_MAX: u32 = 512;

/// Size of the queue of the host. It is twice the limit, because after a restore `in_host` may be too low by
/// as many.
pub(super) const HOST_QUEUE_MAX: u32 = 2 * IN_HOST_MAX;

#[expect(clippy::large_enum_variant, reason = "nearly all values are slots")]
pub(super) enum HostWork {
    Execute(SlotWork, SlotRules),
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
    care: Care,
    overtime: Overtime,
    times: SlotTimes,
    /// Number of hosts that were replaced, each with a command that does not end.
    endless: u32,
}

impl Execution {
    /// Starts a host, and `workers` threads that execute its commands.
    pub(super) fn start(
        runtime: Arc<Runtime>,
        applications: &Applications,
        workers: NonZeroUsize,
    ) -> Result<Execution, StartError> {
        let scheduling = runtime.genesis.scheduling.clone();
        let hosted = Hosted::start(&runtime, applications, &scheduling)?;
        let overtime = Overtime::of(applications.commands(&runtime.genesis.application));
        Ok(Execution {
            workers: Workers::start(hosted.host.scheduler(), workers).map_err(StartError::Threads)?,
            runtime,
            applications: applications.clone(),
            scheduling,
            hosted,
            held: VecDeque::new(),
            in_host: 0,
            care: Care::default(),
            overtime,
            times: SlotTimes::default(),
            endless: 0,
        })
    }

    pub(super) fn endless(&self) -> u32 {
        self.endless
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

    /// What a command did in the block of `slot`.
    pub(super) fn result(&self, slot: Slot, which: WhichCommand) -> Option<Event> {
        let result = self.hosted.host.result(slot, &which)?;
        Some(Event::Result { slot, which, result })
    }

    /// Events for commands that compute for long. Each look is also a sample for the metrics.
    pub(super) fn overtime(&mut self) -> Vec<Event> {
        let now = Instant::now();
        if self.in_host == 0 || now < self.overtime.next(now) {
            return Vec::new();
        }
        let computing = self.hosted.host.computing();
        self.runtime.metrics.commands.sample(computing.len(), self.hosted.host.contention());
        self.overtime.look(now, computing)
    }

    pub(super) fn give(&mut self, work: HostWork) {
        self.held.push_back(work);
        self.give_held(AHEAD_MAX);
    }

    /// Notes that the host has reported an operation. Operations from before a restore may still be reported,
    /// which makes the count too low by as many.
    pub(super) fn reported(&mut self) {
        self.in_host = self.in_host.saturating_sub(1);
        self.give_held(AHEAD_MAX);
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
        self.held.clear();
        self.times = SlotTimes::default();
        // The restore itself.
        self.in_host = 1;
        if *host != WhichHost::Same {
            let count = NonZeroUsize::new(self.workers.count()).unwrap_or(NonZeroUsize::MIN);
            if let WhichHost::Scheduled(scheduling) = host {
                self.scheduling.clone_from(scheduling);
            } else {
                // Before the new threads exist, which have the same name.
                calm_workers();
                self.endless += 1;
            }
            let hosted = Hosted::start(&self.runtime, &self.applications, &self.scheduling)?;
            let workers = Workers::start(hosted.host.scheduler(), count).map_err(StartError::Threads)?;
            std::mem::replace(&mut self.hosted, hosted).disown();
            std::mem::replace(&mut self.workers, workers).abandon();
            if chunks.is_empty() {
                self.runtime.sources.results.put(Event::Restored { slot, result: Ok(()) });
                return Ok(());
            }
        }
        self.hosted.host.restore(slot, chunks);
        Ok(())
    }

    /// The system commands that the application needs now. `looker` is slow, so it is called only when a
    /// check is due.
    pub(super) fn needs(&mut self, looker: impl FnOnce() -> Looker) -> Needs {
        let now = Instant::now();
        if !self.care.is_time(now, self.in_host) {
            return Needs::default();
        }
        if self.hosted.host.scheduler().is_starving() {
            self.give_held(IN_HOST_MAX);
        }
        self.care.look(now, clock(), looker(), self.in_host, &*self.hosted.host)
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
            && let Some(work) = self.held.pop_front()
        {
            self.in_host += 1;
            let given = match work {
                HostWork::Execute(slot, rules) => {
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
                    if rules.is_replay {
                        self.runtime.metrics.commands.note_replay(slot.slot);
                    }
                    self.hosted.host.execute_under(slot, rules)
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

/// Gives the threads that execute commands the lowest priority. One of them computes without end, and would
/// take a processor core from the others.
fn calm_workers() {
    let Ok(tasks) = fs::read_dir("/proc/self/task") else { return };
    for task in tasks.flatten() {
        let name = fs::read_to_string(task.path().join("comm")).unwrap_or_default();
        let id = task.file_name().to_str().and_then(|id| Pid::from_raw(id.parse().ok()?));
        if name.trim_end() == WORKER_NAME {
            // Without permission, the thread only costs more.
            let _ = setpriority_process(id, 19);
        }
    }
}
