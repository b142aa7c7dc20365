//! The connections of clients, and the commands that wait for a reply on each.
//!
//! The event loop knows clients, not connections: each client has one [`ConnectionId`], for all its
//! connections. A reply goes to every connection on which the command came. So a client that repeats the
//! request of another one cannot take the reply away from it.
//!
//! ```text
//!   socket --\                        /-- askers of command 7: socket, socket
//!   socket ---> client (ConnectionId) --- askers of command 8: socket
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_replica::ConnectionId;
use smr_wire::client::{CommandId, SESSION_WINDOW_MAX};
use smr_wire::frames::Accepts;
use smr_wire::stream::{Answer, SUBSCRIBED_MS};
use smr_wire::{ClientId, FromContact, Hint, Outcome, SessionId};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::admission::{Admission, Admitted};
use super::incoming::Receiving;
use super::message::ClientMessage;
use super::outgoing::{RESERVE_BYTES, Sending};
use super::session_limits::{Openings, Source};
use super::socket::{Asked, Key, Socket, SocketId};
use crate::net::fair_share::{Holder, gives_way, network};
use crate::net::limits::Limits;

pub(crate) struct Clients {
    limits: Limits,
    table: Mutex<Table>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) openings: Openings,
    pub(crate) receiving: Receiving,
    /// Memory for replies that exceed the memory of their connection.
    reserve: Arc<Semaphore>,
}

/// Most replies that a connection remembers: a full window, whose replies may all come in one block.
const ANSWERED_MAX: usize = SESSION_WINDOW_MAX as usize;

/// A new connection.
pub(crate) struct Opened {
    pub(crate) socket: SocketId,
    pub(crate) outbox: Arc<Sending>,
    /// Clients that lost their last connection to this one.
    pub(crate) gone: Vec<ConnectionId>,
}

/// The limit for which a request is answered `Busy` before the event loop gets it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TurnedAway {
    /// Clients and commands of one connection.
    Requests,
    /// New sessions of one address or connection.
    Openings,
}

#[derive(Default)]
struct Table {
    sockets: BTreeMap<SocketId, Socket>,
    clients: BTreeMap<ClientId, Client>,
    named: BTreeMap<ConnectionId, ClientId>,
    /// Number of ids given to connections and clients so far.
    names: u64,
}

struct Client {
    name: ConnectionId,
    /// The connections that wait for each command. Each list is limited by `askers_max`.
    askers: BTreeMap<CommandId, Vec<SocketId>>,
    /// Number of connections on which its requests came.
    sockets: usize,
    /// When each got its last page of a stream. A signed request alone does not count, since it may be an old
    /// one.
    subscribed: BTreeMap<SocketId, Instant>,
}

impl Clients {
    pub(crate) fn new(limits: &Limits) -> Clients {
        Clients {
            table: Mutex::default(),
            admission: Arc::default(),
            openings: Openings::new(limits.openings),
            receiving: Receiving::new(limits.client_frames),
            reserve: Arc::new(Semaphore::new(RESERVE_BYTES)),
            limits: limits.clone(),
        }
    }

    /// Number of connections.
    pub(crate) fn count(&self) -> usize {
        self.table().sockets.len()
    }

    /// Accepts a connection from `address`. If there is no room, it replaces a quiet one; `None` if there is
    /// none.
    pub(crate) fn open(&self, address: IpAddr, now: Instant) -> Option<Opened> {
        let (address, limits) = (network(address), &self.limits);
        let mut table = self.table();
        let here = table.sockets.values().filter(|socket| socket.address == address).count();
        let gone = if here >= limits.clients_per_address_max {
            table.make_room(Some(address), now, limits)?
        } else if table.sockets.len() >= limits.clients_max {
            table.make_room(None, now, limits)?
        } else {
            Vec::new()
        };
        let outbox = Arc::new(Sending::new(limits, self.reserve.clone()));
        let socket = Socket {
            outbox: outbox.clone(),
            in_flight: BTreeMap::new(),
            speaks_for: BTreeSet::new(),
            answered: VecDeque::new(),
            accepts: Accepts::ServiceKey,
            address,
            asked: None,
            opened: now,
        };
        let id = SocketId(table.new_name());
        table.sockets.insert(id, socket);
        Some(Opened { socket: id, outbox, gone })
    }

