//! Slows the clients down while a checkpoint takes too long to write. The log above it stays in memory
//! meanwhile, and a start would execute all of it again.
//!
//! ```text
//!   bytes logged since the write began, in intervals:   up to 1/2    3/4        1           5/4
//!   bytes of requests a second:                         any          4 MiB      256 KiB     16 KiB
//! ```
//!
//! A pause would be simpler, but as long as the rest of the write.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A shorter interval between checkpoints counts as this one.
const INTERVAL_BYTES_MIN: u64 = 32 << 20;

/// At half an interval. It halves with each further sixteenth.
const FIRST_BYTES_PER_SECOND: f64 = (64 << 20) as f64;

/// Longest wait of one request. A shorter one lets many connections exceed the rate.
const WAIT_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Pace(Mutex<Option<Lag>>);

#[derive(Debug)]
struct Lag {
    interval_bytes: u64,
    logged_bytes: u64,
    /// When the requests so far have used up their time.
    free_at: Option<Instant>,
}

impl Pace {
    /// A checkpoint begins. `checkpoint_bytes` is the setting.
    pub(super) fn begin(&self, checkpoint_bytes: u64) {
        let interval_bytes = checkpoint_bytes.max(INTERVAL_BYTES_MIN);
        *self.lag() = Some(Lag { interval_bytes, logged_bytes: 0, free_at: None });
    }

    pub(super) fn end(&self) {
        *self.lag() = None;
    }

    pub(super) fn note_logged(&self, bytes: usize) {
        self.lag().iter_mut().for_each(|lag| lag.logged_bytes += bytes as u64);
    }

    /// The time at which a request of so many bytes may go to the event loop. `None` means at once.
    pub(crate) fn turn_of(&self, bytes: usize, now: impl FnOnce() -> Instant) -> Option<Instant> {
        let mut lag = self.lag();
        let lag = lag.as_mut()?;
        let excess = lag.logged_bytes.checked_sub(lag.interval_bytes / 2)?;
        let rate =
            FIRST_BYTES_PER_SECOND / (16.0 * excess as f64 / lag.interval_bytes as f64).exp2().min(1e12);
        let (now, cost) = (now(), Duration::from_secs_f64((bytes as f64 / rate).min(WAIT_MAX.as_secs_f64())));
        let turn = lag.free_at.unwrap_or(now).clamp(now, now + WAIT_MAX);
        lag.free_at = Some(turn + cost);
        (turn > now).then_some(turn)
    }

    fn lag(&self) -> MutexGuard<'_, Option<Lag>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_wait_only_while_the_log_outruns_a_checkpoint_and_never_for_long() {
        let (pace, now) = (Pace::default(), Instant::now());
        let waits_ms =
            || [(); 4].map(|()| pace.turn_of(512 << 10, || now).map_or(0, |at| (at - now).as_millis()));
        pace.note_logged(1 << 30);
        pace.begin(1);
        pace.note_logged(15 << 20);
        assert_eq!(waits_ms(), [0; 4]);
        pace.note_logged(9 << 20);
        assert_eq!(waits_ms(), [0, 125, 250, 375]);
        pace.note_logged(usize::MAX / 2);
        assert_eq!(waits_ms(), [500, 2000, 2000, 2000]);
        pace.end();
        assert_eq!(waits_ms(), [0; 4]);
    }
}
