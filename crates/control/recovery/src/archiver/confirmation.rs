//! Decides which slots enter the archive, from the excerpts of the replicas' tails.
//!
//! - A slot needs f+1 equal fingerprints, so a correct replica has ended it.
//! - Under crash faults, one replica may have answered a client alone. Its slot is decided, and is taken if
//!   no confirmation comes.
//! - Results always need f+1 replicas. Without them, a restore compares none.
//! - Slots that too few replicas still have are skipped.

use std::collections::BTreeMap;

use smr_node::store::tail::Excerpt;
use smr_orchestrator::reports::reached;
use smr_plan::FaultModel;
use smr_replica::ended::{EndedSlot, Fingerprint};
use smr_wire::{ReplicaId, Slot};

/// How long a slot waits for its confirmation under crash faults. A replica that exits waits longer.
const ALONE_AFTER_MS: u64 = 300;

/// How long a missing slot waits for replicas that restart or lag.
const SKIP_AFTER_MS: u64 = 5_000;

/// The last excerpt of each replica that answers.
pub(super) struct Excerpts<'a> {
    pub(super) all: BTreeMap<ReplicaId, &'a Excerpt>,
    pub(super) replicas: usize,
    pub(super) faults: usize,
    pub(super) against: FaultModel,
}

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Reading {
    /// Consecutive, and at least one.
    Slots(Vec<EndedSlot>),
    /// The slots up to this one are lost to the archive.
    Skip(Slot),
    Nothing,
}

