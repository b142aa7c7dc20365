//! Links between replicas. Each replica dials every other one. It sends only on links that it dialled, and
//! receives only on links that it accepted. Each link checks its messages on a task of its own, so links
//! verify in parallel. The task also waits for room in the inbox, so a peer that floods delays only itself.
//!
//! ```text
//!   event loop -> outbox -> dialled link -> Hello, Message, ... -> accepted link -> check -> event loop
//! ```
//!
//! An empty frame is a [heartbeat](crate::net::liveness).

use std::io;
use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::PublicKey;
use smr_replica::genesis::MEMBERS_MAX;
use smr_replica::{Event, Incoming, KnownReplicas, Message};
use smr_transport::frame::{add_frame, read_frame, read_frame_into};
use smr_transport::tls::ChannelKey;
use smr_wire::client::{Contact, WIRE_VERSION};
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet, spawn_blocking, yield_now};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use crate::metrics::RefusalKind;
use crate::net::channel::{Dialer, Role};
use crate::net::liveness::{Detector, HEARTBEAT};
use crate::net::outbox::Outbox;
use crate::runtime::Runtime;

/// The outgoing links.
pub(crate) struct Peers {
    runtime: Arc<Runtime>,
    own: ChannelKey,
    /// By number of the peer. The own number has the link to the [partner](KnownReplicas::partner), if any.
    links: Vec<Option<OutgoingLink>>,
    says_in: ConfigurationNumber,
    // Dropping `Peers` ends the tasks.
    dialled: JoinSet<()>,
}

/// A link to one peer.
struct OutgoingLink {
    /// The channel key of the peer.
    key: PublicKey,
    outbox: Arc<PeerOutbox>,
    task: AbortHandle,
}

impl Peers {
    /// Dials every other member until `Peers` is dropped.
    pub(crate) fn dial(runtime: &Arc<Runtime>, own: &ChannelKey) -> Peers {
        let (known, runtime) = (runtime.known(), runtime.clone());
        let (says_in, dialled) = (known.voters.configuration, JoinSet::new());
        let mut peers = Peers { runtime, own: own.clone(), links: Vec::new(), says_in, dialled };
        peers.regroup(&known);
        peers
    }

    /// Dials the current members. Links to those that stay continue. All later messages name their
    /// configuration.
    pub(crate) fn regroup(&mut self, known: &KnownReplicas) {
        self.says_in = known.voters.configuration;
        let mut before = std::mem::take(&mut self.links);
        for peer in (0..known.contacts.len()).map(ReplicaId::at) {
            let link = known.peer(self.runtime.me, peer).map(|contact| {
                let kept = before.get_mut(peer.index()).and_then(|it| it.take_if(|it| it.key == contact.key));
                kept.unwrap_or_else(|| self.link(peer, contact))
            });
            self.links.push(link);
        }
        before.into_iter().flatten().for_each(|left| left.task.abort());
    }

    fn link(&mut self, to: ReplicaId, contact: &Contact) -> OutgoingLink {
        // The link to an earlier member with this number was aborted, and could not report its end.
        self.runtime.metrics.peer(to).out.store(false, Ordering::Relaxed);
        let outbox = Arc::new(Outbox::new(self.runtime.limits.peer_outbox));
        let dialer = Dialer::new(&self.own, contact.key, Role::Peer, &contact.address);
        self.runtime.liveness[to.index()].replaced();
        let dialling = keep_dialled(self.runtime.clone(), to, dialer, outbox.clone());
        let reporting = report_absences(self.runtime.clone(), to, contact.key);
        let task = self.dialled.spawn(async {
            tokio::join!(dialling, reporting);
        });
        OutgoingLink { key: contact.key, outbox, task }
    }

    /// Waits until the task of a link has ended by itself, which happens only by a panic. `None` in a group
    /// of one replica.
    pub(crate) async fn link_lost(&mut self) -> Option<String> {
        loop {
            match self.dialled.join_next().await? {
                Ok(()) => return Some("the task of a link to a peer ended".to_owned()),
                // Its peer has left the group.
                Err(error) if error.is_cancelled() => {}
                Err(error) => return Some(error.to_string()),
            }
        }
    }

