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
const WITH_ANSWER_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Work {
    /// Creates the service, or changes it to its plan.
    Apply {
        allows_less: bool,
        reverses_migrations: bool,
    },
    /// Creates the service with the state and the program of this backup.
    Restore(Sha256),
    /// Creates the service of its plan with the state of this uploaded backup. No other part of it is used.
    RestoreUpload(Sha256),
    /// Creates the service with the state and the program that this archive has for a point.
    RestoreArchive {
        archive: u64,
        until: Until,
    },
    /// Brings a service that has lost all its replicas back from the end of its archive, with its key.
    Recover {
        archive: u64,
        stays_stopped: bool,
    },
    /// Takes the replicas to the places of its plan.
    Move,
    /// A `Move` of a stopped service, which runs only meanwhile.
    MoveStopped,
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
    /// A `Backup` that expires after an hour.
    BriefBackup,
    Rescue(Rescue),
    /// An `Apply` or a `Rollback` with choices. A ledger that does not know it refuses it, whereas it would
    /// ignore a further field.
    Release(Box<Work>, ReleaseChoices),
    /// Any further change of a running service that needs no plan. Only the servers know its meaning.
    Request {
        name: String,
        arguments: serde_json::Value,
    },
    /// A `Remove` that waits for a last backup; see [`crate::commands::KeepBackup`].
    AfterBackup(Box<Work>),
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReleaseChoices {
    pub accepts_unknown_collections: bool,
    pub parks_timers: bool,
    /// A ledger that does not know it ignores it, and the release is refused then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepts_data_loss: bool,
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
    /// `apply`, `restore`, `move`, `rollback`, `replace`, `start`, `stop`, `remove`, `backup`, `rescue`,
    /// `rehearse`, or the last word of another route that opens an operation.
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
    /// What the command prints without `--at`. A list of operations lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<Answer>,
}

/// The output of a command.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Answer {
    /// With `--json`. It is JSON within a text, so that stored numbers keep all their digits.
    pub document: String,
    pub text: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The error after the output, if a part of the work is not done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortfall: Option<String>,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<Answer>,
}

/// The last point of a history that a restore includes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Until {
    #[default]
    End,
    /// Since 1970.
    TimeMs(u64),
    Slot(u64),
}

impl Answer {
    pub fn new(document: &impl Serialize, text: String) -> Answer {
        Answer {
            document: serde_json::to_string_pretty(document).expect("plain data"),
            text,
            ..Answer::default()
        }
    }
}

impl From<Answer> for Outcome {
    fn from(Answer { document, text, warnings, shortfall }: Answer) -> Outcome {
        let answer = Some(Answer { document, text, ..Answer::default() });
        Outcome { error: shortfall, warnings, answer, ..Outcome::default() }
    }
}

impl Work {
    #[must_use]
    pub fn with(self, choices: ReleaseChoices) -> Work {
        if choices == ReleaseChoices::default() { self } else { Work::Release(Box::new(self), choices) }
    }

    /// The inverse of [`Work::with`].
    #[must_use]
    pub fn parts(&self) -> (&Work, ReleaseChoices) {
        match self {
            Work::Release(work, choices) => (work, *choices),
            work => (work, ReleaseChoices::default()),
        }
    }

    /// Whether it has a point at which it can stop. A move is the provider's work.
    pub(crate) fn can_be_cancelled(&self) -> bool {
        use Work::{Apply, Replace, Request, Restore, RestoreArchive, RestoreUpload, Rollback, Start};
        matches!(
            self.effect(),
            Apply { .. }
                | Restore(_)
                | RestoreUpload(_)
                | RestoreArchive { .. }
                | Rollback(_)
                | Replace(_)
                | Start
                | Request { .. }
        )
    }

    /// The work that changes the service in the same way. A dry run stays as it is.
    #[must_use]
    pub fn effect(&self) -> &Work {
        match self {
            Work::Release(work, choices) if !choices.is_dry_run => work,
            Work::AfterBackup(work) => work,
            work => work,
        }
    }

    #[must_use]
    pub fn kind(&self) -> &str {
        match self.effect() {
            Work::Apply { .. } => "apply",
            Work::Release(..) => "rehearse",
            Work::Restore(_)
            | Work::RestoreUpload(_)
            | Work::RestoreArchive { .. }
            | Work::Recover { .. } => "restore",
            Work::Move | Work::MoveStopped => "move",
            Work::Rollback(_) => "rollback",
            Work::Replace(_) => "replace",
            Work::Start => "start",
            Work::Stop { .. } => "stop",
            Work::Remove { .. } | Work::AfterBackup(_) => "remove",
            Work::Backup | Work::BriefBackup => "backup",
            Work::Rescue(_) => "rescue",
            Work::Request { name, .. } => name,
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
        let whole = Outcome { error, warnings, report, ..self };
        // A part of a document would be no JSON.
        let fits = serde_json::json!(whole).to_string().len() <= WITH_ANSWER_BYTES_MAX;
        let brief = |it: Answer| Answer::new(&serde_json::Map::new(), shortened(it.text, LINE_BYTES_MAX));
        Outcome { answer: if fits { whole.answer } else { whole.answer.map(brief) }, ..whole }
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
            answer: None,
        }
    }

    pub(crate) fn advance(&mut self, lines: Vec<String>) {
        self.progress.extend(lines.into_iter().map(|line| shortened(line, LINE_BYTES_MAX)));
        self.earlier_lines +=
            self.progress.drain(..self.progress.len().saturating_sub(LINES_MAX)).len() as u64;
    }

    pub(crate) fn end(&mut self, outcome: Outcome, now_ms: u64) {
        self.phase = if outcome.error.is_some() { Phase::Failed } else { Phase::Succeeded };
        (self.ended_ms, self.answer) = (Some(now_ms), outcome.answer);
        (self.warnings, self.error, self.report) = (outcome.warnings, outcome.error, outcome.report);
    }
}
