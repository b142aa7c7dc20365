//! Judges the frames of contacts: replies, which must be certified, and hints.

use smr_wire::client::{
    CommandId, EXPIRED, FromContact, NO_RIGHTS, READS_ONLY, SESSION_KEPT_MS, STATE_FULL, TRY_LATER, ToContact,
};
use smr_wire::frames::ContactFrame;
use smr_wire::idempotency::{KEY_REUSED, KEYS_FULL, freed_by};
use smr_wire::stream::Push;
use smr_wire::{ClientId, Hint, Outcome, Refusal, Reply, ReplyProof, RequestNumber, SessionId, Timestamp};

use super::contacts::Link;
use super::event::{ContactId, Effect, Report};
use super::exchange::Held;
use super::keyed::AT_ONCE;
use super::{Asked, Invocation, Session};
use crate::outcome::{Certified, Failure, Lie, Route, Trouble, UNAVAILABLE};

/// Size from which a reply can delay the replies behind it noticeably, in bytes.
const LARGE_REPLY_BYTES: usize = 16 << 10;

/// Rate of the slowest link on which large replies cause no repeated requests, in bytes per ms.
const BYTES_PER_MS_MIN: u64 = 64;

impl Invocation {
    /// Notes that a part of a frame of `contact` has arrived, so its channel works.
    pub(crate) fn receives(&mut self, clock: Timestamp, contact: ContactId) {
        self.contacts.heard(clock, contact);
    }

    pub(super) fn frame(&mut self, contact: ContactId, frame: ContactFrame) {
        // After a wrong reply, further frames of the contact may still arrive. They are not worth a
        // verification.
        if self.contacts.link(contact) != Link::Up {
            self.effects.push(Effect::Report(Report::Surplus(contact)));
            return;
        }
        self.contacts.heard(self.clock, contact);
        let cosigns = self.contacts.cosigns(contact);
        match frame {
            ContactFrame::Basic(message) => self.message(contact, message),
            ContactFrame::ReplyKeys(certificate) if cosigns => self.reply_keys(contact, certificate),
            ContactFrame::Cosigned(reply) if cosigns => self.cosigned(contact, reply),
            // The protocol of this channel has no such frame.
            _ => self.lie(contact, Lie::Unproven),
        }
    }

    fn message(&mut self, contact: ContactId, message: FromContact) {
        match message {
            FromContact::Reply(reply) if reply.about.session == Push::SESSION => {
                self.pushed(contact, &reply.outcome, |client| client.verify(contact, &reply, Push::CLIENT));
            }
            FromContact::Reply(reply) => self.reply(contact, reply),
            FromContact::Hint { about, hint } => self.hint(contact, about, hint),
            // The runtime keeps the addresses, see [`Event::Moved`](super::Event::Moved).
            FromContact::Addresses(_) => {}
            FromContact::Welcome { .. } => self.effects.push(Effect::Report(Report::Surplus(contact))),
        }
    }

    /// The command that waits for a reply of `contact`. Any other reply is reported.
    pub(super) fn awaited(&mut self, contact: ContactId, about: CommandId) -> Option<Asked> {
        let asked = self.asked.get(&about).copied();
        match self.session {
            _ if asked.is_some() => {}
            Session::Open { id, next, .. } if id == about.session && about.number >= next => {
                self.lie(contact, Lie::NeverAsked);
            }
            _ => self.effects.push(Effect::Report(Report::Surplus(contact))),
        }
        asked
    }

    fn reply(&mut self, contact: ContactId, mut reply: Reply) {
        let Some(asked) = self.awaited(contact, reply.about) else { return };
        if let Err(lie) = self.judge(contact, &mut reply, asked) {
            if lie == Lie::Signature && self.doubts(contact, reply.about, asked.exchange) {
                let frame = ToContact::Refute { client: self.client, about: reply.about };
                return self.effects.push(Effect::Send { contact, frame });
            }
            return self.lie(contact, lie);
        }
        let route = match reply.proof {
            ReplyProof::Certified { .. } => Route::Log,
            ReplyProof::Channel { .. } => Route::Unknown,
        };
        self.accept(contact, reply, asked, route);
    }

