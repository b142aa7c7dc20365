//! Watches the live size of the state, and votes for a checkpoint; see [`crate::state_size`].

use super::Replica;
use crate::interface::effect::Effect;
use crate::state::state_size::Estimate;
use crate::state::system::SystemCommand;

impl Replica {
    /// Measures after an executed slot, so that the state exceeds a limit by little.
    pub(super) fn watch_limit(&mut self) {
        if self.config.state_bytes_max > 0 && self.may_vote_on_size() {
            self.effects.push(Effect::Measure);
        }
    }

    /// Ends a period. A full pool may have dropped the vote.
    pub(super) fn tick_state_size(&mut self) {
        self.has_offered_size = false;
        if self.system.size.is_watched(&self.config) && self.may_vote_on_size() {
            self.effects.push(Effect::Measure);
        }
    }

    pub(super) fn on_growth(&mut self, growth: Option<i64>) {
        let unmeasured = Estimate::Unmeasured { time: self.system.time, log_bytes: self.since_checkpoint };
        let estimate = growth.map_or(unmeasured, Estimate::Growth);
        if self.may_vote_on_size() && self.system.size.is_outdated(estimate, &self.config) {
            self.has_offered_size = true;
            self.offer_system(&SystemCommand::Resized { last: self.system.size.slot() });
        }
    }

    /// A replica votes once in a period. Otherwise a state at its limit could get a checkpoint in each slot.
    /// The last slots of a configuration are reserved, and end with a checkpoint anyway.
    fn may_vote_on_size(&self) -> bool {
        let has_voted = self.has_offered_size || self.system.size.has_voted(self.local.me);
        let is_busy = self.draining.is_some() || self.reserves_next();
        !(has_voted || is_busy || self.is_silent() || self.takes_no_commands())
    }
}