    /// Sends a message to one peer and returns its size in bytes.
    pub(crate) fn send(&self, to: ReplicaId, message: Message) -> usize {
        let said = (self.says_in, message);
        let bytes = smr_wire::encoded_len(&said);
        self.put(to, Said::ToOne(Box::new(said)), bytes);
        bytes
    }

    /// Sends a message to all peers. It is encoded once.
    pub(crate) fn broadcast(&self, message: &Message) {
        let frame = Arc::new(smr_wire::encode(&(self.says_in, message)));
        let all = (0..self.links.len()).map(ReplicaId::at).filter(|to| *to != self.runtime.me);
        all.for_each(|to| self.put(to, Said::ToAll(frame.clone()), frame.len()));
    }

    fn put(&self, to: ReplicaId, said: Said, bytes: usize) {
        if let Some(Some(link)) = self.links.get(to.index()) {
            let dropped = link.outbox.put_newest(Frame { said, since: Instant::now() }, bytes);
            self.runtime.metrics.peer(to).dropped.add(dropped as u64);
        }
    }
}

type PeerOutbox = Outbox<Frame>;

/// A queued message.
struct Frame {
    said: Said,
    since: Instant,
}

enum Said {
    /// The encoded message, shared by all links.
    ToAll(Arc<Vec<u8>>),
    /// Encoded by the task of the link, so that parts of a state are copied only once, and not by the event
    /// loop.
    ToOne(Box<(ConfigurationNumber, Message)>),
}

impl Frame {
    /// See [`smr_consensus::Message::join`].
    fn join(&mut self, next: &mut Frame) -> bool {
        let (Said::ToOne(said), Said::ToOne(next)) = (&mut self.said, &mut next.said) else { return false };
        match (&mut said.1, &mut next.1) {
            (Message::Consensus(message), Message::Consensus(more)) => said.0 == next.0 && message.join(more),
            _ => false,
        }
    }

    fn encode_onto(&self, bytes: &mut Vec<u8>) {
        match &self.said {
            Said::ToAll(encoded) => bytes.extend_from_slice(encoded),
            Said::ToOne(said) => smr_wire::encode_onto(bytes, said),
        }
    }
}

/// The first frame on a link.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct PeerHello {
    pub(crate) service: ServiceId,
    pub(crate) version: u16,
    pub(crate) from: ReplicaId,
}

const HELLO_BYTES_MAX: usize = 64;

/// Frames that waited for longer are dropped when a link is up again. The peer asks for missed decisions by
/// itself, and it would take the time in old proposals for a wrong clock.
const USEFUL_FOR: Duration = Duration::from_secs(1);

async fn keep_dialled(runtime: Arc<Runtime>, to: ReplicaId, mut dialer: Dialer, outbox: Arc<PeerOutbox>) {
    let mut wait = runtime.limits.redial_min;
    loop {
        let listed = runtime.addresses.of(to);
        let partner = runtime.known().partner.clone().filter(|_| to == runtime.me);
        dialer.address = partner.map_or_else(|| listed.clone(), |partner| partner.address);
        let dialled = tokio::select! {
            dialled = dialer.dial(runtime.limits.handshake) => dialled,
            // A connection attempt to the old address may take long to fail.
            () = runtime.addresses.moved(to, &listed) => continue,
        };
        match dialled {
            Ok(stream) => {
                info!(peer = %to, address = %dialer.address, "connected to peer");
                runtime.liveness[to.index()].dialled();
                if let Ok(at) = stream.get_ref().0.peer_addr() {
                    runtime.handshakes.know(at.ip());
                }
                let metrics = runtime.metrics.peer(to);
                metrics.out.store(true, Ordering::Relaxed);
                let began = Instant::now();
                let dropped = outbox.drop_while(|frame| began - frame.since > USEFUL_FOR);
                metrics.dropped.add(dropped as u64);
                let error = send(&runtime, to, stream, &outbox).await;
                runtime.metrics.peer(to).out.store(false, Ordering::Relaxed);
                let reason = error.err().map_or_else(|| "closed".to_owned(), |error| error.to_string());
                info!(peer = %to, %reason, "disconnected from peer");
                // The pause also grows for a peer that accepts a link and drops it at once.
                if began.elapsed() > runtime.limits.redial_max {
                    wait = runtime.limits.redial_min;
                }
            }
            Err(error) => {
                debug!(peer = %to, %error, "cannot reach peer");
                runtime.liveness[to.index()].dial_failed();
            }
        }
        tokio::select! {
            () = sleep(wait.mul_f64(jitter())) => wait = (wait * 2).min(runtime.limits.redial_max),
            () = runtime.addresses.moved(to, &listed) => wait = runtime.limits.redial_min,
            () = runtime.arrived(to) => wait = runtime.limits.redial_min,
        }
    }
}