    /// Settles a command with a reply that was verified.
    pub(super) fn accept(&mut self, contact: ContactId, reply: Reply, asked: Asked, route: Route) {
        if let Some(verb) = self.exchanges.get_mut(&asked.exchange).and_then(|exchange| exchange.verb.take())
        {
            self.verbs.note(self.clock, &verb, route);
        }
        self.contacts.was_good(contact);
        self.doubted_pushers.remove(&contact);
        self.last = None;
        self.learn_pace(contact, asked.exchange);
        if let Outcome::Answer(answer) = &reply.outcome
            && answer.len() >= LARGE_REPLY_BYTES
        {
            self.wait_behind(asked.exchange, answer.len());
        }
        // If the request was sent twice, the service may have executed the first copy and refused the second.
        let is_new = self.exchanges.get(&asked.exchange).is_some_and(|exchange| {
            exchange.sends == 1 && self.clock.since(exchange.sent_at) < SESSION_KEPT_MS
        });
        let is_early = self.expired_early(&reply.outcome, asked);
        let command = self.settle(reply.about, asked);
        let is_gone = reply.outcome == Outcome::Refused(Refusal::SessionGone) && is_new;
        if let (Some(caller), Some(command)) = (asked.caller, &command)
            && caller.is_keyed
            && let Some(earlier) = freed_by(&reply.outcome)
        {
            self.replace(earlier, caller, &command.bytes);
        } else if let (Some(caller), Some(command)) = (asked.caller, command)
            && (is_gone || is_early)
            && !self.reads_stale
            && !asked.is_repeated
        {
            // The command was not executed, so it gets a number in the next session.
            self.note_refusal(reply.about.session, Refusal::SessionGone);
            self.enqueue(caller, command.bytes);
        } else {
            self.conclude(reply, asked, route);
        }
    }

    /// Whether a command expired although most of its time is left. Then the agreed time has jumped since the
    /// session was opened, or the session is older than deadlines. Those of a new session are right again.
    fn expired_early(&self, outcome: &Outcome, asked: Asked) -> bool {
        let caller = asked.caller.filter(|caller| caller.expires != AT_ONCE);
        is_expired(outcome)
            && caller.is_some_and(|caller| caller.deadline.since(self.clock) > caller.limit_ms / 2)
    }

    /// Whether the contact may correct a wrong signature, since another replica may have spoiled it. It may
    /// do so once for each command.
    pub(super) fn doubts(&mut self, contact: ContactId, about: CommandId, exchange: u64) -> bool {
        let exchange = self.exchanges.get_mut(&exchange);
        self.contacts.hears_doubts(contact)
            && exchange.is_some_and(|exchange| exchange.doubted.insert((contact, about)))
    }

    /// Checks the proof of a reply to `client`.
    fn verify(&mut self, contact: ContactId, reply: &Reply, client: ClientId) -> Result<(), Lie> {
        match &reply.proof {
            ReplyProof::Channel { .. } if self.contacts.is_believed(contact) => {}
            ReplyProof::Channel { .. } => return Err(Lie::Unproven),
            ReplyProof::Certified { .. } => {
                let signed = reply.statement_with(&self.service, &client, &mut self.climber);
                let (statement, signature) = signed.ok_or(Lie::Path)?;
                if !self.proofs.verify(&statement, &signature) {
                    return Err(Lie::Signature);
                }
            }
        }
        Ok(())
    }

    fn judge(&mut self, contact: ContactId, reply: &mut Reply, asked: Asked) -> Result<(), Lie> {
        if self.is_bound(reply, asked) {
            return Ok(());
        }
        self.verify(contact, reply, self.client)?;
        if asked.question_for(&reply.outcome).is_some() {
            // A service that knows no envelopes signs the usual leaf, which proves nothing to their sender.
            reply.proof = ReplyProof::Channel { slot: reply.proof.slot() };
        }
        asked.check_kind(&reply.outcome)
    }

    /// Updates the usual reply time. A request that was sent twice does not count, because the reply may
    /// belong to either copy.
    fn learn_pace(&mut self, contact: ContactId, exchange: u64) {
        if let Some(exchange) = self.exchanges.get(&exchange)
            && exchange.sends == 1
            && exchange.contact == Some(contact)
        {
            self.ranking.answered(self.clock, contact, exchange.sent_at, &self.contacts);
            let sample = self.clock.since(exchange.sent_at);
            let usual = self.usual_ms.unwrap_or(sample);
            self.usual_ms = Some((usual * 7 + sample) / 8);
        }
    }

    /// Gives a request and all later ones the time for another reply of this size. A repeated request would
    /// bring each reply twice over a link that is full. A faulty contact may be slow on purpose, so half of
    /// the time to the next deadline stays for the others.
    fn wait_behind(&mut self, exchange: u64, bytes: usize) {
        let Some((deadline, _)) = self.deadlines.first() else { return };
        let next = self.clock.plus_ms(self.config.retry_ms + bytes as u64 / BYTES_PER_MS_MIN);
        for (_, exchange) in
            self.exchanges.range_mut(exchange..).filter(|(_, exchange)| exchange.held == Held::Yes)
        {
            let latest = exchange.sent_at.plus_ms(deadline.since(exchange.sent_at) / 2);
            exchange.due = exchange.due.max(next.min(latest));
        }
    }

