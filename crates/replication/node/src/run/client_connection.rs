//! Serves the connections of clients. A client first sends Hello and gets the endpoint certificate. Then it
//! sends requests and gets replies. It signs each request, or if replicas do not lie, once for the channel.
//! Only requests that passed all checks reach the event loop.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use smr_consensus::batch::EntryBody;
use smr_consensus::{Entry, Refused};
use smr_crypto::Signature;
use smr_replica::reads::is_stale_read;
use smr_replica::{ConnectionId, Event};
use smr_wire::client::{CommandId, FaultModel, WIRE_VERSION, channel_statement};
use smr_wire::frames::{Accepts, ClientFrame};
use smr_wire::{Call, ClientId, FromContact, Hint, Request, ServiceId, ToContact};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};
use tracing::debug;

use crate::clients::connections::{Opened, TurnedAway};
use crate::clients::ended::Ended;
use crate::clients::outgoing::Sending;
use crate::clients::signatures::Due;
use crate::clients::socket::SocketId;
use crate::net::channel::Hears;
use crate::net::fair_share::network;
use crate::net::outbox::Put;
use crate::runtime::{Published, Runtime};

struct Connection<'a> {
    runtime: &'a Runtime,
    socket: SocketId,
    /// As [`network`] returns it.
    address: IpAddr,
    outbox: Arc<Sending>,
    hears: Hears,
    /// Notified once the client has its welcome, which must be the first message.
    welcomed: Notify,
}

impl Connection<'_> {
    fn say(&self, message: FromContact) -> Result<(), Ended> {
        match self.outbox.say(message) {
            Put::Queued => Ok(()),
            Put::Overflowed | Put::Closed => Err(Ended::Lagging),
        }
    }

    fn is_waiting(&self) -> bool {
        self.runtime.clients.is_waiting(self.socket, Instant::now()) || !self.outbox.is_written()
    }
}

/// Serves one connection until it ends.
pub(crate) async fn serve<S: AsyncRead + AsyncWrite>(
    runtime: Arc<Runtime>,
    stream: S,
    address: IpAddr,
    hears: Hears,
) {
    let counters = &runtime.metrics.counters;
    let Some(Opened { socket, outbox, gone }) = runtime.clients.open(address, Instant::now()) else {
        counters.connections_refused.one();
        return;
    };
    counters.clients_taken.one();
    report_closed(&runtime, gone).await;
    let (reader, writer) = tokio::io::split(stream);
    let ended = {
        let mut writing = pin!(outbox.write_all(writer));
        let address = network(address);
        let (outbox, welcomed) = (outbox.clone(), Notify::new());
        let connection = Connection { runtime: &runtime, socket, address, outbox, hears, welcomed };
        let reading = read_all(&connection, reader);
        tokio::select! {
            ended = reading => {
                // The last message, with the reason for the refusal, may still be in the queue.
                if ended == Ended::Refused {
                    let _ = timeout(LAST_WORDS, &mut writing).await;
                }
                ended
            }
            ended = &mut writing => ended,
            ended = send_changes(&connection, runtime.published.subscribe()), if hears != Hears::Usual => ended,
        }
    };
    let ended = if runtime.clients.has(socket) { ended } else { Ended::GaveWay };
    debug!(?socket, ?ended, "a client's connection ended");
    match ended {
        Ended::Lagging => counters.clients_lagging.one(),
        Ended::Refused => counters.clients_refused.one(),
        Ended::Closed | Ended::Idle | Ended::Slow | Ended::TooLong | Ended::GaveWay => {}
    }
    report_closed(&runtime, runtime.clients.close(socket)).await;
}

/// Sends the client the keys and addresses of the replicas whenever they change, for as long as it takes
/// messages.
async fn send_changes(connection: &Connection<'_>, published: watch::Receiver<Published>) -> Ended {
    connection.welcomed.notified().await;
    let runtime = connection.runtime;
    let addresses = runtime.addresses.follow(runtime.me, |now| connection.say(FromContact::Addresses(now)));
    tokio::select! {
        ended = addresses => ended,
        ended = send_certificates(connection, published) => ended,
    }
}

