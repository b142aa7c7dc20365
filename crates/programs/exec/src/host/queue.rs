//! The execution queue of a host, as a pure value. It decides which command enters the scheduler next, and
//! which block gets its outcome. It also decides what is reported, and when commands pause for a checkpoint
//! or a restore.
//!
//! ```text
//!   passed --> waiting --> entering --> open --> reported, in slot order
//!                             |  commands in order, while fewer than commands_max run
//!                             checkpoint, restore: suspend the scheduler, resume it with the next slot
//! ```
//!
//! The *block* of a slot contains the outcomes of its commands. A command that waits on a condition leaves
//! its block, so it delays no other reply. It joins the block of the command that wakes it. A block is
//! complete when none of its commands runs. No command can join it from then on, so its contents do not
//! depend on timing. A checkpoint contains the waiting commands as plain data. Every replica reruns them
//! before the commands of the next slot.

mod dormancy;
mod ends;
mod open;
mod swap;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use smr_scheduler::{Resume, Suspension, WokenBy};
use smr_state::hosting::{Journal, Stored};
use smr_state::{Chunk, Place};
use smr_wire::{ClientId, Slot, Timestamp};

use super::activity::{Activity, Computing, May};
use super::meter::Meter;
use super::migrations::{Dormant, Migrated};
use super::pending::{Allowed, PendingCommand, TIMERS_POSITION};
use super::room::Room;
use super::roots::Exported;
use super::shared_list::SharedList;
use super::streams::pushes;
use super::tentative::end::Ending;
use super::tentative::{SlotMode, Supervision};
use super::times::Times;
use super::{CommandOutcome, HostConfig, HostError, HostEvent, SlotRules, SlotWork, Strategy};
use crate::timers::{Pauses, TimerRules};
use open::{Kept, OpenSlot, Part};

/// Operations in their order, from the call until their report.
#[derive(Debug)]
pub(super) struct ExecutionQueue {
    commands_max: u32,
    queue_slots_max: u32,
    slot_reply_bytes_max: u32,
    /// The next expected slot. `None` while the application has no valid state.
    next_slot: Option<Slot>,
    /// Operations that have not started. Together with `open`, at most `queue_slots_max`.
    waiting: VecDeque<Operation>,
    /// Entries that enter the scheduler next. All belong to the last open slot.
    entering: VecDeque<Entry>,
    /// Slots that have started and are not reported, in order.
    open: VecDeque<OpenSlot>,
    /// Tasks in the scheduler: at most `commands_max` running ones, and the scheduler's `waiting_max` waiting
    /// ones.
    running: BTreeMap<Ticket, Running>,
    /// Number of tasks that have entered the scheduler. The scheduler numbers them equally.
    tickets: u64,
    /// Running commands, including spawned ones and those that a restore has dropped. Waiting commands do not
    /// count.
    busy: u32,
    /// The spawned ones among them. They have their own limit. If they kept commands out, a round of the
    /// scheduler might never fill.
    spawned: u32,
    /// Waiting commands of the restored state. They start with the next slot.
    carried: Vec<Arc<PendingCommand>>,
    /// The state of checkpoints, while its migrations have not taken effect.
    dormant: Option<Dormant>,
    /// The agreed time of the last slot with a task, as checkpoints have it.
    pub(super) time: Timestamp,
    /// The end of the migrations of the current pause, until the host acts on it.
    migrated: Option<Box<Migrated>>,
    /// Whether the last entry into the scheduler was a fill marker.
    filled: bool,
    /// Number of restores. Outcomes from before the last one are ignored.
    restores: u64,
    rest: Rest,
    /// Only a checkpoint, a restore or a reversal makes the waiting commands rerun.
    resumption: Resume,
    /// Whether the last slot that ran was tentative.
    has_journals: bool,
    /// The commands that waited in the scheduler at the last end.
    waiting_at_end: SharedList<Arc<PendingCommand>>,
    /// Snapshots that have not been dropped yet.
    cuts: u32,
    /// Whether the host executes an action. This keeps admissions and reports in order, without a locked
    /// mutex during them.
    acting: bool,
    pub(super) meter: Option<Arc<dyn Meter>>,
    pub(super) is_atomic: bool,
    pub(super) has_streams: bool,
    pub(super) exposed_streams: BTreeSet<String>,
    /// By the rules of the last slot passed. It is only a hint.
    pub(super) is_state_full: bool,
    /// Likewise. After a restore, paused timers seem due until the next slot.
    pub(super) pauses: Pauses,
}

