//! The records from which a replica resumes after a crash, in the order of events.
//!
//! A *promise* is on disk before any message that depends on it leaves the replica. The other records spare a
//! restarted replica some fetching. If trusted cores remember the votes, the disk holds no votes and views.
//!
//! Each engine has records of its own. They differ in three proofs: that a view began (`B`), that a vote was
//! allowed (`G`), and that a slot is decided (`D`). [`crate::registry`] wraps the proofs for the disk.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::{ConfigurationNumber, Slot, View};

use crate::batch::Batch;
use crate::quorum::{Ballot, QuorumCertificate};
use crate::view_change_votes::ViewChangeVote;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Record<B, G, D> {
    /// The replica sends no more votes in earlier views.
    Entered {
        view: View,
        /// The view-change votes on which it left, if there were any. A replica that missed them could stay
        /// in the earlier view for ever, so this one repeats them.
        view_votes: Vec<ViewChangeVote>,
    },
    /// The replica, as coordinator of this view, announces its beginning. It does so only once.
    Begins(View),
    Began(B),
    /// The replica votes for this ballot. Boxed, because it is larger than the other variants.
    Voted(#[borsh(bound(deserialize = "G: BorshDeserialize + Clone"))] Box<Vote<G>>),
    /// A quorum prepared this ballot, and the replica votes to commit it.
    Prepared(QuorumCertificate),
    /// This batch may have been decided in the slot, and others rely on this replica to have it.
    Held {
        slot: Slot,
        batch: Batch,
    },
    /// This slot and all before it are decided.
    Decided {
        slot: Slot,
        proof: D,
        /// The decided batch, unless an earlier record has it.
        batch: Option<Batch>,
    },
    Sealed(Seal),
    /// The replica votes for the checkpoint at this slot. Others may then prune their logs. So all decisions
    /// up to it are on disk first, although the disks of a quorum have them too.
    Reached(Slot),
    /// The replica, as primary of this view, sends proposals that are not on its disk yet. After a restart
    /// it proposes nothing more in the view.
    ProposesAhead(View),
    /// The replica has executed a slot. Engines neither write nor read this record and the next one.
    Executed(Results),
    /// Earlier records of [`Record::Executed`] for these slots no longer count.
    Retracted {
        first: Slot,
        last: Slot,
    },
}

/// What the commands of a slot did on this replica. A replay is compared with it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Results {
    pub slot: Slot,
    /// The first bytes of the digest of the log up to the slot.
    pub history: u64,
    /// The first bytes of the digest of the program that executed it.
    pub program: u64,
    /// A hash of the reply and the writes of each command.
    pub commands: Vec<u64>,
}

/// A seal: the replica votes no more in a configuration that the administrator is about to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Seal {
    pub configuration: ConfigurationNumber,
    /// No slot above this one is decided any more, except for those that already are.
    pub slot: Slot,
    /// Digest of the restart certificate that ends the configuration, once the replica has one. It accepts no
    /// other.
    pub order: Option<Digest>,
}

/// The first vote of a replica for a batch in a view.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Vote<G> {
    pub ballot: Ballot,
    pub batch: Batch,
    pub ground: G,
}

impl<B, G, D> Record<B, G, D> {
    /// The slot of the record. A checkpoint at or above the slot replaces the record. Records without a slot
    /// are replaced by those of [`crate::Protocol::standing`].
    pub fn slot(&self) -> Option<Slot> {
        match self {
            Record::Entered { .. }
            | Record::Begins(_)
            | Record::Began(_)
            | Record::Sealed(_)
            | Record::ProposesAhead(_) => None,
            Record::Voted(vote) => Some(vote.ballot.slot),
            Record::Prepared(certificate) => Some(certificate.ballot.slot),
            Record::Held { slot, .. } | Record::Decided { slot, .. } | Record::Reached(slot) => Some(*slot),
            Record::Executed(Results { slot, .. }) | Record::Retracted { last: slot, .. } => Some(*slot),
        }
    }

    /// The same record with its proof converted.
    ///
    /// # Errors
    /// The proof is one of another engine.
    pub fn convert<B2, G2, D2>(self) -> Result<Record<B2, G2, D2>, Unfit>
    where
        B2: TryFrom<B>,
        G2: TryFrom<G>,
        D2: TryFrom<D>,
    {
        Ok(match self {
            Record::Entered { view, view_votes } => Record::Entered { view, view_votes },
            Record::Begins(view) => Record::Begins(view),
            Record::Began(proof) => Record::Began(proof.try_into().map_err(|_| FOREIGN)?),
            Record::Voted(vote) => {
                let Vote { ballot, batch, ground } = *vote;
                let ground = ground.try_into().map_err(|_| FOREIGN)?;
                Record::Voted(Box::new(Vote { ballot, batch, ground }))
            }
            Record::Prepared(certificate) => Record::Prepared(certificate),
            Record::Held { slot, batch } => Record::Held { slot, batch },
            Record::Decided { slot, proof, batch } => {
                Record::Decided { slot, proof: proof.try_into().map_err(|_| FOREIGN)?, batch }
            }
            Record::Sealed(seal) => Record::Sealed(seal),
            Record::Reached(slot) => Record::Reached(slot),
            Record::ProposesAhead(view) => Record::ProposesAhead(view),
            Record::Executed(results) => Record::Executed(results),
            Record::Retracted { first, last } => Record::Retracted { first, last },
        })
    }
}

/// The stored records contradict each other, so the replica cannot resume.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the records on disk contradict each other: {0}; votes may be lost, so this replica must not run")]
pub struct Unfit(pub &'static str);

/// A record that the engine never writes.
pub const FOREIGN: Unfit = Unfit("a record of another protocol");

#[cfg(test)]
pub(crate) mod tests {
    use super::Record;

    /// What a store may hold of `written`: before it writes the `standing` records again, after that, and
    /// when it has deleted their earlier copies.
    pub(crate) fn as_stored<B: Clone, G: Clone, D: Clone>(
        written: &[Record<B, G, D>],
        standing: &[Record<B, G, D>],
    ) -> [Vec<Record<B, G, D>>; 3] {
        let of_slots = written.iter().filter(|record| record.slot().is_some());
        [written.to_vec(), [written, standing].concat(), of_slots.chain(standing).cloned().collect()]
    }
}