impl Excerpts<'_> {
    /// The last slot from which a client may have an answer. `None` if too few replicas report.
    pub(super) fn head(&self) -> Option<Slot> {
        reached(self.all.values().map(|it| it.ended), self.liars()).filter(|_| self.all.len() > self.faults)
    }

    /// As [`Excerpts::head`], but the last replica of a service that stops may be enough.
    pub(super) fn have_more_than(&self, taken: Slot) -> bool {
        self.all.values().filter(|excerpt| excerpt.ended > taken).count() > self.liars()
    }

    /// What follows the slot `taken`, after the head has been beyond it for `stuck_ms`.
    pub(super) fn read(&self, taken: Slot, stuck_ms: u64) -> Reading {
        let doubted = if stuck_ms < ALONE_AFTER_MS { self.faults } else { self.liars() };
        let runs = self.all.values().map(|excerpt| {
            let later = excerpt.slots.iter().skip_while(|ended| ended.slot <= taken);
            let consecutive = later.zip(taken.0 + 1..).take_while(|(ended, slot)| ended.slot.0 == *slot);
            Vec::from_iter(consecutive.map_while(|(ended, _)| self.confirmed(ended, doubted)))
        });
        match runs.max_by_key(Vec::len).filter(|run| !run.is_empty()) {
            Some(run) => Reading::Slots(run),
            None => self.lost(taken, stuck_ms).map_or(Reading::Nothing, Reading::Skip),
        }
    }

    /// Whether `source` has withheld the slot after `taken`, or is behind the others.
    pub(super) fn is_poor(&self, source: ReplicaId, taken: Slot) -> bool {
        let holders = self.fingerprints(taken.next()).count();
        let sent = |excerpt: &&Excerpt| excerpt.slots.iter().any(|ended| ended.slot == taken.next());
        holders > self.faults || (holders > self.liars() && !self.all.get(&source).is_some_and(sent))
    }

    /// The slot, if more than `doubted` replicas have it.
    fn confirmed(&self, ended: &EndedSlot, doubted: usize) -> Option<EndedSlot> {
        let own = ended.fingerprint();
        let same = Vec::from_iter(self.fingerprints(ended.slot).filter(|it| it.decision == own.decision));
        let is_agreed = |one: &Fingerprint| same.iter().filter(|other| *other == one).count() > self.faults;
        if is_agreed(&own) {
            return Some(ended.clone());
        }
        // Otherwise another source has the agreed results.
        let has_none = same.len() > doubted && !same.iter().any(is_agreed);
        has_none.then(|| EndedSlot { results: Vec::new(), ..ended.clone() })
    }

    fn lost(&self, taken: Slot, stuck_ms: u64) -> Option<Slot> {
        let (next, head) = (taken.next(), self.head().filter(|head| *head > taken)?);
        let first = |excerpt: &&Excerpt| excerpt.fingerprints.range(next..).next().map(|(slot, _)| *slot);
        let mut firsts = Vec::from_iter(self.all.values().filter_map(first));
        firsts.sort_unstable();
        let beyond = firsts.iter().filter(|first| **first > next).count();
        if self.replicas.saturating_sub(beyond) > self.liars() && stuck_ms < SKIP_AFTER_MS {
            return None;
        }
        let decisions = Vec::from_iter(self.fingerprints(next).map(|it| it.decision));
        if decisions.iter().any(|one| decisions.iter().filter(|it| *it == one).count() > self.liars()) {
            return None;
        }
        // A faulty replica may claim each next slot, and must not make the archiver skip them one by one.
        let resumes = firsts.iter().skip(self.liars()).find(|first| **first > next);
        Some(resumes.map_or(head, |first| Slot(first.0 - 1).min(head)))
    }

    fn fingerprints(&self, slot: Slot) -> impl Iterator<Item = Fingerprint> {
        self.all.values().filter_map(move |excerpt| excerpt.fingerprints.get(&slot).copied())
    }

    /// How many excerpts may be false.
    fn liars(&self) -> usize {
        if self.against == FaultModel::Crash { 0 } else { self.faults }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::ops::RangeInclusive;

    use FaultModel::{Byzantine, Crash};
    use smr_consensus::Batch;
    use smr_wire::Timestamp;

    use super::*;

    pub(crate) fn slots(numbers: RangeInclusive<u64>) -> Vec<EndedSlot> {
        let ended = |number| {
            let (slot, time) = (Slot(number), Timestamp(number));
            EndedSlot { slot, time, history: Default::default(), batch: Batch::nil(), results: vec![1] }
        };
        numbers.map(ended).collect()
    }

    /// After slot 4, with f = 1. The first tail is the source, and one more replica is silent.
    fn read(against: FaultModel, tails: &[Vec<EndedSlot>], stuck_ms: u64) -> Reading {
        let excerpts = Vec::from_iter(tails.iter().enumerate().map(|(index, tail)| Excerpt {
            ended: tail.last().map_or(Slot(9), |last| last.slot),
            is_urgent: false,
            fingerprints: tail.iter().map(|ended| (ended.slot, ended.fingerprint())).collect(),
            slots: if index == 0 { tail.clone() } else { Vec::new() },
        }));
        let all = (0..).map(ReplicaId).zip(&excerpts).collect();
        Excerpts { all, replicas: tails.len() + 1, faults: 1, against }.read(Slot(4), stuck_ms)
    }

    #[test]
    fn one_replica_is_believed_only_under_crash_faults_and_never_in_its_results() {
        let (tails, mut alone) = ([slots(3..=7), slots(3..=6)], slots(5..=7));
        alone[2].results.clear();
        assert_eq!(read(Crash, &tails, 0), Reading::Slots(slots(5..=6)));
        assert_eq!(read(Crash, &tails, ALONE_AFTER_MS), Reading::Slots(alone));
        assert_eq!(read(Byzantine, &tails, u64::MAX), Reading::Slots(slots(5..=6)));
    }

    #[test]
    fn a_faulty_source_changes_no_slot_and_causes_no_gap() {
        let changes: [fn(&mut EndedSlot); 5] = [
            |it| it.batch = Batch::new(Timestamp(1), Vec::new()),
            |it| it.time.0 += 1,
            |it| it.history.0[0] = 1,
            |it| it.results.clear(),
            |it| it.slot.0 = u64::MAX,
        ];
        for change in changes {
            let mut tails = [(); 3].map(|()| slots(5..=5));
            change(&mut tails[0][0]);
            assert_eq!(read(Byzantine, &tails, u64::MAX), Reading::Nothing);
        }
    }

    #[test]
    fn a_slot_is_skipped_once_it_cannot_come_or_has_been_awaited() {
        let tails = [slots(6..=9), slots(8..=9), slots(9..=9)];
        assert_eq!(read(Byzantine, &tails, 0), Reading::Skip(Slot(7)));
        assert_eq!(read(Crash, &tails, 0), Reading::Nothing);
        assert_eq!(read(Crash, &tails, SKIP_AFTER_MS), Reading::Skip(Slot(5)));
        assert_eq!(read(Crash, &[Vec::new(), Vec::new()], SKIP_AFTER_MS), Reading::Skip(Slot(9)));
    }
}
