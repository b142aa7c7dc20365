//! When a replica votes for another view, and when it leaves for one.
//!
//! ```text
//!   the request timer expires, or the primary is gone, silent or slow --> vote for the next view, to all
//!   n-f replicas consent to a view with a better primary --> vote for that view, to all
//!   f+1 votes --> leave --> a quorum is on the way: its primary has a deadline --> begun, or the next vote
//! ```
//!
//! A view without a quorum cannot begin, and neither can the next one. So replicas wait in it, however long
//! an outage lasts, and do not raise their timeouts.

use smr_wire::{ReplicaId, Slot, View};

use super::{EngineState, RecordOf, VotingEngine};
use crate::absences::Absence;
use crate::batch::Entry;
use crate::consents::Consents;
use crate::pool::parcels;
use crate::protocol::{EngineObservation, EngineTimer};
use crate::record::Record;
use crate::sync::{FORWARD_ENTRIES_MAX, SyncMessage};
use crate::turnaround::Awaited;
use crate::view_change_votes::ViewChangeVote;

/// A silent primary has the usual time to begin its view, divided by this.
const SILENT_SHARE: u64 = 4;

impl<E: VotingEngine> EngineState<E> {
    /// Measures the waits for a primary that proposes all slots. Votes for the next view if the primary is
    /// slow. Returns the view to leave for.
    pub fn judge_primary(&mut self) -> Option<View> {
        let awaited = self.awaited();
        let is_slow = self.turnaround.judge(awaited, self.clock, &self.config) && self.installed;
        if is_slow { self.vote_for_next_view("the primary is slow") } else { None }
    }

    fn awaited(&self) -> Awaited {
        if !self.installed || self.local.group.primary_of(self.view) == self.local.me {
            return Awaited::Nothing;
        }
        let decided = self.decided();
        let unsettled = self.ledger.open(decided);
        // Execution may wait for a system command of this replica. A command of another author may find no
        // room at the primary, which is no fault of the primary.
        let is_urgent = self.pool.has_command_of(self.local.me) && unsettled < self.config.urgent_slots();
        if self.head_is_open() || (unsettled > 0 && !is_urgent) {
            Awaited::Others
        } else if (is_urgent || self.pool.has_requests()) && self.ledger.may_propose(decided.next()) {
            Awaited::Proposal
        } else {
            Awaited::Nothing
        }
    }

    /// Shows a waiting entry to all backups. f+1 replicas must find the primary slow, and a backup measures
    /// the primary only while it knows of a waiting entry.
    pub(super) fn show_to_judges(&mut self, entry: &Entry) {
        let (group, me) = (&self.local.group, self.local.me);
        let primary = group.primary_of(self.view);
        for judge in group.members().filter(|id| ![me, primary].contains(id)) {
            self.effects.send(judge, SyncMessage::Forward(vec![entry.clone()]));
        }
    }

    /// Votes for the next view. Returns the view to leave for, if f+1 replicas want one.
    pub fn vote_for_next_view(&mut self, why: &'static str) -> Option<View> {
        let wants = self.view.next();
        if self.view_change_votes.view_vote_of(self.local.me) >= wants {
            return None;
        }
        self.effects.report(EngineObservation::Suspected { view: self.view, why });
        self.vote_for(wants);
        self.follow_votes()
    }

    /// As the primary, has the next replica take over. Returns the view to leave for.
    pub(super) fn resign(&mut self, why: &'static str) -> Option<View> {
        if !self.installed {
            return None;
        }
        self.effects.broadcast(SyncMessage::Resigns(self.view));
        self.vote_for_next_view(why)
    }

    /// Votes against a primary that resigns, without waiting until it is missed. Returns the view to
    /// leave for.
    pub(super) fn on_resigned(&mut self, from: ReplicaId, view: View) -> Option<View> {
        let is_primary = view == self.view && self.local.group.primary_of(view) == from;
        if self.installed && is_primary { self.vote_for_next_view("the primary resigns") } else { None }
    }

