//! The timers that could not run. Each cause has a queue, which is sorted by time. So
//! a full stream delays no timer but its own.
//!
//! ```text
//!   0, key                 retried    \
//!   1, stream, key         waiting     >  -->  state, client, command
//!   1, 2, scope, key       paused      |
//!   2, key                 parked     /
//!   3, key, number                        -->  a further piece of a long command without a name
//!   4                                     -->  the allowances of verbs
//!   5, number                             -->  a sweep: an incomplete change of the administrator
//! ```

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::{ClientId, Timestamp, encode};

use super::{CHECKED, KeyedTimer, TIMER_COMMAND_BYTES_MAX, TimerCursor, decode, time};
use crate::call::verb_of;
use crate::row::Bytes;
use crate::timer::{Timer, TimerState};
use crate::tree::Tree;

const RETRIED: u8 = 0;
const WAITING: u8 = 1;
const PARKED: u8 = 2;
const PIECE: u8 = 3;
const ALLOWANCES: u8 = 4;
const SWEEP: u8 = 5;

/// Follows [`WAITING`]. The encoding of an optional stream begins with 0 or 1.
const PAUSED: u8 = 2;

#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Held {
    pub(super) tree: Tree,
    /// The length of each queue that has a timer.
    queues: Arc<BTreeMap<Vec<u8>, u64>>,
}

/// The earliest timer of a queue.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct QueueHead {
    pub queue: Vec<u8>,
    /// Of the whole queue.
    pub count: u64,
    pub due: Timestamp,
    pub verb: String,
    pub state: TimerState,
}

#[doc(hidden)]
impl Held {
    /// Each entry of `tree` [`fits`].
    pub(super) fn of(tree: Tree) -> Held {
        let mut queues = BTreeMap::new();
        for row in tree.from(Bound::Unbounded).take_while(|row| is_timer(row.key())) {
            *queues.entry(queue_of(&split(row.key(), row.value()).expect(CHECKED).0)).or_default() += 1;
        }
        Held { tree, queues: Arc::new(queues) }
    }

    /// Returns the queue of the timer.
    pub(super) fn insert(&mut self, key: &[u8], timer: &Timer) -> Vec<u8> {
        let queue = queue_of(&timer.state);
        // Keeps the length of the queue right, whatever pages a restore has brought.
        self.remove(&queue, key);
        let mut pieces = timer.command.chunks(TIMER_COMMAND_BYTES_MAX);
        let value =
            [&encode(&timer.state)[..], &timer.caller.0.0, pieces.next().unwrap_or_default()].concat();
        self.tree.set(&[&queue, key].concat(), &value);
        piece_keys(key).zip(pieces).for_each(|(key, piece)| self.tree.set(&key, piece));
        *Arc::make_mut(&mut self.queues).entry(queue.clone()).or_default() += 1;
        queue
    }

    pub(super) fn remove(&mut self, queue: &[u8], key: &[u8]) {
        let queues = Arc::make_mut(&mut self.queues);
        if let Some(count) = queues.get_mut(queue)
            && self.tree.remove(&[queue, key].concat())
        {
            *count -= 1;
            queues.retain(|_, count| *count > 0);
            piece_keys(key).take_while(|key| self.tree.remove(key)).for_each(drop);
        }
    }

    pub(super) fn get(&self, queue: &[u8], key: &[u8]) -> Option<Timer> {
        let key = [queue, key].concat();
        Some(self.whole(&key, &self.tree.get(&key)?)?.timer)
    }

    /// The timers of a queue, sorted by time.
    pub fn queue(&self, queue: &[u8]) -> impl Iterator<Item = KeyedTimer> {
        let own = self.tree.from(Bound::Included(queue)).take_while(move |row| row.key().starts_with(queue));
        own.map(|row| self.whole(row.key(), row.value()).expect(CHECKED))
    }

