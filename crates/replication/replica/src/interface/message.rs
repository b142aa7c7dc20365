//! Messages between replicas besides those of the ordering, and the checks that each must pass.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::trusted_core::PresentShare;
use smr_consensus::verified::{Rules, Verified, Verify};
use smr_consensus::{Group, Refused};
use smr_crypto::threshold::SignatureShare;
use smr_crypto::{Digest, PublicKey, Signature, merkle};
use smr_exec::host::tentative::RootHash;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_genesis::parameters::primary_choice::LoadReport;
use smr_state::Chunk;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use crate::interface::reads::{ReadBatch, ReadLeaves, Ticket, check_count};
use crate::replies::Statement;
use crate::state::confirmation::Confirm;
use crate::state::snapshot;

/// Most sections or chunks in a question.
pub const ASKED_MAX: usize = 64;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Message {
    Consensus(smr_consensus::Message),
    Peer(PeerMessage),
}

/// Messages besides those of the ordering. The channel proves the sender.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum PeerMessage {
    /// Asks for the receiver's share on a statement.
    ShareQuery {
        statement: Statement,
    },
    /// "After this slot, my state has this digest."
    CheckpointVote {
        checkpoint: Checkpoint,
        signature: Signature,
    },
    /// The certificate of a stable checkpoint, for a replica that missed votes.
    Stable(CheckpointCertificate),
    /// The certified state with which the sender's configuration began. Sent to a replica in an earlier
    /// configuration.
    Moved(CheckpointCertificate),
    /// Asks for a certified state above a slot.
    StateQuery {
        above: Slot,
        /// The slot of a state that the sender has begun to fetch. The receiver offers the same state if it
        /// still has it.
        begun: Option<Slot>,
    },
    StateOffer(Offer),
    /// Asks for a block of leaves of the Merkle tree: digests of sections; see
    /// [`crate::snapshot::BLOCK_HEIGHT`].
    LeavesQuery {
        slot: Slot,
        block: u32,
    },
    Leaves {
        slot: Slot,
        leaves: Vec<Digest>,
        /// Merkle path from the root over `leaves` to the root of the state.
        path: merkle::Path,
    },
    /// Asks for the digests of the chunks of some sections.
    ListsQuery {
        slot: Slot,
        /// At most [`ASKED_MAX`] sections are answered.
        sections: Vec<u32>,
    },
    /// The chunk digests of the first of these sections: as many as fit, at least one.
    Lists {
        slot: Slot,
        /// Numbers of sections, each with the digests of its chunks.
        #[borsh(deserialize_with = "few")]
        lists: Vec<(u32, Vec<Digest>)>,
    },
    /// Asks for some chunks of a certified state.
    ChunksQuery {
        slot: Slot,
        /// Places of the chunks ([`crate::snapshot::place`]). At most [`ASKED_MAX`] are
        /// answered.
        places: Vec<u32>,
    },
    /// The first of these chunks: as many as fit, at least one.
    Chunks {
        slot: Slot,
        /// The chunks, each with its place.
        #[borsh(deserialize_with = "few")]
        chunks: Vec<(u32, Chunk)>,
    },
    /// The sender's share of the service's signature on a statement, with the digest that it covers. An
    /// invalid share shows when the shares are combined.
    ShareOn {
        statement: Statement,
        digest: Digest,
        share: SignatureShare,
    },
    /// Hashes of what the commands of each slot did, from `first` on. Only for slots that need no
    /// confirmation.
    Results {
        first: Slot,
        hashes: Vec<u64>,
    },
    /// The order with which the members of the sender's configuration began. Sent to a replica in an earlier
    /// configuration, which may not know them.
    Reconfigured(Box<Reconfiguration>),
    /// The sender agrees on the digest of a statement, but joined after the shares for it were dealt.
    Agrees {
        statement: Statement,
        digest: Digest,
    },
    /// Asks for [`PeerMessage::ReadIndex`].
    ReadQuery {
        round: Digest,
    },
    /// The sender has voted for nothing above `slot` that can be decided in `configuration`.
    ReadIndex {
        /// That of the query.
        round: Digest,
        configuration: ConfigurationNumber,
        slot: Slot,
    },
    /// The sender's replay differs from its stored `digests`, from slot `first` on. Asks for
    /// [`PeerMessage::History`].
    HistoryQuery {
        first: Slot,
        digests: Vec<(Slot, u64)>,
    },
    /// The sender has the same digests up to the slot `confirmed`; see [`crate::witness`].
    History {
        /// That of the query.
        first: Slot,
        confirmed: Slot,
    },
    /// Asks for [`PeerMessage::Echo`]; see [`crate::round_trips`].
    Probe {
        nonce: u64,
    },
    Echo {
        /// That of the probe.
        nonce: u64,
    },
    SlotResult(SlotResult),
    /// The last slot that the sender has admitted, and the barrier that it knows after it. It answers a
    /// [`PeerMessage::HistoryQuery`] during an adoption.
    Admitted {
        configuration: ConfigurationNumber,
        slot: Slot,
        barrier: Option<smr_consensus::Barrier>,
    },
    /// A successor asks the member that it replaces for [`PeerMessage::KeyShare`]. Both count only
    /// between the replicas of a [`crate::Pairing`].
    KeyShareQuery,
    KeyShare(PresentShare),
    /// The sender agrees on the digest of a block, and signs it with its reply key.
    Cosigned {
        slot: Slot,
        digest: Digest,
        /// Only a contact that passes it on verifies it.
        signature: Signature,
        share: Option<SignatureShare>,
    },
    /// Asks for [`PeerMessage::Cosigned`] on the block of `first`, and on the next
    /// [`DEMAND_SLOTS`](crate::replies::demand::DEMAND_SLOTS).
    SignaturesWanted {
        first: Slot,
    },
    /// Clients of some contact need the signature of the service on the coming blocks.
    SharesWanted {
        until: Slot,
    },
    /// See [`crate::primary_choice`].
    Load(LoadReport),
    /// Asks for one of the next two about each command.
    Reads(ReadBatch),
    ReadLeaves(ReadLeaves),
    ReadsDeclined(Vec<Ticket>),
}

