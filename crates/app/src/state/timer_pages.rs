//! Timers in pages, like the entries of a table. So a change copies one page, and a checkpoint writes only
//! the changed pages.
//!
//! ```text
//!   by time:   due, 0, place of the command  -->  client, command
//!              due, 1, name                  -->  client, command
//!   by name:   name                          -->  due
//! ```
//!
//! Numbers are big endian, so that keys sort by time.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use smr_crypto::PublicKey;
use smr_wire::{ClientId, Timestamp};

use super::chunk::{Chunk, RestoreError};
use super::page::Page;
use super::stripes::VALUE_BYTES_MAX;
use super::tree::{Block, Tree};
use crate::place::Place;

/// Maximum bytes of the command of a timer with a name.
pub const TIMER_COMMAND_BYTES_MAX: usize = VALUE_BYTES_MAX - size_of::<ClientId>();

const UNNAMED: u8 = 0;

const NAMED: u8 = 1;

/// A command that starts at an agreed time.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Timer {
    /// Empty for a timer of [`Context::after`](crate::Context::after).
    pub name: String,
    /// The agreed time from which the command starts.
    pub due: Timestamp,
    /// The client of the command that has set the timer.
    pub caller: ClientId,
    /// The bytes that the application parses.
    pub command: Vec<u8>,
}

/// Changes of timers by name. `None` cancels the timer.
pub(crate) type TimerChanges = BTreeMap<String, Option<Timer>>;

/// The number of pages in each block, by time and by name.
pub(crate) type TimerBlocks = [Vec<u32>; 2];

/// Timers, sorted by time and by name. A clone costs two references.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimerPages {
    by_time: Tree,
    by_name: Tree,
}

impl TimerPages {
    /// Reads the pages at the beginning of `chunks`. Also returns the chunks after them.
    pub(crate) fn read<'a>(
        [by_time, by_name]: &TimerBlocks,
        chunks: &'a [Chunk],
    ) -> Result<(TimerPages, &'a [Chunk]), RestoreError> {
        let (by_time, rest) = read_tree(by_time, chunks, |key, value| decode(key, value).is_some())?;
        let (by_name, rest) = read_tree(by_name, rest, |_, due| due.len() == size_of::<u64>())?;
        Ok((TimerPages { by_time, by_name }, rest))
    }

    /// Adds a timer without a name. No other one has its `place`.
    pub(crate) fn add(&mut self, place: &Place, timer: &Timer) {
        let Place { slot, position, path, history } = place;
        let mut key = time_key(timer.due, UNNAMED, &slot.0.to_be_bytes());
        key.extend(position.to_be_bytes());
        path.iter().for_each(|index| key.extend([1].into_iter().chain(index.to_be_bytes())));
        key.push(0);
        // A service that was restored under a new key counts its slots from 1 again.
        key.extend(history.0);
        self.insert(&key, timer);
    }

    /// Sets, replaces or cancels the timer of `name`.
    pub(crate) fn change(&mut self, name: &str, timer: Option<&Timer>) {
        let name = name.as_bytes();
        if let Some(due) = self.by_name.get(name).and_then(time) {
            self.by_time.remove(&time_key(due, NAMED, name));
        }
        self.by_name.store(name, timer.map(|timer| timer.due.0.to_be_bytes()).as_ref().map(|due| &due[..]));
        if let Some(timer) = timer {
            self.insert(&time_key(timer.due, NAMED, name), timer);
        }
    }

    fn insert(&mut self, key: &[u8], Timer { caller, command, .. }: &Timer) {
        assert!(command.len() <= TIMER_COMMAND_BYTES_MAX, "a timer's command has {} bytes", command.len());
        self.by_time.set(key, &[&caller.0.0[..], command].concat());
    }

    /// Removes the earliest timer.
    pub(crate) fn pop_first(&mut self) -> Option<Timer> {
        let (key, value) = self.by_time.from(Bound::Unbounded).next()?;
        let (timer, key) = (decode(key, value).expect(CHECKED), key.to_vec());
        self.by_time.remove(&key);
        self.by_name.remove(timer.name.as_bytes());
        Some(timer)
    }

    /// The time of the earliest timer.
    pub(crate) fn first_due(&self) -> Option<Timestamp> {
        self.by_time.from(Bound::Unbounded).next().and_then(|(key, _)| time(key))
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.by_name.get(name.as_bytes()).is_some()
    }

    pub(crate) fn has_names(&self) -> bool {
        self.by_name.load().entries > 0
    }

    /// All timers, sorted by time.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Timer> {
        self.by_time.from(Bound::Unbounded).map(|(key, value)| decode(key, value).expect(CHECKED))
    }

    /// The timers whose names begin with `prefix`, sorted by name.
    pub(crate) fn named(&self, prefix: &str) -> impl Iterator<Item = Timer> {
        let names = self.by_name.from(Bound::Included(prefix.as_bytes()));
        names.take_while(|(name, _)| name.starts_with(prefix.as_bytes())).filter_map(|(name, due)| {
            let key = time_key(time(due)?, NAMED, name);
            decode(&key, self.by_time.get(&key)?)
        })
    }

    /// Bytes of all pages.
    pub(crate) fn page_bytes(&self) -> u64 {
        self.by_time.page_bytes() + self.by_name.page_bytes()
    }

    pub(crate) fn blocks(&self) -> TimerBlocks {
        [self.by_time.blocks(), self.by_name.blocks()]
    }

    /// The pages, as a checkpoint has them.
    pub(crate) fn chunks(&self) -> impl Iterator<Item = Chunk> {
        self.shared_blocks().flat_map(|block| block.pages()).map(Chunk::of_page)
    }

    pub(super) fn shared_blocks(&self) -> impl Iterator<Item = &Arc<Block>> {
        self.by_time.shared_blocks().iter().chain(self.by_name.shared_blocks())
    }
}

