//! Calls with an idempotency key; see [`smr_wire::idempotency`]. Such a call carries its header in the bytes
//! of its command, also in [`Unknown`](crate::Unknown), so that no repeat can lose the key.

use smr_wire::client::{CommandId, TimedCommand};
use smr_wire::idempotency::KeyHeader;
use smr_wire::{Command, RequestNumber, Slot, Timestamp};

use super::{Caller, Effect, Invocation, Session, Ticket, Waiting};
use crate::outcome::{Certified, Failure, NO_KEYS};

/// Age from which a session that was opened before release 0.3.0 no longer shows that the service keeps no
/// keys, in ms. The client then opens another one.
const EARLIER_RULES_MS: u64 = 60_000;

/// The time at which acknowledgements expire.
pub(super) const AT_ONCE: Timestamp = Timestamp(0);

impl Invocation {
    /// As [`Event::CallWithin`](super::Event::CallWithin), for a command with a key. The call proceeds with
    /// the next [`Invocation::step`].
    pub fn call_once(
        &mut self,
        clock: Timestamp,
        ticket: Ticket,
        header: &KeyHeader,
        command: &[u8],
        limit_ms: u64,
    ) {
        self.clock = clock;
        self.call_keyed(self.caller(ticket, limit_ms), header.before(command));
    }

    /// A call that sends nothing. It ends with an empty answer without a proof if the service keeps keys.
    pub(crate) fn ask_for_keys(&mut self, clock: Timestamp, ticket: Ticket, limit_ms: u64) {
        self.clock = clock;
        self.call_keyed(self.caller(ticket, limit_ms), Vec::new());
    }

    pub(super) fn call_keyed(&mut self, mut caller: Caller, bytes: Vec<u8>) {
        caller.is_keyed = true;
        if KeyHeader::split(&bytes).is_some_and(|(header, _)| header == KeyHeader::acknowledging()) {
            caller.expires = AT_ONCE;
        }
        self.call(caller, bytes);
    }

    /// Ends the waiting calls that the id of the session answers.
    pub(super) fn check_keyed(&mut self) {
        let Session::Open { id, opened, .. } = self.session else { return };
        // A caller that asks again needs the time of the opening for its deadline.
        if !id.is_of_0_3() && self.clock.since(opened) > EARLIER_RULES_MS && !self.is_doubtful {
            self.close_session();
            self.session = Session::None;
            return;
        }
        self.has_keyed = false;
        let ends = |call: &Waiting| call.caller.is_keyed && (!id.is_of_0_3() || call.command.is_empty());
        while let Some(at) = self.waiting.iter().position(ends) {
            let Waiting { caller, command } = self.waiting.remove(at).expect("it was just found");
            self.waiting_bytes -= command.len() as u64;
            let result = if id.is_of_0_3() {
                Ok(Certified { outcome: Vec::new(), slot: Slot(0), number: RequestNumber(0) })
            } else {
                Err(Failure::Forbidden { why: NO_KEYS })
            };
            self.effects.push(Effect::Done { ticket: caller.ticket, result });
        }
    }

    /// Sends a command again under a new number, since the `earlier` one has freed their key.
    pub(super) fn replace(&mut self, earlier: CommandId, caller: Caller, bytes: &[u8]) {
        self.enqueue(caller, changed(bytes, |header| header.replaces = earlier));
    }
}

/// A command with a key, and with this deadline in its header.
pub(super) fn timed(Command { number, bytes }: Command, deadline_ms: u64) -> TimedCommand {
    TimedCommand::with_key(Command {
        number,
        bytes: changed(&bytes, |header| header.deadline_ms = deadline_ms),
    })
}

fn changed(bytes: &[u8], change: impl FnOnce(&mut KeyHeader)) -> Vec<u8> {
    let (mut header, command) = KeyHeader::split(bytes).expect("a call with a key has a header");
    change(&mut header);
    header.before(command)
}
