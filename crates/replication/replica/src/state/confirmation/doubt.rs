//! The doubts about the first open slot, and what they prove together.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Group;
use smr_exec::host::tentative::Root;
use smr_state::Place;
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot};

use super::Entry;

/// Most suspects of a doubt, so that it fits into a system entry.
pub const SUSPECTS_MAX: usize = 64;

/// The author does not expect that `slot` will be confirmed.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Doubt {
    pub slot: Slot,
    pub observed: Option<Observed>,
    /// Whether all its suspects are reads that the author has answered from a snapshot before.
    pub is_fallback: bool,
    /// Without an observation: the waiting commands whose results a single peer disputes.
    pub disputed: Vec<Place>,
    /// Whether the author no longer waits for further observations.
    pub has_waited: bool,
}

/// A mistake of the program that a replica has seen itself.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Observed {
    pub mistake: Mistake,
    pub suspects: Vec<Suspect>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Suspect {
    pub root: Root,
    /// The first entries that it wrote, if its changes differ.
    pub entries: Vec<Entry>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub enum Mistake {
    /// A command exceeds its time.
    Hang,
    /// The process of the program exits.
    Exit,
    /// Writes, events or timers differ between replicas.
    Changes,
    /// Only replies differ.
    Reply,
}

/// What n-f doubts prove.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Finding {
    /// Too few have observed a mistake. Replicas may be slow, or lie.
    Nothing,
    /// As `Nothing`, but longer timeouts would not help.
    Unproven,
    Mistake {
        /// With the suspects of n-f replicas, by place.
        common: Observed,
        /// Whether n-f replicas have no other suspect than the first.
        is_sole: bool,
        /// Whether it counts toward a quarantine.
        is_strike: bool,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Doubts(BTreeMap<ReplicaId, Doubt>);

impl Doubt {
    /// Rises while its author learns more. A faulty primary may order an earlier doubt again.
    fn knowledge(&self) -> Option<usize> {
        self.observed.as_ref().map(|observed| observed.suspects.len())
    }
}

impl Doubts {
    pub(super) fn add(&mut self, author: ReplicaId, doubt: Doubt) {
        if doubt.knowledge() > Some(SUSPECTS_MAX) || doubt.disputed.len() > SUSPECTS_MAX {
            return;
        }
        let known = self.0.entry(author).or_insert_with(|| doubt.clone());
        known.has_waited |= doubt.has_waited;
        if doubt.knowledge() > known.knowledge() {
            (known.observed, known.is_fallback) = (doubt.observed, doubt.is_fallback);
        }
        if known.disputed.is_empty() {
            known.disputed = doubt.disputed;
        }
    }

    pub(super) fn has(&self, author: ReplicaId, doubt: &Doubt) -> bool {
        let covers =
            |known: &Doubt| known.knowledge() >= doubt.knowledge() && known.has_waited >= doubt.has_waited;
        self.0.get(&author).is_some_and(covers)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn observations(&self) -> impl Iterator<Item = &Observed> {
        self.0.values().filter_map(|doubt| doubt.observed.as_ref())
    }

    /// The commands of clients that have waited since before `slot`, and that any replica suspects.
    pub(super) fn woken(&self, slot: Slot) -> BTreeSet<Place> {
        let places = self.observations().flat_map(|it| &it.suspects).map(|suspect| &suspect.root.place);
        let places = places.chain(self.0.values().flat_map(|doubt| &doubt.disputed));
        places.filter(|place| place.slot < slot && place.path.is_empty()).cloned().collect()
    }

    /// `None` while the doubts do not abort the slot.
    pub(super) fn finding(&self, group: &Group) -> Option<Finding> {
        let needed = group.available();
        let have_waited = self.0.values().filter(|doubt| doubt.has_waited).count() >= needed;
        let all: Vec<&Observed> = self.observations().collect();
        if all.len() < needed {
            let finding = if all.len() < group.believed() { Finding::Nothing } else { Finding::Unproven };
            return have_waited.then_some(finding);
        }
        let roots = shared(all.iter().map(|it| it.suspects.iter().map(|suspect| &suspect.root)), needed);
        let is_unanimous = all.len() == group.size();
        // With trusted cores, n-f replicas may include just one correct one.
        let is_certain = is_unanimous || group.model != FaultModel::Hybrid;
        if !(have_waited || is_unanimous || (is_certain && !roots.is_empty())) {
            return None;
        }
        let names_only_it = |it: &&&Observed| it.suspects.iter().map(|it| &it.root).eq(roots.iter().copied());
        let is_sole = roots.len() == 1 && all.iter().filter(names_only_it).count() >= needed;
        let mistakes = shared(all.iter().map(|it| [it.mistake]), group.believed());
        let common = Observed {
            mistake: mistakes.first().copied().unwrap_or(Mistake::Changes),
            suspects: roots.into_iter().map(|root| suspect(root, &all, group)).collect(),
        };
        // A faulty signer can send a correct read to the log, which allows less time. It cannot make replies
        // differ or end a process, and without a quarantine each such call would abort slots.
        let fallbacks = self.0.values().filter(|doubt| doubt.is_fallback).count();
        let is_exempt = fallbacks >= group.believed() && common.mistake == Mistake::Hang;
        Some(Finding::Mistake { common, is_sole, is_strike: is_certain && !is_exempt })
    }
}

/// The suspect with the entries that a correct replica names. If their keys differ, only the collections.
fn suspect(root: &Root, all: &[&Observed], group: &Group) -> Suspect {
    let named = || all.iter().filter_map(|it| it.suspects.iter().find(|suspect| suspect.root == *root));
    let mut entries = shared(named().map(|suspect| suspect.entries.clone()), group.one_correct());
    let tables = named().map(|suspect| suspect.entries.iter().map(|entry| &entry.table));
    for table in shared(tables, group.believed()) {
        if entries.iter().all(|entry| entry.table != *table) {
            entries.push(Entry { table: table.clone(), key: Vec::new() });
        }
    }
    Suspect { root: root.clone(), entries }
}

/// The items that at least `needed` of the `lists` contain, in ascending order.
fn shared<T: Ord>(lists: impl Iterator<Item = impl IntoIterator<Item = T>>, needed: usize) -> Vec<T> {
    let mut counts = BTreeMap::<T, usize>::new();
    for item in lists.flat_map(BTreeSet::from_iter) {
        *counts.entry(item).or_default() += 1;
    }
    counts.into_iter().filter(|(_, count)| *count >= needed).map(|(item, _)| item).collect()
}

/// Part of replicated faults, so a change needs a new [`crate::FORMAT`].
impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Mistake::Hang => "it computed without end, and was stopped",
            Mistake::Exit => "the process of the program exited",
            Mistake::Changes => "its writes, events or timers differ between replicas",
            Mistake::Reply => "its reply differs between replicas",
        })
    }
}
