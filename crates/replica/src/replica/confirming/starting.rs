//! Passes the work of an admitted slot through the replicated queue, which decides what the slot starts.

use std::collections::BTreeSet;

use smr_exec::host::tentative::{SlotMode, Supervision};
use smr_exec::{HostCommand, SlotWork};
use smr_wire::Slot;

use crate::replica::Replica;
use crate::replies::{Member, MemberState};
use crate::state::confirmation::{Command, Started, Stop, Work};
use crate::state::sessions::Key;
use crate::state::system::SystemCommand;

/// A slot on its way to the host.
pub(in crate::replica) struct Admitted {
    pub(in crate::replica) work: SlotWork,
    pub(in crate::replica) members: Vec<Member>,
    pub(in crate::replica) stops: Vec<Stop>,
}

impl Replica {
    /// Whether the slot that is being admitted needs the queue.
    pub(in crate::replica) fn supervises(&self) -> bool {
        let confirmation = &self.system.confirmation;
        self.confirms()
            || !confirmation.is_idle()
            || confirmation.is_checkpoint_due()
            || confirmation.quarantines.paused(self.system.time).next().is_some()
    }

    /// Replaces the work that the batch has asked for by the tasks at the head of the queue. No slot may stay
    /// open after one that `is_last`.
    pub(in crate::replica) fn supervise(&mut self, slot: &mut Admitted, is_last: bool) {
        let now = self.system.time;
        let is_urged = self.system.confirmation.deadline().is_some_and(|deadline| deadline <= now);
        let confirmation = &mut self.system.confirmation;
        if (is_last && confirmation.abort_at_end(now)) || (is_urged && confirmation.abort()) {
            self.on_aborted();
        }
        let own = self.enqueue(slot);
        let may_start = !is_last
            && !self.is_void(slot.work.slot)
            && !self.system.configurations.reserves(slot.work.slot)
            && self.system.confirmation.may_start(self.confirms());
        let carried_max = 1 + self.config.consensus.batch_entries_max as usize;
        let (started, refused) = if may_start {
            self.system.confirmation.start(now, own.len(), carried_max)
        } else {
            Default::default()
        };

        // Repeats follow the commands that they repeat.
        let others = std::mem::take(&mut slot.members);
        slot.members.extend(refused.into_iter().map(|(key, why)| member(key, MemberState::Stopped(why))));
        started.works().for_each(|work| self.start(work, slot));
        let carried = self
            .system
            .confirmation
            .carried()
            .rev()
            .filter_map(Work::key)
            .take_while(|key| own.contains(key));
        slot.members.extend(carried.map(|key| member(key, MemberState::Carried)).chain(others));

        slot.work.timers |= !started.changes.is_empty();
        slot.work.rules.timers.changes.clone_from(&started.changes);
        slot.work.rules.stops.extend(started.stops.iter().map(|stop| stop.place.clone()));
        slot.stops.clone_from(&started.stops);
        slot.work.rules.supervision.paused = self.system.confirmation.quarantines.paused(now).collect();
        slot.work.rules.supervision.mode = self.mode_of(&started);
        if self.system.confirmation.carried().any(|work| !matches!(work, Work::Reversal(_))) {
            self.note_tasks(slot.work.slot.next());
        } else if !started.is_empty() && slot.work.rules.reverses.is_none() {
            self.note_tasks(slot.work.slot);
        }
        match slot.work.rules.supervision.mode {
            SlotMode::Tentative => self.system.confirmation.open(slot.work.slot, started),
            SlotMode::Idle => make_idle(&mut slot.work),
            _ => {}
        }
    }

    /// Notes that the current program has work in `slot`, so that no other one begins with an earlier state.
    pub(in crate::replica) fn note_tasks(&mut self, slot: Slot) {
        self.system.programs.note_command(slot);
        self.finishing.note_command(slot);
    }

