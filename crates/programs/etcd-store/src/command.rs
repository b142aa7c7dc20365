//! The commands. None contains another, so decoding needs no recursion.

use std::cmp::Ordering;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::auth::{Auth, Caller};
use crate::reply::{Entry, Origin, Point, Position};
pub use crate::span::Span;
use crate::upkeep::Upkeep;

/// The first word of each command.
const VERB: &[u8] = b"etcd ";

/// Most steps of a transaction in a bundle, and most comparisons of each.
const BUNDLED_STEPS_MAX: usize = 8;

/// In place of a tag: a [`Caller`] follows, and then the command.
const WITH_CALLER: u8 = u8::MAX;

/// Its [`Reply`](super::Reply) has the result that is named here, or else `()`.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Command {
    /// Does nothing. Each reply has the revision.
    Revision,
    /// Gives a [`Listing`](super::Listing).
    Range(Range),
    /// Continues a listing that was cut, and gives one without a count.
    Rest {
        /// The keys that are left. Its revision has no meaning.
        range: Range,
        /// That of the first listing.
        at: Point,
    },
    /// Gives the [`Changes`](super::Changes) from this point on. Those of a large deletion come late, so the
    /// page may be empty and end where it begins.
    Changes(Point),
    /// Gives a part of the large value of this change, as `Vec<u8>`.
    Part(Point, u8),
    /// Gives the bytes of all keys with their history, as `u64`.
    Size,
    /// Gives [`Executed`](super::Executed).
    Txn(Vec<Op>),
    /// Forgets the history before this revision.
    Compact(i64),
    /// Gives the terms that hold.
    Grant(Terms),
    /// Gives the terms of the lease.
    Renew {
        /// Of the lease.
        id: i64,
        /// As in [`Terms`].
        margin_ms: u32,
    },
    /// Deletes a lease and its keys.
    Revoke(i64),
    /// Gives [`Leased`](super::Leased).
    Lease {
        /// Of the lease.
        id: i64,
        /// The first key to list, if any.
        keys_from: Option<Vec<u8>>,
    },
    /// Gives a [`Page`](super::Page) of ids.
    Leases {
        /// The first id to list.
        from: i64,
    },
    /// Stores a piece of a command that is too large.
    Upload {
        /// A random number.
        id: u128,
        /// From 0.
        index: u16,
        /// The piece.
        bytes: Vec<u8>,
    },
    /// Executes the command of an upload, and gives its result.
    Join {
        /// Of the upload.
        id: u128,
    },
    /// Closes an unused store for all but the import.
    BeginImport,
    /// Stores keys with their revisions.
    Import(Vec<Entry>),
    /// Opens the store above the revision of its source.
    EndImport {
        /// At which the source was read.
        revision: i64,
        /// They begin now.
        leases: Vec<Terms>,
    },
    /// A timer: deletes an upload that was not joined.
    Abandon {
        /// Of the upload.
        id: u128,
    },
    /// A timer: deletes compacted changes.
    Sweep,
    /// A timer: revokes this lease if its time is over.
    Expire(i64),
    /// A timer: advances the clock of the leases.
    Tick,
    /// Does nothing, through the log. A gateway may ask with it whether the service knows the commands below.
    Upgraded,
    /// Counts the keys of a range, and lists some. Gives an `Option` of [`Scanned`](super::Scanned).
    Count {
        /// The keys that are left.
        range: Range,
        /// That of the first listing, if this continues one. The reply then has no revisions.
        at: Option<Point>,
    },
    /// Like [`Command::Rest`], but gives an `Option` of [`Scanned`](super::Scanned), and no revisions.
    List {
        /// The keys that are left. Its revision has no meaning.
        range: Range,
        /// That of the first listing.
        at: Point,
    },
    /// Like [`Command::Changes`], but gives a [`Survey`](super::Survey).
    Survey(Point),
    /// A timer: writes the next tombstones of a large deletion.
    Bury,
    /// Gives the time to live of each lease in seconds, as `Vec<i64>`, with 0 for one that does not exist.
    RenewAll {
        /// At most [`RENEWED_MAX`](super::RENEWED_MAX).
        ids: Vec<i64>,
        /// As in [`Terms`].
        margin_ms: u32,
    },
    /// Reads or changes users, roles and tokens.
    Auth(Auth),
    /// The member list, alarms and holds.
    Upkeep(Upkeep),
    /// Moves another store in.
    Transfer(Transfer),
    /// Gives a [`Page`](super::Page) of [`Terms`].
    LeaseTerms {
        /// The first id to list.
        from: i64,
    },
    /// Runs encoded commands in turn, and gives their encoded replies. Those beyond the last reply have not
    /// run, for lack of room or because they are not of [this kind](Command::bundle).
    Bundle(Bundle, Vec<Vec<u8>>),
}