    /// Consents to the next view of `primary`. Returns the view to leave for.
    pub(super) fn prefer(&mut self, primary: ReplicaId) -> Option<View> {
        let group = &self.local.group;
        let mut of_others = (1..group.size() as u64).map(|ahead| View(self.view.0.saturating_add(ahead)));
        let view = of_others.find(|view| group.primary_of(*view) == primary).filter(|_| self.installed)?;
        let consent = Consents::sign(&self.local, view);
        self.effects.broadcast(SyncMessage::Consents(consent.clone()));
        self.on_consents(consent)
    }

    /// Votes for a view that has n-f consents, whatever this replica prefers. Returns the view to leave for.
    pub(super) fn on_consents(&mut self, consents: Consents) -> Option<View> {
        let wants = Some(consents.view).filter(|wants| *wants > self.view)?;
        let enough = self.consents.add(consents, &self.local.group, self.clock)?;
        self.effects.broadcast(SyncMessage::Consents(enough));
        let why = "another primary is nearer to the load";
        self.effects.report(EngineObservation::Suspected { view: self.view, why });
        self.vote_for(wants);
        self.follow_votes()
    }

    pub(super) fn on_absent(&mut self, peer: ReplicaId, absence: Absence) {
        let timeout_ms = self.backoff.scale(self.config.patience_ms);
        if self.local.group.contains(peer) && self.absences.report(peer, absence, timeout_ms, self.clock) {
            self.effects.broadcast(SyncMessage::Misses(peer));
        }
    }

    /// The absence of `peer`, if this replica and f others miss it.
    pub fn absence_of(&self, peer: ReplicaId) -> Option<Absence> {
        self.absences.confirmed(peer, &self.local.group, self.clock)
    }

    /// Votes against the next proposer if f+1 replicas miss it. A silent one may only pause, so it stays
    /// until a replica waits for it. Returns the view to leave for.
    pub(super) fn judge_absence(&mut self, primary: ReplicaId) -> Option<View> {
        let absence = self.absence_of(primary)?;
        let is_awaited = self.gathered || self.has_work() || self.is_later_view_wanted();
        match absence {
            _ if !self.installed && !self.gathered => None,
            Absence::Closed => self.vote_for_next_view("the links to the primary are closed"),
            Absence::Silent { .. } if is_awaited => self.vote_for_next_view("the primary sends no heartbeat"),
            Absence::Silent { .. } => None,
        }
    }

    /// `author` leaves its view with this decided prefix. The last votes of an absent replica may have
    /// reached only some replicas, and the next view would wait for the periodic fetch of the others.
    pub fn fetch_last_decisions(&mut self, author: ReplicaId, decided: Slot) {
        let after = self.decided();
        if decided > after && self.local.group.members().any(|peer| self.absence_of(peer).is_some()) {
            self.effects.send(author, SyncMessage::Fetch { after });
        }
    }

    fn is_later_view_wanted(&self) -> bool {
        self.view_change_votes.view_votes().any(|(_, wants)| wants > self.view)
    }

    /// The next view has not begun in time, so this replica votes for the one after it. Returns the view to
    /// leave for.
    pub(super) fn on_new_view_timeout(&mut self) -> Option<View> {
        if self.installed {
            return None;
        }
        self.effects.arm(EngineTimer::NewView, self.new_view_wait_ms());
        self.vote_for_next_view("the next view does not begin")
    }

