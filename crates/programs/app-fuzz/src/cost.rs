//! Measures the cost of each verb, for the planner.
//!
//! A lone command costs several times as much as one under load, because the commands of a slot share their
//! messages and thread switches. So each measured slot has many commands, and all of them have one verb.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use smr_exec::CommandOutcome;
use smr_plan::cost::{ProgramCost, Source, VERBS_MAX, VerbCost, is_verb};
use smr_trial::{Printed, Stopwatch, Times, TrialError, Tried};
use smr_wire::client::is_error;

use crate::callers::Callers;
use crate::generator::Generator;
use crate::history::{Call, Step, shown};
use crate::lab::{Lab, Subject, success};

/// The commands of a full slot.
pub const SLOT_COMMANDS: usize = 64;

/// A slot of a slow verb has fewer commands, so that it takes about this long.
const SLOT_TIME: Duration = Duration::from_millis(100);

/// Each verb gets this many slots in the search for commands that succeed.
const SEARCHES: u32 = 3;

/// A program in a trial, and the times of its slots so far.
pub struct CostMeter {
    stopwatch: Stopwatch,
    subject: Subject,
    callers: Callers,
    deadline: Instant,
    verbs: BTreeMap<String, Samples>,
}

impl CostMeter {
    /// Executes the `setup`, and then `slots` with their verbs: for `time`, and until each verb of `weights`
    /// has run. Also returns the verbs that never succeeded.
    ///
    /// # Errors
    /// The program does not start, a command fails, the setup is refused, or the deadline has passed.
    pub fn of_commands<'a>(
        subject: &Subject,
        setup: impl Iterator<Item = Vec<u8>>,
        slots: impl Iterator<Item = (&'a str, Vec<Vec<u8>>)>,
        weights: &BTreeMap<&str, u32>,
        (time, deadline): (Duration, Instant),
    ) -> Result<(ProgramCost, Vec<String>), TrialError> {
        let mut lab = Lab::start(subject, Printed::Hidden, deadline)?;
        let callers = Callers::new(lab.catalog()?.as_ref(), &subject.sources);
        let mut meter = CostMeter::in_lab(&mut lab, callers, deadline)?;
        for command in setup {
            let (tried, _) = meter.execute(std::slice::from_ref(&command))?;
            without_failure(&tried)?;
            if let Some(Some(CommandOutcome::Answer(reply))) = tried.outcomes.first()
                && is_error(reply)
            {
                let (command, reply) = (shown(&command), shown(reply));
                return Err(TrialError::Failed(format!("the setup command `{command}` is refused: {reply}")));
            }
        }
        let (end, mut refused) = (Instant::now() + time, BTreeSet::from_iter(weights.keys().copied()));
        for (verb, commands) in slots {
            let is_late = Instant::now() >= end;
            if is_late && meter.verbs.len() >= weights.len() {
                break;
            } else if !is_late || !meter.verbs.contains_key(verb) {
                let tried = meter.measure(verb, &commands, end)?;
                without_failure(&tried)?;
                if tried.outcomes.iter().flatten().any(|outcome| success(outcome).is_some()) {
                    refused.remove(verb);
                }
            }
        }
        let cost = meter.finish(Source::Commands, |verb| weights.get(verb).copied());
        let cost =
            cost.ok_or_else(|| TrialError::Failed("this system reports no processor time".to_owned()))?;
        Ok((cost, refused.into_iter().map(str::to_owned).collect()))
    }

    pub(crate) fn in_lab(
        lab: &mut Lab<'_>,
        callers: Callers,
        deadline: Instant,
    ) -> Result<CostMeter, TrialError> {
        Ok(CostMeter {
            stopwatch: lab.stopwatch(deadline)?,
            subject: lab.subject.clone(),
            callers,
            deadline,
            verbs: BTreeMap::new(),
        })
    }

    /// A refusal is cheap. So it searches for commands that succeed, and then repeats only those.
    pub(crate) fn generated(mut self, generator: &mut Generator, time: Duration) -> Option<ProgramCost> {
        // The slots before an error still count.
        let _ =
            self.search(generator, time / 2).and_then(|found| self.repeat(&found, Instant::now() + time / 2));
        self.finish(Source::Fuzzing, |_| Some(1))
    }

    fn search(&mut self, generator: &mut Generator, time: Duration) -> Result<Vec<Found>, TrialError> {
        let (verbs, end, mut found) =
            (generator.begin_ordinary(), Instant::now() + time, Vec::<Found>::new());
        for _ in (0..SEARCHES).take_while(|_| Instant::now() < end) {
            for verb in &verbs {
                let candidates = (0..8 * SLOT_COMMANDS).filter_map(|_| generator.command_with(verb));
                let commands = varied(candidates, SLOT_COMMANDS / 2);
                let tried =
                    self.measure(verb, &commands, Instant::now() + time.div_f64(verbs.len() as f64))?;
                let call = |command: &Vec<u8>| Call {
                    writes: !tried.writes.is_empty(),
                    ..Call::new(0, command.clone())
                };
                generator.observe(&Step::Slot(commands.iter().map(call).collect()), &tried);
                let outcomes = commands.into_iter().zip(&tried.outcomes);
                for (command, _) in outcomes.filter(|(_, it)| it.as_ref().and_then(success).is_some()) {
                    match found.iter_mut().find(|it| it.verb == *verb) {
                        Some(known) => known.commands.push(command),
                        None => found.push(Found { verb: verb.clone(), commands: vec![command] }),
                    }
                }
            }
        }
        Ok(found)
    }

