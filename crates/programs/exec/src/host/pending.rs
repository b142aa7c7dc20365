//! A pending command as plain data, as snapshots contain it.

use std::io;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::Place;
use smr_wire::web::Visitor;
use smr_wire::{ClientId, Timestamp};

use super::times::Times;
use super::work::HostCommand;
use crate::application::{Application, Context, Surroundings, declared};

/// The position of the task that starts the timers of a slot.
pub(super) const TIMERS_POSITION: u32 = u32::MAX;

/// A pending command with its client and position.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct PendingCommand {
    /// Unique in the history of the service.
    pub(super) place: Place,
    /// The client of the command, or of the command that started it.
    pub(super) caller: ClientId,
    /// `None` for timers, and for clients with a key of their own.
    pub(super) visitor: Option<Arc<Visitor>>,
    /// The bytes that the application parses.
    pub(super) command: Vec<u8>,
    /// `None` for a command without limits on its waits, such as a further one. Checkpoints contain it behind
    /// all commands.
    pub(super) times: Option<Times>,
    /// Checkpoints need not contain it: a command that waits has begun, so it is allowed.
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
    /// A client's command. Only this splits off a visitor. A user may choose the bytes of a further command,
    /// and could give itself roles there.
    #[inline]
    pub(super) fn of_client(place: Place, given: HostCommand) -> PendingCommand {
        let (Some(visitor), command) = given.split() else {
            return PendingCommand::child(place, given.caller, given.command);
        };
        let pending = PendingCommand::child(place, given.caller, command.to_vec());
        PendingCommand { visitor: Some(Arc::new(visitor)), ..pending }
    }

    /// A command that another one starts.
    pub(super) fn child(place: Place, caller: ClientId, command: Vec<u8>) -> PendingCommand {
        PendingCommand { place, caller, visitor: None, command, times: None, allowed: Allowed::All }
    }

    #[inline]
    pub(super) fn context(&self, now: Timestamp, surroundings: Arc<dyn Surroundings>) -> Context {
        Context::hosted(self.caller, now, self.place.clone(), surroundings)
            .with_visitor(self.visitor.clone())
            .decided_at(self.times.map_or(now, |times| times.decided))
    }
}

/// Only the commands of clients wait. Each is stored as the host got it.
impl BorshSerialize for PendingCommand {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        let joined = self.visitor.as_ref().map(|visitor| visitor.before(&self.command));
        (&self.place, self.caller, joined.as_ref().unwrap_or(&self.command)).serialize(writer)
    }
}

impl BorshDeserialize for PendingCommand {
    fn deserialize_reader<R: io::Read>(reader: &mut R) -> io::Result<PendingCommand> {
        let (place, given) = BorshDeserialize::deserialize_reader(reader)?;
        Ok(PendingCommand::of_client(place, given))
    }
}
