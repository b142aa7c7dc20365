//! Slots that the log may still abort, from release 0.4.0 on. The host runs one at a time, and reports what
//! replicas need to compare it, and to return to its end.

pub(super) mod end;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::{ClientId, Timestamp};

use crate::application::{Place, declared};
pub use end::{RootHash, SlotEnd};

/// Maximum length of a verb.
pub const VERB_BYTES_MAX: usize = 64;

/// How a host executes a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub enum SlotMode {
    /// Its outcomes are final, and its commands may overlap with those of other slots.
    #[default]
    Final,
    /// It has no task. No code of the application runs, not even a waiting command after a checkpoint.
    Idle,
    /// It runs apart from other slots, needs no later one to finish, and has a [`SlotEnd`].
    Tentative,
}

/// What the log has decided about the mistakes of the program.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Supervision {
    /// How the slot runs.
    pub mode: SlotMode,
    /// Timers of this slot that are parked without running.
    pub parked: Vec<ParkedTimer>,
    /// Timers in these scopes wait, each until an agreed time.
    pub paused: Vec<(Scope, Timestamp)>,
}

/// A timer that was the culprit of an earlier slot, which began with the same state.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ParkedTimer {
    /// Its index among the timers that the slot starts.
    pub index: u32,
    /// The timer at that index is parked only if it has this [`Call::command`].
    pub command: Option<Digest>,
    /// For the operator.
    pub reason: String,
}

impl ParkedTimer {
    pub(crate) fn is(&self, index: u32, command: &[u8]) -> bool {
        self.index == index && self.command.is_none_or(|only| only == digest_of(command))
    }
}

/// A command without its arguments, which may be confidential.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Call {
    /// Empty if the command is no text.
    pub verb: String,
    /// The client of the command, or of the one that set the timer.
    pub caller: ClientId,
    /// The digest of all its bytes.
    pub command: Digest,
}

impl Call {
    /// Hashes the command.
    #[must_use]
    pub fn of(caller: ClientId, command: &[u8]) -> Call {
        Call { verb: verb_of(command).to_owned(), caller, command: digest_of(command) }
    }
}

/// The commands of a verb, or some of them.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Scope {
    /// As [`Call::verb`].
    pub verb: String,
    /// Only those of this client.
    pub caller: Option<ClientId>,
    /// Only those with this [`Call::command`].
    pub command: Option<Digest>,
}

impl Scope {
    /// Whether the command is one of them.
    #[must_use]
    pub fn covers(&self, caller: ClientId, command: &[u8]) -> bool {
        self.verb == verb_of(command)
            && self.caller.is_none_or(|only| only == caller)
            && self.command.is_none_or(|only| only == digest_of(command))
    }
}

/// A client's command or a timer, together with all that it has spawned.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Root {
    /// The path of a timer is its index among those of the slot. That of a client's command is empty.
    pub place: Place,
    /// What it calls.
    pub call: Call,
}

/// The first word of a command in either form. Empty if the command is no text.
#[must_use]
pub fn verb_of(command: &[u8]) -> &str {
    let text = command.strip_prefix(declared::MARK).unwrap_or(command).trim_ascii_start();
    let text = &text[..text.len().min(VERB_BYTES_MAX + 1)];
    let word = text.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    let is_plain = |word: &&str| word.len() <= VERB_BYTES_MAX && !word.contains(char::is_control);
    str::from_utf8(word).ok().filter(is_plain).unwrap_or_default()
}

fn digest_of(command: &[u8]) -> Digest {
    Digest::of("SMRCLOUD-CALL-V1", &[command])
}
