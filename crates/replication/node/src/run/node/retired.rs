//! Frees replaced hosts beside the event loop. Nothing can stop a thread whose command does not end, so the
//! supervisor restarts a replica that has one.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rustix::process::{Pid, setpriority_process};
use smr_exec::AnyHost;
use smr_replica::config::ENDLESS_MS;
use smr_scheduler::Workers;
use tokio::time::Instant;

use super::proc;
use crate::run::applications::Applications;

/// A thread that has not stopped after this time is in a command.
const STOPS_WITHIN: Duration = Duration::from_millis(100);

/// The hosts whose threads have not all stopped.
#[derive(Default)]
pub(super) struct Retired(Vec<Leaving>);

struct Leaving {
    since: Instant,
    workers: BTreeSet<u32>,
    is_calm: bool,
    freeing: JoinHandle<()>,
}

impl Retired {
    /// The threads of the current host.
    pub(super) fn current_workers(&self) -> BTreeSet<u32> {
        self.0.iter().fold(proc::workers(), |all, leaving| &all - &leaving.workers)
    }

    /// Takes a host with its program, its threads and their `ids`.
    pub(super) fn add(
        &mut self,
        host: (Arc<dyn AnyHost>, Applications),
        workers: Workers,
        ids: BTreeSet<u32>,
    ) -> io::Result<()> {
        let freeing = thread::Builder::new().name("retire".into()).spawn(move || drop((host, workers)))?;
        self.0.push(Leaving { since: Instant::now(), workers: ids, is_calm: false, freeing });
        Ok(())
    }

    /// Gives the remaining threads the lowest priority, so that they take no core from the others.
    pub(super) fn tick(&mut self, now: Instant) {
        self.0.retain(|leaving| !leaving.freeing.is_finished());
        for leaving in self.0.iter_mut().filter(|it| !it.is_calm && now >= it.since + STOPS_WITHIN) {
            (leaving.workers, leaving.is_calm) = (&leaving.workers & &proc::workers(), true);
            for id in &leaving.workers {
                // Without permission, the thread only costs more.
                let _ = setpriority_process(Pid::from_raw(id.cast_signed()), 19);
            }
        }
    }

    /// Number of hosts with a command that does not end. A correct one may have been running at the abort.
    pub(super) fn endless(&self) -> u32 {
        self.0.iter().map(|leaving| u32::from(leaving.since.elapsed().as_millis() >= ENDLESS_MS.into())).sum()
    }
}
