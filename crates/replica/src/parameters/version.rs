//! Versions of a service's behaviour, and how one is raised.
//!
//! Each release has one version. A service begins at the version that its genesis names. Replicas execute old
//! logs again, and must reach the same state. So the behaviour changes only after the slot with the
//! administrator's signature for a later version:
//!
//! ```text
//!   all n replicas report that they follow version v     status
//!     <- Upgrade (administrator: "all follow v")          from any replica into the log
//!   slot s: version v from the next entry on              a replica that does not follow it halts
//! ```
//!
//! Release 0.1.0 cannot read an `Upgrade`, and ignores it. So the administrator signs it only when no
//! such replica is left.

use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_app::Behaviour;

/// Part of the replicated state.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Debug,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(transparent)]
pub struct Version(pub u16);

impl Version {
    /// Release 0.1.0. A genesis that names no version begins with it.
    pub const V0_1_0: Version = Version(1);

    /// Release 0.2.0. No release had the numbers 2 to 8.
    ///
    /// - The use of a session determines how long it stays ([`crate::sessions`]), and clients can close it.
    /// - The log decides on commands: whether they came in time, and what counts if they do not end or have
    ///   different results. It names the program, and what clients may do ([`crate::rights`]).
    /// - The state contains whole configurations, and a configuration ends with reserved slots.
    /// - Members and protocol can change ([`crate::reconfiguration`]). Members then receive new shares under
    ///   new keys, and erase the earlier ones ([`crate::erasure`]).
    /// - The administrator can [order](crate::orders) a checkpoint, a new scheduler, and a new key of its
    ///   own. Supervisors of zones can readmit replicas ([`crate::zone`]).
    /// - Signatures are valid by another rule ([`smr_crypto::verifier`]).
    /// - If machines do not lie, the log accepts requests without a signature, and contacts answer some reads
    ///   without a slot. A primary of `paxos` sends a proposal while it writes it to disk.
    pub const V0_2_0: Version = Version(9);

    /// Release 0.3.0.
    ///
    /// - A genesis can name its version.
    /// - If the first n-f reports on a command differ, the log waits for the others
    ///   ([`crate::settling::waits`]).
    /// - The state keeps [idempotency keys](crate::idempotency), and the id of a session shows this version.
    /// - Stored JSON numbers keep their value.
    /// - Declared commands have a named form and `help`, and a fault names its exception
    ///   ([`smr_app::declared`]).
    /// - Timers may have names. New timers lie in pages, which count towards the size of the state.
    /// - The administrator can order the scheduler [`auto`](crate::scheduling::AUTO).
    /// - Replicas store digests of their results, and compare a replay with them ([`crate::witness`]). A
    ///   service that falls idle takes a checkpoint.
    /// - The administrator can order that migrations are [reversed](crate::orders::reversal).
    /// - Replicas probe each other, and [tune](crate::tuning) their timeouts and open slots.
    pub const V0_3_0: Version = Version(10);

    /// Release 0.4.0.
    ///
    /// - The log [confirms](crate::confirmation) the slots of migrations, and under the setting `confirm` all
    ///   slots with tasks. A genesis can have that setting. The setting `command_ms` limits a command's time.
    /// - The administrator can [order](crate::orders) the pause of a verb, an earlier agreed time, an
    ///   interruption, and the [adoption](crate::adoption) of one replica's state.
    /// - Due timers have a [budget](crate::timers). One that cannot run waits or is parked, and the
    ///   administrator can [order](crate::TimerOrder) changes of timers.
    /// - Streams count the attempts of consumers, and can deliver an event again.
    /// - The state keeps the time of its last command, for migrations.
    /// - No replica is readmitted while a change to or from trusted cores is pending.
    /// - A write of a value without an encoding is a fault.
    /// - Only `state_bytes_max` limits the built-in applications `kv` and `bank`.
    /// - Sequences leave gaps, and a client can shorten the time of its idempotency keys.
    /// - A command can carry the envelope of a [user](crate::web), and its reply then names that envelope.
    /// - The service [purges](crate::purging) stored replies, by an order and by the setting `erasure_ms`.
    pub const V0_4_0: Version = Version(11);

