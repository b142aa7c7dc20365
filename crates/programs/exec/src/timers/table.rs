//! All timers of a host, as a pure value. It decides which of them start in a slot.
//!
//! Replicas size the budget of a slot by the time that the previous timers took. That says nothing about
//! another verb. So each verb has an *allowance*, which begins small and doubles with each slot that uses it.

use std::collections::BTreeMap;
use std::sync::Arc;

use smr_state::hosting::{Journal, KeyedTimer, QueueHead, TimerCursor, TimerPages};
use smr_state::{Place, Timer, TimerState};
use smr_wire::{ClientId, Timestamp};

use super::change::TimerChange;
use super::restraints::{POSTPONED_MS, Pauses, Restraints};
use super::summary::Hint;
use super::sweep::{BATCH_COST, CHANGE_FACTOR, Sweep, read_cost};
use super::{DUE_MAX, TimerRules};

/// The allowance of a verb that has not run lately.
const ALLOWANCE_MIN: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Table {
    /// Shared with snapshots. The first write after a snapshot copies the list, but not the commands.
    pub(super) listed: Arc<Listed>,
    pub(super) listed_bytes: usize,
    pub(super) listed_journal: Journal,
    pub(super) pages: TimerPages,
}

/// The timers of the list with their clients, by time and position.
pub(crate) type Listed = BTreeMap<(Timestamp, Place), (ClientId, Arc<[u8]>)>;

/// Whether a stream, or else the state, has room for so many bytes.
pub(crate) type HasRoom<'a> = &'a (dyn Fn(Option<&str>, u64) -> bool + Sync);

impl Table {
    /// Removes the timers that start at `now`, the earliest first. A culprit among them is marked as parked.
    /// Paused ones move to the queue of their scope, a batch in each slot, and cost nothing there.
    pub(super) fn take_due(
        &mut self,
        now: Timestamp,
        budget: u16,
        mut restraints: Restraints<'_>,
        has_room: HasRoom<'_>,
    ) -> Vec<KeyedTimer> {
        let (allowances, is_limited) = (self.pages.held.allowances(), budget != TimerRules::UNLIMITED);
        let (mut taken, mut verbs) = (Vec::new(), BTreeMap::<String, u32>::new());
        // Without it, room for one event would start all the timers that wait.
        let mut claimed = BTreeMap::<String, u64>::new();
        let mut cost = 0;
        while cost < BATCH_COST {
            let before = |stream: Option<&str>| stream.and_then(|it| claimed.get(it)).copied().unwrap_or(0);
            let next = self.next(now, restraints.pauses(), &|stream, bytes| {
                has_room(stream, bytes.saturating_add(before(stream)))
            });
            let Some((mut next, source)) = next else {
                self.pages.held.set_allowances(&BTreeMap::new());
                return taken;
            };
            let restraint = restraints.judge(&next.timer, taken.len(), now);
            if restraint == Some(TimerState::Scheduled) {
                self.remove(&next, &source);
                (next.timer.due, next.timer.state) = (now.plus_ms(POSTPONED_MS), TimerState::Scheduled);
                self.pages.put_moved(next);
                break;
            }
            if let Some(state @ TimerState::Paused { .. }) = restraint {
                cost += CHANGE_FACTOR * read_cost(&next.timer);
                self.remove(&next, &source);
                next.timer.state = state;
                self.pages.put_back(&next);
                continue;
            }
            let verb = next.timer.verb().into_owned();
            let allowance = allowances.get(&verb).copied().unwrap_or(ALLOWANCE_MIN);
            let used = verbs.entry(verb).or_default();
            let is_spent = is_limited && (taken.len() >= budget.into() || *used >= allowance);
            if is_spent || taken.len() == DUE_MAX {
                break;
            }
            *used += 1;
            if let TimerState::Waiting { stream: Some(stream), bytes } = &next.timer.state {
                *claimed.entry(stream.clone()).or_default() += bytes;
            }
            self.remove(&next, &source);
            next.timer.state = restraint.unwrap_or(next.timer.state);
            taken.push(next);
        }
        if is_limited {
            self.pages.held.set_allowances(&next_allowances(allowances, verbs));
        }
        taken
    }

    /// Queues a change for [`Table::sweep`].
    pub(super) fn begin_change(&mut self, change: &TimerChange) {
        self.pages.held.push_sweep(&Sweep::new(change.clone()));
    }

    /// Runs one batch of the changes, in their order. Returns whether all are complete.
    pub(super) fn sweep(&mut self, now: Timestamp) -> bool {
        let mut budget = BATCH_COST;
        while let Some((number, sweep)) = self.pages.held.first_sweep::<Sweep>() {
            if sweep.read == 0 {
                self.change_list(&sweep.change);
            }
            let left = sweep.advance(&mut self.pages, now, &mut budget);
            self.pages.held.store_sweep(number, left.as_ref());
            if left.is_some() {
                return false;
            }
        }
        true
    }

    pub(super) fn journals(&mut self) -> impl Iterator<Item = &mut Journal> {
        self.pages.journals().into_iter().chain([&mut self.listed_journal])
    }

