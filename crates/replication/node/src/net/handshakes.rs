//! Limits the connections that have not finished their handshake, in total and for each address.
//!
//! The role of a connection decides in which room it finishes the handshake. So clients cannot take places of
//! members and of the administrator. Until a connection has sent its role, it waits in a separate room, and
//! only for a short time.
//!
//! If a room is full, a new connection replaces the oldest one. A client sends its role at once, while a
//! connection that is merely held sends nothing. If several connections could be replaced, it is one of the
//! address with the most places.
//!
//! ```text
//!   address of a member --> Known -----\                     /--> Members --> proven
//!   any other address ----> Strangers --+-- sends its role --+--> Clients --> proven
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use smr_transport::address::Address;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::net::fair_share::{Holder, gives_way, network};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RoomLimits {
    pub at_once_max: usize,
    /// Of these, connections from one address (for IPv6, from one /64 network). Many clients may share an
    /// address, so this is not small. It is below `at_once_max`, so that no address can fill a room.
    pub per_address_max: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HandshakeLimits {
    /// Connections without a role, from addresses where no member or administrator was seen.
    pub strangers: RoomLimits,
    /// Connections without a role, from known addresses. One machine may run a whole group and its clients.
    pub known: RoomLimits,
    /// Connections with the role of a client.
    pub clients: RoomLimits,
    /// Connections with the role of a member or of the administrator.
    pub members: RoomLimits,
}

/// Most addresses that are remembered as known. The addresses in the genesis come first.
const KNOWN_MAX: usize = 1024;

/// Time for which a handshake cannot be replaced. So handshakes also finish on a machine that is busy with
/// many of them.
const HANDSHAKE_USUAL: Duration = Duration::from_secs(2);

/// The state of a handshake.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Room {
    Strangers,
    Known,
    Clients,
    Members,
}

