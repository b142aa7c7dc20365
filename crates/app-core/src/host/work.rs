//! The commands of a slot, and their outcomes.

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
    /// [`Scheduler::is_starving`](smr_uds::Scheduler::is_starving) has held for a while.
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

/// The outcome of a command that has waited on a condition.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct LateOutcome {
    /// The slot that decided the command.
    pub slot: Slot,
    /// The index of the command in that slot.
    pub position: u32,
    /// Its outcome.
    pub outcome: CommandOutcome,
}

impl LateOutcome {
    /// The position of an encoded [`Push`](smr_wire::stream::Push), which belongs to no command. Only
    /// applications with readable streams have such outcomes.
    pub const PUSH: u32 = u32::MAX;

    /// As [`LateOutcome::PUSH`], for a stream that the web can read.
    pub const EXPOSED_PUSH: u32 = u32::MAX - 1;

    /// Whether it has one of these positions.
    #[must_use]
    pub fn is_push(&self) -> bool {
        self.position == LateOutcome::PUSH || self.is_exposed_push()
    }

    /// Whether it is a push that a public gateway may get.
    #[must_use]
    pub fn is_exposed_push(&self) -> bool {
        self.position == LateOutcome::EXPOSED_PUSH
    }
}

/// The outcome of a command. It is equal on all replicas.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum CommandOutcome {
    /// The reply of the application.
    Answer(Vec<u8>),
    /// The command has no reply, for this reason.
    Fault(CommandFault),
}

/// The reason why a command has no reply. The digests in logs cover its encoding and its text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum CommandFault {
    /// The command panicked or violated a rule of the scheduler.
    #[error("the application failed at this command: {0}")]
    Task(#[from] smr_uds::Fault),
    /// The reply was dropped because of its length. The effect of the command stays.
    #[error(
        "the reply has {bytes} bytes, but at most {bytes_max} are allowed; the command has had its effect"
    )]
    ReplyTooLong {
        /// Bytes of the reply.
        bytes: u64,
        /// The setting [`HostConfig::reply_bytes_max`](super::HostConfig::reply_bytes_max).
        bytes_max: u32,
    },
    /// The replies of the slot exceeded their common limit, and this one was among the largest. The effect of
    /// the command stays.
    #[error(
        "the replies of this slot are too large together; this one was dropped, but the command has had its effect"
    )]
    CrowdedOut,
    /// The command computed for too long without an operation on a lock, or did millions of them.
    #[error("the application failed at this command: it computed without end, and was stopped")]
    Endless,
    /// The command read an entry that is marked, because the replicas once had different values for it.
    #[error("the application failed at this command: it read a value on which the replicas differ")]
    ReadsDiffering,
    /// The command may write, but its client [may only read](SlotRules::readers), or the state
    /// [exceeds its limit](SlotRules::over_limit). It has had no effect.
    #[error("{}", smr_wire::client::READS_ONLY)]
    ReadsOnly = 6,
    /// The deadline of the command passed before it began, or while it waited. It has had no effect.
    #[error("{}", smr_wire::client::EXPIRED)]
    Expired,
}

#[cfg(test)]
mod tests {
    use super::CommandFault::{CrowdedOut, Endless, Expired, ReadsDiffering, ReadsOnly};

    #[test]
    fn faults_have_the_bytes_that_the_digests_in_logs_cover() {
        assert_eq!(
            smr_wire::encode(&[CrowdedOut, Endless, ReadsDiffering, ReadsOnly, Expired]),
            [2, 3, 4, 6, 7]
        );
    }
}
