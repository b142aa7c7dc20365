//! A signed request in progress. One contact at a time has it, until each of its commands has an outcome.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use smr_crypto::IdentityKey;
use smr_wire::client::{CommandId, TimedCommand};
use smr_wire::cosigned::ReadRequest;
use smr_wire::{Access, Call, ClientId, Command, Hint, Request, ServiceId, SessionId, Timestamp};

use super::contacts::{Form, doubled};
use super::event::ContactId;
use crate::chance::Chance;
use crate::config::Config;

/// Size of a request without its commands, in bytes: service, client, kind of call, session, access, number
/// of commands, signature.
const FRAME_BYTES: usize = 32 + 32 + 1 + 8 + 1 + 4 + 64;

/// Size of a command besides its payload, in bytes: number, length and deadline.
const COMMAND_BYTES: usize = 8 + 4 + 8;

/// Longest pause after a hint, in ms. Without this limit, old requests have a smaller chance at a busy
/// contact than new ones, and wait for long after a service was not ready for a moment.
const HINT_MS_MAX: u64 = 1000;

/// Number of [`Hint::Busy`] in a row after which the client asks another contact.
const BUSY_HINTS: u32 = 4;

/// Number of bytes that `command` adds to a request.
pub(super) fn cost(command: &[u8]) -> usize {
    COMMAND_BYTES + command.len()
}

/// Room for commands in a request, in bytes as counted by [`cost`].
pub(super) fn room(config: &Config) -> usize {
    (config.request_bytes_max as usize).saturating_sub(FRAME_BYTES)
}

/// Largest size of a command, in bytes.
pub(super) fn command_bytes_max(config: &Config) -> usize {
    room(config).saturating_sub(COMMAND_BYTES)
}

/// A request, with its contact and its timeout.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    /// With deadlines, if the client knows when the session was opened.
    pub(super) call: Call,
    /// `None` before the first send.
    last_copy: Option<SentCopy>,
    /// The distinct signed copies before it. Each form and number of open commands has at most one.
    earlier_copies: Vec<ReadRequest>,
    /// The verb of all commands, if they may read. The first reply shows their route, and takes it.
    pub(super) verb: Option<Vec<u8>>,
    /// Whether every copy that was sent had deadlines.
    pub(super) expires: bool,
    /// Number of commands without an outcome; 1 for an opening.
    pub(super) open: usize,
    /// The contact that has the request, or the last one that failed it and is not asked next.
    pub(super) contact: Option<ContactId>,
    pub(super) held: Held,
    /// Time at which the client asks another contact.
    pub(super) due: Timestamp,
    /// Commands whose reply had a wrong signature, and the contacts that were notified of that. A second one
    /// is a lie.
    pub(super) doubted: BTreeSet<(ContactId, CommandId)>,
    /// Whether the request was ever sent.
    pub(super) left: bool,
    pub(super) sends: u32,
    /// How often it waited for a channel since it was last sent.
    pub(super) connects: u32,
    pub(super) hints: u32,
    pub(super) sent_at: Timestamp,
}

/// The request as it was sent.
#[derive(Clone, Debug)]
struct SentCopy {
    form: Form,
    /// `Exchange::open` at that time.
    open: usize,
    request: Request,
    /// Computed on demand, since a reply from the log does not need it.
    digest: OnceLock<ReadRequest>,
}

impl SentCopy {
    /// `None` for an unsigned request. A contact could predict that, and collect its answers ahead of time.
    fn digest(&self) -> Option<ReadRequest> {
        (!self.request.is_unsigned()).then(|| *self.digest.get_or_init(|| ReadRequest::of(&self.request)))
    }
}

/// Relation between the request and `Exchange::contact`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Held {
    /// The contact had the request, and failed it.
    No,
    /// The request will be sent once the channel is connected.
    Soon,
    /// The contact has the request.
    Yes,
    /// The contact answered with a hint, and the pause after it has not ended.
    Hinted,
}