impl ExecutionQueue {
    /// The queue before slot 1, with the application in its initial state.
    pub(super) fn new(config: &HostConfig) -> ExecutionQueue {
        ExecutionQueue {
            commands_max: config.commands_max,
            queue_slots_max: config.queue_slots_max,
            slot_reply_bytes_max: config.slot_reply_bytes_max,
            next_slot: Some(Slot(1)),
            waiting: VecDeque::new(),
            entering: VecDeque::new(),
            open: VecDeque::new(),
            running: BTreeMap::new(),
            tickets: 0,
            busy: 0,
            spawned: 0,
            carried: Vec::new(),
            dormant: None,
            time: Timestamp(0),
            migrated: None,
            filled: true,
            restores: 0,
            rest: Rest::None,
            resumption: Resume::GoOn,
            has_journals: false,
            waiting_at_end: SharedList::new(),
            cuts: 0,
            acting: false,
            meter: None,
            is_atomic: false,
            has_streams: false,
            exposed_streams: BTreeSet::new(),
            is_state_full: false,
            pauses: Pauses::default(),
        }
    }

    /// Appends the commands of the next slot.
    pub(super) fn execute(&mut self, mut work: SlotWork) -> Result<(), HostError> {
        let expected = self.next_slot.ok_or(HostError::NoState)?;
        if work.slot != expected {
            return Err(HostError::NotNext { slot: work.slot, expected });
        }
        let rules = &mut work.rules;
        let reverses = rules.reverses.take();
        let hints = (rules.timers.is_state_full, Pauses::new(&rules.supervision.paused));
        self.give(Operation::Execute(work))?;
        (self.is_state_full, self.pauses) = hints;
        if let Some(first) = reverses {
            self.waiting.push_back(Operation::Reverse(expected, first));
        }
        self.next_slot = Some(expected.next());
        Ok(())
    }

    /// Appends a checkpoint after `slot`, which must be the last slot passed.
    pub(super) fn checkpoint(&mut self, slot: Slot, strategy: Strategy) -> Result<(), HostError> {
        let last = self.next_slot.ok_or(HostError::NoState)?.minus(1);
        if slot != last {
            return Err(HostError::NotLast { slot, last });
        }
        self.give(Operation::Checkpoint(slot, strategy))
    }

    /// Drops all earlier operations and restores the state after `slot`.
    pub(super) fn restore(&mut self, slot: Slot, chunks: Vec<Chunk>) {
        self.restores += 1;
        self.waiting.clear();
        self.entering.clear();
        self.open.clear();
        self.carried.clear();
        self.is_state_full = false;
        self.pauses = Pauses::default();
        self.next_slot = Some(slot.next());
        self.waiting.push_back(Operation::Restore(slot, chunks));
    }

    /// The command of `ticket`, which begins from the top, with the agreed time of its block. `None` if a
    /// restore has dropped it.
    pub(super) fn begins(&mut self, ticket: Ticket) -> Option<(Arc<Activity>, Timestamp)> {
        let restores = self.restores;
        let running = self.running.get_mut(&ticket).filter(|running| running.restores == restores)?;
        let block = running.block.expect("what runs is in a block");
        let index = self.open.partition_point(|open| open.slot < block);
        let open = &self.open[index];
        // A command that waited and was woken in the same block keeps its count.
        let known = running.activity.take().filter(|activity| activity.block() == block);
        let pending = &running.pending;
        let new = || {
            let activity = Activity::new(block, Arc::clone(pending), open.may(&pending.place), open.room());
            self.meter.iter().for_each(|meter| activity.note_start(&**meter));
            activity
        };
        let activity = Arc::clone(running.activity.insert(known.unwrap_or_else(new)));
        Some((activity, open.time))
    }

    /// Whether a command of an earlier slot must not rerun in its block. The log has checked the others.
    pub(super) fn is_paused(&self, activity: &Activity) -> bool {
        let PendingCommand { place, caller, command, .. } = activity.pending();
        place.slot != activity.block()
            && self.open[self.place_of(activity.block())].paused.iter().any(|it| it.covers(*caller, command))
    }

