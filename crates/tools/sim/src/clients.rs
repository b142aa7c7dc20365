//! Simulated clients: the invocation of production with a random workload, and the history of calls and
//! answers.

mod keyed;
mod proofs;
mod subscriber;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use smr_client::{Certified, ContactId, Effect, Event, Failure, Invocation, Report, Ticket, UNAVAILABLE};
use smr_crypto::{Digest, IdentityKey, Verifier};
use smr_replica::Genesis;
use smr_wire::client::{ProofKind, WIRE_VERSION};
use smr_wire::frames::{ClientFrame, SentCertificate};
use smr_wire::{ClientId, FromContact, ServiceId, Timestamp, ToContact};

use self::keyed::Role;
pub(crate) use self::proofs::KnownKey;
use self::proofs::Proofs;
use self::subscriber::READ;
pub use self::subscriber::Subscriber;
use crate::events::{self, EVENTS};
use crate::history::{Ask, BankOp, Op, Record};
use crate::rng::Rng;
pub use crate::setting::Kind;
use crate::setting::{START, Setting};
use crate::transfers::{self, TRANSFERS};

/// What TLS would derive for a channel.
pub(crate) const CHANNEL: Digest = Digest([7; 32]);

/// Number of keys. It is small, so that clients often use the same ones.
const KEYS: u64 = 3;

const IN_FLIGHT_MAX: u64 = 3;

/// Commands after which a client closes its session once, and continues in another one.
const CLOSES_AFTER: u64 = 4;

pub struct Clients {
    clients: Vec<Client>,
    history: Vec<Record>,
}

/// An observation that a client reports for the trace.
#[derive(Debug)]
pub(crate) enum Notice {
    Ended { command: Vec<u8>, how: String },
    Reported(Report),
}

struct Client {
    index: usize,
    role: Role,
    kind: Kind,
    invocation: Invocation,
    service: ServiceId,
    rng: Rng,
    /// Number of remaining commands.
    left: usize,
    in_flight: BTreeMap<Ticket, usize>,
    in_flight_max: usize,
    value_bytes: usize,
    pause_us_max: u64,
    welcome_us: u64,
    limit_ms: u64,
    teller: Option<Teller>,
    /// Whether it calls [`crate::transfers`].
    transfers: bool,
    /// If it calls [`crate::events`].
    subscriber: Option<Subscriber>,
    asked: u64,
    /// The time of the first call of each command without a key.
    first_asked_us: BTreeMap<Vec<u8>, u64>,
    next_ask_us: u64,
    armed_us: Option<u64>,
    /// Contacts that have not sent a welcome yet, with the end of the timeout.
    greeting: BTreeMap<usize, u64>,
    /// The part of each connection that a real contact keeps.
    certificates: BTreeMap<usize, SentCertificate>,
    outbox: VecDeque<(usize, ClientFrame)>,
    /// Reports for the trace, collected after each event.
    notices: Vec<Notice>,
    contacts: Vec<usize>,
    /// When the contacts were issued.
    issued: Timestamp,
    has_closed: bool,
    begun: bool,
    unknown: u64,
    lies: u64,
}

/// The payments of a client of the bank.
#[derive(Default)]
struct Teller {
    /// Whether its account exists and no payment is open.
    may_pay: bool,
    /// Whether a payment waits for a deposit, which must be the next command.
    owes: bool,
}

impl Teller {
    fn hears(&mut self, ask: &Ask, answer: &str) {
        let Ask::Bank(op) = ask else { return };
        let is_purse = matches!(op, BankOp::Neutral(text) if text.starts_with("open p"));
        if is_purse && matches!(answer, "ok" | "exists") || matches!(op, BankOp::Pay(..)) {
            self.may_pay = true;
        }
    }
}

fn contacts(setting: &Setting, replicas: usize, client: usize) -> Vec<usize> {
    match &setting.regions {
        Some(regions) if setting.near => (0..replicas)
            .min_by_key(|replica| regions.one_way_us(replicas + client, *replica))
            .into_iter()
            .collect(),
        _ => (0..replicas).collect(),
    }
}

