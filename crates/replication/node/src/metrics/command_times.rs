//! Where the time of commands goes: counts and latencies by verb, the parallelism reached, and the tables for
//! which commands wait. The last two come from samples, so they cost nothing for each command.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use serde::{Deserialize, Serialize};
use smr_exec::CommandOutcome;
use smr_exec::declared::fault_in;
use smr_exec::host::{Failed, Measured, Meter};
use smr_wire::Slot;

use super::failures::FailureLog;

/// Most verbs with figures of their own.
const VERBS_MAX: usize = 64;

/// The name under which all further commands count.
const OTHERS: &str = "(other)";

/// The upper bounds of the latency buckets, in microseconds. A last bucket has no bound.
pub const LATENCY_BOUNDS_US: [u64; 15] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000,
];

/// The commands that one replica has executed since its process started.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandTimes {
    pub verbs: BTreeMap<String, VerbTimes>,
    /// Samples in which a command computed.
    pub samples: u64,
    /// The commands that computed, summed over the samples.
    pub computing: u64,
    /// The commands that waited for a lock of each table, summed over all samples.
    pub waiting: BTreeMap<String, u64>,
    /// The median time from a request to its reply, for the recent requests of which this replica was the
    /// contact. `None` if there were too few.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer_median_us: Option<u64>,
}

/// The commands with one verb.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VerbTimes {
    pub count: u64,
    pub refusals: u64,
    pub faults: u64,
    pub repeats: u64,
    pub total_us: u64,
    /// The number of commands in each bucket of [`LATENCY_BOUNDS_US`].
    pub buckets: [u64; LATENCY_BOUNDS_US.len() + 1],
}

impl CommandTimes {
    /// The mean number of commands that computed at once, while any did.
    #[must_use]
    pub fn parallelism(&self) -> Option<f64> {
        (self.samples > 0).then(|| self.computing as f64 / self.samples as f64)
    }

    /// The table for which most commands have waited.
    #[must_use]
    pub fn most_contended(&self) -> Option<&str> {
        self.waiting.iter().max_by_key(|(_, waiting)| **waiting).map(|(table, _)| table.as_str())
    }

    /// Counts a command. Any client can choose its first word, which may be confidential or wrong. So a word
    /// becomes a verb only if it looks like one, and once a command with it has succeeded.
    fn add(&mut self, word: &str, outcome: &CommandOutcome, repeats: u32, took_us: u64) {
        let (is_refusal, is_fault) = match outcome {
            CommandOutcome::Answer(reply) if !smr_wire::client::is_error(reply) => (false, false),
            CommandOutcome::Answer(reply) if fault_in(reply).is_none() => (true, false),
            _ => (false, true),
        };
        let verb = match self.verbs.get_mut(word) {
            Some(verb) => verb,
            None => {
                let is_done = !is_refusal && !is_fault;
                let is_plain = |byte: u8| byte.is_ascii_alphabetic() || b"-_.".contains(&byte);
                let is_verb = !word.is_empty() && word.bytes().all(is_plain) && is_done;
                let name = if is_verb && self.verbs.len() < VERBS_MAX { word } else { OTHERS };
                self.verbs.entry(name.to_owned()).or_default()
            }
        };
        verb.count += 1;
        verb.refusals += u64::from(is_refusal);
        verb.faults += u64::from(is_fault);
        verb.repeats += u64::from(repeats);
        verb.total_us += took_us;
        verb.buckets[LATENCY_BOUNDS_US.partition_point(|bound| *bound < took_us)] += 1;
    }

    fn sample(&mut self, computing: usize, waiting: Vec<(Arc<str>, usize)>) {
        self.samples += u64::from(computing > 0);
        self.computing += computing as u64;
        for (table, count) in waiting {
            *self.waiting.entry(table.to_string()).or_default() += count as u64;
        }
    }
}

