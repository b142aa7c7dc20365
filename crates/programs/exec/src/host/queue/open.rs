//! An open slot: it has started and is not reported. It collects the outcomes of its block.

use std::collections::BTreeMap;
use std::sync::Arc;

use smr_state::Place;
use smr_state::call::Scope;
use smr_wire::{Slot, Timestamp};

use crate::host::activity::{Activity, May};
use crate::host::room::Room;
use crate::host::tentative::end::{Coverage, SlotEnd};
use crate::host::{CommandFault, CommandOutcome, HostEvent, LateOutcome, SlotResult};
use crate::reply_room::ReplyRoom;

#[derive(Debug)]
pub(super) struct OpenSlot {
    pub(super) slot: Slot,
    /// The agreed time for all commands in the block.
    pub(super) time: Timestamp,
    /// Whether its report names the commands.
    pub(super) is_replay: bool,
    pub(super) paused: Vec<Scope>,
    /// `Some` until a tentative slot has its end.
    pub(super) awaited_end: Option<Coverage>,
    pub(super) end: Option<SlotEnd>,
    outcomes: Vec<Option<CommandOutcome>>,
    late: BTreeMap<Place, CommandOutcome>,
    /// `None` unless the application is atomic.
    pub(super) room: Option<Arc<Room>>,
    /// Limits the replies in `outcomes` and `late` that have no room there. Faults do not count.
    others: ReplyRoom<Whose>,
    /// Number of running commands in the block.
    pub(super) running: usize,
    /// Commands of the block that may not begin.
    stops: Vec<Place>,
    /// Commands that have ended in the block, and all that others have spawned in it.
    pub(super) activities: Vec<Arc<Activity>>,
}

/// The key of an outcome in its block. The slot's own commands sort first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Whose {
    Own(usize),
    /// Boxed, because each reply has a key, and few are late.
    Late(Box<Place>),
}

/// Whether a block can drop a reply for smaller ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kept {
    Always,
    IfRoom,
}

/// The relation of an outcome to its block.
#[derive(Clone, Copy, Debug)]
pub(super) enum Part {
    /// The slot's own command at this position.
    Own(usize),
    /// A command of an earlier slot that has waited.
    Late,
    /// An internal task, whose outcome is not reported.
    Inner,
}

impl Part {
    /// The relation to the block of the command that woke it.
    pub(super) fn after_wait(self) -> Part {
        match self {
            Part::Own(_) | Part::Late => Part::Late,
            Part::Inner => Part::Inner,
        }
    }
}

impl OpenSlot {
    pub(super) fn new(
        slot: Slot,
        time: Timestamp,
        commands: usize,
        reply_bytes_max: u64,
        stops: Vec<Place>,
    ) -> OpenSlot {
        OpenSlot {
            slot,
            time,
            is_replay: false,
            paused: Vec::new(),
            awaited_end: None,
            end: None,
            outcomes: vec![None; commands],
            late: BTreeMap::new(),
            room: None,
            others: ReplyRoom::new(reply_bytes_max),
            running: 0,
            stops,
            activities: Vec::new(),
        }
    }

    pub(super) fn room(&self) -> Option<Arc<Room>> {
        self.room.clone()
    }

    /// How long the command at `place` may run.
    pub(super) fn may(&self, place: &Place) -> May {
        if self.stops.contains(place) { May::NotBegin } else { May::LockOften }
    }

    /// Whether the block is complete: no command runs in it, so none can join it.
    pub(super) fn is_over(&self) -> bool {
        self.running == 0 && self.awaited_end.is_none()
    }

    pub(super) fn sort_activities(&mut self) {
        self.activities.sort_unstable_by(|one, other| one.place().cmp(other.place()));
    }

    /// Adds the outcome of a command in the block.
    pub(super) fn note(&mut self, part: Part, place: Place, outcome: CommandOutcome, kept: Kept) {
        let whose = match part {
            Part::Own(position) => Whose::Own(position),
            Part::Late => Whose::Late(Box::new(place)),
            Part::Inner => return,
        };
        let bytes = match &outcome {
            CommandOutcome::Answer(reply) if kept == Kept::IfRoom => Some(reply.len() as u64),
            _ => None,
        };
        self.put(whose.clone(), outcome);
        // The limit applies at once, because all replies of a slot together may exceed the memory.
        for crowded_out in bytes.map(|bytes| self.others.take_in(whose, bytes)).unwrap_or_default() {
            let fault = CommandOutcome::Fault(CommandFault::CrowdedOut);
            // Replicas compare the outcomes that clients get.
            let is_it = |activity: &&Arc<Activity>| match (&crowded_out, activity.place()) {
                (Whose::Own(position), place) => {
                    (place.slot, place.position as usize) == (self.slot, *position) && place.path.is_empty()
                }
                (Whose::Late(late), place) => **late == *place,
            };
            self.activities.iter().filter(is_it).for_each(|activity| activity.note_outcome(&fault));
            self.put(crowded_out, fault);
        }
    }

    fn put(&mut self, whose: Whose, outcome: CommandOutcome) {
        match whose {
            Whose::Own(position) => self.outcomes[position] = Some(outcome),
            Whose::Late(place) => {
                self.late.insert(*place, outcome);
            }
        }
    }

    /// Its activities must be sorted.
    pub(super) fn report(self, pushes: Vec<LateOutcome>) -> HostEvent {
        let results = self.activities.iter().map(|activity| activity.hash()).collect();
        let named = if self.is_replay { &self.activities[..] } else { &[] };
        let words = named.iter().map(|activity| activity.word().to_owned()).collect();
        let late = self.late.into_iter().map(|(place, outcome)| LateOutcome {
            slot: place.slot,
            position: place.position,
            outcome,
        });
        HostEvent::Executed(SlotResult {
            slot: self.slot,
            outcomes: self.outcomes,
            late: late.chain(pushes).collect(),
            results,
            words,
            end: self.end,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_crypto::Digest;

    fn place(position: u32) -> Place {
        Place { slot: Slot(1), position, path: Vec::new(), history: Digest::of("TEST", &[]) }
    }

    /// The block after 100 replies of at least 300 bytes, starting with number `first`. Every second one is
    /// late.
    fn report(first: u32) -> HostEvent {
        let mut open = OpenSlot::new(Slot(2), Timestamp(0), 100, 2000, Vec::new());
        for number in (first..100).chain(0..first) {
            let part = if number % 2 == 0 { Part::Own(number as usize) } else { Part::Late };
            let reply = vec![0; 300 + number as usize / 10];
            open.note(part, place(number), CommandOutcome::Answer(reply), Kept::IfRoom);
            let bytes = |outcome: &CommandOutcome| match outcome {
                CommandOutcome::Answer(reply) => reply.len(),
                CommandOutcome::Fault(_) => 0,
            };
            let held: usize = open.outcomes.iter().flatten().chain(open.late.values()).map(bytes).sum();
            assert!(held <= 2000, "{held} bytes of replies are held, but there is room for 2000");
        }
        open.report(Vec::new())
    }

    #[test]
    fn replies_fit_into_their_room_and_the_order_of_ends_changes_no_outcome() {
        let expected = report(0);
        (1..100).for_each(|first| assert_eq!(report(first), expected, "from {first} on"));
    }
}
