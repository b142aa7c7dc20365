//! A timer, and the states in which it can be.

use std::borrow::Cow;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::{ClientId, Timestamp};

use crate::call::verb_of;

/// A command that starts at an agreed time.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Timer {
    /// Empty for a timer of `Context::after`, and for a spawned command.
    pub name: String,
    /// The agreed time from which the command starts.
    pub due: Timestamp,
    /// The client of the command that has set the timer.
    pub caller: ClientId,
    /// The bytes that the application parses.
    pub command: Vec<u8>,
    /// Whether anything but its time keeps it from starting.
    pub state: TimerState,
    /// The agreed time at which it was set. `None` if the state does not record it.
    #[doc(hidden)]
    pub set: Option<Timestamp>,
}

impl Timer {
    #[doc(hidden)]
    pub fn scheduled(name: &str, due: Timestamp, caller: ClientId, command: Vec<u8>) -> Timer {
        Timer { name: name.to_owned(), due, caller, command, state: TimerState::Scheduled, set: None }
    }

    #[doc(hidden)]
    #[inline]
    pub fn set_at(self, set: Option<Timestamp>) -> Timer {
        Timer { set, ..self }
    }

    /// The first word of the command, without quotes. Empty if that is not text.
    #[must_use]
    pub fn verb(&self) -> Cow<'_, str> {
        verb_of(&self.command)
    }
}

/// The state of a [`Timer`]. Checkpoints contain its encoding.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
#[non_exhaustive]
pub enum TimerState {
    /// It starts at its time.
    Scheduled,
    /// It has had no effect, and starts again when there is room.
    Waiting {
        /// The full stream. `None` if the state exceeds its limit.
        stream: Option<String>,
        /// The room that its events need there.
        bytes: u64,
    },
    /// It starts only when the administrator retries it.
    Parked {
        /// Equal on all replicas, so it has no text of the application.
        reason: String,
    },
    /// Its verb is paused, or in quarantine. It starts when that ends.
    Paused {
        /// Identifies the commands that the quarantine covers.
        scope: Digest,
    },
}

impl TimerState {
    #[doc(hidden)]
    pub const STATE_FULL: TimerState = TimerState::Waiting { stream: None, bytes: 0 };

    #[doc(hidden)]
    pub fn parked(reason: &impl ToString) -> TimerState {
        TimerState::Parked { reason: reason.to_string() }
    }

    /// Whether it is [`TimerState::Parked`].
    #[must_use]
    pub fn is_parked(&self) -> bool {
        matches!(self, TimerState::Parked { .. })
    }

    /// Why the timer waits or is parked.
    #[must_use]
    pub fn reason(&self) -> Option<String> {
        Some(match self {
            TimerState::Scheduled => return None,
            TimerState::Waiting { stream: Some(stream), .. } => format!("the stream `{stream}` is full"),
            TimerState::Waiting { stream: None, .. } => "the state exceeds `state_bytes_max`".to_owned(),
            TimerState::Paused { .. } => "its verb is paused".to_owned(),
            TimerState::Parked { reason } => reason.clone(),
        })
    }
}
