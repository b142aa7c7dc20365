//! Requests that arrive while no replica takes commands, because the service changes its program. The contact
//! keeps them for a moment. Other contacts would refuse them as well, and the client would ask each of them
//! again and again.

use smr_consensus::Entry;
use smr_wire::frames::Accepts;

use super::Replica;
use crate::replies::waiting::ConnectionId;

#[derive(Clone, Debug)]
pub(super) struct Postponed {
    connection: ConnectionId,
    entry: Entry,
    accepts: Accepts,
    /// Whether the request was here already when the last period ended.
    is_old: bool,
}

impl Replica {
    /// Keeps a request until this replica takes commands, if it takes none now and soon may. Returns whether
    /// it did.
    pub(super) fn postpones(&mut self, connection: ConnectionId, entry: &Entry, accepts: Accepts) -> bool {
        let is_soon = self.takes_no_commands() && !self.transfer.is_wanted() && !self.is_silent();
        let keeps = is_soon && self.postponed.len() < self.config.waiting_max as usize;
        if keeps {
            self.postponed.push(Postponed { connection, entry: entry.clone(), accepts, is_old: false });
        }
        keeps
    }

    /// Handles the postponed requests once this replica takes commands. Returns whether there were some.
    pub(super) fn takes_postponed(&mut self) -> bool {
        if self.postponed.is_empty() || self.takes_no_commands() {
            return false;
        }
        for Postponed { connection, entry, accepts, .. } in std::mem::take(&mut self.postponed) {
            self.on_request(connection, entry, accepts);
        }
        true
    }

    /// Ends a period. Clients that waited for all of it try another contact.
    pub(super) fn turn_away_postponed(&mut self) {
        let all = std::mem::take(&mut self.postponed).into_iter();
        let (old, new): (Vec<_>, Vec<_>) = all.partition(|request| request.is_old);
        self.postponed = new.into_iter().map(|request| Postponed { is_old: true, ..request }).collect();
        old.iter().for_each(|old| self.turn_away(old.connection, &old.entry));
    }

    pub(super) fn drop_postponed_of(&mut self, closed: ConnectionId) {
        self.postponed.retain(|request| request.connection != closed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::{EntryBody, ProtocolName};
    use smr_crypto::Verifier;
    use smr_wire::{Call, Hint, ReplicaId, Request, Timestamp};

    use super::*;
    use crate::common::{genesis, key, secrets};
    use crate::interface::effect::{Effect, Event, Input, Timer};

    #[test]
    fn a_client_waits_for_a_whole_period_before_it_is_sent_away_from_a_program_that_ends() {
        let genesis = Arc::new(genesis(ProtocolName::Paxos, 1));
        let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
        let request = Request::sign(&key(50), genesis.service(), Call::Open { nonce: 1, window: 1 });
        let entry = Entry::new(EntryBody::Client(request));
        let mut replica = Replica::new(genesis, ReplicaId(1), secrets(1), incarnation, verifier);
        let mut is_sent_away = |event| {
            let mut effects = Vec::new();
            replica.step(Input { clock: Timestamp(1), event }, &mut effects);
            effects.iter().any(|effect| matches!(effect, Effect::Hint { hint: Hint::NotReady, .. }))
        };
        let request = |connection| Event::Request {
            connection: ConnectionId(connection),
            entry: entry.clone(),
            accepts: Accepts::ReplyKeys,
        };
        assert!(is_sent_away(request(1)), "the service has no key yet");
        for event in [Event::Finish, request(1), request(2), Event::Closed(ConnectionId(2))] {
            assert!(!is_sent_away(event));
        }
        let period = || Event::Timer(Timer::Repeat);
        assert!(!is_sent_away(period()));
        assert!(is_sent_away(period()));
        assert!(!is_sent_away(period()), "no other request is left");
    }
}