/// Reports go through the queue of the peer, since its last messages would otherwise refute them.
async fn report_absences(runtime: Arc<Runtime>, peer: ReplicaId, key: PublicKey) {
    let mut detector = Detector::new(Instant::now());
    loop {
        let absence = runtime.liveness[peer.index()].absence(&mut detector).await;
        // The partner in a planned replacement is no voter beside this replica.
        if peer != runtime.me
            && runtime.member_with_channel(&key) == Some(peer)
            && let Some(queue) = runtime.sources.peer(peer)
        {
            queue.put(Event::Absent(peer, absence), 0, None).await;
        }
    }
}

/// A factor from 0.5 to 1.5, so that peers that failed together do not reconnect together.
fn jitter() -> f64 {
    let drawn = getrandom::u32().unwrap_or(u32::MAX / 2);
    0.5 + f64::from(drawn) / f64::from(u32::MAX)
}

async fn send<S>(runtime: &Runtime, to: ReplicaId, stream: S, outbox: &PeerOutbox) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (mut reader, mut writer) = tokio::io::split(stream);
    let hello = PeerHello { service: runtime.service, version: WIRE_VERSION, from: runtime.me };
    let mut bytes = Vec::new();
    add_frame(&mut bytes, |bytes| smr_wire::encode_onto(bytes, &hello));
    let mut nothing = [0; 1];
    let mut heartbeat = pin!(sleep(HEARTBEAT));
    loop {
        writer.write_all(&bytes).await?;
        writer.flush().await?;
        // Reuses the buffer, unless it has grown large.
        bytes.clear();
        bytes.shrink_to(2 * runtime.limits.write_bytes);
        heartbeat.as_mut().reset(Instant::now() + HEARTBEAT);
        let frames = tokio::select! {
            frames = outbox.take(runtime.limits.write_bytes) => frames,
            // The peer never sends on this link, so any result means that the link has ended.
            _ = reader.read(&mut nothing) => None,
            () = &mut heartbeat => {
                add_frame(&mut bytes, |_| {});
                continue;
            }
        };
        let Some(mut frames) = frames else { return Ok(()) };
        frames.dedup_by(|next, frame| frame.join(next));
        let peer = runtime.metrics.peer(to);
        peer.sent.add(frames.len() as u64);
        for frame in frames {
            let before = bytes.len();
            add_frame(&mut bytes, |bytes| frame.encode_onto(bytes));
            peer.sent_bytes.add((bytes.len() - before) as u64);
        }
    }
}

/// The current incoming link of each peer. A new link replaces the previous one.
pub(crate) struct Incomings(Vec<Mutex<Arc<Notify>>>);

impl Incomings {
    pub(crate) fn new() -> Incomings {
        Incomings((0..MEMBERS_MAX).map(|_| Mutex::new(Arc::new(Notify::new()))).collect())
    }

    fn replace(&self, from: ReplicaId) -> Arc<Notify> {
        let ended = Arc::new(Notify::new());
        let mut current = self.0[from.index()].lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *current, ended.clone()).notify_one();
        ended
    }

    fn is_current(&self, from: ReplicaId, ended: &Arc<Notify>) -> bool {
        Arc::ptr_eq(&self.0[from.index()].lock().unwrap_or_else(PoisonError::into_inner), ended)
    }
}