async fn send_certificates(connection: &Connection<'_>, mut published: watch::Receiver<Published>) -> Ended {
    let mut sent = None;
    loop {
        // The sender lives as long as the runtime.
        let _ = published.changed().await;
        let certificate = published.borrow_and_update().certificate.clone();
        if certificate.is_some() && certificate != sent {
            let welcome = FromContact::Welcome { version: WIRE_VERSION, certificate: certificate.clone() };
            if let Err(ended) = connection.say(welcome) {
                return ended;
            }
            sent = certificate;
        }
    }
}

/// Reports to the event loop which clients have no connection left.
async fn report_closed(runtime: &Runtime, clients: Vec<ConnectionId>) {
    for client in clients {
        // Fails only if the replica has ended.
        runtime.sources.requests.put(Event::Closed(client), 0, None).await;
    }
}

/// Time for a refused client to read the reason.
const LAST_WORDS: Duration = Duration::from_millis(200);

/// What a client has shown on its channel.
#[derive(Default)]
struct Shown {
    /// Whether it said Hello.
    hello: bool,
    /// The client whose requests need no signature.
    client: Option<ClientId>,
    /// The client of which the event loop knows that it checks no signature of a reply.
    relies: Option<ConnectionId>,
}

async fn read_all<R: AsyncRead + Unpin>(connection: &Connection<'_>, reader: R) -> Ended {
    let limits = &connection.runtime.limits;
    let mut reader = BufReader::new(reader);
    let mut shown = Shown::default();
    loop {
        connection.outbox.room().await;
        let time_limit = if shown.hello { limits.client_idle } else { limits.handshake };
        let read = next_frame(connection, &mut reader, time_limit).await;
        let result = match read {
            Ok(bytes) => take_frame(connection, &bytes, &mut shown).await,
            Err(ended) => Err(ended),
        };
        if let Err(ended) = result {
            return ended;
        }
    }
}

/// Receives the next frame. It must begin within `time_limit`, unless the client waits for a reply.
async fn next_frame<R: AsyncRead + Unpin>(
    connection: &Connection<'_>,
    reader: &mut BufReader<R>,
    time_limit: Duration,
) -> Result<Vec<u8>, Ended> {
    let runtime = connection.runtime;
    loop {
        match timeout(time_limit, reader.fill_buf()).await {
            Ok(Err(error)) if error.kind() == ErrorKind::TimedOut && !connection.outbox.is_written() => {
                return Err(Ended::Lagging);
            }
            Ok(Ok([]) | Err(_)) => return Err(Ended::Closed),
            Ok(Ok(_)) => break,
            Err(_) if connection.is_waiting() => {}
            Err(_) => return Err(Ended::Idle),
        }
    }
    let frame = runtime.clients.receiving.frame(reader, connection.address).await;
    if frame == Err(Ended::TooLong) {
        let hint = Hint::TooLarge { bytes_max: runtime.genesis.config.request_bytes_max };
        connection.say(FromContact::Hint { about: None, hint })?;
        return Err(Ended::Refused);
    }
    frame
}

async fn take_frame(connection: &Connection<'_>, bytes: &[u8], shown: &mut Shown) -> Result<(), Ended> {
    let (message, accepts) = match smr_wire::decode(bytes, connection.runtime.limits.client_frames.bytes_max)
    {
        Ok(frame) => ClientFrame::into_parts(frame),
        Err(error) => return refuse(connection, error.to_string()),
    };
    match message {
        ToContact::Hello { service, version } => {
            if !shown.hello {
                await_certificate(connection.runtime).await;
            }
            greet(connection, service, version)?;
            shown.hello = true;
            Ok(())
        }
        _ if !shown.hello => refuse(connection, "a connection begins with Hello"),
        ToContact::Request(request) => take_request(connection, request, accepts, bytes.len(), shown).await,
        ToContact::Identify { client, signature } => {
            if !proves(connection, client, &signature) {
                return refuse(connection, "the signature for the channel is not the client's");
            }
            shown.client = Some(client);
            Ok(())
        }
        ToContact::Refute { client, about } => {
            // A client that has sent no request here gets no replies of others.
            match connection.runtime.clients.again(connection.socket, client, about, Instant::now()) {
                Some(name) => {
                    let refuted = Event::Refuted { connection: name, client, about };
                    queue(connection.runtime, refuted, bytes.len()).await
                }
                None => Ok(()),
            }
        }
    }
}