impl VerbTimes {
    /// The lowest bound that `percent` of the commands keep. `None` if they exceed all bounds.
    #[must_use]
    pub fn within_us(&self, percent: u8) -> Option<u64> {
        // The numbers may come from a faulty replica, so the sums must not overflow.
        let mut seen = 0;
        let is_enough = |(_, count): &(u64, u64)| {
            seen += u128::from(*count);
            100 * seen >= u128::from(percent) * u128::from(self.count)
        };
        LATENCY_BOUNDS_US.into_iter().zip(self.buckets).find(is_enough).map(|(bound, _)| bound)
    }
}

/// Collects the measurements of all hosts of a replica.
#[derive(Debug)]
pub(crate) struct CommandMeter {
    started: Instant,
    times: Mutex<CommandTimes>,
    failures: Mutex<FailureLog>,
}

impl CommandMeter {
    pub(crate) fn new() -> CommandMeter {
        CommandMeter { started: Instant::now(), times: Mutex::default(), failures: Mutex::default() }
    }

    /// Failures up to this slot are in the log already.
    pub(crate) fn note_replay(&self, slot: Slot) {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).note_replay(slot);
    }

    /// Notes how many commands compute now, and how many wait for each table.
    pub(crate) fn sample(&self, computing: usize, waiting: Vec<(Arc<str>, usize)>) {
        self.times().sample(computing, waiting);
    }

    pub(crate) fn report(&self) -> CommandTimes {
        self.times().clone()
    }

    fn times(&self) -> MutexGuard<'_, CommandTimes> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Meter for CommandMeter {
    fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    fn ended(&self, Measured { word, outcome, repeats, took_us, .. }: Measured<'_>) {
        self.times().add(word, outcome, repeats, took_us);
    }

    fn failed(&self, command: Failed<'_>) {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).write("a command failed", command);
    }

    fn refused(&self, command: Failed<'_>) {
        let failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.write("a timer or spawned command was refused, and does not run again", command);
    }
}

#[cfg(test)]
mod tests {
    use smr_exec::CommandFault;

    use super::*;

    fn answer(text: &str) -> CommandOutcome {
        CommandOutcome::Answer(text.into())
    }

    #[test]
    fn a_verb_has_its_counts_and_latencies() {
        let mut times = CommandTimes::default();
        (0..98).for_each(|_| times.add("move", &answer("ok"), 0, 1_000));
        times.add("move", &answer("error: short"), 2, 1_001);
        times.add("move", &CommandOutcome::Fault(CommandFault::Endless), 0, 6_000_000);
        let verb = &times.verbs["move"];
        assert_eq!((verb.count, verb.refusals, verb.faults, verb.repeats), (100, 1, 1, 2));
        assert_eq!([50, 99, 100].map(|percent| verb.within_us(percent)), [Some(1_000), Some(2_500), None]);
    }

    #[test]
    fn clients_cannot_put_their_words_into_the_figures_or_make_them_grow() {
        let mut times = CommandTimes::default();
        times.add("password", &answer("error: unknown command"), 0, 1);
        times.add("secret", &CommandOutcome::Fault(CommandFault::ReadsOnly), 0, 1);
        times.add("{\"id\":7}", &answer("ok"), 0, 1);
        assert_eq!(times.verbs.keys().collect::<Vec<_>>(), [OTHERS]);
        (1..=200).for_each(|length| times.add(&"a".repeat(length), &answer("ok"), 0, 1));
        assert_eq!((times.verbs.len(), times.verbs[OTHERS].count), (VERBS_MAX, 140));
    }

    #[test]
    fn idle_samples_do_not_lower_the_parallelism() {
        let mut times = CommandTimes::default();
        assert_eq!((times.parallelism(), times.most_contended()), (None, None));
        times.sample(0, Vec::new());
        times.sample(4, vec![("seats".into(), 2), ("users".into(), 3)]);
        times.sample(1, vec![("seats".into(), 2)]);
        assert_eq!((times.parallelism(), times.most_contended()), (Some(2.5), Some("seats")));
    }
}
