//! Requests that arrive while no replica takes commands, because the service changes its program. The contact
//! keeps them for a moment. Other contacts would refuse them as well, and the client would ask each of them
//! again and again.

use smr_consensus::Entry;
use smr_wire::frames::Accepts;

use super::Replies;
use crate::parts::context::Context;
use crate::parts::view::View;
use crate::replies::waiting::ConnectionId;

#[derive(Clone, Debug)]
pub(super) struct Postponed {
    connection: ConnectionId,
    entry: Entry,
    accepts: Accepts,
    /// Whether the request was here already when the last period ended.
    is_old: bool,
}

impl Replies {
    /// Keeps a request until this replica takes commands, if it takes none now and soon may. Returns whether
    /// it did.
    pub(super) fn postpones(
        &mut self,
        connection: ConnectionId,
        entry: &Entry,
        accepts: Accepts,
        view: &View,
        cx: &Context,
    ) -> bool {
        let is_soon = view.takes_no_commands(cx) && !view.transfer.is_wanted() && !view.health.is_silent();
        let keeps = is_soon && self.postponed.len() < cx.config.waiting_max as usize;
        if keeps {
            self.postponed.push(Postponed { connection, entry: entry.clone(), accepts, is_old: false });
        }
        keeps
    }

    /// Handles the postponed requests once this replica takes commands. Returns whether there were some.
    pub(crate) fn takes_postponed(&mut self, view: &View, cx: &mut Context) -> bool {
        if self.postponed.is_empty() || view.takes_no_commands(cx) {
            return false;
        }
        for Postponed { connection, entry, accepts, .. } in std::mem::take(&mut self.postponed) {
            self.on_request(connection, entry, accepts, view, cx);
        }
        true
    }

    /// Ends a period. Clients that waited for all of it try another contact.
    pub(crate) fn turn_away_postponed(&mut self, cx: &mut Context) {
        let all = std::mem::take(&mut self.postponed).into_iter();
        let (old, new): (Vec<_>, Vec<_>) = all.partition(|request| request.is_old);
        self.postponed = new.into_iter().map(|request| Postponed { is_old: true, ..request }).collect();
        old.iter().for_each(|old| cx.turn_away(old.connection, &old.entry));
    }

    pub(super) fn drop_postponed_of(&mut self, closed: ConnectionId) {
        self.postponed.retain(|request| request.connection != closed);
    }
}
