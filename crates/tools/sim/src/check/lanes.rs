//! Checks the invariants I1 to I11 of `lanes` after each step of a replica.
//!
//! ```text
//!   trusted cores (or registers of engines) --vote--> votes of each replica --quorum--> decisions
//!   replicas --outline--> beginnings of views, and the state of each replica
//! ```
//!
//! Decisions are computed from the votes alone: a quorum of votes binds all replicas, even if none knows of
//! it. So a violation of I3 is found when a second batch may be proposed, long before a client could notice
//! it.
//!
//! | | | checked in |
//! | --- | --- | --- |
//! | I1 | agreement | [`Watch::votes`], [`Watch::knows`] |
//! | I2 | unique proposal | [`Watch::votes`], [`Watch::says`]; correct votes need a valid proposal |
//! | I3 | lock | at each decision, and at each proposal that becomes valid |
//! | I4 | window | [`Watch::votes`]; I1 and the proofs of prefixes in I5 replace `hist` |
//! | I5 | complete registers | [`Watch::answers`], and [`Watch::says`] for view changes |
//! | I6 | schedule | [`Watch::knows`] |
//! | I7 | unique beginning of a view | [`Watch::knows`], [`Watch::acknowledges`] |
//! | I8 | configurations | `configurations`, [`Watch::votes`] |
//! | I9 | exactly once | [`crate::observe::Observer::executes`], [`super::linear`] |
//! | I10 | checkpoint and state | [`Watch::knows`], [`crate::observe::Observer::stands`] |
//! | I11 | bounded memory | `memory` |

mod configurations;
mod memory;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smr_consensus::lanes::beginning::Beginning;
use smr_consensus::lanes::schedule::Schedule;
use smr_consensus::lanes::{Lanes, Message, Outline};
use smr_consensus::trusted_core::{Item, Register, Registers};
use smr_consensus::verified::{Rules, Verify};
use smr_consensus::{Config, Group};
use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, View};

pub use self::configurations::Watches;
use crate::observe::{Invariant, Violation};

/// The observed votes and states of a configuration.
#[derive(Clone, Debug)]
pub struct Watch {
    schedule: Schedule,
    group: Arc<Group>,
    config: Config,
    /// Computed here, because the product's computation may be wrong.
    quorum: usize,
    /// All votes, including those of faulty replicas: any replica may receive a vote that a trusted core has
    /// signed.
    votes: BTreeMap<(Slot, View), BTreeMap<ReplicaId, Digest>>,
    /// Proposals that left before the vote of their proposer was on disk.
    ahead: BTreeMap<(Slot, View), Digest>,
    /// The batch with a quorum of votes, and the first view in which it had one.
    decided: BTreeMap<Slot, (View, Digest)>,
    /// The beginnings of views that correct replicas have computed.
    begun: BTreeMap<View, Beginning>,
    acknowledged: BTreeMap<(View, Digest), BTreeSet<ReplicaId>>,
    /// The last known registers of each trusted core.
    lanes: BTreeMap<ReplicaId, Vec<Option<Register>>>,
    /// The decided prefix and the last stable checkpoint of each correct replica.
    stood: BTreeMap<ReplicaId, (Slot, Slot)>,
    /// The longest such prefix of a replica that has restarted since. Faulty replicas may still show it.
    forgotten: Slot,
    /// The last slot of the configuration, once a correct replica knows it.
    end: Option<Slot>,
    /// Whether the administrator has ended the configuration. Votes above its last slot then decide nothing.
    restarts: bool,
    /// Replicas that did not seal the configuration. They may still vote in it, but are too few for a
    /// decision.
    left_out: BTreeSet<ReplicaId>,
}

/// The rules that apply to a vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Voter {
    /// A faulty replica: only its trusted core restricts its votes.
    Faulty,
    /// A correct replica with this decided prefix.
    Correct(Slot),
}

type Verdict = Result<(), Violation>;

fn require(invariant: Invariant, is_so: bool, what: impl FnOnce() -> String) -> Verdict {
    if is_so { Ok(()) } else { Err(Violation::Lanes { invariant, what: what() }) }
}

