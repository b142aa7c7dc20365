//! The state of the host itself, which forms the first chunks of a checkpoint.
//!
//! ```text
//!   header: one or more pieces | the pages of timers | the application's chunks
//!   \_ mark, waiting commands, list of timers; times of the waiting commands; blocks of the pages;
//!      time, blocks of the held timers
//! ```
//!
//! Empty parts at the end of the header take no bytes. Logs contain digests of whole states, and a replay
//! must reach them, so these bytes are fixed.

use std::sync::Arc;

use borsh::BorshDeserialize;
use smr_state::hosting::{TimerBlocks, TimerPages};
use smr_state::outline::pages_of;
use smr_state::{Chunk, RestoreError, Timer};
use smr_wire::web::Visitor;
use smr_wire::{ClientId, Slot, Timestamp};

use super::pending::PendingCommand;
use super::times::Times;
use crate::timers::{Listed, Timers, by_time, park};

/// The beginning of a header.
const MARK: u64 = 0;

/// The state of a host without its application. Equal on every replica. Creating it costs only references.
#[derive(Debug)]
pub struct HostState {
    /// Commands that wait on a condition, in the order in which they run again.
    waiting: Vec<Arc<PendingCommand>>,
    listed: Arc<Listed>,
    pub(super) pages: TimerPages,
    /// The agreed time of the last slot with a task, which migrations get. 0 if none is known.
    pub(super) time: Timestamp,
}

/// A command that waits on a condition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Waiting<'a> {
    /// The slot that decided it.
    pub slot: Slot,
    /// The client that signed it.
    pub caller: ClientId,
    /// `None` unless it came from the web.
    pub visitor: Option<&'a Visitor>,
    /// The bytes that the application parses.
    pub command: &'a [u8],
    /// The agreed time at which it ends without any effect, if it still waits.
    pub deadline: Option<Timestamp>,
}

impl HostState {
    pub(super) fn new(waiting: Vec<Arc<PendingCommand>>, timers: &Timers) -> HostState {
        let (listed, pages) = timers.cut();
        HostState { waiting, listed, pages, time: Timestamp(0) }
    }

    /// The agreed time of the last slot with a task. `None` if the state knows of no such slot.
    #[must_use]
    pub fn time(&self) -> Option<Timestamp> {
        Some(self.time).filter(|time| *time > Timestamp(0))
    }

    pub(super) fn at(self, time: Timestamp) -> HostState {
        HostState { time, ..self }
    }

