//! The slots between their decision and their end; see [`SlotStage`].

mod archiving;

use std::collections::{BTreeMap, VecDeque};

use borsh::BorshSerialize;
use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::{Batch, EngineEvent, Entry};
use smr_crypto::Digest;
use smr_exec::SlotWork;
use smr_wire::{Slot, Timestamp};

use super::context::Context;
use super::lookups::Lookups;
use crate::replies::{Member, MemberState};
use crate::state::confirmation::Stop;
use crate::state::system::SystemCommand;

#[derive(Clone, Debug, Default)]
pub(crate) struct Slots {
    /// Decided slots that are not admitted yet, since a snapshot is being taken.
    decided: VecDeque<(Slot, Batch)>,
    /// Slots that are admitted, but not executed.
    executing: BTreeMap<Slot, Executing>,
    executed: Slot,
    /// The slot at which the application's state is being taken.
    draining: Option<Slot>,
    /// Bytes of batches admitted since the last checkpoint.
    since_checkpoint: u64,
    /// Batches admitted since the last stable checkpoint. They are executed again if this replica's state
    /// proves to be wrong. They share the memory and the limit of the ordering's log.
    admitted: VecDeque<(Slot, Batch)>,
    is_archived: bool,
}

impl Slots {
    /// As in [`Replica::status`](crate::Replica::status), which may verify signatures.
    pub(crate) fn executed(&self) -> Slot {
        self.executed
    }

    /// Offers a [`SystemCommand`] or an [`Order`](crate::Order) to the log.
    pub(crate) fn offer_system(&self, command: &impl BorshSerialize, cx: &mut Context) {
        let body = EntryBody::System(SystemEntry::sign(&cx.local, smr_wire::encode(command)));
        let entry = Entry::new(body);
        // While execution stands still, repeats would use up the slots that are left.
        let is_decided = self.decided.iter().any(|(_, batch)| batch.entries().contains(&entry));
        if !is_decided {
            cx.inbox.push_back(EngineEvent::Offer(entry));
        }
    }

    /// Admits no slot after `slot` until its snapshot is taken.
    pub(crate) fn begin_draining(&mut self, slot: Slot) {
        self.draining = Some(slot);
        self.since_checkpoint = 0;
    }

    /// The commands of an aborted slot run again in a later one.
    pub(crate) fn carry_running(&mut self, slot: Slot) {
        let members = &mut self.executing.get_mut(&slot).expect("a pending slot has not ended").members;
        let running = members.iter_mut().filter(|member| member.state.position().is_some());
        running.for_each(|member| member.state = MemberState::Carried);
    }

    /// Whether the next slot would start a carried task.
    pub(crate) fn may_start(&self, cx: &Context) -> bool {
        cx.system.confirmation.may_start(cx.confirms())
            && self.draining.is_none()
            && self.decided.is_empty()
            && !cx.reserves_next()
            && !cx.is_at_the_end()
    }

    pub(crate) fn ask_for_slot(&self, cx: &mut Context) {
        self.offer_system(&SystemCommand::Fill { end: cx.system.slot }, cx);
    }

    pub(crate) fn add_admitted(&mut self, slot: Slot, batch: &Batch) {
        self.admitted.push_back((slot, batch.clone()));
    }

    /// Counts an admitted batch toward the next checkpoint.
    pub(crate) fn count_bytes(&mut self, batch: &Batch) {
        self.since_checkpoint += batch.bytes() as u64;
    }

    /// Keeps what the end of the slot needs, and returns the work for the host.
    pub(crate) fn add_executing(
        &mut self,
        admitted: Admitted,
        batch: Digest,
        lookups: Lookups,
        cx: &Context,
    ) -> SlotWork {
        let Admitted { work, members, stops } = admitted;
        let (history, time, agreed_time) = (work.seed, cx.system.steady_time(), work.time);
        self.executing
            .insert(work.slot, Executing { batch, members, history, stops, time, agreed_time, lookups });
        work
    }

    /// Slots end in their order.
    pub(crate) fn take_ended(&mut self, slot: Slot) -> Executing {
        let executing = self.executing.remove(&slot).expect("a slot ends once");
        assert!(slot == self.executed.next(), "slot {slot} executed after {}", self.executed);
        self.executed = slot;
        executing
    }

    /// Lets the admitted slots after `slot` wait for admission again.
    pub(crate) fn admit_again_after(&mut self, slot: Slot) {
        let again = self.admitted.split_off(self.admitted.partition_point(|(admitted, _)| *admitted <= slot));
        again.into_iter().rev().for_each(|admitted| self.decided.push_front(admitted));
    }

    /// Asks the log for a checkpoint, unless one is coming. The log limits how often a replica gets one.
    pub(crate) fn ask_for_repair(&self, cx: &mut Context) {
        let confirmation = &cx.system.confirmation;
        let is_coming = self.draining.is_some() || confirmation.is_checkpoint_due();
        if !is_coming && confirmation.may_repair(cx.local.me, cx.clock.max(cx.system.time)) {
            self.offer_system(&SystemCommand::Repair { last: cx.system.size.slot() }, cx);
        }
    }