    /// Moves the slot's work into the queue. Returns the keys of its commands.
    fn enqueue(&mut self, Admitted { work, members, .. }: &mut Admitted) -> BTreeSet<Key> {
        let (confirmation, rules) = (&mut self.system.confirmation, &mut work.rules);
        // The order stays in force until its checkpoint, so the log may contain it twice.
        let is_first = confirmation.is_idle() && !confirmation.is_checkpoint_due();
        if let Some(first) = rules.reverses.take().filter(|_| is_first) {
            confirmation.push(Work::Reversal(first.into()));
        }
        rules.timers.changes.drain(..).for_each(|change| confirmation.change_timers(change, work.time));
        if let (true, budget @ 1..) =
            (std::mem::take(&mut work.timers), std::mem::take(&mut rules.timers.budget))
        {
            confirmation.push(Work::Timers { budget, parked: Vec::new() });
        }
        let deadlines = std::mem::take(&mut rules.deadlines);
        let readers = std::mem::take(&mut rules.readers);
        (rules.over_limit, rules.begins_release) = (BTreeSet::new(), false);
        let mut keys = BTreeSet::new();
        let running = members.extract_if(.., |member| member.state.position().is_some());
        for ((member, HostCommand { caller, command }), position) in
            running.zip(work.commands.drain(..)).zip(0..)
        {
            let key = (member.client, member.about);
            keys.insert(key);
            confirmation.push(Work::Command(Command {
                key,
                caller,
                bytes: command,
                deadline: deadlines.get(&position).copied(),
                is_reader: readers.contains(&position),
            }));
        }
        keys
    }

    fn start(&self, task: &Work, Admitted { work, members, .. }: &mut Admitted) {
        let rules = &mut work.rules;
        match task {
            Work::Command(Command { key, caller, bytes, deadline, is_reader }) => {
                let index = work.commands.len();
                let position = u32::try_from(index).expect("a slot has fewer commands");
                let is_over_limit = !is_reader && self.system.size.exceeds(&self.config);
                work.commands.push(HostCommand { caller: *caller, command: bytes.clone() });
                rules.deadlines.extend(deadline.map(|time| (position, time)));
                rules.readers.extend(is_reader.then_some(position));
                rules.over_limit.extend(is_over_limit.then_some(position));
                let state = if is_over_limit { MemberState::RunningOverLimit } else { MemberState::Running };
                members.push(member(*key, state(index)));
            }
            Work::Timers { budget, parked } => {
                (work.timers, rules.timers.budget) = (true, *budget);
                rules.supervision.parked.clone_from(parked);
            }
            Work::Release => rules.begins_release = true,
            Work::Reversal(first) => rules.reverses = Some(first.as_str().into()),
            Work::Refused { .. } => unreachable!("a refused command starts in no slot"),
        }
    }

    fn mode_of(&self, started: &Started) -> SlotMode {
        let confirmation = &self.system.confirmation;
        let is_careful = self.confirms()
            || confirmation.first_open().is_some()
            || confirmation.is_checkpoint_due()
            || started.works().any(Work::is_migration);
        match (is_careful, started.is_empty()) {
            (false, _) => SlotMode::Final,
            (true, true) => SlotMode::Idle,
            (true, false) => SlotMode::Tentative,
        }
    }

    /// Whether the next slot would start a carried task.
    pub(super) fn may_start(&self) -> bool {
        self.system.confirmation.may_start(self.confirms())
            && self.draining.is_none()
            && self.decided.is_empty()
            && !self.reserves_next()
            && !self.is_at_the_end()
    }

    /// As the proposer, opens a slot for carried tasks. An outvoted replica does not hold up the ordering.
    pub(super) fn drive(&mut self) {
        if self.confirming.driven == self.system.slot {
            return;
        }
        if self.confirming.outvoted.is_some() {
            self.confirming.driven = self.system.slot;
            self.make_room();
        }
        // Otherwise the next confirmation brings a slot.
        if self.system.confirmation.first_open().is_none() && self.may_start() && self.is_primary() {
            self.confirming.driven = self.system.slot;
            self.ask_for_slot();
        }
    }

    pub(in crate::replica) fn ask_for_slot(&mut self) {
        self.offer_system(&SystemCommand::Fill { end: self.system.slot });
    }
}

/// Removes all tasks from a slot.
pub(super) fn make_idle(work: &mut SlotWork) {
    let rules = &mut work.rules;
    (work.commands, work.timers) = (Vec::new(), false);
    (rules.stops, rules.deadlines, rules.readers) = Default::default();
    (rules.begins_release, rules.reverses, rules.timers.changes) = (false, None, Vec::new());
    let paused = std::mem::take(&mut rules.supervision.paused);
    rules.supervision = Supervision { mode: SlotMode::Idle, parked: Vec::new(), paused };
}

fn member((client, about): Key, state: MemberState) -> Member {
    Member { client, about, state, ran: None }
}