impl Clients {
    pub(crate) fn new(
        setting: &Setting,
        genesis: &Genesis,
        verifier: &Arc<Verifier>,
        known: &KnownKey,
        rng: &mut Rng,
    ) -> Clients {
        let mut identity = [0; 32];
        let client = |index: usize| {
            let (mut rng, role) = (rng.fork(), Role::of(setting, index));
            if role != Role::Repeater {
                identity = rng.bytes32();
            }
            let key = IdentityKey::from_seed(&identity).known_to(verifier.clone());
            let proofs =
                Arc::new(Proofs { scheme: setting.scheme, key: known.clone(), verifier: verifier.clone() });
            let seed = rng.bytes32();
            let invocation =
                Invocation::new(setting.client_config.clone(), genesis.service(), key, proofs, &seed);
            Client {
                index,
                role,
                kind: setting.client_kinds[index % setting.client_kinds.len()],
                invocation: invocation.expect("valid settings"),
                service: genesis.service(),
                left: setting.commands,
                in_flight: BTreeMap::new(),
                in_flight_max: usize::try_from(rng.within(1, IN_FLIGHT_MAX)).expect("few"),
                value_bytes: setting.value_bytes,
                pause_us_max: setting.pause_us_max,
                welcome_us: setting.client_config.connect_ms * 1000,
                limit_ms: setting.client_config.deadline_ms,
                teller: (setting.application == "bank").then(Teller::default),
                transfers: setting.application == TRANSFERS,
                subscriber: (setting.application == EVENTS).then(Subscriber::new),
                asked: 0,
                first_asked_us: BTreeMap::new(),
                next_ask_us: rng.within(0, setting.pause_us_max * 5 / 2),
                armed_us: None,
                greeting: BTreeMap::new(),
                certificates: BTreeMap::new(),
                outbox: VecDeque::new(),
                notices: Vec::new(),
                contacts: contacts(setting, genesis.members.len(), index),
                issued: Timestamp(0),
                has_closed: false,
                begun: false,
                unknown: 0,
                lies: 0,
                rng,
            }
        };
        Clients { clients: (0..setting.clients).map(client).collect(), history: Vec::new() }
    }

    pub fn history(&self) -> &[Record] {
        &self.history
    }

    /// # Panics
    /// Unless the application is [`EVENTS`].
    pub fn subscriber(&self, client: usize) -> &Subscriber {
        self.clients[client].subscriber.as_ref().expect("the application has a stream")
    }

    pub fn answered(&self) -> usize {
        let ended = |client: &Client| usize::try_from(client.asked).expect("fits") - client.in_flight.len();
        self.clients.iter().map(ended).sum()
    }

    /// Sets the number of commands that each client has yet to send.
    pub(crate) fn set_left(&mut self, commands: usize) {
        self.clients.iter_mut().for_each(|client| client.left = commands);
    }

    pub fn are_done(&self) -> bool {
        (0..self.clients.len()).all(|client| self.is_done(client))
    }

    pub(crate) fn is_done(&self, client: usize) -> bool {
        self.clients[client].left == 0 && self.clients[client].in_flight.is_empty()
    }

    pub fn unanswered(&self) -> Vec<String> {
        let describe = |client: &Client| {
            format!("c{}: {} in flight, {} to ask", client.index, client.in_flight.len(), client.left)
        };
        let waits = |client: &&Client| client.left > 0 || !client.in_flight.is_empty();
        self.clients.iter().filter(waits).map(describe).collect()
    }

    /// Number of commands with an unknown outcome.
    pub fn unknown(&self) -> u64 {
        self.clients.iter().map(|client| client.unknown).sum()
    }

    /// Delivers a frame of a contact to a client.
    pub(crate) fn frame(&mut self, client: usize, contact: usize, frame: FromContact, now_us: u64) {
        let (own, history) = (&mut self.clients[client], &mut self.history);
        let id = contact_id(contact);
        match frame {
            FromContact::Welcome { certificate, .. } => {
                if own.greeting.remove(&contact).is_some() {
                    let event = match certificate {
                        Some(certificate) => {
                            let accepts = [ProofKind::Certified, ProofKind::Channel];
                            Event::Connected(id, certificate.proof(&accepts))
                        }
                        None => Event::Disconnected { contact: id, why: "not ready".into() },
                    };
                    own.step(event, now_us, history);
                }
            }
            frame => own.step(Event::Frame { contact: id, frame: frame.into() }, now_us, history),
        }
    }

