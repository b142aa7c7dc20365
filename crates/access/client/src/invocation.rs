//! One client identity as a pure value: events in, effects out. It opens a session, numbers commands, and
//! signs those that are ready together as one request. It asks one contact after the other until it gets a
//! reply that the service signed. At the deadline, it reports whether the command was sent.
//!
//! The service does not execute a command after the deadline that comes with it. That lies a little before
//! the caller's, and counts from the reply that opened the session, by the client's own clock.
//!
//! ```text
//!   Call -> waiting -> numbered, within the window -> exchange (signed request) -> contact -> Done
//!              ^ session open?                           | silence, hint, wrong reply, break: next contact
//! ```
//!
//! - [`event`]: events and effects;
//! - `exchange`: a request in progress; `contacts`: the choice of a contact;
//! - `ranking`, `pace` and `steering`: the quickest contact, if some are distant;
//! - `replies`: judges the frames of contacts; `sending`: hands requests to contacts;
//! - `packing` and `verbs`: which commands share a request; `cosigned`: replies under reply keys;
//! - `keyed`: calls with an idempotency key; `pushes`: events of streams; `stale`: reads without a quorum.
//!
//! Only a certified reply settles a command. The window keeps the number of each command in progress above
//! the lowest number that the service still answers.

mod contacts;
mod cosigned;
mod envelopes;
pub mod event;
mod exchange;
mod keyed;
mod last_proof;
mod pace;
mod packing;
mod pushes;
mod ranking;
mod replies;
mod sending;
mod stale;
mod steering;
#[cfg(test)]
mod tests;
mod verbs;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use smr_crypto::IdentityKey;
use smr_crypto::merkle::Climber;
use smr_wire::client::{CommandId, EXPIRED_WITHIN_MS, TimedCommand, ToContact};
use smr_wire::frames::Accepts;
use smr_wire::idempotency::KeyHeader;
use smr_wire::stream::Push;
use smr_wire::{
    Call, ClientId, Command, ReplyProof, Request, RequestNumber, ServiceId, SessionId, Timestamp,
};

use self::contacts::{Contacts, doubled};
use self::envelopes::Question;
pub use self::event::{ContactId, Effect, Event, Report, Ticket};
use self::exchange::Exchange;
use self::ranking::Ranking;
use self::verbs::Verbs;
use crate::chance::Chance;
use crate::config::{BadConfig, Config, DEADLINE_MS_MAX};
use crate::outcome::{Failure, Route, Trouble, Unknown};
use crate::proof::ProofCheck;

/// The session and all calls of one client identity with one service.
pub struct Invocation {
    config: Config,
    service: ServiceId,
    key: IdentityKey,
    client: ClientId,
    proofs: Arc<dyn ProofCheck>,
    chance: Chance,
    contacts: Contacts,
    ranking: Ranking,
    /// Channels in the making that no request has waited for. Their failure is not reported.
    background_dials: BTreeSet<ContactId>,
    session: Session,
    reads_stale: bool,
    /// Whether a call in this session ended with an unknown outcome. Its caller may ask again.
    is_doubtful: bool,
    /// Number of sessions that the service dropped since the last answer.
    sessions_gone: u32,
    /// Commands without a number, by deadline. Limited by `calls_waiting_max` and `waiting_bytes_max`.
    waiting: VecDeque<Waiting>,
    waiting_bytes: u64,
    /// Numbered commands without an outcome: at most the window, one opening, and `calls_waiting_max`
    /// repeated ones.
    asked: BTreeMap<CommandId, Asked>,
    /// The deadlines of all callers in `asked`.
    deadlines: BTreeSet<(Timestamp, CommandId)>,
    /// In order of creation. Each has an entry in `asked`.
    exchanges: BTreeMap<u64, Exchange>,
    exchanges_made: u64,
    /// Smoothed time from the first send of a request to its reply, in ms.
    usual_ms: Option<u64>,
    /// The last obstacle, for error messages.
    last: Option<Trouble>,
    armed: Option<Timestamp>,
    /// The time of the current step.
    clock: Timestamp,
    /// The effects of the current step.
    effects: Vec<Effect>,
    /// Sessions, proofs and routes of the answers of the last step.
    proven: BTreeMap<Ticket, (SessionId, ReplyProof, Route)>,
    /// Those of the last step.
    pushes: Vec<Push>,
    /// Contacts whose last push was not certified.
    doubted_pushers: BTreeSet<ContactId>,
    climber: Climber,
    last_proof: Option<last_proof::LastProof>,
    verbs: Verbs,
}

#[derive(Clone, Copy, Debug)]
enum Session {
    None,
    Opening,
    /// The next command gets the number `next`.
    Open {
        id: SessionId,
        next: RequestNumber,
        /// The time of the reply that opened it, by the clock of this client. Deadlines count from it.
        opened: Timestamp,
    },
}

