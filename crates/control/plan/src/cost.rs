//! The measured cost of each verb of a program under load, and the mean over a mix of verbs.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::description::FaultModel;

/// A record and a submission contain all verbs, so these two bound their sizes.
pub const VERBS_MAX: usize = 128;
pub const VERB_CHARS_MAX: usize = 64;

const HOUR_NS: u64 = 3_600_000_000_000;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProgramCost {
    pub source: Source,
    #[serde(rename = "atomic")]
    pub is_atomic: bool,
    pub verbs: BTreeMap<String, VerbCost>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CostSource")]
pub enum Source {
    /// Generated commands. The real mix is unknown, so all verbs have one weight.
    Fuzzing,
    /// A file of the user's commands.
    Commands,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VerbCost {
    /// Its share of all commands is this weight, divided by the sum of all.
    pub weight: u32,
    /// Of the program and its host, for one command in a full slot.
    pub processor_ns: u64,
    /// Time of that slot in which no thread could run, for one command. More cores do not shorten it.
    pub idle_ns: u64,
    /// Whether one replica can answer it from a snapshot.
    pub reads_only: bool,
}

/// What the mean command of a service demands of one replica.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Demand {
    /// Processor time for the commands of the log.
    pub log_ms: f64,
    /// Processor time for reads on a snapshot.
    pub reads_ms: f64,
    pub idle_ms: f64,
    /// The share of the commands that the replica executes.
    pub executed: f64,
}

impl ProgramCost {
    /// So many `readers` share the reads. `None` if reads go through the log.
    #[must_use]
    pub fn demand(&self, readers: Option<f64>) -> Demand {
        Demand::of(self.verbs.values(), readers)
    }

    /// # Errors
    /// No measurement gives this value.
    pub fn check(&self) -> Result<(), BadCost> {
        let is_possible = |(name, verb): (&String, &VerbCost)| {
            is_verb(name) && verb.weight > 0 && verb.processor_ns.max(verb.idle_ns) <= HOUR_NS
        };
        ((1..=VERBS_MAX).contains(&self.verbs.len()) && self.verbs.iter().all(is_possible))
            .then_some(())
            .ok_or(BadCost)
    }
}

/// How many reads of a confirmed program `running` replicas answer while each executes one. A read needs one
/// replica against crashes, and otherwise 2f+1. `None` if reads go through the log.
pub(crate) fn readers(
    against: FaultModel,
    faults: u16,
    running: u16,
    ordered_reads: Option<u64>,
) -> Option<f64> {
    let needed = if against == FaultModel::Crash { 1 } else { 2 * faults + 1 };
    (running >= needed && ordered_reads != Some(1)).then(|| f64::from(running) / f64::from(needed))
}

/// Whether a cost may have a verb of this name.
#[must_use]
pub fn is_verb(name: &str) -> bool {
    name.chars().count() <= VERB_CHARS_MAX && !name.contains(char::is_control)
}

impl Demand {
    pub(crate) fn of<'a>(verbs: impl Iterator<Item = &'a VerbCost> + Clone, readers: Option<f64>) -> Demand {
        let weights: f64 = verbs.clone().map(|verb| f64::from(verb.weight)).sum();
        let mut sum = Demand::default();
        for verb in verbs {
            let (part_ms, sharing) = match readers.filter(|_| verb.reads_only) {
                Some(readers) => (&mut sum.reads_ms, readers),
                None => (&mut sum.log_ms, 1.0),
            };
            let share = f64::from(verb.weight) / weights.max(1.0) / sharing;
            *part_ms += share * verb.processor_ns as f64 / 1e6;
            sum.idle_ms += share * verb.idle_ns as f64 / 1e6;
            sum.executed += share;
        }
        sum
    }

    /// Of commands that all go through the log.
    pub(crate) fn uniform(log_ms: f64) -> Demand {
        Demand { log_ms, executed: 1.0, ..Demand::default() }
    }

    #[must_use]
    pub fn processor_ms(&self) -> f64 {
        self.log_ms + self.reads_ms
    }

    /// The processor time for each command that the replica executes.
    #[must_use]
    pub fn executed_us(&self) -> u64 {
        smr_text::numbers::whole(1000.0 * self.processor_ms() / self.executed)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "`cost` must have 1 to {VERBS_MAX} verbs, each with at most {VERB_CHARS_MAX} printable characters, a \
     weight above 0, and times of at most an hour"
)]
pub struct BadCost;
