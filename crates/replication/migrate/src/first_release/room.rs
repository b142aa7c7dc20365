//! The session that gave way to a new one in release 0.1.0: one without a command at once, the oldest first,
//! and otherwise the one that has been idle longest, after `session_idle_ms`.
//!
//! The commands of a deleted session were refused, and their client may have sent them again in another one.

use std::collections::BTreeMap;

use smr_replica::Config;
use smr_replica::sessions::{LogPosition, Opening, Sessions};
use smr_wire::{ClientId, SessionId, Timestamp};

/// The client of each session, and the time until which it stays. That is 0 before its first command.
pub(super) struct Room(BTreeMap<SessionId, (ClientId, Timestamp)>);

impl Room {
    pub(super) fn of(sessions: &Sessions) -> Room {
        Room(sessions.iter().map(|it| (it.id(), (it.client(), it.active_until()))).collect())
    }

    pub(super) fn note_command(&mut self, session: SessionId, now: Timestamp, config: &Config) {
        if let Some((_, until)) = self.0.get_mut(&session) {
            *until = now.plus_ms(config.session_idle_ms);
        }
    }

    pub(super) fn open(
        &mut self,
        sessions: &mut Sessions,
        client: ClientId,
        opening: Opening,
        place: LogPosition,
        config: &Config,
    ) {
        let unlimited = Config { sessions_max: u32::MAX, client_sessions_max: u32::MAX, ..config.clone() };
        if sessions.open(client, opening, place, &unlimited) != Ok(opening.fresh) {
            return;
        }
        let limits = [(Some(client), config.client_sessions_max), (None, config.sessions_max)];
        if limits.into_iter().all(|(owner, limit)| self.make_room(sessions, owner, limit, place)) {
            self.0.insert(opening.fresh, (client, Timestamp(0)));
        } else {
            sessions.close(client, opening.fresh, place.slot);
        }
    }

    /// Returns whether one more fits among the sessions of `owner`, or among all.
    fn make_room(
        &mut self,
        sessions: &mut Sessions,
        owner: Option<ClientId>,
        limit: u32,
        place: LogPosition,
    ) -> bool {
        let among = self.0.iter().filter(|(_, (client, _))| owner.is_none_or(|owner| owner == *client));
        if among.clone().count() < limit as usize {
            return true;
        }
        let least = among.map(|(id, (client, until))| (*until, *id, *client)).min();
        let Some((_, id, client)) = least.filter(|(until, ..)| *until < place.now) else { return false };
        sessions.close(client, id, place.slot);
        self.0.remove(&id);
        true
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_wire::Slot;

    use super::*;

    #[test]
    fn a_session_without_a_command_gives_way_at_once_and_a_used_one_when_it_is_idle() {
        let config = Config { sessions_max: 1, session_idle_ms: 100, ..Config::default() };
        let (mut sessions, client) = (Sessions::default(), ClientId(PublicKey([1; 32])));
        let mut room = Room::of(&sessions);
        let mut open = |room: &mut Room, slot, now| {
            let (slot, now) = (Slot(slot), Timestamp(now));
            let opening = Opening { nonce: slot.0, window: 1, fresh: SessionId::opened(slot, 0) };
            room.open(&mut sessions, client, opening, LogPosition { slot, now }, &config);
            Vec::from_iter(sessions.iter().map(|session| session.id()))
        };
        let id = |slot| SessionId::opened(Slot(slot), 0);
        assert_eq!(open(&mut room, 1, 10), [id(1)]);
        assert_eq!(open(&mut room, 2, 10), [id(2)]);
        room.note_command(id(2), Timestamp(10), &config);
        assert_eq!(open(&mut room, 3, 110), [id(2)]);
        assert_eq!(open(&mut room, 4, 111), [id(4)]);
    }
}
