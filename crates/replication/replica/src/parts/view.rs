//! Read access to the parts below, for the parts above them. Its methods are the questions whose answer
//! depends on several parts.

use smr_consensus::ProtocolName;
use smr_crypto::IdentityKey;
use smr_wire::Slot;
use smr_wire::reply_keys::ReplyKeys;

use super::confirming::Confirming;
use super::context::Context;
use super::finishing::Finishing;
use super::health::Health;
use super::keys::Keys;
use super::ordering::Ordering;
use super::releases::Releases;
use super::replay::Replaying;
use super::slots::{SlotStage, Slots};
use super::storage::Storage;
use super::transition::Transition;
use crate::checkpoints::checkpoint::Checkpoints;
use crate::checkpoints::transfer::Transfer;

pub(crate) struct View<'a> {
    pub(crate) checkpoints: &'a Checkpoints,
    pub(crate) transfer: &'a Transfer,
    pub(crate) health: &'a Health,
    pub(crate) slots: &'a Slots,
    pub(crate) ordering: &'a Ordering,
    pub(crate) storage: &'a Storage,
    pub(crate) keys: &'a Keys,
    pub(crate) finishing: &'a Finishing,
    pub(crate) releases: &'a Releases,
    pub(crate) replaying: &'a Replaying,
    pub(crate) confirming: &'a Confirming,
    pub(crate) transition: &'a Transition,
}

impl View<'_> {
    /// Whether this replica takes no commands: it has to finish, or another program executes them, or it does
    /// not know that yet, or its replay or its migrated state is not confirmed.
    pub(crate) fn takes_no_commands(&self, cx: &Context) -> bool {
        let replays = self.replaying.withholds_votes() || self.confirming.is_outvoted();
        let is_disputed = self.releases.disputed_release() > Some(self.checkpoints.stable());
        self.finishing.is_asked()
            || self.health.is_restoring()
            || self.releases.is_unreleased(cx)
            || replays
            || is_disputed
    }

    /// A checkpoint must not disturb a release, nor take the slots that confirmations need.
    pub(crate) fn may_purge(&self, cx: &Context) -> bool {
        !(self.takes_no_commands(cx) || cx.reserves_next())
    }

    /// The highest slot that a vote of this replica may have decided in its configuration, if it remembers
    /// all its votes.
    pub(crate) fn read_index(&self, cx: &Context) -> Option<Slot> {
        self.ordering.engine().read_index().filter(|_| self.has_read_index(cx))
    }

    /// Whether it has such a slot, once its view has begun.
    pub(crate) fn has_read_index(&self, cx: &Context) -> bool {
        let remembers = cx.local.votes && !self.health.is_halted() && !self.replaying.withholds_votes();
        let is_voter = remembers && !self.transition.fetches() && !cx.is_at_the_end();
        is_voter && self.ordering.engine().name() != ProtocolName::Solo
    }

    pub(crate) fn is_state_final(&self) -> bool {
        !self.slots.is_draining() && !self.replaying.holds_back(self.slots.executed())
    }

    pub(crate) fn believed_index(&self, cx: &Context) -> Option<Slot> {
        self.read_index(cx).filter(|_| cx.is_believed())
    }

    /// The announced keys, and the one with which this replica signs reads. There is none during a
    /// resharing: the threshold for reads fits only the quorums of the members that announced the keys.
    pub(crate) fn read_signer<'a>(&'a self, cx: &'a Context) -> Option<(&'a ReplyKeys, &'a IdentityKey)> {
        let (keys, key) = (cx.system.reply_keys.as_ref()?, self.keys.reply_key(cx)?);
        let is_listed = keys.of(cx.local.me) == Some(key.public());
        (is_listed && !self.keys.makes_shares(cx) && !self.health.is_silent()).then_some((keys, &**key))
    }

    pub(crate) fn may_order_timers(&self, cx: &Context) -> bool {
        // Confirmations need the slots that are left when the configuration ends.
        !(self.takes_no_commands(cx) || cx.reserves_next())
    }

    pub(crate) fn stage(&self, slot: Slot) -> SlotStage {
        if slot <= self.slots.executed() {
            if slot <= self.checkpoints.stable() { SlotStage::Stable } else { SlotStage::Ended }
        } else if self.slots.executing(&slot).is_some() {
            if self.confirming.delays(slot) { SlotStage::Held } else { SlotStage::Executing }
        } else if self.slots.decided().back().is_some_and(|(last, _)| slot <= *last) {
            SlotStage::Decided
        } else {
            SlotStage::Undecided
        }
    }
}
