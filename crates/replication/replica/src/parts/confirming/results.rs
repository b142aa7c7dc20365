//! Exchanges the results of open slots, and offers the log a confirmation or a doubt.

use std::collections::{BTreeMap, BTreeSet};

use smr_consensus::{EngineEvent, Group, Protocol};
use smr_crypto::Digest;
use smr_exec::host::tentative::{RootHash, SlotEnd};
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot};

use super::Confirming;
use crate::interface::message::{HASHES_MAX, PeerMessage, SlotResult};
use crate::parts::context::Context;
use crate::parts::fallbacks::Answered;
use crate::parts::health::Health;
use crate::parts::ordering::Ordering;
use crate::parts::slots::Slots;
use crate::state::confirmation::{
    Confirm, Confirmation, Doubt, Entry, Mistake, Observed, SUSPECTS_MAX, Suspect,
};
use crate::state::system::SystemCommand;

/// Most slots beyond the admitted ones whose results are kept. Peers repeat the others.
const AHEAD_MAX: u64 = 64;

/// How long a result waits for further ones after a peer has had another or is stuck, and how long n-f
/// doubts wait for further observations, in ms.
const DISPUTED_MS: u64 = 900;

/// How long a result waits otherwise, in ms. The command may hang on the other replicas.
const UNDISPUTED_MS: u64 = 5000;

/// Periods for which a replica offers each confirmation at once, after the proposer has delayed one.
const EAGER_PERIODS: u32 = 100;

/// Most suspects whose entries a doubt names, and most bytes of the name of their collection.
const DETAILED_MAX: usize = 4;

const NAME_BYTES_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Exchange {
    /// With those of this replica.
    heard: BTreeMap<Slot, BTreeMap<ReplicaId, SlotResult>>,
    /// Whether anything has happened that may change the next three fields.
    has_changed: bool,
    /// For the last open slot with n-f equal results.
    confirm: Option<Confirm>,
    /// The slot of the last confirmation that this replica has offered.
    offered: Slot,
    doubt: Option<Doubt>,
    /// Times since the first open slot became the first, in whole periods.
    waits: Waits,
    eager_periods: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Waits {
    /// With an own result.
    result_ms: u64,
    /// With n-f doubts in the log.
    doubts_ms: u64,
    /// With a confirmation that this replica has offered.
    confirm_ms: u64,
}

/// The results of a slot that continue the same earlier ones. Others say nothing about this slot.
struct Results<'a>(Vec<(&'a ReplicaId, &'a SlotResult)>);

impl Exchange {
    pub(super) fn note_change(&mut self) {
        self.has_changed = true;
    }

    /// Forgets the slots up to `last`, which are confirmed or aborted.
    pub(super) fn close(&mut self, last: Slot) {
        self.heard.retain(|slot, _| *slot > last);
        (self.confirm, self.doubt, self.waits, self.has_changed) = (None, None, Waits::default(), true);
    }

    fn results(&self, slot: Slot, previous: Digest) -> Results<'_> {
        Results(
            self.heard.get(&slot).into_iter().flatten().filter(|(_, it)| it.previous == previous).collect(),
        )
    }

    /// The confirmation of as many open slots as have n-f equal results.
    fn longest_confirm(&self, log: &Confirmation, group: &Group) -> Option<Confirm> {
        let mut confirm =
            Confirm { slot: Slot(0), results: Vec::new(), digest: log.confirmed(), votes: Vec::new() };
        for slot in log.open_slots() {
            let all = self.results(slot, confirm.digest);
            let Some((_, result)) = all.leading().filter(|(count, _)| *count >= group.available()) else {
                break;
            };
            let signed = all.voters(result).filter_map(|(voter, it)| Some((*voter, it.signature?)));
            confirm.votes = signed.take(group.available()).collect();
            (confirm.slot, confirm.digest) = (slot, Confirm::chained(confirm.digest, &result));
            confirm.results.push(result);
        }
        Some(confirm).filter(|confirm| !confirm.results.is_empty())
    }
}

