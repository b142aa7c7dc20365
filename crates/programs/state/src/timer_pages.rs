//! Timers in pages, like the entries of a table. So a change copies one page, and a checkpoint writes only
//! the changed pages.
//!
//! ```text
//!   by time:   due, 0, place of the command  -->  client, command
//!              due, 1, name                  -->  client, command
//!              due, 2 or 3, the same, 0, set -->  client, command      with the time at which it was set
//!   by name:   name                          -->  due, 255 and set if it has that, queue if it is held
//! ```
//!
//! Numbers are big endian, so that keys sort by time. A timer that could not run is in [`held`], and not by
//! time.

mod held;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::PublicKey;
use smr_wire::{ClientId, Timestamp};

use crate::block::Block;
use crate::chunk::{Chunk, RestoreError};
use crate::frame::Frame;
use crate::journal::Journal;
use crate::page::{Fits, Stamp};
use crate::place::Place;
use crate::stripes::VALUE_BYTES_MAX;
use crate::timer::{Timer, TimerState};
use crate::tree::Tree;
use held::Held;
pub use held::QueueHead;
pub use held::held_timer;

/// Maximum bytes of the command of a timer with a name.
pub const TIMER_COMMAND_BYTES_MAX: usize = VALUE_BYTES_MAX - size_of::<ClientId>();

const UNNAMED: u8 = 0;

const NAMED: u8 = 1;

/// Added to either kind if the key ends with the time at which the timer was set.
const DATED: u8 = 2;

/// Precedes that time in an entry by name. No queue begins with it.
const DATE_FOLLOWS: u8 = u8::MAX;

/// A timer with its key by time, which it keeps in all its states.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct KeyedTimer {
    key: Vec<u8>,
    pub timer: Timer,
}

#[doc(hidden)]
impl KeyedTimer {
    pub(crate) fn named(timer: Timer) -> KeyedTimer {
        KeyedTimer { key: time_key(timer.due, timer.set, NAMED, timer.name.as_bytes()), timer }
    }

    /// A timer without a name. No other one has its `place`.
    #[inline]
    pub fn at(place: &Place, timer: Timer) -> KeyedTimer {
        KeyedTimer { key: unnamed_key(&timer, place), timer: Timer { name: String::new(), ..timer } }
    }
}

/// The key at which [`TimerPages::scan`] begins.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
#[doc(hidden)]
pub enum TimerCursor {
    /// Only timers with names follow, in any state.
    Name(String),
    /// All held timers follow the last one by time.
    Time(Vec<u8>),
    Held(Vec<u8>),
}

/// Changes of timers by name. `None` cancels the timer.
#[doc(hidden)]
pub type TimerChanges = BTreeMap<String, Option<Timer>>;

/// The number of pages in each block: by time, by name, and held.
#[doc(hidden)]
pub type TimerBlocks = [Vec<u32>; 3];

/// Timers, sorted by time and by name. A clone costs only references.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct TimerPages {
    by_time: Tree,
    by_name: Tree,
    pub held: Held,
}