/// A kind of commands that may be sent as one. Rights and the quota treat all of a kind alike.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Bundle {
    /// Reads of one key at the current revision.
    Lookups,
    /// Short transactions on single keys, with a put.
    Writes,
}

impl Command {
    /// The bytes for the service.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = VERB.to_vec();
        smr_wire::encode_onto(&mut bytes, self);
        bytes
    }

    /// Adds a caller to the result of [`Command::encode`].
    #[must_use]
    pub fn with_caller(bytes: &[u8], caller: &Caller) -> Vec<u8> {
        let command = bytes.strip_prefix(VERB).unwrap_or_default();
        [VERB, &[WITH_CALLER], &smr_wire::encode(caller), command].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Command> {
        borsh::from_slice(Command::split(bytes)?.1).ok()
    }

    pub(crate) fn caller(bytes: &[u8]) -> Caller {
        Command::split(bytes).map_or(Caller::Anonymous, |(caller, _)| caller)
    }

    fn split(bytes: &[u8]) -> Option<(Caller, &[u8])> {
        let all = bytes.strip_prefix(VERB)?;
        let Some(mut rest) = all.strip_prefix(&[WITH_CALLER]) else { return Some((Caller::Anonymous, all)) };
        Some((Caller::deserialize(&mut rest).ok()?, rest))
    }

    /// The kind of bundle that it may join.
    #[must_use]
    pub fn bundle(&self) -> Option<Bundle> {
        let is_short = |op: &Op| match op {
            Op::If(all, _) => all.len() <= BUNDLED_STEPS_MAX && all.iter().all(|it| it.span.end.is_empty()),
            Op::Range(range) | Op::Delete(range) => range.is_lookup(),
            Op::Put(put) => put.value.is_some(),
            Op::Skip(_) => true,
        };
        match self {
            Command::Range(range) => range.is_lookup().then_some(Bundle::Lookups),
            Command::Txn(ops) if ops.len() <= BUNDLED_STEPS_MAX && !self.frees_space() => {
                ops.iter().all(is_short).then_some(Bundle::Writes)
            }
            _ => None,
        }
    }

    /// Whether later writes leave its reply unchanged, so that replicas at different slots agree on it.
    pub(crate) fn is_timeless(&self) -> bool {
        matches!(self, Command::Count { at: Some(_), .. } | Command::List { .. })
    }

    /// Whether it changes nothing, so that it may be repeated.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        match self {
            Command::Auth(auth) => auth.only_reads(),
            Command::Txn(ops) => !ops.iter().any(Op::writes),
            Command::Bundle(kind, _) => *kind == Bundle::Lookups,
            Command::Upkeep(command) => *command == Upkeep::Overview,
            Command::Revision | Command::Range(_) | Command::Rest { .. } | Command::Changes(_) => true,
            Command::Transfer(Transfer::Progress) | Command::LeaseTerms { .. } => true,
            Command::Part(..) | Command::Size | Command::Lease { .. } | Command::Leases { .. } => true,
            Command::Upgraded | Command::Count { .. } | Command::List { .. } | Command::Survey(_) => true,
            _ => false,
        }
    }

    /// Whether it only reads the history, in a time that does not grow with the store.
    pub(crate) fn is_quick(&self) -> bool {
        match self {
            Command::Auth(auth) => auth.only_reads(),
            Command::Range(range) => range.is_lookup(),
            Command::Bundle(kind, _) => *kind == Bundle::Lookups,
            Command::Upkeep(command) => *command == Upkeep::Overview,
            Command::Revision | Command::Changes(_) | Command::Part(..) => true,
            Command::Count { .. } | Command::List { .. } | Command::Survey(_) => true,
            _ => false,
        }
    }

    pub(crate) fn frees_space(&self) -> bool {
        match self {
            Command::Auth(auth) => !auth.adds_accounts(),
            Command::Txn(ops) => !ops.iter().any(|op| matches!(op, Op::Put(_))),
            Command::Upkeep(command) => *command != Upkeep::Room,
            Command::Compact(_) | Command::Renew { .. } | Command::Revoke(_) | Command::Bury => true,
            Command::RenewAll { .. } => true,
            Command::Abandon { .. } | Command::Sweep | Command::Expire(_) | Command::Tick => true,
            _ => false,
        }
    }
}

