//! Fetches the next decision at once upon f+1 commit votes for an unknown batch.
//!
//! A primary that withholds its proposals could otherwise keep f correct replicas a status period behind,
//! and reads need their answers (arXiv 2107.11144).

use smr_wire::{Slot, Timestamp};

use super::Pbft;
use crate::state::OpenSlot as _;
use crate::sync::SyncMessage;

/// Time after which a fetch is repeated, in ms. It is also the pause after a needless one, so a backup that
/// is merely slow gets few batches twice.
const PAUSE_MS: u64 = 50;

/// The last fetch.
#[derive(Clone, Debug, Default)]
pub(super) struct Withheld {
    slot: Slot,
    /// A further vote repeats it, since the voter may not have had the decision yet.
    votes: usize,
    at: Timestamp,
    /// Voters are asked in turn.
    turn: usize,
    was_needless: bool,
}

impl Withheld {
    pub(super) fn note_proposal(&mut self, slot: Slot) {
        self.was_needless |= slot <= self.slot;
    }

    fn is_due(&self, slot: Slot, votes: usize, now: Timestamp) -> bool {
        let has_news = !self.was_needless && (slot, votes) > (self.slot, self.votes);
        has_news || now.0.abs_diff(self.at.0) >= PAUSE_MS
    }
}

impl Pbft {
    pub(super) fn fetch_withheld(&mut self) {
        let (group, after, at) = (&self.state.local.group, self.decided(), self.state.clock);
        let slot = after.next();
        let Some(place) = self.state.ledger.window.get(slot).filter(|it| it.decision.is_none()) else {
            return;
        };
        let voters = Vec::from_iter(place.commits.iter().filter(|(voter, view, digest)| {
            *voter != group.primary_of(*view)
                && place.commits.count(*view, digest) >= group.one_correct()
                && place.body(digest).is_none()
        }));
        let (votes, turn) = (place.commits.iter().count(), self.withheld.turn.wrapping_add(1));
        if !voters.is_empty() && self.withheld.is_due(slot, votes, at) {
            self.withheld = Withheld { slot, votes, at, turn, was_needless: false };
            self.state.effects.send(voters[turn % voters.len()].0, SyncMessage::Fetch { after });
        }
    }
}
