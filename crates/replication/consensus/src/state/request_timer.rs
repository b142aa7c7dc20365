//! How long a replica waits for its entries to be ordered before it shows them to all, and then votes for
//! another view.

use smr_wire::{Slot, View};

use super::{EngineState, OpenSlot as _, VotingEngine};
use crate::config::Config;
use crate::pool::{Period, parcels};
use crate::protocol::EngineTimer;
use crate::sync::{FORWARD_ENTRIES_MAX, SyncMessage};

/// The position at the beginning of a period, and how often the next slot was found open.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestTimer {
    /// Whether a period runs.
    armed: bool,
    /// Periods in a row in which a proposed slot stayed undecided. [`crate::pool::Pool`] counts the strikes
    /// of entries.
    head_strikes: u8,
    decided: Slot,
    executed: Slot,
}

impl<E: VotingEngine> EngineState<E> {
    /// Keeps the timer running while an entry or an open slot waits.
    pub(super) fn watch_requests(&mut self) {
        let waits = self.has_work();
        if waits && !self.request_timer.armed {
            let (decided, executed) = (self.decided(), self.ledger.executed());
            self.request_timer = RequestTimer { armed: true, head_strikes: 0, decided, executed };
            self.arm_request_timer();
        } else if !waits && self.request_timer.armed {
            self.stop_request_timer();
        }
    }

    pub(super) fn has_work(&self) -> bool {
        !self.pool.is_empty() || self.head_is_open()
    }

    fn arm_request_timer(&mut self) {
        self.effects.arm(EngineTimer::Request, self.backoff.scale(self.config.patience_ms));
    }

    /// Uses other local settings. A running timer may be much longer than the new one, so it starts again.
    pub(super) fn adapt(&mut self, config: Config) {
        self.config = config;
        if self.request_timer.armed {
            self.arm_request_timer();
        }
        self.rearm_new_view();
    }

    /// Stops the timer. The next period starts when an entry or a slot waits again.
    pub(super) fn stop_request_timer(&mut self) {
        self.request_timer.armed = false;
        self.effects.disarm(EngineTimer::Request);
    }

    /// Handles the end of a period: shows long-waiting entries to all, and votes for the next view if that
    /// did not help. Returns the view to leave for.
    pub(super) fn on_request_timeout(&mut self) -> Option<View> {
        if !self.had_its_chance() {
            // The period continues until the primary could have ordered more.
            self.request_timer.armed = true;
            self.arm_request_timer();
            return None;
        }
        let progress = self.decided() > self.request_timer.decided;
        let aged = self.pool.age(Period { progress, takes_requests: self.takes_requests() });
        let stuck = self.head_is_open() && !progress;
        let strikes = if stuck { self.request_timer.head_strikes.saturating_add(1) } else { 0 };
        self.request_timer.armed = false;
        self.watch_requests();
        self.request_timer.head_strikes = strikes;
        for entries in parcels(aged.relay, FORWARD_ENTRIES_MAX) {
            self.effects.broadcast(SyncMessage::Forward(entries));
        }
        let why = match strikes {
            _ if !self.installed => return None,
            _ if aged.overdue => "an entry waits for too long",
            2.. => "a proposed slot stays undecided",
            _ => return None,
        };
        self.vote_for_next_view(why)
    }

    /// Whether the primary could have ordered more in this period. A correct primary waits while execution is
    /// busy, so a slow application is no reason to vote for another one. There are two exceptions. A primary
    /// that keeps execution busy with other entries has the time of two pipelines of slots. A system command
    /// needs only room for its slot, because execution itself may wait for it.
    fn had_its_chance(&self) -> bool {
        if !self.takes_requests() {
            return self.pool.has_system_entries() || self.fills(self.decided().next());
        }
        let behind = self.decided().since(self.ledger.executed());
        let system = self.pool.has_system_entries() && behind < self.config.backlog_slots_max;
        let executed = self.ledger.executed().since(self.request_timer.executed);
        behind == 0 || system || executed >= 2 * self.config.pipeline_slots
    }

    /// Whether the next slot may have requests of clients. They may have to wait for the log to settle a
    /// command, or for the next configuration.
    fn takes_requests(&self) -> bool {
        !self.pool.is_in_hurry() && !self.ledger.is_reserved(self.decided().next())
    }

    /// Whether an empty batch may go into `slot`, to reach the last slot of the configuration soon. While
    /// execution stands still, half of its backlog stays free, because it may wait for system commands.
    pub(crate) fn fills(&self, slot: Slot) -> bool {
        let behind = slot.since(self.ledger.executed());
        self.ledger.may_fill(slot)
            && !self.pool.is_in_hurry()
            && behind <= self.config.backlog_slots_max.div_ceil(2)
    }

    /// Whether a slot above the decided prefix is proposed or decided.
    pub(super) fn head_is_open(&self) -> bool {
        let is_open = |place: &E::OpenSlot| place.stands(self.view) || place.decision().is_some();
        self.fills(self.decided().next()) || self.ledger.window.iter().any(|(_, place)| is_open(place))
    }
}
