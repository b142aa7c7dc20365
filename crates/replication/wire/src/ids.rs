//! Newtypes for ids and counts. Arithmetic on them is a named method, so that a slot is never added to a
//! view.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, PublicKey};

macro_rules! counter {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, BorshSerialize, BorshDeserialize,
            Serialize, Deserialize,
        )]
        pub struct $name(pub $inner);

        impl $name {
            /// The next value. Saturates at the end of the range, which no service reaches.
            #[must_use]
            pub const fn next(self) -> $name {
                $name(self.0.saturating_add(1))
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}", self.0)
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}{}", stringify!($name), self.0)
            }
        }
    };
}

counter! {
    /// Position in the total order, from 1. Slot 0 means "before the first slot".
    Slot(u64)
}
counter! {
    /// Number of a view, from 0. Each view has one primary.
    View(u64)
}
counter! {
    /// Number of a set of key shares. In epoch 0 the service has no key yet.
    Epoch(u32)
}
counter! {
    /// Number of a configuration, from 0. Each configuration has its own set of voting incarnations.
    ConfigurationNumber(u32)
}
counter! {
    /// Index of a replica in the list of members, from 0.
    ReplicaId(u16)
}
counter! {
    /// Number of a command within a session, from 1. Each is executed at most once.
    RequestNumber(u64)
}
counter! {
    /// Id of a session; see [`SessionId::opened`].
    SessionId(u64)
}
counter! {
    /// Milliseconds since 1970 on the clock of a machine, or in the time that the replicas agree on.
    Timestamp(u64)
}

impl Slot {
    /// The slot `count` positions later.
    #[must_use]
    pub const fn plus(self, count: u64) -> Slot {
        Slot(self.0.saturating_add(count))
    }

    /// The slot `count` positions earlier, or slot 0.
    #[must_use]
    pub const fn minus(self, count: u64) -> Slot {
        Slot(self.0.saturating_sub(count))
    }

    /// Number of slots from `earlier` to this one; 0 if this one is not later.
    #[must_use]
    pub const fn since(self, earlier: Slot) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The slots after `self` up to and including `last`, in ascending order.
    pub fn up_to(self, last: Slot) -> impl DoubleEndedIterator<Item = Slot> + use<> {
        (self.0.saturating_add(1)..=last.0).map(Slot)
    }
}

impl ReplicaId {
    /// The index of the replica in a list of all members.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    /// The replica at `index` in a list of all members. A group has at most 65,535.
    #[must_use]
    pub fn at(index: usize) -> ReplicaId {
        ReplicaId(u16::try_from(index).unwrap_or(u16::MAX))
    }
}

impl SessionId {
    /// The session that entry `index` of `slot` opened. A slot has fewer than 65,536 entries, and slots stay
    /// below 2^48, so each session has an id of its own.
    #[must_use]
    pub const fn opened(slot: Slot, index: u16) -> SessionId {
        SessionId((slot.0 << 16) | index as u64)
    }

    /// Lowest index in the id of a new session. Clients of the protocol may take a lower one as proof that
    /// the service keeps no idempotency keys.
    pub const INDEX_MIN: u16 = 1 << 14;

    /// The highest byte in the id of stale reads. No slot below 2^47 opens such a session.
    pub const STALE_MARK: u64 = 0xfe;
}

impl Timestamp {
    /// Milliseconds since `earlier`; 0 if this time is not later.
    #[must_use]
    pub const fn since(self, earlier: Timestamp) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The time `ms` milliseconds later.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Timestamp {
        Timestamp(self.0.saturating_add(ms))
    }
}

/// Id of a service: the digest of its genesis, so that it commits to members and settings.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Debug,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(transparent)]
pub struct ServiceId(pub Digest);

/// Id of a client: its public key.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Debug,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(transparent)]
pub struct ClientId(pub PublicKey);

impl std::fmt::Display for ServiceId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl std::fmt::Display for ClientId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
