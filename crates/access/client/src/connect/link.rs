//! The channel to a contact. The link connects, checks the certificate of the contact, and carries frames
//! until the channel breaks.
//!
//! ```text
//!   TCP -> TLS (any key) -> Hello -> Welcome: certificate good for that key? -> frames
//! ```
//!
//! A contact may have several routes: other replicas said that it moved there. The first one that leads to it
//! is used.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use smr_crypto::{Digest, PublicKey};
use smr_wire::client::{
    BadCertificate, EndpointCertificate, FaultModel, FromContact, ProofKind, ToContact, WIRE_VERSION,
};
use smr_wire::frames::{ClientFrame, ContactFrame};
use smr_wire::{ServiceId, Timestamp};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, BufWriter, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use crate::invocation::ContactId;
use crate::proof::{ProofCheck, ServiceProofs};
use smr_transport::dial::{dial_timed, first};
use smr_transport::frame::{read_frame, write_frame};
use smr_transport::tls::{self, ALPN_CLIENT, ALPN_CLIENT_COSIGNED, ALPN_CLIENT_KNOWN, ClientConfig};

/// Largest number of frames that wait for a slow contact. Beyond that, requests count as lost, and the
/// client repeats them after their timeout.
const FRAMES_MAX: usize = 1024;

/// Time limit for the last frames.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// Settings of all links of a client.
#[derive(Clone)]
pub(super) struct Settings {
    pub(super) service: ServiceId,
    pub(super) proofs: Arc<ServiceProofs>,
    /// Kinds of proof that the client accepts for replies.
    pub(super) accepts: Vec<ProofKind>,
    pub(super) tls: Arc<ClientConfig>,
    pub(super) connect: Duration,
    pub(super) frame_bytes_max: usize,
}

/// An address at which to look for a contact.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Route {
    pub(super) address: String,
    /// The key that must answer there; any certified one if `None`.
    pub(super) key: Option<PublicKey>,
}

/// A link event for the engine.
pub(super) struct Said {
    pub(super) contact: ContactId,
    /// Number of the link. The engine ignores events of earlier links to the same contact.
    pub(super) link: u64,
    pub(super) what: What,
}

pub(super) enum What {
    /// Of the network, in ms. Said before `Connected`.
    RoundTrip(u64),
    /// The channel carries deadlines. Said before `Connected`.
    ReadsDeadlines,
    /// The channel carries cosigned replies. Said before `Connected`.
    Cosigns,
    /// Whether the contact knows clients by this channel, which is unique; see [`Event::KnowsChannel`]. Said
    /// before `Connected`, and whenever that changes.
    ///
    /// [`Event::KnowsChannel`]: crate::invocation::Event::KnowsChannel
    KnowsChannel(Option<Digest>),
    /// The certificate of the contact is valid. The key is that of the channel.
    Connected(Box<EndpointCertificate>, PublicKey),
    /// The contact has shown a valid certificate again. Members may have changed.
    Certified(Box<EndpointCertificate>, PublicKey),
    Frame(Box<ContactFrame>),
    Ended(String),
    /// The link ended because the contact belongs to another service.
    Estranged(String),
}

/// A running link. Dropping it ends the connection.
pub(super) struct Link {
    pub(super) id: u64,
    /// Whether the engine has got [`What::Connected`].
    pub(super) is_connected: bool,
    /// `None` once nothing more is sent.
    outbox: Option<mpsc::Sender<ClientFrame>>,
    is_receiving: Arc<AtomicBool>,
    task: tokio::task::JoinHandle<()>,
}

impl Link {
    /// Starts a task that connects by one of `routes` and reports all events to `said`.
    pub(super) fn start(
        settings: Settings,
        contact: ContactId,
        id: u64,
        routes: Vec<Route>,
        said: mpsc::Sender<Said>,
    ) -> Link {
        let (outbox, frames) = mpsc::channel(FRAMES_MAX);
        let is_receiving = Arc::default();
        let says = Says { contact, link: id, said, is_receiving: Arc::clone(&is_receiving) };
        let task = tokio::spawn(async move {
            let own = routes.last().map(|route| route.address.clone()).unwrap_or_default();
            let trouble = run(&settings, routes, frames, &says).await;
            let why = format!("{own}: {trouble}");
            says.say(if trouble.is_estrangement() { What::Estranged(why) } else { What::Ended(why) }).await;
        });
        Link { id, is_connected: false, outbox: Some(outbox), is_receiving, task }
    }

