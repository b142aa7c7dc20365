//! Limits the sessions that clients open at this contact, by address and by connection. Without these limits,
//! one client with many keys could take all sessions of the service at once.
//!
//! ```text
//!   Open --> counts --Refused, NotReady, Busy------------------------------> counts no more
//!               \-----Opened--> session --Close, or `counts_for` has passed--> counts no more
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use smr_wire::client::CommandId;
use smr_wire::{ClientId, Outcome, Refusal, RequestNumber, SessionId};
use tokio::time::Instant;

use super::socket::SocketId;
use crate::net::limits::OpeningLimits;

#[derive(Debug)]
pub(crate) struct Openings {
    limits: OpeningLimits,
    table: Mutex<Table>,
}

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    pub(crate) address: IpAddr,
    pub(crate) socket: SocketId,
}

impl Openings {
    pub(crate) fn new(limits: OpeningLimits) -> Openings {
        Openings { limits, table: Mutex::default() }
    }

    /// Counts the opening `about` of `client` if the limits allow it, and returns whether they do. A repeated
    /// opening counts once.
    pub(crate) fn allow(&self, client: ClientId, about: CommandId, from: Source, now: Instant) -> bool {
        let (mut table, limits) = (self.table(), self.limits);
        table.forget_old(now, limits.counts_for);
        let key = (client, Opening::Asked(about.number));
        if table.counted.contains_key(&key) {
            return true;
        }
        let is_allowed =
            table.addresses.get(&from.address).is_none_or(|count| *count < limits.per_address_max)
                && table.sockets.get(&from.socket).is_none_or(|count| *count < limits.per_connection_max);
        if is_allowed {
            table.add(key, Counted { since: now, from });
        }
        is_allowed
    }

    /// Notes the reply to `about`. An opening that was refused counts no more.
    pub(crate) fn answered(&self, client: ClientId, about: CommandId, outcome: &Outcome) {
        let mut table = self.table();
        let key = (client, Opening::Asked(about.number));
        match outcome {
            Outcome::Opened(session) => {
                if let Some(counted) = table.remove(key) {
                    table.add((client, Opening::Led(*session)), counted);
                }
            }
            Outcome::Refused(Refusal::Full) => _ = table.remove(key),
            // The outcome of a command for a session that is not there.
            Outcome::Refused(_) | Outcome::Answer(_) | Outcome::Fault(_) => {}
        }
    }

    /// Notes that the replica did not take the opening `about` of `client`, or none of its openings.
    pub(crate) fn not_taken(&self, client: ClientId, about: Option<CommandId>) {
        let mut table = self.table();
        let (first, last) = about.map_or((0, u64::MAX), |about| (about.number.0, about.number.0));
        let key = |number| (client, Opening::Asked(RequestNumber(number)));
        let keys: Vec<Key> = table.counted.range(key(first)..=key(last)).map(|(key, _)| *key).collect();
        for key in keys {
            table.remove(key);
        }
    }