    pub(super) fn scan<'a>(
        &'a self,
        first: &[u8],
    ) -> impl Iterator<Item = (TimerCursor, KeyedTimer)> + use<'a> {
        let timers = self.tree.from(Bound::Included(first)).take_while(|row| is_timer(row.key()));
        timers.map(|row| {
            (TimerCursor::Held(row.key().to_vec()), self.whole(row.key(), row.value()).expect(CHECKED))
        })
    }

    pub fn parked(&self) -> impl Iterator<Item = KeyedTimer> {
        self.queue(&[PARKED])
    }

    pub fn queues(&self) -> impl Iterator<Item = impl Iterator<Item = KeyedTimer>> {
        self.queues.keys().map(|queue| self.queue(queue))
    }

    pub fn heads(&self) -> impl Iterator<Item = QueueHead> {
        self.queues.iter().filter_map(|(queue, &count)| {
            let row = self.tree.from(Bound::Included(queue)).next()?;
            let (state, key, value) = split(row.key(), row.value())?;
            let verb = verb_of(value.get(size_of::<ClientId>()..)?).into_owned();
            Some(QueueHead { queue: queue.clone(), count, due: time(key)?, verb, state })
        })
    }

    #[inline]
    pub fn has_waiting(&self) -> bool {
        self.queues.keys().any(|queue| queue[0] == WAITING)
    }

    /// How many timers of each verb may start in the next slot.
    #[inline]
    pub fn allowances(&self) -> BTreeMap<String, u32> {
        self.tree.get(&[ALLOWANCES]).and_then(|bytes| borsh::from_slice(&bytes).ok()).unwrap_or_default()
    }

    #[inline]
    pub fn set_allowances(&mut self, allowances: &BTreeMap<String, u32>) {
        self.tree.store(&[ALLOWANCES], (!allowances.is_empty()).then(|| encode(allowances)).as_deref());
    }

    /// The oldest sweep, with its number.
    pub fn first_sweep<S: BorshDeserialize>(&self) -> Option<(u64, S)> {
        self.sweeps().find_map(|(number, bytes)| Some((number, borsh::from_slice(&bytes).ok()?)))
    }

    pub fn push_sweep(&mut self, sweep: &impl BorshSerialize) {
        self.store_sweep(self.sweeps().last().map_or(0, |(last, _)| last.saturating_add(1)), Some(sweep));
    }

    pub fn store_sweep(&mut self, number: u64, sweep: Option<&impl BorshSerialize>) {
        self.tree.store(&[&[SWEEP], &number.to_be_bytes()[..]].concat(), sweep.map(encode).as_deref());
    }

    fn sweeps(&self) -> impl Iterator<Item = (u64, Bytes)> {
        self.tree.from(Bound::Included(&[SWEEP])).filter_map(|row| {
            Some((u64::from_be_bytes(row.key().strip_prefix(&[SWEEP])?.try_into().ok()?), row.value))
        })
    }

    fn whole(&self, key: &[u8], value: &[u8]) -> Option<KeyedTimer> {
        let (state, key, value) = split(key, value)?;
        let mut timer = Timer { state, ..decode(key, value)? };
        if timer.command.len() == TIMER_COMMAND_BYTES_MAX {
            piece_keys(key).map_while(|key| self.tree.get(&key)).for_each(|it| timer.command.extend(&*it));
        }
        Some(KeyedTimer { key: key.to_vec(), timer })
    }
}

/// The timer of an entry, and the keys at which its command continues, up to the first absent one. `None`
/// for the entries that follow the last timer.
#[must_use]
pub fn held_timer<'a>(key: &'a [u8], value: &'a [u8]) -> Option<(Timer, impl Iterator<Item = Vec<u8>>)> {
    let (state, key, value) = split(key, value)?;
    let timer = Timer { state, ..decode(key, value)? };
    let is_long = timer.command.len() == TIMER_COMMAND_BYTES_MAX;
    Some((timer, piece_keys(key).take_while(move |_| is_long)))
}

/// The beginning of the keys of timers in this state.
pub(super) fn queue_of(state: &TimerState) -> Vec<u8> {
    match state {
        TimerState::Scheduled => vec![RETRIED],
        TimerState::Waiting { stream, .. } => encode(&(WAITING, stream)),
        TimerState::Paused { scope } => encode(&(WAITING, PAUSED, scope)),
        TimerState::Parked { .. } => vec![PARKED],
    }
}

/// Whether an entry from outside can be read.
pub(super) fn fits(key: &[u8], value: &[u8]) -> bool {
    !is_timer(key) || split(key, value).is_some_and(|(_, key, value)| decode(key, value).is_some())
}

fn is_timer(key: &[u8]) -> bool {
    key < &[PIECE][..]
}

/// The state of a timer, and the entry that it would have by time.
fn split<'a>(key: &'a [u8], mut value: &'a [u8]) -> Option<(TimerState, &'a [u8], &'a [u8])> {
    let state = TimerState::deserialize(&mut value).ok()?;
    let key = key.strip_prefix(&queue_of(&state)[..])?;
    Some((state, key, value))
}

fn piece_keys(key: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (1..=u32::MAX).map(move |number| [&[PIECE], key, &number.to_be_bytes()].concat())
}
