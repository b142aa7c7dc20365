//! Urgent steps, which a correct replica takes before all other steps. After such a step, the replica can
//! still do everything that it could do before, and it has sent no fewer messages. So no violation is lost if
//! the step comes first:
//!
//! - **It acknowledges the beginning of the view that it is changing to,** if the coordinator has sent no
//!   other one. It can still leave for a later view. Its view change is the same then, because it does not
//!   mention acknowledgements.
//! - **It joins the last view,** if the window is one. No replica leaves that view, so no view change would
//!   differ.
//! - **It votes for the first open slot of the last view,** if the window is one and there is a single
//!   proposal. It could decide this slot only with the same batch. Another batch would be a violation anyway.
//!
//! For the same reason, time-outs end at once, and the faulty core leaves for one view after the other. In
//! the last view, it votes in slots of others only for batches that already have a vote.
//! `fewer_steps_show_the_same` compares the results with those of all steps.

use std::collections::BTreeSet;

use smr_consensus::lanes::beginning::Beginning;
use smr_consensus::trusted_core::Item;
use smr_wire::View;

use crate::model_lanes::kit::{Kit, Opening, Steps, Vote};
use crate::model_lanes::replica::{Heard, Key, Move, Said};

/// Whether this step of the replica with this `key` is urgent.
pub(crate) fn is_urgent(key: &Key, step: &Move, others: &[&Said], kit: &Kit) -> bool {
    let (Some(outline), Move::Hear(heard)) = (&key.outline, step) else { return false };
    let [heard] = heard.as_slice() else { return false };
    let (view, installed) = (outline.state.view, outline.state.installed);
    if key.waits_for_core() || kit.case.steps == Steps::All {
        return false;
    }
    let is_last = kit.case.window == 1 && view.next().0 == kit.case.views;
    match heard {
        Heard::NewView(opening) => !installed && opening.beginning.view == view && is_only(opening, others),
        Heard::Acknowledge(_, begun) | Heard::Begun(_, begun) => is_last && !installed && begun.view == view,
        Heard::Vote(_, vote) => is_last && installed && proposes_next(key, &outline.beginning, vote, others),
        Heard::Wish(..) | Heard::Change(_) | Heard::Decision(..) => false,
    }
}

/// Whether no other beginning of this view was sent.
fn is_only(opening: &Opening, others: &[&Said]) -> bool {
    let openings = others.iter().flat_map(|said| &said.openings);
    openings.filter(|other| other.beginning.view == opening.beginning.view).all(|other| other == opening)
}

/// Whether the vote is the only proposal for the first open slot, and the beginning of the view does not bind
/// this slot.
fn proposes_next(key: &Key, begun: &Beginning, vote: &Vote, others: &[&Said]) -> bool {
    let next = key.decided().next();
    let proposed = |view: View| -> BTreeSet<&Item> {
        let votes = others.iter().flat_map(|said| &said.votes).filter(|other| other.view == view);
        votes.flat_map(|vote| &vote.items).filter(|item| item.slot == next).collect()
    };
    vote.view == begun.view
        && vote.proposes.contains(&next)
        && next > begun.bound()
        && proposed(vote.view).len() == 1
}