impl Watch {
    /// Starts the observation of the group to which the replica `lanes` belongs.
    pub fn new(lanes: &Lanes, group: Arc<Group>, config: Config) -> Watch {
        Watch {
            schedule: lanes.schedule(),
            quorum: group.size() / 2 + 1,
            begun: BTreeMap::from([(View(0), Beginning::default())]),
            group,
            config,
            votes: BTreeMap::new(),
            ahead: BTreeMap::new(),
            decided: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            lanes: BTreeMap::new(),
            stood: BTreeMap::new(),
            forgotten: Slot(0),
            end: None,
            restarts: false,
            left_out: BTreeSet::new(),
        }
    }

    pub fn group(&self) -> &Arc<Group> {
        &self.group
    }

    /// Checks the new votes of a trusted core after its use.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn core(&mut self, who: ReplicaId, voter: Voter, registers: &Registers) -> Verdict {
        let before = self.lanes.insert(who, registers.lanes().to_vec()).unwrap_or_default();
        let old = before.into_iter().chain(std::iter::repeat(None));
        let now = registers.lanes().iter().zip(old).filter(|(now, before)| **now != *before);
        now.filter_map(|(now, _)| *now).try_for_each(|vote| self.votes(who, voter, vote))
    }

    /// Checks a vote of `who`.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn votes(&mut self, who: ReplicaId, voter: Voter, vote: Register) -> Verdict {
        let Register { view, item: Item { slot, digest } } = vote;
        let others = self.votes.entry((slot, view)).or_default();
        let first = *others.entry(who).or_insert(digest);
        let count = others.values().filter(|other| **other == digest).count();
        require(Invariant::Proposal, first == digest, || {
            format!("{who} votes for two batches in slot {slot} of view {view}")
        })?;
        if let Voter::Correct(decided) = voter {
            self.stays_within(who, decided, slot)?;
            require(Invariant::Proposal, self.rightful(view, slot) == Some(digest), || {
                format!("{who} votes in slot {slot} of view {view} for what nobody had the right to propose")
            })?;
        }
        if count >= self.quorum && !self.is_void(slot) {
            self.decides(vote)?;
        }
        self.is_bound(view, slot)
    }

    /// Checks that a correct replica with the prefix `decided` may vote in `slot`.
    ///
    /// # Errors
    /// I4 or I8.
    pub fn stays_within(&self, who: ReplicaId, decided: Slot, slot: Slot) -> Verdict {
        if !self.left_out.contains(&who) {
            self.is_within(slot, || format!("{who} votes in slot {slot}"))?;
        }
        let end = decided.plus(self.config.window_slots);
        require(Invariant::Window, slot <= end, || format!("{who} votes in slot {slot}, above {end}"))
    }

    /// Whether votes in this slot decide nothing, because the administrator has ended the configuration below
    /// it.
    fn is_void(&self, slot: Slot) -> bool {
        self.restarts && self.end.is_some_and(|end| slot > end)
    }

    /// Checks that `slot` belongs to this configuration.
    fn is_within(&self, slot: Slot, what: impl FnOnce() -> String) -> Verdict {
        let end = self.end.unwrap_or(slot);
        require(Invariant::Configuration, slot <= end, || {
            format!("{}, above {end}, where a configuration ended", what())
        })
    }

    /// The batch that replicas may vote for in a slot, if it is known.
    fn rightful(&self, view: View, slot: Slot) -> Option<Digest> {
        let begun = self.begun.get(&view)?;
        if slot <= begun.bound() {
            return begun.at(slot);
        }
        let leader = begun.leader(self.schedule, &self.group, slot);
        self.ahead.get(&(slot, view)).or_else(|| self.votes.get(&(slot, view))?.get(&leader)).copied()
    }

    /// Checks a proposal without a vote.
    fn proposes(&mut self, who: ReplicaId, view: View, Item { slot, digest }: Item) -> Verdict {
        let leads = |begun: &Beginning| begun.leader(self.schedule, &self.group, slot) == who;
        let has_right = self.begun.get(&view).is_some_and(|begun| slot > begun.bound() && leads(begun));
        require(Invariant::Proposal, has_right, || {
            format!("{who} proposes in slot {slot} without the right")
        })?;
        require(Invariant::Proposal, self.rightful(view, slot).is_none_or(|first| first == digest), || {
            format!("{who} proposes two batches in slot {slot} of view {view}")
        })?;
        self.ahead.insert((slot, view), digest);
        self.is_bound(view, slot)
    }

    /// Checks that the decision on a proposal without a vote rests on a quorum of stored votes.
    fn is_on_disks(&self, who: ReplicaId, Register { view, item }: Register) -> Verdict {
        let votes = self.votes.get(&(item.slot, view)).into_iter().flat_map(BTreeMap::values);
        let stored = votes.filter(|digest| **digest == item.digest).count();
        require(
            Invariant::Agreement,
            stored >= self.quorum || !self.ahead.contains_key(&(item.slot, view)),
            || format!("{who} decides slot {} with {stored} votes on disk", item.slot),
        )
    }

    /// Checks that the valid batch of `slot` in `view` is the one that an earlier view has decided.
    fn is_bound(&self, view: View, slot: Slot) -> Verdict {
        let Some((earlier, digest)) = self.decided.get(&slot).filter(|(earlier, _)| *earlier < view) else {
            return Ok(());
        };
        require(Invariant::Lock, self.rightful(view, slot).is_none_or(|other| other == *digest), || {
            format!(
                "slot {slot} was decided in view {earlier}, and another batch has the right to it in {view}"
            )
        })
    }

    /// Records a decision by a quorum of votes.
    fn decides(&mut self, what: Register) -> Verdict {
        let Register { view, item: Item { slot, digest } } = what;
        self.is_within(slot, || format!("slot {slot} is decided"))?;
        let first = self.decided.entry(slot).or_insert((view, digest));
        first.0 = first.0.min(view);
        let agreed = first.1 == digest;
        require(Invariant::Agreement, agreed, || format!("two batches are decided in slot {slot}"))?;
        let later: Vec<View> = self.begun.range(view.next()..).map(|(later, _)| *later).collect();
        later.into_iter().try_for_each(|later| self.is_bound(later, slot))
    }

    /// Records that `who` has acknowledged this beginning of a view.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn acknowledges(&mut self, who: ReplicaId, view: View, digest: Digest) -> Verdict {
        self.acknowledged.entry((view, digest)).or_default().insert(who);
        let of_view = self.acknowledged.range((view, Digest([0; 32]))..=(view, Digest([255; 32])));
        let begun = of_view.filter(|(_, authors)| authors.len() >= self.quorum).count();
        require(Invariant::View, begun <= 1, || format!("view {view} begins in two ways"))
    }

    /// Records how a view begins for a correct replica.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn begins(&mut self, who: ReplicaId, beginning: &Beginning) -> Verdict {
        let Beginning { view, decided, excluded, .. } = beginning;
        if let Some(first) = self.begun.get(view) {
            return require(Invariant::View, first == beginning, || {
                format!("view {view} begins in two ways")
            });
        }
        self.begun.insert(*view, beginning.clone());
        let out = excluded.iter().filter(|e| e.until > beginning.bound()).count();
        require(Invariant::View, out <= usize::from(self.group.faults), || {
            format!("{out} replicas get no turns in view {view}")
        })?;
        let known = self.stood.values().map(|(decided, _)| *decided).fold(self.forgotten, Slot::max);
        require(Invariant::Lock, *decided <= known, || {
            format!(
                "view {view}, as {who} has it, takes slots up to {decided} as decided; no correct replica has more than {known}"
            )
        })?;
        let slots: BTreeSet<Slot> = self.decided.range(decided.next()..).map(|(slot, _)| *slot).collect();
        slots.into_iter().try_for_each(|slot| self.is_bound(*view, slot))
    }

    /// Records that a correct replica has restarted.
    fn forget(&mut self, who: ReplicaId) {
        let (decided, _) = self.stood.remove(&who).unwrap_or_default();
        self.forgotten = self.forgotten.max(decided);
    }

    /// Records that a correct replica has a decision and all earlier ones on disk. If its disk is slow,
    /// others may learn of the decision before [`Watch::knows`] observes it.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn keeps(&mut self, who: ReplicaId, what: Register) -> Verdict {
        let (decided, _) = self.stood.entry(who).or_default();
        *decided = what.item.slot.max(*decided);
        self.decides(what)
    }

    /// Checks the state of a correct replica after a step, before its messages are sent.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn knows(&mut self, who: ReplicaId, outline: &Outline) -> Verdict {
        let state = &outline.state;
        let decided = state.log_base.plus(state.log.len() as u64);
        let (before, stable) = self.stood.insert(who, (decided, state.stable.0)).unwrap_or_default();
        require(Invariant::State, decided >= before && state.stable.0 >= stable, || {
            format!(
                "{who} had decided {before} and has {decided}; its checkpoint was {stable} and is {}",
                state.stable.0
            )
        })?;
        let fresh =
            usize::try_from(decided.since(before)).expect("a log fits in memory").min(state.log.len());
        for what in &state.log[state.log.len() - fresh..] {
            self.is_on_disks(who, *what)?;
            self.decides(*what)?;
        }
        state
            .places
            .iter()
            .filter_map(|(_, place)| place.decision.filter(|what| !self.is_void(what.item.slot)))
            .collect::<Vec<_>>()
            .into_iter()
            .try_for_each(|what| self.decides(what))?;
        outline.begun.iter().try_for_each(|beginning| self.begins(who, beginning))?;
        let begun = self.begun.get(&outline.beginning.view);
        require(Invariant::Schedule, begun == Some(&outline.beginning), || {
            format!("{who} has turns of its own in view {}", outline.beginning.view)
        })?;
        let outgrown = memory::outgrown(outline, &self.group, &self.config);
        require(Invariant::Memory, outgrown.is_none(), || {
            format!("{who} remembers {}", outgrown.unwrap_or_default())
        })
    }

    /// Checks the registers of a correct replica after a step, when its trusted core has answered all
    /// requests.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn answers(&self, who: ReplicaId, outline: &Outline, core: Option<&Registers>) -> Verdict {
        let registers = &outline.registers;
        require(Invariant::Lanes, core.is_none_or(|core| core == registers), || {
            format!("the core of {who} does not hold what it thinks")
        })?;
        let decided = outline.state.log_base.plus(outline.state.log.len() as u64);
        let lanes = u64::try_from(registers.lanes().len()).expect("a window fits");
        for slot in decided.up_to(decided.plus(lanes)) {
            let lane = usize::try_from(slot.0 % lanes).expect("smaller than a list");
            let held = registers.lanes()[lane].filter(|last| last.item.slot == slot);
            require(Invariant::Lanes, held == self.last_vote(who, slot), || {
                format!("the lane of slot {slot} of {who} does not hold its last vote there")
            })?;
        }
        Ok(())
    }

    /// Checks the read index that a correct replica reports in `view`. Any of its votes there may have
    /// decided a slot, even if no read has missed that slot yet.
    ///
    /// # Errors
    /// I5.
    pub fn reports_read_index(&self, who: ReplicaId, view: View, index: Slot) -> Verdict {
        let mut above = self.votes.range((index.next(), View(0))..);
        let omits = above.any(|((_, voted_in), votes)| *voted_in == view && votes.contains_key(&who));
        require(Invariant::Lanes, !omits, || {
            format!("{who} reports the read index {index}, below a vote of it")
        })
    }

    fn last_vote(&self, who: ReplicaId, slot: Slot) -> Option<Register> {
        let mut votes = self.votes.range((slot, View(0))..=(slot, View(u64::MAX))).rev();
        votes.find_map(|((_, view), votes)| {
            let digest = *votes.get(&who)?;
            Some(Register { view: *view, item: Item { slot, digest } })
        })
    }

    /// Checks a message that a correct replica sends to all others.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn says(&mut self, who: ReplicaId, message: &Message, rules: &Rules<'_>) -> Verdict {
        match message {
            Message::ViewChange(change) => {
                let refused = change.check(rules).err().map(|why| why.to_string());
                let unfounded = !change.is_right(self.schedule, &self.group);
                let why = refused.or(unfounded.then(|| "a vote without ground".to_owned()));
                require(Invariant::Lanes, why.is_none(), || {
                    format!(
                        "what {who} reports for view {} does not convince: {}",
                        change.to,
                        why.unwrap_or_default()
                    )
                })
            }
            Message::Acknowledge { view, digest, .. } => self.acknowledges(who, *view, *digest),
            Message::Propose { view, batches } => batches.iter().try_for_each(|(slot, batch)| {
                self.proposes(who, *view, Item { slot: *slot, digest: batch.digest() })
            }),
            _ => Ok(()),
        }
    }

    /// Records the signed parts of a message that a faulty replica sends.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn hears(&mut self, who: ReplicaId, message: &Message, rules: &Rules<'_>) -> Verdict {
        match message {
            Message::Acknowledge { view, digest, .. } if message.verify(who, rules).is_ok() => {
                self.acknowledges(who, *view, *digest)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