    /// Gives a client the contacts of a certificate, unless it knows later ones.
    pub(crate) fn learn(&mut self, client: usize, issued: Timestamp, contacts: Vec<usize>, now_us: u64) {
        let (own, history) = (&mut self.clients[client], &mut self.history);
        if issued > own.issued {
            (own.issued, own.contacts) = (issued, contacts);
            let ids = own.contacts.iter().copied().map(contact_id).collect();
            own.step(Event::Contacts(ids), now_us, history);
        }
    }

    /// Informs a client of the round trip to a contact. Its welcome follows.
    pub(crate) fn measured(&mut self, client: usize, contact: usize, round_trip_us: u64, now_us: u64) {
        let clock = Timestamp(now_us / 1000);
        self.clients[client].invocation.measured(clock, contact_id(contact), round_trip_us / 1000);
    }

    /// Informs a client that a contact reads deadlines. Its welcome follows.
    pub(crate) fn reads_deadlines(&mut self, client: usize, contact: usize, now_us: u64) {
        let (own, history) = (&mut self.clients[client], &mut self.history);
        own.step(Event::ReadsDeadlines(contact_id(contact)), now_us, history);
    }

    /// Informs a client whether a contact knows it by its channel. Its welcome follows.
    pub(crate) fn knows_channel(
        &mut self,
        client: usize,
        contact: usize,
        channel: Option<Digest>,
        now_us: u64,
    ) {
        let (own, history) = (&mut self.clients[client], &mut self.history);
        own.step(Event::KnowsChannel { contact: contact_id(contact), channel }, now_us, history);
    }

    /// The agreed time at which the call of a written value or a deposit ends. Such commands are unique.
    pub(crate) fn ends(&self, caller: &ClientId, command: &[u8]) -> Option<Timestamp> {
        let client = self.clients.iter().find(|client| client.invocation.client() == *caller)?;
        // A repeat with a later deadline may run in place of a call with a key.
        let client = Some(client).filter(|client| client.role == Role::Plain)?;
        Some(START.plus_ms(client.first_asked_us.get(command)? / 1000 + client.limit_ms))
    }

    /// Runs the due timers of a client, and sends its next commands.
    pub(crate) fn wake(&mut self, client: usize, now_us: u64) {
        let (own, history) = (&mut self.clients[client], &mut self.history);
        if !own.begun {
            own.begun = true;
            let ids = own.contacts.iter().copied().map(contact_id).collect();
            own.step(Event::Contacts(ids), now_us, history);
        }
        let late: Vec<usize> =
            own.greeting.iter().filter(|(_, until_us)| **until_us <= now_us).map(|(c, _)| *c).collect();
        for contact in late {
            own.greeting.remove(&contact);
            let why = "no welcome".to_string();
            own.step(Event::Disconnected { contact: contact_id(contact), why }, now_us, history);
        }
        if own.armed_us.is_some_and(|due_us| due_us <= now_us) {
            own.armed_us = None;
            own.step(Event::Timer, now_us, history);
        }
        if own.asked >= CLOSES_AFTER
            && own.in_flight.is_empty()
            && !std::mem::replace(&mut own.has_closed, true)
        {
            own.step(Event::Close, now_us, history);
        }
        if let Some(read) = own.subscriber.as_mut().and_then(|subscriber| subscriber.read_if_due(now_us)) {
            own.step(read, now_us, history);
        }
        while own.left > 0 && own.in_flight.len() < own.in_flight_max && own.next_ask_us <= now_us {
            own.ask(now_us, history);
        }
    }

    /// Sets the contacts of a client and opens its session.
    pub(crate) fn connect(&mut self, client: usize, contacts: &[usize], now_us: u64) {
        let (own, history) = (&mut self.clients[client], &mut self.history);
        let ids = contacts.iter().copied().map(contact_id).collect();
        own.step(Event::Contacts(ids), now_us, history);
        if !own.begun {
            own.begun = true;
            own.step(Event::Start, now_us, history);
        }
    }

