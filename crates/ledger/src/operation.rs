//! Long work on a service. Any server accepts it, and the leader performs it.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::values::{Name, Sealed, Sha256, shortened};

const LINES_MAX: usize = 100;

const LINE_BYTES_MAX: usize = 500;

/// With these limits an outcome fits into a command, even if JSON has to escape each of its bytes.
const TEXT_BYTES_MAX: usize = 12 << 10;
const WARNINGS_MAX: usize = 8;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Work {
    /// Creates the service, or changes it to its plan.
    Apply {
        allows_less: bool,
        reverses_migrations: bool,
    },
    /// Creates the service with the state and the program of this backup.
    Restore(Sha256),
    /// Takes the replicas to the places of its plan.
    Move,
    /// To this release, or else to the previous one.
    Rollback(Option<u32>),
    /// These replicas, or else all.
    Replace(Option<BTreeSet<u16>>),
    Start,
    Stop {
        abandons: bool,
    },
    Remove {
        abandons: bool,
    },
    Backup,
    Rescue(Rescue),
    /// An `Apply` or a `Rollback` with choices. A ledger of an earlier release refuses it, whereas it would
    /// ignore a further field.
    Release(Box<Work>, ReleaseChoices),
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReleaseChoices {
    pub accepts_unknown_collections: bool,
    pub parks_timers: bool,
    /// The program only tries a copy of the state.
    pub is_dry_run: bool,
}

/// The choices of a rescue.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rescue {
    /// Continues the service. Without it, the operation only reports what is left.
    pub confirm: bool,
    /// Replicas that count as lost.
    #[schemars(length(max = 16))]
    pub without: Vec<u16>,
    /// Gives up all commands above the last checkpoint.
    pub from_checkpoint: bool,
    /// Continues though these commands get other results than clients received.
    pub accept_replay: bool,
    /// Makes a new service key, though enough shares of the old one are left.
    pub new_key: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Operation {
    pub id: u64,
    pub service: Name,
    /// `apply`, `restore`, `move`, `rollback`, `replace`, `start`, `stop`, `remove`, `backup`, `rescue` or
    /// `rehearse`.
    pub kind: String,
    pub phase: Phase,
    pub began_ms: u64,
    pub ended_ms: Option<u64>,
    /// The last 100 lines.
    pub progress: Vec<String>,
    /// The number of lines before them.
    pub earlier_lines: u64,
    pub warnings: Vec<String>,
    /// The report of a rescue, or that of a dry run in JSON.
    pub report: Option<String>,
    /// The id of the backup that it has made.
    pub backup: Option<u64>,
    pub error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    Running,
    Succeeded,
    Failed,
}

/// How an operation has ended.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Outcome {
    pub error: Option<String>,
    pub warnings: Vec<String>,
    pub report: Option<String>,
    /// The file of a backup, its bytes, and the blueprint of its service.
    pub backup: Option<(Sha256, u64, Sealed)>,
}

impl Work {
    #[must_use]
    pub fn with(self, choices: ReleaseChoices) -> Work {
        if choices == ReleaseChoices::default() { self } else { Work::Release(Box::new(self), choices) }
    }

    /// The work that changes the service in the same way. A dry run stays as it is.
    #[must_use]
    pub fn effect(&self) -> &Work {
        match self {
            Work::Release(work, choices) if !choices.is_dry_run => work,
            work => work,
        }
    }

    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self.effect() {
            Work::Apply { .. } => "apply",
            Work::Release(..) => "rehearse",
            Work::Restore(_) => "restore",
            Work::Move => "move",
            Work::Rollback(_) => "rollback",
            Work::Replace(_) => "replace",
            Work::Start => "start",
            Work::Stop { .. } => "stop",
            Work::Remove { .. } => "remove",
            Work::Backup => "backup",
            Work::Rescue(_) => "rescue",
        }
    }
}

impl Outcome {
    /// Cuts its texts, which a customer's program may have chosen.
    #[must_use]
    pub fn shortened(self) -> Outcome {
        let warnings = self.warnings.into_iter().take(WARNINGS_MAX);
        let [error, report] = [self.error, self.report].map(|text| Some(shortened(text?, TEXT_BYTES_MAX)));
        let warnings = warnings.map(|warning| shortened(warning, 2 * LINE_BYTES_MAX)).collect();
        Outcome { error, warnings, report, backup: self.backup }
    }
}

impl Operation {
    pub(crate) fn begin(id: u64, service: Name, work: &Work, now_ms: u64) -> Operation {
        Operation {
            id,
            service,
            kind: work.kind().to_owned(),
            phase: Phase::Running,
            began_ms: now_ms,
            ended_ms: None,
            progress: Vec::new(),
            earlier_lines: 0,
            warnings: Vec::new(),
            report: None,
            backup: None,
            error: None,
        }
    }

    pub(crate) fn advance(&mut self, lines: Vec<String>) {
        self.progress.extend(lines.into_iter().map(|line| shortened(line, LINE_BYTES_MAX)));
        self.earlier_lines +=
            self.progress.drain(..self.progress.len().saturating_sub(LINES_MAX)).len() as u64;
    }

    pub(crate) fn end(&mut self, outcome: Outcome, now_ms: u64) {
        self.phase = if outcome.error.is_some() { Phase::Failed } else { Phase::Succeeded };
        self.ended_ms = Some(now_ms);
        (self.warnings, self.error, self.report) = (outcome.warnings, outcome.error, outcome.report);
    }
}
