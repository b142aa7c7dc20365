//! The grant for a zone's supervisor. With its own key, the supervisor readmits the replicas of its zone, and
//! the administrator's key can stay offline.
//!
//! ```text
//!   administrator: grant (service, zone key, replicas, until)                    signed once
//!   zone key:      readmission certificate (replica, configuration, incarnation)
//!   log:           accepts both together, until the agreed time passes the end of the grant
//! ```

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_wire::{ServiceId, Timestamp};

use crate::membership::readmission_certificate::ReadmissionCertificate;
use crate::signed;

signed! {
    tag = "SMRCLOUD-ZONE-V1";
    /// "Until `until`, `key` may readmit the replicas with these identity keys." So a grant does not extend
    /// to replicas that take their places later.
    pub struct ZoneGrant {
        /// The public key of the zone's supervisor.
        pub key: PublicKey,
        pub replicas: BTreeSet<PublicKey>,
        pub until: Timestamp,
    }
}

impl ZoneGrant {
    /// Checks that the grant lets its key act on the replica with this identity key at the time `now`.
    ///
    /// # Errors
    /// It does not.
    pub fn check(
        &self,
        service: ServiceId,
        administrator: &PublicKey,
        replica: &PublicKey,
        now: Timestamp,
    ) -> Result<(), BadGrant> {
        if !self.replicas.contains(replica) {
            Err(BadGrant::OtherZone)
        } else if now > self.until {
            Err(BadGrant::Ended)
        } else if !self.verify(service, administrator) {
            Err(BadGrant::Forged)
        } else {
            Ok(())
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadGrant {
    #[error("this replica is not of the zone that the grant is for")]
    OtherZone,
    #[error("the grant of this zone has ended; `smrcloud zone grant` makes another one")]
    Ended,
    #[error("the current key of this service's administrator did not sign the grant")]
    Forged,
}

/// A readmission certificate that a zone's supervisor has signed, and its grant.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct ZoneReadmission {
    pub readmission: ReadmissionCertificate,
    pub grant: ZoneGrant,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::{genesis, key};
    use smr_consensus::ProtocolName;
    use smr_crypto::Digest;

    #[test]
    fn a_grant_is_valid_for_its_service_its_replicas_and_its_time() {
        let genesis = genesis(ProtocolName::Minbft, 1);
        let (service, administrator) = (genesis.service(), genesis.administrator);
        let grant = |by| {
            let replicas = [key(1).public()].into();
            ZoneGrant::sign(&key(by), service, key(60).public(), replicas, Timestamp(100))
        };
        let check = |grant: &ZoneGrant, service, replica, now| {
            grant.check(service, &administrator, &key(replica).public(), Timestamp(now))
        };
        let good = grant(99);
        assert_eq!(check(&good, service, 1, 100), Ok(()));
        assert_eq!(check(&good, service, 1, 101), Err(BadGrant::Ended));
        assert_eq!(check(&good, service, 2, 100), Err(BadGrant::OtherZone));
        assert_eq!(check(&good, ServiceId(Digest::default()), 1, 100), Err(BadGrant::Forged));
        assert_eq!(check(&grant(1), service, 1, 100), Err(BadGrant::Forged), "signed by a replica");
        let rekeyed = good.check(service, &key(98).public(), &key(1).public(), Timestamp(100));
        assert_eq!(rekeyed, Err(BadGrant::Forged), "another key of the administrator withdraws it");
        let wider = ZoneGrant { replicas: [1, 2].map(|seed| key(seed).public()).into(), ..good.clone() };
        let longer = ZoneGrant { until: Timestamp(200), ..good.clone() };
        let for_another = ZoneGrant { key: key(61).public(), ..good };
        for changed in [wider, longer, for_another] {
            assert_eq!(check(&changed, service, 1, 100), Err(BadGrant::Forged), "{changed:?}");
        }
    }
}
