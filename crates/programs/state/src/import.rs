//! The commands of `smrcloud import`. The host answers them.
//!
//! ```text
//!   a table   Describe, Begin, Counters, Add ... Add, Advance, Commit, Close
//!             or, with bad rows: Problems, Forget
//!   a verb    Begin, Check ... Check, Recall ... Recall, Run ... Run, Problems, Close
//! ```
//!
//! The state counts the rows of an import. A step with another position has no effect, so a client may repeat
//! any step at any time, and may send steps ahead.
//!
//! A request stands at the end of its command. So a command with [`Step::Run`] begins with the verb of its
//! row, and pauses, quarantines and metrics of that verb cover it.

use std::{fmt, io};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, PublicKey};
use smr_wire::{ClientId, Timestamp, encode};

use crate::call::MARK;

/// The caller of a request whose grant the replica has verified. No secret key is known for it.
pub const GRANTED: ClientId = ClientId(PublicKey(*b"smrcloud: holder of import grant"));

/// Begins each reply, and each command except those that run a row.
pub const HEAD: &[u8] = b"\xffsmrcloud\xff/import ";

/// Ends each command.
const END: &[u8] = b"\xffimport\xff";

/// Most rows of a request. Other commands may wait while the program decodes them.
pub const ROWS_MAX: usize = 512;

/// Longest reason of a [`Problem`].
const REASON_CHARS_MAX: usize = 240;

/// The destination of rows. It has at most one open import.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Target {
    /// A table, a cell or a counter.
    Table(String),
    /// A declared command.
    Verb(String),
}

/// Names an import.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Id {
    /// Its destination.
    pub target: Target,
    /// Of its input. A client without the input cannot act on the import.
    pub input: Digest,
}

/// A question to the host.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Request {
    /// Asks for all open imports.
    List,
    /// Removes an open import, whatever its input is.
    Cancel(Target),
    /// Asks for the [`Shape`] of a table.
    Describe(String),
    /// Asks whether the program can decode these values as commands.
    Check(Vec<Row>),
    /// Continues one import.
    Step(Id, Step),
    /// Asks for all counters and sequences. The grant names this table.
    Counters(String),
    /// Asks whether a command with one of these marks has run. See [`Step::Run`].
    Recall(Vec<Digest>),
    /// Removes these marks.
    Unmark(Vec<Digest>),
}

/// A part of an import.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
#[expect(missing_docs, reason = "the fields have the meanings of `Progress` and `Row`")]
pub enum Step {
    /// Opens the import, unless the state knows it.
    Begin { rows: u64, existing: Existing },
    /// Adds rows to the hidden table.
    Add { position: u64, rows: Vec<Row>, form: Form },
    /// Makes the rows of the hidden table visible, with their indexes.
    Commit { existing: Existing },
    /// Executes the bytes before the request as a command. If that succeeds, the state keeps the mark, a
    /// digest of the row. A request of format 11 ends before it.
    Run {
        position: u64,
        line: u64,
        #[borsh(deserialize_with = "unless_ended")]
        mark: Option<Digest>,
    },
    /// Passes a row whose command has ended with a fault.
    Skip { position: u64, problem: Problem },
    /// Asks for a page of problems.
    Problems { after_line: u64 },
    /// Removes all but the numbers of a complete import, since problems may quote rows.
    Close,
    /// Removes the import, also a closed one.
    Forget,
    /// Raises a counter to at least this number, if the commit would succeed now. It precedes the commit,
    /// since a running command may have drawn a lower number and not yet written its row.
    Advance { counter: Count, existing: Existing },
}

/// The treatment of the rows that a table has. Format 11 has the first two as a `bool`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Existing {
    /// The table must be empty.
    Refuse,
    /// They are deleted.
    Replace,
    /// They stay, and no imported row may conflict with one.
    Keep,
}

/// A counter or a sequence.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Count {
    /// Of its collection.
    pub name: String,
    /// The last number that it gave out.
    pub number: u64,
}

/// An imported row that cannot stand beside the rows of the table.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Conflict {
    /// The [`key_digest`] of the imported row.
    pub key: Digest,
    /// For people.
    pub reason: String,
}

/// A row of the input.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Row {
    /// Its first line, counted from 1.
    pub line: u64,
    /// Empty for a command.
    pub key: Vec<u8>,
    /// As the program reads it.
    pub value: Vec<u8>,
}

/// How a table stores imported values.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Form {
    /// Unchanged, for the rows of an export.
    Given,
    /// As the program would write them, with its defaults. Indexes see only stored fields.
    Completed,
}

/// A row that was refused.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Problem {
    /// As [`Row::line`].
    pub line: u64,
    /// For people.
    pub reason: String,
    /// The [`key_digest`] of an earlier row with which it conflicts.
    pub earlier: Option<Digest>,
}

/// What a table takes.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Shape {
    /// Otherwise its values are bytes.
    pub is_json: bool,
    /// The JSON Schema of a value. Empty if it is not known.
    pub schema: String,
}