    pub(super) fn hint(&self) -> Hint {
        Hint {
            count: self.listed.len() as u64 + self.pages.count(),
            due: self.first_due(),
            heads: self.pages.held.heads().collect(),
            swept: self.pages.held.first_sweep::<Sweep>().map(|(_, sweep)| sweep.read),
        }
    }

    /// The list is bounded, so it needs no batches.
    fn change_list(&mut self, change: &TimerChange) {
        let listed = Arc::clone(&self.listed);
        for (keyed, source) in of_list(&listed).filter(|(it, _)| change.affects(&it.timer)) {
            self.remove(&keyed, &source);
            change.action.put_back(keyed, &mut self.pages);
        }
    }

    /// The earliest timer that can start at `now`.
    fn next(&self, now: Timestamp, pauses: &Pauses, has_room: HasRoom<'_>) -> Option<(KeyedTimer, Source)> {
        let due = self.first_due().filter(|due| *due <= now);
        let is_ready = |head: &QueueHead| ready_at(head, pauses, has_room).is_some_and(|at| at <= now);
        let heads = self.pages.held.heads().filter(|it| it.due <= due.unwrap_or(now) && is_ready(it));
        let paged = match heads.min_by_key(|head| head.due) {
            Some(head) => self.pages.held.queue(&head.queue).next(),
            None if due.is_none() => None,
            None if due == self.first_listed() => return of_list(&self.listed).next(),
            None => self.pages.iter().next(),
        };
        paged.map(|keyed| (keyed, Source::Pages))
    }

    fn remove(&mut self, keyed: &KeyedTimer, source: &Source) {
        match source {
            Source::Pages => self.pages.remove(keyed),
            Source::List(key) => {
                self.listed_journal.note(key);
                Arc::make_mut(&mut self.listed).remove(key);
                self.listed_bytes -= keyed.timer.command.len();
            }
        }
    }

    fn first_listed(&self) -> Option<Timestamp> {
        self.listed.first_key_value().map(|((due, _), _)| *due)
    }

    fn first_due(&self) -> Option<Timestamp> {
        self.first_listed().into_iter().chain(self.pages.first_due()).min()
    }
}

enum Source {
    List((Timestamp, Place)),
    Pages,
}

/// The time from which the first timer of a queue can start. `None` if time alone does not start it.
pub(super) fn ready_at(head: &QueueHead, pauses: &Pauses, has_room: HasRoom<'_>) -> Option<Timestamp> {
    match &head.state {
        TimerState::Scheduled => Some(head.due),
        TimerState::Waiting { stream, bytes } => has_room(stream.as_deref(), *bytes).then_some(head.due),
        TimerState::Paused { scope } => pauses.end(*scope).max(Some(head.due)),
        // It is parked.
        _ => None,
    }
}

/// Parks the timers whose verb is chosen, unless they are parked. Returns their number.
pub(crate) fn park(
    listed: &mut Arc<Listed>,
    pages: &mut TimerPages,
    reason: &str,
    is_chosen: &dyn Fn(&str) -> bool,
) -> u64 {
    let (in_list, in_pages, mut count) = (Arc::clone(listed), pages.clone(), 0);
    let paged = in_pages.scan(&TimerCursor::Time(Vec::new())).map(|(_, keyed)| (keyed, Source::Pages));
    let all = of_list(&in_list).chain(paged);
    for (mut keyed, source) in
        all.filter(|(it, _)| !it.timer.state.is_parked() && is_chosen(&it.timer.verb()))
    {
        match source {
            Source::Pages => pages.remove(&keyed),
            Source::List(key) => drop(Arc::make_mut(listed).remove(&key)),
        }
        keyed.timer.state = TimerState::parked(&reason);
        pages.put_back(&keyed);
        count += 1;
    }
    count
}

/// All timers, sorted by time.
pub(crate) fn by_time<'a>(listed: &'a Listed, pages: &'a TimerPages) -> impl Iterator<Item = Timer> {
    let mut queues: Vec<Box<dyn Iterator<Item = KeyedTimer> + Send + Sync + 'a>> =
        vec![Box::new(of_list(listed).map(|(keyed, _)| keyed)), Box::new(pages.iter())];
    pages.held.queues().for_each(|queue| queues.push(Box::new(queue)));
    let mut queues: Vec<_> = queues.into_iter().map(Iterator::peekable).collect();
    std::iter::from_fn(move || {
        let heads = queues.iter_mut().filter_map(|queue| Some((queue.peek()?.timer.due, queue)));
        Some(heads.min_by_key(|(due, _)| *due)?.1.next()?.timer)
    })
}

fn of_list(listed: &Listed) -> impl Iterator<Item = (KeyedTimer, Source)> {
    listed.iter().map(|(key @ (due, place), (caller, command))| {
        (
            KeyedTimer::at(place, Timer::scheduled("", *due, *caller, command.to_vec())),
            Source::List(key.clone()),
        )
    })
}

/// An allowance that a slot has not `used` halves.
fn next_allowances(mut all: BTreeMap<String, u32>, used: BTreeMap<String, u32>) -> BTreeMap<String, u32> {
    all.values_mut().for_each(|allowance| *allowance /= 2);
    for (verb, used) in used {
        let allowance = all.entry(verb).or_default();
        *allowance = (2 * used).max(*allowance);
    }
    all.retain(|_, allowance| *allowance > ALLOWANCE_MIN);
    all
}
