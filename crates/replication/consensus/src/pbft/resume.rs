//! Resuming after a crash from stored records.

use smr_wire::View;

use super::{Beginning, NewView, Pbft};
use crate::quorum::{Ballot, Phase, QuorumCertificate};
use crate::record::{Unfit, Vote};
use crate::state::OpenSlot as _;
use crate::view_change_votes::ViewChangeVote;

impl Pbft {
    pub(super) fn resume_on_the_way(&mut self, view: View, view_votes: Vec<ViewChangeVote>) {
        self.state.resume_view_votes(view_votes);
        // The current view is stored again from time to time, so this may be a repetition.
        if view <= self.state.view {
            return;
        }
        (self.state.view, self.state.installed) = (view, false);
        self.beginning = Beginning::default();
        self.new_view = None;
    }

    pub(super) fn resume_in(&mut self, new_view: NewView) {
        if self.state.has_begun(new_view.view) {
            return;
        }
        (self.state.view, self.state.installed) = (new_view.view, true);
        self.beginning = Beginning::of(&new_view);
        self.proposed = self.beginning.decided;
        self.new_view = Some(new_view);
    }

    pub(super) fn resume_voted(&mut self, vote: Vote<()>) -> Result<(), Unfit> {
        let Vote { ballot, batch, .. } = vote;
        if ballot.slot <= self.decided() {
            return Ok(());
        }
        let place =
            self.state.ledger.window.entry(ballot.slot).ok_or(Unfit("a vote lies beyond the window"))?;
        place.accept(ballot.view, batch);
        self.sign(ballot);
        Ok(())
    }

    pub(super) fn resume_prepared(&mut self, certificate: QuorumCertificate) -> Result<(), Unfit> {
        let Ballot { slot, digest, .. } = certificate.ballot;
        if slot <= self.decided() {
            return Ok(());
        }
        let place = self.state.ledger.window.entry(slot).ok_or(Unfit("a vote lies beyond the window"))?;
        let batch = place.body(&digest).ok_or(Unfit("a prepared batch is missing"))?;
        let commit = Ballot { phase: Phase::Commit, ..certificate.ballot };
        place.prepared = Some((certificate, batch));
        self.sign(commit);
        Ok(())
    }
}
