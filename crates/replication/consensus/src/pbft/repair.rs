//! Repair of lost messages: a replica repeats votes that others seem to lack, and fetches batches that it
//! lacks itself. The network may drop, repeat and reorder messages.

use super::{Message, Pbft};
use crate::quorum::{Ballot, Phase};
use crate::sync::SyncMessage;

/// Most open slots whose votes are repeated in one status period.
const REPEAT_SLOTS_MAX: usize = 8;

impl Pbft {
    /// Repeats this replica's votes in the first open slots, after a period without decisions.
    pub(super) fn repeat_votes(&mut self) {
        let (me, is_primary) = (self.state.local.me, self.is_primary());
        for (slot, place) in self.state.ledger.window.iter().take(REPEAT_SLOTS_MAX) {
            let prepare = place.prepares.of(me).filter(|(view, _, _)| *view == self.state.view);
            if let Some((view, digest, signature)) = prepare {
                let proposal = place.proposal.clone().filter(|(v, _)| *v == view && is_primary);
                let ballot = Ballot { phase: Phase::Prepare, view, slot, digest };
                self.state.effects.broadcast(match proposal {
                    Some((_, batch)) => Message::Proposal { view, slot, batch, signature },
                    None => Message::Vote { ballot, signature },
                });
            }
            if let Some((view, digest, signature)) = place.commits.of(me) {
                let ballot = Ballot { phase: Phase::Commit, view, slot, digest };
                self.state.effects.broadcast(Message::Vote { ballot, signature });
            }
        }
    }

    /// Requests the missing batches that this replica must propose as primary.
    pub(super) fn fetch_bodies(&mut self) {
        for (slot, digest) in self.beginning.digests.iter().map(|(slot, digest)| (*slot, *digest)) {
            let is_open = self.state.ledger.window.contains(slot);
            if is_open && self.state.body(slot, &digest).is_none() {
                self.state.effects.broadcast(SyncMessage::FetchBody { slot, digest });
            }
        }
    }
}