#[doc(hidden)]
impl TimerPages {
    /// Reads the pages at the beginning of `chunks`. Also returns the chunks after them.
    pub fn read<'a>(
        [by_time, by_name, held]: &TimerBlocks,
        chunks: &'a [Chunk],
    ) -> Result<(TimerPages, &'a [Chunk]), RestoreError> {
        let (by_time, rest) = read_tree(by_time, chunks, FITS[0])?;
        let (by_name, rest) = read_tree(by_name, rest, FITS[1])?;
        let (held, rest) = read_tree(held, rest, FITS[2])?;
        Ok((TimerPages { by_time, by_name, held: Held::of(held) }, rest))
    }

    /// Adds a timer without a name. No other one has its `place`.
    #[inline]
    pub fn add(&mut self, place: &Place, timer: &Timer) {
        self.insert(&unnamed_key(timer, place), timer);
    }

    /// Adds a timer to the queue of its state. If a later timer has taken its name, it stays without one, at
    /// the `place` where it ran.
    #[inline]
    pub fn hold(&mut self, keyed: KeyedTimer, place: &Place) {
        let is_taken = self.contains(&keyed.timer.name);
        self.put_back(&if is_taken { KeyedTimer::at(place, keyed.timer) } else { keyed });
    }

    /// As [`TimerPages::hold`], for a timer whose name is free.
    pub fn put_back(&mut self, KeyedTimer { key, timer }: &KeyedTimer) {
        let queue = self.held.insert(key, timer);
        if !timer.name.is_empty() {
            self.by_name.set(timer.name.as_bytes(), &location(timer, &queue));
        }
    }

    /// Adds a removed timer again, as if it had been set so much earlier.
    pub fn put_earlier(&mut self, KeyedTimer { key, mut timer }: KeyedTimer, by_ms: u64) {
        let earlier = |time: Timestamp| Timestamp(time.0.saturating_sub(by_ms));
        (timer.due, timer.set) = (earlier(timer.due), timer.set.map(earlier));
        self.put_moved(KeyedTimer { key, timer });
    }

    /// Adds a removed timer again, whose times are no longer those of its key.
    pub fn put_moved(&mut self, KeyedTimer { key, timer }: KeyedTimer) {
        let (kind, rest, _) = split_key(&key).expect(CHECKED);
        let key = time_key(timer.due, timer.set, kind, rest);
        match timer.state {
            TimerState::Scheduled if kind == NAMED => self.change(&timer.name, Some(&timer)),
            TimerState::Scheduled if timer.command.len() <= TIMER_COMMAND_BYTES_MAX => {
                self.insert(&key, &timer);
            }
            _ => self.put_back(&KeyedTimer { key, timer }),
        }
    }

    /// Sets, replaces or cancels the timer of `name`.
    pub fn change(&mut self, name: &str, timer: Option<&Timer>) {
        let name = name.as_bytes();
        match self.by_name.get(name).as_deref().and_then(|value| located(name, value)) {
            Some(([], key)) => _ = self.by_time.remove(&key),
            Some((queue, key)) => self.held.remove(queue, &key),
            None => {}
        }
        self.by_name.store(name, timer.map(|timer| location(timer, &[])).as_deref());
        if let Some(timer) = timer {
            self.insert(&time_key(timer.due, timer.set, NAMED, name), timer);
        }
    }

    fn insert(&mut self, key: &[u8], Timer { caller, command, .. }: &Timer) {
        assert!(command.len() <= TIMER_COMMAND_BYTES_MAX, "a timer's command has {} bytes", command.len());
        self.by_time.set(key, &[&caller.0.0[..], command].concat());
    }

    pub fn remove(&mut self, KeyedTimer { key, timer }: &KeyedTimer) {
        if !self.by_time.remove(key) {
            self.held.remove(&held::queue_of(&timer.state), key);
        }
        self.by_name.remove(timer.name.as_bytes());
    }

    /// The number of timers that are not held.
    #[inline]
    pub fn count(&self) -> u64 {
        self.by_time.load().entries
    }

    /// The time of the earliest of them.
    #[inline]
    pub fn first_due(&self) -> Option<Timestamp> {
        self.by_time.from(Bound::Unbounded).next().and_then(|row| time(row.key()))
    }

    #[inline]
    pub fn contains(&self, name: &str) -> bool {
        self.by_name.get(name.as_bytes()).is_some()
    }

    #[inline]
    pub fn has_names(&self) -> bool {
        self.by_name.load().entries > 0
    }

    /// The timers that are not held, sorted by time.
    pub fn iter(&self) -> impl Iterator<Item = KeyedTimer> {
        self.by_time_from(&[])
    }

    /// The timers whose names begin with `prefix`, sorted by name.
    pub fn named(&self, prefix: &str) -> impl Iterator<Item = Timer> {
        self.by_name_from(prefix).take_while(move |timer| timer.name.starts_with(prefix))
    }

    /// The timers from `first` on, each with its own cursor.
    pub fn scan(&self, first: &TimerCursor) -> Box<dyn Iterator<Item = (TimerCursor, KeyedTimer)> + '_> {
        match first {
            TimerCursor::Name(name) => Box::new(
                self.by_name_from(name).map(|it| (TimerCursor::Name(it.name.clone()), KeyedTimer::named(it))),
            ),
            TimerCursor::Time(key) => {
                let scheduled = self.by_time_from(key).map(|it| (TimerCursor::Time(it.key.clone()), it));
                Box::new(scheduled.chain(self.held.scan(&[])))
            }
            TimerCursor::Held(key) => Box::new(self.held.scan(key)),
        }
    }

    fn by_time_from<'a>(&'a self, first: &[u8]) -> impl Iterator<Item = KeyedTimer> + use<'a> {
        let all = self.by_time.from(Bound::Included(first));
        all.map(|row| KeyedTimer {
            key: row.key().to_vec(),
            timer: decode(row.key(), row.value()).expect(CHECKED),
        })
    }

    fn by_name_from<'a>(&'a self, first: &str) -> impl Iterator<Item = Timer> + use<'a> {
        let names = self.by_name.from(Bound::Included(first.as_bytes()));
        names.filter_map(|row| match located(row.key(), row.value())? {
            ([], key) => decode(&key, &self.by_time.get(&key)?),
            (queue, key) => self.held.get(queue, &key),
        })
    }

    /// Bytes of all pages.
    #[inline]
    pub fn page_bytes(&self) -> u64 {
        self.trees().into_iter().map(Tree::page_bytes).sum()
    }

    #[inline]
    pub fn blocks(&self) -> TimerBlocks {
        self.trees().map(Tree::blocks)
    }

    /// The pages, as a checkpoint has them.
    pub fn chunks(&self) -> impl Iterator<Item = Chunk> {
        self.shared_blocks().flat_map(Chunk::all_in)
    }

    pub(super) fn shared_blocks(&self) -> impl Iterator<Item = &Arc<Block>> {
        self.trees().into_iter().flat_map(Tree::shared_blocks)
    }

    /// Spares a restore its checks.
    #[inline]
    pub fn stamp_pages(&self) {
        self.trees().into_iter().zip(FITS).for_each(|(tree, fits)| tree.stamp_pages(Stamp::of(fits, 0, 1)));
    }

    #[inline]
    pub fn journals(&mut self) -> [&mut Journal; 3] {
        [&mut self.by_time.journal, &mut self.by_name.journal, &mut self.held.tree.journal]
    }

    fn trees(&self) -> [&Tree; 3] {
        [&self.by_time, &self.by_name, &self.held.tree]
    }
}