    /// A command has spawned `pending`, which runs in the same block.
    pub(super) fn spawned(&mut self, parent: Ticket, pending: PendingCommand) -> Arc<Activity> {
        self.busy += 1;
        self.spawned += 1;
        self.meter.iter().for_each(|meter| meter.started(&pending.place, pending.caller, &pending.command));
        let running = self.running.get_mut(&parent).expect("who spawns has not ended");
        running.members += 1;
        let block = running.block.unwrap_or_default();
        self.joins(parent);
        let open = self.block_of(parent).map(|index| &mut self.open[index]);
        let may = open.as_ref().map_or(May::NotBegin, |open| open.may(&pending.place));
        let activity =
            Activity::new(block, Arc::new(pending), may, open.as_ref().and_then(|open| open.room()));
        if let Some(open) = open {
            open.activities.push(Arc::clone(&activity));
        }
        activity
    }

    /// The commands that threads execute at this moment. A restore waits for those before it.
    pub(super) fn computing(&self, operations: impl Fn(&Activity) -> Option<u64>) -> Vec<Computing> {
        let running = self.running.values().filter_map(|running| running.activity.as_ref());
        let open = self.open.iter().flat_map(|open| &open.activities);
        running.chain(open).filter_map(|activity| Some(activity.computing(operations(activity)?))).collect()
    }

    /// The commands that run, and those that ended or were spawned in open slots.
    fn activities(&self) -> impl Iterator<Item = &Arc<Activity>> {
        let running = self.running.values().filter(|running| running.restores == self.restores);
        let open = self.open.iter().flat_map(|open| &open.activities);
        running.filter_map(|running| running.activity.as_ref()).chain(open)
    }

    /// A spawned command has ended, or was dropped before it started.
    pub(super) fn spawned_ended(&mut self, parent: Ticket) {
        self.spawned -= 1;
        self.leaves(parent);
        self.gone(parent);
    }

    /// A command waits on a condition, and leaves its block.
    pub(super) fn waits(&mut self, ticket: Ticket) {
        self.leaves(ticket);
        self.running.get_mut(&ticket).expect(KNOWN).block = None;
    }

    /// A waiting command joins the block of the command that woke it. Commands recalled by [`Act::Resume`]
    /// have joined a block before.
    pub(super) fn woken(&mut self, ticket: Ticket, by: WokenBy) {
        if let WokenBy::Task(number) = by {
            self.runs_again(ticket, self.running[&Ticket(number)].block);
        }
    }

    /// A command has ended.
    pub(super) fn ended(&mut self, ticket: Ticket, mut outcome: CommandOutcome) {
        let running = self.running.get_mut(&ticket).expect(KNOWN);
        if let Some(slot) = running.block.filter(|_| running.restores == self.restores) {
            let (part, place) = (running.part, running.pending.place.clone());
            let activity = running.activity.take().filter(|_| !matches!(part, Part::Inner));
            let (index, has_room) = (self.place_of(slot), activity.as_ref().is_some_and(|it| it.has_room()));
            if let Some(activity) = activity {
                outcome = activity.conclude(outcome);
                activity.note_outcome(&outcome);
                self.meter.iter().for_each(|meter| activity.report(&**meter, &outcome));
                self.open[index].activities.push(activity);
            }
            let kept = if has_room { Kept::Always } else { Kept::IfRoom };
            self.open[index].note(part, place, outcome, kept);
        }
        self.leaves(ticket);
        self.gone(ticket);
    }

    pub(super) fn cut_taken(&mut self) {
        self.cuts += 1;
    }

    /// All clones of a snapshot were dropped.
    pub(super) fn cut_dropped(&mut self) {
        self.cuts -= 1;
    }

    /// The scheduler is suspended.
    pub(super) fn suspended(&mut self, suspension: Suspension) {
        self.rest = Rest::Suspended(suspension);
    }