    /// Whether no other connection has replaced this one.
    pub(crate) fn has(&self, socket: SocketId) -> bool {
        self.table().sockets.contains_key(&socket)
    }

    /// Forgets a connection. Returns the clients that have no other one.
    pub(crate) fn close(&self, socket: SocketId) -> Vec<ConnectionId> {
        self.table().close(socket)
    }

    /// Notes a request of `client`, with the commands `abouts` that get a reply. A repeated request needs no
    /// room. Returns the id of the client for the event loop.
    pub(crate) fn begin(
        &self,
        socket: SocketId,
        client: ClientId,
        abouts: &[CommandId],
        accepts: Accepts,
        now: Instant,
    ) -> Result<ConnectionId, TurnedAway> {
        let mut table = self.table();
        let address =
            table.room_for(socket, client, abouts, now, &self.limits).ok_or(TurnedAway::Requests)?;
        if let [about @ CommandId { session: SessionId(0), .. }] = abouts
            && !self.openings.allow(client, *about, Source { address, socket }, now)
        {
            return Err(TurnedAway::Openings);
        }
        let name = table.introduce(socket, client, now);
        if let (Some(first), Some(last)) = (abouts.iter().min(), abouts.iter().max()) {
            for about in abouts {
                let asked = Asked { came: now, accepts, request: (*first, *last), place: None };
                table.note(socket, (client, *about), asked, self.limits.askers_max);
            }
        }
        Ok(name)
    }

    /// Lets a connection wait again for a reply that it has just got. `None` if it got none, or has no room.
    pub(crate) fn again(
        &self,
        socket: SocketId,
        client: ClientId,
        about: CommandId,
        now: Instant,
    ) -> Option<ConnectionId> {
        {
            let mut table = self.table();
            let answered = &mut table.sockets.get_mut(&socket)?.answered;
            let at = answered.iter().position(|key| *key == (client, about))?;
            answered.remove(at);
        }
        self.begin(socket, client, &[about], Accepts::ServiceKey, now).ok()
    }

    /// Keeps the room of a request until its first reply, or until its last client has given up.
    pub(crate) fn keep(&self, socket: SocketId, client: ClientId, abouts: &[CommandId], place: Admitted) {
        let place = Arc::new(place);
        if let Some(socket) = self.table().sockets.get_mut(&socket) {
            for about in abouts {
                if let Some(asked) = socket.in_flight.get_mut(&(client, *about)) {
                    asked.place = Some(place.clone());
                }
            }
        }
    }

    /// Frees the room of a command that waits on a condition. The command that wakes it needs room too.
    pub(crate) fn parked(&self, client: ConnectionId, about: CommandId) {
        let Table { sockets, clients, named, .. } = &mut *self.table();
        let Some(client) = named.get(&client) else { return };
        for id in clients.get(client).and_then(|client| client.askers.get(&about)).into_iter().flatten() {
            if let Some(asked) = sockets.get_mut(id).and_then(|at| at.in_flight.get_mut(&(*client, about))) {
                asked.place = None;
            }
        }
    }

    /// Whether a reply may still follow on a connection.
    pub(crate) fn is_waiting(&self, socket: SocketId, now: Instant) -> bool {
        self.table().sockets.get(&socket).is_some_and(|socket| socket.is_waiting(now, &self.limits))
    }

    /// Sends a reply to all connections that wait for it, and accept its proof.
    pub(crate) fn reply(&self, client: ConnectionId, reply: ClientMessage) {
        let Some((about, outcome)) = reply.outcome() else { return };
        let mut table = self.table();
        let Some(client) = table.named.get(&client).copied() else { return };
        if reply.is_push() {
            let subscribed = table.clients.get(&client).into_iter().flat_map(|client| &client.subscribed);
            return subscribed
                .filter(|(_, read)| read.elapsed().as_millis() < SUBSCRIBED_MS.into())
                .filter_map(|(id, _)| table.sockets.get(id))
                .filter(|socket| reply.suits(socket.accepts))
                .for_each(|socket| socket.outbox.offer(&reply));
        }
        if about.session == SessionId(0) {
            self.openings.answered(client, about, outcome);
        }
        let askers = table.settle((client, about), &reply);
        if matches!(outcome, Outcome::Answer(answer) if Answer::is_page(answer))
            && let Some(client) = table.clients.get_mut(&client)
        {
            client.subscribed.extend(askers.iter().map(|socket| (*socket, Instant::now())));
        }
        table.send(askers, reply);
    }

