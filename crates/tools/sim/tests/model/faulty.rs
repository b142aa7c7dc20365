//! The messages that can reach a correct replica: those of the other correct ones, and all that the faulty
//! one can derive from them.

use std::collections::BTreeSet;

use smr_consensus::pbft::ChangeOutline;
use smr_consensus::quorum::{Ballot, Phase};
use smr_wire::{ReplicaId, Slot, View};

use crate::model::choices::{complete, selections};
use crate::model::kit::{Kit, Mistake};
use crate::model::replica::{Key, Move};

/// A correct replica and the states of the others.
pub(crate) struct Scene<'a> {
    pub(crate) kit: &'a Kit,
    pub(crate) me: ReplicaId,
    pub(crate) mine: &'a Key,
    /// The correct replicas, including this one.
    pub(crate) all: [(ReplicaId, &'a Key); 3],
    /// Ballots for which a certificate may exist.
    pub(crate) certified: &'a [Ballot],
}

impl Scene<'_> {
    /// Possible steps of this replica, without votes.
    pub(crate) fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        self.timeouts(&mut moves);
        self.proposals(&mut moves);
        self.view_votes(&mut moves);
        self.changes(&mut moves);
        self.new_views(&mut moves);
        self.repairs(&mut moves);
        moves
    }

    fn others(&self) -> impl Iterator<Item = (ReplicaId, &Key)> {
        self.all.iter().copied().filter(|(id, _)| *id != self.me)
    }

    fn views(&self) -> impl Iterator<Item = View> + use<> {
        (0..self.kit.case.views).map(View)
    }

    fn slots(&self) -> impl Iterator<Item = Slot> + use<> {
        Slot(0).up_to(Slot(self.kit.case.slots))
    }

    fn timeouts(&self, moves: &mut Vec<Move>) {
        let own = self.mine.outline.state.view_votes.first().map_or(View(0), |(_, wants)| *wants);
        let next = self.mine.outline.state.view.next();
        if next.0 < self.kit.case.views && own < next {
            moves.push(if self.mine.outline.state.installed {
                Move::RequestTimeout
            } else {
                Move::NewViewTimeout
            });
        }
    }

    fn proposals(&self, moves: &mut Vec<Move>) {
        let view = self.mine.outline.state.view;
        let primary = self.kit.group.primary_of(view);
        if !self.mine.outline.state.installed || primary == self.me {
            return;
        }
        if primary == self.kit.faulty() {
            let bound = &self.mine.outline.beginning.digests;
            for slot in self.slots() {
                let digests: BTreeSet<_> = self.kit.choices.iter().chain(bound.get(&slot)).collect();
                moves.extend(digests.into_iter().map(|digest| Move::Proposal(view, slot, *digest)));
            }
        }
        let said = self.others().flat_map(|(_, key)| &key.sent.proposals).filter(|(v, _, _)| *v == view);
        moves.extend(said.map(|(view, slot, digest)| Move::Proposal(*view, *slot, *digest)));
    }

    fn view_votes(&self, moves: &mut Vec<Move>) {
        let current = self.mine.outline.state.view;
        let votes_of = |(id, key): (ReplicaId, &Key)| -> Vec<(ReplicaId, View)> {
            key.sent.view_votes.iter().filter(|wants| **wants > current).map(|wants| (id, *wants)).collect()
        };
        let mut choices: Vec<Vec<_>> = self.others().map(votes_of).collect();
        choices.push(self.views().filter(|v| *v > current).map(|v| (self.kit.faulty(), v)).collect());
        moves.extend(selections(&choices).into_iter().map(Move::Wishes));
    }

    /// The view changes for `to` of each correct replica, and all that the faulty one can sign.
    fn all_changes(&self, to: View) -> Vec<Vec<ChangeOutline>> {
        let changes_of = |(_, key): &(ReplicaId, &Key)| {
            key.sent.changes.iter().filter(|change| change.to == to).cloned().collect()
        };
        let mut all: Vec<Vec<ChangeOutline>> = self.all.iter().map(changes_of).collect();
        all.push(self.faulty_changes(to));
        all
    }

    /// All view changes with existing certificates. Receivers use only the view and the batch of a claim, so
    /// its phase does not matter.
    fn faulty_changes(&self, to: View) -> Vec<ChangeOutline> {
        let mut changes = Vec::new();
        for decided in Slot(0).up_to(Slot(self.kit.case.slots)).chain([Slot(0)]) {
            let shown: Vec<Slot> = decided.minus(self.kit.case.window).up_to(decided).collect();
            let commits_of = |slot: &Slot| -> Vec<Ballot> {
                let fits = |b: &&Ballot| b.slot == *slot && b.phase == Phase::Commit;
                self.certified.iter().filter(fits).copied().collect()
            };
            let proofs = complete(&shown.iter().map(commits_of).collect::<Vec<_>>());
            let claims_of = |slot: Slot| -> Vec<Ballot> {
                let fits = |b: &&Ballot| b.slot == slot && b.view < to && b.phase == Phase::Prepare;
                self.certified.iter().filter(fits).copied().collect()
            };
            let above: Vec<Vec<Ballot>> =
                self.slots().filter(|slot| *slot > decided).map(claims_of).collect();
            let mut claims = selections(&above);
            claims.push(Vec::new());
            for commits in &proofs {
                changes.extend(claims.iter().map(|claims| ChangeOutline {
                    author: self.kit.faulty(),
                    to,
                    decided,
                    checkpoint: Slot(0),
                    commits: commits.clone(),
                    claims: claims.clone(),
                }));
            }
        }
        changes
    }

    fn changes(&self, moves: &mut Vec<Move>) {
        let to = self.mine.outline.state.view;
        if self.mine.outline.state.installed || self.kit.group.primary_of(to) != self.me {
            return;
        }
        let mut choices = self.all_changes(to);
        choices.iter_mut().for_each(|of_one| of_one.retain(|change| change.author != self.me));
        moves.extend(selections(&choices).into_iter().map(Move::Changes));
    }

    fn new_views(&self, moves: &mut Vec<Move>) {
        let Key { outline, .. } = self.mine;
        let open = |view: &View| {
            *view > outline.state.view || (*view == outline.state.view && !outline.state.installed)
        };
        for view in self.views().filter(open) {
            if self.kit.group.primary_of(view) == self.kit.faulty() {
                let sets = selections(&self.all_changes(view)).into_iter();
                let quorums = sets.filter(|set| set.len() == self.kit.group.quorum());
                moves.extend(quorums.map(|mut set| {
                    set.sort();
                    Move::NewView(view, set)
                }));
            }
            let said = self.others().flat_map(|(_, key)| &key.sent.new_views).filter(|(v, _)| *v == view);
            moves.extend(said.map(|(view, changes)| Move::NewView(*view, changes.clone())));
        }
    }

    /// Answers to requests for lost data: batches for a primary that must propose them, and decisions.
    fn repairs(&self, moves: &mut Vec<Move>) {
        let Key { outline, .. } = self.mine;
        if outline.state.installed && self.kit.group.primary_of(outline.state.view) == self.me {
            let bound = outline.beginning.digests.iter();
            moves
                .extend(bound.filter(|(slot, _)| **slot > outline.proposed).map(|(s, d)| Move::Body(*s, *d)));
        }
        let decided = outline.state.log.last().map_or(Slot(0), |ballot| ballot.slot);
        let useful = |b: &&Ballot| b.phase == Phase::Commit && b.slot > decided;
        moves.extend(self.certified.iter().filter(useful).map(|ballot| Move::Decision(*ballot)));
    }
}

