//! What a server knows about the provider's machines, and the pure decisions that follow from it.
//!
//! ```text
//!   probes, and replicas that vote --> detector --> the health of each place, in the ledger
//!   a dead or drained place        --> moves    --> an operation on each of its services, or an obstacle
//! ```

pub(crate) mod detector;
pub(crate) mod moves;
#[cfg(test)]
mod simulator;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;

/// Services that move at the same time, besides the ledger. By default, `sshd` drops logins beyond ten.
const MOVES_MAX: usize = 8;

/// Shared by the patrol and the controllers of one server.
pub(crate) struct Machines {
    pub(crate) grace: Duration,
    pub(crate) moves: Arc<Semaphore>,
    /// The places at which a replica has voted since the last round of probes.
    voting: Mutex<BTreeSet<String>>,
    are_in_ledger: AtomicBool,
}

impl Machines {
    pub(crate) fn new(grace: Duration) -> Machines {
        let (voting, are_in_ledger) = Default::default();
        Machines { grace, moves: Arc::new(Semaphore::new(MOVES_MAX)), voting, are_in_ledger }
    }

    pub(crate) fn note_voting(&self, places: impl Iterator<Item = String>) {
        self.voting.lock().expect("no holder panics").extend(places);
    }

    pub(crate) fn take_voting(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.voting.lock().expect("no holder panics"))
    }

    /// Whether all replicas of the ledger know the commands about health and leftovers. A server must not
    /// find that out by trying: during an upgrade, some replicas would apply a command that others refuse.
    pub(crate) fn are_in_ledger(&self) -> bool {
        self.are_in_ledger.load(Relaxed)
    }

    pub(crate) fn note_ledger_is_current(&self) {
        self.are_in_ledger.store(true, Relaxed);
    }
}
