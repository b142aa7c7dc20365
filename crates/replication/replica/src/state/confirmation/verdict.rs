//! What an abort does to the tasks of the first open slot. Each one finds a culprit, isolates suspects, or
//! uses up an attempt, so a task causes a bounded number of aborts.

use std::collections::BTreeSet;

use smr_exec::host::tentative::{ParkedTimer, Root};
use smr_state::Place;
use smr_state::call::{Call, verb_of};
use smr_wire::Timestamp;
use smr_wire::client::TRY_LATER;

use super::doubt::{Finding, Mistake, Observed, Suspect};
use super::task::{Stop, Task, Work};
use super::{Callers, Confirmation, Entry, FaultKind, Open, ProgramFault};

/// Aborts without an observed mistake after which a task is refused.
const ATTEMPTS_MAX: u8 = 3;

/// Aborts for lack of room use up an attempt once their slots were open for so long, in ms of agreed time.
const UNJUDGED_MS_MAX: u64 = 5000;

/// Most doublings of the timeouts.
const FAILURES_MAX: u8 = 3;

/// Most culprits that the state lists, and most aborts.
const FAULTS_MAX: usize = 16;

const UNCONFIRMED: &str = "too few replicas confirmed its result in time";

impl Confirmation {
    /// Aborts in the last slot with room. A log that always fills before the doubts are complete would
    /// otherwise start the same task for ever.
    pub(crate) fn abort_at_end(&mut self, now: Timestamp) -> bool {
        let Some(open) = self.open.front() else { return false };
        self.unjudged_ms += now.since(open.started.time);
        if self.unjudged_ms >= UNJUDGED_MS_MAX {
            self.judge(Finding::Unproven, now);
        }
        self.abort()
    }

    /// Whether a recent culprit with the verb of `command` has ended its process.
    pub(crate) fn has_exited(&self, command: &[u8]) -> bool {
        let verb = verb_of(command);
        self.faults.iter().any(|(fault, mistake)| *mistake == Mistake::Exit && fault.command == *verb)
    }

    pub(super) fn judge(&mut self, finding: Finding, now: Timestamp) {
        self.aborts.push_front(now);
        self.aborts.truncate(FAULTS_MAX);
        let open = self.open.front_mut().expect("doubts count only for an open slot");
        let woken = self.doubts.woken(open.slot);
        self.unjudged_ms = 0;
        let Finding::Mistake { common, is_sole, is_strike } = finding else {
            // A further attempt would get no more time than this one.
            let is_last = finding == Finding::Nothing && self.failures == FAILURES_MAX;
            self.failures = FAILURES_MAX.min(self.failures + u8::from(finding == Finding::Nothing));
            self.count_attempt(woken, is_last);
            return self.defer(&[]);
        };
        // The task may only have woken commands that fail on different replicas.
        if common.suspects.is_empty() && !woken.is_empty() {
            return self.count_attempt(woken, false);
        }
        let (mistake, slot) = (common.mistake, open.slot);
        let task = if open.started.works().any(Work::is_migration) { "migration" } else { "" };
        let calls: Vec<Call> = common.suspects.iter().map(|suspect| suspect.root.call.clone()).collect();
        let shared = open.started.commands().filter(|command| command.callers() == Callers::Many);
        let shared: Vec<Call> = shared.map(|command| Call::of(command.caller, &command.bytes)).collect();
        let culprit = open.blame(common, is_sole);
        let called = culprit.as_ref().and_then(|(call, _)| call.clone());
        match &called {
            Some(call) if is_strike => {
                let callers = if shared.contains(call) { Callers::Many } else { Callers::One };
                self.quarantines.strike(call, callers, now);
            }
            None if is_strike && culprit.is_none() => self.quarantines.relapse(&calls, now),
            _ => {}
        }
        if matches!(mistake, Mistake::Hang | Mistake::Exit) {
            self.defer(if called.is_some() { called.as_slice() } else { &calls });
        }
        let Some((call, entries)) = culprit else { return };
        let kind = match mistake {
            Mistake::Hang | Mistake::Exit => FaultKind::Endless,
            Mistake::Changes => FaultKind::State(entries),
            Mistake::Reply => FaultKind::Reply,
        };
        let command = call.map_or_else(|| task.to_owned(), |call| call.verb);
        self.faults.push_back((ProgramFault { slot, command, kind }, mistake));
        if self.faults.len() > FAULTS_MAX {
            self.faults.pop_front();
        }
    }

    /// After the last attempt, the `woken` suspects are refused too. They would fail each task that wakes
    /// them.
    fn count_attempt(&mut self, woken: BTreeSet<Place>, is_last: bool) {
        let open = self.open.front_mut().expect("doubts count only for an open slot");
        if open.started.has_several() {
            return open.isolate(|_| true);
        }
        let Some(task) = open.started.tasks.first_mut() else {
            return;
        };
        // A client can repeat a command, but a release would be cancelled.
        let is_last = is_last && !task.work.is_migration();
        let before = if is_last { task.attempts.max(ATTEMPTS_MAX - 1) } else { task.attempts };
        (task.is_alone, task.attempts) = (true, before.saturating_add(1));
        if task.attempts == ATTEMPTS_MAX {
            let (why, is_timer) = (format!("{TRY_LATER}{UNCONFIRMED}"), task.work.is_timers());
            open.started.stops.extend(woken.into_iter().map(|place| Stop { place, why: why.clone() }));
            open.refuse(0, None, None, why);
            if is_timer {
                self.drop_later_timers();
            }
        }
    }