    /// Sends a hint about a request, or about all requests of a client, to all connections that wait for the
    /// replies.
    pub(crate) fn hint(&self, client: ConnectionId, about: Option<CommandId>, hint: Hint) {
        let mut table = self.table();
        let Some(client) = table.named.get(&client).copied() else { return };
        if about.is_none_or(|about| about.session == SessionId(0)) {
            self.openings.not_taken(client, about);
        }
        let askers = match about {
            Some(about) => table.take_back((client, about)),
            None => table.take_back_all(client),
        };
        table.send(askers, FromContact::Hint { about, hint }.into());
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    /// Closes a quiet connection, of `address` if one is given. A connection without any request goes first.
    /// Returns the clients that have no other one; `None` if no connection is quiet.
    fn make_room(
        &mut self,
        address: Option<IpAddr>,
        now: Instant,
        limits: &Limits,
    ) -> Option<Vec<ConnectionId>> {
        let of_it = self.sockets.iter().filter(|(_, at)| address.is_none_or(|address| at.address == address));
        let id = gives_way(of_it.map(|(id, socket)| Holder {
            id: *id,
            address: socket.address,
            room: 1,
            order: socket.is_quiet(now, limits).then_some((socket.asked, socket.opened)),
        }))?;
        Some(self.close(id))
    }

    fn new_name(&mut self) -> u64 {
        self.names += 1;
        self.names
    }

    /// Returns the address of the connection if it has room for a request. Commands that wait for too long
    /// give way.
    fn room_for(
        &mut self,
        id: SocketId,
        client: ClientId,
        abouts: &[CommandId],
        now: Instant,
        limits: &Limits,
    ) -> Option<IpAddr> {
        let socket = self.sockets.get(&id)?;
        let address = socket.address;
        let identities = socket.speaks_for.len() + usize::from(!socket.speaks_for.contains(&client));
        if identities > limits.client_identities_max {
            return None;
        }
        let new = abouts.iter().filter(|about| !socket.in_flight.contains_key(&(client, **about))).count();
        if socket.in_flight.len() + new > limits.client_in_flight_max {
            let old = socket.in_flight.iter().filter(|(_, asked)| !asked.is_hoped_for(now, limits));
            for key in old.map(|(key, _)| *key).collect::<Vec<_>>() {
                self.forget(id, key);
            }
        }
        (self.sockets.get(&id)?.in_flight.len() + new <= limits.client_in_flight_max).then_some(address)
    }

    /// Notes that a request of `client` came on a connection. Returns the id of the client.
    fn introduce(&mut self, id: SocketId, client: ClientId, now: Instant) -> ConnectionId {
        let is_new = self.sockets.get_mut(&id).is_some_and(|socket| {
            socket.asked = Some(now);
            socket.speaks_for.insert(client)
        });
        let name = ConnectionId(self.new_name());
        let new = || Client { name, askers: BTreeMap::new(), sockets: 0, subscribed: BTreeMap::new() };
        let entry = self.clients.entry(client).or_insert_with(new);
        entry.sockets += usize::from(is_new);
        self.named.insert(entry.name, client);
        entry.name
    }

    /// Lets a connection wait for `key`. If too many wait, the newest replaces the last one, which gets a
    /// hint to ask elsewhere. The first ones stay: the client itself was among them, as only it can sign the
    /// request.
    fn note(&mut self, id: SocketId, key: Key, asked: Asked, askers_max: usize) {
        let (client, about) = key;
        let Some(entry) = self.clients.get_mut(&client) else { return };
        let askers = entry.askers.entry(about).or_default();
        let mut displaced = None;
        if !askers.contains(&id) {
            if askers.len() >= askers_max {
                displaced = askers.pop();
            }
            askers.push(id);
        }
        if let Some(socket) = self.sockets.get_mut(&id) {
            socket.accepts = socket.accepts.max(asked.accepts);
            socket.in_flight.insert(key, asked);
        }
        if let Some(socket) = displaced.and_then(|other| self.sockets.get_mut(&other)) {
            socket.in_flight.remove(&key);
            socket.outbox.say(FromContact::Hint { about: Some(about), hint: Hint::Busy });
        }
    }

    /// Sends a message on these connections. If a queue is closed, the task of its connection notices that.
    fn send(&self, sockets: Vec<SocketId>, message: ClientMessage) {
        // The last connection, which usually is the only one, gets the message without a copy.
        for (message, id) in std::iter::repeat_n(message, sockets.len()).zip(sockets) {
            if let Some(socket) = self.sockets.get(&id) {
                socket.outbox.say(message);
            }
        }
    }

    /// Notes the reply to `key`. Returns the connections that waited for it. Those that need another proof
    /// keep waiting, since the event loop has yet to answer their requests.
    fn settle(&mut self, key: Key, reply: &ClientMessage) -> Vec<SocketId> {
        let Some(client) = self.clients.get_mut(&key.0) else { return Vec::new() };
        let mut askers = client.askers.remove(&key.1).unwrap_or_default();
        let needs_another = |id: &mut SocketId| {
            let asked = self.sockets.get(id).and_then(|socket| socket.in_flight.get(&key));
            asked.is_some_and(|asked| !reply.suits(asked.accepts))
        };
        let others = Vec::from_iter(askers.extract_if(.., needs_another));
        if !others.is_empty() {
            client.askers.insert(key.1, others);
        }
        for id in &askers {
            let asked = self.sockets.get_mut(id).and_then(|socket| {
                if socket.answered.len() >= ANSWERED_MAX {
                    socket.answered.pop_front();
                }
                socket.answered.push_back(key);
                socket.in_flight.remove(&key)
            });
            asked.and_then(|asked| asked.place).iter().for_each(|place| place.answered());
        }
        askers
    }

    /// Forgets the requests that contain `key`. Returns the connections that waited for it.
    fn take_back(&mut self, key: Key) -> Vec<SocketId> {
        let asked = self.clients.get(&key.0).and_then(|client| client.askers.get(&key.1));
        let askers = asked.cloned().unwrap_or_default();
        for id in &askers {
            let Some(socket) = self.sockets.get(id) else { continue };
            let Some((first, last)) = socket.in_flight.get(&key).map(|asked| asked.request) else { continue };
            let within = socket.in_flight.range((key.0, first)..=(key.0, last));
            let same = within.filter(|(_, asked)| asked.request == (first, last)).map(|(key, _)| *key);
            for key in same.collect::<Vec<_>>() {
                self.forget(*id, key);
            }
        }
        askers
    }

    /// Forgets all requests of `client`. Returns the connections that waited for replies.
    fn take_back_all(&mut self, client: ClientId) -> Vec<SocketId> {
        let askers = self.clients.get_mut(&client).map(|entry| std::mem::take(&mut entry.askers));
        let mut waited = BTreeSet::new();
        for (about, ids) in askers.unwrap_or_default() {
            for id in ids {
                self.sockets.get_mut(&id).and_then(|socket| socket.in_flight.remove(&(client, about)));
                waited.insert(id);
            }
        }
        waited.into_iter().collect()
    }

    /// A connection does not wait for `key` any more.
    fn forget(&mut self, id: SocketId, key: Key) {
        let (client, about) = key;
        if let Some(socket) = self.sockets.get_mut(&id) {
            socket.in_flight.remove(&key);
        }
        if let Some(entry) = self.clients.get_mut(&client)
            && let Some(askers) = entry.askers.get_mut(&about)
        {
            askers.retain(|other| *other != id);
            if askers.is_empty() {
                entry.askers.remove(&about);
            }
        }
    }

    fn close(&mut self, id: SocketId) -> Vec<ConnectionId> {
        let Some(socket) = self.sockets.get(&id) else { return Vec::new() };
        socket.outbox.close();
        for key in socket.in_flight.keys().copied().collect::<Vec<_>>() {
            self.forget(id, key);
        }
        let mut gone = Vec::new();
        for client in self.sockets.remove(&id).into_iter().flat_map(|socket| socket.speaks_for) {
            let Some(entry) = self.clients.get_mut(&client) else { continue };
            entry.sockets -= 1;
            entry.subscribed.remove(&id);
            if entry.sockets == 0 {
                gone.push(entry.name);
                self.named.remove(&entry.name);
                self.clients.remove(&client);
            }
        }
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::outgoing::tests::take;
    use smr_crypto::{Digest, PublicKey, merkle, threshold::ServiceSignature};
    use smr_wire::cosigned::{Branch, CosignedProof, CosignedReply};
    use smr_wire::frames::ContactFrame;
    use smr_wire::reply_keys::{ReplyKeyCertificate, ReplyKeys};
    use smr_wire::{Epoch, Reply, ReplyProof, RequestNumber, ServiceId, Slot};

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
    const ANY: Accepts = Accepts::ReplyKeys;
    const ALICE: ClientId = ClientId(PublicKey([1; 32]));

    fn limits() -> Limits {
        Limits { askers_max: 2, ..Limits::for_config(&smr_replica::Config::default(), 4) }
    }

    fn about(number: u64) -> CommandId {
        CommandId { session: SessionId(1), number: RequestNumber(number) }
    }

    fn abouts(numbers: std::ops::RangeInclusive<u64>) -> Vec<CommandId> {
        numbers.map(about).collect()
    }

    fn reply(number: u64) -> ClientMessage {
        let path = merkle::Path { index: 0, count: 1, siblings: Vec::new() };
        let proof = ReplyProof::Certified { slot: Slot(1), path, signature: ServiceSignature([0; 96]) };
        Reply { about: about(number), outcome: Outcome::Answer(Vec::new()), proof }.into()
    }

    fn cosigned(number: u64) -> ClientMessage {
        let path = merkle::Path { index: 0, count: 1, siblings: Vec::new() };
        let proof = CosignedProof::Block(Branch { slot: Slot(1), path, signatures: Vec::new() });
        let reply = CosignedReply { about: about(number), outcome: Outcome::Answer(Vec::new()), proof };
        let service = ServiceId(Digest::default());
        let keys =
            ReplyKeys { service, epoch: Epoch(1), write_threshold: 2, read_threshold: 3, keys: vec![] };
        ClientMessage::cosigned(
            reply,
            Arc::new(ReplyKeyCertificate { keys, signature: ServiceSignature([0; 96]) }),
        )
    }

    fn open(clients: &Clients, address: IpAddr) -> Option<(SocketId, Arc<Sending>)> {
        clients.open(address, Instant::now()).map(|opened| (opened.socket, opened.outbox))
    }

    /// The messages on a socket so far: `true` for a reply, and the number of its command.
    async fn said(outbox: &Sending) -> Vec<(bool, Option<u64>)> {
        let said = take(outbox).await.unwrap();
        let read = |frame: ContactFrame| match frame {
            ContactFrame::Basic(FromContact::Reply(Reply { about, .. }))
            | ContactFrame::Cosigned(CosignedReply { about, .. }) => Some((true, Some(about.number.0))),
            ContactFrame::Basic(FromContact::Hint { about, .. }) => {
                Some((false, about.map(|about| about.number.0)))
            }
            _ => None,
        };
        said.into_iter().filter_map(read).collect()
    }

    #[tokio::test]
    async fn a_connection_that_needs_the_service_key_waits_beyond_a_cosigned_reply() {
        let (clients, now) = (Clients::new(&limits()), Instant::now());
        let [(name, quick), (_, proven)] = [ANY, Accepts::ServiceKey].map(|accepts| {
            let (socket, outbox) = open(&clients, HERE).unwrap();
            (clients.begin(socket, ALICE, &abouts(7..=7), accepts, now).unwrap(), outbox)
        });
        clients.reply(name, cosigned(7));
        assert_eq!((said(&quick).await, said(&proven).await), (vec![(true, Some(7))], vec![]));
        clients.reply(name, reply(7));
        assert_eq!((said(&quick).await, said(&proven).await), (vec![], vec![(true, Some(7))]));
    }

    #[tokio::test]
    async fn a_reply_goes_to_every_connection_that_asked_and_a_copied_request_takes_none_away() {
        let (limits, now) = (limits(), Instant::now());
        let clients = Clients::new(&limits);
        let (alice, hers) = open(&clients, HERE).unwrap();
        let (thief, his) = open(&clients, HERE).unwrap();
        let (third, its) = open(&clients, HERE).unwrap();
        let name = clients.begin(alice, ALICE, &abouts(7..=7), ANY, now).unwrap();
        assert_eq!(clients.begin(thief, ALICE, &abouts(7..=7), ANY, now), Ok(name));
        assert_eq!(clients.begin(third, ALICE, &abouts(7..=7), ANY, now), Ok(name));
        assert_eq!(said(&his).await, [(false, Some(7))], "displaced, and notified");
        assert!(clients.close(third).is_empty(), "others speak for her");
        clients.reply(name, reply(7));
        assert_eq!((said(&hers).await, said(&his).await), (vec![(true, Some(7))], vec![]));
        assert!(!clients.is_waiting(alice, now) && take(&its).await.is_none());
        assert_eq!((clients.close(thief), clients.close(alice)), (vec![], vec![name]));
        assert_eq!(clients.count(), 0);
        let table = clients.table();
        assert!(table.sockets.is_empty() && table.clients.is_empty() && table.named.is_empty());
    }

    #[tokio::test]
    async fn a_hint_goes_to_each_asker_and_takes_back_the_whole_request() {
        let (limits, now) = (limits(), Instant::now());
        let clients = Clients::new(&limits);
        let (one, ones) = open(&clients, HERE).unwrap();
        let (two, twos) = open(&clients, HERE).unwrap();
        let name = clients.begin(one, ALICE, &abouts(1..=5), ANY, now).unwrap();
        clients.begin(one, ALICE, &abouts(6..=6), ANY, now).unwrap();
        clients.begin(two, ALICE, &abouts(1..=3), ANY, now).unwrap();
        clients.hint(name, Some(about(1)), Hint::Busy);
        assert_eq!((said(&ones).await, said(&twos).await), (vec![(false, Some(1))], vec![(false, Some(1))]));
        assert!(
            clients.is_waiting(one, now) && !clients.is_waiting(two, now),
            "another request is still on its way"
        );
        clients.begin(two, ALICE, &abouts(1..=3), ANY, now).unwrap();
        clients.hint(name, None, Hint::NotReady);
        assert_eq!((said(&ones).await, said(&twos).await), (vec![(false, None)], vec![(false, None)]));
        assert!(!clients.is_waiting(one, now) && !clients.is_waiting(two, now));
        clients.hint(name, None, Hint::NotReady);
        assert_eq!(said(&ones).await, []);
    }

    #[test]
    fn one_address_cannot_take_all_places() {
        let limits = Limits { clients_max: 3, clients_per_address_max: 2, ..limits() };
        let clients = Clients::new(&limits);
        let there = IpAddr::from([10, 0, 0, 2]);
        let first = open(&clients, HERE).unwrap().0;
        assert!(open(&clients, HERE).is_some());
        assert!(open(&clients, HERE).is_none(), "its own are taken");
        assert!(open(&clients, there).is_some());
        assert!(open(&clients, there).is_none(), "all are taken");
        clients.close(first);
        assert!(open(&clients, HERE).is_some(), "places are given back");
    }

    /// Reads like the task of a socket: takes messages until the queue is empty.
    async fn write(outbox: &Sending) {
        while take(outbox).await.is_some_and(|taken| !taken.is_empty()) {}
    }

    #[tokio::test]
    async fn a_socket_gives_way_only_after_its_reply_was_written_or_was_not_read_for_long() {
        let limits = Limits { clients_max: 1, ..limits() };
        let (clients, now) = (Clients::new(&limits), Instant::now());
        let ask = |Opened { socket, outbox, .. }, now| {
            let name = clients.begin(socket, ALICE, &abouts(1..=1), ANY, now).unwrap();
            clients.reply(name, reply(1));
            outbox
        };
        let open = |now| clients.open(HERE, now);
        let outbox = ask(open(now).unwrap(), now);
        let later = now + limits.client_quiet;
        assert!(open(later).is_none(), "the reply waits");
        assert_eq!(said(&outbox).await, [(true, Some(1))]);
        assert!(open(later).is_none(), "the reply is being written");
        write(&outbox).await;
        let _unread = ask(open(later).unwrap(), later);
        assert!(open(later + limits.client_quiet).is_none());
        assert!(open(later + limits.client_in_flight_for).is_some());
    }

    #[test]
    fn a_quiet_socket_gives_way_though_another_address_has_more_that_are_in_use() {
        let limits = Limits { clients_max: 3, ..limits() };
        let (clients, now) = (Clients::new(&limits), Instant::now());
        let open = |last, now| clients.open(IpAddr::from([10, 0, 0, last]), now).unwrap().socket;
        let crowd = [(); 2].map(|()| open(1, now));
        let quiet = open(2, now);
        for socket in crowd {
            clients.begin(socket, ALICE, &abouts(1..=1), ANY, now).unwrap();
        }
        let newcomer = open(3, now + limits.client_quiet);
        assert!(!clients.has(quiet));
        open(4, now + limits.client_in_flight_for);
        assert!(
            clients.has(newcomer) && !clients.has(crowd[0]),
            "of all that are quiet, one of the crowd goes"
        );
    }

    #[tokio::test]
    async fn a_socket_that_is_only_held_gives_way_and_one_that_waits_for_a_reply_does_not() {
        let limits = Limits { clients_max: 3, clients_per_address_max: 3, ..limits() };
        let (clients, now) = (Clients::new(&limits), Instant::now());
        let open = |now| clients.open(HERE, now);
        let [(waits, _), (asked, outbox), _held] =
            [(); 3].map(|()| open(now).unwrap()).map(|opened| (opened.socket, opened.outbox));
        let alice = clients.begin(waits, ALICE, &abouts(1..=1), ANY, now).unwrap();
        let bob = ClientId(PublicKey([2; 32]));
        let name = clients.begin(asked, bob, &abouts(1..=1), ANY, now).unwrap();
        clients.reply(name, reply(1));
        write(&outbox).await;
        assert!(open(now).is_none(), "all have just come");
        let later = now + limits.client_quiet;
        assert!(open(later).unwrap().gone.is_empty(), "in place of the one that never asked");
        assert_eq!(open(later).unwrap().gone, [name]);
        assert!(open(later).is_none());
        assert!(clients.is_waiting(waits, later) && clients.close(asked).is_empty());
        assert_eq!((clients.count(), clients.close(waits)), (3, vec![alice]));
    }

    #[test]
    fn the_commands_in_flight_of_a_socket_are_limited_and_expire() {
        let limits = Limits { client_in_flight_max: 2, client_identities_max: 2, ..limits() };
        let clients = Clients::new(&limits);
        let (socket, _) = open(&clients, HERE).unwrap();
        let now = Instant::now();
        let begin = |client, numbers, now| clients.begin(socket, client, &abouts(numbers), ANY, now);
        let name = begin(ALICE, 1..=2, now).unwrap();
        assert_eq!(begin(ALICE, 1..=2, now), Ok(name), "a repeat needs no room");
        assert_eq!(begin(ALICE, 3..=3, now), Err(TurnedAway::Requests));
        clients.reply(name, reply(1));
        assert_eq!(begin(ALICE, 3..=3, now), Ok(name));
        let later = now + limits.client_in_flight_for;
        assert!(clients.is_waiting(socket, now) && !clients.is_waiting(socket, later));
        assert_eq!(begin(ALICE, 4..=5, later), Ok(name));
        assert_eq!(clients.table().clients[&ALICE].askers.len(), 2, "nothing of the old is left");
        clients.hint(name, None, Hint::Busy);
        let [bob, carol] = [2, 3].map(|seed| ClientId(PublicKey(Digest([seed; 32]).0)));
        assert!(begin(bob, 1..=1, later).is_ok_and(|other| other != name));
        let carols = begin(carol, 1..=1, later);
        assert_eq!(carols, Err(TurnedAway::Requests), "too many identities on one socket");
    }
}
