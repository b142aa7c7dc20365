//! Measures waits that have not ended: for the disk, for the application, and of timers that are due.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_wire::{Slot, Timestamp};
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

/// Between two hanging commands, none computes while the application restarts.
const RESTART_MS_MAX: u64 = 5_000;

/// For how long commands have computed without finishing a new slot. The replay after an endless command is
/// no progress.
#[derive(Debug, Default)]
pub(crate) struct ExecutionWait {
    highest: Slot,
    /// The first and the last look since that slot that found a command computing.
    looks: Option<(Instant, Instant)>,
}

impl ExecutionWait {
    pub(crate) fn executed(&mut self, slot: Slot) {
        if slot > self.highest {
            *self = ExecutionWait { highest: slot, looks: None };
        }
    }

    /// Takes the number of commands that compute.
    pub(crate) fn look(&mut self, now: Instant, computing: usize) {
        self.looks.take_if(|(_, last)| ms_since(Some(*last), now) > RESTART_MS_MAX);
        if computing > 0 {
            self.looks.get_or_insert((now, now)).1 = now;
        }
    }

    pub(crate) fn ms(&self) -> u64 {
        self.looks.map_or(0, |(first, last)| ms_since(Some(first), last))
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
    fn only_a_new_slot_or_a_rest_ends_the_wait_for_the_application() {
        let (began, mut wait) = (Instant::now(), ExecutionWait::default());
        let mut look = |seconds, slot, computing| {
            wait.executed(Slot(slot));
            wait.look(began + Duration::from_secs(seconds), computing);
            wait.ms() / 1000
        };
        assert_eq!([look(0, 7, 1), look(4, 7, 1), look(5, 6, 0), look(8, 7, 1)], [0, 4, 4, 8]);
        assert_eq!([look(9, 8, 1), look(10, 8, 1), look(20, 8, 0)], [0, 1, 0]);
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
