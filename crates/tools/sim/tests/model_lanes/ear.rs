//! The messages of others that can still affect a replica. Only these determine its possible steps. So states
//! that differ only in other messages share their steps.

use smr_wire::{Slot, View};

use crate::model_lanes::kit::Kit;
use crate::model_lanes::replica::{Key, Said};

/// Selects the messages that can affect a replica.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Ear {
    pub(crate) votes: Votes,
    /// The range of views whose beginnings matter. For a correct replica, it includes all later views.
    pub(crate) views: (View, View),
    /// View-change votes for views above this one matter; `None` if none do.
    pub(crate) view_votes: Option<View>,
    /// Views that the replica coordinates and that have not begun. It needs view changes for them.
    pub(crate) coordinates: Vec<View>,
    /// Whether the replica can receive view changes of the faulty replica. Their contents may depend on all
    /// votes and all beginnings of views.
    pub(crate) wide: bool,
}

/// Selects the votes that can have an effect.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Votes {
    /// Votes for slots above this one.
    Above(Slot),
    /// Votes of this view.
    In(View),
}

impl Ear {
    /// The selection for a correct replica.
    pub(crate) fn of_correct(key: &Key, kit: &Kit) -> Ear {
        let outline = key.outline.as_ref().expect("a correct replica has one");
        let view = outline.state.view;
        let is_open = !outline.state.installed && outline.registers.begun() < view;
        let first = if outline.state.installed { view.next() } else { view };
        let coordinates = (view.0..kit.case.views).map(View).filter(|to| *to > view || is_open);
        Ear {
            votes: Votes::Above(key.decided()),
            views: (first, View(kit.case.views)),
            view_votes: Some(view),
            coordinates: coordinates.filter(|to| kit.group.primary_of(*to) == key.id).collect(),
            wide: false,
        }
    }

    /// The part of these messages that can affect the replica.
    pub(crate) fn hears(&self, said: &Said) -> Said {
        let Ear { votes, views: (first, last), view_votes, coordinates, wide } = self;
        let is_open = |view: View| *wide || (*first <= view && view <= *last);
        let mut heard = said.clone();
        heard.votes.retain(|vote| {
            *wide
                || match votes {
                    Votes::Above(slot) => vote.items.iter().any(|item| item.slot > *slot),
                    Votes::In(view) => vote.view == *view,
                }
        });
        heard.view_votes.retain(|wants| view_votes.is_some_and(|above| *wants > above));
        heard.reports.retain(|(to, _)| coordinates.contains(to));
        heard.changes.retain(|change| coordinates.contains(&change.to));
        heard.openings.retain(|opening| is_open(opening.beginning.view));
        heard.acknowledged.retain(|(view, _)| is_open(*view));
        heard
    }
}
