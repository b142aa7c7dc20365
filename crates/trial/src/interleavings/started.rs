//! Records the spawned and delayed commands of a host, which its slots do not name.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use smr_app::host::{Measured, Meter};
use smr_app::{HostCommand, Place};
use smr_wire::ClientId;

/// Spawned and delayed commands, by their places.
pub type Started = BTreeMap<Place, HostCommand>;

/// A meter that records the commands which a host starts by itself.
#[derive(Debug, Default)]
pub struct Recorder(Mutex<Started>);

impl Recorder {
    /// The commands that have started since the last call.
    pub fn take(&self) -> Started {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Meter for Recorder {
    fn now_us(&self) -> u64 {
        0
    }

    fn ended(&self, _: Measured<'_>) {}

    fn started(&self, place: &Place, caller: ClientId, command: &[u8]) {
        let command = HostCommand { caller, command: command.to_vec() };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(place.clone(), command);
    }
}