const CHECKED: &str = "timers are encoded here, or checked when they come from outside";

fn time_key(due: Timestamp, kind: u8, rest: &[u8]) -> Vec<u8> {
    [&due.0.to_be_bytes()[..], &[kind], rest].concat()
}

/// The time at the beginning of `bytes`.
fn time(bytes: &[u8]) -> Option<Timestamp> {
    bytes.first_chunk().map(|due| Timestamp(u64::from_be_bytes(*due)))
}

fn decode(key: &[u8], value: &[u8]) -> Option<Timer> {
    let name = match key.get(size_of::<u64>()..)? {
        [UNNAMED, ..] => "",
        [NAMED, name @ ..] => str::from_utf8(name).ok()?,
        _ => return None,
    };
    let (caller, command) = value.split_first_chunk()?;
    let caller = ClientId(PublicKey(*caller));
    Some(Timer { name: name.to_owned(), due: time(key)?, caller, command: command.to_vec() })
}

fn read_tree<'a>(
    blocks: &[u32],
    chunks: &'a [Chunk],
    fits: fn(&[u8], &[u8]) -> bool,
) -> Result<(Tree, &'a [Chunk]), RestoreError> {
    let wrong = |why: &str| RestoreError::new(format!("its timers: {why}"));
    let count = blocks.iter().map(|count| *count as usize).sum();
    let (own, rest) = chunks.split_at_checked(count).ok_or_else(|| wrong("a chunk is missing"))?;
    let pages: Vec<_> = own.iter().map(|chunk| Arc::clone(chunk.page())).collect();
    let check = |page: &Page| {
        let mut entries = page.is_well_formed().then(|| (0..page.count()).map(|index| page.entry(index)));
        let all_fit = entries.as_mut().is_some_and(|entries| entries.all(|(key, value)| fits(key, value)));
        if all_fit { Ok(()) } else { Err("a chunk is no page of timers") }
    };
    Ok((Tree::default().replaced(&pages, blocks, check).map_err(wrong)?, rest))
}
