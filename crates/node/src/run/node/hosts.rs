//! The hosts of the application. A new one replaces a host in which a command does not end, or whose
//! scheduler is not that of the configuration.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};

use smr_app::{AnyHost, EventSink, HostConfig, HostEvent};
use smr_replica::{Event, Genesis, Scheduling};

use super::StartError;
use super::execution::HOST_QUEUE_MAX;
use crate::net::inbox::Results;
use crate::run::applications::Applications;

/// Starts hosts of one application.
pub(super) struct Hosts {
    pub(super) applications: Applications,
    /// The name of the application.
    pub(super) name: String,
    pub(super) config: HostConfig,
    pub(super) results: Results,
}

/// A host, whose events reach the event loop until it is disowned.
pub(super) struct Hosted {
    host: Box<dyn AnyHost>,
    is_heard: Arc<Mutex<bool>>,
}

impl Hosts {
    /// Sets the scheduler of all later hosts.
    pub(super) fn schedule(&mut self, genesis: &Genesis, scheduling: &Scheduling) {
        self.config = Hosts::config(genesis, scheduling);
    }

    pub(super) fn config(genesis: &Genesis, scheduling: &Scheduling) -> HostConfig {
        HostConfig { queue_slots_max: HOST_QUEUE_MAX, ..genesis.host_config_for(scheduling) }
    }

    /// A host with the first state of the application.
    pub(super) fn start(&self) -> Result<Hosted, StartError> {
        let is_heard = Arc::new(Mutex::new(true));
        let sink = sink(self.results.clone(), is_heard.clone());
        let host = self.applications.start(&self.name, self.config, sink).ok_or_else(|| {
            let known = self.applications.names().collect::<Vec<_>>().join(", ");
            StartError::UnknownApplication { wanted: self.name.clone(), known }
        })??;
        Ok(Hosted { host, is_heard })
    }
}

impl Hosted {
    /// Drops the host and all of its later events. The thread of an endless command keeps its state in
    /// memory.
    pub(super) fn disown(self) {
        *self.is_heard.lock().unwrap_or_else(PoisonError::into_inner) = false;
    }
}

impl Deref for Hosted {
    type Target = Box<dyn AnyHost>;

    fn deref(&self) -> &Box<dyn AnyHost> {
        &self.host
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
            Event::Executed { slot, outcomes, late, results }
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
