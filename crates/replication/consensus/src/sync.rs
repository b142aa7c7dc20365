//! Sync messages: positions, waiting entries, missed decisions and view-change votes. All voting engines
//! share them. `C` is the certificate type of the engine.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, View};

use crate::batch::{Batch, Entry};
use crate::checkpoint::CheckpointCertificate;
use crate::consents::Consents;
use crate::decision::{DECISIONS_MAX, Decides, Decision};
use crate::pool::check_parcel;
use crate::refused::Refused;
use crate::verified::{Rules, Verify};
use crate::view_change_votes::ViewChangeVote;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum SyncMessage<C> {
    /// Entries for the next proposer. Sent to all if they were not ordered in time.
    Forward(Vec<Entry>),
    ViewChangeVotes(Vec<ViewChangeVote>),
    /// The position of the sender.
    Status {
        /// The view that the sender is in or on its way to.
        view: View,
        /// Whether that view has begun at the sender.
        installed: bool,
        /// The last slot of the sender's decided prefix.
        decided: Slot,
    },
    /// Requests the decisions after a slot.
    Fetch {
        after: Slot,
    },
    /// Decisions with their certificates. Answers `Fetch`.
    Decided(Vec<Decision<C>>),
    /// The stable checkpoint that replaces the requested decisions, which are pruned. Answers `Fetch`.
    Pruned(CheckpointCertificate),
    /// Requests a batch that may have been voted for in this slot.
    FetchBody {
        slot: Slot,
        digest: Digest,
    },
    /// Answers `FetchBody`.
    Body {
        slot: Slot,
        batch: Batch,
    },
    /// The sender is the primary of this view, and about to end.
    Resigns(View),
    /// The sender's links to this replica are closed or silent; see [`crate::absences`].
    Misses(ReplicaId),
    /// The sender's own consent, or the n-f upon which it votes.
    Consents(Consents),
}

pub const FORWARD_ENTRIES_MAX: usize = 1024;

impl<C: Decides> Verify for SyncMessage<C> {
    fn verify(&self, _: ReplicaId, rules: &Rules<'_>) -> Result<(), Refused> {
        match self {
            SyncMessage::Forward(entries) => {
                check_parcel(entries, FORWARD_ENTRIES_MAX, rules.batch_limits())?;
                Entry::check_passed_on(entries, rules.group, rules.verifier)
            }
            SyncMessage::ViewChangeVotes(votes) => {
                if votes.len() > rules.group.size() {
                    return Err(Refused::Shape);
                }
                votes.iter().try_for_each(|vote| vote.check(rules))
            }
            SyncMessage::Decided(decisions) if decisions.len() > DECISIONS_MAX => Err(Refused::Shape),
            SyncMessage::Decided(decisions) => {
                decisions.iter().try_for_each(|decision| decision.check(rules))
            }
            SyncMessage::Consents(consents) => consents.check(rules),
            SyncMessage::Pruned(certificate) => certificate.check(rules),
            SyncMessage::Body { batch, .. } => batch.check(rules.group, rules.batch_limits(), rules.verifier),
            SyncMessage::Misses(peer) if !rules.group.contains(*peer) => Err(Refused::Shape),
            SyncMessage::Status { .. }
            | SyncMessage::Fetch { .. }
            | SyncMessage::FetchBody { .. }
            | SyncMessage::Resigns(_)
            | SyncMessage::Misses(_) => Ok(()),
        }
    }

    fn asks_for_much(&self) -> bool {
        matches!(self, SyncMessage::Fetch { .. } | SyncMessage::FetchBody { .. } | SyncMessage::Status { .. })
    }
}
