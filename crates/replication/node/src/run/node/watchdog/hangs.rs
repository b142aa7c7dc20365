//! Decides from samples that a tentative slot hangs. A pure value.
//!
//! A replica cannot see which of several commands has a core, or a thread of the SDK. The log condemns a
//! single suspect, but lets several run alone first. So a root is named alone only for time that was its own.
//!
//! | the slot hangs if | for | suspects |
//! | --- | --- | --- |
//! | the same commands compute without an operation | the limit | their roots |
//! | one root computes while no other does | the limit, in sum | that root |
//! | several roots compute, and no command ends | twice the limit | those of the second half |
//! | no command computes or ends | the limit, and [`IDLE_MIN`] | none |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smr_exec::Computing;
use smr_exec::host::tentative::Root;

/// The host itself may need seconds for a slot that changes much.
const IDLE_MIN: Duration = Duration::from_secs(20);

/// The times of one slot in one process.
#[derive(Debug, Default)]
pub(super) struct Hangs {
    last: Sample,
    without_operation: Duration,
    alone: BTreeMap<Root, Duration>,
    idle: Duration,
    without_end: Duration,
    /// The roots since `without_end` has reached the limit.
    lasting: BTreeSet<Root>,
}

#[derive(Debug, Default)]
pub(super) struct Sample {
    pub(super) computing: BTreeMap<Computing, Root>,
    /// Number of commands that have ended so far.
    pub(super) ended: u64,
}

impl Hangs {
    /// Adds the time that has `passed` since the last sample. Returns the suspects if the slot hangs.
    pub(super) fn step(
        &mut self,
        sample: Sample,
        passed: Duration,
        limit: Duration,
    ) -> Option<BTreeSet<Root>> {
        let before = std::mem::replace(&mut self.last, sample);
        if before.ended != self.last.ended {
            (self.idle, self.without_end, self.lasting) = Default::default();
        }
        let roots: BTreeSet<Root> = self.last.computing.values().cloned().collect();
        let Some(first) = roots.first() else {
            self.idle += passed;
            return (self.idle >= limit.max(IDLE_MIN)).then_some(roots);
        };
        self.idle = Duration::ZERO;
        let is_same = before.computing == self.last.computing;
        self.without_operation = if is_same { self.without_operation + passed } else { Duration::ZERO };
        if self.without_operation >= limit {
            return Some(roots);
        }
        if roots.len() == 1 {
            let alone = self.alone.entry(first.clone()).and_modify(|time| *time += passed).or_default();
            if *alone >= limit {
                return Some(roots);
            }
        }
        self.without_end += passed;
        if self.without_end >= limit {
            self.lasting.extend(roots);
        }
        (self.without_end >= 2 * limit && self.lasting.len() > 1).then(|| self.lasting.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use smr_crypto::{Digest, PublicKey};
    use smr_state::Place;
    use smr_state::call::Call;
    use smr_wire::{ClientId, Slot};

    use super::*;

    fn sample(positions: Range<u32>, operations: u32, ended: u32) -> Sample {
        let call = Call::of(ClientId(PublicKey([1; 32])), b"spin");
        let command = |position| {
            let place = Place { slot: Slot(1), position, path: vec![], history: Digest::default() };
            let root = Root { place: place.clone(), call: call.clone() };
            (Computing { block: Slot(1), place, operations: operations.into(), word: String::new() }, root)
        };
        Sample { computing: positions.map(command).collect(), ended: ended.into() }
    }

    /// The second in which the slot hangs, and the number of suspects.
    fn found(limit_s: u64, at: impl Fn(u32) -> Sample) -> Option<(u32, usize)> {
        let (mut hangs, limit) = (Hangs::default(), Duration::from_secs(limit_s));
        (0..300)
            .find_map(|second| Some((second, hangs.step(at(second), Duration::from_secs(1), limit)?.len())))
    }

    #[test]
    fn many_hanging_commands_are_found_as_soon_as_one() {
        assert_eq!(found(5, |_| sample(0..1, 0, 0)), Some((5, 1)));
        assert_eq!(found(5, |_| sample(0..1000, 0, 0)), Some((5, 1000)));
    }

    #[test]
    fn an_operation_does_not_reset_the_time() {
        let loops = |second| sample(0..1, second, 0);
        assert_eq!([5, 7].map(|limit_s| found(limit_s, loops)), [Some((5, 1)), Some((7, 1))]);
    }

    #[test]
    fn loops_that_take_turns_do_not_hide_behind_each_other() {
        assert_eq!(found(5, |second| sample(0..64, second, 0)), Some((9, 64)));
        assert_eq!(found(5, |second| sample(second..second + 1, 0, 0)), Some((9, 6)));
    }

    #[test]
    fn a_slot_in_which_nothing_happens_hangs_without_a_suspect() {
        assert_eq!(found(5, |_| sample(0..0, 0, 0)), Some((19, 0)));
        assert_eq!(found(5, |second| sample(0..0, 0, second)), None);
    }

    #[test]
    fn the_wait_for_the_only_thread_of_a_process_does_not_count() {
        assert_eq!(found(5, |second| sample(second / 4..64, 0, second / 4)), None);
    }
}
