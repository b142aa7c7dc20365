//! The commands with which gateways maintain a store. None changes a key or the revision.

use borsh::{BorshDeserialize, BorshSerialize};

/// Its reply has the result that is named here, or else `()`.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Upkeep {
    /// Gives an [`Overview`].
    Overview,
    /// Lists a gateway for [`Member::LISTED_MS`].
    Attend(Member),
    /// Also a timer: removes the gateway with this id.
    Leave(u64),
    /// Gives whether the alarm was active before, as `bool`.
    Activate(Alarm),
    /// Gives the same.
    Disarm(Alarm),
    /// Does nothing, but counts as a write. So the service refuses it beyond the quota.
    Room,
    /// Keeps the history from this revision on for 10 s more, if a sweep is about to delete it.
    Hold(i64),
}

/// The gateways and alarms of a store.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Overview {
    /// The oldest one is first.
    pub members: Vec<Member>,
    /// Those that were activated.
    pub alarms: Vec<Alarm>,
}

/// A gateway in the member list.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Member {
    /// The gateway chooses it.
    pub id: u64,
    /// For its callers.
    pub urls: Vec<String>,
    /// Identifies its loopback interface, if the URLs hold only there.
    pub loopback: Option<u64>,
}

impl Member {
    /// Time after which an entry lapses.
    pub const LISTED_MS: u64 = 30_000;
}

/// It affects the whole store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Alarm {
    /// Any number; it only distinguishes alarms.
    pub member: u64,
    /// Its effect.
    pub kind: AlarmKind,
}

/// Each kind refuses all that the ones above it refuse.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub enum AlarmKind {
    /// Refuses puts and new leases.
    NoSpace,
    /// Refuses deletions, revocations and compactions.
    Corrupt,
}
