//! How a view begins: the view changes, the beginning that follows from a quorum of them, and the certificate
//! that a quorum computed it.

use std::collections::BTreeMap;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, Slot, View};

use super::schedule::{Exclusion, Schedule, exclude, leader};
use super::vote::{Endorsement, PrefixProof, check_core, scope};
use crate::batch::Batch;
use crate::group::{Group, LocalReplica};
use crate::quorum::check_signatures;
use crate::refused::Refused;
use crate::trusted_core::{Item, Register};
use crate::verified::Rules;

/// The beginning of a view: the batches that may have been decided before, and the replicas without turns.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Beginning {
    pub view: View,
    /// All slots up to this one are decided, and a correct replica can serve them.
    pub decided: Slot,
    /// For each slot above, the digest of the batch that may have been decided there, or else of
    /// [`Batch::nil`]. No replica proposes in these slots.
    pub digests: Vec<Digest>,
    /// Exclusions, some of them past, in the order in which the replicas were blamed.
    pub excluded: Vec<Exclusion>,
}

impl Beginning {
    /// The last slot with a given batch. Replicas propose above it.
    pub fn bound(&self) -> Slot {
        self.decided.plus(self.digests.len() as u64)
    }

    /// The digest of the batch in `slot`, if the beginning names one.
    pub fn at(&self, slot: Slot) -> Option<Digest> {
        let place = slot.since(self.decided).checked_sub(1)?;
        usize::try_from(place).ok().and_then(|place| self.digests.get(place)).copied()
    }

    /// The slots with given batches.
    pub fn items(&self) -> impl Iterator<Item = Item> {
        let slots = self.decided.up_to(self.bound());
        slots.zip(&self.digests).map(|(slot, digest)| Item { slot, digest: *digest })
    }

    /// The proposer of `slot`, which must lie above the bound.
    pub fn leader(&self, schedule: Schedule, group: &Group, slot: Slot) -> ReplicaId {
        leader(schedule, group, self.view, &self.excluded, slot)
    }

    pub fn digest(&self) -> Digest {
        Digest::of_value("SMRCLOUD-BEGINNING-V1", self)
    }
}

/// Proves that a view has begun: a quorum computed the same beginning, and at least one of these replicas is
/// correct.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ViewCertificate {
    pub beginning: Beginning,
    /// Exactly a quorum, in ascending order of author.
    pub votes: Vec<(ReplicaId, Signature)>,
}

impl ViewCertificate {
    /// The digest that an acknowledgement signs.
    pub fn statement(view: View, digest: &Digest, group: &Group) -> Digest {
        group.statement("SMRCLOUD-BEGUN-V1", &(view, digest))
    }

    /// Whether a quorum acknowledged it.
    pub fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let fits = self.beginning.digests.len() as u64 <= 2 * rules.config.window_slots;
        if !fits || self.beginning.excluded.len() > rules.group.size() {
            return Err(Refused::Shape);
        }
        let statement = Self::statement(self.beginning.view, &self.beginning.digest(), rules.group);
        check_signatures(&self.votes, rules.group.quorum(), &statement, rules)
    }
}

/// Proves that a vote in the report of a core was allowed.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Ground {
    /// This replica was the slot's proposer, and proposed the batch with this vote.
    Proposed(ReplicaId, Arc<Endorsement>),
    /// The beginning of the view names the batch.
    Recovered,
}

impl Ground {
    /// `proposer` is `None` if the beginning of the view names the batch.
    pub(super) fn of(proposer: Option<(ReplicaId, Arc<Endorsement>)>) -> Ground {
        proposer.map_or(Ground::Recovered, |(by, proposal)| Ground::Proposed(by, proposal))
    }
}

/// The report of a replica that left its view.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ViewChange {
    pub author: ReplicaId,
    /// The view that the author is on its way to.
    pub to: View,
    /// The last vote in each register of the author's core.
    pub lanes: Vec<Option<Register>>,
    /// The core's signature over `to` and `lanes`.
    pub report: Signature,
    /// The absent or slow proposer for which the author left, if any; see [`NewView::beginning`].
    pub blames: Option<ReplicaId>,
    /// The last slot of the author's decided prefix.
    pub decided: Slot,
    /// Proves that prefix.
    pub proof: PrefixProof,
    /// For each vote above the prefix, in order of slots, the proof that it was allowed.
    pub grounds: Vec<Ground>,
    /// Certificates of the views of those votes, and of the last view that began for the author. The first
    /// view of all needs none.
    pub views: Vec<ViewCertificate>,
    /// The author's signature over all other fields.
    pub signature: Signature,
}

