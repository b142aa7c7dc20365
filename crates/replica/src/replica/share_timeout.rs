//! How long a replica waits for signature shares. Only f+1 replicas sign a block of replies. If one of them
//! is gone, a contact that needs the signature asks all, and a proposer no longer gathers commands meanwhile.
//!
//! A contact that has just started also needs the certificate that it shows to clients. It has missed the
//! shares that were sent before it was connected.

use std::collections::BTreeMap;

use smr_wire::{Slot, Timestamp};

use super::Replica;
use crate::interface::effect::{Effect, Timer};
use crate::replies::Statement;

/// Time between two looks at what is missing, in ms.
const LOOK_MS: u64 = 30;

/// Looks after which only the periodic repetition asks for shares on the contacts' certificate.
const LOOKS_AT_ENDPOINTS: u32 = 8;

/// The blocks whose shares are missing.
#[derive(Clone, Debug, Default)]
pub(super) struct Awaiting {
    blocks: BTreeMap<Slot, Missing>,
    /// Smoothed time until the shares on a block are there, in ms. Those of replicas that had to be asked do
    /// not count.
    usual_ms: u64,
    /// Looks since this replica began to wait for its first certificate of the contacts.
    looks: Option<u32>,
    is_armed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Missing {
    since: Timestamp,
    is_asked: bool,
}

impl Replica {
    /// Waits for the shares on the block of `slot`, unless they are there.
    pub(super) fn await_shares(&mut self, slot: Slot) {
        let is_needed = self.unsettled.contains(&slot) || self.is_awaited(slot);
        if is_needed && !self.blocks.is_proven(slot) && !self.has_shares(slot) {
            let missing = Missing { since: self.clock, is_asked: false };
            self.awaiting.blocks.entry(slot).or_insert(missing);
            self.look_later();
        }
    }

    /// Waits for the shares on the first certificate of the contacts.
    pub(super) fn await_endpoints(&mut self) {
        if self.endpoints.is_none() {
            self.awaiting.looks = Some(0);
            self.look_later();
        }
    }

    /// Notes that the shares on the block of `slot` are there.
    pub(super) fn note_shares(&mut self, slot: Slot) {
        let Some(Missing { since, .. }) = self.awaiting.blocks.remove(&slot) else { return };
        let statement = Statement::Block(slot);
        if self.signers_of(slot).iter().all(|signer| self.shares.has(statement, *signer)) {
            self.awaiting.usual_ms = (7 * self.awaiting.usual_ms + self.clock.since(since)).div_ceil(8);
        }
        if self.awaiting.blocks.is_empty() && self.awaiting.looks.is_none() && self.awaiting.is_armed {
            self.awaiting.is_armed = false;
            self.effects.push(Effect::Disarm(Timer::Shares));
        }
    }

    fn look_later(&mut self) {
        if !self.awaiting.is_armed {
            self.awaiting.is_armed = true;
            self.arm(Timer::Shares, LOOK_MS);
        }
    }

    /// Asks for shares that are late.
    pub(super) fn on_shares_timer(&mut self) {
        self.awaiting.is_armed = false;
        self.look_at_endpoints();
        let oldest = self.blocks.oldest();
        self.awaiting.blocks.retain(|slot, _| *slot > oldest);
        let late: Vec<(Slot, Missing)> =
            self.awaiting.blocks.iter().map(|(slot, missing)| (*slot, *missing)).collect();
        // Four times the usual wait, since a busy service would be busier if all replicas signed.
        let timeout_ms = LOOK_MS.max(4 * self.awaiting.usual_ms);
        for (slot, Missing { since, is_asked }) in late {
            let waited_ms = self.clock.since(since);
            if !self.is_awaited(slot) {
                if waited_ms >= LOOK_MS {
                    self.awaiting.blocks.remove(&slot);
                    self.unsettled.remove(&slot);
                    self.report_settled();
                }
            } else if waited_ms >= timeout_ms && !is_asked && !self.has_shares(slot) {
                self.awaiting.blocks.insert(slot, Missing { since, is_asked: true });
                self.ask_shares(slot);
            }
        }
        if !self.awaiting.blocks.is_empty() || self.awaiting.looks.is_some() {
            self.look_later();
        }
    }

    fn look_at_endpoints(&mut self) {
        let Some(looks) = self.awaiting.looks.take().filter(|_| self.endpoints.is_none()) else { return };
        let looks = looks + 1;
        if looks.is_power_of_two() {
            self.ask_for_endpoints();
        }
        self.awaiting.looks = Some(looks).filter(|looks| *looks < LOOKS_AT_ENDPOINTS);
    }

    /// Whether enough shares on the block of `slot` are there.
    pub(super) fn has_shares(&self, slot: Slot) -> bool {
        let statement = Statement::Block(slot);
        let needed = self.keys.of(statement).map_or(0, |held| held.key.threshold.into());
        self.shares.count(statement) >= needed
    }
}
