//! Hands requests to contacts, and to other ones if those fail.

use smr_crypto::Digest;
use smr_wire::Timestamp;
use smr_wire::client::{ProofKind, ToContact, channel_statement};

use super::Invocation;
use super::contacts::{Choice, Link};
use super::event::{ContactId, Effect, Report};
use super::exchange::{Exchange, Held};
use crate::outcome::Trouble;

impl Invocation {
    /// See [`Client::connect_preferring`](crate::Client::connect_preferring).
    pub(crate) fn preferring(mut self, contact: u64) -> Invocation {
        self.contacts.first = Some(contact);
        self
    }

    pub(super) fn set_contacts(&mut self, ids: &[ContactId]) {
        let gone = self.contacts.set(ids, &self.config, &mut self.chance);
        self.ranking.set(&self.contacts);
        self.background_dials.retain(|contact| !gone.contains(contact));
        for exchange in self.exchanges.values_mut() {
            let lost = exchange.contact.is_some_and(|contact| gone.contains(&contact));
            if lost || exchange.held == Held::No {
                (exchange.held, exchange.due) = (Held::No, Timestamp(0));
            }
        }
        self.effects.extend(gone.into_iter().map(Effect::Disconnect));
    }

    pub(super) fn connected(&mut self, contact: ContactId, proof: ProofKind) {
        match self.contacts.link(contact) {
            Link::Connecting => self.contacts.connected(self.clock, contact, proof),
            Link::Up => return,
            Link::Down => {
                self.effects.push(Effect::Disconnect(contact));
                return;
            }
        }
        self.background_dials.remove(&contact);
        self.ranking.used(self.clock, contact);
        // All requests that wait for any channel take the first one that is up.
        for id in self.exchanges_that(|exchange| exchange.held == Held::Soon) {
            self.send(id, contact);
        }
    }

    /// Proves to a contact that the channel is this client's own.
    pub(super) fn identify(&mut self, contact: ContactId, channel: Option<Digest>) {
        if self.contacts.knows(contact, channel.is_some())
            && let Some(channel) = channel
        {
            let signature = self.key.sign(&channel_statement(self.service, self.client, &channel));
            let frame = ToContact::Identify { client: self.client, signature };
            self.effects.push(Effect::Send { contact, frame });
        }
    }

    fn exchanges_that(&self, fits: impl Fn(&Exchange) -> bool) -> Vec<u64> {
        self.exchanges.iter().filter(|(_, exchange)| fits(exchange)).map(|(id, _)| *id).collect()
    }

    pub(super) fn disconnected(&mut self, contact: ContactId, why: String) {
        if self.contacts.link(contact) != Link::Down {
            self.ranking.failed(self.clock, contact);
            self.contacts.broke(self.clock, contact, &self.config, &mut self.chance);
            self.take_back(contact);
            if !self.background_dials.remove(&contact) {
                self.last = Some(Trouble::Channel(why.clone()));
                self.effects.push(Effect::Report(Report::Lost { contact, why }));
            }
        }
    }

    /// Lets the requests of `contact` go to other contacts at once.
    pub(super) fn take_back(&mut self, contact: ContactId) {
        for exchange in self.exchanges.values_mut() {
            if exchange.contact == Some(contact) && exchange.held != Held::No {
                (exchange.held, exchange.due) = (Held::No, self.clock);
            }
        }
    }

    /// Hands every request that is due to a contact.
    pub(super) fn proceed(&mut self) {
        let clock = self.clock;
        let is_due = |exchange: &Exchange| exchange.due <= clock;
        for id in self.exchanges_that(is_due) {
            let Some(exchange) = self.exchanges.get(&id).filter(|exchange| is_due(exchange)) else {
                continue;
            };
            let last = exchange.contact;
            if let (Some(contact), Held::Soon | Held::Yes) = (last, exchange.held) {
                if exchange.held == Held::Yes {
                    self.ranking.timed_out(contact, exchange.sent_at, exchange.sends);
                    if exchange.sends == 1 {
                        self.ranking.missed(clock, contact, exchange.sent_at, &self.contacts);
                    }
                }
                self.silent(contact);
            }
            match self.choose(last) {
                Choice::Later(at) => {
                    if let Some(exchange) = self.exchanges.get_mut(&id) {
                        (exchange.held, exchange.due) = (Held::No, at);
                    }
                }
                Choice::Ask(contact) => self.hand_over(id, contact),
            }
        }
    }

    fn silent(&mut self, contact: ContactId) {
        self.last = Some(Trouble::Silence);
        self.contacts.demote(self.clock, contact);
        if self.contacts.link(contact) == Link::Up
            && self.contacts.silent_ms(self.clock, contact) >= self.config.silence_ms
        {
            // The contact may have ended unnoticed, which only a new channel shows.
            self.contacts.broke(self.clock, contact, &self.config, &mut self.chance);
            self.take_back(contact);
            self.effects.push(Effect::Disconnect(contact));
        }
    }

    fn hand_over(&mut self, id: u64, contact: ContactId) {
        self.background_dials.remove(&contact);
        self.ranking.used(self.clock, contact);
        let link = self.contacts.link(contact);
        if link == Link::Up {
            self.send(id, contact);
            return;
        }
        if link == Link::Down {
            self.contacts.connecting(contact);
            self.effects.push(Effect::Connect(contact));
        }
        if let Some(exchange) = self.exchanges.get_mut(&id) {
            (exchange.contact, exchange.held) = (Some(contact), Held::Soon);
            let timeout_ms = exchange.connect_timeout_ms(&self.config, &mut self.chance);
            exchange.due = self.clock.plus_ms(timeout_ms + self.ranking.handshake_ms(contact));
        }
    }

    fn send(&mut self, id: u64, contact: ContactId) {
        let Some(exchange) = self.exchanges.get_mut(&id) else { return };
        if exchange.sends > 0 {
            self.effects.push(Effect::Report(Report::Resent { contact, before: exchange.sends }));
        }
        exchange.contact = Some(contact);
        let request = exchange.send(&self.key, self.service, self.clock, self.contacts.form(contact));
        let timeout_ms = exchange.timeout_ms(self.usual_ms, &self.config, &mut self.chance);
        exchange.due = self.clock.plus_ms(timeout_ms);
        self.effects.push(Effect::Send { contact, frame: ToContact::Request(request) });
    }

    /// Keeps the timer at or before the next deadline. A timer that fires early is armed again.
    pub(super) fn arm(&mut self) {
        let exchanges = self.exchanges.values().map(|exchange| exchange.due);
        let waiting = self.waiting.front().map(|call| call.caller.deadline);
        let asked = self.deadlines.first().map(|(at, _)| *at);
        let dial = self.ranking.due(self.clock, &self.contacts);
        let next =
            exchanges.chain(waiting).chain(asked).chain(dial).min().filter(|at| *at < Timestamp(u64::MAX));
        if let Some(at) = next
            && self.armed.is_none_or(|armed| at < armed)
        {
            self.armed = Some(at);
            self.effects.push(Effect::Arm { at });
        }
    }
}