    pub(crate) fn ask(&mut self, client: usize, ask: Ask, now_us: u64) {
        let (own, history) = (&mut self.clients[client], &mut self.history);
        own.asked += 1;
        own.call(ask, now_us, history);
    }

    pub(crate) fn repeat(&mut self, client: usize, now_us: u64) {
        self.clients[client].repeat(now_us, &mut self.history);
    }

    pub fn id(&self, client: usize) -> ClientId {
        self.clients[client].invocation.client()
    }

    pub(crate) fn take_notices(&mut self, client: usize) -> Vec<Notice> {
        std::mem::take(&mut self.clients[client].notices)
    }

    pub(crate) fn take_frames(&mut self, client: usize) -> Vec<(usize, ClientFrame)> {
        self.clients[client].outbox.drain(..).collect()
    }

    pub(crate) fn next_wake_us(&self, client: usize) -> Option<u64> {
        let own = &self.clients[client];
        let asks = own.left > 0 && own.in_flight.len() < own.in_flight_max;
        let ask_us = asks.then_some(own.next_ask_us);
        own.greeting
            .values()
            .copied()
            .chain(own.armed_us)
            .chain(ask_us)
            .chain(own.subscriber.as_ref().and_then(Subscriber::due_us))
            .min()
    }
}

impl Notice {
    fn of(record: &Record, result: &Result<Certified, Failure>) -> Notice {
        let how = match result {
            Ok(certified) => String::from_utf8_lossy(&certified.outcome).into_owned(),
            Err(failure) => failure.to_string(),
        };
        Notice::Ended { command: record.command(), how }
    }
}

impl Client {
    fn ask(&mut self, now_us: u64, history: &mut Vec<Record>) {
        self.left -= 1;
        self.next_ask_us = now_us + self.rng.within(0, self.pause_us_max);
        if self.role == Role::Repeater {
            return self.repeat(now_us, history);
        }
        self.asked += 1;
        let ask = match &self.teller {
            Some(_) => self.draw_bank(),
            None if self.transfers => Ask::Bank(BankOp::Neutral(transfers::draw(&mut self.rng, self.asked))),
            None if self.subscriber.is_some() => {
                Ask::Bank(BankOp::Neutral(events::draw(&mut self.rng, self.index, self.asked)))
            }
            None => self.draw_kv(),
        };
        self.call(ask, now_us, history);
    }

    fn call(&mut self, ask: Ask, now_us: u64, history: &mut Vec<Record>) {
        let record = Record { client: self.index, ask, asked_us: now_us, answer: None };
        if self.role != Role::Plain {
            history.push(record);
            return self.call_once(history.len() - 1, now_us, history);
        }
        let ticket = Ticket(self.asked);
        self.in_flight.insert(ticket, history.len());
        let command = record.command();
        self.first_asked_us.entry(command.clone()).or_insert(now_us);
        history.push(record);
        self.step(Event::Call { ticket, command }, now_us, history);
    }

    fn draw_kv(&mut self) -> Ask {
        let unique = self.value(self.index as u64, self.asked);
        let key = format!("k{}", self.rng.within(1, KEYS));
        let op = match self.rng.within(0, 9) {
            0..=2 => Op::Get,
            3 => Op::Delete,
            4..=5 => Op::Cas(self.guess(), unique),
            _ => Op::Put(unique),
        };
        Ask::Kv(key, op)
    }