/// A step of an import that continues after an interruption. Each may be repeated, and may come late.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Transfer {
    /// Gives an `Option` of [`Progress`](super::Progress). It has none from the first write of a client on.
    Progress,
    /// Closes an unused store for all but the import from this source.
    Begin(Origin),
    /// Stores those of the leases that are missing. Their time begins with the end of the import.
    Leases(Vec<Terms>),
    /// Stores those of the keys that are missing.
    Keys(Vec<Entry>),
    /// Notes that all keys before this position are stored.
    Mark(Position),
    /// Opens the store above the revision of its source, if it has all keys.
    End,
}

/// A step of a transaction. Branches are jumps, and all conditions see the state before the transaction.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Op {
    /// Skips so many steps unless all comparisons hold.
    If(Vec<Compare>, u32),
    /// Skips so many steps.
    Skip(u32),
    /// Lists entries.
    Range(Range),
    /// Writes a key.
    Put(Put),
    /// Deletes keys, and lists them as they were.
    Delete(Range),
}

impl Op {
    pub(crate) fn writes(&self) -> bool {
        matches!(self, Op::Put(_) | Op::Delete(_))
    }
}

/// Entries to list, in the order of their keys. All keys of the span are counted.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Range {
    /// Their keys.
    pub span: Span,
    /// The current one, unless it is above 0.
    pub revision: i64,
    /// Most entries.
    pub limit: u64,
    /// Whether the entries have their values.
    pub has_values: bool,
}

impl Range {
    /// Whether it reads one key at the current revision.
    #[must_use]
    pub fn is_lookup(&self) -> bool {
        self.span.end.is_empty() && self.revision <= 0
    }

    pub(crate) fn shown(&self, entry: Entry) -> Entry {
        if self.has_values { entry } else { Entry { value: Vec::new(), parts: 0, ..entry } }
    }
}

/// A write of one key.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Put {
    /// The key.
    pub key: Vec<u8>,
    /// `None` keeps the value.
    pub value: Option<Vec<u8>>,
    /// `None` keeps the lease, and 0 is none.
    pub lease: Option<i64>,
    /// Whether to list the previous entry.
    pub lists_previous: bool,
}

/// A condition on all keys of a span.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Compare {
    /// The keys.
    pub span: Span,
    /// The field of their entries, and its operand.
    pub target: Target,
    /// Whether it holds for a field that is less than the operand, equal, and greater.
    pub holds_for: [bool; 3],
}

impl Compare {
    pub(crate) fn accepts(&self, order: Ordering) -> bool {
        let [less, equal, greater] = self.holds_for;
        match order {
            Ordering::Less => less,
            Ordering::Equal => equal,
            Ordering::Greater => greater,
        }
    }
}

/// A field of an [`Entry`], with the operand of a comparison.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Target {
    /// [`Entry::version`].
    Version(i64),
    /// [`Entry::created`].
    Created(i64),
    /// The revision of [`Entry::modified`].
    Modified(i64),
    /// [`Entry::lease`].
    Lease(i64),
    /// [`Entry::value`]. No comparison of it holds for a span without keys.
    Value(Vec<u8>),
}

/// The terms of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Terms {
    /// With 0, the store chooses one.
    pub id: i64,
    /// Its time to live, in seconds.
    pub ttl_s: i64,
    /// Time that it lasts longer, against a primary that plays with the agreed time.
    pub margin_ms: u32,
}
