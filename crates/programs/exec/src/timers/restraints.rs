//! The due timers that the log keeps from starting: culprits, and those in quarantine.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_state::call::{Scope, digest_of};
use smr_state::{Timer, TimerState};
use smr_wire::Timestamp;

/// A timer that was the culprit of an earlier slot, which began with the same state.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ParkedTimer {
    /// Its index among the timers that the slot starts.
    pub index: u32,
    /// The timer at that index is parked only if it has this
    /// [`Call::command`](smr_state::call::Call::command).
    pub command: Option<Digest>,
    /// For the operator. `None` if no mistake is proven: then the timer is only postponed.
    pub reason: Option<String>,
}

/// The delay of a timer whose result too few replicas have confirmed, in ms.
pub(super) const POSTPONED_MS: u64 = 60_000;

/// Judges the due timers of one slot, in their order.
#[derive(Debug)]
pub(crate) struct Restraints<'a> {
    /// The culprits that were not found yet.
    parked: Vec<&'a ParkedTimer>,
    pauses: &'a Pauses,
    /// The number of timers that the slot has paused.
    paused: usize,
}

impl<'a> Restraints<'a> {
    pub(crate) fn new(parked: &'a [ParkedTimer], pauses: &'a Pauses) -> Restraints<'a> {
        Restraints { parked: parked.iter().collect(), pauses, paused: 0 }
    }

    pub(super) fn pauses(&self) -> &Pauses {
        self.pauses
    }

    /// The new state of the timer that would start with `index`. `None` if it may run.
    pub(super) fn judge(&mut self, timer: &Timer, index: usize, now: Timestamp) -> Option<TimerState> {
        let pause =
            self.pauses.0.iter().find(|it| now < it.until && it.scope.covers(timer.caller, &timer.command));
        // The quarantine that a culprit causes covers it, and maybe timers that started before it. If it
        // were only paused, it would fail again after each pause.
        let is_it = |parked: &&ParkedTimer| match parked.command {
            Some(command) => {
                (index..=index + self.paused).contains(&(parked.index as usize))
                    && command == digest_of(&timer.command)
            }
            None => parked.index as usize == index && pause.is_none(),
        };
        if let Some(found) = self.parked.iter().position(is_it) {
            return Some(
                self.parked.remove(found).reason.as_ref().map_or(TimerState::Scheduled, TimerState::parked),
            );
        }
        self.paused += usize::from(pause.is_some());
        pause.map(|pause| TimerState::Paused { scope: pause.digest })
    }
}

/// The scopes whose timers wait. Each slot brings them, so they are no part of the host's state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pauses(Vec<Pause>);

#[derive(Clone, Debug)]
struct Pause {
    scope: Scope,
    digest: Digest,
    until: Timestamp,
}

impl Pauses {
    pub(crate) fn new(all: &[(Scope, Timestamp)]) -> Pauses {
        Pauses(
            all.iter()
                .cloned()
                .map(|(scope, until)| Pause { digest: scope.digest(), scope, until })
                .collect(),
        )
    }

    /// The end of the pause whose scope has this digest.
    pub(super) fn end(&self, scope: Digest) -> Option<Timestamp> {
        self.0.iter().filter(|pause| pause.digest == scope).map(|pause| pause.until).max()
    }
}
