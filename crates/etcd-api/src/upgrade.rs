//! Remembers whether the service behaves by release 0.4.0. A gateway may be upgraded before its replicas.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tonic::Status;

/// Time for which a "no" holds. A "yes" holds for ever.
const VALID: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Upgrade {
    is_done: AtomicBool,
    denied: Mutex<Option<Instant>>,
}

impl Upgrade {
    pub(crate) async fn is_done(
        &self,
        ask: impl Future<Output = Result<bool, Status>>,
    ) -> Result<bool, Status> {
        if !self.is_done.load(Relaxed) && !self.is_denied() {
            if ask.await? {
                self.is_done.store(true, Relaxed);
            } else {
                *self.denied() = Some(Instant::now());
            }
        }
        Ok(self.is_done.load(Relaxed))
    }

    pub(crate) fn is_denied(&self) -> bool {
        !self.is_done.load(Relaxed) && self.denied().is_some_and(|at| at.elapsed() <= VALID)
    }

    fn denied(&self) -> MutexGuard<'_, Option<Instant>> {
        self.denied.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