/// Ballots for which the faulty replica has a certificate, together with its own vote.
pub(crate) fn certified(kit: &Kit, all: [(ReplicaId, &Key); 3]) -> Vec<Ballot> {
    let mut ballots: BTreeSet<Ballot> = all.iter().flat_map(|(_, key)| &key.sent.votes).copied().collect();
    ballots
        .retain(|ballot| all.iter().filter(|(_, key)| key.voted(ballot)).count() >= correct_in_quorum(kit));
    ballots.into_iter().collect()
}

/// Minimum number of correct votes in a certificate.
pub(crate) fn correct_in_quorum(kit: &Kit) -> usize {
    let forged = usize::from(kit.case.mistake == Some(Mistake::QuorumOfTwo));
    kit.group.quorum() - usize::from(kit.group.faults) - forged
}

/// Sets of votes that can reach a replica, each for one slot and phase.
pub(crate) fn votes(
    kit: &Kit,
    mine: &BTreeSet<Ballot>,
    others: [(ReplicaId, &BTreeSet<Ballot>); 2],
) -> Vec<Move> {
    let all: BTreeSet<Ballot> = mine.iter().chain(others[0].1).chain(others[1].1).copied().collect();
    let places: BTreeSet<(Phase, Slot)> = all.iter().map(|ballot| (ballot.phase, ballot.slot)).collect();
    let mut moves = Vec::new();
    for (phase, slot) in places {
        let here = |ballot: &&Ballot| ballot.phase == phase && ballot.slot == slot;
        let mut choices: Vec<Vec<(ReplicaId, Ballot)>> = Vec::new();
        for (id, votes) in others {
            let mut of_one: BTreeSet<Ballot> = votes.iter().filter(here).copied().collect();
            match kit.case.mistake {
                Some(Mistake::QuorumOfTwo) => of_one.extend(all.iter().filter(here)),
                Some(Mistake::MixesViews) => {
                    let views = (0..kit.case.views).map(View);
                    of_one =
                        views.flat_map(|view| of_one.iter().map(move |b| Ballot { view, ..*b })).collect();
                }
                Some(Mistake::ForgetsPrepared | Mistake::ForgetsBeginning) | None => {}
            }
            // The proposal of a primary is its prepare vote.
            of_one.retain(|b| b.phase == Phase::Commit || kit.group.primary_of(b.view) != id);
            choices.push(of_one.into_iter().map(|ballot| (id, ballot)).collect());
        }
        // The faulty replica's vote matters only for ballots with another vote.
        choices.push(all.iter().filter(here).map(|ballot| (kit.faulty(), *ballot)).collect());
        let forged = |set: &[(ReplicaId, Ballot)]| {
            let said =
                |(id, ballot)| others.iter().all(|(other, votes)| *other != id || votes.contains(ballot));
            set.iter().filter(|(id, ballot)| !said((*id, ballot))).count()
        };
        let one = kit.case.mistake == Some(Mistake::QuorumOfTwo);
        let sets = selections(&choices).into_iter().filter(|set| !one || forged(set) <= 1);
        moves.extend(sets.map(Move::Votes));
    }
    moves
}