    /// Queues `frame` for the contact. Returns false if the link is of no more use.
    pub(super) fn send(&self, frame: ClientFrame) -> bool {
        let Some(outbox) = &self.outbox else { return false };
        match outbox.try_send(frame) {
            // No timeout repeats `Identify`, and the contact would refuse the requests behind it.
            Err(
                TrySendError::Closed(_) | TrySendError::Full(ClientFrame::Basic(ToContact::Identify { .. })),
            ) => false,
            Ok(()) | Err(TrySendError::Full(_)) => true,
        }
    }

    /// Whether bytes of an incomplete frame have arrived since the last call.
    pub(super) fn has_received(&self) -> bool {
        self.is_receiving.swap(false, Ordering::Relaxed)
    }

    /// Waits until all queued frames are written, at most for [`LAST_WORDS`].
    pub(super) async fn finish(mut self) {
        self.outbox = None;
        let _ended = tokio::time::timeout(LAST_WORDS, &mut self.task).await;
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Says {
    contact: ContactId,
    link: u64,
    said: mpsc::Sender<Said>,
    is_receiving: Arc<AtomicBool>,
}

impl Says {
    async fn say(&self, what: What) {
        // An error means that the engine has ended.
        let _gone = self.said.send(Said { contact: self.contact, link: self.link, what }).await;
    }
}

/// A reader that sets a flag whenever bytes arrive.
struct Watched<'a, R>(&'a mut R, &'a AtomicBool);

impl<R: AsyncRead + Unpin> AsyncRead for Watched<'_, R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut *self.0).poll_read(cx, buf);
        if read.is_ready() {
            self.1.store(true, Ordering::Relaxed);
        }
        read
    }
}

/// Runs until the channel ends, and returns the reason.
async fn run(
    settings: &Settings,
    routes: Vec<Route>,
    frames: mpsc::Receiver<ClientFrame>,
    says: &Says,
) -> Trouble {
    let attempts = routes.into_iter().map(|route| open(settings.clone(), route));
    let (opened, round_trip_ms) = match tokio::time::timeout(settings.connect, first(attempts)).await {
        Ok(Ok(opened)) => opened,
        Ok(Err(trouble)) => return trouble.unwrap_or(Trouble::Slow),
        Err(_) => return Trouble::Slow,
    };
    if let Some(round_trip_ms) = round_trip_ms {
        says.say(What::RoundTrip(round_trip_ms)).await;
    }
    // All later protocols carry deadlines.
    if opened.alpn != ALPN_CLIENT {
        says.say(What::ReadsDeadlines).await;
    }
    if opened.alpn == ALPN_CLIENT_COSIGNED {
        says.say(What::Cosigns).await;
    }
    if opened.channel.is_some() {
        says.say(What::KnowsChannel(known(opened.channel, &opened.certificate))).await;
    }
    let (key, channel) = (opened.key, opened.channel);
    says.say(What::Connected(Box::new(opened.certificate), key)).await;
    let received = receive(opened.reader, settings, (key, channel), says);
    let sent = send(opened.writer, frames);
    tokio::select! {
        trouble = received => trouble,
        trouble = sent => trouble,
    }
}

struct Opened<R, W> {
    reader: BufReader<R>,
    writer: BufWriter<W>,
    certificate: EndpointCertificate,
    key: PublicKey,
    alpn: String,
    /// `None` if the contact knows no client by its channel.
    channel: Option<Digest>,
}

async fn open(
    settings: Settings,
    route: Route,
) -> Result<(Opened<impl AsyncRead + Unpin + use<>, impl AsyncWrite + Unpin + use<>>, Option<u64>), Trouble> {
    dial_timed(&route.address, settings.connect, |stream| greet(&settings, route.key, stream)).await
}

async fn greet(
    settings: &Settings,
    expected: Option<PublicKey>,
    stream: TcpStream,
) -> Result<Opened<impl AsyncRead + Unpin + use<>, impl AsyncWrite + Unpin + use<>>, Trouble> {
    let (stream, peer) = tls::connect(&settings.tls, stream).await?;
    let key = peer.key.ok_or(Trouble::NoKey)?;
    if expected.is_some_and(|expected| expected != key) {
        return Err(Trouble::OtherKey);
    }
    let channel = match &*peer.alpn {
        ALPN_CLIENT_KNOWN | ALPN_CLIENT_COSIGNED => Some(Digest(tls::channel_secret(stream.get_ref().1)?)),
        _ => None,
    };
    let (reader, writer) = tokio::io::split(stream);
    let (mut reader, mut writer) = (BufReader::new(reader), BufWriter::new(writer));
    let hello = ToContact::Hello { service: settings.service, version: WIRE_VERSION };
    write_frame(&mut writer, &smr_wire::encode(&hello)).await?;
    writer.flush().await?;
    let bytes = read_frame(&mut reader, settings.frame_bytes_max).await?.ok_or(Trouble::Ended)?;
    let ContactFrame::Basic(first) = decode(&bytes)? else { return Err(Trouble::NoWelcome) };
    let certificate = match first {
        FromContact::Welcome { version, .. } if version != WIRE_VERSION => {
            return Err(Trouble::Version(version));
        }
        FromContact::Welcome { certificate, .. } => certificate.ok_or(Trouble::NotReady)?,
        FromContact::Hint { hint, .. } => return Err(Trouble::Hint(hint)),
        FromContact::Reply(_) | FromContact::Addresses(_) => return Err(Trouble::NoWelcome),
    };
    check(settings, &certificate, &key)?;
    Ok(Opened { reader, writer, certificate, key, alpn: peer.alpn, channel })
}