    /// Lets the slots of `admitted` after `slot` wait for admission again.
    pub(crate) fn decide_again(&mut self, admitted: VecDeque<(Slot, Batch)>, slot: Slot) {
        let again = admitted.into_iter().filter(|(admitted, _)| *admitted > slot);
        again.rev().for_each(|admitted| self.decided.push_front(admitted));
    }

    /// Whether a snapshot is being taken. No slot is admitted meanwhile.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.is_some()
    }

    pub(crate) fn end_draining(&mut self) {
        self.draining = None;
    }

    /// The slot at which the state of the application is being taken.
    pub(crate) fn draining(&self) -> Option<Slot> {
        self.draining
    }

    /// Whether every admitted slot has ended.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.executing.is_empty()
    }

    pub(crate) fn executing(&self, slot: &Slot) -> Option<&Executing> {
        self.executing.get(slot)
    }

    pub(crate) fn take_decided(&mut self) -> Option<(Slot, Batch)> {
        self.decided.pop_front()
    }

    pub(crate) fn add_decided(&mut self, slot: Slot, batch: Batch) {
        self.decided.push_back((slot, batch));
    }

    pub(crate) fn drop_decided(&mut self) {
        self.decided.clear();
    }

    pub(crate) fn bytes_since_checkpoint(&self) -> u64 {
        self.since_checkpoint
    }

    /// The slots that wait for admission.
    pub(crate) fn decided(&self) -> &VecDeque<(Slot, Batch)> {
        &self.decided
    }

    /// The slots that were admitted since the stable checkpoint.
    pub(crate) fn admitted(&self) -> impl Iterator<Item = &(Slot, Batch)> {
        self.admitted.iter()
    }

    pub(crate) fn executing_slots(&self) -> impl DoubleEndedIterator<Item = Slot> + ExactSizeIterator {
        self.executing.keys().copied()
    }

    /// Drops the batches that a checkpoint after `last` covers.
    pub(crate) fn forget_admitted(&mut self, last: Slot) {
        self.admitted.retain(|(admitted, _)| *admitted > last);
    }

    /// Forgets the executing slots, because the state after `slot` is installed.
    pub(crate) fn continue_after(&mut self, slot: Slot) {
        self.executing.clear();
        self.since_checkpoint = 0;
        self.executed = slot;
    }

    /// Drops the waiting slots that a state after `last` covers.
    pub(crate) fn forget_decided(&mut self, last: Slot) {
        self.decided.retain(|(decided, _)| *decided > last);
    }

    pub(crate) fn take_admitted(&mut self) -> VecDeque<(Slot, Batch)> {
        std::mem::take(&mut self.admitted)
    }

    pub(crate) fn extend_decided(&mut self, decided: impl IntoIterator<Item = (Slot, Batch)>) {
        self.decided.extend(decided);
    }

    #[cfg(test)]
    pub(crate) fn set_executed(&mut self, slot: Slot) {
        self.executed = slot;
    }

    #[cfg(test)]
    pub(crate) fn executing_mut(&mut self) -> &mut BTreeMap<Slot, Executing> {
        &mut self.executing
    }

    #[cfg(test)]
    pub(crate) fn set_bytes_since_checkpoint(&mut self, bytes: u64) {
        self.since_checkpoint = bytes;
    }
}

/// A slot that the application is executing.
#[derive(Clone, Debug)]
pub(crate) struct Executing {
    pub(crate) batch: Digest,
    pub(crate) members: Vec<Member>,
    /// Digest of the log up to the slot.
    pub(crate) history: Digest,
    /// The waiting commands that it stops.
    pub(crate) stops: Vec<Stop>,
    /// The steady time of the slot, for idempotency keys.
    pub(crate) time: Timestamp,
    /// The time that its commands see.
    pub(crate) agreed_time: Timestamp,
    pub(crate) lookups: Lookups,
}

/// A slot on its way to the host.
pub(crate) struct Admitted {
    pub(crate) work: SlotWork,
    pub(crate) members: Vec<Member>,
    pub(crate) stops: Vec<Stop>,
}

/// The life of a slot in one replica. A slot passes the stages in this order, and may skip `Held`. It
/// returns to `Decided` only if the replica installs an earlier state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum SlotStage {
    /// The ordering has not handed over a batch for the slot.
    Undecided,
    /// The batch waits for admission, for example because a snapshot is being taken.
    Decided,
    /// The slot is admitted, and the host executes it. It ends as soon as the host reports.
    Executing,
    /// The slot is admitted, and confirmation holds back its end: the log has yet to confirm or abort it,
    /// or an earlier slot. No client sees its replies.
    Held,
    /// The replicated state contains the outcomes of the slot, and its replies form a block.
    Ended,
    /// A stable checkpoint covers the slot.
    Stable,
}
