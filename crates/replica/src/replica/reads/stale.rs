//! Answers a read from the executed state of this replica alone, if its client asks for that. The state is
//! decided, but may be of any age. The client needs no session, since only a quorum could open one.
//!
//! Such a read never waits and never enters the log. It is for built-in applications only: the author of
//! another one may rely on each command seeing all earlier ones, such as the withdrawal of a permission.

use smr_consensus::Entry;
use smr_exec::HostCommand;
use smr_wire::frames::Accepts;

use super::{Read, keys_of, request_of};
use crate::interface::effect::{Effect, ReadSource};
use crate::interface::reads::{Asker, is_stale_read};
use crate::replica::Replica;
use crate::replies::waiting::ConnectionId;

pub(super) fn is_stale(entry: &Entry) -> bool {
    request_of(entry).is_some_and(is_stale_read)
}

impl Replica {
    pub(super) fn read_stale(&mut self, connection: ConnectionId, entry: Entry, source: ReadSource) {
        let read = Read { asker: Asker::Client(connection), entry, source };
        if source != ReadSource::AtRest || !self.may_read_stale() || !self.is_allowed(&read) {
            return self.turn_away(connection, &read.entry);
        }
        // Writes without a quorum may have used up `waiting_max`. These keys leave with the effect's result.
        for key in keys_of(&read.entry) {
            self.waiting.add(key, connection, Accepts::ReplyKeys);
        }
        let commands: Vec<HostCommand> = self.commands_of(&read.entry).flatten().flatten().collect();
        let requests = vec![(read.asker, read.entry)];
        self.effects.push(Effect::Read { slot: self.executed, requests, commands });
    }

    fn may_read_stale(&self) -> bool {
        let is_offered = self.is_believed() && self.reading.is_builtin;
        is_offered && self.may_read() && self.executing.is_empty() && self.is_state_final()
    }
}
