//! Leaving a view and beginning the next.
//!
//! Upon f+1 view-change votes, a replica has its core leave the view, and reports the core's votes. Upon a
//! quorum of such reports, the coordinator of the next view announces its beginning. Upon a quorum of
//! acknowledgements, the view begins.

use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, View};

use super::beginning::{Beginning, Ground, NewView, ViewCertificate, ViewChange};
use super::{Asked, Lanes, Message};
use crate::protocol::EngineObservation;
use crate::record::Record;
use crate::refused::Refused;
use crate::state::VotingEngine as _;
use crate::trusted_core::{Item, Operation, Register};

impl Lanes {
    pub(super) fn have_core_leave(&mut self) {
        let to = self.state.view;
        let lanes = self.registers.lanes().to_vec();
        self.ask(Operation::Leave { to }, Asked::Leave { to, lanes });
    }

    /// The core has left for `to`, and reports its registers.
    pub(super) fn on_left(&mut self, to: View, lanes: Vec<Option<Register>>, report: Signature) {
        if self.state.installed || self.state.view != to {
            return;
        }
        let change = self.view_change(to, lanes, report);
        self.state.effects.broadcast(Message::ViewChange(Box::new(change.clone())));
        self.keep_change(change);
    }

    fn keep_change(&mut self, change: ViewChange) {
        self.changes.insert(change.author, change);
        let on_the_way = self.changes.values().filter(|change| change.to >= self.state.view).count();
        self.state.gather(on_the_way);
        self.begin_if_able();
    }

    fn view_change(&self, to: View, lanes: Vec<Option<Register>>, report: Signature) -> ViewChange {
        // An absent replica that is excluded already must not take the blame from another one.
        let absent = self.next_proposers().find(|proposer| self.state.absence_of(*proposer).is_some());
        let mut change = ViewChange {
            author: self.state.local.me,
            to,
            lanes,
            report,
            decided: self.decided(),
            blames: absent.or_else(|| self.pace.slow()),
            proof: self.state.ledger.prefix_proof(),
            grounds: Vec::new(),
            views: Vec::new(),
            signature: Signature([0; 64]),
        };
        let open = change.open();
        change.grounds = open.iter().map(|vote| self.ground(vote)).collect();
        let last = self.beginning.view;
        let shown = |view: View| view == last || open.iter().any(|vote| vote.view == view);
        change.views = self.begun.iter().filter(|(view, _)| shown(**view)).map(|(_, v)| v.clone()).collect();
        change.signed(&self.state.local)
    }

    fn ground(&self, vote: &Register) -> Ground {
        let place = self.state.ledger.window.get(vote.item.slot);
        let ours = place.and_then(|place| place.ours.as_ref());
        let (_, ground) = ours
            .filter(|(view, _)| *view == vote.view)
            .expect("a replica keeps its last vote in an open slot");
        Ground::of(ground.clone())
    }

    /// Handles a view change, which is checked except for the right to propose.
    pub(super) fn on_view_change(&mut self, from: ReplicaId, change: ViewChange) {
        let newer = self.changes.get(&change.author).is_none_or(|kept| kept.to <= change.to);
        if !newer || change.to < self.state.view {
            return;
        }
        if !change.is_right(self.schedule, &self.state.local.group) {
            self.state.effects.report(EngineObservation::Dropped { from, why: Refused::NoRight });
            return;
        }
        self.state.fetch_last_decisions(change.author, change.decided);
        let is_news = self.changes.get(&change.author).is_none_or(|kept| kept.to < change.to);
        self.keep_change(change);
        if is_news {
            self.fetch_bodies();
        }
    }

    /// As coordinator of a view that has not begun: announces its beginning, once a quorum has left for it
    /// and this replica has the batches that they voted for.
    pub(super) fn begin_if_able(&mut self) {
        let (view, group) = (self.state.view, self.state.local.group.clone());
        let coordinates = group.primary_of(view) == self.state.local.me;
        if self.state.installed
            || !coordinates
            || self.registers.begun() >= view
            || self.registers.floor() < view
        {
            return;
        }
        let changes: Vec<ViewChange> = self
            .changes
            .values()
            .filter(|change| change.to == view && self.has_all_of(change))
            .take(group.quorum())
            .cloned()
            .collect();
        if changes.len() == group.quorum() {
            let digest = NewView::digest(view, &changes);
            if self.state.local.group.is_bound_by_disk() {
                self.state.effects.persist(Record::Begins(view));
            }
            self.ask(Operation::Begin { view, digest }, Asked::Begin { view, changes });
        }
    }

    /// Whether this replica has all batches that `change` names, and none of them has a time in the future.
    pub(super) fn has_all_of(&self, change: &ViewChange) -> bool {
        let is_here =
            |item: &Item| item.slot <= self.decided() || self.state.body(item.slot, &item.digest).is_some();
        change.claims().all(|(_, item)| is_here(&item)) && self.is_timely(change)
    }

