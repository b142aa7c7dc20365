//! Versions of a service's behaviour, and how one is raised.
//!
//! Replicas execute old logs again, and must reach the same state. So the behaviour changes only after the
//! slot with the administrator's signature for the next version:
//!
//! ```text
//!   all n replicas report that they follow version v     status
//!     <- Upgrade (administrator: "all follow v")          from any replica into the log
//!   slot s: version v from the next entry on              a replica that does not follow it halts
//! ```
//!
//! The first release cannot read an `Upgrade`, and ignores it. So the administrator signs it only when no
//! such replica is left.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, IdentityKey, PublicKey, Signature};
use smr_wire::ServiceId;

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
    /// Every service begins with it.
    pub const FIRST: Version = Version(1);

    /// The use of a session determines how long it stays ([`crate::sessions`]), and clients can close it.
    pub const SESSIONS_BY_USE: Version = Version(2);

    /// The log decides on commands: whether they came in time, and what holds if they do not end or have
    /// different results. It also names the program. The state contains whole configurations, and a
    /// configuration ends with reserved slots.
    pub const COMMANDS_DECIDED: Version = Version(3);

    /// Supervisors of zones can readmit replicas ([`crate::zone`]).
    pub const ZONES: Version = Version(4);

    /// The members of the service can change ([`crate::reconfiguration`]).
    pub const MEMBERS: Version = Version(5);

    /// A change of members may lead to a protocol for other kinds of faults. The log decides what clients may
    /// do ([`crate::rights`]). The administrator can order a checkpoint ([`crate::checkpoint_order`]), a new
    /// scheduler ([`crate::scheduling`]), and a new key of its own ([`crate::new_administrator`]). If
    /// machines do not lie, the log accepts requests without a signature. Signatures are valid by another
    /// rule ([`smr_crypto::verifier`]).
    pub const CHANGES: Version = Version(6);

    /// Members receive new shares under new keys, and erase the earlier ones ([`crate::erasure`]).
    pub const ERASURE: Version = Version(7);

    /// A primary of `paxos` sends a proposal while it writes it to disk.
    pub const PROPOSALS_AHEAD: Version = Version(8);

    /// If machines do not lie, contacts answer some reads without a slot.
    pub const READS: Version = Version(9);

    /// The latest version that this program follows.
    pub const LATEST: Version = Version::READS;

    /// This version, if this program follows it.
    pub fn followed(self) -> Result<Version, Outdated> {
        if self <= Version::LATEST { Ok(self) } else { Err(Outdated(self)) }
    }
}

/// For replicas and services that report no version.
impl Default for Version {
    fn default() -> Version {
        Version::FIRST
    }
}

impl std::fmt::Display for Version {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// The service has a version that this program does not follow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the service behaves by version {0}, and this program knows versions up to {latest}: run the program of a later release",
    latest = Version::LATEST
)]
pub struct Outdated(pub Version);

/// The administrator's signature that all replicas of a service follow a version.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Upgrade {
    pub version: Version,
    pub signature: Signature,
}

impl Upgrade {
    pub fn sign(administrator: &IdentityKey, service: ServiceId, version: Version) -> Upgrade {
        Upgrade { version, signature: administrator.sign(&statement(service, version)) }
    }

    /// Whether the administrator of the service signed it.
    pub fn holds(&self, service: ServiceId, administrator: &PublicKey) -> bool {
        administrator.verify(&statement(service, self.version), &self.signature)
    }
}

fn statement(service: ServiceId, version: Version) -> Digest {
    Digest::of_value("SMRCLOUD-UPGRADE-V1", &(service, version))
}

#[cfg(test)]
mod tests {
    use smr_app::state::{Chunk, Section};
    use smr_consensus::ProtocolName;
    use smr_consensus::verified::Rules;
    use smr_crypto::Verifier;
    use smr_wire::ReplicaId;

    use super::*;
    use crate::common::{genesis, key};
    use crate::snapshot::{Snapshot, Unreadable};
    use crate::system::{Applied, SystemCommand, SystemState};

    #[test]
    fn a_version_begins_once_with_the_administrators_signature_in_the_log() {
        let genesis = genesis(ProtocolName::Minbft, 1);
        let (group, verifier) = (genesis.group(), Verifier::new(8));
        let rules = Rules { group: &group, config: &genesis.config.consensus, verifier: &verifier };
        let mut state = SystemState::new(&genesis);
        let mut apply = |upgrade| {
            let command = smr_wire::encode(&SystemCommand::Upgrade(upgrade));
            let applied = state.apply(ReplicaId(1), &command, &genesis, &rules);
            (applied, state.version)
        };
        let word = |by, service, version| Upgrade::sign(&key(by), service, Version(version));
        let service = genesis.service();
        let second = word(99, service, 2);
        for (bad, why) in [
            (word(1, service, 2), "signed by a replica"),
            (word(99, ServiceId(Digest::default()), 2), "for another service"),
            (Upgrade { version: Version(3), ..second }, "for another version"),
            (word(99, service, 1), "it has begun"),
        ] {
            assert_eq!(apply(bad), (None, Version(1)), "{why}");
        }
        assert_eq!(apply(second), (Some(Applied::Upgraded(Version(2))), Version(2)));
        assert_eq!(apply(second), (None, Version(2)), "used up");
    }

    #[test]
    fn replicas_and_services_that_know_no_versions_have_the_first() {
        assert_eq!(Version::default(), SystemState::new(&genesis(ProtocolName::Pbft, 1)).version);
    }

    #[test]
    fn a_state_of_a_later_version_is_refused_before_its_contents_are_read() {
        let later = Version(Version::LATEST.0 + 1);
        let mut state = smr_wire::encode(&SystemState {
            version: later,
            ..SystemState::new(&genesis(ProtocolName::Pbft, 1))
        });
        state.truncate(9);
        let state = Snapshot::of_sections(Section::of_all(&Chunk::before_others(&state)));
        let why = state.read(&genesis(ProtocolName::Pbft, 1)).expect_err("it is of a later version");
        assert_eq!(why, Unreadable::Outdated(Outdated(later)));
        assert!(why.to_string().contains("later release"));
    }
}