impl Room {
    /// Time for which a connection in this room cannot be replaced.
    fn grace(self) -> Duration {
        match self {
            Room::Strangers | Room::Known => Duration::ZERO,
            Room::Clients | Room::Members => HANDSHAKE_USUAL,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Handshakes {
    limits: HandshakeLimits,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// By number, in order of arrival.
    present: BTreeMap<u64, Present>,
    /// Number of the newest connection.
    came: u64,
    known: BTreeSet<IpAddr>,
}

#[derive(Debug)]
struct Present {
    room: Room,
    address: IpAddr,
    since: Instant,
    gives_way: Arc<Notify>,
}

impl Handshakes {
    /// Members are expected from `addresses`. A host name among them adds nothing, but its IP address is
    /// known once a member proved its key there.
    pub(crate) fn new<'a>(
        limits: HandshakeLimits,
        addresses: impl IntoIterator<Item = &'a str>,
    ) -> Arc<Handshakes> {
        let host = |address: &str| address.parse::<Address>().ok()?.ip();
        let known = addresses.into_iter().filter_map(host).map(network).take(KNOWN_MAX).collect();
        Arc::new(Handshakes { limits, inner: Mutex::new(Inner { known, ..Inner::default() }) })
    }

    /// Accepts a connection from `address`. `None` if there is no room for it.
    pub(crate) fn arrive(self: &Arc<Handshakes>, address: IpAddr) -> Option<Pass> {
        let address = network(address);
        let room = if self.lock().known.contains(&address) { Room::Known } else { Room::Strangers };
        self.enter(room, address)
    }

    /// Remembers the address of a member or of the administrator.
    pub(crate) fn know(&self, address: IpAddr) {
        let mut inner = self.lock();
        if inner.known.len() < KNOWN_MAX {
            inner.known.insert(network(address));
        }
    }

    fn enter(self: &Arc<Handshakes>, room: Room, address: IpAddr) -> Option<Pass> {
        let limits = match room {
            Room::Strangers => self.limits.strangers,
            Room::Known => self.limits.known,
            Room::Clients => self.limits.clients,
            Room::Members => self.limits.members,
        };
        let (mut inner, now) = (self.lock(), Instant::now());
        if inner.present(room, Some(address)).count() >= limits.per_address_max {
            inner.make_room(room, Some(address), now)?;
        } else if inner.present(room, None).count() >= limits.at_once_max {
            inner.make_room(room, None, now)?;
        }
        inner.came += 1;
        let (number, gives_way) = (inner.came, Arc::new(Notify::new()));
        inner.present.insert(number, Present { room, address, since: now, gives_way: gives_way.clone() });
        Some(Pass { handshakes: self.clone(), address, number, gives_way })
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// The connections in a room, of one address if one is given.
    fn present(&self, room: Room, address: Option<IpAddr>) -> impl Iterator<Item = (u64, &Present)> {
        let of_it =
            move |at: &Present| at.room == room && address.is_none_or(|address| at.address == address);
        self.present.iter().filter(move |(_, at)| of_it(at)).map(|(number, at)| (*number, at))
    }

    /// Replaces the oldest connection of an address. Without a given `address`, it takes the one with the
    /// most places among those whose oldest connection is replaceable. `None` if no connection is.
    fn make_room(&mut self, room: Room, address: Option<IpAddr>, now: Instant) -> Option<()> {
        let number = gives_way(self.present(room, address).map(|(id, Present { address, since, .. })| {
            let may_go = now.duration_since(*since) >= room.grace();
            Holder { id, address: *address, room: 1, order: may_go.then_some(id) }
        }))?;
        self.present.remove(&number)?.gives_way.notify_one();
        Some(())
    }
}

/// The place of a connection in a room. Another connection may take it, and dropping this value frees it.
#[derive(Debug)]
pub(crate) struct Pass {
    handshakes: Arc<Handshakes>,
    address: IpAddr,
    number: u64,
    gives_way: Arc<Notify>,
}

impl Pass {
    /// Moves the connection to another room. `None` if that one is full.
    pub(crate) fn go_to(self, room: Room) -> Option<Pass> {
        self.handshakes.enter(room, self.address)
    }

    /// Returns once another connection has taken the place.
    pub(crate) async fn gave_way(&self) {
        self.gives_way.notified().await;
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        self.handshakes.lock().present.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBER: &str = "10.0.0.1:7000";

    fn handshakes() -> Arc<Handshakes> {
        let room = RoomLimits { at_once_max: 3, per_address_max: 2 };
        let limits = HandshakeLimits { strangers: room, known: room, clients: room, members: room };
        Handshakes::new(limits, [MEMBER, "replica.example:7000"])
    }

    fn at(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Makes all connections old enough to be replaced.
    fn wait_as_usual(handshakes: &Handshakes) {
        for present in handshakes.lock().present.values_mut() {
            present.since -= HANDSHAKE_USUAL;
        }
    }

    #[test]
    fn strangers_and_clients_take_no_room_of_members() {
        let handshakes = handshakes();
        let arrive = |address| handshakes.arrive(at(address)).unwrap();
        let strangers = ["10.9.0.1", "10.9.0.1", "10.9.0.2"].map(arrive);
        let member = arrive("10.0.0.1").go_to(Room::Members).unwrap();
        assert_eq!(
            handshakes.lock().present(Room::Strangers, None).count(),
            3,
            "the member is known by the genesis"
        );
        let clients = strangers.map(|one| one.go_to(Room::Clients).unwrap());
        assert!(arrive("10.9.0.3").go_to(Room::Clients).is_none());
        let operator = arrive("10.9.0.1").go_to(Room::Members);
        assert!(operator.is_some(), "clients of its address do not count");
        drop((clients, member, operator));
        assert!(handshakes.lock().present.is_empty());
    }

    #[tokio::test]
    async fn a_connection_that_is_only_held_gives_way_to_a_new_one() {
        let handshakes = handshakes();
        let arrive = |address| handshakes.arrive(at(address)).unwrap();
        let held = ["10.9.0.1", "10.9.0.1", "10.9.0.2"].map(arrive);
        let newcomer = arrive("10.9.0.3");
        held[0].gave_way().await;
        let one_more = arrive("10.9.0.2");
        held[1].gave_way().await;
        assert_eq!(handshakes.lock().present(Room::Strangers, None).count(), 3);
        drop(held);
        assert_eq!(
            handshakes.lock().present(Room::Strangers, None).count(),
            2,
            "only the newcomers are left"
        );

        let shaking = [newcomer, one_more, arrive("10.9.0.2")].map(|one| one.go_to(Room::Clients).unwrap());
        assert!(arrive("10.9.0.4").go_to(Room::Clients).is_none(), "they have just begun");
        wait_as_usual(&handshakes);
        assert!(arrive("10.9.0.4").go_to(Room::Clients).is_some());
        shaking[1].gave_way().await;
    }

    #[tokio::test]
    async fn a_slow_handshake_gives_way_though_another_address_has_more_that_have_just_begun() {
        let handshakes = handshakes();
        let shake = |address| handshakes.arrive(at(address)).unwrap().go_to(Room::Clients);
        let slow = shake("10.9.0.1").unwrap();
        wait_as_usual(&handshakes);
        let _crowd = ["10.9.0.2"; 2].map(|address| shake(address).unwrap());
        assert!(shake("10.9.0.3").is_some());
        slow.gave_way().await;
    }

    #[test]
    fn an_address_where_a_key_was_proven_is_known_and_a_network_of_ipv6_is_one_address() {
        let handshakes = handshakes();
        handshakes.know(at("10.1.1.1"));
        let room = |address| {
            let pass = handshakes.arrive(at(address)).unwrap();
            handshakes.lock().present[&pass.number].room
        };
        assert_eq!([room("10.1.1.2"), room("::ffff:10.1.1.1")], [Room::Strangers, Room::Known]);
        let in_clients = |address| handshakes.arrive(at(address)).unwrap().go_to(Room::Clients);
        let _two = ["2001:db8::1", "2001:db8::2:2"].map(|address| in_clients(address).unwrap());
        assert!(in_clients("2001:db8::3").is_none());
        assert!(in_clients("2001:db8:0:1::3").is_some());
    }
}