    /// Takes view-change votes. `primary` is the next proposer of the current view. If it is silent here too,
    /// this replica joins the vote of another one at once, without waiting for its own request timeout.
    /// Returns the view to leave for.
    pub(super) fn on_view_change_votes(
        &mut self,
        votes: Vec<ViewChangeVote>,
        primary: ReplicaId,
    ) -> Option<View> {
        votes.into_iter().for_each(|vote| self.view_change_votes.add(vote));
        let is_wanted = self.is_later_view_wanted();
        let is_lost = primary != self.local.me && self.presence.is_lost(primary, &self.backoff);
        let joins = self.installed && is_wanted && is_lost;
        let why = "the primary is silent, and another replica waits for it";
        let to = if joins { self.vote_for_next_view(why) } else { None };
        to.or_else(|| self.follow_votes())
    }

    /// Before it leaves, the replica shows the f+1 votes to all, so that no correct replica stays behind.
    fn follow_votes(&mut self) -> Option<View> {
        let (to, view_votes) = self.view_change_votes.target(self.view, &self.local.group)?;
        self.effects.broadcast(SyncMessage::ViewChangeVotes(view_votes));
        if self.view_change_votes.view_vote_of(self.local.me) < to {
            self.vote_for(to);
        }
        Some(to)
    }

    fn vote_for(&mut self, wants: View) {
        let vote = ViewChangeVote::sign(&self.local, wants);
        self.view_change_votes.add(vote);
        self.effects.broadcast(SyncMessage::ViewChangeVotes(vec![vote]));
    }

    pub fn leave(&mut self, to: View) {
        assert!(to > self.view, "leaving view {} for {to}, which is not later", self.view);
        let is_planned = to <= self.consents.agreed();
        if (self.installed || self.gathered) && !is_planned {
            self.backoff.failed();
        }
        self.view = to;
        (self.installed, self.gathered) = (false, false);
        self.effects.disarm(EngineTimer::NewView);
        self.note_entered();
        self.effects.report(EngineObservation::LeftFor(to));
    }

    /// Counts the replicas on the way to the view that has not begun, or to a later one, with this replica.
    /// The deadline of the view's primary starts with a quorum. With fewer replicas neither this view nor the
    /// next can begin, so a delay says nothing about the right timeout.
    pub fn gather(&mut self, on_the_way: usize) {
        if !self.installed && !self.gathered && on_the_way >= self.local.group.quorum() {
            self.gathered = true;
            self.effects.arm(EngineTimer::NewView, self.new_view_wait_ms());
        }
    }

    /// Starts the deadline of the view's primary again, if it runs.
    pub(super) fn rearm_new_view(&mut self) {
        if self.gathered {
            self.effects.arm(EngineTimer::NewView, self.new_view_wait_ms());
        }
    }

    /// The time that the primary has to begin its view. A silent primary has less.
    fn new_view_wait_ms(&self) -> u64 {
        let primary = self.local.group.primary_of(self.view);
        let is_silent = primary != self.local.me && self.presence.is_silent(primary);
        let share = if is_silent { SILENT_SHARE } else { 1 };
        self.backoff.scale((self.config.new_view_ms / share).max(1))
    }

    pub fn install(&mut self, view: View) {
        let is_later = view > self.view;
        self.view = view;
        (self.installed, self.gathered) = (true, false);
        if is_later {
            self.note_entered();
        }
        self.pool.reset();
        self.turnaround.reset();
        self.effects.disarm(EngineTimer::NewView);
        self.stop_request_timer();
    }

    fn note_entered(&mut self) {
        if self.local.group.is_bound_by_disk() {
            self.effects.persist(self.entered());
        }
    }

    /// The record of the current view, with the view-change votes that led to it.
    pub fn entered(&self) -> RecordOf<E> {
        let left = View(self.view.0.saturating_sub(1));
        let votes = self.view_change_votes.target(left, &self.local.group);
        Record::Entered { view: self.view, view_votes: votes.map_or(Vec::new(), |(_, votes)| votes) }
    }

    pub fn forward_all(&mut self, primary: ReplicaId) {
        for entries in parcels(self.pool.all(), FORWARD_ENTRIES_MAX) {
            self.effects.send(primary, SyncMessage::Forward(entries));
        }
    }
}
