//! Leaving a view and beginning the next.
//!
//! Upon f+1 view-change votes, a replica leaves its view. It shows the votes to all, and reports its
//! undecided slots. Upon a quorum of such reports, the next primary begins its view.

use smr_wire::View;

use super::{Beginning, Message, NewView, Pbft, ViewChange};
use crate::protocol::EngineObservation;
use crate::quorum::QuorumCertificate;
use crate::record::Record;
use crate::state::VotingEngine as _;

impl Pbft {
    pub(super) fn keep_change(&mut self, change: ViewChange) {
        self.changes.insert(change.author, change);
        let on_the_way = self.changes.values().filter(|change| change.to >= self.state.view).count();
        self.state.gather(on_the_way);
        self.begin_if_able();
    }

    pub(super) fn view_change(&self) -> ViewChange {
        let (to, ledger) = (self.state.view, &self.state.ledger);
        let claims = ledger.window.iter().filter_map(|(_, place)| place.claim(to)).collect();
        ViewChange::sign(&self.state.local, to, ledger.decided(), ledger.prefix_proof(), claims)
    }

    /// Handles a view change with valid signatures.
    pub(super) fn on_view_change(&mut self, change: ViewChange) {
        self.state.fetch_last_decisions(change.author, change.decided);
        let newer = self.changes.get(&change.author).is_none_or(|kept| kept.to <= change.to);
        if newer && change.to >= self.state.view {
            self.keep_change(change);
        }
    }

    /// As primary of a view that has not begun: begins it once a quorum has left for it.
    fn begin_if_able(&mut self) {
        let (view, quorum) = (self.state.view, self.state.local.group.quorum());
        let for_it = self.changes.values().filter(|change| change.to == view);
        let changes: Vec<ViewChange> = for_it.take(quorum).cloned().collect();
        if !self.state.installed && self.is_primary() && changes.len() == quorum {
            self.install(NewView::sign(&self.state.local, view, changes));
        }
    }

    /// Handles the beginning of a view. Any replica may pass it on, because the primary signed it.
    pub(super) fn on_new_view(&mut self, new_view: NewView) {
        if !self.state.has_begun(new_view.view) {
            self.install(new_view);
        }
    }

    fn install(&mut self, new_view: NewView) {
        self.state.install(new_view.view);
        // The primary announces one beginning only, and every vote in the view depends on it.
        self.state.effects.persist(Record::Began(new_view.clone()));
        if self.is_primary() {
            self.state.effects.broadcast(Message::NewView(new_view.clone()));
        }
        self.beginning = Beginning::of(&new_view);
        self.new_view = Some(new_view);
        self.proposed = self.beginning.decided;
        self.changes.retain(|_, change| change.to > self.state.view);
        let (view, primary) = (self.state.view, self.primary());
        self.state.effects.report(EngineObservation::Installed { view, primary });
        if self.is_primary() {
            self.fetch_bodies();
        } else {
            self.state.forward_all(primary);
        }
        self.vote_reached();
    }
}

impl super::SlotState {
    /// The highest certificate for a batch that may have been decided here before view `to`: that of a
    /// decision, else the prepare certificate. A late replica may know a decision of view `to` or a later
    /// one, which does not matter for the beginning of `to`.
    fn claim(&self, to: View) -> Option<QuorumCertificate> {
        let decided = self.decision.as_ref().map(|(certificate, _)| certificate);
        let prepared = self.prepared.as_ref().map(|(certificate, _)| certificate);
        [decided, prepared].into_iter().flatten().find(|claim| claim.ballot.view < to).cloned()
    }
}