impl Results<'_> {
    fn voters(&self, result: Digest) -> impl Iterator<Item = (&ReplicaId, &SlotResult)> {
        self.0.iter().copied().filter(move |(_, it)| it.result == result)
    }

    /// The most common result, with the number of its replicas.
    fn leading(&self) -> Option<(usize, Digest)> {
        self.0.iter().map(|(_, it)| (self.voters(it.result).count(), it.result)).max()
    }

    /// Whether the missing results cannot make n-f equal ones.
    fn are_split(&self, group: &Group) -> bool {
        self.leading().is_some_and(|(count, _)| self.0.len() - count > group.faults.into())
    }

    /// The difference between this replica's result and those of so many `peers`.
    fn difference(&self, (own, end): &(Digest, SlotEnd), peers: usize) -> Option<Observed> {
        let others: Vec<&SlotResult> =
            self.0.iter().map(|(_, it)| *it).filter(|it| it.result != *own).collect();
        if others.len() < peers {
            return None;
        }
        let differing = |part: fn(&RootHash) -> u32| -> BTreeSet<usize> {
            let theirs: Vec<BTreeSet<u32>> =
                others.iter().map(|it| it.hashes.iter().map(part).collect()).collect();
            let lacking = |hash| theirs.iter().filter(|hashes| !hashes.contains(&part(hash))).count();
            let own = end.hashes.iter().take(HASHES_MAX).enumerate();
            own.filter(|(_, hash)| lacking(hash) >= peers).map(|(index, _)| index).collect()
        };
        let (changes, replies) = (differing(|hash| hash.changes), differing(|hash| hash.reply));
        // Other replies may follow from the changes. If not, the next attempt finds them.
        let (mistake, indices) = match changes.is_empty() && !replies.is_empty() {
            true => (Mistake::Reply, replies),
            false => (Mistake::Changes, changes),
        };
        let roots = indices.into_iter().filter_map(|index| end.root(index)).take(SUSPECTS_MAX).enumerate();
        let suspects = roots.map(|(number, (root, mut entries))| {
            let is_detailed = mistake == Mistake::Changes && number < DETAILED_MAX;
            entries.retain(|(table, _)| is_detailed && table.len() <= NAME_BYTES_MAX);
            Suspect { root, entries: entries.into_iter().map(|(table, key)| Entry { table, key }).collect() }
        });
        Some(Observed { mistake, suspects: suspects.collect() })
    }
}

impl Confirming {
    /// Sends this replica's result of `slot` to all, if that is open.
    pub(super) fn show_result(&mut self, slot: Slot, health: &Health, cx: &mut Context) {
        let (log, group) = (&cx.system.confirmation, &cx.local.group);
        let own = |slot| self.pending.get(&slot)?.result.as_ref();
        let Some((result, end)) = own(slot).filter(|_| log.is_open(slot)) else { return };
        if health.is_silent() || !health.has_own_state() || self.outvoted.is_some() {
            return;
        }
        let earlier = log.open_slots().take_while(|open| *open < slot).filter_map(own);
        let previous = earlier.map(|(result, _)| result).fold(log.confirmed(), Confirm::chained);
        let sign = || cx.local.sign(&Confirm::statement(slot, &Confirm::chained(previous, result), group));
        let result = SlotResult {
            slot,
            previous,
            result: *result,
            hashes: end.hashes.iter().take(HASHES_MAX).copied().collect(),
            signature: (group.model != FaultModel::Crash).then(sign),
        };
        cx.broadcast(PeerMessage::SlotResult(result.clone()));
        self.on_slot_result(cx.local.me, result, cx);
    }

    pub(crate) fn on_slot_result(&mut self, from: ReplicaId, result: SlotResult, cx: &Context) {
        let (slot, group) = (result.slot, &cx.local.group);
        let is_ahead = (1..=AHEAD_MAX).contains(&slot.since(cx.system.slot));
        let counts = group.contains(from) && (result.signature.is_some() || group.model == FaultModel::Crash);
        if counts && (is_ahead || cx.system.confirmation.is_open(slot)) {
            let exchange = &mut self.exchange;
            exchange.heard.entry(slot).or_default().insert(from, result);
            exchange.has_changed = true;
        }
    }

    /// Other members may have the numbers of those whose results came early.
    pub(crate) fn forget_results(&mut self) {
        self.exchange = Exchange::default();
    }

    /// Offers what new results justify.
    pub(crate) fn weigh_results(
        &mut self,
        health: &Health,
        slots: &Slots,
        ordering: &Ordering,
        answered: &Answered,
        cx: &mut Context,
    ) {
        let Some(first) = cx.system.confirmation.first_open() else { return };
        let mut has_new = false;
        if std::mem::take(&mut self.exchange.has_changed) {
            let exchange = &mut self.exchange;
            let longest = exchange.longest_confirm(&cx.system.confirmation, &cx.local.group);
            // A faulty peer may have replaced its result.
            if longest.as_ref().map(|it| it.slot) > exchange.confirm.as_ref().map(|it| it.slot) {
                (exchange.confirm, has_new) = (longest, true);
            }
            let doubt = self.doubt(first, health, answered, cx);
            let is_first = self.exchange.doubt.is_none() && doubt.is_some();
            self.exchange.doubt = doubt;
            // Later changes wait for the period. Otherwise a faulty peer could cause any number of entries.
            if is_first {
                self.offer_doubt(slots, cx);
                self.make_room(cx);
            }
        }
        let Exchange { confirm: Some(Confirm { slot, .. }), offered, eager_periods, .. } = self.exchange
        else {
            return;
        };
        // Reserved slots are few, and one confirmation can close all open ones.
        let saves_slots = cx.reserves_next() && cx.system.confirmation.open_slots().next_back() > Some(slot);
        if slot > offered && !saves_slots && (eager_periods > 0 || ordering.is_primary(cx)) {
            self.offer_confirm(slots, cx);
        }
        // This must follow the offer. Once the slot is settled, its confirmation would take requests along.
        if has_new && self.awaits_others() {
            cx.inbox.extend([EngineEvent::Executed(slot), EngineEvent::Settled(slot)]);
        }
    }

