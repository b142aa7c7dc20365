//! The values that each command reads first.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::{Timestamp, encode};

use crate::Encoded;
use crate::auth::AuthStatus;
use crate::leases::Clock;
use crate::reply::{Point, Refusal, Reply};
use crate::upkeep::AlarmKind;

#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Head {
    pub(crate) revision: i64,
    /// Clients may not ask for lower revisions.
    pub(crate) compacted: i64,
    /// The changes of this revision and all later ones are kept, and so is the state after each.
    pub(crate) kept: i64,
    /// The next change that a sweep looks at.
    pub(crate) swept: Point,
    /// The revision with which the sweep of the pending timer ends.
    pub(crate) sweeps_to: Option<i64>,
    pub(crate) clock: Clock,
    /// The number of keys so far, while an import runs.
    pub(crate) imported: Option<u32>,
    #[borsh(serialize_with = "Extension::write", deserialize_with = "Extension::read")]
    pub(crate) extension: Extension,
}

impl Head {
    pub(crate) fn first() -> Head {
        let (swept, clock) = (Point::before(0), Clock::default());
        Head {
            revision: 1,
            compacted: -1,
            kept: 0,
            swept,
            sweeps_to: None,
            clock,
            imported: None,
            extension: Extension::default(),
        }
    }

    /// Continues at `revision`, and forgets the history before it.
    pub(crate) fn skip_to(&mut self, revision: i64) {
        (self.revision, self.compacted, self.kept) = (revision, revision, revision);
    }

    pub(crate) fn is_open(&self) -> Result<(), Refusal> {
        if self.imported.is_none() { Ok(()) } else { Err(Refusal::Importing) }
    }

    pub(crate) fn keeps(&self, revision: i64) -> Result<(), Refusal> {
        if revision >= self.kept { Ok(()) } else { Err(Refusal::Compacted) }
    }

    pub(crate) fn reply(&self, result: Encoded, is_timeless: bool) -> Vec<u8> {
        let (revision, compacted) = if is_timeless { (0, 0) } else { (self.revision, self.compacted) };
        encode(&Reply { revision, compacted, result })
    }
}

/// The fields that most stores never use. They take no bytes until one is used.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Extension {
    /// The first [deletion](crate::deletion) that is pending. All later ones are too.
    pub(crate) deleting: Option<Point>,
    pub(crate) auth: AuthStatus,
    /// The strongest one that is active.
    pub(crate) alarm: Option<AlarmKind>,
    /// The time of the first hold that has delayed the pending sweep.
    pub(crate) held_since: Option<Timestamp>,
}

impl Extension {
    fn write(&self, writer: &mut impl io::Write) -> io::Result<()> {
        if *self == Extension::default() { Ok(()) } else { self.serialize(writer) }
    }

    fn read(reader: &mut impl io::Read) -> io::Result<Extension> {
        let mut first = [0];
        if reader.read(&mut first)? == 0 {
            return Ok(Extension::default());
        }
        Extension::deserialize_reader(&mut io::Read::chain(&first[..], reader))
    }
}
