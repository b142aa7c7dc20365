//! The task that owns an [`Invocation`]: it gathers events, steps the invocation, and carries out the
//! effects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_wire::Timestamp;
use smr_wire::client::{Descriptor, EndpointCertificate, FromContact, ToContact};
use smr_wire::frames::{Accepts, ContactFrame};
use smr_wire::idempotency::KeyHeader;
use smr_wire::stream::Push;
use tokio::sync::{mpsc, oneshot, watch};

use super::Stats;
use super::book::AddressBook;
use super::clock::Clock;
use super::discovery::Discovery;
use super::link::{Link, Said, Settings, What};
use crate::config::Config;
use crate::invocation::{ContactId, Effect, Event, Invocation, Ticket};
use crate::outcome::{Certified, Failure, Proven, Route, Unknown};
use crate::proof::ServiceProofs;
use smr_transport::tls::{
    ALPN_CLIENT, ALPN_CLIENT_ADDRESSES, ALPN_CLIENT_COSIGNED, ALPN_CLIENT_KNOWN, ALPN_CLIENT_TIMED, Expect,
    client_config_any,
};

/// Largest number of events in a step. Later ones follow in the next step.
const EVENTS_MAX: usize = 512;

/// Largest number of link events that wait for the engine. Links stop reading beyond that.
const SAID_MAX: usize = 1024;

type Done = oneshot::Sender<Result<(Proven, Route), Failure>>;

/// Orders of a [`super::Client`].
pub(super) enum Mail {
    Call { header: Option<Box<KeyHeader>>, command: Vec<u8>, limit_ms: u64, accepts: Accepts, done: Done },
    Again { unknown: Unknown, limit_ms: u64, accepts: Accepts, done: Done },
    Close { done: oneshot::Sender<()> },
    Listen(String, mpsc::Sender<Arc<Push>>),
}

/// An invocation with its timer, links and callers.
pub(super) struct Engine {
    invocation: Invocation,
    clock: Clock,
    timer: Option<Timestamp>,
    settings: Settings,
    book: AddressBook,
    discovery: Discovery,
    links: BTreeMap<ContactId, Link>,
    links_made: u64,
    /// Callers whose calls have not ended.
    callers: BTreeMap<Ticket, Done>,
    tickets: u64,
    /// Subscriptions, each with the name of its stream.
    listeners: Vec<(String, mpsc::Sender<Arc<Push>>)>,
    /// Callers of `close`. While there is one, the engine refuses further calls.
    closers: Vec<oneshot::Sender<()>>,
    stats: watch::Sender<Stats>,
    said: (mpsc::Sender<Said>, mpsc::Receiver<Said>),
}

impl Engine {
    pub(super) fn new(
        invocation: Invocation,
        mut descriptor: Descriptor,
        config: &Config,
        proofs: Arc<ServiceProofs>,
        stats: watch::Sender<Stats>,
    ) -> Engine {
        let discovery = Discovery::take_from(&mut descriptor);
        let settings = Settings {
            service: descriptor.service,
            proofs,
            accepts: descriptor.proofs,
            tls: client_config_any(
                None,
                Expect::Any,
                &[
                    ALPN_CLIENT_COSIGNED,
                    ALPN_CLIENT_KNOWN,
                    ALPN_CLIENT_ADDRESSES,
                    ALPN_CLIENT_TIMED,
                    ALPN_CLIENT,
                ],
            ),
            connect: Duration::from_millis(config.connect_ms),
            frame_bytes_max: config.frame_bytes_max as usize,
        };
        Engine {
            invocation,
            clock: Clock::new(),
            timer: None,
            settings,
            book: AddressBook::new(descriptor.endpoints),
            discovery,
            links: BTreeMap::new(),
            links_made: 0,
            callers: BTreeMap::new(),
            tickets: 0,
            listeners: Vec::new(),
            closers: Vec::new(),
            stats,
            said: mpsc::channel(SAID_MAX),
        }
    }

