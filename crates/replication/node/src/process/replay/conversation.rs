//! The messages between an administrator and a program that replays a stream. Its standard input is a socket,
//! so neither state nor log is written to a disk.
//!
//! ```text
//!   administrator: Task, state      slots (none: the log ends)      its digest
//!   program:                   Slots                         Program          ... Stopped, state
//! ```
//!
//! Archives keep their programs, so this form must not change.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::net::UnixStream;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_replica::Snapshot;
use smr_state::{Chunk, SECTION_CHUNKS_MAX, Section};
use smr_wire::{Slot, Timestamp};

/// The argument after the directory, in the place of a replica and its keys.
pub const STREAM: &str = "stream";

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub struct Task {
    /// As it is stored.
    pub genesis: Vec<u8>,
    /// The last slot to execute.
    pub last: Slot,
    pub mandate: Mandate,
}

/// The slots that a program executes. Its results are always compared.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Mandate {
    /// Those for which the log names it.
    Named,
    /// Those up to the next checkpoint: it has replaced a program that could not finish.
    Replacement,
    /// All: each `smrcloud` has the built-in applications.
    Builtin,
}

/// A message of the program.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub enum Call {
    /// It needs further slots.
    Slots,
    /// It has taken a checkpoint after this slot, at this agreed time. No answer follows.
    Passed(Slot, Timestamp),
    /// It needs a copy of one of these builds beside its own file.
    Program(Vec<Digest>),
    /// Its last state follows. If that is not the final one, another process continues with it: one of these
    /// builds, or else of those that the state names.
    Stopped(Option<Vec<Digest>>),
}

/// One end of the socket.
#[derive(Debug)]
pub struct Conversation(BufReader<UnixStream>);

impl Conversation {
    #[must_use]
    pub fn new(socket: UnixStream) -> Conversation {
        Conversation(BufReader::new(socket))
    }

    /// # Errors
    /// The other process has exited.
    pub fn send(&mut self, message: &impl BorshSerialize) -> io::Result<()> {
        let mut socket = BufWriter::new(self.0.get_ref());
        message.serialize(&mut socket)?;
        socket.flush()
    }

    /// # Errors
    /// The other process has exited, or has sent something else.
    pub fn receive<T: BorshDeserialize>(&mut self) -> io::Result<T> {
        T::deserialize_reader(self.0.by_ref())
    }

    /// # Errors
    /// As [`Conversation::send`].
    pub fn send_state(&mut self, state: &Snapshot) -> io::Result<()> {
        self.send(&Vec::from_iter(state.sections().iter().map(Section::chunks)))
    }

    /// # Errors
    /// As [`Conversation::receive`].
    pub fn receive_state(&mut self) -> io::Result<Snapshot> {
        state_of(&self.receive::<Vec<_>>()?).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}

/// The state with these chunks in its sections. `None` if no state has that shape.
#[must_use]
pub fn state_of(sections: &[Vec<Chunk>]) -> Option<Snapshot> {
    let fits = sections.iter().all(|chunks| (1..=SECTION_CHUNKS_MAX).contains(&chunks.len()));
    (fits && !sections.is_empty())
        .then(|| Snapshot::of_sections(sections.iter().map(|chunks| Section::new(chunks)).collect()))
}
