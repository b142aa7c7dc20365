//! Detects a primary that is slow, but not silent. As in Prime (Amir et al., TDSC 2011), a primary keeps its
//! place while its turnaround is about as short as another replica's would be.
//!
//! ```text
//!   an entry waits, all proposals are settled --wait--> the next proposal --> settled
//!   '-------------------------------- one round ------------------------------------'
//! ```
//!
//! A proposal is settled when its replies are signed. A backup compares the primary with itself. A wait is
//! *late* if it is many times as long as two other delays: that of the backup's own timers, and the quickest
//! wait for this primary, which contains the distance. The primary is slow if late waits take two thirds of
//! the time. Without them, the service would be three times as fast.
//!
//! Deviation from Prime: replicas do not exchange their measurements. So a faulty replica cannot make a
//! quick primary look slow.

use smr_wire::Timestamp;

use crate::config::Config;

/// A late wait takes more than this many times the delay of the backup's timers.
const LATE_LAGS: u64 = 8;

/// A late wait takes more than this many times the quickest wait.
const LATE_WAITS: u64 = 4;

/// A late wait takes more than `slow_turn_ms` divided by this. The full value is for proposers in turn, for
/// which replicas wait one after the other.
const LATE_SHARE: u64 = 2;

/// Bytes that any link carries in a millisecond. The wait for a large batch may be longer by its size.
const BYTES_PER_MS: u64 = 1000;

/// The primary is judged after at least this many rounds, which take at least this many request timeouts.
const TERM_ROUNDS: u32 = 16;
const TERM_PERIODS: u64 = 6;

/// A primary with fewer late waits is never slow, because it may pause now and then.
const LATE_MIN: u32 = 4;

const DOUBLINGS_MAX: u32 = 6;

/// The weight of the last delay in the average delay of the timers, as a divisor.
const SHARE_OF_NEW: u64 = 8;

/// The next event that ordering needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Awaited {
    /// None, or an action of this replica.
    #[default]
    Nothing,
    /// A proposal that the primary could make.
    Proposal,
    /// Votes, execution or replies.
    Others,
}

/// A backup's measurements of its primary.
#[derive(Clone, Debug, Default)]
pub struct Turnaround {
    awaited: Awaited,
    since: Timestamp,
    /// The wait for the proposal of this round.
    wait_ms: Option<u64>,
    /// Bytes decided in this round.
    bytes: u64,
    term: Term,
    /// The quickest wait of the last term.
    quickest_ms: Option<u64>,
    is_slow: bool,
    /// Counts slow primaries. If all are slow, the cause is elsewhere, so each gets more time.
    doublings: u32,
    last_period: Option<Timestamp>,
    /// Average delay of this backup's timers, in microseconds.
    lag_us: u64,
}

/// The rounds after which the primary is judged.
#[derive(Clone, Debug, Default)]
struct Term {
    rounds: u32,
    took_ms: u64,
    late: u32,
    late_ms: u64,
    quickest_ms: Option<u64>,
}

impl Turnaround {
    /// Notes the event that ordering waits for from now on. Returns whether this ends a term in which the
    /// primary was slow.
    pub fn judge(&mut self, awaited: Awaited, clock: Timestamp, config: &Config) -> bool {
        if awaited == self.awaited {
            return false;
        }
        // Clocks may jump, and the request timer judges longer waits.
        let took_ms = clock.since(self.since).min(config.patience_ms);
        let before = std::mem::replace(&mut self.awaited, awaited);
        self.since = clock;
        match before {
            Awaited::Nothing => self.bytes = 0,
            Awaited::Proposal => self.wait_ms = Some(took_ms),
            Awaited::Others => return self.end_round(took_ms, config),
        }
        false
    }

