//! What the administrator can do to timers.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_state::hosting::{KeyedTimer, TimerPages};
use smr_state::{Timer, TimerState};
use smr_wire::Timestamp;

/// An action on all timers of a selection. The log contains its encoding.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct TimerChange {
    /// What happens to the timers.
    pub action: TimerAction,
    /// The timers.
    pub selection: TimerSelection,
}

impl TimerChange {
    /// Whether `timer` is selected, and not yet in the state that the action gives it.
    #[must_use]
    pub fn affects(&self, timer: &Timer) -> bool {
        self.selection.includes(timer)
            && match self.action {
                TimerAction::Retry => timer.state != TimerState::Scheduled,
                TimerAction::Cancel => true,
                TimerAction::Park => !timer.state.is_parked(),
                TimerAction::SetBack { .. } => timer.set.is_some(),
            }
    }

    /// As [`TimerChange::affects`], in a batch at `now`. Only a timer from the wrong time was set after
    /// `now`, so none moves twice.
    pub(super) fn affects_at(&self, timer: &Timer, now: Timestamp) -> bool {
        self.affects(timer) && (self.set_back_ms().is_none() || timer.set > Some(now))
    }

    /// How far the agreed time has gone back, if that is the change.
    pub(crate) fn set_back_ms(&self) -> Option<u64> {
        if let TimerAction::SetBack { by_ms } = self.action { Some(by_ms) } else { None }
    }
}

/// What happens to a timer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TimerAction {
    /// It is scheduled again, and keeps its time.
    Retry,
    /// It is removed.
    Cancel,
    /// It is parked.
    Park,
    /// The agreed time has gone back. Timers and leases from the wrong time keep their remaining delays, and
    /// waiting commands expire. It must be in the first slot with tasks after a checkpoint.
    #[serde(skip)]
    SetBack {
        /// How far it has gone back.
        by_ms: u64,
    },
}

impl TimerAction {
    /// Gives a removed timer its new state, unless it is cancelled.
    pub(super) fn put_back(self, mut keyed: KeyedTimer, pages: &mut TimerPages) {
        keyed.timer.state = match self {
            TimerAction::Retry => TimerState::Scheduled,
            TimerAction::Cancel => return,
            TimerAction::SetBack { by_ms } => return pages.put_earlier(keyed, by_ms),
            TimerAction::Park => TimerState::parked(&"the administrator parked it"),
        };
        pages.put_back(&keyed);
    }
}

/// The timers that meet all of these conditions. The default selects every timer.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct TimerSelection {
    /// Its name is this one.
    pub name: Option<String>,
    /// Its name begins with this.
    pub prefix: String,
    /// Its [verb](Timer::verb) is one of these, if there are any.
    pub verbs: Vec<String>,
    /// Its state is one of these, if there are any.
    pub states: Vec<TimerStateKind>,
}

impl TimerSelection {
    /// Whether `timer` meets the conditions.
    #[must_use]
    pub fn includes(&self, timer: &Timer) -> bool {
        self.includes_name(&timer.name)
            && (self.verbs.is_empty() || self.verbs.iter().any(|verb| *verb == timer.verb()))
            && (self.states.is_empty() || self.states.contains(&TimerStateKind::of(&timer.state)))
    }

    pub(super) fn includes_name(&self, name: &str) -> bool {
        self.name.as_ref().is_none_or(|own| own == name) && name.starts_with(&self.prefix)
    }
}

/// A [`TimerState`] without its details. Those that need attention sort first.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Debug,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum TimerStateKind {
    /// [`TimerState::Parked`].
    Parked,
    /// [`TimerState::Waiting`] or [`TimerState::Paused`].
    Waiting,
    /// [`TimerState::Scheduled`].
    Scheduled,
}

impl TimerStateKind {
    /// The kind of `state`.
    #[must_use]
    pub fn of(state: &TimerState) -> TimerStateKind {
        match state {
            TimerState::Scheduled => TimerStateKind::Scheduled,
            TimerState::Parked { .. } => TimerStateKind::Parked,
            // For room, or for the end of a pause.
            _ => TimerStateKind::Waiting,
        }
    }

    /// Its name in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            TimerStateKind::Parked => "parked",
            TimerStateKind::Waiting => "waiting",
            TimerStateKind::Scheduled => "scheduled",
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_wire::{ClientId, Timestamp};

    use super::*;

    #[test]
    fn a_verb_selects_a_timer_that_has_it_in_quotes() {
        let selection = TimerSelection { verbs: vec!["buy".to_owned()], ..TimerSelection::default() };
        let caller = ClientId(smr_crypto::PublicKey([7; 32]));
        let timer = |command: &str| Timer::scheduled("", Timestamp(0), caller, command.into());
        let selected = ["buy 1", r#""buy" 1"#, "buyer 1"].map(|it| selection.includes(&timer(it)));
        assert_eq!(selected, [true, true, false]);
    }
}
