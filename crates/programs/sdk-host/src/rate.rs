//! Limits the notes of an application that is not trusted. The log of a replica keeps its newest lines, so a
//! flood would displace those of the replica.

use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::warn;

use crate::note::{self, LINES_MAX, Note};

const BYTES_PER_SECOND: u32 = 512;

/// Notes may be so far ahead of their rate: 64 KiB.
const BURST: Duration = Duration::from_secs(128);

/// Beyond that, all notes are dropped for this time.
const SILENCE: Duration = Duration::from_secs(30);

/// What the log adds to each line.
const PREFIX_BYTES: u64 = 64;

/// A byte that the log may escape.
const ESCAPE_BYTES: u64 = 6;

/// Writes a note to the log of the replica, unless the application has exceeded its rate. All processes of
/// the application share that rate, so an exit does not renew it.
pub fn log_at_limited_rate(note: Note<'_>) {
    static RATE: LazyLock<(Instant, Mutex<Rate>)> = LazyLock::new(|| (Instant::now(), Mutex::default()));
    let (began, rate) = &*RATE;
    let verdict = rate.lock().unwrap_or_else(PoisonError::into_inner).step(began.elapsed(), note);
    match verdict {
        Verdict::Pass => note::log(note),
        Verdict::Announce => {
            warn!(target: "application", "too much output: it is dropped for {SILENCE:?}, with tracebacks");
        }
        Verdict::Drop => {}
    }
}

#[derive(Default)]
struct Rate {
    /// When the notes so far would have passed at the steady rate.
    due: Duration,
    silent_until: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    Pass,
    /// The first note that is dropped.
    Announce,
    Drop,
}

impl Rate {
    fn step(&mut self, now: Duration, note: Note<'_>) -> Verdict {
        if now < self.silent_until {
            return Verdict::Drop;
        }
        let due = self.due.max(now) + Duration::from_secs(logged_bytes(note)) / BYTES_PER_SECOND;
        if due > now + BURST {
            self.silent_until = now + SILENCE;
            return Verdict::Announce;
        }
        self.due = due;
        Verdict::Pass
    }
}

fn logged_bytes(note: Note<'_>) -> u64 {
    match note {
        Note::Output(line) | Note::Restart(line) => line_bytes(line),
        // The log has a heading, and only some lines of a long traceback.
        Note::Failure(why) => {
            let lines = why.lines().map(line_bytes);
            let abridged = lines.clone().max().unwrap_or(0) * LINES_MAX as u64;
            2 * PREFIX_BYTES + lines.sum::<u64>().min(abridged)
        }
    }
}

fn line_bytes(line: &str) -> u64 {
    let bytes = line.bytes().map(|byte| if matches!(byte, b' '..=b'~') { 1 } else { ESCAPE_BYTES });
    PREFIX_BYTES + bytes.sum::<u64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed_in_an_hour(note: Note<'_>, pause_ms: usize) -> usize {
        let (mut rate, times) = (Rate::default(), (0..3_600_000).step_by(pause_ms));
        times.filter(|ms| rate.step(Duration::from_millis(*ms), note) == Verdict::Pass).count()
    }

    #[test]
    fn a_flood_passes_at_the_steady_rate_and_slow_output_passes_whole() {
        let line = "x".repeat(64);
        assert_eq!(passed_in_an_hour(Note::Output(&line), 250), 14_400);
        for note in [Note::Output(&line), Note::Restart(&line)] {
            assert!((14_400..=14_400 + 512).contains(&passed_in_an_hour(note, 10)));
        }
    }

    #[test]
    fn tracebacks_are_limited_and_a_long_one_counts_as_the_log_abridges_it() {
        assert!((7200..=7200 + 256).contains(&passed_in_an_hour(Note::Failure("\n\n"), 10)));
        let overflow = "\tat Clinic.book(Clinic.java:20)\n".repeat(1024);
        assert_eq!(passed_in_an_hour(Note::Failure(&overflow), 60_000), 60);
    }
}
