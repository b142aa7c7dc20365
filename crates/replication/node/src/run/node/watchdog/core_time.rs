//! The part of the time in which the application could compute: its threads had a core, or slept.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::run::node::proc::{ThreadState, ThreadTimes};

/// A thread that is stopped or waits for a disk for longer counts as sleeping. A handler may have caused it.
const HALTED_MAX: Duration = Duration::from_secs(30);

/// A pure value.
#[derive(Debug, Default)]
pub(super) struct CoreTime {
    last: Option<BTreeMap<u32, ThreadTimes>>,
    halted: Duration,
}

/// The time since the last step.
#[derive(Clone, Copy, Debug)]
pub(super) struct Passed {
    pub(super) all: Duration,
    /// The part in which the replica has waited for pages of its state.
    pub(super) paging: Duration,
}

impl CoreTime {
    /// How much counts of the time that has `passed` since the last step, while so many `commands` compute.
    pub(super) fn step(
        &mut self,
        threads: BTreeMap<u32, ThreadTimes>,
        Passed { all: passed, paging }: Passed,
        commands: usize,
    ) -> Duration {
        let Some(before) = self.last.replace(threads) else { return Duration::ZERO };
        let (mut all_ran, mut waits, mut is_halted) = (Duration::ZERO, Vec::new(), false);
        for (id, now) in self.last.iter().flatten() {
            let before = before.get(id).unwrap_or(now);
            let (ran, waited) =
                (now.ran.saturating_sub(before.ran), now.waited.saturating_sub(before.waited));
            all_ran += ran;
            is_halted |= now.state == ThreadState::Halted;
            // Linux adds a wait only at its end. It may omit throttling, and time that a hypervisor took.
            let wants_core = [before.state, now.state] == [ThreadState::Runnable; 2];
            waits.push(if wants_core { passed.saturating_sub(ran) } else { waited });
        }
        self.halted += passed * is_halted.into();
        // One command may pass through several threads, and wait in each.
        let each = waits.iter().sum::<Duration>() / u32::try_from(commands.max(1)).unwrap_or(u32::MAX);
        let lost = if is_halted && self.halted <= HALTED_MAX {
            passed
        } else {
            waits.into_iter().fold(each, Ord::max)
        };
        // Threads that take the cores from each other lose nothing together.
        passed.saturating_sub(lost.max(paging)).max(all_ran.min(passed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds that count of 100, if each thread runs and waits for so many milliseconds of each.
    fn counted(threads: u32, state: ThreadState, times: [u64; 2]) -> u64 {
        counted_beside(Duration::ZERO, threads, state, times)
    }

    /// The same with such a wait for pages in each second.
    fn counted_beside(paging: Duration, threads: u32, state: ThreadState, [ran, waited]: [u64; 2]) -> u64 {
        let mut time = CoreTime::default();
        let step = |second| {
            let [ran, waited] = [ran, waited].map(|ms| Duration::from_millis(ms * second));
            let all = (0..threads).map(|id| (id, ThreadTimes { state, ran, waited }));
            time.step(all.collect(), Passed { all: Duration::from_secs(1), paging }, threads as usize)
        };
        (0..=100).map(step).sum::<Duration>().as_secs()
    }

    #[test]
    fn sleep_counts_and_the_wait_for_a_core_does_not() {
        assert_eq!(counted(1, ThreadState::Sleeping, [0, 0]), 100);
        assert_eq!(counted(1, ThreadState::Sleeping, [100, 600]), 40);
        assert_eq!(counted(1, ThreadState::Runnable, [50, 950]), 5);
        assert_eq!(counted(1, ThreadState::Runnable, [50, 0]), 5, "throttled");
        assert_eq!(counted(0, ThreadState::Runnable, [0, 0]), 100, "a system without these figures");
    }

    #[test]
    fn the_wait_for_pages_does_not_count_and_hides_no_command_that_spins() {
        let paging = Duration::from_millis(900);
        assert_eq!(counted_beside(paging, 1, ThreadState::Sleeping, [10, 0]), 10);
        assert_eq!(counted_beside(paging, 1, ThreadState::Runnable, [1000, 0]), 100);
    }

    #[test]
    fn spinning_threads_do_not_hide_behind_the_waits_that_they_cause() {
        assert_eq!(counted(1000, ThreadState::Runnable, [2, 998]), 100);
    }

    #[test]
    fn a_stopped_process_is_excused_for_a_limited_time() {
        assert_eq!(counted(1, ThreadState::Halted, [0, 0]), 70);
    }
}