    fn conclude(&mut self, reply: Reply, asked: Asked, route: Route) {
        let CommandId { session, number } = reply.about;
        let encoded = asked.question_for(&reply.outcome).map(|_| smr_wire::encode(&reply.outcome));
        let result = match encoded.map_or(reply.outcome, Outcome::Answer) {
            Outcome::Opened(id) => {
                // Counting from the sending would let commands run late if a contact held the request back.
                self.session = Session::Open { id, next: RequestNumber(1), opened: self.clock };
                self.is_doubtful = false;
                self.effects.push(Effect::Report(Report::Opened(id)));
                return;
            }
            Outcome::Answer(outcome) => {
                self.sessions_gone = 0;
                let slot = reply.proof.slot();
                if let Some(caller) = &asked.caller {
                    self.proven.insert(caller.ticket, (session, reply.proof, route));
                }
                Ok(Certified { outcome, slot, number })
            }
            Outcome::Fault(text) => Err(Failure::of_fault(text)),
            Outcome::Refused(refusal) => {
                self.note_refusal(session, refusal);
                Err(Failure::Refused(refusal))
            }
        };
        match (asked.caller, result) {
            (Some(caller), result) => self.effects.push(Effect::Done { ticket: caller.ticket, result }),
            // The service certifies that it opens no session, and without one no command can be sent.
            (None, Err(failure)) => {
                self.session = Session::None;
                self.fail_waiting(&failure);
            }
            (None, Ok(_)) => unreachable!("an answer to an opening is a wrong reply"),
        }
    }

    /// Later commands need a new session. Those in progress keep their numbers, because the service may have
    /// answered some of them before it dropped the session.
    fn note_refusal(&mut self, session: SessionId, refusal: Refusal) {
        if refusal == Refusal::SessionGone && self.session.is(session) {
            self.session = Session::None;
            self.sessions_gone = self.sessions_gone.saturating_add(1);
            self.effects.push(Effect::Report(Report::SessionGone(session)));
        }
    }

    pub(super) fn lie(&mut self, contact: ContactId, lie: Lie) {
        self.last = Some(Trouble::Lie(lie));
        self.ranking.failed(self.clock, contact);
        self.contacts.lied(self.clock, contact, &self.config);
        self.take_back(contact);
        self.effects.push(Effect::Report(Report::Lie { contact, lie }));
        self.effects.push(Effect::Disconnect(contact));
    }

    fn hint(&mut self, contact: ContactId, about: Option<CommandId>, hint: Hint) {
        let only = about.map(|about| self.asked.get(&about).map(|asked| asked.exchange));
        let (config, chance) = (&self.config, &mut self.chance);
        let (mut is_of_use, mut leaves) = (false, false);
        for (id, exchange) in &mut self.exchanges {
            let is_meant = only.is_none_or(|only| only == Some(*id));
            if is_meant && exchange.contact == Some(contact) && exchange.held == Held::Yes {
                let pause = exchange.pause_ms(config, chance);
                exchange.held = Held::Hinted;
                exchange.due = exchange.due.min(self.clock.plus_ms(pause));
                if exchange.stays_after(&hint) {
                    exchange.contact = None;
                } else {
                    leaves = true;
                }
                is_of_use = true;
            }
        }
        if !is_of_use {
            self.effects.push(Effect::Report(Report::Surplus(contact)));
            return;
        }
        if leaves {
            self.ranking.failed(self.clock, contact);
            self.contacts.demote(self.clock, contact);
        } else {
            // A faulty contact could otherwise delay each request with hints, and never give a sample.
            let time_ms = self.config.retry_ms + self.usual_ms.unwrap_or(0);
            self.ranking.delayed(self.clock, contact, time_ms, &self.contacts);
        }
        self.last = Some(Trouble::Hint(hint.clone()));
        if let (Some(opening @ CommandId { session: SessionId(0), .. }), Hint::Unacceptable(why)) =
            (about, &hint)
            && self.contacts.refused(contact)
        {
            // Most contacts refuse to open a session. The next call asks them again.
            if let Some(asked) = self.asked.get(&opening).copied() {
                self.settle(opening, asked);
            }
            self.session = Session::None;
            self.fail_waiting(&Failure::Unwelcome { why: why.clone() });
        }
        self.effects.push(Effect::Report(Report::Hint { contact, hint }));
    }
}

impl Asked {
    pub(super) fn check_kind(&self, outcome: &Outcome) -> Result<(), Lie> {
        let is_fit = match outcome {
            Outcome::Opened(_) => self.caller.is_none(),
            Outcome::Answer(_) => self.caller.is_some(),
            Outcome::Refused(_) | Outcome::Fault(_) => true,
        };
        if is_fit { Ok(()) } else { Err(Lie::Kind) }
    }
}

impl Failure {
    /// The failure that the text of an [`Outcome::Fault`] stands for.
    #[doc(hidden)]
    #[must_use]
    pub fn of_fault(text: String) -> Failure {
        match [NO_RIGHTS, READS_ONLY, STATE_FULL, KEY_REUSED, KEYS_FULL].into_iter().find(|why| *why == text)
        {
            Some(why) => Failure::Forbidden { why },
            None if text == EXPIRED => Failure::Expired,
            None if text.starts_with(TRY_LATER) => Failure::Forbidden { why: UNAVAILABLE },
            None => Failure::Fault(text),
        }
    }
}

fn is_expired(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Fault(text) if text == EXPIRED)
}
