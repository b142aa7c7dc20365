//! Answers a read from the executed state of this replica alone, if its client asks for that. The state is
//! decided, but may be of any age. The client needs no session, since only a quorum could open one.
//!
//! Such a read never waits and never enters the log. It is for built-in applications only: the author of
//! another one may rely on each command seeing all earlier ones, such as the withdrawal of a permission.

use smr_consensus::Entry;
use smr_exec::HostCommand;
use smr_wire::frames::Accepts;

use super::{Read, Reading, commands_of, is_allowed, keys_of, request_of};
use crate::interface::effect::{Effect, ReadSource};
use crate::interface::reads::{Asker, is_stale_read};
use crate::parts::context::Context;
use crate::parts::replies::Replies;
use crate::parts::view::View;
use crate::replies::waiting::ConnectionId;

impl Reading {
    pub(super) fn read_stale(
        &self,
        connection: ConnectionId,
        entry: Entry,
        source: ReadSource,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let read = Read { asker: Asker::Client(connection), entry, source };
        if source != ReadSource::AtRest || !self.may_read_stale(replies, view, cx) || !is_allowed(&read, cx) {
            return cx.turn_away(connection, &read.entry);
        }
        // Writes without a quorum may have used up `waiting_max`. These keys leave with the effect's result.
        for key in keys_of(&read.entry) {
            replies.add_waiting(key, connection, Accepts::ReplyKeys);
        }
        let commands: Vec<HostCommand> = commands_of(&read.entry, cx).flatten().flatten().collect();
        let requests = vec![(read.asker, read.entry)];
        cx.effects.push(Effect::Read { slot: view.slots.executed(), requests, commands });
    }

    fn may_read_stale(&self, replies: &Replies, view: &View, cx: &Context) -> bool {
        let is_offered = cx.is_believed() && self.is_builtin;
        is_offered && self.may_read(replies, view, cx) && view.slots.is_at_rest() && view.is_state_final()
    }
}

pub(super) fn is_stale(entry: &Entry) -> bool {
    request_of(entry).is_some_and(is_stale_read)
}
