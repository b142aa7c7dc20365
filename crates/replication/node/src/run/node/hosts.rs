//! The hosts of the application. A new one replaces a host whose slots are aborted, in which a command does
//! not end, or whose scheduler is not that of the configuration.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};
use std::{io, thread};

use smr_exec::{AnyHost, EventSink, HostConfig, HostEvent, SlotResult};
use smr_replica::{Event, Genesis, Scheduling};
use smr_state::{Chunk, RestoreError};
use smr_wire::Slot;

use super::StartError;
use super::watchdog::Progress;
use crate::net::inbox::Results;
use crate::run::applications::Applications;
use crate::runtime::Runtime;

/// Most operations in a host whose application starves: the command that it waits for may be in any of the
/// next slots.
pub(super) const IN_HOST_MAX: u32 = 512;

/// Size of the queue of the host, with room for the operations that it adds itself.
const HOST_QUEUE_MAX: u32 = 2 * IN_HOST_MAX;

/// A host, whose events reach the event loop until it is disowned.
#[derive(Clone)]
pub(super) struct Hosted {
    pub(super) host: Arc<dyn AnyHost>,
    outlet: Outlet,
}

/// The way from one host to the event loop.
#[derive(Clone)]
pub(super) struct Outlet {
    pub(super) sink: EventSink,
    forwarded: Forwarded,
    progress: Arc<Progress>,
}

/// Number of a host's events that were sent to the event loop. `None` once it is disowned.
type Forwarded = Arc<Mutex<Option<u64>>>;

impl Hosted {
    /// A host with the first state of the application.
    pub(super) fn start(
        runtime: &Runtime,
        applications: &Applications,
        scheduling: &Scheduling,
        progress: &Arc<Progress>,
    ) -> Result<Hosted, StartError> {
        let (genesis, outlet) = (&runtime.genesis, Outlet::new(runtime, progress));
        let config = host_config(genesis, scheduling);
        let host =
            applications.start(&genesis.application, config, outlet.sink.clone()).ok_or_else(|| {
                let known = applications.names().collect::<Vec<_>>().join(", ");
                StartError::UnknownApplication { wanted: genesis.application.clone(), known }
            })??;
        Ok(Hosted::of(host.into(), outlet))
    }

    /// The host has the sink of `outlet`.
    pub(super) fn of(host: Arc<dyn AnyHost>, outlet: Outlet) -> Hosted {
        host.observe().measure(outlet.progress.clone());
        Hosted { host, outlet }
    }

    /// Restores the first state of a new host on another thread. It may be large, or wait for a process. The
    /// host must get no operation before its report.
    pub(super) fn begin_with(&self, slot: Slot, chunks: Vec<Chunk>) -> io::Result<()> {
        let (host, sink) = (self.host.clone(), self.outlet.sink.clone());
        let restore = move || {
            if chunks.is_empty() {
                sink(HostEvent::Restored { slot, result: Ok(()) });
            } else if catch_unwind(AssertUnwindSafe(|| host.restore(slot, chunks))).is_err() {
                sink(HostEvent::Restored { slot, result: Err(RestoreError::new("its host panicked")) });
            }
        };
        thread::Builder::new().name("restore".into()).spawn(restore).map(drop)
    }

    /// Kills the host's process, and drops its later events. Returns the number of the earlier ones.
    pub(super) fn disown(&self) -> u64 {
        let forwarded = self.outlet.forwarded.lock().unwrap_or_else(PoisonError::into_inner).take();
        self.host.process().iter().for_each(|process| process.kill());
        forwarded.unwrap_or_default()
    }
}

impl Outlet {
    pub(super) fn new(runtime: &Runtime, progress: &Arc<Progress>) -> Outlet {
        let (forwarded, progress) = (Arc::new(Mutex::new(Some(0))), progress.clone());
        let sink = sink(runtime.sources.results.clone(), forwarded.clone(), progress.clone());
        Outlet { sink, forwarded, progress }
    }
}

pub(super) fn host_config(genesis: &Genesis, scheduling: &Scheduling) -> HostConfig {
    HostConfig { queue_slots_max: HOST_QUEUE_MAX, ..genesis.host_config_for(scheduling) }
}

/// Forwards reports of a host to the event loop. The host takes a limited number of operations and reports
/// each once.
fn sink(results: Results, forwarded: Forwarded, progress: Arc<Progress>) -> EventSink {
    Arc::new(move |event| {
        let event = event_of(event);
        // Under the lock, so that no event of a disowned host follows one of the next host.
        if let Some(count) = &mut *forwarded.lock().unwrap_or_else(PoisonError::into_inner) {
            *count += 1;
            if let Event::Executed { slot, .. } = event {
                progress.executed(slot);
            }
            results.put(event);
        }
    })
}

/// The report of a host as an event of the replica.
pub(crate) fn event_of(event: HostEvent) -> Event {
    match event {
        HostEvent::Executed(SlotResult { slot, outcomes, late, results, words, end }) => {
            Event::Executed { slot, outcomes, late, results, words, end }
        }
        HostEvent::Checkpointed { slot, state } => Event::Checkpointed { slot, state: Ok(state) },
        HostEvent::CheckpointFailed { slot, why } => {
            Event::Checkpointed { slot, state: Err(why.to_string()) }
        }
        HostEvent::Restored { slot, result } => {
            Event::Restored { slot, result: result.map_err(|error| error.to_string()) }
        }
    }
}
