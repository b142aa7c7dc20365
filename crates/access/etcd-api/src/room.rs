//! Memory for responses, from their first page until the caller has taken them.
//!
//! A small response never waits. Medium and large ones each have a room, so a page does not wait behind whole
//! lists. The size of a list is known only at its end. So a room admits a few at a time while it is not full,
//! and these may overdraw it. An admitted response never waits again, which rules out a deadlock.
//!
//! A connection counts with at most its share of a room. Beyond that only its own requests wait, so a caller
//! that does not read keeps out no other one.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Bytes;
use smr_gateway::Connection;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::block_in_place;
use tonic::Status;

use crate::failure;
use crate::pieces::with_room;
use crate::places::{Place, Places};

const SMALL_BYTES_MAX: usize = 64 << 10;

/// Holds any single value, and a usual page of Kubernetes.
const MEDIUM_BYTES_MAX: usize = 4 << 20;

const MEDIUM: Limits = Limits { bytes: 128 << 20, turns: 8 };
const LARGE: Limits = Limits { bytes: 512 << 20, turns: 4 };

/// The number of connections that can fill a room.
const SHARES: usize = 4;

pub(crate) struct Rooms {
    places: Arc<Places>,
    medium: Arc<Room>,
    large: Arc<Room>,
}

impl Rooms {
    pub(crate) fn new() -> Arc<Rooms> {
        Arc::new(Rooms { places: Places::new(), medium: Room::new(MEDIUM), large: Room::new(LARGE) })
    }

    pub(crate) async fn claim(self: &Arc<Self>, connection: Connection) -> Result<Claim, Status> {
        Ok(self
            .claim_at(connection, self.places.take(connection).await.ok_or_else(failure::too_many_requests)?))
    }

    /// For a request that has had its effect, and so must not be refused.
    pub(crate) async fn claim_in_turn(self: &Arc<Self>, connection: Connection) -> Claim {
        self.claim_at(connection, self.places.take_in_turn(connection).await)
    }

    fn claim_at(self: &Arc<Self>, connection: Connection, place: Place) -> Claim {
        Claim { rooms: Arc::clone(self), connection, room: None, turn: None, bytes: 0, place }
    }

    fn room_for(&self, bytes: usize) -> Option<Arc<Room>> {
        let room = if bytes > MEDIUM_BYTES_MAX { &self.large } else { &self.medium };
        (bytes > SMALL_BYTES_MAX).then(|| Arc::clone(room))
    }
}

/// The size of a response, judged by the first reply of the service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Expected {
    pub(crate) bytes: usize,
    /// Whether that reply has all of it.
    pub(crate) is_whole: bool,
}

/// The place of one request, and its part of a room. Dropping it frees both.
pub(crate) struct Claim {
    rooms: Arc<Rooms>,
    connection: Connection,
    room: Option<Arc<Room>>,
    turn: Option<OwnedSemaphorePermit>,
    /// As entered in the ledger of the room.
    bytes: usize,
    place: Place,
}

impl Claim {
    /// Whether the response may be built at once. Otherwise it has to [`wait`](Claim::wait).
    pub(crate) fn enter(&mut self, Expected { bytes, is_whole }: Expected) -> bool {
        // A first page may end among deleted keys, before all large values. So no unfinished list is small.
        self.room = self.rooms.room_for(if is_whole { bytes } else { bytes.max(SMALL_BYTES_MAX + 1) });
        let Some(room) = &self.room else { return true };
        if !room.ledger.borrow().admits(self.connection) {
            return false;
        }
        if !is_whole {
            self.turn = Arc::clone(&room.turns).try_acquire_owned().ok();
        }
        is_whole || self.turn.is_some()
    }

    pub(crate) async fn wait(&mut self) -> Result<(), Status> {
        if let Some(room) = &self.room {
            let _waiting = self.place.for_waiting().ok_or_else(failure::too_many_requests)?;
            self.turn = Some(room.turn(self.connection).await);
        }
        Ok(())
    }

    /// For a list whose first page does not show its size.
    pub(crate) async fn wait_as_medium(&mut self) -> Result<(), Status> {
        if self.enter(Expected { bytes: MEDIUM_BYTES_MAX, is_whole: false }) {
            Ok(())
        } else {
            self.wait().await
        }
    }

    /// The bytes of a response, which count until their last reference is dropped.
    pub(crate) fn hold(mut self, bytes: Vec<u8>) -> Bytes {
        // Only in the room that admitted them do they hold back further ones of their kind.
        self.room = self.room.take().or_else(|| self.rooms.room_for(bytes.len()));
        self.bytes = bytes.len();
        if let Some(room) = &self.room {
            room.ledger.send_modify(|ledger| ledger.change(self.connection, |held| held + self.bytes));
        }
        self.turn = None;
        with_room(bytes, self)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if let Some(room) = &self.room {
            room.ledger.send_modify(|ledger| ledger.change(self.connection, |held| held - self.bytes));
        }
    }
}