    pub fn decided(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    /// Handles the end of a status period. A late status timer shows that this machine is busy.
    pub fn period_passed(&mut self, clock: Timestamp, config: &Config) {
        let took_ms = self.last_period.replace(clock).map_or(0, |last| clock.since(last));
        let late_ms = took_ms.saturating_sub(config.status_ms).min(config.patience_ms);
        self.lag_us = self.lag_us - self.lag_us / SHARE_OF_NEW + 1000 * late_ms / SHARE_OF_NEW;
    }

    pub fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Begins to measure another primary. After a slow one, the next has twice the time.
    pub fn reset(&mut self) {
        *self = Turnaround {
            doublings: (self.doublings + u32::from(self.is_slow)).min(DOUBLINGS_MAX),
            last_period: self.last_period,
            lag_us: self.lag_us,
            ..Turnaround::default()
        };
    }

    /// Ends a round: all proposals are settled, `settling_ms` after the awaited one, if there was one.
    fn end_round(&mut self, settling_ms: u64, config: &Config) -> bool {
        let bytes = std::mem::take(&mut self.bytes);
        let Some(wait_ms) = self.wait_ms.take() else { return false };
        let term = &mut self.term;
        let quickest_ms = [self.quickest_ms, term.quickest_ms].into_iter().flatten().fold(wait_ms, u64::min);
        let usual_ms = (LATE_LAGS * self.lag_us / 1000).max(LATE_WAITS * quickest_ms);
        if wait_ms > usual_ms.max(config.slow_turn_ms / LATE_SHARE) + bytes / BYTES_PER_MS {
            term.late += 1;
            term.late_ms += wait_ms;
        }
        term.rounds += 1;
        term.took_ms += wait_ms + settling_ms;
        term.quickest_ms = Some(term.quickest_ms.map_or(wait_ms, |quickest| quickest.min(wait_ms)));
        let is_over = term.rounds >= TERM_ROUNDS
            && term.took_ms >= (TERM_PERIODS * config.patience_ms) << self.doublings;
        is_over && self.end_term()
    }

    fn end_term(&mut self) -> bool {
        let Term { took_ms, late, late_ms, quickest_ms, .. } = std::mem::take(&mut self.term);
        self.quickest_ms = quickest_ms;
        self.is_slow = late >= LATE_MIN && 3 * late_ms >= 2 * took_ms;
        if !self.is_slow {
            self.doublings = self.doublings.saturating_sub(1);
        }
        self.is_slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A backup whose timers are `lag_ms` late, and its clock.
    fn backup(lag_ms: u64) -> (Turnaround, Timestamp) {
        let (mut turnaround, mut clock, config) = (Turnaround::default(), Timestamp(1), Config::default());
        for _ in 0..50 {
            clock = clock.plus_ms(config.status_ms + lag_ms);
            turnaround.period_passed(clock, &config);
        }
        (turnaround, clock)
    }

    /// The time until the primary is found slow, within 2000 rounds. In each round a proposal takes
    /// `wait_ms`, and is settled 3 ms later.
    fn slow_after_ms(
        (turnaround, clock): &mut (Turnaround, Timestamp),
        wait_ms: impl Fn(u64) -> u64,
    ) -> Option<u64> {
        let (began, config) = (*clock, Config::default());
        (1..=2000).find_map(|round| {
            let is_slow = turnaround.judge(Awaited::Proposal, *clock, &config);
            *clock = clock.plus_ms(wait_ms(round));
            turnaround.judge(Awaited::Others, *clock, &config);
            *clock = clock.plus_ms(3);
            is_slow.then(|| clock.since(began))
        })
    }

    /// Waits for a primary that answers at once `quick` times, and then pauses for `pause_ms`.
    fn in_bursts(quick: u64, pause_ms: u64) -> impl Fn(u64) -> u64 {
        move |round| if round % (quick + 1) == 0 { pause_ms } else { 1 }
    }

    #[test]
    fn a_primary_that_mostly_stands_still_is_slow_and_one_that_pauses_or_is_far_away_is_not() {
        assert!(slow_after_ms(&mut backup(0), in_bursts(2, 90)).is_some(), "10 ms in 100 ms");
        assert!(slow_after_ms(&mut backup(0), in_bursts(25, 900)).is_some(), "100 ms in a second");
        assert_eq!(slow_after_ms(&mut backup(0), in_bursts(20, 100)), None, "half as fast");
        assert_eq!(slow_after_ms(&mut backup(0), in_bursts(1, 45)), None, "a short time");
        assert_eq!(slow_after_ms(&mut backup(0), |_| 300), None, "the primary is far away");
        assert_eq!(slow_after_ms(&mut backup(20), in_bursts(2, 90)), None, "this backup is as slow");
    }

    #[test]
    fn a_wait_for_a_large_batch_is_not_late() {
        let (mut turnaround, mut clock) = backup(0);
        let config = Config::default();
        for round in 1..=2000 {
            assert!(!turnaround.judge(Awaited::Proposal, clock, &config), "round {round}");
            clock = clock.plus_ms(if round % 2 == 0 { 200 } else { 1 });
            turnaround.judge(Awaited::Others, clock, &config);
            turnaround.decided(if round % 2 == 0 { 200_000 } else { 100 });
            clock = clock.plus_ms(3);
        }
    }

    #[test]
    fn each_primary_that_follows_a_slow_one_is_given_twice_the_time() {
        let mut backup = backup(0);
        let mut terms = Vec::new();
        for _ in 0..4 {
            terms.push(slow_after_ms(&mut backup, in_bursts(2, 90)).expect("the primary is slow"));
            backup.0.reset();
        }
        assert!(terms.windows(2).all(|pair| pair[1] > pair[0] * 3 / 2), "{terms:?}");
    }
}
