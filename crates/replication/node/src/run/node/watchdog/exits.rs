//! Finds a tentative slot that kills the replica, as a Rust program can. A pure value, which outlives the
//! process in a file.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_exec::SlotWork;
use smr_exec::host::tentative::Root;
use smr_state::call::Call;
use smr_wire::{ConfigurationNumber, Slot};

/// Exits in one slot after which it is fatal. The first may have a cause outside of the program.
const EXITS_MAX: u32 = 2;

#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(super) struct Exits {
    /// The slot that the host executes.
    pub(super) executing: Option<Attempt>,
    suspect: Option<Suspected>,
}

/// A slot, and enough of its tasks to recognise them in another one.
#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Attempt {
    pub(super) slot: Slot,
    configuration: ConfigurationNumber,
    has_timers: bool,
    first_command: Option<Digest>,
}

/// The slot in which the replica has last exited.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
struct Suspected {
    attempt: Attempt,
    exits: u32,
    /// The first two that it has started, if it has no commands.
    timers: Vec<Root>,
}

impl Attempt {
    pub(super) fn of(work: &SlotWork, configuration: ConfigurationNumber) -> Attempt {
        let first_command = work.commands.first().map(|first| Call::of(first.caller, &first.command).command);
        Attempt { slot: work.slot, configuration, has_timers: work.timers, first_command }
    }

    /// Trusted cores exit with their replicas. The restart certificate aborts the slot without a verdict,
    /// and its tasks return at the head of the next configuration.
    fn repeats(&self, earlier: &Attempt) -> bool {
        self.configuration > earlier.configuration
            && match earlier.first_command {
                None => earlier.has_timers == self.has_timers,
                first => first == self.first_command,
            }
    }
}

impl Exits {
    /// Counts the exit of the process that has left this value.
    pub(super) fn restart(&mut self) {
        let Some(attempt) = self.executing.take() else { return };
        match &mut self.suspect {
            Some(suspect) if suspect.attempt.slot == attempt.slot => {
                suspect.exits = suspect.exits.saturating_add(1);
            }
            other => *other = Some(Suspected { attempt, exits: 1, timers: Vec::new() }),
        }
    }

    /// If the next slot for the host is fatal: the number of exits, and its only timer.
    pub(super) fn judge(&mut self, next: Attempt) -> Option<(u32, Option<Root>)> {
        let suspect = self.suspect.as_mut()?;
        if next.slot > suspect.attempt.slot && next.repeats(&suspect.attempt) {
            suspect.attempt = next;
            suspect.timers.iter_mut().for_each(|timer| timer.place.slot = next.slot);
        }
        let timer = suspect.timers.first().filter(|_| suspect.timers.len() == 1);
        (next.slot == suspect.attempt.slot && suspect.exits >= EXITS_MAX)
            .then(|| (suspect.exits, timer.cloned()))
    }

    /// Notes a timer that starts in `slot`. Returns whether this value has changed.
    pub(super) fn note_timer(&mut self, slot: Slot, timer: impl FnOnce() -> Root) -> bool {
        let Some(Suspected { attempt, timers, .. }) = &mut self.suspect else { return false };
        let is_wanted = attempt.slot == slot && attempt.first_command.is_none() && timers.len() < 2;
        if is_wanted {
            timers.push(timer());
            timers.dedup();
        }
        is_wanted
    }

    pub(super) fn executed(&mut self, slot: Slot) {
        self.suspect.take_if(|suspect| suspect.attempt.slot <= slot);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(slot: u64, configuration: u32) -> Attempt {
        let (slot, configuration) = (Slot(slot), ConfigurationNumber(configuration));
        Attempt { slot, configuration, has_timers: false, first_command: Some(Digest([1; 32])) }
    }

    /// After an exit in each slot, and a replay of the one before it.
    fn after(slots: &[u64]) -> Exits {
        let mut exits = Exits::default();
        for slot in slots {
            exits.executed(Slot(slot - 1));
            exits.executing = Some(attempt(*slot, 0));
            exits.restart();
        }
        exits
    }

    #[test]
    fn only_a_slot_with_two_exits_is_fatal() {
        assert_eq!(after(&[7]).judge(attempt(7, 0)), None);
        assert_eq!(after(&[6, 7]).judge(attempt(7, 0)), None);
        let mut exits = after(&[7, 7]);
        assert_eq!([6, 7, 8].map(|slot| exits.judge(attempt(slot, 0))), [None, Some((2, None)), None]);
        exits.executed(Slot(7));
        assert_eq!(exits.judge(attempt(7, 0)), None);
    }

    #[test]
    fn tasks_keep_their_exits_across_a_restart_certificate() {
        let mut exits = after(&[7, 7]);
        assert_eq!(exits.judge(Attempt { first_command: None, ..attempt(9, 1) }), None);
        assert_eq!([9, 10].map(|slot| exits.judge(attempt(slot, 1))), [Some((2, None)), None]);
    }
}