/// How far an import has come. The state stores it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Progress {
    /// The import.
    pub id: Id,
    /// Number of all its rows.
    pub rows: u64,
    /// Number of rows that were taken or refused.
    pub position: u64,
    /// Number of refused rows.
    pub problems: u64,
    /// Whether the table has its rows, or all commands have run.
    pub is_complete: bool,
    /// Whether a client has reported its result.
    pub is_closed: bool,
    /// The agreed time of its last change.
    pub changed: Timestamp,
    /// Of the release, the migrations and the indexes for which the hidden table was filled.
    pub program: Digest,
    /// Of all that the program has made of the rows. Replicas compare it as a part of the reply.
    pub contents: Digest,
}

/// The reply to a [`Request`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Answer {
    /// To most steps.
    Progress(Progress),
    /// The imports that are open, or that were removed.
    Imports(Vec<Progress>),
    /// To [`Request::Describe`].
    Shape(Shape),
    /// In the order of their lines.
    Problems(Vec<Problem>),
    /// The request has had no effect.
    Refused(Refusal),
    /// To [`Request::Counters`].
    Counters(Vec<Count>),
    /// The place of the first of the marks that the state has, or had before [`Request::Unmark`].
    Marked(Option<u32>),
}

/// The reason why a request has no effect.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, BorshSerialize, BorshDeserialize)]
#[expect(missing_docs, reason = "each has its text")]
pub enum Refusal {
    #[error("only an atomic program with declared commands takes imports")]
    Unsupported,
    #[error("the administrator has not granted this import, or the grant has expired")]
    NotGranted,
    #[error("the request does not fit the import")]
    Malformed,
    #[error("the program has no such table; it has: {}", .0.join(", "))]
    NoSuchTable(Vec<String>),
    #[error("the table is not empty")]
    NotEmpty,
    #[error("an import of other rows is open, at row {position} of {rows}")]
    OtherInput { position: u64, rows: u64 },
    #[error("too many imports are open")]
    TooMany,
    #[error("the import was cancelled, or another run has finished it")]
    NotOpen,
    #[error("the program has changed since the import began")]
    Released,
    #[error("line {} cannot run now: {}", .0.line, .0.reason)]
    NoRoom(Problem),
    #[error("{count} of the rows conflict with rows of the table")]
    Conflicts { count: u64, first: Vec<Conflict> },
}

impl Request {
    /// The command with `head`, which begins with [`MARK`].
    #[must_use]
    pub fn after(&self, head: &[u8]) -> Vec<u8> {
        [head, &encode(self), &(head.len() as u64).to_le_bytes(), END].concat()
    }

    #[inline]
    #[doc(hidden)]
    pub fn is_in(command: &[u8]) -> bool {
        command.starts_with(MARK) && command.ends_with(END)
    }

    /// Reverses [`Request::after`].
    #[must_use]
    pub fn of(command: &[u8]) -> Option<(&[u8], Request)> {
        let (both, length) = command.strip_suffix(END)?.split_last_chunk()?;
        let (head, request) = both.split_at_checked(u64::from_le_bytes(*length).try_into().ok()?)?;
        Some((head, borsh::from_slice(request).ok()?))
    }

    /// Whether its caller must be [`GRANTED`].
    #[must_use]
    pub fn needs_grant(&self) -> bool {
        self.table().is_some() || matches!(self, Request::List | Request::Cancel(_))
    }

    /// The table that its grant must name.
    #[must_use]
    pub fn table(&self) -> Option<&str> {
        match self {
            Request::Describe(table) | Request::Counters(table) => Some(table),
            Request::Cancel(target) | Request::Step(Id { target, .. }, _) => target.table(),
            Request::List | Request::Check(_) | Request::Recall(_) | Request::Unmark(_) => None,
        }
    }
}

impl Answer {
    #[doc(hidden)]
    pub fn reply(&self) -> Vec<u8> {
        [HEAD, &encode(self)].concat()
    }

    /// `None` for any other reply.
    #[must_use]
    pub fn of(reply: &[u8]) -> Option<Answer> {
        borsh::from_slice(reply.strip_prefix(HEAD)?).ok()
    }
}

impl Target {
    /// `None` for a verb.
    #[must_use]
    pub fn table(&self) -> Option<&str> {
        matches!(self, Target::Table(_)).then(|| self.name())
    }

    /// Of the table or the verb.
    #[must_use]
    pub fn name(&self) -> &str {
        let (Target::Table(name) | Target::Verb(name)) = self;
        name
    }
}

impl Problem {
    /// Cuts a long reason.
    pub fn new(line: u64, reason: impl fmt::Display) -> Problem {
        Problem { line, reason: reason.to_string().chars().take(REASON_CHARS_MAX).collect(), earlier: None }
    }
}

fn unless_ended(reader: &mut impl io::Read) -> io::Result<Option<Digest>> {
    let mut tag = [0];
    if reader.read(&mut tag)? == 0 {
        Ok(None)
    } else {
        Option::deserialize_reader(&mut io::Read::chain(&tag[..], reader))
    }
}

/// Stands for a key of any length.
#[must_use]
pub fn key_digest(key: &[u8]) -> Digest {
    Digest::of_bulk(b"SMRCLOUD-IMPORTED-KEY-V1", key)
}