    /// They stay due, and get a task behind the waiting commands. Their present tasks could outlast a
    /// postponement, so that the same timers would fail in each of them. A verdict on a later timer needs the
    /// tasks before it, so then all stay.
    fn drop_later_timers(&mut self) {
        let mut later = self.open.iter().skip(1).flat_map(|open| &open.started.tasks).chain(&self.queue);
        if later.any(|task| task.work.is_timers() && task.work.keeps_its_place()) {
            return;
        }
        let is_other = |task: &Task| !task.work.is_timers();
        self.open.iter_mut().skip(1).for_each(|open| open.started.tasks.retain(is_other));
        self.queue.retain(is_other);
    }
}

impl Open {
    /// Stops the culprit, and returns its call and entries as far as they are known. `None` if suspects have
    /// to run alone first: one of them may only have read from another, or waited for it.
    fn blame(
        &mut self,
        Observed { mistake, suspects }: Observed,
        is_sole: bool,
    ) -> Option<(Option<Call>, Vec<Entry>)> {
        let own =
            suspects.iter().filter_map(|it| Some((self.started.index_of(self.slot, &it.root.place)?, it)));
        let own: Vec<(usize, &Suspect)> = own.collect();
        let is_unclear = self.started.has_several() && !is_sole;
        let culprit = match (own.first(), suspects.first()) {
            (Some(_), _) | (None, None) if is_unclear => {
                self.isolate(|index| own.is_empty() || own.iter().any(|(own, _)| *own == index));
                return None;
            }
            (Some((index, culprit)), _) => {
                self.refuse(*index, Some(&culprit.root), Some(mistake), fault(mistake, &culprit.entries));
                *culprit
            }
            (None, Some(first)) => {
                let alike = suspects.iter().filter(|it| it.root.call.verb == first.root.call.verb);
                // Waiting commands cannot run alone. Their clients may repeat them, and then they can.
                let why = match is_sole {
                    true => fault(mistake, &first.entries),
                    false => format!("{TRY_LATER}it was woken together with a command that failed"),
                };
                let stop = |it: &Suspect| Stop { place: it.root.place.clone(), why: why.clone() };
                self.started.stops.extend(alike.map(stop));
                first
            }
            (None, None) => {
                let call = match self.started.works().next()? {
                    Work::Command(command) => Some(Call::of(command.caller, command.content())),
                    _ => None,
                };
                self.refuse(0, None, Some(mistake), fault(mistake, &[]));
                return Some((call, Vec::new()));
            }
        };
        Some((Some(culprit.root.call.clone()), culprit.entries.clone()))
    }

    /// Lets the tasks with these indices run alone.
    fn isolate(&mut self, is_suspect: impl Fn(usize) -> bool) {
        let tasks = std::mem::take(&mut self.started.tasks).into_iter().enumerate();
        let split =
            |(index, task): (usize, Task)| if is_suspect(index) { task.isolated() } else { vec![task] };
        self.started.tasks = tasks.flat_map(split).collect();
    }

    /// Keeps a task from running again. A client gets `why`. A timer is parked for its `mistake`, or
    /// postponed.
    fn refuse(&mut self, index: usize, root: Option<&Root>, mistake: Option<Mistake>, why: String) {
        let tasks = &mut self.started.tasks;
        match &mut tasks[index].work {
            Work::Command(command) => tasks[index].work = Work::Refused { key: command.key, why },
            Work::Timers { budget, parked } => {
                parked.push(ParkedTimer {
                    index: root.and_then(|root| root.place.path.first().copied()).unwrap_or_default(),
                    command: root.map(|root| root.call.command),
                    reason: mistake.map(|mistake| mistake.to_string()),
                });
                // Later timers stay due. They might hang too, ahead of all commands.
                let last = parked.iter().map(|timer| timer.index).max().unwrap_or_default();
                *budget = u16::try_from(last).unwrap_or(u16::MAX).saturating_add(1).min(*budget);
                // From the same state, the same timers start.
                tasks[index].is_alone = true;
                tasks[..=index].rotate_right(1);
            }
            Work::Release | Work::Reversal(_) => drop(tasks.remove(index)),
            Work::Refused { .. } => unreachable!("a refused command starts in no slot"),
        }
    }
}

/// The fault of a culprit. It names no key, since its client may not be allowed to read that.
pub(crate) fn fault(mistake: Mistake, entries: &[Entry]) -> String {
    let tables: BTreeSet<String> = entries.iter().map(|entry| format!("`{}`", entry.table)).collect();
    let wrote = match Vec::from_iter(tables).join(", ") {
        tables if tables.is_empty() => tables,
        tables => format!(" (it wrote to {tables})"),
    };
    let advice = match mistake {
        Mistake::Hang => "Split its work into several commands, or raise the setting `command_ms`",
        Mistake::Exit => "`smrcloud logs` shows why",
        Mistake::Changes | Mistake::Reply => {
            "Take time, random numbers and ids from the command's context, and keep all state in collections"
        }
    };
    format!(
        "the application failed at this command: {mistake}{wrote}; the command has had no effect. {advice}"
    )
}
