//! Limits the output of an application. The log of a replica keeps its newest lines, so a flood would
//! displace those of the replica.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::time::{Duration, Instant};

const BYTES_PER_SECOND: u32 = 512;

/// Output may be so far ahead of its rate: 64 KiB.
const BURST: Duration = Duration::from_secs(128);

/// Beyond that, all output is dropped for this time.
const SILENCE: Duration = Duration::from_secs(30);

/// What the log adds to each line.
const PREFIX_BYTES: u32 = 64;

/// A byte that the log may escape.
const ESCAPE_BYTES: u32 = 6;

const LINE_BYTES_MAX: u64 = 4096;

/// Between two dropped buffers, so that a flood takes little of the replica's processor time.
const PAUSE: Duration = Duration::from_millis(2);

/// Copies lines until `from` ends.
pub(super) fn forward(from: impl Read, mut to: impl Write) -> io::Result<()> {
    let (mut from, mut line) = (BufReader::with_capacity(64 << 10, from), Vec::new());
    let (mut rate, began) = (Rate::default(), Instant::now());
    while (&mut from).take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        match rate.step(began.elapsed(), &line) {
            Verdict::Pass => to.write_all(&line)?,
            Verdict::Announce => writeln!(to, "too much output: it is dropped for {SILENCE:?}")?,
            Verdict::Drop => {
                from.consume(from.buffer().len());
                std::thread::sleep(PAUSE);
            }
        }
        line.clear();
    }
    Ok(())
}

#[derive(Default)]
struct Rate {
    /// When the output so far would have passed at the steady rate.
    due: Duration,
    silent_until: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    Pass,
    /// The first line that is dropped.
    Announce,
    Drop,
}

impl Rate {
    fn step(&mut self, now: Duration, line: &[u8]) -> Verdict {
        if now < self.silent_until {
            return Verdict::Drop;
        }
        let logged = line.iter().map(|byte| if matches!(byte, b' '..=b'~') { 1 } else { ESCAPE_BYTES });
        let bytes = PREFIX_BYTES + logged.sum::<u32>();
        let due = self.due.max(now) + Duration::from_secs(bytes.into()) / BYTES_PER_SECOND;
        if due > now + BURST {
            self.silent_until = now + SILENCE;
            return Verdict::Announce;
        }
        self.due = due;
        Verdict::Pass
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_passes_at_the_steady_rate_and_slow_output_passes_whole() {
        let passed_in_an_hour = |pause_ms| {
            let (mut rate, times) = (Rate::default(), (0..3_600_000).step_by(pause_ms));
            times.filter(|ms| rate.step(Duration::from_millis(*ms), &[b'x'; 64]) == Verdict::Pass).count()
        };
        assert_eq!(passed_in_an_hour(250), 14_400);
        assert!((14_400..=14_400 + 512).contains(&passed_in_an_hour(10)));
    }
}
