//! Decides when a contact sends its next batch of reads to the signers.
//!
//! A batch costs several signatures, and a read of a built-in application far less than one. So the next
//! batch of such reads waits for the clients that the last one has answered, as the batch of a proposer does.

use smr_consensus::state::gathering::{Gathering, Seen, Wait};
use smr_wire::{Slot, Timestamp};

/// The longest wait for the answered clients, in ms.
const WAIT_MS_MAX: u64 = 15;

#[derive(Clone, Debug, Default)]
pub(super) struct Batching {
    /// Each batch counts as a slot there.
    clients: Gathering,
    batches: Slot,
    /// Commands that have arrived, and those of them that are sent.
    arrived: u64,
    sent: u64,
    /// The last batch, until one of its requests has ended.
    open: Option<Open>,
}

/// When the next batch leaves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Due {
    Now,
    /// A wait of at most so many ms begins, and needs a timer.
    Within(u64),
    Later,
}

#[derive(Clone, Copy, Debug)]
struct Open {
    first_request: u64,
    /// Ticks after which it no longer holds up the next batch.
    ticks: u8,
}

impl Batching {
    pub(super) fn note_arrival(&mut self, commands: u64) {
        self.arrived += commands;
    }

    /// Decides when the batch from `first_request` on leaves. `is_quick` says whether a batch takes
    /// little more time than its signatures.
    pub(super) fn step(&mut self, clock: Timestamp, first_request: u64, is_quick: bool) -> Due {
        let (arrived, is_settled, unsent) = (self.arrived, self.open.is_none(), self.arrived - self.sent);
        let decided = self.batches.minus(u64::from(!is_settled));
        let seen = Seen { clock, decided, is_settled, arrived, may_wait: is_quick && unsent > 0 };
        let due = match self.clients.wait(seen, WAIT_MS_MAX) {
            Wait::Begins(wait_ms) => Due::Within(wait_ms),
            Wait::No | Wait::Ends if unsent > 0 && is_settled => Due::Now,
            Wait::No | Wait::Ends | Wait::Lasts => Due::Later,
        };
        if due == Due::Now {
            (self.batches, self.sent) = (self.batches.next(), arrived);
            self.open = Some(Open { first_request, ticks: if is_quick { 3 } else { 1 } });
            self.clients.proposed(self.batches, clock, unsent);
        }
        due
    }

    pub(super) fn note_end(&mut self, request: u64) {
        self.open.take_if(|open| open.first_request <= request);
    }

    pub(super) fn tick(&mut self) {
        self.open = self.open.map(|open| Open { ticks: open.ticks - 1, ..open }).filter(|it| it.ticks > 0);
    }
}

#[cfg(test)]
mod tests {
    use smr_wire::Timestamp;

    use super::{Batching, Due};

    /// Two commands were answered at 2 ms, and one of their clients is back.
    fn half_back() -> Batching {
        let mut batching = Batching::default();
        batching.note_arrival(2);
        assert_eq!(batching.step(Timestamp(0), 0, true), Due::Now);
        batching.note_end(0);
        assert_eq!(batching.step(Timestamp(2), 2, true), Due::Later);
        batching.note_arrival(1);
        batching
    }

    #[test]
    fn only_quick_reads_wait_for_the_answered_clients_and_not_for_long() {
        assert_eq!(half_back().step(Timestamp(3), 2, false), Due::Now);
        assert_eq!(half_back().step(Timestamp(6), 2, true), Due::Now);
        let mut batching = half_back();
        assert_eq!(batching.step(Timestamp(3), 2, true), Due::Within(3));
        assert_eq!(batching.step(Timestamp(3), 2, true), Due::Later);
        batching.note_arrival(1);
        assert_eq!(batching.step(Timestamp(3), 2, true), Due::Now);
    }

    #[test]
    fn a_slow_batch_holds_up_the_next_for_one_tick() {
        let mut batching = half_back();
        assert_eq!(batching.step(Timestamp(3), 2, false), Due::Now);
        batching.note_arrival(1);
        assert_eq!(batching.step(Timestamp(4), 3, false), Due::Later);
        batching.tick();
        assert_eq!(batching.step(Timestamp(5), 3, false), Due::Now);
    }
}