/// How long a new client waits for the endpoint certificate. A replica that has just started gets it in less
/// time, and the client would ask again later than that.
const CERTIFICATE_TIMEOUT: Duration = Duration::from_millis(300);

async fn await_certificate(runtime: &Runtime) {
    let mut published = runtime.published.subscribe();
    // Without a certificate, the client learns that the service is not ready.
    let _ = timeout(CERTIFICATE_TIMEOUT, published.wait_for(|now| now.certificate.is_some())).await;
}

fn greet(connection: &Connection<'_>, service: ServiceId, version: u16) -> Result<(), Ended> {
    let runtime = connection.runtime;
    if service != runtime.service {
        return refuse(
            connection,
            "this contact belongs to another service; look up the service's addresses again",
        );
    }
    let certificate = runtime.published.borrow().certificate.clone();
    connection.say(FromContact::Welcome { version: WIRE_VERSION, certificate })?;
    connection.welcomed.notify_one();
    // Requests of another version may have another meaning. The client learns our version from the welcome.
    if version == WIRE_VERSION { Ok(()) } else { Err(Ended::Refused) }
}

fn refuse(connection: &Connection<'_>, why: impl Into<String>) -> Result<(), Ended> {
    connection.say(FromContact::Hint { about: None, hint: Hint::Unacceptable(why.into()) })?;
    Err(Ended::Refused)
}

/// Whether `client` signed for this channel.
fn proves(connection: &Connection<'_>, client: ClientId, signature: &Signature) -> bool {
    let Hears::AddressesAsKnown(channel) = &connection.hears else { return false };
    client.0.verify(&channel_statement(connection.runtime.service, client, channel), signature)
}

async fn take_request(
    connection: &Connection<'_>,
    request: Request,
    accepts: Accepts,
    bytes: usize,
    shown: &mut Shown,
) -> Result<(), Ended> {
    let runtime = connection.runtime;
    let (client, abouts) = (request.client, CommandId::all(&request.call));
    let say = |hint| match abouts.first() {
        Some(about) => connection.say(FromContact::Hint { about: Some(*about), hint }),
        // The client waits for no answer.
        None => Ok(()),
    };
    // Checked first, so that clients without access take no room of others.
    if !runtime.local.lets_in(client) {
        runtime.metrics.counters.clients_refused.one();
        return say(Hint::Unacceptable(format!("{client} is not the key of a client that is let in")));
    }
    let is_congested = connection.outbox.is_congested();
    let is_known = request.is_unsigned() && shown.client == Some(client);
    // Without a quorum, writes keep all room. A stale read without signatures is cheap, and never waits.
    let needs_room = !is_known || !is_stale_read(&request) || request.call.envelope_claims().next().is_some();
    let place = if needs_room && !is_congested { runtime.clients.admission.enter(bytes).await } else { None };
    if is_congested || (needs_room && place.is_none()) {
        runtime.metrics.counters.requests_turned_away.one();
        return say(Hint::Busy);
    }
    let voters = runtime.voters();
    if is_known && voters.model != FaultModel::Crash {
        // The client signs again as soon as it reads the new certificate.
        return say(Hint::NotReady);
    }
    let closes = if let Call::Close { session } = request.call { Some(session) } else { None };
    let envelopes = request.call.envelope_claims().collect();
    let entry = Entry::new(EntryBody::Client(request));
    let bytes_max = runtime.genesis.config.request_bytes_max;
    if entry.bytes() > bytes_max as usize {
        return say(Hint::TooLarge { bytes_max });
    }
    let checked = if is_known {
        entry.check_form(&voters)
    } else {
        // A connection checks one request after the other, so a busy one cannot wait for company.
        let is_in_crowd = place.as_ref().is_some_and(|place| place.is_in_crowd);
        let due = if is_in_crowd && !connection.is_waiting() { Due::Soon } else { Due::Now };
        runtime.checking.entry(&entry, &voters, due).await
    };
    if let Err(refused) = checked {
        runtime.metrics.counters.clients_refused.one();
        let why = match refused {
            Refused::Request(bad) => bad.to_string(),
            other => other.to_string(),
        };
        return say(Hint::Unacceptable(why));
    }
    runtime.checking.prepare(envelopes).await;
    let name = match runtime.clients.begin(connection.socket, client, &abouts, accepts, Instant::now()) {
        Ok(name) => name,
        Err(turned_away) => {
            if turned_away == TurnedAway::Openings {
                runtime.metrics.counters.openings_turned_away.one();
            }
            return say(Hint::Busy);
        }
    };
    runtime.metrics.counters.requests.one();
    if !matches!(connection.hears, Hears::AddressesAsKnown(_)) && shown.relies != Some(name) {
        queue(runtime, Event::Relies(name), 0).await?;
        shown.relies = Some(name);
    }
    let (bytes, event) = (entry.bytes(), Event::Request { connection: name, entry, accepts });
    let Some(session) = closes else {
        if let Some(place) = place {
            runtime.clients.keep(connection.socket, client, &abouts, place);
        }
        return queue(runtime, event, bytes).await;
    };
    // No reply will free this room, so it is free once the event loop has the request.
    let queued = queue(runtime, event, bytes).await;
    drop(place);
    runtime.clients.openings.closed(client, session);
    queued
}

