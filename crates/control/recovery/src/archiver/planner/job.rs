//! The work that the planner hands out, and its outcomes.

use smr_archive::{Point, Reuse, Span};
use smr_crypto::Digest;
use smr_records::archive::{Restorable, StoredBase};
use smr_replica::ended::EndedSlot;
use smr_wire::Slot;

use crate::archiver::stored::Era;

/// At most one job of each kind runs. Of several failures, `status` shows that of the first kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    Open,
    Log,
    Survey,
    Watch,
    Program,
    Base,
    Expire,
    Check,
}

impl Kind {
    pub(super) const ALL: [Kind; 8] = [
        Kind::Open,
        Kind::Log,
        Kind::Survey,
        Kind::Watch,
        Kind::Program,
        Kind::Base,
        Kind::Expire,
        Kind::Check,
    ];

    pub(super) fn may_run_beside(self, other: Kind) -> bool {
        match (self.min(other), self.max(other)) {
            _ if self == other => false,
            // The archive may have another key afterwards.
            (Kind::Open, later) => later != Kind::Log,
            // Listing the log takes minutes, and so does deleting a day of it. A restore needs these sooner.
            (Kind::Log | Kind::Program, _) | (_, Kind::Program) | (Kind::Base, Kind::Expire) => true,
            // A check may take hours. The other jobs change or read what the planner knows of the bases.
            (_, later) => later == Kind::Check,
        }
    }

    pub(super) fn verb(self) -> &'static str {
        match self {
            Kind::Open => "open the archive",
            Kind::Log => "upload the log",
            Kind::Survey | Kind::Watch => "list the archive",
            Kind::Program => "upload the program",
            Kind::Base => "take a base",
            Kind::Expire => "delete expired objects",
            Kind::Check => "read the archive back",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Job {
    /// Reads credentials and passphrase, and creates the archive if there is none.
    Open,
    Log(Vec<EndedSlot>),
    /// Lists the whole archive, which should reach this slot.
    Survey(Option<Slot>),
    /// Looks whether the base after this slot still exists.
    Watch(Slot),
    Program(Digest, Reuse),
    Base(BaseJob),
    Expire,
    Check,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BaseJob {
    pub(crate) era: Era,
    pub(crate) reuse: Reuse,
    /// The service had ended this slot before, so the checkpoint cannot be earlier.
    pub(crate) floor: Slot,
    /// That of the log which it makes needless.
    pub(super) replay_us: u64,
}

#[derive(Debug)]
pub(crate) enum Outcome {
    Opened,
    Logged { span: Span, bytes: u64, replay_us: u64 },
    Surveyed { expected: Option<Slot>, spans: Vec<Restorable>, base: Option<StoredBase>, catalog: Catalog },
    Watched { is_there: bool },
    Program { digest: Digest, bytes: u64 },
    Based { job: BaseJob, point: Point, bytes: u64 },
    Expired,
    Checked { damage: Vec<String> },
}

/// What the archive holds, beyond the notes.
#[derive(Debug, Default)]
pub(crate) struct Catalog {
    /// Of the last base. `None` also if its header cannot be read.
    pub(crate) era: Option<Era>,
    /// Of the log after the last base.
    pub(crate) replay_us: u64,
}

/// A cautious guess at the time in which a restore fetches and executes a piece. `steps` are its slots and
/// commands. The high cost of a byte also bounds the memory of a restore.
pub(crate) fn replay_us(steps: u64, bytes: u64) -> u64 {
    steps.saturating_mul(200).saturating_add(bytes).saturating_add(20_000)
}
