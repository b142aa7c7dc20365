//! Which state of a service is proven after more than f replicas are lost. A pure value: facts about the
//! stores go in, the judgement comes out.
//!
//! ```text
//!   newest certified state | decided slots | slots with claims, as in a view change
//!   ---------------------- C ------------- D ---------------------------------- last
//! ```
//!
//! - n-f signatures certify the state after slot C.
//! - Each slot up to D has the votes of a quorum for its batch. The state after D follows from them, because
//!   the program is deterministic.
//! - Lost replicas may have decided a slot above D, and acknowledged its commands. While fewer than a quorum
//!   are lost, a survivor has the claim of each such slot ([`smr_consensus::evidence`]). So these slots are
//!   continued like decided ones.
//!
//! Two proofs for different contents show that more than f replicas were faulty. Then only the slots before
//! are undisputed, and only a person can decide which replicas are correct.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use smr_consensus::Group;
use smr_crypto::Digest;
use smr_replica::system::history_after;
use smr_wire::{ReplicaId, Slot, View};

/// What the directory of a replica still has.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Remains {
    /// Whether the private keys are there, with the replica's share of the service key.
    pub has_keys: bool,
    /// Reasons why the replica cannot resume. Empty if it can.
    pub damages: Vec<String>,
    /// Certified states, by the last slot that each includes.
    pub states: BTreeMap<Slot, State>,
    /// The digests of proven batches.
    pub decided: BTreeMap<Slot, Digest>,
    /// The claim of the highest view.
    pub claimed: BTreeMap<Slot, (View, Digest)>,
    /// Slots with a proof or a claim for a batch that no replica has any more.
    pub destroyed: BTreeSet<Slot>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct State {
    /// The certified digest.
    pub digest: Digest,
    /// The digest of the log, according to the state.
    pub history: Digest,
}

/// The numbers of a group that matter here.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Size {
    pub faults: usize,
    pub quorum: usize,
}

