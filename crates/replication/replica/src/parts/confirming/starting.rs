//! Passes the work of an admitted slot through the replicated queue, which decides what the slot starts.

use std::collections::BTreeSet;

use smr_exec::host::tentative::{SlotMode, Supervision};
use smr_exec::{HostCommand, SlotWork};

use super::Confirming;
use crate::parts::context::Context;
use crate::parts::ordering::Ordering;
use crate::parts::slots::{Admitted, Slots};
use crate::replies::{Member, MemberState};
use crate::state::confirmation::{Command, Started, Work};
use crate::state::sessions::Key;

impl Confirming {
    /// As the proposer, opens a slot for carried tasks. An outvoted replica does not hold up the ordering.
    pub(crate) fn drive(&mut self, slots: &Slots, ordering: &Ordering, cx: &mut Context) {
        if self.driven == cx.system.slot {
            return;
        }
        if self.outvoted.is_some() {
            self.driven = cx.system.slot;
            self.make_room(cx);
        }
        // Otherwise the next confirmation brings a slot.
        if cx.system.confirmation.first_open().is_none() && slots.may_start(cx) && ordering.is_primary(cx) {
            self.driven = cx.system.slot;
            slots.ask_for_slot(cx);
        }
    }
}

/// Whether the slot that is being admitted needs the queue.
pub(crate) fn supervises(cx: &Context) -> bool {
    let confirmation = &cx.system.confirmation;
    cx.confirms()
        || !confirmation.is_idle()
        || confirmation.is_checkpoint_due()
        || confirmation.quarantines.paused(cx.system.time).next().is_some()
}

/// Moves the slot's work into the queue. Returns the keys of its commands.
pub(crate) fn enqueue(Admitted { work, members, .. }: &mut Admitted, cx: &mut Context) -> BTreeSet<Key> {
    let (confirmation, rules) = (&mut cx.system.confirmation, &mut work.rules);
    // The order stays in force until its checkpoint, so the log may contain it twice.
    let is_first = confirmation.is_idle() && !confirmation.is_checkpoint_due();
    if let Some(first) = rules.reverses.take().filter(|_| is_first) {
        confirmation.push(Work::Reversal(first.into()));
    }
    rules.timers.changes.drain(..).for_each(|change| confirmation.change_timers(change, work.time));
    if let (true, budget @ 1..) = (std::mem::take(&mut work.timers), std::mem::take(&mut rules.timers.budget))
    {
        confirmation.push(Work::Timers { budget, parked: Vec::new() });
    }
    let deadlines = std::mem::take(&mut rules.deadlines);
    let readers = std::mem::take(&mut rules.readers);
    (rules.over_limit, rules.begins_release) = (BTreeSet::new(), false);
    let mut keys = BTreeSet::new();
    let running = members.extract_if(.., |member| member.state.position().is_some());
    for ((member, HostCommand { caller, command }), position) in running.zip(work.commands.drain(..)).zip(0..)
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

pub(crate) fn start(task: &Work, Admitted { work, members, .. }: &mut Admitted, cx: &Context) {
    let rules = &mut work.rules;
    match task {
        Work::Command(Command { key, caller, bytes, deadline, is_reader }) => {
            let index = work.commands.len();
            let position = u32::try_from(index).expect("a slot has fewer commands");
            let is_over_limit = !is_reader && cx.system.size.exceeds(&cx.config);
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

pub(crate) fn mode_of(started: &Started, cx: &Context) -> SlotMode {
    let confirmation = &cx.system.confirmation;
    let is_careful = cx.confirms()
        || confirmation.first_open().is_some()
        || confirmation.is_checkpoint_due()
        || started.works().any(Work::is_migration);
    match (is_careful, started.is_empty()) {
        (false, _) => SlotMode::Final,
        (true, true) => SlotMode::Idle,
        (true, false) => SlotMode::Tentative,
    }
}

/// Removes all tasks from a slot.
pub(crate) fn make_idle(work: &mut SlotWork) {
    let rules = &mut work.rules;
    (work.commands, work.timers) = (Vec::new(), false);
    (rules.stops, rules.deadlines, rules.readers) = Default::default();
    (rules.begins_release, rules.reverses, rules.timers.changes) = (false, None, Vec::new());
    let paused = std::mem::take(&mut rules.supervision.paused);
    rules.supervision = Supervision { mode: SlotMode::Idle, paused, ..Supervision::default() };
}

pub(crate) fn member((client, about): Key, state: MemberState) -> Member {
    Member { client, about, state, ran: None }
}