impl Exchange {
    /// A request without a contact, to be sent at once.
    pub(super) fn new(call: Call, open: usize) -> Exchange {
        Exchange {
            call,
            last_copy: None,
            earlier_copies: Vec::new(),
            verb: None,
            expires: true,
            open,
            contact: None,
            held: Held::No,
            due: Timestamp(0),
            doubted: BTreeSet::new(),
            left: false,
            sends: 0,
            connects: 0,
            hints: 0,
            sent_at: Timestamp(0),
        }
    }

    /// A request with `commands` of `session`.
    pub(super) fn of_commands(session: SessionId, commands: Vec<TimedCommand>) -> Exchange {
        let open = commands.len();
        Exchange::new(Call::TimedCommands { session, access: Access::Ordered, commands }, open)
    }

    /// The same without deadlines.
    pub(super) fn without_deadlines(self) -> Exchange {
        Exchange { call: plain(&self.call), ..self }
    }

    /// Notes that the request is being sent, and returns it in this form.
    pub(super) fn send(
        &mut self,
        key: &IdentityKey,
        service: ServiceId,
        clock: Timestamp,
        form: Form,
    ) -> Request {
        // Without its deadline of 0, the application would receive the header of a key. The service has shown
        // that it reads deadlines, whatever this contact claims.
        let form = if form == Form::Plain && has_key(&self.call) { Form::Timed } else { form };
        self.sends = self.sends.saturating_add(1);
        self.connects = 0;
        self.left = true;
        self.held = Held::Yes;
        self.sent_at = clock;
        self.expires &= form != Form::Plain && matches!(self.call, Call::TimedCommands { .. });
        let open = self.open;
        if let Some(outdated) = self.last_copy.take_if(|copy| (copy.form, copy.open) != (form, open))
            && let Some(digest) = outdated.digest()
            && !self.earlier_copies.contains(&digest)
        {
            self.earlier_copies.push(digest);
        }
        let make = || match form {
            Form::Plain => Request::sign(key, service, plain(&self.call)),
            Form::Timed => Request::sign(key, service, self.call.clone()),
            Form::Known => Request::unsigned(ClientId(key.public()), service, self.call.clone()),
        };
        let copy = || SentCopy { form, open, request: make(), digest: OnceLock::new() };
        self.last_copy.get_or_insert_with(copy).request.clone()
    }

    /// The signed requests that were sent, the last one first. The proof of a read names one of them.
    pub(super) fn signed_copies(&self) -> impl Iterator<Item = ReadRequest> {
        self.last_copy.iter().filter_map(SentCopy::digest).chain(self.earlier_copies.iter().rev().copied())
    }

    /// Removes a command that needs no reply any more. The request with the others is made again only if it
    /// is sent again.
    pub(super) fn settle(&mut self, about: CommandId) -> Option<Command> {
        self.open = self.open.saturating_sub(1);
        match &mut self.call {
            Call::Commands { commands, .. } => {
                let at = commands.binary_search_by_key(&about.number, |command| command.number).ok()?;
                Some(commands.remove(at))
            }
            Call::TimedCommands { commands, .. } => {
                let at = commands.binary_search_by_key(&about.number, |timed| timed.command.number).ok()?;
                Some(commands.remove(at).command)
            }
            Call::Open { .. } | Call::Close { .. } => None,
        }
    }

    /// Wait for a silent contact in ms, before another one is asked. `usual_ms` is the usual reply time.
    pub(super) fn timeout_ms(&self, usual_ms: Option<u64>, config: &Config, chance: &mut Chance) -> u64 {
        let first = config.retry_ms.max(usual_ms.unwrap_or(0).saturating_mul(3));
        // A contact that gave a hint was not silent.
        let silences = self.sends.saturating_sub(1).saturating_sub(self.hints);
        let wait = doubled(first, silences, config.retry_max_ms);
        wait + chance.below(wait / 4 + 1)
    }