    /// A copy in which `first` wait before its own commands.
    pub(super) fn with_waiting<'a>(
        &'a self,
        first: impl Iterator<Item = &'a Arc<PendingCommand>>,
    ) -> HostState {
        let waiting = first.chain(&self.waiting).cloned().collect();
        HostState { waiting, listed: Arc::clone(&self.listed), pages: self.pages.clone(), ..*self }
    }

    /// Decodes the state of the host at the beginning of `chunks`, and returns those of the application.
    ///
    /// # Errors
    /// The chunks do not begin with the whole state of a host.
    pub fn read(chunks: &[Chunk]) -> Result<(HostState, &[Chunk]), RestoreError> {
        let wrong = || RestoreError::new("it does not begin with what a host keeps");
        let (header, rest) = Chunk::split_others(chunks).ok_or_else(wrong)?;
        let (state, blocks) = read_header(&header).map_err(|error| RestoreError::new(error.to_string()))?;
        let (pages, application) = TimerPages::read(&blocks, rest)?;
        Ok((HostState { pages, ..state }, application))
    }

    /// Decodes the bytes of the header alone, so the result lacks the timers in pages. Also returns the
    /// numbers of those pages: by time, by name, and held.
    #[must_use]
    pub fn of_header(header: &[u8]) -> Option<(HostState, [usize; 3])> {
        read_header(header).ok().map(|(state, blocks)| (state, blocks.map(|blocks| pages_of(&blocks))))
    }

    /// The timers that will start, sorted by time: all but the parked ones. Each is decoded when it is read.
    pub fn timers(&self) -> impl Iterator<Item = Timer> {
        self.all_timers().filter(|timer| !timer.state.is_parked())
    }

    /// As [`HostState::timers`], with the parked ones.
    pub fn all_timers(&self) -> impl Iterator<Item = Timer> {
        by_time(&self.listed, &self.pages)
    }

    /// The parked timers, sorted by time. The others cost nothing.
    pub fn parked_timers(&self) -> impl Iterator<Item = Timer> {
        self.pages.held.parked().map(|keyed| keyed.timer)
    }

    /// The commands that wait on a condition, in the order in which they run again.
    pub fn waiting(&self) -> impl Iterator<Item = Waiting<'_>> {
        self.waiting.iter().map(|pending| Waiting {
            slot: pending.place.slot,
            caller: pending.caller,
            visitor: pending.visitor.as_deref(),
            command: &pending.command,
            deadline: pending.times.and_then(|times| times.deadline),
        })
    }

    /// The waiting commands that the next program has to take. A visitor must not be able to prevent a
    /// release, so its command gets the refusal instead.
    pub fn waiting_of_clients(&self) -> impl Iterator<Item = Waiting<'_>> {
        self.waiting().filter(|waiting| waiting.visitor.is_none())
    }

    pub(super) fn header(&self) -> Vec<Chunk> {
        let mut bytes = smr_wire::encode(&(MARK, &self.waiting, &self.listed));
        let [by_time, by_name, held] = self.pages.blocks();
        let times = Vec::from_iter(self.waiting.iter().map(|pending| pending.times));
        let has_time = self.time > Timestamp(0) || !held.is_empty();
        let has_blocks = has_time || self.pages.page_bytes() > 0;
        if has_blocks || times.iter().any(Option::is_some) {
            smr_wire::encode_onto(&mut bytes, &times);
        }
        if has_blocks {
            smr_wire::encode_onto(&mut bytes, &(by_time, by_name));
        }
        if has_time {
            smr_wire::encode_onto(&mut bytes, &(self.time, held));
        }
        Chunk::before_others(&bytes)
    }

    /// The chunks of a whole checkpoint.
    pub(super) fn before(&self, application: &[Chunk]) -> Vec<Chunk> {
        self.header().into_iter().chain(self.pages.chunks()).chain(application.iter().cloned()).collect()
    }

    /// Restores the timers, and returns the commands that wait on a condition.
    pub(super) fn take_over(self, timers: &Timers) -> Vec<Arc<PendingCommand>> {
        timers.replace(self.listed, self.pages);
        self.waiting
    }
}

/// The state without its pages, and their blocks.
fn read_header(mut bytes: &[u8]) -> std::io::Result<(HostState, TimerBlocks)> {
    let (mark, mut waiting, listed): (u64, Vec<_>, _) = BorshDeserialize::deserialize(&mut bytes)?;
    if mark != MARK {
        return Err(std::io::Error::other("the state of its host has another format"));
    }
    if !bytes.is_empty() {
        read_times(&mut bytes, &mut waiting)?;
    }
    let (by_time, by_name) =
        if bytes.is_empty() { Default::default() } else { BorshDeserialize::deserialize(&mut bytes)? };
    let (time, held) = if bytes.is_empty() { Default::default() } else { borsh::from_slice(bytes)? };
    let blocks = [by_time, by_name, held];
    Ok((HostState { waiting, listed, pages: TimerPages::default(), time }, blocks))
}

/// Reads the times of `waiting` from the beginning of `bytes`.
fn read_times(bytes: &mut &[u8], waiting: &mut [Arc<PendingCommand>]) -> std::io::Result<()> {
    let times = Vec::<Option<Times>>::deserialize(bytes)?;
    if times.len() != waiting.len() {
        let error = format!("{} commands wait, but {} have times", waiting.len(), times.len());
        return Err(std::io::Error::other(error));
    }
    for (pending, times) in waiting.iter_mut().zip(times) {
        Arc::make_mut(pending).times = times;
    }
    Ok(())
}

/// The state in `chunks` without the commands that wait on a condition. Their clients belong to a service
/// that has ended.
///
/// # Errors
/// The chunks are no state of a host and its application.
pub fn without_waiting(chunks: &[Chunk]) -> Result<Vec<Chunk>, RestoreError> {
    let (state, application) = HostState::read(chunks)?;
    Ok(HostState { waiting: Vec::new(), ..state }.before(application))
}

