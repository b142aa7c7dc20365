//! Calls with an idempotency key; see [`smr_wire::idempotency`]. Such a call carries its header in the bytes
//! of its command, also in [`Unknown`](crate::Unknown), so that no repeat can lose the key.

use smr_wire::client::{CommandId, TimedCommand};
use smr_wire::idempotency::KeyHeader;
use smr_wire::{Command, Timestamp};

use super::{Caller, Invocation};

/// The time at which acknowledgements expire.
pub(super) const AT_ONCE: Timestamp = Timestamp(0);

impl Invocation {
    pub(super) fn call_keyed(&mut self, mut caller: Caller, bytes: Vec<u8>) {
        caller.is_keyed = true;
        if KeyHeader::split(&bytes).is_some_and(|(header, _)| header == KeyHeader::acknowledging()) {
            caller.expires = AT_ONCE;
        }
        self.call(caller, bytes);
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