    /// Notes that `client` closes its session.
    pub(crate) fn closed(&self, client: ClientId, session: SessionId) {
        self.table().remove((client, Opening::Led(session)));
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
struct Table {
    counted: BTreeMap<Key, Counted>,
    /// The keys of `counted`, oldest first.
    by_age: BTreeSet<(Instant, Key)>,
    /// Number of entries of each address; none is zero.
    addresses: BTreeMap<IpAddr, u32>,
    /// The same for each connection.
    sockets: BTreeMap<SocketId, u32>,
}

type Key = (ClientId, Opening);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Opening {
    /// A request with this nonce waits for its reply.
    Asked(RequestNumber),
    /// This session was opened.
    Led(SessionId),
}

#[derive(Clone, Copy, Debug)]
struct Counted {
    since: Instant,
    from: Source,
}

impl Table {
    fn forget_old(&mut self, now: Instant, counts_for: Duration) {
        while let Some((since, key)) = self.by_age.first().copied()
            && now.duration_since(since) >= counts_for
        {
            self.remove(key);
        }
    }

    fn add(&mut self, key: Key, counted: Counted) {
        // A repeated opening leads to the same session.
        self.remove(key);
        *self.addresses.entry(counted.from.address).or_default() += 1;
        *self.sockets.entry(counted.from.socket).or_default() += 1;
        self.by_age.insert((counted.since, key));
        self.counted.insert(key, counted);
    }

    fn remove(&mut self, key: Key) -> Option<Counted> {
        let counted = self.counted.remove(&key)?;
        self.by_age.remove(&(counted.since, key));
        one_less(&mut self.addresses, &counted.from.address);
        one_less(&mut self.sockets, &counted.from.socket);
        Some(counted)
    }
}

fn one_less<K: Ord>(counts: &mut BTreeMap<K, u32>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        _ => _ = counts.remove(key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use smr_crypto::PublicKey;

    const LIMITS: OpeningLimits =
        OpeningLimits { per_address_max: 8, per_connection_max: 3, counts_for: Duration::from_secs(10) };

    const ALICE: ClientId = ClientId(PublicKey([1; 32]));

    struct Bench {
        openings: Openings,
        began: Instant,
        nonce: u64,
    }

    impl Bench {
        fn new() -> Bench {
            Bench { openings: Openings::new(LIMITS), began: Instant::now(), nonce: 0 }
        }

        fn open(&mut self, address: u8, socket: u64, after: Duration) -> Option<CommandId> {
            self.nonce += 1;
            let (about, address) = (CommandId::opening(self.nonce), IpAddr::from([10, 0, 0, address]));
            let from = Source { address, socket: SocketId(socket) };
            self.openings.allow(ALICE, about, from, self.began + after).then_some(about)
        }

        /// How many of ten new openings are allowed, `after` the beginning.
        fn opened(&mut self, address: u8, socket: u64, after: Duration) -> usize {
            (0..10).filter(|_| self.open(address, socket, after).is_some()).count()
        }
    }

    #[test]
    fn one_connection_leaves_openings_to_others_of_its_address_and_one_address_to_others() {
        let mut bench = Bench::new();
        let opened = [(1, 1), (1, 2), (1, 3), (1, 4), (2, 5)]
            .map(|(address, socket)| bench.opened(address, socket, Duration::ZERO));
        assert_eq!(opened, [3, 3, 2, 0, 3]);
        assert_eq!(bench.opened(1, 4, LIMITS.counts_for), 3, "the others are too old to count");
    }

    #[test]
    fn an_opening_counts_until_its_session_is_closed_and_not_at_all_if_there_is_none() {
        let mut bench = Bench::new();
        for round in 0..100 {
            let about = bench.open(1, 1, Duration::ZERO).expect("nothing counts");
            let (openings, session) = (&bench.openings, SessionId(round));
            match round % 4 {
                0 => openings.not_taken(ALICE, Some(about)),
                1 => openings.not_taken(ALICE, None),
                2 => openings.answered(ALICE, about, &Outcome::Refused(Refusal::Full)),
                _ => {
                    openings.answered(ALICE, about, &Outcome::Opened(session));
                    assert_eq!(openings.table().counted.len(), 1);
                    openings.closed(ALICE, session);
                }
            }
            let table = openings.table();
            assert!(table.counted.is_empty() && table.by_age.is_empty());
            assert!(table.addresses.is_empty() && table.sockets.is_empty());
        }
    }

    #[test]
    fn sessions_that_were_not_opened_here_give_no_room_when_they_are_closed() {
        let mut bench = Bench::new();
        let about = bench.open(1, 1, Duration::ZERO).expect("the first");
        bench.openings.answered(ALICE, about, &Outcome::Opened(SessionId(7)));
        (0..7).for_each(|invented| bench.openings.closed(ALICE, SessionId(invented)));
        bench.openings.closed(ClientId(PublicKey([2; 32])), SessionId(7));
        assert_eq!(bench.opened(1, 1, Duration::ZERO), 2);
    }
}
