//! This replica's part in a [purge](crate::purging). It asks for the checkpoints that an idle service lacks,
//! and erases its files.
//!
//! ```text
//!   a scrubbed state is on disk --Erase--> Erased: files are left --> asks for a checkpoint --Erase--> ...
//! ```
//!
//! Only the state says that files must be erased. So a replica that was down does it when it has caught up.

use smr_wire::Timestamp;

use super::Replica;
use crate::interface::effect::Effect;
use crate::state::purging::{Need, Purges, Scrubbed};
use crate::state::system::SystemCommand;

/// The pause after a failed erasure, and the longest one between the requests of a replica whose clock is
/// ahead, in ms.
const PAUSE_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Erasing {
    done: Scrubbed,
    /// It stays until it is done. Otherwise frequent purges could keep a slow disk from finishing any.
    current: Option<Scrubbed>,
    files_left: usize,
    awaits_answer: bool,
    pause_ms: u64,
    /// The clock at the last request for a step of the state.
    asked: Timestamp,
}

impl Replica {
    /// Ends a period.
    pub(super) fn tick_purging(&mut self) {
        // Until a replica is readmitted, a rescue may need the store that it has put aside.
        if self.local.votes && self.offline.is_none() && !self.is_silent() {
            self.ask_for_step();
            self.erase_files();
        }
    }

    pub(super) fn on_erased(&mut self, files_left: Option<usize>) {
        let erasing = &mut self.erasing;
        (erasing.awaits_answer, erasing.files_left) = (false, files_left.unwrap_or(erasing.files_left));
        match files_left {
            None => erasing.pause_ms = PAUSE_MS,
            Some(0) => erasing.done = erasing.current.take().unwrap_or(erasing.done),
            Some(_) if self.may_ask_for_checkpoint() => self.ask_for_checkpoint(Need::Files),
            Some(_) => {}
        }
    }

    pub(super) fn purges(&self) -> Purges {
        let purging = &self.system.purging;
        Purges {
            ordered: purging.order,
            scrubbed: purging.scrubbed.order,
            scrubbed_slot: purging.scrubbed.order_slot,
            erased: self.erasing.done.order,
            wait_ms: purging.waits_until().map_or(0, |until| until.since(self.steady_clock())),
            files_left: self.erasing.files_left,
        }
    }

    /// A checkpoint must not disturb a release, nor take the slots that confirmations need.
    pub(super) fn may_purge(&self) -> bool {
        !(self.takes_no_commands() || self.reserves_next())
    }

    fn ask_for_step(&mut self) {
        let Some(due) = self.system.purging.due(&self.config) else { return };
        let pause_ms = due.since(self.system.steady_time()).min(PAUSE_MS);
        if due <= self.steady_clock()
            && self.clock.0.abs_diff(self.erasing.asked.0) >= pause_ms
            && self.may_ask_for_checkpoint()
        {
            self.erasing.asked = self.clock;
            self.ask_for_checkpoint(Need::State);
        }
    }

    fn erase_files(&mut self) {
        let (erasing, scrubbed, (_, kept)) =
            (&mut self.erasing, self.system.purging.scrubbed, self.keeping.kept);
        if erasing.done.slot < scrubbed.slot && scrubbed.slot <= kept {
            erasing.current.get_or_insert(scrubbed);
        }
        erasing.pause_ms = erasing.pause_ms.saturating_sub(self.config.repeat_ms);
        if let Some(current) = erasing.current.filter(|_| !erasing.awaits_answer && erasing.pause_ms == 0) {
            erasing.awaits_answer = true;
            self.effects.push(Effect::Erase(current.slot));
        }
    }

    /// The last checkpoint must be on disk, so a purge adds none to a service that is busy with them.
    fn may_ask_for_checkpoint(&self) -> bool {
        let (_, kept) = self.keeping.kept;
        let is_under_way = self.draining.is_some() || self.system.confirmation.is_checkpoint_due();
        kept >= self.system.size.slot() && !is_under_way && self.may_purge()
    }

    fn ask_for_checkpoint(&mut self, need: Need) {
        self.offer_system(&SystemCommand::Purge { end: self.system.slot, need });
    }

    fn steady_clock(&self) -> Timestamp {
        self.clock.max(self.system.time).plus_ms(self.system.timers.set_back_ms)
    }
}