impl Size {
    pub fn of(group: &Group) -> Size {
        Size { faults: group.faults.into(), quorum: group.quorum() }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Judgement {
    /// Replicas that cannot resume from their stores.
    pub lost: BTreeSet<ReplicaId>,
    /// Whether so many are lost that the others cannot continue the service, or a new replay is asked for.
    pub is_needed: bool,
    /// The newest state to which all evidence leads. `None` if nothing is proven.
    pub state: Option<Proven>,
    /// Not empty if more than f replicas were faulty. The state then ends before the first of these slots.
    pub conflicts: Vec<Conflict>,
    /// Whether acknowledged commands may be lost without a trace.
    pub may_lack_commands: bool,
    /// Replicas whose private keys are there.
    pub keys: BTreeSet<ReplicaId>,
    /// Number of shares that the service key needs (f+1).
    pub keys_needed: usize,
}

/// A state, as a certified one and the slots that lead from there to it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Proven {
    /// `None` for the state with which the service began.
    pub certified: Option<Certified>,
    /// The last slot whose batch is proven, and so are all before it.
    pub decided: Slot,
    /// Which replicas have the proofs of the slots after the certified state.
    pub known_by: Vec<Span>,
    /// Slots above, in which survivors know of votes but of no decision.
    pub claimed: Vec<Claimed>,
    /// A slot that was decided, or may have been, and whose batch is destroyed everywhere. All later ones are
    /// lost with it.
    pub gap: Option<Slot>,
    /// The slots to execute, with the digests of their batches. `None` stands for an empty batch.
    #[serde(skip)]
    pub log: Vec<(Slot, Option<Digest>)>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Certified {
    pub slot: Slot,
    pub digest: Digest,
    /// The replicas that have it.
    pub replicas: BTreeSet<ReplicaId>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Span {
    pub first: Slot,
    pub last: Slot,
    pub replicas: BTreeSet<ReplicaId>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Claimed {
    pub slot: Slot,
    /// Empty if only later slots have claims. Then no batch was decided here while a quorum is not lost.
    pub replicas: BTreeSet<ReplicaId>,
}

/// Proofs that contradict each other.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Conflict {
    pub about: About,
    pub slot: Slot,
    /// The replicas on each side.
    pub sides: Vec<BTreeSet<ReplicaId>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum About {
    /// Two certified states after the same slot.
    States,
    /// Two decided batches in the same slot.
    Decisions,
    /// Two batches with the votes of a quorum in one view.
    Claims,
    /// A certified state that includes other batches than the decided ones.
    History,
}

/// Judges the remains of all replicas of a group.
pub fn judge(size: Size, remains: &BTreeMap<ReplicaId, Remains>) -> Judgement {
    let is_lost = |(_, of): &(&ReplicaId, &Remains)| !of.damages.is_empty();
    let lost: BTreeSet<ReplicaId> = remains.iter().filter(is_lost).map(|(replica, _)| *replica).collect();
    let conflicts = conflicts(remains);
    let first = conflicts.iter().map(|conflict| conflict.slot).min();
    let keys = remains.iter().filter(|(_, store)| store.has_keys).map(|(replica, _)| *replica).collect();
    Judgement {
        is_needed: lost.len() > size.faults,
        may_lack_commands: lost.len() >= size.quorum,
        state: proven(remains, first),
        lost,
        conflicts,
        keys,
        keys_needed: size.faults + 1,
    }
}

/// The holders of each content of a slot, by slot.
type Sides<T> = BTreeMap<Slot, BTreeMap<T, BTreeSet<ReplicaId>>>;

fn sides<'a, V: 'a, T: Ord>(
    remains: &'a BTreeMap<ReplicaId, Remains>,
    facts: impl Fn(&'a Remains) -> &'a BTreeMap<Slot, V>,
    content: impl Fn(&V) -> T,
) -> Sides<T> {
    let mut sides = Sides::new();
    for (replica, of) in remains {
        for (slot, fact) in facts(of) {
            sides.entry(*slot).or_default().entry(content(fact)).or_default().insert(*replica);
        }
    }
    sides
}

fn conflicts(remains: &BTreeMap<ReplicaId, Remains>) -> Vec<Conflict> {
    let states = sides(remains, |store| &store.states, |state| (state.digest, state.history));
    let decisions = sides(remains, |store| &store.decided, |digest| *digest);
    let claims = sides(remains, |store| &store.claimed, |claim| *claim);
    let mut found = Vec::new();
    let mut differ = |about, slot: &Slot, sides: Vec<&BTreeSet<ReplicaId>>| {
        if sides.len() > 1 {
            found.push(Conflict { about, slot: *slot, sides: sides.into_iter().cloned().collect() });
        }
    };
    states.iter().for_each(|(slot, sides)| differ(About::States, slot, sides.values().collect()));
    decisions.iter().for_each(|(slot, sides)| differ(About::Decisions, slot, sides.values().collect()));
    // Claims below a certified state have been settled by it.
    let settled = states.keys().next_back().copied().unwrap_or_default();
    for (slot, sides) in claims.iter().filter(|(slot, _)| **slot > settled) {
        let highest = sides.keys().map(|(view, _)| *view).max();
        let in_it = sides.iter().filter(|((view, _), _)| Some(*view) == highest);
        differ(About::Claims, slot, in_it.map(|(_, replicas)| replicas).collect());
    }
    for ((before, earlier), (after, later)) in states.iter().zip(states.iter().skip(1)) {
        let (Some(((_, from), _)), Some(((_, to), holders))) =
            (earlier.first_key_value(), later.first_key_value())
        else {
            continue;
        };
        let batch = |slot: Slot| Some(decisions.get(&slot)?.first_key_value()?.0);
        let follows = before
            .up_to(*after)
            .try_fold(*from, |history, slot| batch(slot).map(|batch| history_after(&history, slot, batch)));
        if follows.is_some_and(|history| history != *to) {
            let has_log = remains.iter().filter(|(_, store)| store.decided.contains_key(after));
            let others = has_log.map(|(replica, _)| *replica).collect();
            differ(About::History, after, vec![holders, &others]);
        }
    }
    found
}

/// The newest state for which there is evidence, all of it before the slot `end`.
fn proven(remains: &BTreeMap<ReplicaId, Remains>, end: Option<Slot>) -> Option<Proven> {
    let is_undisputed = |slot: Slot| end.is_none_or(|end| slot < end);
    let mut states = sides(remains, |store| &store.states, |state| state.digest);
    states.retain(|slot, _| is_undisputed(*slot));
    let certified = states.pop_last().and_then(|(slot, mut sides)| {
        let (digest, replicas) = sides.pop_first()?;
        Some(Certified { slot, digest, replicas })
    });
    let before = certified.as_ref().map(|certified| certified.slot).unwrap_or_default();
    let decisions = sides(remains, |store| &store.decided, |digest| *digest);
    let mut log = Vec::new();
    let (mut decided, mut known_by) = (before, Vec::<Span>::new());
    while let Some((digest, replicas)) = decisions
        .get(&decided.next())
        .filter(|_| is_undisputed(decided.next()))
        .and_then(|sides| sides.first_key_value())
    {
        decided = decided.next();
        log.push((decided, Some(*digest)));
        match known_by.last_mut().filter(|span| span.replicas == *replicas) {
            Some(span) => span.last = decided,
            None => known_by.push(Span { first: decided, last: decided, replicas: replicas.clone() }),
        }
    }
    // Otherwise a service whose checkpoints are all destroyed would start empty.
    if certified.is_none() && decided == Slot(0) {
        return None;
    }
    let mut proven = Proven { certified, decided, known_by, claimed: Vec::new(), gap: None, log };
    if end.is_none() {
        follow_claims(&mut proven, remains, &decisions);
    }
    Some(proven)
}

/// Adds the slots above the decided prefix that may have been decided.
fn follow_claims(proven: &mut Proven, remains: &BTreeMap<ReplicaId, Remains>, decisions: &Sides<Digest>) {
    let claims = sides(remains, |store| &store.claimed, |claim| *claim);
    let destroyed = remains.values().filter_map(|store| store.destroyed.last());
    let last_decided = decisions.keys().chain(destroyed).max().copied().unwrap_or_default();
    let last_claimed = claims.last_key_value().map(|(slot, _)| *slot).unwrap_or_default();
    for slot in proven.decided.up_to(last_decided.max(last_claimed)) {
        let decision = decisions.get(&slot).and_then(|sides| sides.first_key_value());
        let claim = claims.get(&slot).and_then(|sides| sides.last_key_value());
        let found = decision.map(|(digest, by)| (*digest, by));
        let found = found.or_else(|| claim.map(|((_, digest), by)| (*digest, by)));
        // A replica decides slots in their order, so this one was decided too.
        if found.is_none() && slot <= last_decided {
            proven.gap = Some(slot);
            return;
        }
        proven.log.push((slot, found.map(|(digest, _)| digest)));
        let replicas = found.map(|(_, by)| by.clone()).unwrap_or_default();
        proven.claimed.push(Claimed { slot, replicas });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PBFT: Size = Size { faults: 1, quorum: 3 };

    fn batch(text: &str) -> Digest {
        Digest::of("T", &[text.as_bytes()])
    }

    /// The batch that all correct replicas decide in a slot.
    fn at(slot: u64) -> Digest {
        batch(&slot.to_string())
    }

    fn state(slot: u64) -> State {
        let history = Slot(0)
            .up_to(Slot(slot))
            .fold(Digest::default(), |history, slot| history_after(&history, slot, &at(slot.0)));
        State { digest: batch(&format!("state {slot}")), history }
    }

    /// A replica with its keys, the states after these slots, and decisions from the first one on.
    fn whole(states: &[u64], decided: u64) -> Remains {
        Remains {
            has_keys: true,
            states: states.iter().map(|slot| (Slot(*slot), state(*slot))).collect(),
            decided: Slot(states.first().copied().unwrap_or_default())
                .up_to(Slot(decided))
                .map(|slot| (slot, at(slot.0)))
                .collect(),
            ..Remains::default()
        }
    }

    fn gone() -> Remains {
        Remains { damages: vec!["gone".to_owned()], ..Remains::default() }
    }

    fn judged(remains: impl IntoIterator<Item = Remains>) -> Judgement {
        judge(PBFT, &(0..).map(ReplicaId::at).zip(remains).collect())
    }

    fn replicas(numbers: &[u16]) -> BTreeSet<ReplicaId> {
        numbers.iter().copied().map(ReplicaId).collect()
    }

    #[test]
    fn the_newest_certified_state_counts_with_all_decisions_of_the_survivors_above_it() {
        let found = judged([whole(&[4, 8], 11), gone(), whole(&[4], 13), gone()]);
        assert!(found.is_needed && !found.may_lack_commands && found.conflicts.is_empty());
        assert_eq!((&found.lost, &found.keys), (&replicas(&[1, 3]), &replicas(&[0, 2])));
        let state = found.state.expect("proven");
        let certified = state.certified.as_ref().expect("certified");
        assert_eq!((certified.slot, &certified.replicas), (Slot(8), &replicas(&[0])));
        assert_eq!(state.decided, Slot(13));
        let spans: Vec<_> =
            state.known_by.iter().map(|span| (span.first.0, span.last.0, &span.replicas)).collect();
        assert_eq!(spans, [(9, 11, &replicas(&[0, 2])), (12, 13, &replicas(&[2]))]);
        assert_eq!(state.log.len(), 5);
    }

    #[test]
    fn when_a_quorum_is_lost_commands_may_lack_without_a_trace() {
        let found = judged([gone(), gone(), whole(&[4], 5), gone()]);
        assert!(found.may_lack_commands && found.keys.len() < found.keys_needed);
        assert_eq!(found.state.expect("proven").decided, Slot(5));
    }

    #[test]
    fn a_service_that_survives_its_losses_needs_no_rescue() {
        let all = || whole(&[4], 5);
        assert!(!judged([all(), gone(), all(), all()]).is_needed);
    }

    #[test]
    fn a_batch_that_may_have_been_decided_counts_and_that_of_the_highest_view_wins() {
        let (mut one, mut other) = (whole(&[4], 5), whole(&[4], 5));
        one.claimed = [(Slot(6), (View(1), batch("old"))), (Slot(8), (View(1), at(8)))].into();
        other.claimed = [(Slot(6), (View(2), at(6)))].into();
        let state = judged([one, other, gone(), gone()]).state.expect("proven");
        assert_eq!(state.decided, Slot(5));
        assert_eq!(state.log[1..], [(Slot(6), Some(at(6))), (Slot(7), None), (Slot(8), Some(at(8)))]);
        let by: Vec<_> = state.claimed.iter().map(|claim| claim.replicas.clone()).collect();
        assert_eq!(by, [replicas(&[1]), replicas(&[]), replicas(&[0])]);
    }

    #[test]
    fn contradicting_certificates_end_what_is_proven_before_them() {
        let mut liar = whole(&[4, 8], 9);
        liar.states.insert(Slot(8), State { digest: batch("another"), ..state(8) });
        let found = judged([whole(&[4, 8], 9), liar.clone(), gone(), gone()]);
        let conflict = &found.conflicts[..];
        assert!(matches!(conflict, [Conflict { about: About::States, slot: Slot(8), .. }]), "{conflict:?}");
        let state = found.state.expect("the state before");
        assert_eq!((state.certified.expect("certified").slot, state.decided), (Slot(4), Slot(7)));

        let mut liar = whole(&[4, 8], 9);
        liar.decided.insert(Slot(9), batch("another"));
        let found = judged([whole(&[4, 8], 9), liar, gone(), gone()]);
        assert_eq!(found.conflicts[0].about, About::Decisions);
        assert_eq!(found.state.expect("proven").decided, Slot(8));
    }

    #[test]
    fn a_certified_state_that_does_not_follow_from_the_log_is_a_conflict() {
        let mut liar = whole(&[4], 4);
        liar.states.insert(Slot(8), State { history: batch("another log"), ..state(8) });
        let found = judged([whole(&[4], 9), liar, gone(), gone()]);
        assert_eq!(found.conflicts.len(), 1, "{:?}", found.conflicts);
        let Conflict { about, slot, sides } = &found.conflicts[0];
        assert_eq!((*about, *slot), (About::History, Slot(8)));
        assert_eq!(*sides, [replicas(&[1]), replicas(&[0])]);
        assert_eq!(found.state.expect("proven").decided, Slot(7));
    }

    #[test]
    fn a_destroyed_batch_ends_the_log_and_is_named() {
        let mut damaged = whole(&[4], 9);
        damaged.decided.remove(&Slot(7));
        damaged.damages.push("a record is destroyed".to_owned());
        let state = judged([damaged.clone(), gone(), gone(), gone()]).state.expect("proven");
        assert_eq!((state.decided, state.gap, state.log.len()), (Slot(6), Some(Slot(7)), 2));
        let state = judged([damaged, whole(&[4], 7), gone(), gone()]).state.expect("proven");
        assert_eq!((state.decided, state.gap), (Slot(9), None), "another replica has it");
        let last = Remains { destroyed: [Slot(10)].into(), ..whole(&[4], 9) };
        let state = judged([last, gone(), gone(), gone()]).state.expect("proven");
        assert_eq!((state.decided, state.gap), (Slot(9), Some(Slot(10))));
    }

    #[test]
    fn a_service_whose_checkpoints_are_destroyed_does_not_start_empty() {
        let mut late = whole(&[4], 9);
        late.states.clear();
        assert_eq!(judged([late, gone(), gone(), gone()]).state, None);
        let young = judged([whole(&[], 3), gone(), gone(), gone()]).state.expect("it has its whole log");
        assert_eq!((young.certified, young.decided), (None, Slot(3)));
    }
}
