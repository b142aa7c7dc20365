//! Hands each message of a peer to its handler, except those of the ordering.

use smr_crypto::threshold::SignatureShare;
use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, Slot};

use super::Replica;
use crate::interface::message::PeerMessage;
use crate::replies::Statement;

impl Replica {
    pub(super) fn on_peer(&mut self, from: ReplicaId, message: PeerMessage) {
        match message {
            _ if self.withholds_answer(&message) => {}
            // Only the partner in a planned replacement may send key shares. Reads need `Replica::classify`.
            PeerMessage::KeyShareQuery | PeerMessage::KeyShare(_) | PeerMessage::Reads(_) => {}
            PeerMessage::ShareOn { statement, digest, share } => {
                self.on_share(from, statement, digest, share);
            }
            PeerMessage::Agrees { statement, digest } => {
                if self.wants_share(statement) {
                    self.shares.agree(statement, from, digest);
                    self.on_agreed(statement);
                }
            }
            PeerMessage::Cosigned { slot, digest, signature, share } => {
                self.on_cosigned(from, (slot, digest), signature, share);
            }
            PeerMessage::SignaturesWanted { first } => self.on_signatures_wanted(from, first),
            PeerMessage::SharesWanted { until } => self.on_shares_wanted(until),
            PeerMessage::ReadLeaves(leaves) => self.on_read_leaves(from, &leaves),
            PeerMessage::ReadsDeclined(tickets) => self.on_reads_declined(from, &tickets),
            PeerMessage::ReadQuery { round } => self.on_read_query(from, round),
            PeerMessage::ReadIndex { round, configuration, slot } => {
                self.on_read_index(from, (round, configuration), slot);
            }
            PeerMessage::Results { first, hashes } => self.comparing.hear(from, first, &hashes),
            PeerMessage::HistoryQuery { first, digests } => self.on_history_query(from, first, &digests),
            PeerMessage::History { first, confirmed } => self.on_history(from, first, confirmed),
            PeerMessage::Admitted { configuration, slot, barrier } => {
                self.on_peer_admitted(from, configuration, slot, barrier);
            }
            PeerMessage::SlotResult(result) => self.on_slot_result(from, result),
            PeerMessage::Load(report) => self.on_load(from, report),
            PeerMessage::Probe { nonce } => self.send(from, PeerMessage::Echo { nonce }),
            PeerMessage::Echo { nonce } => self.on_echo(from, nonce),
            PeerMessage::ShareQuery { statement } => {
                self.on_share_query(from, statement);
            }
            PeerMessage::CheckpointVote { checkpoint, signature } => {
                // The sender still votes for a stable checkpoint, so it missed votes of others. They do not
                // repeat them.
                if let Some(certificate) = self.checkpoints.certificate_from(checkpoint.slot) {
                    self.send(from, PeerMessage::Stable(certificate.clone()));
                }
                self.checkpoints.add(from, checkpoint, signature);
                if let Some(certificate) = self.checkpoints.certified(&self.local.group) {
                    self.settle_checkpoint(certificate);
                }
            }
            PeerMessage::Stable(certificate) => self.settle_checkpoint(certificate),
            PeerMessage::Moved(certificate) => self.on_moved(certificate),
            PeerMessage::Reconfigured(order) => self.on_reconfigured(order),
            PeerMessage::StateQuery { above, begun } => self.on_state_query(from, above, begun),
            PeerMessage::StateOffer(offer) => self.on_state_offer(from, offer),
            PeerMessage::LeavesQuery { slot, block } => self.on_leaves_query(from, slot, block),
            PeerMessage::Leaves { slot, leaves, path } => {
                self.transfer.received_leaves(from, slot, leaves, &path);
                self.continue_fetching();
            }
            PeerMessage::ListsQuery { slot, sections } => {
                self.on_lists_query(from, slot, &sections);
            }
            PeerMessage::Lists { slot, lists } => {
                self.transfer.received_lists(from, slot, lists);
                self.continue_fetching();
            }
            PeerMessage::ChunksQuery { slot, places } => {
                self.on_chunks_query(from, slot, &places);
            }
            PeerMessage::Chunks { slot, chunks } => {
                self.transfer.received(from, slot, chunks);
                self.continue_fetching();
            }
        }
    }

    fn on_share(&mut self, from: ReplicaId, statement: Statement, digest: Digest, share: SignatureShare) {
        if self.wants_share(statement) {
            self.shares.add(statement, from, digest, share);
            self.on_agreed(statement);
        }
    }

    fn on_cosigned(
        &mut self,
        from: ReplicaId,
        (slot, digest): (Slot, Digest),
        signature: Signature,
        share: Option<SignatureShare>,
    ) {
        let statement = Statement::Block(slot);
        if self.wants_share(statement) {
            self.shares.cosign(slot, from, digest, signature);
            if let Some(share) = share {
                self.shares.add(statement, from, digest, share);
            }
            self.on_agreed(statement);
        }
    }

    fn wants_share(&self, statement: Statement) -> bool {
        match statement {
            Statement::Block(slot) => self.blocks.wants(slot),
            // Only shares on the current endpoint certificate are useful.
            Statement::Endpoints(..) => self.endpoints_statement() == Some(statement),
            // The sender may have admitted more announcements than this replica.
            Statement::ReplyKeys(epoch, count) => {
                epoch == self.system.epoch() && usize::from(count) <= self.local.group.size()
            }
        }
    }
}