    /// A checkpoint or a restore has ended. Returns whether to report `event`: not if another restore has
    /// followed. `carried` are the waiting commands of a restored state.
    pub(super) fn rested(
        &mut self,
        restores: u64,
        event: Option<&HostEvent>,
        carried: Vec<Arc<PendingCommand>>,
    ) -> bool {
        if let Rest::Busy(suspension) = &self.rest {
            self.rest = Rest::Suspended(suspension.clone());
        }
        if restores != self.restores {
            return false;
        }
        self.carried.extend(carried);
        if matches!(
            event,
            Some(HostEvent::Restored { result: Err(_), .. } | HostEvent::CheckpointFailed { .. })
        ) {
            self.next_slot = None;
            self.open.clear();
            self.waiting.clear();
        }
        true
    }

    /// Whether the application has the state after `slot`, and nothing works on it.
    pub(super) fn rests_after(&self, slot: Slot) -> bool {
        let is_idle = self.waiting.is_empty() && self.open.is_empty() && self.busy == 0;
        is_idle && self.next_slot == Some(slot.next()) && !matches!(self.rest, Rest::Busy(_))
    }

    /// Whether restored commands wait for the next slot, which lets them wait until their times.
    pub(super) fn has_carried_times(&self) -> bool {
        self.carried.iter().any(|pending| pending.times.is_some())
    }

    /// The next action, if one is possible now. The host must call [`ExecutionQueue::acted`] after it.
    pub(super) fn next(&mut self) -> Option<Act> {
        if self.acting {
            return None;
        }
        let act = self.possible();
        self.acting = act.is_some();
        act
    }

    /// The host has executed an action.
    pub(super) fn acted(&mut self) {
        self.acting = false;
    }

    fn possible(&mut self) -> Option<Act> {
        loop {
            if matches!(self.rest, Rest::Coming | Rest::Busy(_)) {
                return self.migrated.take().map(Act::Migrated);
            }
            // The last slot may still have entries that have not entered.
            let whole = self.entering.is_empty() || self.open.len() > 1;
            if whole && self.open.front().is_some_and(OpenSlot::is_over) {
                return self.open.pop_front().map(|mut slot| {
                    if let Some(meter) = &self.meter {
                        slot.activities.iter().for_each(|activity| activity.report_failure(&**meter));
                    }
                    let pushes = if self.has_streams {
                        pushes(slot.slot, &slot.activities, &self.exposed_streams)
                    } else {
                        Vec::new()
                    };
                    slot.sort_activities();
                    if let Some(meter) = &self.meter {
                        meter.completed(&mut slot.activities.iter().map(|activity| activity.result()));
                    }
                    Act::Report(slot.report(pushes))
                });
            }
            if !self.entering.is_empty() {
                match self.enter() {
                    Entered::Act(act) => return Some(act),
                    Entered::Nothing => continue,
                    Entered::Crowded => return None,
                }
            }
            let reverses = matches!(self.waiting.front(), Some(Operation::Reverse(..)));
            if !reverses && self.open.back().is_some_and(|open| open.awaited_end.is_some()) {
                return self.come_to_end();
            }
            let Operation::Execute(work) = self.waiting.front()? else { return self.come_to_rest() };
            let rests = matches!(self.rest, Rest::Suspended(_)) && self.busy == 0;
            if work.rules.supervision.mode == SlotMode::Tentative && !rests {
                return self.suspend();
            }
            if let Some(Operation::Execute(work)) = self.waiting.pop_front() {
                self.begin(work);
            }
        }
    }

    /// `None` if the scheduler is suspended already, but the sinks of its last tasks have yet to run.
    fn suspend(&mut self) -> Option<Act> {
        matches!(self.rest, Rest::None).then(|| {
            self.rest = Rest::Coming;
            Act::Suspend
        })
    }

