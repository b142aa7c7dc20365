//! The trusted core as a dealer of the service key. It draws the polynomial, so no other part knows it. It
//! encrypts the shares, so they fit. It signs one dealing in each attempt, so its replica can neither alter a
//! dealing nor choose among several. `smr_crypto::dkg` describes the consequences.

use std::io::{self, Read, Write};
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::dkg::{Dealing, DealingSeed, Setup};
use smr_crypto::threshold::{KEY_SHARE_BYTES, KeyShare};
use smr_crypto::{Signature, Verifier};
use smr_wire::ReplicaId;
use zeroize::Zeroizing;

use super::{Refusal, Scope};

/// An attempt at key generation, as a replica describes it to its core. The core cannot check the
/// description. The group refuses dealings by other rules than its own.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Attempt {
    /// Counted from 0. A core deals in ever higher attempts.
    pub number: u32,
    pub setup: Setup,
    /// The share of the current key that the core has to deal. `None` for a new key.
    pub share: Option<PresentShare>,
}

/// A share on its way to the trusted core of its replica, or to the successor of that replica.
#[derive(Clone, Debug)]
pub struct PresentShare(pub Arc<KeyShare>);

impl PartialEq for PresentShare {
    fn eq(&self, other: &PresentShare) -> bool {
        (self.0.index(), self.0.public()) == (other.0.index(), other.0.public())
    }
}

impl Eq for PresentShare {}

impl BorshSerialize for PresentShare {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        writer.write_all(&*self.0.to_secret_bytes())
    }
}

