//! Measures waits that have not ended: for the disk, and of timers that are due.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_wire::Timestamp;
use tokio::time::Instant;

/// The start of one thread's current call to the disk. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskWait(Arc<Mutex<Option<Instant>>>);

impl DiskWait {
    /// The call lasts until the result is dropped.
    #[must_use]
    pub(crate) fn begin(&self) -> DiskCall {
        *self.since() = Some(Instant::now());
        DiskCall(self.clone())
    }

    /// 0 between calls.
    pub(crate) fn ms(&self, now: Instant) -> u64 {
        ms_since(*self.since(), now)
    }

    fn since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) struct DiskCall(DiskWait);

impl Drop for DiskCall {
    fn drop(&mut self) {
        *self.0.since() = None;
    }
}

/// For how long the first timer has been due. Its own time is not enough: the service may have been stopped,
/// and a program may set a timer for the past.
#[derive(Debug, Default)]
pub(crate) struct TimerDelay {
    /// Since when each look has found a timer due.
    since: Option<Instant>,
    ms: u64,
}

impl TimerDelay {
    pub(crate) fn look(&mut self, now: Instant, clock: Timestamp, due: Option<Timestamp>) {
        let late_ms = due.map_or(0, |due| clock.since(due));
        self.since = (late_ms > 0).then(|| self.since.unwrap_or(now));
        self.ms = late_ms.min(ms_since(self.since, now));
    }

    pub(crate) fn ms(&self) -> u64 {
        self.ms
    }
}

fn ms_since(since: Option<Instant>, now: Instant) -> u64 {
    since.map_or(0, |since| u64::try_from(now.duration_since(since).as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_call_that_has_not_returned_counts_as_a_wait_for_the_disk() {
        let wait = DiskWait::default();
        let call = wait.clone().begin();
        let later = Instant::now() + Duration::from_secs(5);
        assert!(wait.ms(later) >= 5000);
        drop(call);
        assert_eq!(wait.ms(later), 0);
    }

    #[test]
    fn neither_a_stop_nor_a_steady_flow_of_timers_counts_as_their_delay() {
        let (began, mut delay) = (Instant::now(), TimerDelay::default());
        let mut look = |ms, due: Option<u64>| {
            delay.look(began + Duration::from_millis(ms), Timestamp(1_000_000 + ms), due.map(Timestamp));
            delay.ms()
        };
        assert_eq!([look(0, Some(5)), look(40_000, Some(5))], [0, 40_000]);
        assert_eq!(look(50_000, Some(1_049_990)), 10);
        assert_eq!([look(60_000, None), look(70_000, Some(5))], [0, 0]);
    }
}