    /// The next action for the checkpoint or restore at the front of the queue.
    fn come_to_rest(&mut self) -> Option<Act> {
        if self.cuts > 0 && matches!(self.waiting.front(), Some(Operation::Checkpoint(..))) {
            return None;
        }
        let (Rest::Suspended(suspension), 0) = (&self.rest, self.busy) else { return self.suspend() };
        self.resumption = Resume::Recall;
        let suspension = suspension.clone();
        if matches!(self.waiting.front(), Some(Operation::Restore(..) | Operation::Reverse(..)))
            && !suspension.waiting.is_empty()
        {
            if matches!(self.waiting.front(), Some(Operation::Reverse(..))) {
                self.carry(&suspension.waiting);
            }
            // Commands that waited before the restore continue until they end; their outcomes are ignored.
            return Some(self.resume());
        }
        let restores = self.restores;
        self.rest = Rest::Busy(suspension.clone());
        let of = |number: &u64| Arc::clone(&self.running[&Ticket(*number)].pending);
        let waiting = suspension.waiting.iter().map(of).chain(self.carried.iter().cloned()).collect();
        match self.waiting.pop_front()? {
            Operation::Execute(..) => unreachable!("slots start without a pause"),
            Operation::Checkpoint(slot, strategy) => {
                let dormant = self.dormant.as_ref().map(|dormant| Box::new(dormant.stored.clone()));
                Some(Act::Checkpoint { slot, strategy, waiting, restores, dormant })
            }
            Operation::Export(to) => Some(Act::Export { waiting, restores, to }),
            Operation::Restore(slot, chunks) => Some(Act::Restore { slot, chunks, restores }),
            Operation::Reverse(slot, first) => Some(Act::Reverse { slot, first, restores }),
        }
    }

    /// Resumes the scheduler with a new round. Recalled commands rerun first, in the block of the last
    /// open slot. They join it here, because the scheduler reports them later, when the block might seem
    /// complete.
    fn resume(&mut self) -> Act {
        let how = std::mem::replace(&mut self.resumption, Resume::GoOn);
        let rest = std::mem::replace(&mut self.rest, Rest::None);
        if let (Rest::Suspended(Suspension { waiting, .. }), Resume::Recall) = (rest, how) {
            let block = self.open.back().map(|open| open.slot);
            for ticket in waiting.into_iter().map(Ticket) {
                self.runs_again(ticket, block);
            }
        }
        self.filled = false;
        Act::Resume(how)
    }

    /// A waiting command runs again, in this block.
    fn runs_again(&mut self, ticket: Ticket, block: Option<Slot>) {
        self.busy += 1;
        let running = self.running.get_mut(&ticket).expect(KNOWN);
        running.block = block;
        running.part = running.part.after_wait();
        self.joins(ticket);
    }

    fn give(&mut self, operation: Operation) -> Result<(), HostError> {
        if self.waiting.len() + self.open.len() >= self.queue_slots_max as usize {
            return Err(HostError::QueueFull { queue_slots_max: self.queue_slots_max });
        }
        self.waiting.push_back(operation);
        Ok(())
    }

    fn begin(&mut self, work: SlotWork) {
        let mode = work.rules.supervision.mode;
        let is_tentative = mode == SlotMode::Tentative;
        let coverage = self.coverage(&work.rules);
        let skips = mode == SlotMode::Idle || self.stays_dormant(&work);
        let SlotWork { slot, time, seed, commands, timers, fill, rules } = work;
        let SlotRules { stops, deadlines, readers, over_limit, timers: timer_rules, supervision, .. } = rules;
        let times = |position| Some(Times { decided: time, deadline: deadlines.get(&position).copied() });
        let place = |position| Place { slot, position, path: Vec::new(), history: seed };
        let mut open = OpenSlot::new(slot, time, commands.len(), self.slot_reply_bytes_max.into(), stops);
        // The commands of other slots change the size of the timers meanwhile, unless the slot is tentative.
        let state_bytes_max = if is_tentative { supervision.state_bytes_max } else { 0 };
        open.room =
            self.is_atomic.then(|| Arc::new(Room::new(self.slot_reply_bytes_max.into(), state_bytes_max)));
        open.is_replay = rules.is_replay;
        open.awaited_end = is_tentative.then_some(coverage);
        open.paused.extend(supervision.paused.iter().map(|(scope, _)| scope.clone()));
        self.open.push_back(open);
        if skips {
            // The commands of earlier final slots may still need the marker.
            self.entering.extend((fill && matches!(self.rest, Rest::None)).then_some(Entry::Fill));
            return;
        }
        if std::mem::replace(&mut self.has_journals, is_tentative) || is_tentative {
            self.entering.push_back(Entry::Journals(if is_tentative {
                Journal::Empty
            } else {
                Journal::Off
            }));
        }
        if matches!(self.rest, Rest::Suspended(_)) {
            self.entering.push_back(Entry::Resume);
        }
        let allowed = |position| match (readers.contains(&position), over_limit.contains(&position)) {
            (true, _) => Allowed::Reading,
            (false, true) => Allowed::ReadingOrFreeing,
            (false, false) => Allowed::All,
        };
        if timer_rules.set_back_ms().is_some() {
            self.expire_waiting(time);
        }
        // First, as on a replica that did not restore and recalls them.
        let carried = std::mem::take(&mut self.carried);
        self.entering.extend(carried.into_iter().map(|pending| Entry::Command(pending, Part::Late)));
        if timers {
            let own = Arc::new(PendingCommand::child(place(TIMERS_POSITION), NOBODY, Vec::new()));
            self.entering.push_back(Entry::Timers(own, Arc::new((timer_rules, supervision))));
        }
        for (position, command) in commands.into_iter().enumerate() {
            let index = u32::try_from(position).expect("a batch has fewer commands");
            let (place, times, allowed) = (place(index), times(index), allowed(index));
            let pending = PendingCommand { times, allowed, ..PendingCommand::of_client(place, command) };
            self.entering.push_back(Entry::Command(Arc::new(pending), Part::Own(position)));
        }
        if fill && !is_tentative {
            self.entering.push_back(Entry::Fill);
        }
    }