impl BorshDeserialize for PresentShare {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<PresentShare> {
        let mut bytes = Zeroizing::new([0; KEY_SHARE_BYTES]);
        reader.read_exact(&mut *bytes)?;
        let share = KeyShare::from_secret_bytes(&*bytes);
        share.map(|share| PresentShare(Arc::new(share))).ok_or(io::ErrorKind::InvalidData.into())
    }
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct AttestedDealing {
    pub attempt: u32,
    pub dealing: Dealing,
    pub attestation: Signature,
}

impl AttestedDealing {
    /// Whether the core of `scope` made this dealing by the rules `setup`. Always false in protocols without
    /// cores, where a replica's signature is not enough.
    pub fn verify(&self, scope: &Scope<'_>, setup: &Setup, verifier: &Verifier) -> bool {
        let statement = scope.deal(self.attempt, setup, &self.dealing);
        let core = scope.group.core(scope.replica);
        core.is_some_and(|core| verifier.verify(core, &statement, &self.attestation))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Dealer {
    /// The seed of the next dealing. Earlier ones are deleted, so a later intruder learns no earlier dealing.
    seed: DealingSeed,
    /// The highest attempt with a dealing.
    dealt: Option<u32>,
}

impl Dealer {
    pub(super) fn new(seed: DealingSeed) -> Dealer {
        Dealer { seed, dealt: None }
    }

    /// Deals as `me`, once in each attempt.
    pub(super) fn deal(&mut self, me: ReplicaId, attempt: &Attempt) -> Result<Dealing, Refusal> {
        if self.dealt.is_some_and(|last| attempt.number <= last) {
            return Err(Refusal::Dealt);
        }
        let dealing = match &attempt.share {
            None if attempt.setup.validate().is_ok() => Dealing::make(&attempt.setup, me.0, &self.seed.0),
            Some(PresentShare(share))
                if share.index() == me.0 && attempt.setup.validate_for(attempt.setup.dealings).is_ok() =>
            {
                Dealing::of_share(&attempt.setup, share, &self.seed.0)
            }
            _ => return Err(Refusal::Setup),
        };
        (self.dealt, self.seed) = (Some(attempt.number), self.seed.next());
        Ok(dealing)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_crypto::dkg::{Assurance, Ceremony, Command, DecryptionKey, Phase};
    use smr_crypto::{Digest, IdentityKey};
    use smr_wire::client::FaultModel;
    use smr_wire::{ConfigurationNumber, ServiceId};

    use super::super::SoftwareCore;
    use super::*;
    use crate::group::Group;

    fn key(place: u8) -> Arc<IdentityKey> {
        Arc::new(IdentityKey::from_seed(&[place; 32]))
    }

    fn group(service: &[u8]) -> Arc<Group> {
        Arc::new(Group {
            service: ServiceId(Digest::of("TEST", &[service])),
            configuration: ConfigurationNumber(0),
            model: FaultModel::Hybrid,
            faults: 1,
            keys: (0..3).map(|place| key(place).public()).collect(),
            incarnations: (10..13).map(|place| key(place).public()).collect(),
            opening: None,
        })
    }

    fn core(replica: u16) -> SoftwareCore {
        let place = u8::try_from(replica).unwrap();
        SoftwareCore::new(
            group(b"here"),
            8,
            ReplicaId(replica),
            key(10 + place),
            DealingSeed([20 + place; 32]),
        )
    }

    fn attempt(number: u32) -> Attempt {
        let keys = (0..3u8).map(|place| DecryptionKey::from_seed(&[30 + place; 32]).public());
        let setup = Setup {
            context: Digest::of_value("TEST", &number),
            threshold: 2,
            encryption_keys: keys.collect(),
            dealings: 2,
            assurance: Assurance::Attested,
        };
        Attempt { number, setup, share: None }
    }

    #[test]
    fn dealings_of_cores_make_a_key_and_hold_for_their_group_dealer_and_attempt_only() {
        let mut ceremony = Ceremony::new(attempt(0).setup);
        for replica in [2, 0] {
            let dealt = core(replica).deal(&attempt(0)).unwrap();
            let (here, elsewhere, setup) = (group(b"here"), group(b"elsewhere"), attempt(0).setup);
            let later = here.renewed(ConfigurationNumber(1), here.incarnations.clone());
            let coreless = Group { model: FaultModel::Crash, ..Group::clone(&here) };
            let scope = Scope { group: &here, window_slots: 8, replica: ReplicaId(replica) };
            let verify = |dealt: &AttestedDealing, scope: &Scope<'_>, setup: &Setup| {
                dealt.verify(scope, setup, &Verifier::new(1))
            };
            assert!(verify(&dealt, &scope, &setup));
            assert!(
                verify(&dealt, &Scope { group: &later, ..scope.clone() }, &setup),
                "an attempt may outlive one"
            );
            assert!(!verify(&dealt, &Scope { group: &elsewhere, ..scope.clone() }, &setup));
            assert!(!verify(&dealt, &Scope { group: &coreless, ..scope.clone() }, &setup));
            assert!(!verify(&dealt, &Scope { replica: ReplicaId(1), ..scope.clone() }, &setup));
            assert!(!verify(&dealt, &scope, &Setup { threshold: 1, ..setup.clone() }));
            assert!(!verify(&AttestedDealing { attempt: 1, ..dealt.clone() }, &scope, &setup));
            let mut altered = dealt.clone();
            altered.dealing.shares[1][0] ^= 1;
            assert!(!verify(&altered, &scope, &setup));
            ceremony.apply(replica, Command::Deal(dealt.dealing)).unwrap();
        }
        assert_eq!(ceremony.phase(), Phase::Closed);
    }

    #[test]
    fn a_core_deals_once_in_an_attempt_and_never_in_an_earlier_one_under_any_rules() {
        let mut core = core(1);
        let first = core.deal(&attempt(3)).unwrap();
        assert_eq!(core.deal(&attempt(3)), Err(Refusal::Dealt));
        let other = Attempt { number: 3, ..attempt(4) };
        assert_eq!(core.deal(&other), Err(Refusal::Dealt));
        assert_eq!(core.deal(&attempt(2)), Err(Refusal::Dealt));
        let second = core.deal(&attempt(4)).unwrap();
        assert_ne!(first.dealing.commitment, second.dealing.commitment, "each has its own polynomial");
    }

    #[test]
    fn rules_by_which_there_is_no_key_cost_a_core_nothing() {
        let mut core = core(1);
        let mut bad = attempt(0);
        bad.setup.threshold = 4;
        assert_eq!(core.deal(&bad), Err(Refusal::Setup));
        bad.setup = Setup { encryption_keys: Vec::new(), ..attempt(0).setup };
        assert_eq!(core.deal(&bad), Err(Refusal::Setup));
        assert!(core.deal(&attempt(0)).is_ok());
    }

    #[test]
    fn a_core_deals_only_the_share_of_its_own_replica_and_only_by_valid_rules() {
        let share = |index: u8| {
            let mut bytes = [1; KEY_SHARE_BYTES];
            bytes[..2].copy_from_slice(&[index, 0]);
            Some(PresentShare(Arc::new(KeyShare::from_secret_bytes(&bytes).unwrap())))
        };
        let (own, foreign) =
            (Attempt { share: share(1), ..attempt(0) }, Attempt { share: share(2), ..attempt(0) });
        let bad = Attempt { setup: Setup { threshold: 4, ..own.setup.clone() }, ..own.clone() };
        let mut core = core(1);
        assert_eq!([core.deal(&foreign), core.deal(&bad)], [Err(Refusal::Setup), Err(Refusal::Setup)]);
        let received: Attempt = borsh::from_slice(&borsh::to_vec(&own).unwrap()).unwrap();
        assert!(received == own && received != foreign);
        assert!(core.deal(&received).is_ok());
    }
}
