//! Limits the answers to each peer by a token bucket in bytes. A question of a few bytes may cost megabytes
//! of answer, so a peer that asks without end must not be answered without end.

use std::time::Duration;

use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BudgetLimits {
    /// Long-term rate. A higher rate lets lagging replicas catch up faster, and lets faulty ones cost more.
    pub bytes_per_second: u64,
    /// Bytes that are answered at once after a time without questions. All budgets of a peer together must
    /// not exceed half of its send queue, because answers would otherwise push out consensus messages.
    pub burst_bytes: u64,
}

/// The budget of one peer. A question is accepted while any budget is left. Its answer may overdraw the
/// budget, because the size is known only afterwards.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    limits: BudgetLimits,
    /// Remaining bytes; negative after an answer that was larger than the budget.
    left: i64,
    /// Time of the last refill.
    filled: Instant,
}

impl Budget {
    pub(crate) fn new(limits: BudgetLimits, now: Instant) -> Budget {
        Budget { limits, left: signed(limits.burst_bytes), filled: now }
    }

    pub(crate) fn allows(&mut self, now: Instant) -> bool {
        let drops = now.saturating_duration_since(self.filled).as_micros()
            * u128::from(self.limits.bytes_per_second)
            / MICROS;
        // Time that is worth less than a byte counts at the next refill.
        if drops > 0 {
            let drops = i64::try_from(drops).unwrap_or(i64::MAX);
            self.left = self.left.saturating_add(drops).min(signed(self.limits.burst_bytes));
            self.filled = now;
        }
        self.left > 0
    }

    /// The earliest time for an answer, if no other answer is sent until then.
    pub(crate) fn allows_at(&mut self, now: Instant) -> Instant {
        if self.allows(now) {
            return now;
        }
        let missing = u128::from(self.left.unsigned_abs()) + 1;
        let us = (missing * MICROS).div_ceil(u128::from(self.limits.bytes_per_second.max(1)));
        self.filled + Duration::from_micros(u64::try_from(us).unwrap_or(u64::MAX)).min(FAR)
    }

    pub(crate) fn charge(&mut self, bytes: usize) {
        self.left = self.left.saturating_sub(i64::try_from(bytes).unwrap_or(i64::MAX));
    }
}

/// Upper bound for a planned wait.
const FAR: Duration = Duration::from_secs(3600);

const MICROS: u128 = Duration::from_secs(1).as_micros();

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: BudgetLimits = BudgetLimits { bytes_per_second: 1000, burst_bytes: 500 };

    #[test]
    fn a_burst_is_answered_at_once_and_the_rest_as_the_bucket_fills() {
        let began = Instant::now();
        let after = |ms| began + Duration::from_millis(ms);
        let mut budget = Budget::new(LIMITS, began);
        budget.charge(499);
        assert!(budget.allows(began));
        budget.charge(1001);
        assert!(!budget.allows(began), "one answer overdraws, the next waits");
        assert!(!budget.allows(after(1000)));
        assert!(budget.allows(after(1001)));
        budget.charge(1);
        assert!(!budget.allows(after(1001)));
    }

    #[test]
    fn it_holds_no_more_than_a_burst_and_asking_often_neither_gains_nor_loses() {
        let began = Instant::now();
        let mut budget = Budget::new(LIMITS, began);
        let later = began + Duration::from_secs(3600);
        assert!(budget.allows(later));
        budget.charge(500);
        assert!(!budget.allows(later));
        // 1000 calls within a millisecond, in which one byte is added.
        let allowed = (1..=1000).filter(|us| budget.allows(later + Duration::from_micros(*us))).count();
        assert_eq!(allowed, 1);
        assert!(!Budget::new(BudgetLimits { burst_bytes: 0, ..LIMITS }, began).allows(began));
    }
}
