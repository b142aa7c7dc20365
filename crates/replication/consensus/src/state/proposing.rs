//! When a proposer opens its next slot.

use smr_wire::Slot;

use super::gathering::{Seen, Wait};
use super::{EngineState, VotingEngine};
use crate::batch::{Batch, Entry};
use crate::batcher;
use crate::protocol::EngineTimer;

/// A proposal waits for commands for at most this share of `slow_turn_ms`. Replicas find half of it slow.
const GATHERING_PERCENT: u64 = 40;

impl<E: VotingEngine> EngineState<E> {
    /// The batch to propose in `slot` now, if it is time for one, given how many slots are open.
    pub(crate) fn cut(&mut self, slot: Slot, open_slots: u64) -> Option<Batch> {
        let slots_left = self.ledger.slots_left(slot);
        if self.ledger.is_reserved(slot) {
            let commands = self.pool.take_system(self.clock, slots_left, &self.config)?;
            return Some(Batch::new(self.clock, commands));
        }
        self.distance.decided(self.decided(), self.clock);
        let open_slots = match open_slots {
            // Without a command, the slot would be proposed empty.
            _ if self.fills(slot) => 0,
            1.. if self.opens_for_full_batch && self.pool.fills_another_batch(open_slots) => open_slots,
            1.. if self.distance.is_short() => open_slots.max(self.config.pipeline_slots),
            _ => open_slots,
        };
        if self.gathers(slot, open_slots) || self.keeps_gap(open_slots) {
            return None;
        }
        if self.proposes_urgent_alone(open_slots) {
            return Some(Batch::new(self.clock, self.pool.take_only_urgent(self.config.batch_limits())));
        }
        let batch = batcher::cut(&mut self.pool, (open_slots, slots_left), self.clock, &self.config)?;
        self.distance.proposed(slot, self.clock);
        self.spacing.proposed(self.clock);
        self.gathering.proposed(slot, self.clock, batch.entries().iter().map(Entry::commands).sum());
        Some(batch)
    }

    /// Whether system commands get a slot without the requests, which continue to gather.
    fn proposes_urgent_alone(&self, open_slots: u64) -> bool {
        self.pool.is_urgent()
            && (self.config.pipeline_slots..self.config.urgent_slots()).contains(&open_slots)
            && self.distance.is_short()
            && !self.pool.fills_half_a_batch()
            && self.gathering.awaits_long_slot(
                self.clock,
                self.pool.commands_arrived(),
                self.ledger.settled(),
            )
    }

    /// Whether the proposal in `slot` waits for more commands.
    fn gathers(&mut self, slot: Slot, open_slots: u64) -> bool {
        let pool = &self.pool;
        let may_grow = pool.has_unproposed() && !pool.is_urgent() && !pool.fills_half_a_batch();
        let seen = Seen {
            clock: self.clock,
            decided: self.decided(),
            is_settled: open_slots == 0,
            arrived: pool.commands_arrived(),
            may_wait: may_grow && self.distance.is_short() && !self.fills(slot),
        };
        let wait = self.gathering.wait(seen, self.wait_max_ms());
        match wait {
            Wait::Begins(ms) => self.effects.arm(EngineTimer::Gathering, ms),
            Wait::Ends => self.effects.disarm(EngineTimer::Gathering),
            Wait::No | Wait::Lasts => {}
        }
        matches!(wait, Wait::Begins(_) | Wait::Lasts)
    }

    /// Whether a distant proposer leaves a free slot unused, because its last proposal is too recent.
    fn keeps_gap(&mut self, open_slots: u64) -> bool {
        let Some(slot_ms) = self.distance.long_ms() else { return false };
        let (pool, slots_max) = (&self.pool, self.config.pipeline_slots);
        self.spacing.see(open_slots, slots_max, pool.has_unproposed());
        let may_grow = pool.has_unproposed() && !pool.is_urgent() && !pool.fills_another_batch(open_slots);
        if !may_grow || !(1..slots_max).contains(&open_slots) {
            return false;
        }
        let wait_ms = self.spacing.wait_ms(self.clock, (slot_ms / slots_max).min(self.wait_max_ms()));
        wait_ms.inspect(|ms| self.effects.arm(EngineTimer::Gathering, *ms)).is_some()
    }

    fn wait_max_ms(&self) -> u64 {
        self.config.slow_turn_ms.min(self.config.patience_ms) * GATHERING_PERCENT / 100
    }
}