impl Session {
    fn is(self, session: SessionId) -> bool {
        matches!(self, Session::Open { id, .. } if id == session)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Caller {
    ticket: Ticket,
    /// Time from the call to its deadline.
    limit_ms: u64,
    deadline: Timestamp,
    /// The deadline for the service. It lies earlier, so that the caller learns in time of a command that
    /// expired.
    expires: Timestamp,
    /// Whether the command begins with the header of an idempotency key.
    is_keyed: bool,
    /// The envelope that the command carries.
    question: Option<Question>,
    accepts: Accepts,
}

impl Caller {
    /// A command of this caller in a session that was `opened` at this time.
    fn timed(self, command: Command, opened: Timestamp) -> TimedCommand {
        let deadline_ms = self.expires.since(opened);
        if self.is_keyed { keyed::timed(command, deadline_ms) } else { TimedCommand { command, deadline_ms } }
    }
}

/// The share of a caller's time that is left for the reply to an expired command.
const REPLY_SHARE: u64 = 10;

/// The largest such time, in ms.
const REPLY_MS_MAX: u64 = 3_000;

/// Age of a session, in ms, after which the client opens another one. Until then, its clock and those of the
/// service differ by less than a second more.
const SESSION_MS_MAX: u64 = 3_600_000;

#[derive(Debug)]
struct Waiting {
    caller: Caller,
    command: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
struct Asked {
    /// `None` for the opening of a session.
    caller: Option<Caller>,
    /// Whether an earlier call sent the command, so that it may have been executed in any case.
    is_repeated: bool,
    exchange: u64,
}

impl Invocation {
    /// Creates the client with `key`. `proofs` verifies the replies of `service`. All random choices depend
    /// on `seed`, which must never have been used with this key before.
    ///
    /// # Errors
    /// A setting is outside its limits.
    pub fn new(
        config: Config,
        service: ServiceId,
        key: IdentityKey,
        proofs: Arc<dyn ProofCheck>,
        seed: &[u8; 32],
    ) -> Result<Invocation, BadConfig> {
        config.validate()?;
        Ok(Invocation {
            client: ClientId(key.public()),
            chance: Chance::new(seed),
            contacts: Contacts::new(),
            ranking: Ranking::default(),
            background_dials: BTreeSet::new(),
            session: Session::None,
            reads_stale: false,
            is_doubtful: false,
            sessions_gone: 0,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            asked: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            exchanges: BTreeMap::new(),
            exchanges_made: 0,
            usual_ms: None,
            last: None,
            armed: None,
            clock: Timestamp(0),
            effects: Vec::new(),
            proven: BTreeMap::new(),
            pushes: Vec::new(),
            doubted_pushers: BTreeSet::new(),
            climber: Climber::default(),
            last_proof: None,
            verbs: Verbs::default(),
            config,
            service,
            key,
            proofs,
        })
    }

    /// The session of an answer that the last step gave, and the proof that was verified for it. A
    /// cosigned answer has [`ReplyProof::Channel`], which proves nothing to others.
    pub fn take_proof(&mut self, ticket: Ticket) -> Option<(SessionId, ReplyProof)> {
        self.take_routed(ticket).map(|(session, proof, _)| (session, proof))
    }

    /// As [`Invocation::take_proof`], with the route of the command.
    pub(crate) fn take_routed(&mut self, ticket: Ticket) -> Option<(SessionId, ReplyProof, Route)> {
        self.proven.remove(&ticket)
    }

    /// Processes events and appends the effects. Commands that arrive in one step share a request. `clock` is
    /// any clock in milliseconds that never runs backwards. After [`Event::Cosigns`], the runtime sends the
    /// frames of [`Invocation::frame_for`].
    pub fn step(
        &mut self,
        clock: Timestamp,
        events: impl IntoIterator<Item = Event>,
        effects: &mut Vec<Effect>,
    ) {
        self.clock = clock;
        self.proven.clear();
        self.pushes.clear();
        events.into_iter().for_each(|event| self.event(event));
        self.give_up_late();
        // A faulty contact may claim to belong to another service, so most contacts have to. Meanwhile the
        // client keeps trying to open a session.
        if self.contacts.are_mostly_strangers() {
            self.fail_waiting(&Failure::Strangers { last: self.last.clone() });
        }
        self.number_waiting();
        self.proceed();
        self.tend_channels();
        self.arm();
        effects.append(&mut self.effects);
    }

    /// The identity of this client.
    #[must_use]
    pub fn client(&self) -> ClientId {
        self.client
    }

    /// Whether no call is in progress.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.deadlines.is_empty()
    }

    fn event(&mut self, event: Event) {
        match event {
            Event::Start => self.open_session(),
            Event::Call { ticket, command } => {
                self.call(self.caller(ticket, self.config.deadline_ms), command);
            }
            Event::Again { ticket, unknown } => {
                self.again(self.caller(ticket, self.config.deadline_ms), unknown);
            }
            Event::CallWithin { ticket, header, command, limit_ms, accepts } => {
                let caller = Caller { accepts, ..self.caller(ticket, limit_ms) };
                match header {
                    Some(header) => self.call_keyed(caller, header.before(&command)),
                    None => self.call(caller, command),
                }
            }
            Event::AgainWithin { ticket, unknown, limit_ms, accepts } => {
                self.again(Caller { accepts, ..self.caller(ticket, limit_ms) }, unknown);
            }
            Event::Contacts(ids) => self.set_contacts(&ids),
            Event::Moved(contact) => self.moved(contact),
            Event::ReadsDeadlines(contact) => self.contacts.reads_deadlines(contact),
            Event::Cosigns(contact) => self.contacts.will_cosign(contact),
            Event::KnowsChannel { contact, channel } => self.identify(contact, channel),
            Event::Connected(contact, proof) => self.connected(contact, proof),
            Event::Disconnected { contact, why } => self.disconnected(contact, why),
            Event::Estranged { contact, why } => {
                self.contacts.estranged(contact);
                self.disconnected(contact, why);
            }
            Event::Frame { contact, frame } => self.frame(contact, frame),
            Event::Timer => self.armed = None,
            Event::Close if self.is_idle() => self.close_session(),
            Event::Close => {}
        }
    }

    fn call(&mut self, caller: Caller, command: Vec<u8>) {
        let bytes_max = exchange::command_bytes_max(&self.config);
        let bytes = command.len() as u64;
        let failure = if command.len() > bytes_max {
            Failure::TooLarge { bytes, bytes_max: bytes_max as u64 }
        } else if self.waiting.len() >= self.config.calls_waiting_max as usize
            || self.waiting_bytes + bytes > u64::from(self.config.waiting_bytes_max)
        {
            let waiting = u32::try_from(self.waiting.len()).unwrap_or(u32::MAX);
            Failure::Overloaded { waiting, bytes: self.waiting_bytes }
        } else {
            self.enqueue(caller.sending(&command), command);
            return;
        };
        self.effects.push(Effect::Done { ticket: caller.ticket, result: Err(failure) });
    }

    fn enqueue(&mut self, caller: Caller, command: Vec<u8>) {
        self.waiting_bytes += command.len() as u64;
        let place = self.waiting.partition_point(|other| other.caller.deadline <= caller.deadline);
        self.waiting.insert(place, Waiting { caller, command });
    }

    fn caller(&self, ticket: Ticket, limit_ms: u64) -> Caller {
        let limit_ms = limit_ms.clamp(1, DEADLINE_MS_MAX);
        let expires = self.clock.plus_ms(limit_ms - (limit_ms / REPLY_SHARE).min(REPLY_MS_MAX));
        Caller {
            ticket,
            limit_ms,
            deadline: self.clock.plus_ms(limit_ms),
            expires,
            is_keyed: false,
            question: None,
            accepts: Accepts::ReplyKeys,
        }
    }

    fn again(&mut self, caller: Caller, unknown: Unknown) {
        let about = CommandId { session: unknown.session, number: unknown.number };
        let sensible = about.session > SessionId(0) && about.number > RequestNumber(0);
        let fits = unknown.command.len() <= exchange::command_bytes_max(&self.config);
        let crowded =
            self.asked.len() > usize::from(self.config.window) + self.config.calls_waiting_max as usize;
        if !sensible || !fits || crowded || self.asked.contains_key(&about) {
            let result = Err(Failure::Unknown(Box::new(unknown)));
            self.effects.push(Effect::Done { ticket: caller.ticket, result });
            return;
        }
        let is_keyed = KeyHeader::split(&unknown.command).is_some();
        let caller = Caller { is_keyed, ..caller.sending(&unknown.command) };
        let command = Command { number: about.number, bytes: unknown.command };
        let exchange = |timed| Exchange::of_commands(about.session, vec![timed]);
        let exchange = match &mut self.session {
            Session::Open { id, next, opened } if *id == about.session => {
                // An earlier run of this client may have used the number, so no other command may get it.
                *next = (*next).max(about.number.next());
                exchange(caller.timed(command, *opened))
            }
            // The time of its opening is not known, so the header keeps its deadline.
            _ if is_keyed => exchange(TimedCommand::with_key(command)),
            _ => exchange(caller.timed(command, self.clock)).without_deadlines(),
        };
        self.ask(exchange, true, [(about, Some(caller))]);
    }

    fn open_session(&mut self) {
        if let Session::None = self.session {
            if self.reads_stale {
                self.session = self.stale_session();
                return;
            }
            self.session = Session::Opening;
            let nonce = self.chance.number();
            let mut exchange = Exchange::new(Call::Open { nonce, window: self.config.window }, 1);
            if let Some(times) = self.sessions_gone.checked_sub(1) {
                // If many clients open sessions at once, each new session can push out one that was not used
                // yet.
                let pause = doubled(self.config.hint_ms, times, self.config.retry_max_ms);
                exchange.due = self.clock.plus_ms(pause + self.chance.below(pause));
            }
            self.ask(exchange, false, [(CommandId::opening(nonce), None)]);
        }
    }

    /// Leaves a session that is so old that the clocks of client and service may have parted. Contacts that
    /// did not read deadlines get a new channel, since they may have learnt it.
    fn leave_old_session(&mut self) {
        if let Session::Open { opened, .. } = self.session
            && self.clock.since(opened) > SESSION_MS_MAX
        {
            self.close_session();
            // Commands in progress keep their numbers, and the service drops the session later.
            self.session = Session::None;
            for contact in self.contacts.leave_plain() {
                self.take_back(contact);
                self.effects.push(Effect::Disconnect(contact));
            }
        }
    }

    /// Closes the session, so that another client gets its room. This needs no reply: the service drops
    /// unused sessions later.
    fn close_session(&mut self) {
        if let Session::Open { id, .. } = self.session
            && self.deadlines.is_empty()
            && !self.is_doubtful
            && let Some(contact) = self.contacts.connected_one()
        {
            self.session = Session::None;
            let request = Request::sign(&self.key, self.service, Call::Close { session: id });
            self.effects.push(Effect::Send { contact, frame: ToContact::Request(request) });
        }
    }

    fn ask(
        &mut self,
        exchange: Exchange,
        is_repeated: bool,
        callers: impl IntoIterator<Item = (CommandId, Option<Caller>)>,
    ) {
        self.exchanges_made += 1;
        for (about, caller) in callers {
            self.deadlines.extend(caller.map(|caller| (caller.deadline, about)));
            self.asked.insert(about, Asked { caller, is_repeated, exchange: self.exchanges_made });
        }
        self.exchanges.insert(self.exchanges_made, exchange);
    }

    /// Forgets a command that has an outcome or is given up. Returns it, unless it is an opening.
    fn settle(&mut self, about: CommandId, asked: Asked) -> Option<Command> {
        self.asked.remove(&about);
        if let Some(caller) = asked.caller {
            self.deadlines.remove(&(caller.deadline, about));
        }
        let exchange = self.exchanges.get_mut(&asked.exchange)?;
        let command = exchange.settle(about);
        if exchange.open == 0 {
            self.exchanges.remove(&asked.exchange);
        }
        command
    }

    fn give_up_late(&mut self) {
        while let Some(call) = self.waiting.pop_front_if(|call| call.caller.deadline <= self.clock) {
            self.waiting_bytes -= call.command.len() as u64;
            let result = Err(Failure::Unreachable { last: self.last.clone() });
            self.effects.push(Effect::Done { ticket: call.caller.ticket, result });
        }
        while let Some((_, about)) = self.deadlines.first().copied().filter(|(at, _)| *at <= self.clock) {
            let asked = self.asked.get(&about).copied().expect("each deadline has an entry in `asked`");
            let caller = asked.caller.expect("only callers have deadlines");
            let exchange = self.exchanges.get(&asked.exchange);
            let left = exchange.is_some_and(|exchange| exchange.left);
            let expires = exchange.is_some_and(|exchange| exchange.expires) && !asked.is_repeated;
            let command = self.settle(about, asked).map_or(Vec::new(), |command| command.bytes);
            let (CommandId { session, number }, mut last) = (about, self.last.clone());
            // A command with a key may have joined one with a later deadline.
            if left && expires && !caller.is_keyed {
                let within_ms = caller.expires.plus_ms(EXPIRED_WITHIN_MS).since(self.clock);
                last = Some(Trouble::Expires { within_ms, last: last.map(Box::new) });
            }
            let failure = if left || asked.is_repeated {
                self.is_doubtful |= self.session.is(session);
                Failure::Unknown(Box::new(Unknown { session, number, command, last }))
            } else {
                Failure::Unreachable { last }
            };
            self.effects.push(Effect::Done { ticket: caller.ticket, result: Err(failure) });
        }
    }

    /// Ends all calls that wait for a session.
    fn fail_waiting(&mut self, failure: &Failure) {
        self.waiting_bytes = 0;
        let calls = self.waiting.drain(..).map(|call| call.caller.ticket);
        self.effects.extend(calls.map(|ticket| Effect::Done { ticket, result: Err(failure.clone()) }));
    }
}
