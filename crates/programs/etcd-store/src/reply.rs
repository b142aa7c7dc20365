//! The replies, and the entries in them.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::{Key, KeyBytes};

use crate::auth::Denial;

/// The reply to each command.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Reply {
    /// That of the store after the command.
    pub revision: i64,
    /// The lowest revision for which clients may ask.
    pub compacted: i64,
    /// The encoded result.
    pub result: Result<Vec<u8>, Refusal>,
}

/// The reason why a command has had no effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Refusal {
    /// The revision is compacted.
    Compacted,
    /// The store has not reached the revision.
    FutureRevision,
    /// A put is to keep the value or lease of a key that does not exist.
    KeyNotFound,
    /// No lease has the id.
    LeaseNotFound,
    /// A lease has the id.
    LeaseExists,
    /// The time to live is too long.
    TtlTooLarge,
    /// A key, a transaction or an upload is too large.
    TooLarge,
    /// An upload is incomplete, a key is put twice, or an import has not begun or has impossible revisions.
    Malformed,
    /// An import runs, or has broken off.
    Importing,
    /// An import needs a store that was never used.
    Used,
    /// The command has to wait for large deletions that are pending. It may be repeated.
    Deleting,
    /// The rules for users and roles forbid the command.
    Denied(Denial),
    /// An alarm of the kind [`NoSpace`](super::AlarmKind::NoSpace) is active.
    NoSpace,
    /// An alarm of the kind [`Corrupt`](super::AlarmKind::Corrupt) is active.
    Corrupt,
}

impl From<Denial> for Refusal {
    fn from(denial: Denial) -> Refusal {
        Refusal::Denied(denial)
    }
}

/// A position in the history: that of a change, or the moment before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Point {
    /// The revision.
    pub revision: i64,
    /// The changes of a revision count from 0.
    pub index: u32,
}

impl Point {
    /// Before all changes of `revision`.
    #[must_use]
    pub const fn before(revision: i64) -> Point {
        Point { revision, index: 0 }
    }
}

impl KeyBytes for Point {
    type Of = Point;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Owned([&*self.revision.key_bytes(), &self.index.to_be_bytes()].concat())
    }
}

impl Key for Point {
    fn from_key_bytes(bytes: &[u8]) -> Option<Point> {
        let (revision, index) = bytes.split_at_checked(size_of::<i64>())?;
        Some(Point { revision: i64::from_key_bytes(revision)?, index: u32::from_key_bytes(index)? })
    }
}

/// A key after a change.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Entry {
    /// The key.
    pub key: Vec<u8>,
    /// The revision that has created it.
    pub created: i64,
    /// The change.
    pub modified: Point,
    /// The number of puts since its creation; 0 if the change has deleted it.
    pub version: i64,
    /// 0 for none.
    pub lease: i64,
    /// Empty if the value has parts.
    pub value: Vec<u8>,
    /// The number of parts of a large value; see [`Command::Part`](super::Command::Part).
    pub parts: u8,
}

/// The entries of a [`Range`](super::Range).
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Listing {
    /// That of the store after this operation.
    pub revision: i64,
    /// The moment at which the entries were read.
    pub at: Point,
    /// The number of all keys in the span.
    pub count: u64,
    /// The first entries; [`Command::Rest`](super::Command::Rest) gives the others.
    pub entries: Page<Entry>,
}

/// A part of a range. There is none if its first key alone takes too long; the log has to read it then.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Scanned {
    /// Its count covers the keys before `next`. It has no revision.
    pub listing: Listing,
    /// The key with which the next part begins.
    pub next: Option<Vec<u8>>,
}

/// The beginning of a list.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Page<T> {
    /// Possibly none.
    pub items: Vec<T>,
    /// Whether the reply has had no room for further ones.
    pub is_cut: bool,
}

impl<T: BorshSerialize> Page<T> {
    /// Takes items from the `room` of a reply.
    pub(crate) fn of(all: impl IntoIterator<Item = T>, room: &mut usize) -> Page<T> {
        let mut items = Vec::new();
        for item in all {
            let Some(left) = room.checked_sub(smr_wire::encoded_len(&item)) else {
                return Page { items, is_cut: true };
            };
            *room = left;
            items.push(item);
        }
        Page { items, is_cut: false }
    }
}

/// The results of a transaction, in the order of its executed steps.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Executed {
    /// Whether each condition has held.
    pub branches: Vec<bool>,
    /// One for each range, put and delete.
    pub listings: Vec<Listing>,
}

/// A change, as a watcher gets it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Event {
    /// After the change.
    pub entry: Entry,
    /// Before its revision.
    pub previous: Option<Entry>,
}

/// All changes between two points.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Changes {
    /// Before the first one.
    pub from: Point,
    /// After the last one. It may lie within a revision.
    pub next: Point,
    /// In order.
    pub events: Vec<Event>,
}

impl Changes {
    /// Reads an event of the [stream](super::STREAM). It has the first changes of one revision.
    #[must_use]
    pub fn of_event(json: &[u8]) -> Option<Changes> {
        let text = json.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
        borsh::from_slice(&BASE64_STANDARD.decode(text).ok()?).ok()
    }
}

/// The history from a point on, for a reader that may not need the events of a large deletion.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Survey {
    /// They end before the next large deletion. Within one, they reach to its end and have no events.
    pub changes: Changes,
    /// Within a large deletion, its lowest and its highest key.
    pub deleted: Option<[Vec<u8>; 2]>,
}

/// How far a [`Transfer`](super::Transfer) has come.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Progress {
    /// Its source.
    pub origin: Origin,
    /// Where it continues, or `None` after its end.
    pub position: Option<Position>,
    /// The number of stored leases.
    pub leases: u64,
}

/// The source of an import.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Origin {
    /// Differs from that of other sources.
    pub fingerprint: [u8; 32],
    /// At which it is read.
    pub revision: i64,
    /// The number of its keys.
    pub keys: u64,
}

/// A position among the keys of a source, in the order in which it gives them.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Position {
    /// The number of keys before it.
    pub keys: u64,
    /// The last of them.
    pub last_key: Vec<u8>,
}

/// The state of a lease.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Leased {
    /// Its time to live, in seconds.
    pub ttl_s: i64,
    /// The whole seconds that are left of it.
    pub left_s: i64,
    /// Its keys.
    pub keys: Page<Vec<u8>>,
}