/// The channel, if its contact knows clients by it now.
fn known(channel: Option<Digest>, certificate: &EndpointCertificate) -> Option<Digest> {
    channel.filter(|_| certificate.endpoints.model == FaultModel::Crash)
}

/// Checks that the service has certified a channel key.
fn check(settings: &Settings, certificate: &EndpointCertificate, key: &PublicKey) -> Result<(), Trouble> {
    let is_signed = |statement: &_, signature: &_| settings.proofs.verify(statement, signature);
    Ok(certificate.check_by(settings.service, key, now(), is_signed)?)
}

async fn receive<R: AsyncRead + Unpin>(
    mut reader: BufReader<R>,
    settings: &Settings,
    (key, channel): (PublicKey, Option<Digest>),
    says: &Says,
) -> Trouble {
    loop {
        let mut reader = Watched(&mut reader, &says.is_receiving);
        let frame = match read_frame(&mut reader, settings.frame_bytes_max).await {
            Ok(Some(bytes)) => decode(&bytes),
            Ok(None) => return Trouble::Ended,
            Err(error) => return error.into(),
        };
        says.is_receiving.store(false, Ordering::Relaxed);
        match frame {
            Ok(ContactFrame::Basic(FromContact::Welcome { certificate: Some(certificate), .. })) => {
                if let Err(trouble) = check(settings, &certificate, &key) {
                    return trouble;
                }
                if channel.is_some() {
                    says.say(What::KnowsChannel(known(channel, &certificate))).await;
                }
                says.say(What::Certified(Box::new(certificate), key)).await;
            }
            Ok(frame) => says.say(What::Frame(Box::new(frame))).await,
            Err(trouble) => return trouble,
        }
    }
}

async fn send<W: AsyncWrite + Unpin>(
    mut writer: BufWriter<W>,
    mut frames: mpsc::Receiver<ClientFrame>,
) -> Trouble {
    while let Some(frame) = frames.recv().await {
        if let Err(error) = write_all(&mut writer, frame, &mut frames).await {
            return error.into();
        }
    }
    Trouble::Ended
}

/// Writes `frame` and all queued frames, then flushes once.
async fn write_all<W: AsyncWrite + Unpin>(
    writer: &mut BufWriter<W>,
    frame: ClientFrame,
    frames: &mut mpsc::Receiver<ClientFrame>,
) -> io::Result<()> {
    let mut next = Some(frame);
    while let Some(frame) = next {
        write_frame(writer, &smr_wire::encode(&frame)).await?;
        next = frames.try_recv().ok();
    }
    writer.flush().await
}

fn decode(bytes: &[u8]) -> Result<ContactFrame, Trouble> {
    smr_wire::decode(bytes, bytes.len()).map_err(|error| Trouble::Malformed(error.to_string()))
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

#[derive(Debug, thiserror::Error)]
enum Trouble {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("the contact did not connect in time")]
    Slow,
    #[error("the contact closed the connection")]
    Ended,
    #[error("the contact has no channel key")]
    NoKey,
    #[error("another program answers there")]
    OtherKey,
    #[error(
        "the contact speaks version {0} of the protocol, this client version {WIRE_VERSION}; use a client of \
             the same release"
    )]
    Version(u16),
    #[error("the service is not ready: it loads or migrates its state, or generates its key")]
    NotReady,
    #[error("{0}")]
    Hint(smr_wire::Hint),
    #[error("the first answer of the contact was no welcome, so it is no contact of this version")]
    NoWelcome,
    #[error("{0}")]
    Certificate(#[from] BadCertificate),
    #[error("the contact sent a malformed frame: {0}")]
    Malformed(String),
}

impl Trouble {
    /// Whether the error proves that the contact belongs to another service. A certificate that has expired,
    /// or that is for another channel, still has the signature of the service.
    fn is_estrangement(&self) -> bool {
        matches!(self, Trouble::Certificate(BadCertificate::OtherService | BadCertificate::Signature))
    }
}