async fn queue(runtime: &Runtime, request: Event, bytes: usize) -> Result<(), Ended> {
    if let Some(turn) = runtime.pace.turn_of(bytes, std::time::Instant::now) {
        tokio::time::sleep_until(turn.into()).await;
    }
    if runtime.sources.requests.put(request, bytes, None).await { Ok(()) } else { Err(Ended::Closed) }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use smr_crypto::IdentityKey;
    use smr_transport::frame::{read_frame, write_frame};
    use smr_wire::SessionId;

    use super::*;
    use crate::fuzzers;

    #[tokio::test]
    async fn requests_without_a_reply_take_no_room_from_others() {
        const CLOSES: u64 = 33;
        let (runtime, mut queues) = fuzzers::runtime();
        let (mut client, contact) = tokio::io::duplex(1 << 16);
        tokio::spawn(serve(runtime.clone(), contact, IpAddr::V4(Ipv4Addr::LOCALHOST), Hears::Usual));
        let closes = (1..=CLOSES).map(|session| Call::Close { session: SessionId(session) });
        let key = IdentityKey::from_seed(&[50; 32]);
        let requests = closes
            .chain([Call::Open { nonce: 1, window: 1 }])
            .map(|call| ToContact::Request(Request::sign(&key, runtime.service, call)));
        let hello = ToContact::Hello { service: runtime.service, version: WIRE_VERSION };
        for frame in std::iter::once(hello).chain(requests) {
            write_frame(&mut client, &smr_wire::encode(&frame)).await.unwrap();
        }
        let mut events = Vec::new();
        let arrive = async {
            while events.len() as u64 <= CLOSES {
                queues.inbox.turn(&mut events).await;
            }
        };
        timeout(Duration::from_secs(10), arrive).await.expect("the core gets all of them");
    }

    #[tokio::test]
    async fn only_clients_that_understand_it_hear_where_the_replicas_are_now() {
        for hears in [Hears::Usual, Hears::Addresses] {
            let (mut runtime, _queues) = fuzzers::runtime();
            Arc::get_mut(&mut runtime).unwrap().addresses.own = "replica-1.example.org:7000".to_owned();
            let hello = ToContact::Hello { service: runtime.service, version: WIRE_VERSION };
            let (mut client, contact) = tokio::io::duplex(1 << 16);
            tokio::spawn(serve(runtime, contact, IpAddr::V4(Ipv4Addr::LOCALHOST), hears));
            let mut heard = Vec::new();
            for _ in 0..3 {
                write_frame(&mut client, &smr_wire::encode(&hello)).await.unwrap();
                let bytes = read_frame(&mut client, 1 << 16).await.unwrap().unwrap();
                heard.push(match smr_wire::decode(&bytes, 1 << 16).unwrap() {
                    FromContact::Addresses(now) => now[0].address.clone(),
                    _ => "welcome".to_owned(),
                });
            }
            let news = heard.contains(&"replica-1.example.org:7000".to_owned());
            assert_eq!((heard[0].as_str(), news), ("welcome", hears == Hears::Addresses));
        }
    }
}