    /// Runs until the client is closed, or until all its clones are dropped.
    pub(super) async fn run(mut self, mut mailbox: mpsc::Receiver<Mail>) {
        self.step(vec![Event::Contacts(self.book.contacts()), Event::Start]);
        while self.closers.is_empty() || !self.invocation.is_idle() {
            let pause = self.timer.map(|at| Duration::from_millis(at.0).saturating_sub(self.clock.now()));
            let mut events = Vec::new();
            tokio::select! {
                mail = mailbox.recv() => match mail {
                    Some(mail) => self.receive(mail, &mut events),
                    // All clones of the client are dropped, so no caller waits.
                    None => break,
                },
                Some(said) = self.said.1.recv() => self.hear(said, &mut events),
                hints = self.discovery.answer() => {
                    self.book.suggest(hints);
                    events.push(Event::Contacts(self.book.contacts()));
                }
                () = sleep(pause) => {
                    self.timer = None;
                    events.push(Event::Timer);
                }
            }
            // The last replies woke callers. Let them call again first, so that their commands share a
            // request.
            tokio::task::yield_now().await;
            self.gather(&mut mailbox, &mut events);
            self.step(events);
        }
        mailbox.close();
        if !self.closers.is_empty() {
            self.step(vec![Event::Close]);
            for link in std::mem::take(&mut self.links).into_values().filter(|link| link.is_connected) {
                link.finish().await;
            }
        }
        while let Ok(mail) = mailbox.try_recv() {
            match mail {
                Mail::Close { done } => self.closers.push(done),
                refused => refuse(refused),
            }
        }
        for closer in self.closers {
            // An error means that the caller has dropped the future.
            let _gone = closer.send(());
        }
    }

    /// Adds the events that are ready, without waiting.
    fn gather(&mut self, mailbox: &mut mpsc::Receiver<Mail>, events: &mut Vec<Event>) {
        while events.len() < EVENTS_MAX
            && let Ok(said) = self.said.1.try_recv()
        {
            self.hear(said, events);
        }
        while events.len() < EVENTS_MAX
            && let Ok(mail) = mailbox.try_recv()
        {
            self.receive(mail, events);
        }
    }