    /// The latest version that this program follows.
    pub const LATEST: Version = Version::V0_4_0;

    /// This version, if this program follows it.
    pub fn followed(self) -> Result<Version, Outdated> {
        self.release().map(|_| self).ok_or(Outdated(self))
    }

    /// How a host executes slots of this version.
    pub fn behaviour(self) -> Behaviour {
        match self {
            _ if self < Version::V0_3_0 => Behaviour::V0_2_0,
            Version::V0_3_0 => Behaviour::V0_3_0,
            _ => Behaviour::V0_4_0,
        }
    }

    /// Whether only development builds before the release of this program had it.
    pub fn is_unreleased(self) -> bool {
        self < Version::LATEST && self.release().is_none()
    }

    /// The version that replicas can share, if each follows one of `latest` and the released ones before it.
    /// It is at most [`Version::LATEST`], since a program must not order a version that it does not know.
    pub fn common(latest: impl IntoIterator<Item = Version>) -> Version {
        let lowest = latest.into_iter().min().unwrap_or_default();
        let mut released = RELEASES.iter().map(|(version, _)| *version);
        released.rfind(|version| *version <= lowest).unwrap_or_default()
    }

    fn release(self) -> Option<&'static str> {
        RELEASES.iter().find(|(version, _)| *version == self).map(|(_, release)| *release)
    }
}

/// The versions that this program follows, in their order.
const RELEASES: [(Version, &str); 4] = [
    (Version::V0_1_0, "0.1.0"),
    (Version::V0_2_0, "0.2.0"),
    (Version::V0_3_0, "0.3.0"),
    (Version::V0_4_0, "0.4.0"),
];

/// For replicas and services that report no version.
impl Default for Version {
    fn default() -> Version {
        Version::V0_1_0
    }
}

/// Users know releases, so messages name the release that has the version.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.release() {
            Some(release) => write!(f, "release {release}"),
            None if self.is_unreleased() => write!(f, "a development build before release 0.2.0"),
            None => write!(f, "a later release than that of this program"),
        }
    }
}

/// The service has a version that this program does not follow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the service behaves as under {0}: {advice}", advice = self.advice())]
pub struct Outdated(pub Version);

impl Outdated {
    fn advice(self) -> String {
        if self.0.is_unreleased() {
            "run it with release 0.2.0 first, which upgrades it, and take a backup there".to_owned()
        } else {
            format!("run a program that is newer than {}", Version::LATEST)
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_app::state::{Chunk, Section};
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::genesis_at;
    use crate::state::snapshot::{Snapshot, Unreadable};
    use crate::state::system::SystemState;

    #[test]
    fn replicas_share_the_latest_released_version_that_all_follow() {
        let common = |latest: [u16; 3]| Version::common(latest.map(Version)).0;
        assert_eq!([[10, 10, 10], [10, 9, 10], [9, 10, 1]].map(common), [10, 9, 1]);
        assert_eq!(common([10, 8, 10]), 1, "no release had it");
        assert_eq!(common([u16::MAX; 3]), Version::LATEST.0);
    }

    #[test]
    fn a_state_of_a_later_or_unreleased_version_is_refused_before_its_contents_are_read() {
        let genesis = genesis_at(Version::V0_1_0, ProtocolName::Pbft, 1);
        let unreleased = (2..=8).map(|number| (Version(number), "run it with release 0.2.0 first"));
        for (version, advice) in unreleased.chain([(Version(Version::LATEST.0 + 1), "later release")]) {
            let mut state = smr_wire::encode(&SystemState { version, ..SystemState::new(&genesis) });
            state.truncate(9);
            let state = Snapshot::of_sections(Section::of_all(&Chunk::before_others(&state)));
            let why = state.read(&genesis).expect_err("this program does not follow it");
            assert_eq!(why, Unreadable::Outdated(Outdated(version)));
            assert!(why.to_string().contains(advice), "{why}");
        }
    }
}