/// The state in `chunks` in which the timers of the chosen verbs are parked, and the number of those that
/// were not parked before. Only they get the `reason`.
///
/// # Errors
/// The chunks are no state of a host and its application.
pub fn with_timers_parked(
    chunks: &[Chunk],
    reason: &str,
    is_chosen: &dyn Fn(&str) -> bool,
) -> Result<(Vec<Chunk>, u64), RestoreError> {
    let (mut state, application) = HostState::read(chunks)?;
    let count = park(&mut state.listed, &mut state.pages, reason, is_chosen);
    Ok((state.before(application), count))
}

/// The state in `chunks` with another time for its migrations.
///
/// # Errors
/// The chunks are no state of a host and its application.
pub fn with_time(chunks: &[Chunk], time: Timestamp) -> Result<Vec<Chunk>, RestoreError> {
    HostState::read(chunks).map(|(state, application)| state.at(time).before(application))
}

#[cfg(test)]
mod tests {
    use smr_crypto::{Digest, PublicKey};

    use super::*;
    use smr_state::Place;

    #[test]
    fn timers_and_the_application_stay_when_waiting_commands_are_dropped() {
        let place = Place { slot: Slot(1), position: 0, path: Vec::new(), history: Digest::default() };
        let caller = ClientId(PublicKey([7; 32]));
        let timer = |name: &str, due| Timer::scheduled(name, due, caller, b"later".into());
        let timers = [timer("a", Timestamp(4)), timer("", Timestamp(5)), timer("b", Timestamp(6))];
        let listed: Listed = [((Timestamp(5), place.clone()), (caller, b"later".as_slice().into()))].into();
        let mut pages = TimerPages::default();
        timers.iter().step_by(2).for_each(|timer| pages.change(&timer.name, Some(timer)));
        let waiting = vec![Arc::new(PendingCommand::child(place, caller, b"waits".to_vec()))];
        let state = HostState { waiting, listed: Arc::new(listed), pages, time: Timestamp(3) };
        let own = Chunk::new(b"own".to_vec());
        let chunks = [state.header(), state.pages.chunks().collect(), vec![own.clone()]].concat();
        assert_eq!(HostState::read(&chunks).expect("a state").0.waiting().count(), 1);
        let without = without_waiting(&chunks).expect("a state");
        let (state, application) = HostState::read(&without).expect("a state");
        assert_eq!((state.waiting().count(), application), (0, &[own][..]));
        assert!(state.timers().eq(timers));
        assert_eq!(state.time, Timestamp(3));
        assert!((0..3).all(|count| without_waiting(&chunks[..count]).is_err()));

        let (parked, count) =
            with_timers_parked(&without, "first", &|verb| verb == "later").expect("a state");
        let (again, further) = with_timers_parked(&parked, "second", &|_| true).expect("a state");
        let state = HostState::read(&again).expect("a state").0;
        assert_eq!((count, further, state.timers().count()), (3, 0, 0));
        assert!(state.parked_timers().map(|it| it.state.reason()).eq(vec![Some("first".to_owned()); 3]));
    }

    #[test]
    fn a_changed_page_of_timers_is_refused_or_read_without_a_panic() {
        let (due, caller, mut pages) = (Timestamp(5), ClientId(PublicKey([7; 32])), TimerPages::default());
        for name in ["a", "b"] {
            pages.change(name, Some(&Timer::scheduled(name, due, caller, b"later".into())));
        }
        let mut held = pages.iter().next().expect("just set");
        pages.remove(&held);
        held.timer.state = smr_state::TimerState::STATE_FULL;
        pages.put_back(&held);
        let state = HostState { waiting: Vec::new(), listed: Arc::default(), pages, time: due };
        let chunks = [state.header(), state.pages.chunks().collect()].concat();
        for (at, bit) in (0..chunks.len()).flat_map(|at| (0..512).map(move |bit| (at, bit))) {
            let mut changed = chunks.clone();
            changed[at] = chunks[at].flipped(bit);
            if let Ok((mut state, _)) = HostState::read(&changed) {
                assert!(state.timers().count() >= state.pages.named("").count());
                state.pages.change("a", None);
                state.pages.clone().iter().for_each(|keyed| state.pages.remove(&keyed));
            }
        }
    }
}
