//! The messages between a trial and the process of a replica, in Borsh. The process first sends [`VERSION`]
//! and a `Result<Hello, NotStarted>`. It answers each [`Request`] with a `Result<_, String>`.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_exec::{CommandOutcome, CommandResult, LateOutcome, SlotWork};
use smr_state::{Chunk, Place};
use smr_wire::{Slot, Timestamp};

use crate::interleavings::Started;

/// The environment variable that makes a process a replica of a trial. Its standard input is the socket.
pub(crate) const VARIABLE: &str = "SMRCLOUD_TRIAL";

/// The value of [`VARIABLE`] for the sequential scheduler.
pub(crate) const SEQUENTIAL: &str = "sequential";

/// Rises whenever a message changes, because a Rust program may be built with another release.
pub(crate) const VERSION: u32 = 3;

#[derive(Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Hello {
    pub(crate) name: String,
    pub(crate) is_atomic: bool,
    /// Whether the application runs in a further process.
    pub(crate) has_process: bool,
}

/// Each comment names the answer.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) enum Request {
    /// `Result<Executed, Endless>`.
    Execute(Box<SlotWork>),
    /// `Vec<Sent>`.
    Checkpoint(Slot),
    /// As [`Executed::due`].
    Restore(Slot, Vec<Sent>),
    /// `()`.
    KillAfter {
        steps: u32,
    },
    /// Whether the process of the application has exited by itself in this time.
    Close {
        time_limit_ms: u64,
    },
    /// This and the next ones are the functions of [`smr_exec::host::release`], with their results.
    FirstToReverse(Vec<Chunk>),
    Reverse {
        state: StateAt,
        first: String,
    },
    CheckReversed {
        current: Vec<Chunk>,
        reversed: Vec<Chunk>,
    },
    Rehearse(StateAt),
    Migrations,
    /// Whether a snapshot can answer this command.
    OnlyReads(Vec<u8>),
}

/// The state after a slot, and the agreed time.
#[derive(Clone, BorshSerialize, BorshDeserialize)]
pub(crate) struct StateAt {
    pub(crate) slot: Slot,
    pub(crate) chunks: Vec<Chunk>,
    pub(crate) time: Timestamp,
}

/// What the commands of a slot did.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Executed {
    pub(crate) outcomes: Vec<Option<CommandOutcome>>,
    pub(crate) late: Vec<LateOutcome>,
    pub(crate) results: Vec<CommandResult>,
    pub(crate) started: Started,
    pub(crate) failures: Vec<Failure>,
    pub(crate) took_ms: u128,
    /// The time of the earliest delayed command or end of a wait.
    pub(crate) due: Option<Timestamp>,
}

/// A command that will never end.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub struct Endless {
    /// The command.
    pub place: Place,
    /// Whether it ends each process of the application. Otherwise it hangs.
    pub crashes: bool,
}

/// An exception or panic of a command.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Failure {
    /// The first word of the command.
    pub verb: String,
    /// The reason, in one line.
    pub why: String,
}

/// A chunk in a message.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) enum Sent {
    New(Chunk),
    Known(Digest),
}

/// The chunks of the last checkpoint or restore, which both sides have. A trial takes a checkpoint after each
/// command, so only the changed chunks are sent.
#[derive(Default)]
pub(crate) struct KnownChunks(BTreeMap<Digest, Chunk>);

impl KnownChunks {
    pub(crate) fn send(&mut self, chunks: &[Chunk]) -> Vec<Sent> {
        let sent = |chunk: &Chunk| match self.0.contains_key(&chunk.digest()) {
            true => Sent::Known(chunk.digest()),
            false => Sent::New(chunk.clone()),
        };
        let sent = chunks.iter().map(sent).collect();
        self.replace(chunks);
        sent
    }

    pub(crate) fn receive(&mut self, sent: Vec<Sent>) -> Result<Vec<Chunk>, String> {
        let chunk = |sent| match sent {
            Sent::New(chunk) => Ok(chunk),
            Sent::Known(digest) => self.0.get(&digest).cloned().ok_or("a message names an unknown chunk"),
        };
        let chunks: Vec<Chunk> = sent.into_iter().map(chunk).collect::<Result<_, _>>()?;
        self.replace(&chunks);
        Ok(chunks)
    }

    fn replace(&mut self, chunks: &[Chunk]) {
        self.0 = chunks.iter().map(|chunk| (chunk.digest(), chunk.clone())).collect();
    }
}