    fn receive(&mut self, mail: Mail, events: &mut Vec<Event>) {
        match mail {
            Mail::Close { done } => self.closers.push(done),
            refused if !self.closers.is_empty() => refuse(refused),
            Mail::Call { header, command, limit_ms, accepts, done } => {
                events.push(Event::CallWithin {
                    ticket: self.ticket(done),
                    header,
                    command,
                    limit_ms,
                    accepts,
                });
            }
            Mail::Listen(stream, listener) => {
                self.listeners.retain(|(_, listener)| !listener.is_closed());
                self.listeners.push((stream, listener));
            }
            Mail::Again { unknown, limit_ms, accepts, done } => {
                events.push(Event::AgainWithin { ticket: self.ticket(done), unknown, limit_ms, accepts });
            }
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp(u64::try_from(self.clock.now().as_millis()).unwrap_or(u64::MAX))
    }

    fn ticket(&mut self, done: Done) -> Ticket {
        self.tickets += 1;
        self.callers.insert(Ticket(self.tickets), done);
        Ticket(self.tickets)
    }

    fn hear(&mut self, said: Said, events: &mut Vec<Event>) {
        let contact = said.contact;
        if self.links.get(&contact).is_none_or(|link| link.id != said.link) {
            return;
        }
        match said.what {
            What::Frame(frame) => match *frame {
                ContactFrame::Basic(FromContact::Addresses(now)) => {
                    events.extend(self.book.hear(contact, now).into_iter().map(Event::Moved));
                }
                frame => events.push(Event::Frame { contact, frame }),
            },
            What::RoundTrip(ms) => self.invocation.measured(self.now(), contact, ms),
            What::ReadsDeadlines => events.push(Event::ReadsDeadlines(contact)),
            What::Cosigns => events.push(Event::Cosigns(contact)),
            What::KnowsChannel(channel) => events.push(Event::KnowsChannel { contact, channel }),
            What::Connected(certificate, key) => {
                self.links.entry(contact).and_modify(|link| link.is_connected = true);
                self.learn(contact, key, &certificate, events);
                events.push(Event::Connected(contact, certificate.proof(&self.settings.accepts)));
            }
            What::Certified(certificate, key) => self.learn(contact, key, &certificate, events),
            What::Estranged(why) if !self.discovery.may_help() => {
                self.unlink(contact);
                events.push(Event::Estranged { contact, why });
            }
            What::Ended(why) | What::Estranged(why) => {
                self.unlink(contact);
                events.push(Event::Disconnected { contact, why });
            }
        }
    }

    fn unlink(&mut self, contact: ContactId) {
        let never_connected = self.links.remove(&contact).is_some_and(|link| !link.is_connected);
        if never_connected && !self.links.values().any(|link| link.is_connected) {
            self.discovery.ask();
        }
    }

    fn learn(
        &mut self,
        contact: ContactId,
        key: PublicKey,
        certificate: &EndpointCertificate,
        events: &mut Vec<Event>,
    ) {
        if self.book.learn(contact, key, certificate) {
            events.push(Event::Contacts(self.book.contacts()));
        }
    }

    /// Steps the invocation and carries out its effects, until no event is left.
    fn step(&mut self, events: Vec<Event>) {
        let mut events = events;
        while !events.is_empty() {
            let mut effects = Vec::new();
            let clock = self.now();
            for (contact, _) in self.links.iter().filter(|(_, link)| link.has_received()) {
                self.invocation.receives(clock, *contact);
            }
            self.invocation.step(clock, std::mem::take(&mut events), &mut effects);
            for effect in effects {
                self.act(effect, &mut events);
            }
            for push in self.invocation.take_pushes().into_iter().map(Arc::new) {
                for (_, listener) in self.listeners.iter().filter(|(stream, _)| *stream == push.stream) {
                    // A subscription without room reads these events later.
                    let _full = listener.try_send(Arc::clone(&push));
                }
            }
        }
    }

    fn act(&mut self, effect: Effect, events: &mut Vec<Event>) {
        match effect {
            Effect::Connect(contact) => self.connect(contact, events),
            Effect::Disconnect(contact) => self.unlink(contact),
            Effect::Send { contact, frame } => self.send(contact, frame, events),
            Effect::Arm { at } => self.timer = Some(at),
            Effect::Done { ticket, result } => {
                // An error of `send` means that the caller has dropped the future.
                if let Some(done) = self.callers.remove(&ticket) {
                    let _gone = done.send(result.map(|Certified { outcome, slot, number }| {
                        let (session, proof, route) =
                            self.invocation.take_routed(ticket).expect("every answer has one");
                        (Proven { outcome, slot, session, number, proof }, route)
                    }));
                }
            }
            Effect::Report(report) => {
                self.stats.send_modify(|stats| stats.count(report));
            }
        }
    }

    fn connect(&mut self, contact: ContactId, events: &mut Vec<Event>) {
        let routes = self.book.routes(contact);
        if routes.is_empty() {
            events.push(Event::Disconnected { contact, why: "no longer a contact".to_string() });
            return;
        }
        self.links_made += 1;
        let (settings, said) = (self.settings.clone(), self.said.0.clone());
        let link = Link::start(settings, contact, self.links_made, routes, said);
        self.links.insert(contact, link);
    }

    fn send(&mut self, contact: ContactId, frame: ToContact, events: &mut Vec<Event>) {
        let frame = self.invocation.frame_for(contact, frame);
        if self.links.get(&contact).is_none_or(|link| !link.send(frame)) {
            self.links.remove(&contact);
            events
                .push(Event::Disconnected { contact, why: "the contact takes no more requests".to_string() });
        }
    }
}

fn refuse(mail: Mail) {
    let (done, failure) = match mail {
        Mail::Call { done, .. } => (done, Failure::Closed),
        Mail::Again { unknown, done, .. } => (done, Failure::Unknown(Box::new(unknown))),
        Mail::Close { .. } | Mail::Listen(..) => return,
    };
    // An error means that the caller has dropped the future.
    let _gone = done.send(Err(failure));
}

/// Never returns if `pause` is `None`.
async fn sleep(pause: Option<Duration>) {
    match pause {
        Some(pause) => tokio::time::sleep(pause).await,
        None => std::future::pending().await,
    }
}