    /// Wait for a channel in ms, before the client connects to another contact as well. Shorter than the wait
    /// for a reply, because the request then goes to whichever contact is ready first.
    pub(super) fn connect_timeout_ms(&mut self, config: &Config, chance: &mut Chance) -> u64 {
        let wait = doubled((config.retry_ms / 4).max(1), self.connects, config.retry_max_ms);
        self.connects = self.connects.saturating_add(1);
        wait + chance.below(wait / 4 + 1)
    }

    /// Pause after a hint, in ms.
    pub(super) fn pause_ms(&mut self, config: &Config, chance: &mut Chance) -> u64 {
        let wait = doubled(config.hint_ms, self.hints, HINT_MS_MAX.min(config.retry_max_ms));
        self.hints = self.hints.saturating_add(1);
        wait + chance.below(wait / 2 + 1)
    }

    /// Whether the request stays with the contact that gave the last hint. If a contact is busy, the others
    /// are as well, and a request that goes round costs all of them. A faulty contact may claim to be busy
    /// for ever, so the client leaves it in the end.
    pub(super) fn stays_after(&self, hint: &Hint) -> bool {
        *hint == Hint::Busy && !self.hints.is_multiple_of(BUSY_HINTS)
    }
}

fn has_key(call: &Call) -> bool {
    matches!(call, Call::TimedCommands { commands, .. } if commands.iter().any(|timed| timed.keyed().is_some()))
}

/// The call as contacts read it that know no deadlines.
fn plain(call: &Call) -> Call {
    match call {
        Call::TimedCommands { session, access, .. } => {
            let commands = call.commands().map(|(_, command)| command.clone()).collect();
            Call::Commands { session: *session, access: *access, commands }
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_crypto::{Digest, Verifier};
    use smr_wire::RequestNumber;

    fn command(number: u64, bytes: usize) -> TimedCommand {
        let command = Command { number: RequestNumber(number), bytes: vec![7; bytes] };
        TimedCommand { command, deadline_ms: 9 }
    }

    #[test]
    fn the_costs_add_up_to_the_bytes_of_a_request() {
        let key = IdentityKey::from_seed(&[1; 32]);
        let commands = vec![command(1, 0), command(2, 100)];
        let cost = commands.iter().map(|c| cost(&c.command.bytes)).sum::<usize>();
        let request = Exchange::of_commands(SessionId(1), commands).send(
            &key,
            ServiceId(Digest::default()),
            Timestamp(0),
            Form::Timed,
        );
        assert_eq!(smr_wire::encode(&request).len(), cost + FRAME_BYTES);
    }

    #[test]
    fn a_request_is_signed_again_when_commands_have_left_it() {
        let (key, service) = (IdentityKey::from_seed(&[1; 32]), ServiceId(Digest::default()));
        let mut exchange = Exchange::of_commands(SessionId(1), vec![command(1, 1), command(2, 1)]);
        let whole = exchange.send(&key, service, Timestamp(0), Form::Timed);
        assert_eq!(exchange.send(&key, service, Timestamp(1), Form::Timed), whole);
        let left = exchange.settle(CommandId { session: SessionId(1), number: RequestNumber(1) });
        assert_eq!(left, Some(command(1, 1).command));
        let rest = exchange.send(&key, service, Timestamp(2), Form::Timed);
        assert_eq!(rest.check(service, &Verifier::new(1)), Ok(()));
        assert_eq!(exchange.open, 1);
    }

    #[test]
    fn the_timeout_grows_with_each_sending_up_to_a_limit() {
        let config = Config::default();
        let mut chance = Chance::new(&[1; 32]);
        let mut exchange = Exchange::of_commands(SessionId(1), vec![command(1, 1)]);
        let mut last = 0;
        for sends in 1..20 {
            exchange.sends = sends;
            let timeout_ms = exchange.timeout_ms(Some(10), &config, &mut chance);
            assert!(timeout_ms <= config.retry_max_ms + config.retry_max_ms / 4);
            assert!(timeout_ms >= last.min(config.retry_max_ms));
            last = timeout_ms.min(config.retry_max_ms) / 5 * 4;
        }
    }
}