impl ViewChange {
    pub fn signed(mut self, local: &LocalReplica) -> ViewChange {
        self.signature = local.sign(&self.statement(&local.group));
        self
    }

    fn statement(&self, group: &Group) -> Digest {
        group.statement(
            "SMRCLOUD-LANES-CHANGE-V1",
            &(
                self.author,
                self.to,
                &self.lanes,
                &self.report,
                self.blames,
                self.decided,
                &self.proof,
                &self.grounds,
                &self.views,
            ),
        )
    }

    /// The votes above the decided prefix, in order of slots.
    pub fn open(&self) -> Vec<Register> {
        let above = self.lanes.iter().flatten().filter(|vote| vote.item.slot > self.decided);
        let mut open: Vec<Register> = above.copied().collect();
        open.sort_unstable_by_key(|vote| vote.item.slot);
        open
    }

    /// The batches that may have been decided above the base of the proof, as far as the author knows.
    pub(super) fn claims(&self) -> impl Iterator<Item = (View, Item)> {
        let commits = self.proof.commits.iter().map(|commit| (commit.view, commit.item));
        commits.chain(self.open().into_iter().map(|vote| (vote.view, vote.item)))
    }

    /// Checks everything but the right to propose, which depends on the schedule; see
    /// [`ViewChange::is_right`].
    pub fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let window = rules.config.window_slots;
        let of_us = self.blames.is_none_or(|blamed| rules.group.contains(blamed));
        let shaped = self.to > View(0) && self.lanes.len() as u64 == window && of_us;
        let in_lanes = self.lanes.iter().zip(0..).all(|(vote, lane)| {
            vote.is_none_or(|vote| vote.item.slot.0 % window == lane && vote.view < self.to)
        });
        let open = self.open();
        // A replica that votes in a slot has decided the slot one window below.
        let within = open.last().is_none_or(|vote| vote.item.slot.since(self.decided) <= window);
        let views = self.views.windows(2).all(|pair| pair[0].beginning.view < pair[1].beginning.view);
        let few = self.views.len() <= open.len() + 1
            && self.views.iter().all(|view| view.beginning.view > View(0) && view.beginning.view < self.to);
        if !shaped || !in_lanes || !within || !views || !few || self.grounds.len() != open.len() {
            return Err(Refused::Shape);
        }
        let statement = self.statement(rules.group);
        rules.signed(self.author, &statement, &self.signature)?;
        let core = scope(self.author, rules);
        check_core(&core, &core.leave(self.to, &self.lanes), &self.report, rules)?;
        for ground in &self.grounds {
            if let Ground::Proposed(by, proposal) = ground {
                proposal.check(*by, rules)?;
            }
        }
        self.proof.check(self.decided, rules)?;
        self.views.iter().try_for_each(|view| view.check(rules))
    }

    /// Whether each vote above the decided prefix was allowed. Its view must have begun. Its batch must be
    /// named by the view's beginning, or proposed by the slot's proposer. Otherwise a faulty replica could
    /// have its core vote for any batch, to make it look decided.
    pub fn is_right(&self, schedule: Schedule, group: &Group) -> bool {
        let first = Beginning::default();
        self.open().iter().zip(&self.grounds).all(|(vote, ground)| {
            let begun = if vote.view == View(0) { Some(&first) } else { self.view(vote.view) };
            begun.is_some_and(|begun| is_ground(vote, ground, begun, schedule, group))
        })
    }

    /// The beginning of `view`, if this message shows it.
    fn view(&self, view: View) -> Option<&Beginning> {
        self.views.iter().map(|certificate| &certificate.beginning).find(|begun| begun.view == view)
    }
}

fn is_ground(vote: &Register, ground: &Ground, begun: &Beginning, schedule: Schedule, group: &Group) -> bool {
    let Register { view, item: Item { slot, digest } } = *vote;
    match ground {
        Ground::Recovered => begun.at(slot) == Some(digest),
        Ground::Proposed(by, proposal) => {
            slot > begun.bound()
                && *by == begun.leader(schedule, group, slot)
                && proposal.view == view
                && proposal.covers(slot, &digest)
        }
    }
}

