//! Purges, which erase the copies of deleted and overwritten values; see `docs/operating/erasure.md`.
//!
//! ```text
//!   an order, or a third of `erasure_ms` after a change
//!     --> mark:  notes the replies that the state has
//!     --> wait:  until no client repeats their calls any more
//!     --> scrub: drops these replies, in batches
//!     --> each replica erases its files from before that checkpoint          parts/upkeep/purging.rs
//! ```
//!
//! The state takes each step at a checkpoint, when all admitted slots have ended. A busy service has them
//! anyway. For an idle one, replicas ask the log.
//!
//! Without an order, the reply of an idempotency key outlasts one purge, and causes the next. So it stays for
//! at least a third of `erasure_ms`, and at most two. The last third is for the purge itself.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_genesis::parameters::config::{Config, IDLE_MS};
use smr_wire::{Slot, Timestamp};

use crate::state::sessions::StoredReplies;
use crate::state::staging::Cancellation;
use crate::state::system::SystemState;

/// Checkpoints that replicas get at once after a purge: one for each chunk file of a store. Further ones are
/// [`IDLE_MS`] apart, since a faulty replica may ask without end.
const PROMPT_CHECKPOINTS: u16 = 256;

/// Part of the replicated state. Its times are steady ones.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Purging {
    /// The number of the last order.
    pub(crate) order: u32,
    /// The first change that no purge covers.
    first_change: Option<Timestamp>,
    last_change: Timestamp,
    /// The checkpoint at which the last purge began.
    marked: Slot,
    current: Option<Purge>,
    /// Idempotency keys that were recorded up to this checkpoint have no replies.
    keys_through: Slot,
    pub(crate) scrubbed: Scrubbed,
    prompt_checkpoints: u16,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct Purge {
    /// The last order that it covers.
    order: u32,
    waits_until: Timestamp,
    replies: Arc<StoredReplies>,
    /// The goal for [`Purging::keys_through`].
    keys_through: Slot,
}

/// The last purge that is complete in the state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Scrubbed {
    /// Its last checkpoint, or 0.
    pub(crate) slot: Slot,
    /// The last order that it covers, and the `slot` of the purge for that order.
    pub(crate) order: u32,
    pub(crate) order_slot: Slot,
}

/// The reason why a replica asks for a checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Need {
    /// By its clock, the next step of the state is due.
    State,
    /// It has files from before the last purge.
    Files,
}

/// How far a replica is with the [orders](crate::PurgeOrder) to purge, by their numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Purges {
    pub ordered: u32,
    /// The last one whose data has left the state, and the first checkpoint without that data.
    pub scrubbed: u32,
    pub scrubbed_slot: Slot,
    /// The last one whose data has left the files of this replica.
    pub erased: u32,
    /// For how much longer the current purge waits for calls in progress.
    pub wait_ms: u64,
    pub files_left: usize,
}

impl Purging {
    /// The time from which a checkpoint takes the next step.
    pub(crate) fn due(&self, config: &Config) -> Option<Timestamp> {
        let periodic = self.first_change.map(|time| time.plus_ms(config.erasure_ms / 3));
        self.waits_until().or(self.is_ordered().then_some(Timestamp(0))).or(periodic)
    }

    pub(crate) fn waits_until(&self) -> Option<Timestamp> {
        self.current.as_ref().map(|purge| purge.waits_until)
    }

    /// Whether no slot has counted as a change yet. The first one must, since the state may come from a
    /// backup or a conversion.
    pub(crate) fn is_blank(&self) -> bool {
        self.last_change == Timestamp(0)
    }

    fn is_ordered(&self) -> bool {
        self.order > self.scrubbed.order
    }
}

impl SystemState {
    /// Notes that the admitted slot may change the application's state, or end a call.
    pub(crate) fn note_change(&mut self) {
        // Skipped slots at the beginning of a log have no time yet, so their purge would be due at once.
        if self.time > Timestamp(0) {
            self.purging.last_change = self.steady_time();
            self.purging.first_change.get_or_insert(self.purging.last_change);
        }
    }

    /// Whether a replica gets the checkpoint for which it has asked after the slot `end`.
    pub(crate) fn grants_checkpoint(&mut self, end: Slot, need: Need, config: &Config) -> bool {
        match need {
            _ if end < self.size.slot() => false,
            Need::State => self.is_purge_due(config),
            Need::Files if self.purging.prompt_checkpoints > 0 => {
                self.purging.prompt_checkpoints -= 1;
                true
            }
            Need::Files => {
                self.purging.scrubbed.slot > Slot(0) && self.time.since(self.size.time()) >= IDLE_MS
            }
        }
    }

    /// Takes the steps that are due. Called at each checkpoint, after the idempotency keys are sealed.
    pub(crate) fn advance_purge(&mut self, config: &Config) {
        if self.purging.current.is_none() && self.is_purge_due(config) {
            self.mark(config);
        }
        let now = self.steady_time();
        if let Some(purge) = self.purging.current.take_if(|purge| purge.waits_until <= now) {
            self.scrub(purge);
        }
    }

    fn is_purge_due(&self, config: &Config) -> bool {
        self.purging.due(config).is_some_and(|due| due <= self.steady_time())
    }

    fn mark(&mut self, config: &Config) {
        let (now, purging) = (self.steady_time(), &mut self.purging);
        let previous = std::mem::replace(&mut purging.marked, self.slot);
        let keys_through = if purging.is_ordered() { self.slot } else { previous };
        let (replies, last_key) =
            (Arc::new(self.sessions.stored_replies()), self.idempotency.last_recorded());
        let has_replies = !replies.is_empty() || last_key > purging.keys_through;
        let waits_until =
            if has_replies { purging.last_change.plus_ms(config.session_owed_ms()) } else { now };
        purging.current = Some(Purge { order: purging.order, waits_until, replies, keys_through });
        // Logins end by time alone, without a command.
        purging.first_change = (last_key > keys_through || !self.web.logins.is_empty()).then_some(now);
    }

    fn scrub(&mut self, purge: Purge) {
        let purging = &mut self.purging;
        purging.keys_through = self.idempotency.purge(purging.keys_through, purge.keys_through);
        if purging.keys_through < purge.keys_through {
            purging.current = Some(purge);
            return;
        }
        self.sessions.purge(&purge.replies);
        self.confirmation.faults_mut().for_each(|fault| fault.kind.drop_keys());
        if let Some(Cancellation::Failed { why, .. }) = &mut self.staging.cancelled {
            "a purge has erased the reason".clone_into(why);
        }
        let order_slot =
            if purge.order > purging.scrubbed.order { self.slot } else { purging.scrubbed.order_slot };
        purging.scrubbed = Scrubbed { slot: self.slot, order: purge.order, order_slot };
        purging.prompt_checkpoints = PROMPT_CHECKPOINTS;
    }
}