    /// Whether a correct replica could have voted by now for the batches above the decided prefix, with the
    /// largest allowed difference of clocks. The time of the service never runs backwards, so a batch from
    /// the future would affect all later ones.
    fn is_timely(&self, change: &ViewChange) -> bool {
        let latest = self.state.clock.plus_ms(2 * self.state.config.skew_max_ms);
        change.open().iter().all(|vote| {
            let batch = self.state.body(vote.item.slot, &vote.item.digest);
            batch.is_none_or(|batch| batch.time() <= latest)
        })
    }

    /// Handles the coordinator's `NewView`, which is checked except for the right to propose.
    pub(super) fn on_new_view(&mut self, new_view: NewView) {
        let known = new_view.view == self.state.view && (self.state.installed || self.new_view.is_some());
        if new_view.view < self.state.view || known {
            return;
        }
        let group = self.state.local.group.clone();
        if !new_view.changes.iter().all(|change| change.is_right(self.schedule, &group)) {
            let from = group.primary_of(new_view.view);
            self.state.effects.report(EngineObservation::Dropped { from, why: Refused::NoRight });
            return;
        }
        if new_view.view > self.state.view {
            self.leave(new_view.view);
        }
        let beginning = new_view.beginning(self.schedule, &group, self.state.config.exclusion_slots);
        self.new_view = Some((new_view, beginning));
        self.acknowledge_if_able();
        self.fetch_bodies();
    }

    /// Acknowledges the beginning of the next view, once this replica has the batches that it names. So f+1
    /// replicas have them when the view begins.
    pub(super) fn acknowledge_if_able(&mut self) {
        let Some((_, beginning)) = self.new_view.as_ref().filter(|_| !self.state.installed) else { return };
        let (view, me) = (self.state.view, self.state.local.me);
        if self.acknowledgements.get(&me).is_some_and(|(acknowledged, _, _)| *acknowledged >= view) {
            return;
        }
        let timely =
            self.new_view.iter().all(|(new_view, _)| new_view.changes.iter().all(|c| self.is_timely(c)));
        if !timely || !self.lacking(beginning.items()).is_empty() {
            return;
        }
        let digest = beginning.digest();
        self.write_down_what_it_names();
        let signature =
            self.state.local.sign(&ViewCertificate::statement(view, &digest, &self.state.local.group));
        self.state.effects.broadcast(Message::Acknowledge { view, digest, signature });
        self.on_acknowledge(me, view, digest, signature);
    }

    /// `from` has computed this beginning.
    pub(super) fn on_acknowledge(
        &mut self,
        from: ReplicaId,
        view: View,
        digest: Digest,
        signature: Signature,
    ) {
        if self.acknowledgements.get(&from).is_none_or(|(kept, _, _)| *kept < view) {
            self.acknowledgements.insert(from, (view, digest, signature));
        }
        self.install_if_able();
    }

    pub(super) fn install_if_able(&mut self) {
        let Some((_, beginning)) = self.new_view.as_ref().filter(|_| !self.state.installed) else { return };
        let (digest, quorum) = (beginning.digest(), self.state.local.group.quorum());
        let for_it =
            self.acknowledgements.iter().filter(|(_, (v, d, _))| (*v, *d) == (self.state.view, digest));
        let votes: Vec<(ReplicaId, Signature)> =
            for_it.map(|(author, (_, _, signature))| (*author, *signature)).take(quorum).collect();
        if votes.len() == quorum {
            let certificate = ViewCertificate { beginning: beginning.clone(), votes };
            self.install(certificate);
        }
    }

    /// Handles the certificate that a view has begun.
    pub(super) fn on_begun(&mut self, certificate: ViewCertificate) {
        if !self.state.has_begun(certificate.beginning.view) {
            self.install(certificate);
        }
    }

    fn install(&mut self, certificate: ViewCertificate) {
        let Beginning { view, .. } = certificate.beginning;
        self.state.install(view);
        if self.registers.floor() < view {
            self.have_core_leave();
        }
        self.beginning = certificate.beginning.clone();
        if self.state.local.group.is_bound_by_disk() {
            self.state.effects.persist(Record::Began(certificate.clone()));
        }
        self.begun.insert(view, certificate);
        self.pace.reset();
        self.forget_views();
        self.proposed = self.beginning.bound();
        self.own.clear();
        self.seen = self.beginning.bound();
        self.new_view = None;
        self.changes.retain(|_, change| change.to > view);
        self.acknowledgements.retain(|_, (acknowledged, _, _)| *acknowledged > view);
        self.state.effects.report(EngineObservation::Installed { view, primary: self.primary() });
        self.fetch_bodies();
        if !self.has_a_turn() {
            self.state.forward_all(self.primary());
        }
    }

    /// Deletes certificates of earlier views, except for the last one and those of the core's votes in open
    /// slots.
    pub(super) fn forget_views(&mut self) {
        let open = self.registers.lanes().iter().flatten().filter(|vote| vote.item.slot > self.decided());
        let named: Vec<View> = open.map(|vote| vote.view).chain([self.beginning.view]).collect();
        self.begun.retain(|view, _| named.contains(view));
    }
}