/// A quorum of view changes, from which every replica computes the beginning of the view. Different quorums
/// may give different beginnings. So the core of the view's coordinator signs one choice, and no second one.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct NewView {
    pub view: View,
    /// Exactly a quorum, in ascending order of author.
    pub changes: Vec<ViewChange>,
    /// The signature of the coordinator's core over the digest of all other fields.
    pub attestation: Signature,
}

impl NewView {
    /// The digest that the coordinator's core signs.
    pub fn digest(view: View, changes: &[ViewChange]) -> Digest {
        Digest::of_value("SMRCLOUD-LANES-NEW-VIEW-V1", &(view, changes))
    }

    /// Checks everything that does not depend on the schedule.
    pub fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let distinct = self.changes.windows(2).all(|pair| pair[0].author < pair[1].author);
        let for_it = self.changes.iter().all(|change| change.to == self.view);
        if self.changes.len() != rules.group.quorum() || !distinct || !for_it {
            return Err(Refused::Certificate);
        }
        let core = scope(rules.group.primary_of(self.view), rules);
        let digest = NewView::digest(self.view, &self.changes);
        check_core(&core, &core.begin(self.view, &digest), &self.attestation, rules)?;
        self.changes.iter().try_for_each(|change| change.check(rules))
    }

    /// The beginning that follows from the view changes: for each slot, the vote of the highest view. If a
    /// batch was decided, a quorum voted for it, and the core of one of these replicas reports here. No
    /// allowed vote of a later view is for another batch.
    ///
    /// Slots that only some authors have decided are treated like votes. A faulty author may be the only
    /// replica with such a decision, and might not serve it.
    pub fn beginning(&self, schedule: Schedule, group: &Group, exclusion_slots: u64) -> Beginning {
        let by_all = self.changes.iter().map(|change| change.decided).min().unwrap_or_default();
        let known = self.changes.iter().map(|change| change.proof.base(change.decided)).max();
        let decided = by_all.max(known.unwrap_or_default());
        let mut best: BTreeMap<Slot, (View, Digest)> = BTreeMap::new();
        for (view, item) in self.changes.iter().flat_map(ViewChange::claims) {
            let kept = best.entry(item.slot).or_insert((view, item.digest));
            if view > kept.0 {
                *kept = (view, item.digest);
            }
        }
        let last = best.keys().next_back().copied().unwrap_or_default().max(decided);
        let nil = Batch::nil().digest();
        let digests = decided.up_to(last).map(|slot| best.get(&slot).map_or(nil, |(_, d)| *d)).collect();
        let excluded = self.excluded(schedule, group, &best, last, exclusion_slots);
        Beginning { view: self.view, decided, digests, excluded }
    }

    /// The replicas without turns in the new view: those of the last view that began for any author, and in
    /// addition
    ///
    /// - the replica that the coordinator reports as slow. Without a report, it is the proposer of the first
    ///   slot that no author had decided;
    /// - proposers that left a slot empty below one with votes. So several dead replicas do not cost a view
    ///   each.
    fn excluded(
        &self,
        schedule: Schedule,
        group: &Group,
        voted: &BTreeMap<Slot, (View, Digest)>,
        bound: Slot,
        exclusion_slots: u64,
    ) -> Vec<Exclusion> {
        if schedule == Schedule::Stable {
            return Vec::new();
        }
        let first = Beginning::default();
        let views = self.changes.iter().flat_map(|change| &change.views);
        let last = views.map(|view| &view.beginning).max_by_key(|begun| begun.view).unwrap_or(&first);
        let head = self.changes.iter().map(|change| change.decided).max().unwrap_or_default().next();
        let empty = head.max(last.bound()).up_to(bound).filter(|slot| !voted.contains_key(slot));
        let mut blamed: Vec<ReplicaId> = empty.map(|slot| last.leader(schedule, group, slot)).collect();
        // The last blamed replica is excluded in any case.
        blamed.push(self.slow(group).unwrap_or_else(|| {
            if head <= last.bound() {
                group.primary_of(last.view)
            } else {
                last.leader(schedule, group, head)
            }
        }));
        let out =
            |before: Vec<Exclusion>, replica| exclude(&before, replica, bound, exclusion_slots, group.faults);
        distinct(blamed).into_iter().fold(last.excluded.clone(), out)
    }

    /// The slow proposer that the coordinator reports. Reports of others do not count: a silent replica could
    /// have a correct one excluded in its place. A faulty coordinator can do that in its own views only.
    fn slow(&self, group: &Group) -> Option<ReplicaId> {
        let coordinator = group.primary_of(self.view);
        self.changes.iter().find(|change| change.author == coordinator).and_then(|change| change.blames)
    }
}

