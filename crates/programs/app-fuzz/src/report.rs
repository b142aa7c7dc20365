//! The result of a run.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;

/// All that a run has shown.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The same seed generates the same commands for a deterministic program.
    pub seed: u64,
    /// The number of commands, without those that repeated and shrank a finding.
    pub commands: u64,
    /// The number of histories. Each begins with a new service.
    pub histories: u64,
    /// Whether the time was up in the middle of a history, or while one was repeated or shrunk.
    #[serde(rename = "cut_short")]
    pub is_cut_short: bool,
    /// The mistakes that would hit a service.
    pub findings: Vec<Finding>,
    /// What an author should look at.
    pub warnings: Vec<Warning>,
    /// The declared verbs, and those that the run has discovered.
    pub verbs: BTreeMap<String, Tally>,
    /// The verbs about which the run has shown little.
    pub never_succeeded: Vec<String>,
    /// The verbs of the invariants that were checked.
    pub invariants: Vec<String>,
}

impl Report {
    /// Adds the run of a further build. All builds declare the same commands.
    pub fn add(&mut self, other: Report) {
        (self.seed, self.invariants) = (other.seed, other.invariants);
        self.commands += other.commands;
        self.histories += other.histories;
        self.is_cut_short |= other.is_cut_short;
        self.findings.extend(other.findings);
        self.warnings.extend(other.warnings);
        self.never_succeeded.extend(other.never_succeeded);
        self.never_succeeded.sort();
        self.never_succeeded.dedup();
        for (verb, tally) in other.verbs {
            let sum = self.verbs.entry(verb).or_default();
            sum.commands += tally.commands;
            sum.succeeded += tally.succeeded;
        }
    }
}

/// The commands with one verb.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// All of them.
    pub commands: u64,
    /// Those that had a reply other than a refusal or `(none)`.
    pub succeeded: u64,
}

/// A mistake, with the shortest history that was found for it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// The kind of mistake.
    pub kind: Kind,
    /// Of the last command in the script.
    pub verb: String,
    /// What happened.
    pub message: String,
    /// The likely cause, and its remedy.
    pub cause: String,
    /// For `smrcloud try --script`.
    pub script: String,
    /// The number of commands in the script.
    pub commands: usize,
    /// Whether the script has shown the mistake again in new processes.
    pub repeats: bool,
    /// Where the script is saved.
    pub file: Option<PathBuf>,
}

impl Finding {
    /// Writes the script to a file in `dir`. Its name follows from its contents, so it replaces no other one.
    ///
    /// # Errors
    /// An IO error.
    pub fn save(&mut self, dir: &Path) -> io::Result<()> {
        let verb: String = self.verb.chars().filter(char::is_ascii_alphanumeric).take(20).collect();
        let digest = hex::encode(&Digest::of("SMRCLOUD-FUZZ-SCRIPT-V1", &[self.script.as_bytes()]).0[..4]);
        let file = dir.join(format!("fuzz-{verb}-{digest}.txt"));
        fs::create_dir_all(dir)?;
        fs::write(&file, &self.script)?;
        self.file = Some(file);
        Ok(())
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding { verb, message, cause, .. } = self;
        let title = match self.kind {
            Kind::Differs => "replicas differ",
            Kind::Calendar => "the real time shows",
            Kind::Restore => "a snapshot or restore fails",
            Kind::Crash => "the process ends",
            Kind::Stall => "the service stalls",
            Kind::LostUpdate | Kind::Deadlock => "commands interfere",
            Kind::Invariant => "an invariant is broken",
        };
        write!(f, "{title} at `{verb}`: {}.\nLikely cause: {cause}.", message.trim_end_matches('.'))
    }
}

/// The kind of a [`Finding`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The replies, writes or states of the two processes differ.
    Differs,
    /// A reply or a write contains the real date or time.
    Calendar,
    /// A snapshot or a restore fails, or a restore gives another state.
    Restore,
    /// A command ends the process, or fills its memory.
    Crash,
    /// A command does not end.
    Stall,
    /// Commands side by side have the result of no serial order.
    LostUpdate,
    /// Commands side by side wait for each other.
    Deadlock,
    /// An invariant refuses.
    Invariant,
}

/// An observation that fails no run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Warning {
    /// Its kind.
    pub kind: WarningKind,
    /// Empty unless it concerns one verb.
    pub verb: String,
    /// A sentence for people.
    pub message: String,
}

/// The kind of a [`Warning`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WarningKind {
    /// A command ended with an exception, a panic or another fault.
    Exception,
    /// A value may be the real date or time.
    Calendar,
    /// Memory grows although the state does not.
    Memory,
    /// A command costs far more than its size.
    Costly,
    /// A symptom did not show again in new processes.
    Unrepeated,
    /// The run has left something untried.
    Incomplete,
}
