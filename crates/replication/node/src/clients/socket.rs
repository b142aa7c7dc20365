//! The connection of a client, with the commands that wait for a reply on it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use smr_wire::ClientId;
use smr_wire::client::CommandId;
use smr_wire::frames::Accepts;
use tokio::time::Instant;

use super::admission::Admitted;
use super::outgoing::Sending;
use crate::net::limits::Limits;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct SocketId(pub(crate) u64);

/// A command, or the opening of a session.
pub(crate) type Key = (ClientId, CommandId);

pub(crate) struct Socket {
    pub(crate) outbox: Arc<Sending>,
    /// Commands without a reply. Limited by `client_in_flight_max`.
    pub(crate) in_flight: BTreeMap<Key, Asked>,
    /// Clients whose requests came on this connection. Limited by `client_identities_max`.
    pub(crate) speaks_for: BTreeSet<ClientId>,
    /// The last commands that were answered here. The client may find the signature of such a reply wrong.
    pub(crate) answered: VecDeque<Key>,
    /// The most that any request has accepted. Not every client can read a cosigned push.
    pub(crate) accepts: Accepts,
    pub(crate) address: IpAddr,
    /// Time of the last request.
    pub(crate) asked: Option<Instant>,
    pub(crate) opened: Instant,
}

pub(crate) struct Asked {
    pub(crate) came: Instant,
    pub(crate) accepts: Accepts,
    /// The room of the request, which all its commands share.
    pub(crate) place: Option<Arc<Admitted>>,
    /// First and last command of the request. A hint is about a whole request.
    pub(crate) request: (CommandId, CommandId),
}

impl Asked {
    /// Whether the client probably still waits here for the reply.
    pub(crate) fn is_hoped_for(&self, now: Instant, limits: &Limits) -> bool {
        now.duration_since(self.came) < limits.client_in_flight_for
    }
}

impl Socket {
    pub(crate) fn is_waiting(&self, now: Instant, limits: &Limits) -> bool {
        self.in_flight.values().any(|asked| asked.is_hoped_for(now, limits))
    }

    /// Whether another connection may replace this one: no request came for a while, and no reply is on its
    /// way.
    pub(crate) fn is_quiet(&self, now: Instant, limits: &Limits) -> bool {
        let silent = now.duration_since(self.asked.unwrap_or(self.opened));
        // An unread welcome does not keep the connection, and an unread reply keeps it only for a while.
        let is_notified =
            self.asked.is_some() && silent < limits.client_in_flight_for && !self.outbox.is_written();
        silent >= limits.client_quiet && !is_notified && !self.is_waiting(now, limits)
    }
}