    /// This replica's doubt about the first open slot.
    fn doubt(&self, slot: Slot, health: &Health, answered: &Answered, cx: &Context) -> Option<Doubt> {
        let (exchange @ Exchange { confirm, waits, .. }, group) = (&self.exchange, &cx.local.group);
        let pending = self.pending.get(&slot).filter(|_| confirm.is_none())?;
        if health.is_silent() || self.outvoted.is_some() {
            return Some(Doubt {
                slot,
                observed: None,
                is_fallback: false,
                disputed: Vec::new(),
                has_waited: true,
            });
        }
        let scaled = |timeout_ms| cx.system.confirmation.scaled(timeout_ms);
        let mut disputed = Vec::new();
        let observed = match &pending.result {
            None => {
                let mut stuck = pending.stuck.clone()?;
                stuck.suspects.sort_unstable_by(|one, other| one.root.cmp(&other.root));
                stuck.suspects.truncate(SUSPECTS_MAX);
                Some(stuck)
            }
            Some(own) => {
                let results = exchange.results(slot, cx.system.confirmation.confirmed());
                let is_disputed = results.voters(own.0).count() < results.0.len()
                    || cx.system.confirmation.has_observation();
                let timeout_ms = scaled(if is_disputed { DISPUTED_MS } else { UNDISPUTED_MS });
                if !results.are_split(group) && waits.result_ms < timeout_ms {
                    return None;
                }
                let observed = results.difference(own, group.believed());
                if observed.is_none()
                    && let Some(unproven) = results.difference(own, 1)
                {
                    let places = unproven.suspects.into_iter().map(|suspect| suspect.root.place);
                    disputed.extend(places.filter(|place| place.slot < slot));
                }
                observed
            }
        };
        let is_fallback = observed.as_ref().is_some_and(|observed| answered.is_fallback(observed, cx));
        let has_waited = waits.doubts_ms >= scaled(DISPUTED_MS);
        Some(Doubt { slot, observed, is_fallback, disputed, has_waited })
    }

    pub(crate) fn tick_slot_results(
        &mut self,
        health: &Health,
        slots: &Slots,
        answered: &Answered,
        cx: &mut Context,
    ) {
        let (confirmation, period_ms) = (&cx.system.confirmation, cx.config.repeat_ms);
        let exchange = &mut self.exchange;
        exchange.heard.retain(|slot, _| *slot > cx.system.slot || confirmation.is_open(*slot));
        exchange.eager_periods = exchange.eager_periods.saturating_sub(1);
        let Some(first) = confirmation.first_open() else { return };
        let has_result = self.pending.get(&first).is_some_and(|pending| pending.result.is_some());
        let (before, passed) = (exchange.waits, |is_true: bool| u64::from(is_true) * period_ms);
        exchange.waits = Waits {
            result_ms: before.result_ms + passed(has_result),
            doubts_ms: before.doubts_ms + passed(confirmation.doubters() >= cx.local.group.available()),
            confirm_ms: before.confirm_ms + passed(exchange.confirm.is_some()),
        };
        exchange.has_changed = true;
        if before.confirm_ms > 0 {
            exchange.eager_periods = EAGER_PERIODS;
            self.offer_confirm(slots, cx);
        }
        if before.result_ms > 0 {
            let open: Vec<Slot> = cx.system.confirmation.open_slots().collect();
            open.into_iter().for_each(|slot| self.show_result(slot, health, cx));
        }
        self.exchange.doubt = self.doubt(first, health, answered, cx);
        self.offer_doubt(slots, cx);
    }

    fn offer_confirm(&mut self, slots: &Slots, cx: &mut Context) {
        if let Some(confirm) = self.exchange.confirm.clone() {
            self.exchange.offered = confirm.slot;
            slots.offer_system(&SystemCommand::Confirm(confirm), cx);
        }
    }

    fn offer_doubt(&self, slots: &Slots, cx: &mut Context) {
        let is_new = |doubt: &Doubt| !cx.system.confirmation.has_doubt(cx.local.me, doubt);
        if let Some(doubt) = self.exchange.doubt.clone().filter(is_new) {
            slots.offer_system(&SystemCommand::Doubt(doubt), cx);
        }
    }

    /// Whether a confirmation, a doubt or a proposal waits for a slot.
    pub(crate) fn awaits_slot(&self, ordering: &Ordering) -> bool {
        let (Exchange { confirm, doubt, .. }, ordering) = (&self.exchange, ordering.engine().status());
        confirm.is_some() || doubt.is_some() || ordering.highest > ordering.decided
    }
}
