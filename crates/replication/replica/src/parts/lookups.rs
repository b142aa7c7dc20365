//! The commands of a slot that do not run. They get their outcomes when the slot ends.

use smr_wire::Outcome;
use smr_wire::web::Denial;

use crate::state::idempotency::{Finding, Keyed};
use crate::state::sessions::Key;
use crate::state::web::Question;

/// An envelope whose command does not run. It is answered when its slot ends.
#[derive(Clone, Debug)]
pub(crate) struct Unexecuted {
    pub(crate) key: Key,
    pub(crate) question: Question,
    pub(crate) cause: Cause,
}

#[derive(Clone, Debug)]
pub(crate) enum Cause {
    /// The log has had this number before.
    Resent,
    Ended(Outcome),
    /// Its idempotency key is taken, or has no room.
    Keyed(Box<Keyed>, Finding),
    /// Its new key exceeds the share of a visitor.
    ShareFull,
}

impl Unexecuted {
    pub(crate) fn lacks_room(&self) -> bool {
        matches!(self.cause, Cause::Keyed(_, Finding::Full) | Cause::ShareFull)
    }
}

impl From<Denial> for Cause {
    fn from(denial: Denial) -> Cause {
        Cause::Ended(denial.into())
    }
}

/// The commands of a slot that do not run, and get their outcomes when it ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lookups {
    pub(crate) keys: Vec<Lookup>,
    pub(crate) envelopes: Vec<Unexecuted>,
}

/// A command with a key that does not run.
#[derive(Clone, Debug)]
pub(crate) struct Lookup {
    pub(crate) keyed: Keyed,
    pub(crate) finding: Finding,
    /// Whether the log has had this number before.
    pub(crate) is_resent: bool,
}
