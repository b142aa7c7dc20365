//! Applies a change of the administrator to the pages, in batches. Each slot with timers has one batch, so
//! the commands of clients run between them.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::Timer;
use smr_state::hosting::{TimerCursor, TimerPages};
use smr_wire::Timestamp;

use super::change::{TimerChange, TimerSelection, TimerStateKind};

/// The work of one batch. Reading a timer costs 1, and 1 more for each [`COMMAND_BYTES_PER_COST`].
pub(super) const BATCH_COST: usize = 16 << 10;

const COMMAND_BYTES_PER_COST: usize = 512;

/// Changing a timer costs so many times as much as reading it.
pub(super) const CHANGE_FACTOR: usize = 8;

/// A change that has not reached all timers. It is part of the state.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Sweep {
    pub(super) change: TimerChange,
    next: TimerCursor,
    /// The number of timers that it has read.
    pub(super) read: u64,
}

impl Sweep {
    /// It follows an index if one fits the selection.
    pub(super) fn new(change: TimerChange) -> Sweep {
        let TimerSelection { name, prefix, states, .. } = &change.selection;
        let next = match name {
            Some(name) if !name.is_empty() => TimerCursor::Name(name.clone()),
            _ if !prefix.is_empty() => TimerCursor::Name(prefix.clone()),
            _ if states.is_empty() || states.contains(&TimerStateKind::Scheduled) => {
                TimerCursor::Time(Vec::new())
            }
            _ => TimerCursor::Held(Vec::new()),
        };
        Sweep { change, next, read: 0 }
    }

    /// Works until `budget` is spent. Returns what is left to do.
    pub(super) fn advance(
        mut self,
        pages: &mut TimerPages,
        now: Timestamp,
        budget: &mut usize,
    ) -> Option<Sweep> {
        let before = pages.clone();
        for (cursor, keyed) in before.scan(&self.next) {
            if matches!(&cursor, TimerCursor::Name(name) if !self.change.selection.includes_name(name)) {
                break;
            }
            if *budget == 0 {
                return Some(Sweep { next: cursor, ..self });
            }
            let mut cost = read_cost(&keyed.timer);
            if self.change.affects_at(&keyed.timer, now) {
                pages.remove(&keyed);
                self.change.action.put_back(keyed, pages);
                cost *= CHANGE_FACTOR;
            }
            *budget = budget.saturating_sub(cost);
            self.read += 1;
        }
        None
    }
}

pub(super) fn read_cost(timer: &Timer) -> usize {
    1 + timer.command.len() / COMMAND_BYTES_PER_COST
}

#[cfg(test)]
mod tests {
    use smr_wire::ClientId;

    use super::*;
    use crate::timers::TimerAction;

    fn pages(names: &[&str]) -> TimerPages {
        let (mut pages, caller) = (TimerPages::default(), ClientId(smr_crypto::PublicKey([7; 32])));
        for name in names {
            pages.change(name, Some(&Timer::scheduled(name, Timestamp(1), caller, b"go".into())));
        }
        pages
    }

    /// Reads one timer in each batch, and returns the number of batches.
    fn batches(pages: &mut TimerPages, action: TimerAction, selection: TimerSelection) -> usize {
        let (mut left, mut count) = (Some(Sweep::new(TimerChange { action, selection })), 0);
        while let Some(sweep) = left {
            (left, count) = (sweep.advance(pages, Timestamp(100), &mut 1), count + 1);
        }
        count
    }

    #[test]
    fn a_change_by_name_prefix_or_state_reads_no_other_timer() {
        let (mut pages, all) = (pages(&["a", "ab", "b", "c"]), TimerSelection::default);
        for (action, selection) in [
            (TimerAction::Park, TimerSelection { name: Some("a".into()), ..all() }),
            (TimerAction::Cancel, TimerSelection { prefix: "b".into(), ..all() }),
            (TimerAction::Cancel, TimerSelection { states: vec![TimerStateKind::Parked], ..all() }),
        ] {
            assert_eq!(batches(&mut pages, action, selection), 1);
        }
        assert!(pages.named("").map(|timer| timer.name).eq(["ab", "c"]));
    }

    #[test]
    fn setting_the_time_back_moves_only_the_timers_that_were_set_since_the_jump() {
        let (mut pages, all) = (TimerPages::default(), TimerSelection::default);
        let timer = |name, set: Option<u64>| {
            Timer::scheduled(name, Timestamp(5000), ClientId(smr_crypto::PublicKey([7; 32])), b"go".into())
                .set_at(set.map(Timestamp))
        };
        for (name, set) in
            [("undated", None), ("before", Some(90)), ("since", Some(999)), ("parked", Some(1000))]
        {
            pages.change(name, Some(&timer(name, set)));
        }
        let place = smr_state::Place {
            slot: smr_wire::Slot(1),
            position: 0,
            path: vec![0],
            history: Default::default(),
        };
        pages.add(&place, &timer("", Some(1000)));
        batches(&mut pages, TimerAction::Park, TimerSelection { prefix: "p".into(), ..all() });
        batches(&mut pages, TimerAction::SetBack { by_ms: 900 }, all());
        let found =
            pages.iter().chain(pages.held.parked()).map(|it| format!("{} {}", it.timer.name, it.timer.due.0));
        assert_eq!(
            Vec::from_iter(found),
            [" 4100", "since 4100", "undated 5000", "before 5000", "parked 4100"]
        );
        assert_eq!(pages.named("").count(), 4);
        batches(&mut pages, TimerAction::Cancel, all());
        assert_eq!(pages.page_bytes(), 0);
    }

    #[test]
    fn a_change_continues_where_its_last_batch_ended() {
        let (mut pages, all) = (pages(&["a", "b1", "b2", "b3", "c"]), TimerSelection::default);
        assert_eq!(batches(&mut pages, TimerAction::Park, TimerSelection { prefix: "b".into(), ..all() }), 3);
        assert_eq!(pages.held.parked().count(), 3);
        assert_eq!(batches(&mut pages, TimerAction::Retry, all()), 5);
        assert_eq!(pages.held.parked().count(), 0);
        assert_eq!(batches(&mut pages, TimerAction::Cancel, all()), 5);
        assert_eq!(pages.page_bytes(), 0);
    }
}
