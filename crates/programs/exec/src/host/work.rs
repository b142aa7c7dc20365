//! The commands of a slot.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::web::Visitor;
use smr_wire::{ClientId, Slot, Timestamp};

use super::rules::SlotRules;

/// The commands of a decided slot.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct SlotWork {
    /// The decided slot.
    pub slot: Slot,
    /// The agreed time of the slot.
    pub time: Timestamp,
    /// Digest of the history up to the slot. It seeds the random numbers of the commands.
    pub seed: Digest,
    /// The commands, in their agreed order.
    pub commands: Vec<HostCommand>,
    /// Whether due delayed commands start before these commands.
    pub timers: bool,
    /// Whether a fill marker follows the commands. It ends the scheduler's round, so that earlier commands do
    /// not wait for later slots. A replica orders one when
    /// [`Scheduler::is_starving`](smr_scheduler::Scheduler::is_starving) has held for a while.
    pub fill: bool,
    /// What the log has decided besides the commands.
    pub rules: SlotRules,
}

/// A command of a client.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct HostCommand {
    /// The client that signed the command.
    pub caller: ClientId,
    /// The bytes that the application parses, behind the [visitor](HostCommand::split) if there is one.
    pub command: Vec<u8>,
}

impl HostCommand {
    /// A command from the web.
    #[must_use]
    pub fn of_visitor(visitor: &Visitor, command: &[u8]) -> HostCommand {
        HostCommand { caller: visitor.identity.id(), command: visitor.before(command) }
    }

    /// The visitor, and the bytes that the application parses.
    #[must_use]
    #[inline]
    pub fn split(&self) -> (Option<Visitor>, &[u8]) {
        Visitor::split(self.caller, &self.command)
    }
}
