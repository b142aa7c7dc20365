//! Records what the events of a host leave out: the commands that it starts, writes, and tracebacks.

use std::sync::{Mutex, MutexGuard, PoisonError};

use smr_exec::host::{Failed, Measured, Meter};
use smr_exec::{CommandResult, HostCommand};
use smr_state::Place;
use smr_wire::ClientId;

use crate::interleavings::Started;
use crate::messages::Failure;

#[derive(Debug, Default)]
pub(super) struct Observer(Mutex<Observed>);

#[derive(Debug, Default)]
struct Observed {
    started: Started,
    failures: Vec<Failure>,
    results: Vec<CommandResult>,
}

impl Observer {
    pub(super) fn clear(&self) {
        *self.observed() = Observed::default();
    }

    pub(super) fn take_started(&self) -> Started {
        std::mem::take(&mut self.observed().started)
    }

    pub(super) fn take_failures(&self) -> Vec<Failure> {
        std::mem::take(&mut self.observed().failures)
    }

    pub(super) fn take_results(&self) -> Vec<CommandResult> {
        std::mem::take(&mut self.observed().results)
    }

    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Meter for Observer {
    fn now_us(&self) -> u64 {
        0
    }

    fn ended(&self, _: Measured<'_>) {}

    fn started(&self, place: &Place, caller: ClientId, command: &[u8]) {
        self.observed().started.insert(place.clone(), HostCommand { caller, command: command.to_vec() });
    }

    fn failed(&self, command: Failed<'_>) {
        let failure = Failure { verb: command.word.to_owned(), why: command.traceback.to_owned() };
        self.observed().failures.push(failure);
    }

    fn completed(&self, results: &mut dyn Iterator<Item = CommandResult>) {
        self.observed().results = results.collect();
    }
}