/// Runs `work` on a response of so many bytes. For a large one, the other tasks of this thread move away.
pub(crate) fn aside<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    if bytes > MEDIUM_BYTES_MAX { block_in_place(work) } else { work() }
}

#[derive(Clone, Copy)]
struct Limits {
    bytes: usize,
    /// Most responses that are fetched from the service at once.
    turns: usize,
}

struct Room {
    turns: Arc<Semaphore>,
    ledger: watch::Sender<Ledger>,
}

impl Room {
    fn new(Limits { bytes, turns }: Limits) -> Arc<Room> {
        let ledger = Ledger { share: bytes / SHARES, counted: 0, held: BTreeMap::new() };
        Arc::new(Room { turns: Arc::new(Semaphore::new(turns)), ledger: watch::Sender::new(ledger) })
    }

    /// Turns go in the order of arrival. No request keeps one while it waits for its own connection.
    async fn turn(&self, connection: Connection) -> OwnedSemaphorePermit {
        loop {
            self.until(|ledger| ledger.is_within_share(connection)).await;
            let turn = Arc::clone(&self.turns).acquire_owned().await.expect("it is never closed");
            self.until(Ledger::has_room).await;
            if self.ledger.borrow().is_within_share(connection) {
                return turn;
            }
        }
    }

    async fn until(&self, condition: impl FnMut(&Ledger) -> bool) {
        self.ledger.subscribe().wait_for(condition).await.expect("the room has the sender");
    }
}

/// The bytes of the unwritten responses in a room.
struct Ledger {
    share: usize,
    /// Of all connections, each up to its share.
    counted: usize,
    held: BTreeMap<Connection, usize>,
}

impl Ledger {
    fn admits(&self, connection: Connection) -> bool {
        self.has_room() && self.is_within_share(connection)
    }

    fn has_room(&self) -> bool {
        self.counted < SHARES * self.share
    }

    fn is_within_share(&self, connection: Connection) -> bool {
        self.held.get(&connection).is_none_or(|held| *held < self.share)
    }

    fn change(&mut self, connection: Connection, change: impl FnOnce(usize) -> usize) {
        let before = self.held.remove(&connection).unwrap_or(0);
        let after = change(before);
        self.counted = self.counted - before.min(self.share) + after.min(self.share);
        if after > 0 {
            self.held.insert(connection, after);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const LIST: Expected = Expected { bytes: MEDIUM_BYTES_MAX + 1, is_whole: false };

    fn claim(rooms: &Arc<Rooms>, connection: usize) -> Claim {
        rooms.claim(Connection(connection as u64)).now_or_never().unwrap().unwrap()
    }

    fn waiting(mut claim: Claim) -> impl Future<Output = Claim> + Unpin {
        assert!(!claim.enter(LIST));
        let mut wait = Box::pin(async move { claim.wait().await.map(|()| claim).unwrap() });
        assert!((&mut wait).now_or_never().is_none());
        wait
    }

    #[test]
    fn only_lists_wait_behind_unread_lists() {
        let rooms = Rooms::new();
        let hold = |connection| claim(&rooms, connection).hold(vec![0; LARGE.bytes / SHARES]).slice(1..);
        let mut unread = Vec::from_iter((0..SHARES).map(hold));
        let list = waiting(claim(&rooms, SHARES));
        for bytes in [SMALL_BYTES_MAX, MEDIUM_BYTES_MAX] {
            assert!(claim(&rooms, 0).enter(Expected { bytes, ..LIST }));
        }
        unread.pop();
        assert!(list.now_or_never().is_some());
        drop(unread);
        assert!(rooms.large.ledger.borrow().held.is_empty());
    }

    #[test]
    fn a_list_with_a_tiny_first_page_takes_a_turn() {
        let (rooms, tiny) = (Rooms::new(), Expected { bytes: 50, is_whole: false });
        let mut building = Vec::from_iter((0..MEDIUM.turns).map(|_| claim(&rooms, 0)));
        assert!(building.iter_mut().all(|claim| claim.enter(tiny)));
        assert!(!claim(&rooms, 1).enter(tiny) && claim(&rooms, 1).enter(Expected { is_whole: true, ..tiny }));
    }

    #[test]
    fn a_connection_that_does_not_read_delays_only_its_own_lists() {
        let rooms = Rooms::new();
        let mut building = Vec::from_iter((0..LARGE.turns).map(|_| claim(&rooms, 0)));
        assert!(building.iter_mut().all(|claim| claim.enter(LIST)));
        let [mut own, other] = [0, 1].map(|connection| waiting(claim(&rooms, connection)));
        let unread = building.pop().unwrap().hold(vec![0; LARGE.bytes + 1]);
        assert!((&mut own).now_or_never().is_none() && other.now_or_never().is_some());
        drop(unread);
        assert!(own.now_or_never().is_some());
    }
}
