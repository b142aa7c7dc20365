//! Bytes that idempotency keys count for, by client.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::ClientId;

/// No client has an entry with 0.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Usage {
    total: u64,
    clients: BTreeMap<ClientId, u64>,
}

impl Usage {
    pub(super) fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn of(&self, client: ClientId) -> u64 {
        self.clients.get(&client).copied().unwrap_or_default()
    }

    pub(super) fn add(&mut self, client: ClientId, bytes: u64) {
        if bytes > 0 {
            self.total += bytes;
            *self.clients.entry(client).or_default() += bytes;
        }
    }

    pub(super) fn subtract(&mut self, client: ClientId, bytes: u64) {
        self.total -= bytes;
        match self.of(client) - bytes {
            0 => self.clients.remove(&client),
            left => self.clients.insert(client, left),
        };
    }
}

/// A smaller part of the room than a client has.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Share {
    pub(crate) own_bytes_max: u64,
    /// Of all owners together.
    pub(crate) total_bytes_max: u64,
}

impl Share {
    pub(super) fn takes(self, owner: ClientId, bytes: u64, [recorded, recent]: [&Usage; 2]) -> bool {
        recorded.of(owner) + recent.of(owner) + bytes <= self.own_bytes_max
            && recorded.total + recent.total + bytes <= self.total_bytes_max
    }
}