    /// Lets the commands that have waited since a checkpoint end when they rerun.
    fn expire_waiting(&mut self, now: Timestamp) {
        let recalled = self.running.values_mut().map(|running| &mut running.pending);
        for pending in recalled.chain(&mut self.carried) {
            Arc::make_mut(pending).times = Some(Times { decided: now, deadline: Some(now) });
        }
    }

    fn enter(&mut self) -> Entered {
        match self.entering.front() {
            Some(Entry::Command(..) | Entry::Timers(..)) if self.is_crowded() => {
                return Entered::Crowded;
            }
            _ => {}
        }
        match self.entering.pop_front() {
            None => Entered::Nothing,
            Some(Entry::Resume) => Entered::Act(self.resume()),
            Some(Entry::Journals(journal)) => Entered::Act(Act::Journals(journal)),
            Some(Entry::Fill) => {
                let last = std::mem::replace(&mut self.filled, true);
                if last { Entered::Nothing } else { Entered::Act(Act::Fill) }
            }
            Some(Entry::Command(pending, part)) => {
                let Ticket(first) = self.ticket(pending, part);
                let is_command = |entry: &mut Entry| matches!(entry, Entry::Command(..));
                while !self.is_crowded()
                    && self.tickets - first < TOGETHER_MAX
                    && let Some(Entry::Command(pending, part)) = self.entering.pop_front_if(is_command)
                {
                    self.ticket(pending, part);
                }
                Entered::Act(Act::Admit { tickets: first..self.tickets })
            }
            Some(Entry::Timers(pending, rules)) => {
                Entered::Act(Act::Timers { ticket: self.ticket(pending, Part::Inner), rules })
            }
        }
    }

    fn is_crowded(&self) -> bool {
        self.busy - self.spawned >= self.commands_max
    }

    /// Registers a task that enters the scheduler, in the block of the last open slot.
    fn ticket(&mut self, pending: Arc<PendingCommand>, part: Part) -> Ticket {
        let ticket = Ticket(self.tickets);
        self.tickets += 1;
        self.busy += 1;
        self.filled = false;
        let block = self.open.back().map(|open| open.slot);
        let running = Running { restores: self.restores, block, pending, part, members: 1, activity: None };
        self.running.insert(ticket, running);
        self.joins(ticket);
        ticket
    }

    /// Counts a further running command in the block of `ticket`.
    fn joins(&mut self, ticket: Ticket) {
        if let Some(index) = self.block_of(ticket) {
            self.open[index].running += 1;
        }
    }

    /// Counts one running command less in the block of `ticket`.
    fn leaves(&mut self, ticket: Ticket) {
        self.busy -= 1;
        if let Some(index) = self.block_of(ticket) {
            self.open[index].running -= 1;
        }
    }

    /// A command of `ticket` has ended. The last one removes the ticket.
    fn gone(&mut self, ticket: Ticket) {
        let running = self.running.get_mut(&ticket).expect(KNOWN);
        running.members -= 1;
        if running.members == 0 {
            self.running.remove(&ticket);
        }
    }

