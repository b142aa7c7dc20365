//! The hosts of the application. A new one replaces a host in which a command does not end, or whose
//! scheduler is not that of the configuration.

use std::sync::{Arc, Mutex, PoisonError};

use smr_app::{AnyHost, EventSink, HostConfig, HostEvent};
use smr_replica::{Event, Scheduling};

use super::StartError;
use super::execution::HOST_QUEUE_MAX;
use crate::net::inbox::Results;
use crate::run::applications::Applications;
use crate::runtime::Runtime;

/// A host, whose events reach the event loop until it is disowned.
pub(super) struct Hosted {
    pub(super) host: Box<dyn AnyHost>,
    is_heard: Arc<Mutex<bool>>,
}

impl Hosted {
    /// A host with the first state of the application.
    pub(super) fn start(
        runtime: &Runtime,
        applications: &Applications,
        scheduling: &Scheduling,
    ) -> Result<Hosted, StartError> {
        let (genesis, is_heard) = (&runtime.genesis, Arc::new(Mutex::new(true)));
        let config = HostConfig { queue_slots_max: HOST_QUEUE_MAX, ..genesis.host_config_for(scheduling) };
        let sink = sink(runtime.sources.results.clone(), is_heard.clone());
        let host = applications.start(&genesis.application, config, sink).ok_or_else(|| {
            let known = applications.names().collect::<Vec<_>>().join(", ");
            StartError::UnknownApplication { wanted: genesis.application.clone(), known }
        })??;
        host.measure(runtime.metrics.commands.clone());
        Ok(Hosted { host, is_heard })
    }

    /// Drops the host and all of its later events. The thread of an endless command keeps its state in
    /// memory.
    pub(super) fn disown(self) {
        *self.is_heard.lock().unwrap_or_else(PoisonError::into_inner) = false;
    }
}

/// Forwards reports of a host to the event loop. The host takes a limited number of operations and reports
/// each once.
fn sink(results: Results, is_heard: Arc<Mutex<bool>>) -> EventSink {
    Arc::new(move |event| {
        let event = event_of(event);
        // Under the lock, so that no event of a disowned host follows one of the next host.
        let is_heard = is_heard.lock().unwrap_or_else(PoisonError::into_inner);
        if *is_heard {
            results.put(event);
        }
    })
}

/// The report of a host as an event of the replica.
pub(crate) fn event_of(event: HostEvent) -> Event {
    match event {
        HostEvent::Executed { slot, outcomes, late, results } => {
            Event::Executed { slot, outcomes, late, results, end: None }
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
