//! Searches a serial order that has the result of commands which ran side by side.
//!
//! A command keeps its slot and position in every order, because its random numbers follow from them. So an
//! order is cut into ascending parts. Each part runs in the same slot, on the state that the previous part
//! left, and the other commands of the slot are stopped before they begin.

use std::collections::{BTreeMap, BTreeSet};

use smr_exec::host::{HostState, without_waiting};
use smr_exec::{CommandFault, CommandOutcome, HostCommand, SlotWork};
use smr_scheduler::Fault;
use smr_state::{Chunk, Contents, Place, Timer, contents};

use super::anomaly::{self, Anomaly, Entry};
use super::{ORDERED_MAX, PAIRED_MAX, Schedule, Scratch};

const DEADLOCK: Option<CommandOutcome> = Some(CommandOutcome::Fault(CommandFault::Task(Fault::Deadlock)));

/// The state and the slot in which commands are tried.
pub(super) struct Search<'a> {
    pub(super) scratch: &'a mut dyn Scratch,
    pub(super) state: &'a [Chunk],
    pub(super) work: &'a SlotWork,
}

pub(super) enum Verdict {
    Serial,
    Anomaly(Anomaly),
    /// With a sentence that says why.
    Undecided(String),
}

impl Search<'_> {
    /// Runs `commands` side by side, and compares the result with those of serial orders.
    pub(super) fn judge(&mut self, commands: &[HostCommand]) -> Verdict {
        match self.anomaly(commands) {
            Ok(anomaly) => anomaly.map_or(Verdict::Serial, Verdict::Anomaly),
            Err(why) => Verdict::Undecided(anomaly::undecided(commands, &why)),
        }
    }

    /// Whether the whole slot, with its delayed commands, has the same result under both schedulers.
    pub(super) fn slot_is_sequential(&mut self) -> Result<bool, String> {
        let mut run = |schedule| {
            let ran = self.scratch.run(schedule, self.state, self.work)?;
            Run { outcomes: ran.outcomes, ..Run::default() }.with_state(&ran.state)
        };
        Ok(run(Schedule::Auto)?.equals(&run(Schedule::Sequential)?))
    }

    /// The state after the slot, if the commands at these places do not run.
    pub(super) fn state_without<'p>(
        &mut self,
        places: impl Iterator<Item = &'p Place>,
    ) -> Result<Vec<Chunk>, String> {
        let mut work = self.work.clone();
        work.rules.stops.extend(places.cloned());
        let ran = self.scratch.run(Schedule::Sequential, self.state, &work)?;
        without_waiting(&ran.state).map_err(|error| error.to_string())
    }

    fn anomaly(&mut self, commands: &[HostCommand]) -> Result<Option<Anomaly>, String> {
        let all: Vec<usize> = (0..commands.len()).collect();
        let together = self.run(Schedule::Auto, commands, &all)?;
        if let Some(victim) = together.outcomes.iter().position(|outcome| *outcome == DEADLOCK) {
            let in_order = self.run(Schedule::Sequential, commands, &all);
            let entries = in_order.map(|run| run.contended()).unwrap_or_default();
            return Ok(Some(Anomaly::deadlock(commands, victim, &entries)));
        }
        let in_order = self.run(Schedule::Sequential, commands, &all)?;
        if in_order.equals(&together) {
            return Ok(None);
        }
        if commands.len() > ORDERED_MAX {
            return Err(format!(
                "the given order has another result. All orders are tried for at most {ORDERED_MAX} \
                 commands, and all pairs for the first {PAIRED_MAX}"
            ));
        }
        let mut has_others = together.has_others || in_order.has_others;
        for order in orders(&all).iter().skip(1) {
            let serial = self.run(Schedule::Sequential, commands, order)?;
            if serial.equals(&together) {
                return Ok(None);
            }
            has_others |= serial.has_others;
        }
        if has_others {
            return Err("they start or wake other commands, whose orders are not tried".to_owned());
        }
        if !self.run(Schedule::Auto, commands, &all)?.equals(&together) {
            return Err("two equal runs have different results".to_owned());
        }
        Ok(Some(lost_update(commands, &together, &in_order)))
    }

    /// Runs the commands at the positions in `order`.
    fn run(&mut self, schedule: Schedule, commands: &[HostCommand], order: &[usize]) -> Result<Run, String> {
        let (slot, mut state) = (self.work.slot, self.state.to_vec());
        let mut run = Run { outcomes: vec![None; commands.len()], ..Run::default() };
        for part in order.chunk_by(|one, next| one < next) {
            let mut ran = self.scratch.run(schedule, &state, &self.only(commands, part))?;
            part.iter().for_each(|position| run.outcomes[*position] = ran.outcomes[*position].take());
            for late in ran.late.into_iter().filter(|late| late.slot == slot) {
                run.outcomes[late.position as usize] = Some(late.outcome);
            }
            for result in ran.results {
                run.has_others |= result.place.slot != slot || !result.place.path.is_empty();
                for write in result.writes {
                    let writers = run.writers.entry((write.table.to_string(), write.key)).or_default();
                    writers.insert(result.place.position);
                }
            }
            state = ran.state;
        }
        run.with_state(&state)
    }

    /// The slot with `commands`, of which only those at the ascending positions of `part` run.
    fn only(&self, commands: &[HostCommand], part: &[usize]) -> SlotWork {
        let SlotWork { slot, time, seed, ref rules, .. } = *self.work;
        let mut rules = rules.clone();
        let stopped = (0..).take(commands.len()).filter(|at| part.binary_search(&(*at as usize)).is_err());
        rules.stops =
            stopped.map(|position| Place { slot, position, path: Vec::new(), history: seed }).collect();
        SlotWork { slot, time, seed, commands: commands.to_vec(), timers: false, fill: true, rules }
    }
}

