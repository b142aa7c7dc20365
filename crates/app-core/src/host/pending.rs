//! A pending command as plain data, as snapshots contain it.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::ClientId;

use super::times::Times;
use crate::application::{Application, Context, Place, declared};

/// The position of the task that starts the timers of a slot.
pub(super) const TIMERS_POSITION: u32 = u32::MAX;

/// A pending command with its client and position.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct PendingCommand {
    /// Unique in the history of the service.
    pub(super) place: Place,
    /// The client of the command, or of the command that started it.
    pub(super) caller: ClientId,
    /// The bytes that the application parses.
    pub(super) command: Vec<u8>,
    /// `None` if the slot came without deadlines. Checkpoints contain it behind all commands, because their
    /// first form has no place for it.
    #[borsh(skip)]
    pub(super) times: Option<Times>,
    /// Checkpoints need not contain it: a command that waits has begun, so it is allowed.
    #[borsh(skip)]
    pub(super) allowed: Allowed,
}

/// The kinds of commands that may begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Allowed {
    #[default]
    All,
    /// The state exceeds its limit.
    ReadingOrFreeing,
    /// The client may only read.
    Reading,
}

impl Allowed {
    pub(super) fn includes(self, application: &impl Application, ctx: &Context, command: &[u8]) -> bool {
        match self {
            Allowed::All => true,
            Allowed::ReadingOrFreeing => {
                declared::only_reads(application, ctx, command)
                    || declared::frees_space(application, ctx, command)
            }
            Allowed::Reading => declared::only_reads(application, ctx, command),
        }
    }

    pub(super) fn includes_verb(self, verb: &smr_wire::stream::Verb) -> bool {
        match self {
            Allowed::All => true,
            Allowed::ReadingOrFreeing => !verb.sets_aside(),
            Allowed::Reading => verb.only_reads(),
        }
    }

    pub(super) fn includes_delivery(self, verb: &smr_wire::delivery::Verb) -> bool {
        match self {
            Allowed::All => true,
            Allowed::ReadingOrFreeing => !matches!(verb, smr_wire::delivery::Verb::Skip { .. }),
            Allowed::Reading => verb.only_reads(),
        }
    }
}

impl PendingCommand {
    /// A command that another one starts.
    pub(super) fn child(place: Place, caller: ClientId, command: Vec<u8>) -> PendingCommand {
        PendingCommand { place, caller, command, times: None, allowed: Allowed::All }
    }
}