/// Receives from a peer that has proved its channel key, until the link ends or is replaced.
pub(crate) async fn receive<S>(
    runtime: &Arc<Runtime>,
    incomings: &Incomings,
    (from, key): (ReplicaId, PublicKey),
    stream: S,
) where
    S: AsyncRead + Unpin,
{
    let ended = incomings.replace(from);
    let metrics = runtime.metrics.peer(from);
    metrics.incoming.store(true, Ordering::Relaxed);
    let liveness = &runtime.liveness[from.index()];
    tokio::select! {
        () = receive_all(runtime, from, key, liveness.accepted(stream)) => {}
        () = ended.notified() => {}
    }
    if incomings.is_current(from, &ended) {
        metrics.incoming.store(false, Ordering::Relaxed);
        liveness.incoming_ended();
    }
}

/// Longer messages are checked on another thread, since the event loop may share this one. A message of this
/// length has a few hundred signatures of clients at most.
const IN_TASK_BYTES_MAX: usize = 32 << 10;

/// Time for checks after which a link lets other tasks run.
const YIELD_AFTER: Duration = Duration::from_millis(1);

async fn receive_all<S: AsyncRead + Unpin>(
    runtime: &Arc<Runtime>,
    from: ReplicaId,
    key: PublicKey,
    stream: S,
) {
    let metrics = runtime.metrics.peer(from);
    let mut reader = BufReader::with_capacity(runtime.limits.write_bytes, stream);
    let hello = timeout(runtime.limits.handshake, read_frame(&mut reader, HELLO_BYTES_MAX)).await;
    let hello = hello.ok().and_then(Result::ok).flatten();
    let expected = PeerHello { service: runtime.service, version: WIRE_VERSION, from };
    if hello.and_then(|bytes| smr_wire::decode(&bytes, HELLO_BYTES_MAX).ok()) != Some(expected) {
        metrics.refuse(RefusalKind::Hello);
        return;
    }
    let Some(queue) = runtime.sources.peer(from) else { return };
    let bytes_max = runtime.limits.peer_frame_bytes_max;
    let (mut bytes, mut computed) = (Vec::new(), Duration::ZERO);
    loop {
        bytes.clear();
        bytes.shrink_to(2 * runtime.limits.write_bytes);
        match read_frame_into(&mut bytes, &mut reader, bytes_max).await {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => {
                if error.kind() == io::ErrorKind::InvalidData {
                    metrics.refuse(RefusalKind::TooLong);
                }
                return;
            }
        }
        let known = runtime.known();
        // Another replica may have taken the place of this one.
        if known.peer(runtime.me, from).is_none_or(|contact| contact.key != key) {
            return;
        }
        if bytes.is_empty() {
            // A flood of heartbeats must not occupy this thread.
            yield_now().await;
            continue;
        }
        let length = bytes.len();
        let checked = if length <= IN_TASK_BYTES_MAX {
            let began = Instant::now();
            let checked = check(runtime, &known, (from, key), &bytes);
            computed += began.elapsed();
            checked
        } else {
            let (runtime, bytes) = (runtime.clone(), std::mem::take(&mut bytes));
            match spawn_blocking(move || check(&runtime, &known, (from, key), &bytes)).await {
                Ok(checked) => checked,
                Err(error) => return error.try_into_panic().map_or((), |panic| resume_unwind(panic)),
            }
        };
        match checked {
            Ok((incoming, asker)) => {
                metrics.received.one();
                if !queue.put(Event::Peer(incoming), length, asker).await {
                    return;
                }
            }
            Err(kind) => {
                debug!(peer = %from, kind = kind.name(), "dropped a message");
                metrics.refuse(kind);
            }
        }
        if computed >= YIELD_AFTER {
            computed = Duration::ZERO;
            yield_now().await;
        }
    }
}

/// A message of a peer, and the peer if the answer may be much larger.
fn check(
    runtime: &Runtime,
    known: &KnownReplicas,
    (from, key): (ReplicaId, PublicKey),
    bytes: &[u8],
) -> Result<(Incoming, Option<ReplicaId>), RefusalKind> {
    let said: (ConfigurationNumber, Message) =
        smr_wire::decode(bytes, runtime.limits.peer_frame_bytes_max).map_err(|_| RefusalKind::Malformed)?;
    let asker = said.1.asks_for_much().then_some(from);
    let incoming = Incoming::check(from, key, said, &runtime.rules(&known.voters), &known.later);
    incoming.map(|incoming| (incoming, asker)).map_err(RefusalKind::Message)
}
