//! What the stored records of a replica prove, for an administrator who continues a service after more than f
//! replicas are lost.
//!
//! ```text
//!   Decided with its certificate                       -> this batch is decided in the slot
//!   Prepared with its certificate, or a vote in lanes  -> it may have been decided: a claim
//! ```
//!
//! Claims are used as in a view change. If a batch was decided, a quorum claimed it. So while a quorum is not
//! lost, a surviving replica has that claim, and no claim of a higher view is for another batch.

use smr_crypto::Digest;
use smr_wire::client::FaultModel;
use smr_wire::{Slot, View};

use crate::batch::Batch;
use crate::decision::Decides;
use crate::lanes;
use crate::quorum::{Ballot, Phase, QuorumCertificate};
use crate::record::Record as AnyRecord;
use crate::refused::Refused;
use crate::registry::{Proof, ProtocolName, Record};
use crate::trusted_core::Item;
use crate::verified::Rules;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evidence {
    Decided { slot: Slot, digest: Digest },
    Claimed { slot: Slot, view: View, digest: Digest },
}

/// Reads the records of one replica in their order.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reader {
    /// The last view that the replica entered.
    view: View,
}

impl Reader {
    /// What the next record proves to the members in `rules`. `None` if it says nothing about a slot.
    pub fn read(&mut self, record: &Record, rules: &Rules<'_>) -> Result<Option<Evidence>, Refused> {
        let is_bound = rules.group.is_bound_by_disk();
        Ok(match record {
            AnyRecord::Entered { view, .. } => {
                self.view = self.view.max(*view);
                None
            }
            AnyRecord::Decided { slot, proof, batch } => {
                let digest = match proof {
                    Proof::Solo(()) => batch.as_ref().map(Batch::digest).ok_or(Refused::Certificate)?,
                    Proof::Pbft(certificate) => decided(certificate, rules)?,
                    Proof::Lanes(certificate) => decided(certificate, rules)?,
                };
                Some(Evidence::Decided { slot: *slot, digest })
            }
            AnyRecord::Prepared(certificate) => {
                certificate.check(rules)?;
                let Ballot { slot, view, digest, .. } = certificate.ballot;
                Some(Evidence::Claimed { slot, view, digest })
            }
            AnyRecord::Voted(vote) if is_bound && rules.group.model == FaultModel::Crash => {
                let Ballot { slot, view, digest, .. } = vote.ballot;
                Some(Evidence::Claimed { slot, view, digest })
            }
            // The beginning of the view names it.
            AnyRecord::Held { slot, batch } if is_bound && rules.group.model == FaultModel::Crash => {
                Some(Evidence::Claimed { slot: *slot, view: self.view, digest: batch.digest() })
            }
            _ => None,
        })
    }
}

fn decided(certificate: &impl Decides, rules: &Rules<'_>) -> Result<Digest, Refused> {
    certificate.check_decides(rules)?;
    Ok(certificate.digest())
}

/// The batch in a record, with its slot.
pub fn batch(record: &Record) -> Option<(Slot, &Batch)> {
    match record {
        AnyRecord::Voted(vote) => Some((vote.ballot.slot, &vote.batch)),
        AnyRecord::Held { slot, batch } | AnyRecord::Decided { slot, batch: Some(batch), .. } => {
            Some((*slot, batch))
        }
        _ => None,
    }
}

/// A decision without votes. A replica that resumes from it believes it, because records come from its own
/// disk. No other replica does.
pub fn decision(protocol: ProtocolName, slot: Slot, batch: Batch) -> Record {
    let (view, digest, votes) = (View(0), batch.digest(), Vec::new());
    let proof = match protocol {
        ProtocolName::Solo => Proof::Solo(()),
        ProtocolName::Pbft => {
            let ballot = Ballot { phase: Phase::Commit, view, slot, digest };
            Proof::Pbft(QuorumCertificate { ballot, votes })
        }
        ProtocolName::Paxos | ProtocolName::Mencius | ProtocolName::Minbft | ProtocolName::Ebawa => {
            Proof::Lanes(lanes::Certificate { view, item: Item { slot, digest }, votes: Vec::new() })
        }
    };
    AnyRecord::Decided { slot, proof, batch: Some(batch) }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Verifier;
    use smr_wire::{ReplicaId, Timestamp};

    use super::*;
    use crate::config::Config;
    use crate::pbft::tests::{group_of_four, local};
    use crate::record::Vote;

    fn certificate(phase: Phase, signers: usize) -> QuorumCertificate {
        let (group, _) = group_of_four();
        let digest = Batch::new(Timestamp(1), Vec::new()).digest();
        let ballot = Ballot { phase, view: View(2), slot: Slot(7), digest };
        let vote = |replica: u16| (ReplicaId(replica), local(replica).sign(&ballot.statement(&group)));
        QuorumCertificate { ballot, votes: (0..4).take(signers).map(vote).collect() }
    }

    fn read(record: &Record) -> Result<Option<Evidence>, Refused> {
        let (group, _) = group_of_four();
        let (verifier, config) = (Verifier::new(8), Config::default());
        Reader::default().read(record, &Rules { group: &group, config: &config, verifier: &verifier })
    }

    #[test]
    fn only_certificates_with_the_votes_of_a_quorum_are_evidence() {
        let (slot, view, digest) = (Slot(7), View(2), certificate(Phase::Commit, 3).ballot.digest);
        let decides = |certificate| {
            let proof = Proof::Pbft(certificate);
            read(&AnyRecord::Decided { slot, proof, batch: None })
        };
        assert_eq!(decides(certificate(Phase::Commit, 3)), Ok(Some(Evidence::Decided { slot, digest })));
        assert!(decides(certificate(Phase::Commit, 2)).is_err());
        assert!(decides(certificate(Phase::Prepare, 3)).is_err(), "it is only prepared");
        let prepared = read(&AnyRecord::Prepared(certificate(Phase::Prepare, 3)));
        assert_eq!(prepared, Ok(Some(Evidence::Claimed { slot, view, digest })));
    }

    #[test]
    fn a_vote_of_pbft_is_no_claim_before_a_quorum_prepared_it() {
        let batch = Batch::new(Timestamp(1), Vec::new());
        let ballot = certificate(Phase::Prepare, 0).ballot;
        let vote = Vote { ballot, batch, ground: crate::registry::Ground::Pbft(()) };
        assert_eq!(read(&AnyRecord::Voted(Box::new(vote))), Ok(None));
    }

    #[test]
    fn a_decision_without_votes_convinces_no_other_replica() {
        let made = decision(ProtocolName::Pbft, Slot(7), Batch::nil());
        assert!(read(&made).is_err());
        assert_eq!(batch(&made), Some((Slot(7), &Batch::nil())));
    }
}
