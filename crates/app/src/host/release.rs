//! The trial before a release, on hosts that have only a copy of the state. A service, `smrcloud try` and the
//! test kit take the same steps:
//!
//! ```text
//!   first_to_reverse (next program) --> reverse (current program) --> check_reversed (next program)
//!                  \---none---------------------------------------------> rehearse (next program)
//! ```
//!
//! Each error is a reason for the operator.

use smr_crypto::Digest;
use smr_wire::{Slot, Timestamp};

use super::{
    AnyHost, CommandFault, CommandOutcome, HostEvent, HostState, JsonNumbers, Rulings, SlotRules, SlotWork,
    Strategy,
};
use crate::application::Application;
use crate::application::declared::Origin;
use crate::state::{Chunk, Section, shown};

/// A host whose commands run.
pub trait Driven {
    /// The host itself.
    fn host(&self) -> &dyn AnyHost;

    /// Waits for its next event. `None` if its commands wait for a later slot.
    ///
    /// # Errors
    /// The host will report nothing more.
    fn event(&mut self) -> Result<Option<HostEvent>, String>;
}

/// A copy of the state, and the circumstances of its next slot.
#[derive(Clone, Debug)]
pub struct StateCopy {
    /// The last slot that it includes.
    pub slot: Slot,
    /// The chunks of a host and its application.
    pub chunks: Vec<Chunk>,
    /// Delayed commands start if they are due at this time.
    pub time: Timestamp,
    /// As [`SlotWork::seed`].
    pub seed: Digest,
    /// As [`SlotRules::json_numbers`].
    pub json_numbers: JsonNumbers,
}

/// The whole trial in one process. Returns the chunks with which the next program begins. Both hosts need a
/// restore afterwards.
///
/// # Errors
/// The release is refused.
pub fn trial(
    current: &mut dyn Driven,
    next: &mut dyn Driven,
    mut copy: StateCopy,
) -> Result<Vec<Chunk>, String> {
    if let Some(first) = first_to_reverse(next.host(), &copy.chunks)? {
        let reversed = reverse(current, &copy, &first)?;
        check_reversed(next.host(), &copy.chunks, &reversed)?;
        copy.chunks = reversed;
    }
    rehearse(next, &copy)?;
    Ok(copy.chunks)
}

/// The oldest migration that the current program has to reverse, if `next` is an earlier version.
///
/// # Errors
/// The migrations of `next` contradict those that the state has recorded.
pub fn first_to_reverse(next: &dyn AnyHost, chunks: &[Chunk]) -> Result<Option<String>, String> {
    next.containers().map_or(Ok(None), |state| state.first_to_reverse(of_application(chunks)))
}

/// The state without the migration `first` and the later ones.
///
/// # Errors
/// One of them has no reverse, or fails.
pub fn reverse(current: &mut dyn Driven, copy: &StateCopy, first: &str) -> Result<Vec<Chunk>, String> {
    restore(current, copy)?;
    let mut rules = SlotRules::new(copy.json_numbers);
    rules.reverses = Some(first.into());
    let work = copy.work(copy.slot.next());
    current.host().execute_under(work, rules).map_err(|error| error.to_string())?;
    current.host().checkpoint(copy.slot.next(), Strategy::Rolling).map_err(|error| error.to_string())?;
    loop {
        match current.event()? {
            Some(HostEvent::Checkpointed { state, .. }) => {
                current.host().migration_progress().failure.map_or(Ok(()), Err)?;
                return Ok(Section::flat(&state.sections().map_err(|error| error.to_string())?));
            }
            None | Some(HostEvent::Executed { .. }) => {}
            Some(other) => {
                let failure = current.host().migration_progress().failure;
                return Err(failure.unwrap_or_else(|| format!("the application reported {other:?}")));
            }
        }
    }
}

/// Checks that `next` is the earlier version that it seems to be.
///
/// # Errors
/// It would lose sight of its entries by the reversal.
pub fn check_reversed(next: &dyn AnyHost, current: &[Chunk], reversed: &[Chunk]) -> Result<(), String> {
    let (current, reversed) = (of_application(current), of_application(reversed));
    match next.containers().and_then(|state| state.renamed_away(current, reversed)) {
        None => Ok(()),
        Some(container) => Err(format!(
            "it uses `{container}`, but lacks the migration that gave the container this name; keep all \
             migrations that have run"
        )),
    }
}

/// Restores and migrates the copy, [examines](AnyHost::examine) it, and runs its waiting and due commands.
///
/// # Errors
/// The program cannot continue with this state.
pub fn rehearse(next: &mut dyn Driven, copy: &StateCopy) -> Result<(), String> {
    restore(next, copy)?;
    next.host().examine(&copy.chunks)?;
    let mut work = SlotWork { timers: true, ..copy.work(copy.slot.next()) };
    loop {
        let slot = work.slot;
        next.host()
            .execute_under(work, SlotRules::new(copy.json_numbers))
            .map_err(|error| error.to_string())?;
        match next.event()? {
            Some(HostEvent::Executed { late, .. }) => {
                return late.into_iter().try_for_each(|late| match late.outcome {
                    CommandOutcome::Fault(CommandFault::Task(fault)) => {
                        Err(format!("it fails at the command that waits since slot {}: {fault}", late.slot))
                    }
                    _ => Ok(()),
                });
            }
            Some(other) => return Err(format!("the application reported {other:?}")),
            None => work = copy.work(slot.next()),
        }
    }
}

fn restore(driven: &mut dyn Driven, copy: &StateCopy) -> Result<(), String> {
    driven.host().restore(copy.slot, copy.chunks.clone());
    loop {
        if let Some(HostEvent::Restored { slot, result }) = driven.event()? {
            let unreadable = |why| format!("it cannot read the state after slot {slot}: {why}");
            return result
                .map_err(|why| driven.host().migration_progress().failure.unwrap_or(unreadable(why)));
        }
    }
}

/// Empty if the chunks are no state of a host. The restore reports that.
fn of_application(chunks: &[Chunk]) -> &[Chunk] {
    HostState::read(chunks).map(|(_, application)| application).unwrap_or_default()
}

impl StateCopy {
    fn work(&self, slot: Slot) -> SlotWork {
        let StateCopy { time, seed, .. } = *self;
        SlotWork {
            slot,
            time,
            seed,
            commands: Vec::new(),
            timers: false,
            fill: true,
            rulings: Rulings::default(),
        }
    }
}

/// Fails at the first waiting or delayed command in `chunks` that `application` would refuse.
pub(super) fn check_pending(application: &impl Application, chunks: &[Chunk]) -> Result<(), String> {
    let (pending, _) = HostState::read(chunks).map_err(|error| error.to_string())?;
    let check = |kind: &str, origin, command: &[u8]| {
        let refused = |why| format!("it does not take the {kind} command {}: {why}", shown(command));
        application.check_command(command, origin).map_err(refused)
    };
    pending.waiting().try_for_each(|waiting| check("waiting", Origin::Client, waiting.command))?;
    pending.timers().try_for_each(|timer| check("delayed", Origin::Program, &timer.command))
}
