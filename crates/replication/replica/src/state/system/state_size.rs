//! The size of the application's state, by which all replicas apply its limit alike. That is
//! `state_bytes_max`, or the room on the [disks](crate::disks) at the last checkpoint if that is less.
//!
//! ```text
//!   checkpoint --> its size counts for all slots up to the next checkpoint
//!     the live size crosses the limit, or halves --> Resized, from each replica into the log
//!       f+1 of them --> a checkpoint follows the slot
//! ```
//!
//! The live size depends on how far a replica has executed, so it only causes votes. A checkpoint costs all
//! replicas a snapshot, so f faulty ones cannot order one.
//!
//! A snapshot does not store this value. The size follows from the chunks, and a checkpoint voids all votes.

use std::collections::BTreeSet;

use smr_genesis::parameters::config::Config;
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::state::system::SystemState;

/// A state of at least this size gets a checkpoint when it has halved. The last snapshot keeps deleted
/// entries in memory until then.
const HALVING_BYTES_MIN: u64 = 16 << 20;

/// An application with its own snapshots has no live size. Near or beyond the limit, it gets a checkpoint
/// when the last one is this old, in ms of agreed time.
const UNMEASURED_MS: u64 = 10_000;

/// The size at the last checkpoint, and the votes for the next checkpoint.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StateSize {
    slot: Slot,
    time: Timestamp,
    bytes: u64,
    room: Option<u64>,
    voters: BTreeSet<ReplicaId>,
}

/// What a replica knows of the state since the last checkpoint.
#[derive(Clone, Copy, Debug)]
pub enum Estimate {
    /// The state has grown by this many bytes.
    Growth(i64),
    /// The application keeps the state itself. The log has reached `time`, with batches of `log_bytes`.
    Unmeasured { time: Timestamp, log_bytes: u64 },
}

impl StateSize {
    /// At the checkpoint with the state `system`, in which the application has `bytes`.
    pub fn new(system: &SystemState, bytes: u64) -> StateSize {
        StateSize {
            slot: system.slot,
            time: system.time,
            bytes,
            room: system.room(),
            voters: BTreeSet::new(),
        }
    }

    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// The agreed time of the last checkpoint.
    pub fn time(&self) -> Timestamp {
        self.time
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// See [`SystemState::room`].
    pub fn room(&self) -> Option<u64> {
        self.room
    }

    /// The limit that is in force.
    pub fn bytes_max(&self, config: &Config) -> Option<u64> {
        self.room.into_iter().chain(Some(config.state_bytes_max).filter(|stated| *stated > 0)).min()
    }

    /// Whether commands that may need space are refused.
    pub fn exceeds(&self, config: &Config) -> bool {
        self.is_beyond_limit(self.bytes, config)
    }

    /// Whether any change could make the size outdated.
    pub fn is_watched(&self, config: &Config) -> bool {
        self.bytes_max(config).is_some() || self.bytes >= HALVING_BYTES_MIN
    }

    /// Whether a replica votes for a checkpoint with this estimate.
    pub fn is_outdated(&self, estimate: Estimate, config: &Config) -> bool {
        match estimate {
            Estimate::Growth(growth) => {
                let live = self.bytes.saturating_add_signed(growth);
                let has_halved = self.bytes >= HALVING_BYTES_MIN && live <= self.bytes / 2;
                self.is_beyond_limit(live, config) != self.exceeds(config) || has_halved
            }
            Estimate::Unmeasured { time, log_bytes } => {
                time.since(self.time) >= UNMEASURED_MS && self.is_beyond_limit(self.bytes + log_bytes, config)
            }
        }
    }

    /// Whether a replica votes for a checkpoint that puts another `room` in force. A state that does not grow
    /// needs no lower one, and its disk may have no room for that checkpoint.
    pub fn needs_room(&self, room: Option<u64>, estimate: Estimate) -> bool {
        let growth = match estimate {
            Estimate::Growth(growth) => u64::try_from(growth).unwrap_or(0),
            Estimate::Unmeasured { log_bytes, .. } => log_bytes,
        };
        let [old, new] = [self.room, room].map(|room| room.unwrap_or(u64::MAX));
        self.bytes + growth >= old.min(new) / 2 && (new > old || (new < old && growth > 0))
    }

    /// Counts an ordered vote against the size after slot `last`. Returns the number of voters.
    pub fn vote(&mut self, author: ReplicaId, last: Slot) -> usize {
        self.voters.extend((last == self.slot).then_some(author));
        self.voters.len()
    }

    pub fn has_voted(&self, replica: ReplicaId) -> bool {
        self.voters.contains(&replica)
    }

    fn is_beyond_limit(&self, bytes: u64, config: &Config) -> bool {
        self.bytes_max(config).is_some_and(|bytes_max| bytes > bytes_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(bytes: u64) -> StateSize {
        StateSize { slot: Slot(8), bytes, ..StateSize::default() }
    }

    fn limit(state_bytes_max: u64) -> Config {
        Config { state_bytes_max, ..Config::default() }
    }

    #[test]
    fn another_room_needs_a_checkpoint_only_near_the_state_and_a_lower_one_only_if_it_grows() {
        let needs =
            |old, new, growth| StateSize { room: old, ..size(90) }.needs_room(new, Estimate::Growth(growth));
        assert_eq!([0, 1, -5].map(|growth| needs(None, Some(10), growth)), [false, true, false]);
        assert_eq!([Some(100), Some(101), None].map(|new| needs(Some(100), new, 0)), [false, true, true]);
        assert!(!needs(None, Some(200), 1) && !needs(Some(200), None, 1));
    }

    #[test]
    fn a_size_is_outdated_when_the_live_one_is_across_the_limit_or_half_of_a_large_one() {
        let is_outdated = |bytes, growth, max| size(bytes).is_outdated(Estimate::Growth(growth), &limit(max));
        assert_eq!([10, 11, -90].map(|growth| is_outdated(90, growth, 100)), [false, true, false]);
        assert_eq!([-9, -10, 90].map(|growth| is_outdated(110, growth, 100)), [false, true, false]);
        let large = [-(7 << 20), -(8 << 20), 1 << 40].map(|growth| is_outdated(16 << 20, growth, 0));
        assert_eq!(large, [false, true, false]);
    }

    #[test]
    fn without_a_live_size_an_old_checkpoint_near_the_limit_is_outdated() {
        let is_outdated = |bytes, time, log_bytes| {
            size(bytes).is_outdated(Estimate::Unmeasured { time: Timestamp(time), log_bytes }, &limit(100))
        };
        assert!(is_outdated(90, UNMEASURED_MS, 11) && is_outdated(101, UNMEASURED_MS, 0));
        assert!(!is_outdated(90, UNMEASURED_MS, 10) && !is_outdated(101, UNMEASURED_MS - 1, 11));
    }

    #[test]
    fn each_replica_has_one_vote_and_only_against_the_last_checkpoint() {
        let mut size = size(0);
        let votes = [(1, 8), (1, 8), (2, 7), (2, 8)];
        assert_eq!(votes.map(|(author, last)| size.vote(ReplicaId(author), Slot(last))), [1, 1, 1, 2]);
    }
}
