//! Watches the live size of the state and the room for it, and votes for a checkpoint; see
//! [`crate::state_size`] and [`crate::disks`].

use super::Upkeep;
use crate::interface::effect::Effect;
use crate::parts::context::Context;
use crate::parts::view::View;
use crate::state::system::SystemCommand;
use crate::state::system::state_size::Estimate;

impl Upkeep {
    /// Measures after an executed slot, so that the state exceeds a limit by little.
    pub(crate) fn watch_limit(&self, view: &View, cx: &mut Context) {
        let has_limit = cx.system.size.bytes_max(&cx.config).or_else(|| cx.system.room()).is_some();
        if has_limit && self.may_vote_on_size(view, cx) {
            cx.effects.push(Effect::Measure);
        }
    }

    /// Ends a period. A full pool may have dropped the vote.
    pub(crate) fn tick_state_size(&mut self, view: &View, cx: &mut Context) {
        self.has_offered_size = false;
        if !self.may_vote_on_size(view, cx) {
            return;
        }
        let (me, end, state_bytes) = (cx.local.me, cx.system.slot, cx.system.size.bytes());
        // A service in memory may have the reports of the one whose backup it began with.
        let disk_bytes = if cx.genesis.durable { self.disk_bytes } else { Some(u64::MAX) };
        if let Some(bytes) = disk_bytes.and_then(|disk| cx.system.disks.next_report(me, disk, state_bytes)) {
            view.slots.offer_system(&SystemCommand::Room { end, bytes }, cx);
        }
        if cx.system.size.is_watched(&cx.config) || cx.system.room().is_some() {
            cx.effects.push(Effect::Measure);
        }
    }

    pub(crate) fn on_disk(&mut self, bytes: u64) {
        self.disk_bytes = Some(bytes);
    }

    pub(crate) fn on_growth(&mut self, growth: Option<i64>, view: &View, cx: &mut Context) {
        let unmeasured =
            Estimate::Unmeasured { time: cx.system.time, log_bytes: view.slots.bytes_since_checkpoint() };
        let estimate = growth.map_or(unmeasured, Estimate::Growth);
        let size = &cx.system.size;
        let is_due = size.is_outdated(estimate, &cx.config) || size.needs_room(cx.system.room(), estimate);
        if is_due && self.may_vote_on_size(view, cx) {
            self.has_offered_size = true;
            view.slots.offer_system(&SystemCommand::Resized { last: cx.system.size.slot() }, cx);
        }
    }

    /// A replica votes once in a period. Otherwise a state at its limit could get a checkpoint in each slot.
    /// The last slots of a configuration are reserved, and end with a checkpoint anyway.
    fn may_vote_on_size(&self, view: &View, cx: &Context) -> bool {
        let has_voted = self.has_offered_size || cx.system.size.has_voted(cx.local.me);
        let is_busy = view.slots.is_draining() || cx.reserves_next();
        !(has_voted || is_busy || view.health.is_silent() || view.takes_no_commands(cx))
    }
}
