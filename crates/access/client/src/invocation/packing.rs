//! Numbers waiting commands, and packs them into requests. Writes leave in the order of their numbers.

use smr_wire::client::{CommandId, REQUEST_COMMANDS_MAX};
use smr_wire::frames::Accepts;
use smr_wire::idempotency::KeyHeader;
use smr_wire::web::Sealed;
use smr_wire::{Command, RequestNumber, SessionId};

use super::exchange::{self, Exchange};
use super::verbs::{Guess, verb_of};
use super::{Caller, Invocation, Session, Waiting};

/// Commands of one kind share a request.
#[derive(PartialEq, Eq)]
enum Kind {
    /// The caller needs the signature of the service, for which other callers need not wait.
    Proven,
    /// This verb has needed no slot.
    Read(Vec<u8>),
    /// This verb may read or write.
    Trial(Vec<u8>),
    Other,
}

type Numbered = Vec<(Caller, Command)>;

impl Invocation {
    /// Numbers waiting commands and puts them into requests, as far as the window allows.
    pub(super) fn number_waiting(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        self.leave_old_session();
        self.open_session();
        while let Session::Open { id, mut next, opened } = self.session {
            let numbered = self.take_waiting(id, &mut next);
            if numbered.is_empty() {
                return;
            }
            self.session = Session::Open { id, next, opened };
            for (kind, numbered) in self.by_kind(numbered) {
                let asked = |(caller, command): (Caller, Command)| {
                    let about = CommandId { session: id, number: command.number };
                    ((about, Some(caller)), caller.timed(command, opened))
                };
                let (callers, commands): (Vec<_>, _) = numbered.into_iter().map(asked).unzip();
                let mut exchange = Exchange::of_commands(id, commands);
                if let Kind::Read(verb) | Kind::Trial(verb) = kind {
                    exchange.verb = Some(verb);
                }
                self.ask(exchange, false, callers);
            }
        }
    }

    /// As many commands as fit into the window, and into one request.
    fn take_waiting(&mut self, id: SessionId, next: &mut RequestNumber) -> Numbered {
        let (end, mut room) = (self.window_end(id, *next), exchange::room(&self.config));
        // A contact takes a stale read only in a request of its own.
        let commands_max = if self.reads_stale { 1 } else { REQUEST_COMMANDS_MAX };
        let mut numbered = Vec::new();
        while *next < end
            && numbered.len() < commands_max
            && let Some(Waiting { caller, command }) =
                self.waiting.pop_front_if(|call| exchange::cost(&call.command) <= room)
        {
            room -= exchange::cost(&command);
            self.waiting_bytes -= command.len() as u64;
            numbered.push((caller, Command { number: *next, bytes: command }));
            *next = next.next();
        }
        numbered
    }

    /// The first number that must not be used yet, because the service forgets numbers that are a window
    /// below the highest one.
    fn window_end(&self, id: SessionId, next: RequestNumber) -> RequestNumber {
        if self.reads_stale {
            // The service keeps no numbers of these, so only their count is limited.
            return RequestNumber(
                next.0 + u64::from(self.config.window).saturating_sub(self.asked.len() as u64),
            );
        }
        let from = CommandId { session: id, number: RequestNumber(0) };
        let to = CommandId { session: id, number: RequestNumber(u64::MAX) };
        let oldest = self.asked.range(from..=to).find(|(_, asked)| asked.holds_window());
        let oldest = oldest.map_or(next, |(about, _)| about.number);
        RequestNumber(oldest.0.saturating_add(u64::from(self.config.window)))
    }

    /// Only a cosigned reply shows the route of its command. Without those, all commands stay together.
    fn by_kind(&mut self, numbered: Numbered) -> Vec<(Kind, Numbered)> {
        if !self.contacts.have_reply_keys() {
            return vec![(Kind::Other, numbered)];
        }
        let mut requests: Vec<(Kind, Numbered)> = Vec::new();
        for (caller, command) in numbered {
            let kind = self.kind_of(caller, &command.bytes);
            let may_pass = |other: &Kind| matches!((&kind, other), (Kind::Read(_), _) | (_, Kind::Read(_)));
            let last = requests.iter_mut().rfind(|(other, _)| *other == kind || !may_pass(other));
            match last.filter(|(other, _)| *other == kind) {
                Some((_, request)) => request.push((caller, command)),
                None => requests.push((kind, vec![(caller, command)])),
            }
        }
        requests
    }

    fn kind_of(&mut self, caller: Caller, bytes: &[u8]) -> Kind {
        if caller.accepts == Accepts::ServiceKey {
            return Kind::Proven;
        }
        let content = match KeyHeader::split(bytes) {
            // Acknowledgements begin with a random key, and would fill the table of verbs.
            Some((header, _)) if header == KeyHeader::acknowledging() => return Kind::Other,
            Some((_, content)) => content,
            None => bytes,
        };
        let sealed = Sealed::of(content);
        let command = sealed.as_ref().map_or(Some(content), |sealed| sealed.envelope.plain_read());
        let Some(verb) = command.map(verb_of) else { return Kind::Other };
        match self.verbs.guess(self.clock, verb) {
            Guess::Reads => Kind::Read(verb.to_vec()),
            Guess::Trial => Kind::Trial(verb.to_vec()),
            Guess::Writes => Kind::Other,
        }
    }
}
