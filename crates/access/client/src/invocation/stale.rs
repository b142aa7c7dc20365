//! A client for stale reads, which one replica answers from its own state. Only a quorum can open a session,
//! so this client draws an id that the log never gives out.

use smr_wire::{RequestNumber, SessionId};

use super::{Invocation, Session};

impl Invocation {
    /// See [`Client::connect_for_stale_reads`](crate::Client::connect_for_stale_reads).
    pub(crate) fn for_stale_reads(self) -> Invocation {
        Invocation { reads_stale: true, ..self }
    }

    /// Its random part keeps apart the commands of processes that share a key.
    pub(super) fn stale_session(&mut self) -> Session {
        let id = SessionId((SessionId::STALE_MARK << 56) | (self.chance.number() >> 8));
        Session::Open { id, next: RequestNumber(1), opened: self.clock }
    }
}
