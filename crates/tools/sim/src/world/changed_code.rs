//! Code outside the release changes while a machine is down; see [`smr_replica::witness`]. The changed code
//! differs only in the slots that a test chooses. So every wrong answer comes from a changed history.

use std::ops::RangeInclusive;

use smr_exec::SlotWork;
use smr_replica::witness::Accepted;
use smr_replica::{Event, Flaw, Observation};
use smr_wire::Slot;

use super::World;
use crate::event::SimEvent;
use crate::observe::Violation;

/// Time from the end of a process to the start of the next one, in microseconds.
const DOWN_US: u64 = 50_000;

impl World {
    /// Kills the process of a replica, and starts it with code under which the `put`s in the `changed` slots
    /// write other values, and the `scan`s read more lines. The operating system keeps all that the process
    /// has written.
    pub fn restart_with_code(&mut self, machine: usize, changed: Option<RangeInclusive<Slot>>) {
        self.programs.changed.insert(machine, changed);
        if let Some(disk) = &mut self.machines[machine].disk {
            disk.settle();
        }
        self.crash(machine, DOWN_US, false);
    }

    /// The administrator gives up the history that a replica witnessed, if its replay differs.
    pub fn accept_replay(&mut self, machine: usize, accepted: Accepted) {
        if let Some(difference) = self.status(machine).replay_differs {
            let event = Event::AcceptReplay { slot: difference.slot, accepted };
            self.plan(self.now_us, SimEvent::Event { machine, event });
        }
    }

    /// Whether a machine has ever had other code, so that its results may differ.
    pub(super) fn had_other_code(&self, machine: usize) -> bool {
        self.programs.changed.contains_key(&machine)
    }

    /// Turns a slot into what the code of a machine makes of it.
    pub(super) fn apply_code(&self, machine: usize, work: &mut SlotWork) {
        let changed = self.programs.changed.get(&machine).and_then(Option::as_ref);
        if changed.is_some_and(|slots| slots.contains(&work.slot)) {
            for text in work.commands.iter_mut().map(|command| &mut command.command) {
                if text.starts_with(b"put ") {
                    text.push(b'!');
                } else if text.starts_with(b"scan ") {
                    text.push(b'0');
                }
            }
        }
    }

    /// Checks that a correct replica finds a replay different only if its code has changed. Returns whether
    /// such a change explains the observation.
    pub(super) fn watch_replay(&mut self, machine: usize, observation: &Observation) -> bool {
        let differs =
            matches!(observation, Observation::ReplayDiffers(_) | Observation::Flawed(Flaw::Replay(_)));
        if differs && self.is_correct(machine) && !self.had_other_code(machine) && !self.is_erratic() {
            let wrong = "finds that its replay differs, though its code is the same";
            self.fail(Err(Violation::Wronged { replica: machine, wrong }));
        }
        differs
    }
}