/// Most roots of a slot that can become suspects at once.
pub const HASHES_MAX: usize = 4096;

/// What the sender's host has reported of an open slot; see [`crate::confirmation`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct SlotResult {
    pub slot: Slot,
    /// The digest of the results on which this one rests.
    pub previous: Digest,
    /// The digest of the outcomes and all changes.
    pub result: Digest,
    pub hashes: Vec<RootHash>,
    /// `None` if machines only crash.
    pub signature: Option<Signature>,
}

/// Reads a list of at most [`ASKED_MAX`] items. Longer lists are refused before they are read, since they
/// could take much more memory than their encoding.
fn few<T: BorshDeserialize, R: io::Read>(reader: &mut R) -> io::Result<Vec<T>> {
    let count = u32::deserialize_reader(reader)? as usize;
    if count > ASKED_MAX {
        let text = format!("{count} items, but a question asks for at most {ASKED_MAX}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    (0..count).map(|_| T::deserialize_reader(reader)).collect()
}

/// A certified state, offered to a lagging replica.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Offer {
    pub certificate: CheckpointCertificate,
    pub count: u32,
    /// Root of the Merkle tree over its sections.
    pub root: Digest,
}

impl Offer {
    fn verify(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        if snapshot::digest(self.count, &self.root) != self.certificate.checkpoint.digest {
            return Err(Refused::Certificate);
        }
        self.certificate.check(rules)
    }
}

impl Verify for PeerMessage {
    fn verify(&self, from: ReplicaId, rules: &Rules<'_>) -> Result<(), Refused> {
        match self {
            PeerMessage::CheckpointVote { checkpoint, signature } => {
                rules.signed(from, &checkpoint.statement(rules.group), signature)
            }
            PeerMessage::Stable(certificate) | PeerMessage::Moved(certificate) => certificate.check(rules),
            PeerMessage::Reads(batch) => batch.verify(rules),
            // The contact verifies the signature, if it needs it.
            PeerMessage::ReadLeaves(signed) => check_count(&signed.leaves),
            PeerMessage::ReadsDeclined(tickets) => check_count(tickets),
            PeerMessage::StateOffer(offer) => offer.verify(rules),
            PeerMessage::SlotResult(SlotResult { hashes, .. }) if hashes.len() > HASHES_MAX => Err(Refused::Shape),
            PeerMessage::SlotResult(SlotResult { slot, previous, result, signature, .. }) => {
                let statement = || Confirm::statement(*slot, &Confirm::chained(*previous, result), rules.group);
                signature.map_or(Ok(()), |signature| rules.signed(from, &statement(), &signature))
            }
            // Only hashes the chunks here. The transfer compares the digests with the expected ones.
            PeerMessage::Chunks { chunks, .. } => {
                chunks.iter().for_each(|(_, chunk)| _ = chunk.digest());
                Ok(())
            }
            PeerMessage::ShareOn { .. }
            | PeerMessage::Agrees { .. }
            | PeerMessage::Cosigned { .. }
            | PeerMessage::SignaturesWanted { .. }
            | PeerMessage::SharesWanted { .. }
            | PeerMessage::ReadQuery { .. }
            | PeerMessage::ReadIndex { .. }
            | PeerMessage::HistoryQuery { .. }
            | PeerMessage::History { .. }
            | PeerMessage::Admitted { .. }
            | PeerMessage::KeyShareQuery
            | PeerMessage::KeyShare(_)
            | PeerMessage::Probe { .. }
            | PeerMessage::Echo { .. }
            | PeerMessage::Load(_)
            | PeerMessage::Results { .. }
            | PeerMessage::ShareQuery { .. }
            | PeerMessage::StateQuery { .. }
            | PeerMessage::LeavesQuery { .. }
            | PeerMessage::Leaves { .. }
            | PeerMessage::ListsQuery { .. }
            | PeerMessage::Lists { .. }
            | PeerMessage::ChunksQuery { .. }
            // The replica checks the administrator's signature.
            | PeerMessage::Reconfigured(_) => Ok(()),
        }
    }

    fn asks_for_much(&self) -> bool {
        matches!(
            self,
            PeerMessage::ChunksQuery { .. }
                | PeerMessage::ListsQuery { .. }
                | PeerMessage::LeavesQuery { .. }
                | PeerMessage::StateQuery { .. }
        )
    }
}

impl Message {
    /// Whether the answer to this message may be much larger than the message.
    pub fn asks_for_much(&self) -> bool {
        match self {
            Message::Consensus(message) => message.asks_for_much(),
            Message::Peer(message) => message.asks_for_much(),
        }
    }
}

#[derive(Clone, Debug)]
pub enum Incoming {
    Consensus(Verified<smr_consensus::Message>),
    Peer(Verified<PeerMessage>),
    /// A message for the voters of another configuration. This replica cannot verify it yet, or never.
    Elsewhere {
        from: ReplicaId,
        /// The key that the channel has proved. In the other configuration, `from` may be another replica.
        channel: PublicKey,
        configuration: ConfigurationNumber,
        message: Box<smr_consensus::Message>,
    },
}

impl Incoming {
    pub(crate) fn sender(&self) -> ReplicaId {
        match self {
            Incoming::Consensus(message) => message.sender(),
            Incoming::Peer(message) => message.sender(),
            Incoming::Elsewhere { from, .. } => *from,
        }
    }

    /// Verifies a message that `from` sent in `configuration`. The key `channel` has proved the sender.
    /// Certificates of the groups `later` count too. Verifying signatures takes time, but may run on any
    /// thread.
    pub fn check(
        from: ReplicaId,
        channel: PublicKey,
        (configuration, message): (ConfigurationNumber, Message),
        rules: &Rules<'_>,
        later: &[Group],
    ) -> Result<Incoming, Refused> {
        Ok(match message {
            Message::Consensus(message) if configuration != rules.group.configuration => {
                Incoming::Elsewhere { from, channel, configuration, message: Box::new(message) }
            }
            Message::Consensus(message) => Incoming::Consensus(Verified::check(from, message, rules)?),
            Message::Peer(message) => {
                let counts = |group: &&Group| {
                    group.contains(from) && message.verify(from, &Rules { group, ..*rules }).is_ok()
                };
                let group = later.iter().find(counts).unwrap_or(rules.group);
                Incoming::Peer(Verified::check(from, message, &Rules { group, ..*rules })?)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_with_more_chunks_than_a_question_may_name_is_refused() {
        let chunks = |count: usize| PeerMessage::Chunks {
            slot: Slot(1),
            chunks: vec![(0, Chunk::new(vec![])); count],
        };
        let read = |message| smr_wire::decode::<PeerMessage>(&smr_wire::encode(&message), 1 << 20);
        assert_eq!(read(chunks(ASKED_MAX)).unwrap(), chunks(ASKED_MAX));
        assert!(read(chunks(ASKED_MAX + 1)).is_err());
    }
}
