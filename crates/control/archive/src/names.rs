//! The names of objects. They have all that the timeline and the retention need, so a list suffices for both.
//! Numbers have a fixed width, so names sort as their numbers do. Objects with other names are left alone.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_wire::{Slot, Timestamp};

use crate::cipher::random;

pub(crate) const KEY: &str = "key";
pub(crate) const BASES: &str = "bases/";
pub(crate) const PROGRAMS: &str = "programs/";
pub(crate) const LOG: &str = "log/";
pub(crate) const DIGESTS: &str = "digests/";
pub(crate) const PACKS: &str = "packs/";

/// Manifests come first, so a deletion in this order leaves none without its packs.
pub(crate) const FOLDERS: [&str; 5] = [BASES, PROGRAMS, LOG, DIGESTS, PACKS];

const DIGITS: usize = 20;

/// The end of a slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Point {
    /// The slot.
    pub slot: Slot,
    /// Its agreed time.
    pub time: Timestamp,
}

/// A complete state in an archive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Base {
    /// The last slot that the state includes.
    pub point: Point,
    /// When its upload began, by the clock of the writer.
    pub made: Timestamp,
    nonce: u64,
}

/// Consecutive slots in an archive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Piece {
    /// Its first slot.
    pub first: Point,
    /// Its last slot.
    pub last: Point,
    /// Before compression.
    pub bytes: u64,
    nonce: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Pack {
    /// When its upload began.
    pub(crate) made: Timestamp,
    nonce: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Program {
    pub(crate) digest: Digest,
    pub(crate) made: Timestamp,
    nonce: u64,
}

/// Makes a name unique, so an upload can be repeated and never replaces another one.
pub(crate) fn nonce() -> u64 {
    u64::from_le_bytes(random())
}

pub(crate) fn name<const N: usize>(folder: &str, numbers: [u64; N]) -> String {
    format!("{folder}{}", numbers.map(|number| format!("{number:0DIGITS$}")).join("-"))
}

fn numbers<const N: usize>(folder: &str, name: &str) -> Option<[u64; N]> {
    let read = |digits: &str| digits.parse().ok().filter(|_| digits.len() == DIGITS);
    name.strip_prefix(folder)?.split('-').map(read).collect::<Option<Vec<u64>>>()?.try_into().ok()
}

fn point(slot: u64, time: u64) -> Point {
    Point { slot: Slot(slot), time: Timestamp(time) }
}

/// Whether an archive has given an object this name.
pub(crate) fn is_known(name: &str) -> bool {
    Base::parse(name).is_some()
        || Piece::parse(name).is_some()
        || Pack::parse(name).is_some()
        || Program::parse(name).is_some()
}

impl Base {
    pub(crate) fn new(point: Point, made: Timestamp) -> Base {
        Base { point, made, nonce: nonce() }
    }

    pub(crate) fn name(&self) -> String {
        name(BASES, [self.point.slot.0, self.point.time.0, self.made.0, self.nonce])
    }

    pub(crate) fn parse(name: &str) -> Option<Base> {
        let [slot, time, made, nonce] = numbers(BASES, name)?;
        Some(Base { point: point(slot, time), made: Timestamp(made), nonce })
    }
}

impl Piece {
    pub(crate) fn new(first: Point, last: Point, bytes: u64) -> Piece {
        Piece { first, last, bytes, nonce: nonce() }
    }

    pub(crate) fn name(&self) -> String {
        let Piece { first, last, bytes, nonce } = *self;
        name(LOG, [last.slot.0, last.time.0, first.slot.0, first.time.0, bytes, nonce])
    }

    pub(crate) fn parse(name: &str) -> Option<Piece> {
        let [last, last_time, first, first_time, bytes, nonce] = numbers(LOG, name)?;
        Some(Piece { first: point(first, first_time), last: point(last, last_time), bytes, nonce })
    }
}

impl Pack {
    pub(crate) fn new(made: Timestamp) -> Pack {
        Pack { made, nonce: nonce() }
    }

    /// In [`PACKS`] or [`DIGESTS`].
    pub(crate) fn name(&self, folder: &str) -> String {
        name(folder, [self.made.0, self.nonce])
    }

    pub(crate) fn parse(name: &str) -> Option<Pack> {
        let [made, nonce] = numbers(PACKS, name).or_else(|| numbers(DIGESTS, name))?;
        Some(Pack { made: Timestamp(made), nonce })
    }
}

impl Program {
    pub(crate) fn new(digest: Digest, made: Timestamp) -> Program {
        Program { digest, made, nonce: nonce() }
    }

    pub(crate) fn name(&self) -> String {
        format!("{}-{}", name(PROGRAMS, [self.made.0, self.nonce]), self.digest)
    }

    pub(crate) fn parse(name: &str) -> Option<Program> {
        let (name, digest) = name.rsplit_once('-')?;
        let [made, nonce] = numbers(PROGRAMS, name)?;
        Some(Program { digest: digest.parse().ok()?, made: Timestamp(made), nonce })
    }
}