/// In the order of [`TimerBlocks`].
static FITS: [Fits; 3] =
    [|key, value| decode(key, value).is_some(), |_, due| time(due).is_some(), held::fits];

const CHECKED: &str = "timers are encoded here, or checked when they come from outside";

fn time_key(due: Timestamp, set: Option<Timestamp>, kind: u8, rest: &[u8]) -> Vec<u8> {
    let due = &due.0.to_be_bytes()[..];
    match set {
        None => [due, &[kind], rest].concat(),
        // The 0 keeps a name before the longer ones that begin with it.
        Some(set) => [due, &[kind | DATED], rest, &[0], &set.0.to_be_bytes()].concat(),
    }
}

/// The kind, the place or name, and the time at which the timer was set.
fn split_key(key: &[u8]) -> Option<(u8, &[u8], Option<Timestamp>)> {
    let (&kind, rest) = key.get(size_of::<u64>()..)?.split_first()?;
    if kind & DATED == 0 {
        return Some((kind, rest, None));
    }
    let (rest, set) = rest.split_last_chunk::<8>()?;
    Some((kind ^ DATED, rest.strip_suffix(&[0])?, time(set)))
}

fn unnamed_key(timer: &Timer, Place { slot, position, path, history }: &Place) -> Vec<u8> {
    let mut key = slot.0.to_be_bytes().to_vec();
    key.extend(position.to_be_bytes());
    path.iter().for_each(|index| key.extend([1].into_iter().chain(index.to_be_bytes())));
    key.push(0);
    // A service that was restored under a new key counts its slots from 1 again.
    key.extend(history.0);
    time_key(timer.due, timer.set, UNNAMED, &key)
}

/// The entry by name of a timer in `queue`.
fn location(timer: &Timer, queue: &[u8]) -> Vec<u8> {
    let due = &timer.due.0.to_be_bytes()[..];
    match timer.set {
        None => [due, queue].concat(),
        Some(set) => [due, &[DATE_FOLLOWS], &set.0.to_be_bytes(), queue].concat(),
    }
}

/// The queue and the key of a timer, from its entry by name.
fn located<'a>(name: &[u8], value: &'a [u8]) -> Option<(&'a [u8], Vec<u8>)> {
    let (set, queue) = match value.get(size_of::<u64>()..)? {
        [DATE_FOLLOWS, rest @ ..] => (time(rest), rest.get(size_of::<u64>()..)?),
        queue => (None, queue),
    };
    Some((queue, time_key(time(value)?, set, NAMED, name)))
}

/// The time at the beginning of `bytes`.
fn time(bytes: &[u8]) -> Option<Timestamp> {
    bytes.first_chunk().map(|due| Timestamp(u64::from_be_bytes(*due)))
}

/// The timer of an entry by time.
#[must_use]
pub fn scheduled_timer(key: &[u8], value: &[u8]) -> Option<Timer> {
    decode(key, value)
}

fn decode(key: &[u8], value: &[u8]) -> Option<Timer> {
    let (kind, rest, set) = split_key(key)?;
    let name = match kind {
        UNNAMED => "",
        NAMED => str::from_utf8(rest).ok()?,
        _ => return None,
    };
    let (caller, command) = value.split_first_chunk()?;
    let caller = ClientId(PublicKey(*caller));
    Some(Timer { set, ..Timer::scheduled(name, time(key)?, caller, command.to_vec()) })
}

fn read_tree<'a>(
    blocks: &[u32],
    chunks: &'a [Chunk],
    fits: Fits,
) -> Result<(Tree, &'a [Chunk]), RestoreError> {
    let wrong = |why: &str| RestoreError::new(format!("its timers: {why}"));
    let count = blocks.iter().map(|count| *count as usize).sum();
    let (own, rest) = chunks.split_at_checked(count).ok_or_else(|| wrong("a chunk is missing"))?;
    let check = |page: &Frame| {
        let all_fit = page.is_well_formed() && page.rows().all(|(key, value)| fits(key, value));
        if all_fit { Ok(()) } else { Err("a chunk is no page of timers") }
    };
    let stamps = [Stamp::of(fits, 0, 1), Stamp::UNREAD, Stamp::PLACED];
    Ok((Tree::default().replaced(own, blocks, &stamps, check).map_err(wrong)?, rest))
}