/// The result of all commands in one order, or side by side.
#[derive(Default)]
struct Run {
    outcomes: Vec<Option<CommandOutcome>>,
    /// The state of an application with containers.
    entries: Contents,
    /// The state of an application without them.
    snapshot: Vec<Chunk>,
    timers: Vec<Timer>,
    /// The positions of the commands that wrote each entry.
    writers: BTreeMap<Entry, BTreeSet<u32>>,
    /// Whether a spawned command ran, or one of an earlier slot.
    has_others: bool,
}

impl Run {
    fn with_state(mut self, state: &[Chunk]) -> Result<Run, String> {
        let (host, application) = HostState::read(state).map_err(|error| error.to_string())?;
        match contents(application) {
            Some(entries) => self.entries = entries,
            None => self.snapshot = application.to_vec(),
        }
        // The order in which commands wait is no part of a result.
        Ok(Run { timers: host.timers().collect(), ..self })
    }

    fn equals(&self, other: &Run) -> bool {
        (&self.outcomes, &self.entries, &self.snapshot, &self.timers)
            == (&other.outcomes, &other.entries, &other.snapshot, &other.timers)
    }

    /// The entries that several commands wrote. Without such entries, all that were written.
    fn contended(&self) -> Vec<Entry> {
        let has_shared = self.writers.values().any(|writers| writers.len() > 1);
        let contended = self.writers.iter().filter(|(_, writers)| writers.len() > 1 || !has_shared);
        contended.map(|(entry, _)| entry.clone()).collect()
    }
}

fn lost_update(commands: &[HostCommand], together: &Run, in_order: &Run) -> Anomaly {
    let all: BTreeSet<&Entry> = together.entries.keys().chain(in_order.entries.keys()).collect();
    let differs = |entry: &&Entry| together.entries.get(*entry) != in_order.entries.get(*entry);
    let differing: Vec<Entry> = all.into_iter().filter(differs).cloned().collect();
    let entries = if differing.is_empty() { together.contended() } else { differing };
    Anomaly::lost_update(commands, &entries, [&together.outcomes, &in_order.outcomes])
}

/// All orders of `positions`, the given one first.
fn orders(positions: &[usize]) -> Vec<Vec<usize>> {
    if positions.is_empty() {
        return vec![Vec::new()];
    }
    let beginning_with = |first: &usize| {
        let rest: Vec<usize> = positions.iter().copied().filter(|other| other != first).collect();
        orders(&rest).into_iter().map(|rest| [vec![*first], rest].concat()).collect::<Vec<_>>()
    };
    positions.iter().flat_map(beginning_with).collect()
}
