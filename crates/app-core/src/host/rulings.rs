//! What the log has decided about single commands.

use std::collections::BTreeSet;
use std::io;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Slot;

use super::tentative::Supervision;
use super::times::Deadlines;
use crate::application::{JsonNumbers, Place};
use crate::behaviour::Behaviour;
use crate::timers::TimerRules;

/// Decisions that take effect in a slot.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Rulings {
    /// Commands in the block of the slot that would never end. They end before they begin.
    pub stops: Vec<Place>,
    /// Entries that become equal on all replicas before the slot's commands.
    pub corrections: Vec<Correction>,
    /// With deadlines, even if no command of the slot has one, its commands know their times: a command that
    /// waits at its deadline ends with [`super::CommandFault::Expired`], and its own waits may have limits.
    /// Services give them from release 0.2.0 on.
    pub deadlines: Option<Deadlines>,
    /// The slot's commands whose clients may only read, by position. Those that may write end with
    /// [`super::CommandFault::ReadsOnly`].
    pub readers: BTreeSet<u32>,
}

/// The rules of a slot since release 0.3.0. Programs build [`Rulings`] with literals, so that type gets no
/// further field. The default is the behaviour of earlier releases.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct SlotRules {
    /// The commands of clients that may write while the state exceeds its limit, by position. Those that may
    /// write and do not [free space](crate::Application::frees_space) end with
    /// [`super::CommandFault::ReadsOnly`], and their clients get [`smr_wire::client::STATE_FULL`].
    pub over_limit: BTreeSet<u32>,
    /// Applies to all commands in the block of the slot, also to those that an earlier slot has decided.
    pub json_numbers: JsonNumbers,
    /// Whether this replica is known to have executed the slot before. It changes no result.
    pub is_replay: bool,
    /// Whether the slot is the first of a release. Migrations take effect in it, also without commands.
    pub begins_release: bool,
    /// After the slot, this migration and all later ones are reversed. Checkpoints have the reversed state
    /// until a slot has a command or begins a release.
    pub reverses: Option<Box<str>>,
    /// `None` if it follows from the numbers. Programs for release 0.3.0 set only those.
    pub(crate) behaviour: Option<Behaviour>,
    /// The default before release 0.4.0.
    pub timers: TimerRules,
    #[doc(hidden)]
    pub supervision: Supervision,
}

impl SlotRules {
    /// As [`SlotRules::of`], with the first behaviour that has such numbers.
    #[must_use]
    pub fn new(json_numbers: JsonNumbers) -> SlotRules {
        SlotRules { json_numbers, ..SlotRules::default() }
    }

    /// The rules of a slot while the state is within its limit.
    #[must_use]
    pub fn of(behaviour: Behaviour) -> SlotRules {
        SlotRules {
            behaviour: (behaviour >= Behaviour::V0_4_0).then_some(behaviour),
            ..SlotRules::new(behaviour.json_numbers())
        }
    }

    /// Applies to all commands in the block of the slot, also to those that an earlier slot has decided.
    #[must_use]
    pub fn behaviour(&self) -> Behaviour {
        self.behaviour.unwrap_or(self.json_numbers.into())
    }
}

/// Programs of two releases exchange recorded slots. So earlier behaviours keep the bytes of release 0.3.0,
/// which has the numbers in the place of the behaviour.
impl BorshSerialize for SlotRules {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        let SlotRules { over_limit, is_replay, begins_release, reverses, timers, .. } = self;
        (over_limit, self.behaviour(), is_replay, begins_release, reverses).serialize(writer)?;
        if self.behaviour() >= Behaviour::V0_4_0 {
            (timers, &self.supervision).serialize(writer)
        } else {
            Ok(())
        }
    }
}

impl BorshDeserialize for SlotRules {
    fn deserialize_reader<R: io::Read>(reader: &mut R) -> io::Result<SlotRules> {
        let (over_limit, behaviour, is_replay, begins_release, reverses) =
            BorshDeserialize::deserialize_reader(reader)?;
        let mut rules =
            SlotRules { over_limit, is_replay, begins_release, reverses, ..SlotRules::of(behaviour) };
        if behaviour > Behaviour::LATEST {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "a slot has the rules of a later release",
            ));
        }
        if behaviour >= Behaviour::V0_4_0 {
            (rules.timers, rules.supervision) = BorshDeserialize::deserialize_reader(reader)?;
        }
        Ok(rules)
    }
}

/// An entry that a command wrote differently on the replicas. It changes only where that write was the last.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Correction {
    /// The slot in whose block the command ran.
    pub block: Slot,
    /// The command.
    pub place: Place,
    /// The name of the table.
    pub table: String,
    /// The encoded key.
    pub key: Vec<u8>,
    /// The encoded value, or `Some(None)` to remove the entry. `None` if too few replicas agree: commands
    /// that read the entry then end with a fault.
    pub value: Option<Option<Vec<u8>>>,
}

#[cfg(test)]
mod tests {
    use smr_wire::encode;

    use super::*;
    use crate::timers::{TimerAction, TimerChange, TimerSelection};

    #[test]
    fn encoded_rules_of_release_0_3_0_keep_their_bytes() {
        for numbers in [JsonNumbers::Rounded, JsonNumbers::Exact] {
            let rules = SlotRules { is_replay: true, ..SlotRules::new(numbers) };
            let released = encode(&(&rules.over_limit, numbers, true, false, &rules.reverses));
            assert_eq!(encode(&rules), released);
            assert_eq!(borsh::from_slice::<SlotRules>(&released).unwrap(), rules);
        }
    }

    #[test]
    fn encoded_rules_start_the_same_timers() {
        let changes = vec![TimerChange { action: TimerAction::Cancel, selection: TimerSelection::default() }];
        let timers = TimerRules { budget: Some(8), is_state_full: true, changes };
        let rules = SlotRules { timers, ..SlotRules::of(Behaviour::LATEST) };
        assert_eq!(borsh::from_slice::<SlotRules>(&encode(&rules)).unwrap(), rules);
    }
}