    fn repeat(&mut self, found: &[Found], end: Instant) -> Result<(), TrialError> {
        while !found.is_empty() && Instant::now() < end {
            self.stopwatch.reset()?;
            for Found { verb, commands } in found {
                self.measure(verb, commands, end)?;
            }
        }
        Ok(())
    }

    /// Executes the commands until `end`, but at least two: the first one of a verb runs alone, and cold.
    fn measure(&mut self, verb: &str, mut commands: &[Vec<u8>], end: Instant) -> Result<Tried, TrialError> {
        let mut all = Tried::default();
        while !commands.is_empty() && (all.outcomes.len() < 2 || Instant::now() < end) {
            let (count, reads_only) = match self.verbs.get(verb) {
                Some(samples) => (samples.next_count(), samples.reads_only),
                None => (1, self.stopwatch.only_reads(&commands[0])?),
            };
            let (slot, rest) = commands.split_at(count.min(commands.len()));
            let (tried, times) = self.execute(slot)?;
            let samples =
                self.verbs.entry(verb.to_owned()).or_insert(Samples { reads_only, slots: Vec::new() });
            samples.slots.push((slot.len(), times));
            all.outcomes.extend(tried.outcomes);
            all.writes.extend(tried.writes);
            all.failures.extend(tried.failures);
            commands = rest;
        }
        Ok(all)
    }

    fn execute(&mut self, commands: &[Vec<u8>]) -> Result<(Tried, Times), TrialError> {
        if self.subject.is_cancelled() || Instant::now() >= self.deadline {
            return Err(TrialError::Deadline);
        }
        // One user gives all commands, because it has to own what the setup has created.
        let given = commands.iter().map(|command| self.callers.fitting(command, 0).command(command));
        self.stopwatch.execute(given.collect())
    }

    fn finish(self, source: Source, weight: impl Fn(&str) -> Option<u32>) -> Option<ProgramCost> {
        let named = self.verbs.iter().filter(|(name, _)| is_verb(name)).take(VERBS_MAX);
        let verbs =
            named.filter_map(|(name, samples)| Some((name.clone(), samples.cost(weight(name)?)))).collect();
        let cost = ProgramCost { source, is_atomic: self.stopwatch.is_atomic(), verbs };
        (cost.check().is_ok() && cost.demand(None).processor_ms() > 0.0).then_some(cost)
    }
}

/// Generated commands that have succeeded.
struct Found {
    verb: String,
    commands: Vec<Vec<u8>>,
}

/// The slots of one verb, each with its number of commands. There is at least one.
struct Samples {
    reads_only: bool,
    slots: Vec<(usize, Times)>,
}

impl Samples {
    fn next_count(&self) -> usize {
        let (count, Times { processor, idle }) = self.slots[self.slots.len() - 1];
        let fitting = SLOT_TIME.as_nanos() * count as u128 / (processor + idle).as_nanos().max(1);
        usize::try_from(fitting).unwrap_or(usize::MAX).clamp(1, 2 * SLOT_COMMANDS)
    }

    /// The first half warms caches and compilers. A pause of the machine looks idle, so the least one counts.
    fn cost(&self, weight: u32) -> VerbCost {
        let warm = &self.slots[self.slots.len() / 2..];
        let each_ns =
            |time: Duration, count: usize| u64::try_from(time.as_nanos() / count as u128).unwrap_or(u64::MAX);
        VerbCost {
            weight,
            processor_ns: each_ns(
                warm.iter().map(|(_, times)| times.processor).sum(),
                warm.iter().map(|(count, _)| count).sum(),
            ),
            idle_ns: warm.iter().map(|(count, times)| each_ns(times.idle, *count)).min().unwrap_or(0),
            reads_only: self.reads_only,
        }
    }
}

/// The fuzzer makes keys collide, and real clients seldom do. So commands with a new first argument come
/// first.
fn varied(candidates: impl Iterator<Item = Vec<u8>>, count: usize) -> Vec<Vec<u8>> {
    let (mut commands, mut uses) = (Vec::from_iter(candidates), BTreeMap::new());
    commands.sort_by_cached_key(|command| {
        let first = command.split(u8::is_ascii_whitespace).nth(1).map(<[_]>::to_vec);
        *uses.entry(first).and_modify(|uses| *uses += 1).or_insert(0)
    });
    commands.truncate(count);
    commands
}

fn without_failure(tried: &Tried) -> Result<(), TrialError> {
    tried
        .failures
        .first()
        .map_or(Ok(()), |it| Err(TrialError::Failed(format!("`{}` fails: {}", it.verb, it.why))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(slots: &[(usize, [u64; 2])]) -> Samples {
        let slots = slots.iter().map(|(count, times_ms)| {
            let [processor, idle] = times_ms.map(Duration::from_millis);
            (*count, Times { processor, idle })
        });
        Samples { reads_only: false, slots: slots.collect() }
    }

    #[test]
    fn neither_the_warm_up_nor_a_pause_of_the_machine_counts() {
        let cost = samples(&[(1, [90, 0]), (50, [70, 0]), (60, [6, 900]), (40, [4, 2])]).cost(1);
        assert_eq!((cost.processor_ns, cost.idle_ns), (100_000, 50_000));
    }

    #[test]
    fn a_slow_verb_gets_small_slots() {
        let counts = [[0, 0], [5, 5], [900, 0]].map(|times| samples(&[(1, times)]).next_count());
        assert_eq!(counts, [2 * SLOT_COMMANDS, 10, 1]);
    }
}
