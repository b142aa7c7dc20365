//! Measurements of commands. They differ between replicas, and no decision depends on them.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::{Place, Write};
use smr_wire::{ClientId, Slot};

use super::outcome::CommandOutcome;

/// Receives the measurements of a host. It is called under a mutex of the host, so it must be quick and must
/// not call the host.
pub trait Meter: Send + Sync + std::fmt::Debug {
    /// A monotonic time, in microseconds. The host reads no clock itself.
    fn now_us(&self) -> u64;

    /// A command of a client has ended.
    fn ended(&self, command: Measured<'_>);

    /// A spawned or delayed command starts.
    fn started(&self, place: &Place, caller: ClientId, command: &[u8]) {
        let _ = (place, caller, command);
    }

    /// A command has failed in a slot that is now complete. It may also be a spawned or delayed one.
    fn failed(&self, command: Failed<'_>) {
        let _ = command;
    }

    /// The handler of a timer or a spawned command has refused it, which no client learns.
    fn refused(&self, command: Failed<'_>) {
        let _ = command;
    }

    /// A slot is complete. Its `results` are sorted by place, and each is copied only when it is read.
    fn completed(&self, results: &mut dyn Iterator<Item = CommandResult>) {
        let _ = results;
    }
}

/// What a command did, as far as another replica can compare it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct CommandResult {
    /// The command.
    pub place: Place,
    /// The first word of the command, for people.
    pub word: String,
    /// Its writes, in order.
    pub writes: Vec<Write>,
}

/// A command for which [`note_failure`](smr_state::note_failure) was called, or that was refused.
#[derive(Clone, Copy, Debug)]
pub struct Failed<'a> {
    /// Its first word. Empty if the command is not text.
    pub word: &'a str,
    /// The slot in whose block it ran.
    pub slot: Slot,
    /// The reason, in any number of lines.
    pub traceback: &'a str,
}

/// A command that has ended.
#[derive(Clone, Copy, Debug)]
pub struct Measured<'a> {
    /// Its first word. Empty if the command is not text.
    pub word: &'a str,
    /// Its outcome.
    pub outcome: &'a CommandOutcome,
    /// How often it was undone to end a deadlock.
    pub repeats: u32,
    /// The time since it began in its block, with its waits for turns and locks.
    pub took_us: u64,
}
