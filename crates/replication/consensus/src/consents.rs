//! The agreement to replace a working primary by a certain other one.
//!
//! ```text
//!   Prefer --> a signed consent, to all --> n-f for one view: shown to all --> each replica votes for it
//! ```
//!
//! A view-change vote is never withdrawn, and counts for each view up to the one that it names. With a lone
//! vote of a correct replica, f faulty ones could choose among these views. A consent expires, and counts for
//! one view only. A replica shows the n-f consents before it votes, so all correct replicas vote or none.
//!
//! A consent expires by its arrival. So a faulty replica can keep some, and show them later. That causes one
//! view change, to a primary that each signer did prefer.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, Timestamp, View};

use crate::group::{Group, LocalReplica};
use crate::refused::Refused;
use crate::verified::Rules;

/// A consent that is not repeated expires after this time, in ms.
const EXPIRY_MS: u64 = 10_000;

/// The signers would leave their working view for `view`.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Consents {
    pub view: View,
    pub signatures: Vec<(ReplicaId, Signature)>,
}

impl Consents {
    pub fn sign(local: &LocalReplica, view: View) -> Consents {
        Consents { view, signatures: vec![(local.me, local.sign(&Consents::statement(&local.group, view)))] }
    }

    pub fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        if self.signatures.len() > rules.group.size() {
            return Err(Refused::Shape);
        }
        let statement = Consents::statement(rules.group, self.view);
        self.signatures
            .iter()
            .try_for_each(|(signer, signature)| rules.signed(*signer, &statement, signature))
    }

    fn statement(group: &Group, view: View) -> Digest {
        group.statement("SMRCLOUD-CONSENT-V1", &view)
    }
}

/// The last consent of each replica, with the time of its arrival.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    last: BTreeMap<ReplicaId, (View, Signature, Timestamp)>,
    agreed: View,
}

impl Tally {
    /// Takes checked consents. Returns n-f for their view, the first time that there are as many.
    pub fn add(&mut self, consents: Consents, group: &Group, clock: Timestamp) -> Option<Consents> {
        let Consents { view, signatures } = consents;
        if view <= self.agreed {
            return None;
        }
        self.last.retain(|_, (.., arrived)| (*arrived..arrived.plus_ms(EXPIRY_MS)).contains(&clock));
        self.last
            .extend(signatures.into_iter().map(|(signer, signature)| (signer, (view, signature, clock))));
        let for_it = self.last.iter().filter(|(_, (named, ..))| *named == view);
        let signatures: Vec<_> = for_it.map(|(signer, (_, signature, _))| (*signer, *signature)).collect();
        (signatures.len() >= group.available()).then(|| {
            self.agreed = view;
            Consents { view, signatures }
        })
    }

    /// The highest view that has had n-f consents.
    pub fn agreed(&self) -> View {
        self.agreed
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Verifier;

    use super::*;
    use crate::Config;
    use crate::pbft::tests::{group_of_four, local};

    #[test]
    fn only_recent_consents_of_different_replicas_for_one_view_add_up() {
        let ((group, _), mut tally) = (group_of_four(), Tally::default());
        let mut add = |signer, view, ms| {
            tally.add(Consents::sign(&local(signer), View(view)), &group, Timestamp(ms)).is_some()
        };
        assert!(!add(0, 2, 0) && !add(1, 2, 1) && !add(1, 2, 2) && !add(2, 3, 3));
        assert!(!add(3, 2, EXPIRY_MS), "the first has expired");
        assert!(add(2, 2, EXPIRY_MS));
        assert!(!add(0, 2, EXPIRY_MS), "they are shown once");
    }

    #[test]
    fn a_consent_counts_only_for_its_view_and_its_signer() {
        let (group, _) = group_of_four();
        let rules = Rules { group: &group, config: &Config::default(), verifier: &Verifier::new(0) };
        let consent = Consents::sign(&local(1), View(2));
        assert_eq!(consent.check(&rules), Ok(()));
        for (view, signer, times) in [(3, 1, 1), (2, 0, 1), (2, 9, 1), (2, 1, 5)] {
            let signatures = vec![(ReplicaId(signer), consent.signatures[0].1); times];
            assert!(Consents { view: View(view), signatures }.check(&rules).is_err());
        }
    }
}