/// Keeps the last occurrence of each replica.
fn distinct(replicas: Vec<ReplicaId>) -> Vec<ReplicaId> {
    let mut kept: Vec<ReplicaId> = Vec::new();
    for replica in replicas {
        kept.retain(|other| *other != replica);
        kept.push(replica);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIEW: View = View(4);

    fn change(author: u16, vote: Option<Register>) -> ViewChange {
        ViewChange {
            author: ReplicaId(author),
            to: VIEW,
            lanes: vec![vote],
            report: Signature([0; 64]),
            blames: None,
            decided: Slot(0),
            proof: PrefixProof::default(),
            grounds: Vec::new(),
            views: Vec::new(),
            signature: Signature([0; 64]),
        }
    }

    fn vote(view: u8, slot: u64) -> Option<Register> {
        Some(Register {
            view: View(view.into()),
            item: Item { slot: Slot(slot), digest: Digest([view; 32]) },
        })
    }

    fn beginning(changes: [ViewChange; 2]) -> Beginning {
        let new_view = NewView { view: VIEW, changes: changes.into(), attestation: Signature([0; 64]) };
        new_view.beginning(Schedule::Rotating, &crate::lanes::tests::group_of_three(), 8)
    }

    fn excluded(beginning: &Beginning) -> Vec<u16> {
        beginning.excluded.iter().map(|exclusion| exclusion.replica.0).collect()
    }

    #[test]
    fn the_vote_of_the_highest_view_binds_a_slot_and_a_slot_without_votes_is_empty() {
        for (first, second) in [(1, 2), (2, 1)] {
            let begun = beginning([change(1, vote(first, 2)), change(2, vote(second, 2))]);
            assert_eq!(begun.digests, [Batch::nil().digest(), Digest([2; 32])]);
        }
    }

    #[test]
    fn each_proposer_of_an_empty_slot_below_a_vote_is_blamed() {
        assert_eq!(excluded(&beginning([change(1, vote(0, 3)), change(2, None)])), [2, 1]);
    }

    #[test]
    fn the_coordinator_is_blamed_while_a_slot_of_its_beginning_is_open() {
        let begun = Beginning { view: View(1), digests: vec![Digest::default()], ..Beginning::default() };
        let views = vec![ViewCertificate { beginning: begun, votes: Vec::new() }];
        assert_eq!(excluded(&beginning([ViewChange { views, ..change(1, None) }, change(2, None)])), [1]);
    }

    #[test]
    fn only_the_coordinator_can_blame_a_slow_replica() {
        let out = |of_coordinator, of_other| {
            let changes = [(1, of_coordinator), (2, of_other)];
            excluded(&beginning(
                changes.map(|(author, blames)| ViewChange { blames, ..change(author, None) }),
            ))
        };
        assert_eq!(out(None, None), [1], "whose turn the first slot is");
        assert_eq!(out(None, Some(ReplicaId(0))), [1], "only the coordinator's report excludes a replica");
        assert_eq!(out(Some(ReplicaId(0)), None), [0]);
    }

    #[test]
    fn a_beginning_names_the_slots_above_the_decided_prefix() {
        let digest = |text: &str| Digest::of("T", &[text.as_bytes()]);
        let begun = Beginning {
            view: View(1),
            decided: Slot(4),
            digests: vec![digest("a"), digest("b")],
            excluded: Vec::new(),
        };
        assert_eq!(begun.bound(), Slot(6));
        assert_eq!(
            (begun.at(Slot(4)), begun.at(Slot(5)), begun.at(Slot(7))),
            (None, Some(digest("a")), None)
        );
        assert_eq!(begun.items().map(|item| item.slot.0).collect::<Vec<_>>(), [5, 6]);
    }
}
