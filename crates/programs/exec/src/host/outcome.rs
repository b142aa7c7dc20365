//! The outcomes of commands.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Slot;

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
    Task(#[from] smr_scheduler::Fault),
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
    /// the command stays. An atomic command never gets it: it waits for a slot with room.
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
    /// The command may write, but its client [may only read](super::SlotRules::readers), or the state
    /// [exceeds its limit](super::SlotRules::over_limit). It has had no effect.
    #[error("{}", smr_wire::client::READS_ONLY)]
    ReadsOnly = 6,
    /// The deadline of the command passed before it began, or while it waited. It has had no effect.
    #[error("{}", smr_wire::client::EXPIRED)]
    Expired,
    /// The state had exceeded its limit when the command wanted to grow it. It has had no effect.
    #[error("{}", smr_wire::client::STATE_FULL)]
    StateFull,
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
