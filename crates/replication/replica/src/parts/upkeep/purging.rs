//! This replica's part in a [purge](crate::purging). It asks for the checkpoints that an idle service lacks,
//! and erases its files.
//!
//! ```text
//!   a scrubbed state is on disk --Erase--> Erased: files are left --> asks for a checkpoint --Erase--> ...
//! ```
//!
//! Only the state says that files must be erased. So a replica that was down does it when it has caught up.

use smr_wire::Timestamp;

use super::Upkeep;
use crate::interface::effect::Effect;
use crate::parts::context::Context;
use crate::parts::slots::Slots;
use crate::parts::view::View;
use crate::state::system::SystemCommand;
use crate::state::system::purging::{Need, Purges, Scrubbed};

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

impl Upkeep {
    /// Ends a period.
    pub(crate) fn tick_purging(&mut self, view: &View, cx: &mut Context) {
        // Until a replica is readmitted, a rescue may need the store that it has put aside.
        if cx.local.votes && cx.offline.is_none() && !view.health.is_silent() {
            self.ask_for_step(view, cx);
            self.erase_files(view, cx);
        }
    }

    pub(crate) fn on_erased(&mut self, files_left: Option<usize>, view: &View, cx: &mut Context) {
        let erasing = &mut self.erasing;
        (erasing.awaits_answer, erasing.files_left) = (false, files_left.unwrap_or(erasing.files_left));
        match files_left {
            None => erasing.pause_ms = PAUSE_MS,
            Some(0) => erasing.done = erasing.current.take().unwrap_or(erasing.done),
            Some(_) if may_ask_for_checkpoint(view, cx) => ask_for_checkpoint(Need::Files, view.slots, cx),
            Some(_) => {}
        }
    }

    pub(crate) fn purges(&self, cx: &Context) -> Purges {
        let purging = &cx.system.purging;
        Purges {
            ordered: purging.order,
            scrubbed: purging.scrubbed.order,
            scrubbed_slot: purging.scrubbed.order_slot,
            erased: self.erasing.done.order,
            wait_ms: purging.waits_until().map_or(0, |until| until.since(cx.steady_clock())),
            files_left: self.erasing.files_left,
        }
    }

    fn ask_for_step(&mut self, view: &View, cx: &mut Context) {
        let Some(due) = cx.system.purging.due(&cx.config) else { return };
        let pause_ms = due.since(cx.system.steady_time()).min(PAUSE_MS);
        if due <= cx.steady_clock()
            && cx.clock.0.abs_diff(self.erasing.asked.0) >= pause_ms
            && may_ask_for_checkpoint(view, cx)
        {
            self.erasing.asked = cx.clock;
            ask_for_checkpoint(Need::State, view.slots, cx);
        }
    }

    fn erase_files(&mut self, view: &View, cx: &mut Context) {
        let (erasing, scrubbed, kept) = (&mut self.erasing, cx.system.purging.scrubbed, view.storage.kept());
        if erasing.done.slot < scrubbed.slot && scrubbed.slot <= kept {
            erasing.current.get_or_insert(scrubbed);
        }
        erasing.pause_ms = erasing.pause_ms.saturating_sub(cx.config.repeat_ms);
        if let Some(current) = erasing.current.filter(|_| !erasing.awaits_answer && erasing.pause_ms == 0) {
            erasing.awaits_answer = true;
            cx.effects.push(Effect::Erase(current.slot));
        }
    }
}

/// The last checkpoint must be on disk, so a purge adds none to a service that is busy with them.
fn may_ask_for_checkpoint(view: &View, cx: &Context) -> bool {
    let kept = view.storage.kept();
    let is_under_way = view.slots.is_draining() || cx.system.confirmation.is_checkpoint_due();
    kept >= cx.system.size.slot() && !is_under_way && view.may_purge(cx)
}

fn ask_for_checkpoint(need: Need, slots: &Slots, cx: &mut Context) {
    slots.offer_system(&SystemCommand::Purge { end: cx.system.slot, need }, cx);
}