    /// A random command for the bank: transfers between a few common accounts, or a payment from the client's
    /// own account. Only the client's own deposits fill that account, and each payment is followed by the
    /// deposit for which it waits.
    fn draw_bank(&mut self) -> Ask {
        let purse = format!("p{}", self.index);
        // Amounts of a client's deposits are unique.
        let amount = 100 + self.asked;
        let beside = self.in_flight_max > 1 && self.left > 0;
        let rng = &mut self.rng;
        let mut account = || format!("a{}", rng.within(1, KEYS));
        let (from, to, other) = (account(), account(), account());
        let teller = self.teller.as_mut().expect("it is a bank's client");
        if std::mem::take(&mut teller.owes) {
            return Ask::Bank(BankOp::Deposit(purse, amount));
        }
        let moved = rng.within(1, 200);
        Ask::Bank(match rng.within(0, 11) {
            _ if self.asked == 1 => BankOp::Neutral(format!("open {purse}")),
            0..=1 => BankOp::Neutral(format!("open {to}")),
            2..=4 => BankOp::Deposit(to, amount),
            5 => BankOp::Neutral(format!("each {from} {moved} {to} {other}")),
            6 => {
                let delay_ms = rng.within(0, 300);
                BankOp::Neutral(format!("after {delay_ms} transfer {from} {to} {moved}"))
            }
            7..=8 => BankOp::Total,
            9..=10 if beside && teller.may_pay => {
                // The following deposit is larger, and the rest of earlier ones can only help.
                teller.owes = true;
                teller.may_pay = false;
                BankOp::Pay(purse, to, amount)
            }
            _ => BankOp::Neutral(format!("transfer {from} {to} {moved}")),
        })
    }

    /// A value that a key may have: none, or one that a client may have written.
    fn guess(&mut self) -> Option<String> {
        let client = self.rng.within(0, 3);
        let number = self.rng.within(1, self.asked + 1);
        if self.rng.chance(300) { None } else { Some(self.value(client, number)) }
    }

    /// The unique value that `client` writes with its command `number`, padded to the configured length.
    fn value(&self, client: u64, number: u64) -> String {
        format!("c{client}n{number}{}", "-".repeat(self.value_bytes))
    }

    fn step(&mut self, event: Event, now_us: u64, history: &mut [Record]) {
        let mut effects = Vec::new();
        self.invocation.step(Timestamp(now_us / 1000), [event], &mut effects);
        if let Some(subscriber) = &mut self.subscriber {
            self.invocation.take_pushes().iter().for_each(|push| subscriber.on_push(push, now_us));
        }
        for effect in effects {
            match effect {
                Effect::Done { ticket: READ, result } => {
                    self.subscriber.as_mut().expect("only a subscriber reads").on_read(result, now_us);
                }
                Effect::Connect(contact) => {
                    let contact = index_of(contact);
                    self.greeting.insert(contact, now_us + self.welcome_us);
                    let hello = ToContact::Hello { service: self.service, version: WIRE_VERSION };
                    self.outbox.push_back((contact, hello.into()));
                }
                Effect::Send { contact, frame } => {
                    self.outbox.push_back((index_of(contact), self.invocation.frame_for(contact, frame)));
                }
                Effect::Arm { at } => self.armed_us = Some(at.0.saturating_mul(1000)),
                Effect::Done { ticket, result } => {
                    let place = self.in_flight.remove(&ticket).expect("each call ends once");
                    self.notices.push(Notice::of(&history[place], &result));
                    let answer = match result {
                        Ok(certified) => String::from_utf8_lossy(&certified.outcome).into_owned(),
                        Err(Failure::Fault(fault)) => format!("fault: {fault}"),
                        Err(Failure::Forbidden { why: UNAVAILABLE }) => format!("fault: {UNAVAILABLE}"),
                        Err(failure) if failure.may_have_executed() => {
                            self.unknown += 1;
                            continue;
                        }
                        // The command was never sent, or expired. So it counts as never called.
                        Err(_) => NEVER.to_string(),
                    };
                    if let Some(teller) = &mut self.teller {
                        teller.hears(&history[place].ask, &answer);
                    }
                    if self.role == Role::Plain || keyed::is_first(&history[place], &answer) {
                        history[place].answer = Some((now_us, answer));
                    }
                }
                Effect::Report(report) => {
                    self.lies += u64::from(matches!(report, Report::Lie { .. }));
                    self.notices.push(Notice::Reported(report));
                }
                Effect::Disconnect(_) => {}
            }
        }
    }
}

/// The answer of a command that had no effect: its client never sent it, or it expired.
pub const NEVER: &str = "(never sent)";

fn contact_id(contact: usize) -> ContactId {
    ContactId(u32::try_from(contact).expect("a group is small"))
}

fn index_of(contact: ContactId) -> usize {
    contact.0 as usize
}
