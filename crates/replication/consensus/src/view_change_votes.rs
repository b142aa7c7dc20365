//! View-change votes. A replica leaves a view only upon f+1 votes, so one faulty replica cannot change the
//! primary. It shows their signatures to all, so that no correct replica stays behind.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Signature;
use smr_wire::{ReplicaId, View};

use crate::group::{Group, LocalReplica};
use crate::refused::Refused;
use crate::verified::Rules;

/// A signed view-change vote: the author wants view `wants` or a later one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ViewChangeVote {
    pub author: ReplicaId,
    pub wants: View,
    pub signature: Signature,
}

impl ViewChangeVote {
    pub fn sign(local: &LocalReplica, wants: View) -> ViewChangeVote {
        let signature = local.sign(&ViewChangeVote::statement(&local.group, local.me, wants));
        ViewChangeVote { author: local.me, wants, signature }
    }

    /// Checks the author's signature.
    pub fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let statement = ViewChangeVote::statement(rules.group, self.author, self.wants);
        rules.signed(self.author, &statement, &self.signature)
    }

    fn statement(group: &Group, author: ReplicaId, wants: View) -> smr_crypto::Digest {
        group.statement("SMRCLOUD-SUSPECT-V1", &(author, wants))
    }
}

/// The highest view-change vote of each replica.
#[derive(Clone, Debug, Default)]
pub struct ViewChangeVotes(BTreeMap<ReplicaId, ViewChangeVote>);

impl ViewChangeVotes {
    /// Keeps a vote, unless its author already has one for this view or a later one.
    pub fn add(&mut self, vote: ViewChangeVote) {
        let newer = self.0.get(&vote.author).is_none_or(|kept| kept.wants < vote.wants);
        if newer {
            self.0.insert(vote.author, vote);
        }
    }

    /// The lowest view that `replica` accepts.
    pub fn view_vote_of(&self, replica: ReplicaId) -> View {
        self.0.get(&replica).map(|vote| vote.wants).unwrap_or_default()
    }

    /// The lowest view that each replica accepts, if it has voted.
    pub fn view_votes(&self) -> impl Iterator<Item = (ReplicaId, View)> {
        self.0.iter().map(|(author, vote)| (*author, vote.wants))
    }

    /// The votes that a replica repeats once a period. `view` is the view that it is in or on its way to.
    ///
    /// It repeats its own vote for a later view. Until `view` has begun, it also repeats the votes on which
    /// it left the last view. A replica that missed those votes could stay there for ever: without work it
    /// would not notice.
    pub fn to_show(&self, local: &LocalReplica, view: View, installed: bool) -> Vec<ViewChangeVote> {
        let own = self.view_vote_of(local.me);
        if installed && own <= view {
            return Vec::new();
        }
        let mut view_votes = vec![ViewChangeVote::sign(local, own)];
        if !installed {
            let left = View(view.0.saturating_sub(1));
            let left_on = self.target(left, &local.group).map_or(Vec::new(), |(_, view_votes)| view_votes);
            view_votes.extend(left_on.into_iter().filter(|view_vote| view_vote.author != local.me));
        }
        view_votes
    }

    /// The highest view that f+1 replicas accept, with their f+1 votes; `None` if it is not above `current`.
    pub fn target(&self, current: View, group: &Group) -> Option<(View, Vec<ViewChangeVote>)> {
        let mut view_votes: Vec<ViewChangeVote> =
            self.0.values().copied().filter(|s| s.wants > current).collect();
        view_votes.sort_by_key(|vote| std::cmp::Reverse(vote.wants));
        let needed = group.one_correct();
        view_votes.truncate(needed);
        let enough = view_votes.len() == needed;
        view_votes.last().filter(|_| enough).map(|least| least.wants).map(|view| (view, view_votes))
    }
}

/// Timeouts that double with each failed view, and recover as slots are decided.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backoff {
    failed: u32,
    calm_slots: u64,
    rest_periods: u32,
}

/// Most doublings: 64 times the first timeout.
const DOUBLINGS_MAX: u32 = 6;

/// Status periods without waiting entries that make up for one failed view.
const REST_PERIODS: u32 = 25;

impl Backoff {
    /// `wait`, doubled for each failed view that is not made up for yet.
    pub fn scale(&self, wait: u64) -> u64 {
        wait << self.failed
    }

    pub fn failed(&mut self) {
        self.failed = (self.failed + 1).min(DOUBLINGS_MAX);
        (self.calm_slots, self.rest_periods) = (0, 0);
    }

    /// Counts a status period without waiting entries, in a view that has begun. So a service with few
    /// requests recovers from failed views too.
    pub fn rested(&mut self) {
        self.rest_periods += 1;
        if self.rest_periods >= REST_PERIODS {
            self.rest_periods = 0;
            self.failed = self.failed.saturating_sub(1);
        }
    }

    /// Counts a decided slot. `calm_slots_needed` of them make up for one failed view.
    pub fn decided(&mut self, calm_slots_needed: u64) {
        self.calm_slots += 1;
        if self.calm_slots >= calm_slots_needed {
            self.calm_slots = 0;
            self.failed = self.failed.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pbft::tests::{group_of_four, local};

    #[test]
    fn f_plus_one_votes_change_the_view_and_one_does_not() {
        let (group, _) = group_of_four();
        let mut view_change_votes = ViewChangeVotes::default();
        view_change_votes.add(ViewChangeVote::sign(&local(1), View(9)));
        assert_eq!(view_change_votes.target(View(0), &group), None);
        view_change_votes.add(ViewChangeVote::sign(&local(2), View(3)));
        let (view, proof) = view_change_votes.target(View(0), &group).expect("two of four");
        assert_eq!((view, proof.len()), (View(3), 2));
        assert_eq!(view_change_votes.target(View(3), &group), None);
        view_change_votes.add(ViewChangeVote::sign(&local(2), View(2)));
        assert_eq!(view_change_votes.view_vote_of(ReplicaId(2)), View(3));
    }

    #[test]
    fn an_own_vote_is_repeated_until_its_view_has_begun() {
        let (mut votes, own) = (ViewChangeVotes::default(), ViewChangeVote::sign(&local(1), View(2)));
        votes.add(own);
        assert_eq!([1, 2].map(|view| votes.to_show(&local(1), View(view), true)), [vec![own], vec![]]);
    }

    #[test]
    fn waiting_grows_to_a_bound_and_recovers() {
        let mut backoff = Backoff::default();
        for _ in 0..20 {
            backoff.failed();
        }
        assert_eq!(backoff.scale(100), 6400);
        for _ in 0..12 {
            backoff.decided(2);
        }
        assert_eq!(backoff.scale(100), 100);
        backoff.failed();
        (0..REST_PERIODS).for_each(|_| backoff.rested());
        assert_eq!(backoff.scale(100), 100, "no entry waited for long");
    }
}