    fn block_of(&self, ticket: Ticket) -> Option<usize> {
        let running = self.running.get(&ticket).expect(KNOWN);
        running.block.filter(|_| running.restores == self.restores).map(|slot| self.place_of(slot))
    }

    fn place_of(&self, slot: Slot) -> usize {
        let first = self.open.front().expect("a slot is open while something of it runs").slot;
        usize::try_from(slot.since(first)).expect("there are as many slots in memory")
    }
}

/// Most commands that enter the scheduler together. Workers wait for its mutex meanwhile.
const TOGETHER_MAX: u64 = 256;

const KNOWN: &str = "a command has a ticket until it and all that it spawned have ended";

/// The client of the host's own tasks.
const NOBODY: ClientId = ClientId(smr_crypto::PublicKey([0; 32]));

/// An action of the host.
#[derive(Debug)]
pub(super) enum Act {
    /// Admit the commands with these tickets to the scheduler, and report their progress.
    Admit { tickets: Range<u64> },
    /// Admit a task that starts the due delayed commands, and call [`ExecutionQueue::ended`] when it has
    /// ended.
    Timers { ticket: Ticket, rules: Arc<(TimerRules, Supervision)> },
    /// Admit a fill marker, which ends the round.
    Fill,
    /// Suspend the scheduler, and call [`ExecutionQueue::suspended`].
    Suspend,
    /// Resume the scheduler with a new round.
    Resume(Resume),
    /// Replace the journals of the containers and the timers.
    Journals(Journal),
    /// Make the end of a tentative slot, and call [`ExecutionQueue::keep_end`].
    End { ending: Box<Ending>, restores: u64 },
    /// Take a snapshot with the commands in `waiting`, and call [`ExecutionQueue::rested`].
    Checkpoint {
        slot: Slot,
        strategy: Strategy,
        waiting: Vec<Arc<PendingCommand>>,
        restores: u64,
        /// The application's state, if it is not that of its containers.
        dormant: Option<Box<Stored>>,
    },
    /// Send the state with the commands in `waiting`, and call [`ExecutionQueue::rested`].
    Export { waiting: Vec<Arc<PendingCommand>>, restores: u64, to: Exported },
    /// Restore a state, and call [`ExecutionQueue::rested`].
    Restore { slot: Slot, chunks: Vec<Chunk>, restores: u64 },
    /// Reverse migrations, and call [`ExecutionQueue::migrated`].
    Reverse { slot: Slot, first: Box<str>, restores: u64 },
    /// Call [`ExecutionQueue::rested`] after migrations.
    Migrated(Box<Migrated>),
    /// Pass an event to the sink.
    Report(HostEvent),
}

/// The number of a task in the scheduler.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Ticket(pub(super) u64);

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all operations are slots")]
enum Operation {
    Execute(SlotWork),
    Checkpoint(Slot, Strategy),
    Export(Exported),
    Restore(Slot, Vec<Chunk>),
    Reverse(Slot, Box<str>),
}

/// An entry into the scheduler.
#[derive(Debug)]
enum Entry {
    Journals(Journal),
    Resume,
    Command(Arc<PendingCommand>, Part),
    Timers(Arc<PendingCommand>, Arc<(TimerRules, Supervision)>),
    Fill,
}

/// The result of [`ExecutionQueue::enter`].
enum Entered {
    Act(Act),
    Nothing,
    Crowded,
}

/// The state of the scheduler around a checkpoint, a restore or a tentative slot.
#[derive(Debug)]
enum Rest {
    /// Commands may run.
    None,
    /// The suspension was requested.
    Coming,
    /// The scheduler is suspended.
    Suspended(Suspension),
    /// The scheduler is suspended, and the application takes a snapshot or restores one.
    Busy(Suspension),
}

/// A task in the scheduler.
#[derive(Debug)]
struct Running {
    /// The value of [`ExecutionQueue::restores`] when the task entered.
    restores: u64,
    /// The slot of its block; `None` while it waits.
    block: Option<Slot>,
    pending: Arc<PendingCommand>,
    part: Part,
    /// Number of running commands: the task and those that it has spawned.
    members: u32,
    /// Its progress in the block, since it has begun there.
    activity: Option<Arc<Activity>>,
}
