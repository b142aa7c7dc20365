//! Commands whose clients wait for a reply at this contact, with their connections. Commands that can no
//! longer be answered here are removed, so that they take no room from others.

use std::collections::{BTreeMap, BTreeSet};

use smr_wire::frames::Accepts;

use crate::state::sessions::Key;

/// Id of a client's connection, chosen by the runtime.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConnectionId(pub u64);

/// The commands by connection, and the connections by command. Both maps hold the same pairs.
#[derive(Clone, Debug, Default)]
pub struct Waiting {
    commands: BTreeMap<Key, (ConnectionId, Accepts)>,
    connections: BTreeMap<ConnectionId, BTreeSet<Key>>,
}

impl Waiting {
    /// Number of waiting commands if `keys` are added.
    pub fn len_with(&self, keys: &[Key]) -> usize {
        self.commands.len() + keys.iter().filter(|key| !self.contains(key)).count()
    }

    /// Sends the reply of a command to `connection`, and no longer to an earlier one. If a connection asks
    /// twice, the reply suits both requests.
    pub fn add(&mut self, key: Key, connection: ConnectionId, accepts: Accepts) {
        let waiter = self.commands.entry(key).or_insert((connection, accepts));
        if waiter.0 == connection {
            waiter.1 = waiter.1.min(accepts);
        } else {
            let (earlier, _) = std::mem::replace(waiter, (connection, accepts));
            self.leave(earlier, &key);
        }
        self.connections.entry(connection).or_default().insert(key);
    }

    /// Whether a client waits for the reply of this command.
    pub fn contains(&self, key: &Key) -> bool {
        self.commands.contains_key(key)
    }

    /// The connection that waits for the reply of this command.
    pub fn connection(&self, key: &Key) -> Option<ConnectionId> {
        self.commands.get(key).map(|(connection, _)| *connection)
    }

    /// The keys that may sign the reply of this command.
    pub fn accepts(&self, key: &Key) -> Option<Accepts> {
        self.commands.get(key).map(|(_, accepts)| *accepts)
    }

    /// All commands with waiting clients.
    pub fn commands(&self) -> impl Iterator<Item = &Key> {
        self.commands.keys()
    }

    /// Removes a command, and returns the connection that waited for it.
    pub fn take(&mut self, key: &Key) -> Option<ConnectionId> {
        let (connection, _) = self.commands.remove(key)?;
        self.leave(connection, key);
        Some(connection)
    }

    fn leave(&mut self, connection: ConnectionId, key: &Key) {
        if let Some(keys) = self.connections.get_mut(&connection) {
            keys.remove(key);
            if keys.is_empty() {
                self.connections.remove(&connection);
            }
        }
    }

    /// Removes all commands of a connection.
    pub fn close(&mut self, connection: ConnectionId) {
        for key in self.connections.remove(&connection).unwrap_or_default() {
            self.commands.remove(&key);
        }
    }

    /// Removes all commands, and returns their connections.
    pub fn clear(&mut self) -> Vec<ConnectionId> {
        self.commands.clear();
        std::mem::take(&mut self.connections).into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_crypto::PublicKey;
    use smr_wire::client::CommandId;
    use smr_wire::{ClientId, RequestNumber, SessionId};

    fn key(number: u64) -> Key {
        (ClientId(PublicKey([1; 32])), CommandId { session: SessionId(1), number: RequestNumber(number) })
    }

    #[test]
    fn a_repeat_takes_no_more_room_and_an_answer_gives_all_of_it_back() {
        let mut waiting = Waiting::default();
        for connection in [1, 2, 2, 2] {
            waiting.add(key(1), ConnectionId(connection), Accepts::ReplyKeys);
        }
        assert_eq!(waiting.len_with(&[key(1), key(2)]), 2);
        assert_eq!(waiting.connections.len(), 1, "the first connection waits for nothing any more");
        assert_eq!(waiting.take(&key(1)), Some(ConnectionId(2)));
        assert_eq!(waiting.take(&key(1)), None);
        assert!(waiting.commands.is_empty() && waiting.connections.is_empty());
    }

    #[test]
    fn no_command_waits_at_a_closed_connection() {
        let mut waiting = Waiting::default();
        waiting.add(key(1), ConnectionId(1), Accepts::ReplyKeys);
        waiting.add(key(2), ConnectionId(2), Accepts::ReplyKeys);
        waiting.close(ConnectionId(1));
        assert!(!waiting.contains(&key(1)) && waiting.contains(&key(2)));
        assert_eq!(waiting.clear(), [ConnectionId(2)]);
        assert_eq!(waiting.len_with(&[]), 0);
    }
}
