//! Lets a program try a copy of the service's state, before the service changes to it. The program does that
//! in a process of its own (`smr_node::rehearsal`), and the service continues meanwhile.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_exec::host::release::Report;
use smr_node::rehearsal::{
    Findings, MIGRATING, MUST_REVERSE, NEEDS_CONSENT, NO_STATE, PROGRESS, REPORT, REVERSE, REVERSED, VERB,
};
use smr_node::store::{newest_slot, stored_bytes};
use smr_text::untrusted::one_line;
use smr_wire::Slot;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{ChildStdout, Command};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// Assumed throughput of a slow disk. A program reads a whole store before it executes.
pub const READ_BYTES_PER_SECOND: u64 = 20 << 20;

/// Longest time of a rehearsal that makes progress.
pub(crate) const PROGRESSING_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Time for a replica to write a stable checkpoint to its disk, besides that for its size.
const KEEP_TIMEOUT: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(10);

/// Longer lines of a program's output are read in parts.
const LINE_BYTES_MAX: u64 = 8 << 20;

/// The rehearsals of this process, by the directories of their replicas.
static UNDER_WAY: Mutex<BTreeMap<PathBuf, watch::Receiver<Advance>>> = Mutex::new(BTreeMap::new());

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rehearsal {
    /// The program can continue.
    Passed,
    /// The program can continue, but differs from the state.
    PassedWith(Found),
    /// There is no state on disk yet, or no current one.
    NoState,
    /// The program is an earlier version. The current one has to reverse this migration and the later ones.
    Reverses { migration: String },
    Failed {
        why: String,
        /// Set if the program starts with the state nevertheless.
        #[serde(default)]
        started: Option<Found>,
        /// Whether its report is the only cause.
        #[serde(default)]
        needs_consent: bool,
    },
}

impl Rehearsal {
    pub fn failed(why: String) -> Rehearsal {
        Rehearsal::Failed { why, started: None, needs_consent: false }
    }
}

/// All that a program says about the state.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Found {
    #[serde(flatten)]
    pub findings: Findings,
    pub report: Option<Box<Report>>,
}

/// The last progress of a program.
struct Advance {
    at: Instant,
    words: Option<String>,
}

impl Advance {
    fn begin() -> watch::Sender<Advance> {
        watch::Sender::new(Advance { at: Instant::now(), words: None })
    }
}

/// What a program does with the copy; see [`smr_node::rehearsal`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// It tries the newest state, which must include this slot.
    Newest { covers: Slot },
    /// It reverses this migration and the later ones.
    Reverse { migration: String },
    /// It tries the result of that.
    Reversed,
}

impl Default for Stage {
    fn default() -> Stage {
        Stage::Newest { covers: Slot(0) }
    }
}

/// Has `program` try the state of the replica in `dir`.
pub(crate) async fn rehearse_in(
    dir: &Path,
    program: &Path,
    stage: &Stage,
    time_limit: Duration,
) -> Rehearsal {
    let reading = Duration::from_secs(stored_bytes(dir) / READ_BYTES_PER_SECOND);
    let mut command = Command::from(smr_docker::command(program));
    command.arg(VERB).arg(dir).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    match stage {
        Stage::Newest { covers } if !is_kept(dir, *covers, KEEP_TIMEOUT + reading).await => {
            return Rehearsal::NoState;
        }
        Stage::Newest { .. } => {}
        Stage::Reverse { migration } => _ = command.args([REVERSE, migration]),
        Stage::Reversed => _ = command.arg(REVERSED),
    }
    let progress = Advance::begin();
    under_way().insert(dir.to_owned(), progress.subscribe());
    run(command, time_limit + reading, progress).await.unwrap_or_else(Rehearsal::failed)
}

/// How far the rehearsal with the state in `dir` has come.
pub(crate) fn progress_in(dir: &Path) -> Option<String> {
    under_way().get(dir)?.borrow().words.clone()
}

fn under_way() -> MutexGuard<'static, BTreeMap<PathBuf, watch::Receiver<Advance>>> {
    let mut all = UNDER_WAY.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|_, progress| progress.has_changed().is_ok());
    all
}

/// Waits until the newest state on disk includes `slot`.
async fn is_kept(dir: &Path, slot: Slot, time_limit: Duration) -> bool {
    let began = Instant::now();
    while slot > Slot(0) && newest_slot(dir).is_none_or(|newest| newest < slot) {
        if began.elapsed() > time_limit {
            return false;
        }
        sleep(POLL).await;
    }
    true
}

/// The time limit begins again whenever the program has converted or read rows.
async fn run(
    mut command: Command,
    time_limit: Duration,
    progress: watch::Sender<Advance>,
) -> Result<Rehearsal, String> {
    command.kill_on_drop(true);
    let mut child = super::spawn::once_closed(|| command.spawn()).map_err(|error| error.to_string())?;
    let (printed, began) = (child.stdout.take().expect("it is piped"), Instant::now());
    let overdue = async {
        loop {
            let deadline = progress.borrow().at.min(began + PROGRESSING_TIMEOUT) + time_limit;
            if Instant::now() >= deadline {
                return Duration::from_secs((deadline - began).as_secs());
            }
            sleep_until(deadline).await;
        }
    };
    let (output, (last, found)) = tokio::select! {
        ended = async { tokio::join!(child.wait_with_output(), follow(printed, &progress)) } => ended,
        limit = overdue => {
            return Err(format!("its migrations, waiting and timed commands did not come to rest within {limit:?}"));
        }
    };
    let output = output.map_err(|error| error.to_string())?;
    match output.status.code() {
        Some(0) if found != Found::default() => Ok(Rehearsal::PassedWith(found)),
        Some(0) => Ok(Rehearsal::Passed),
        Some(code) if code == i32::from(NO_STATE) => Ok(Rehearsal::NoState),
        Some(code) if code == i32::from(MUST_REVERSE) => Ok(Rehearsal::Reverses { migration: last }),
        code => {
            let said = String::from_utf8_lossy(&output.stderr);
            let last = said.lines().rfind(|line| !line.trim().is_empty());
            Ok(Rehearsal::Failed {
                why: last.map_or_else(|| format!("it ended with {}", output.status), one_line),
                started: found.report.is_some().then_some(found),
                needs_consent: code == Some(NEEDS_CONSENT.into()),
            })
        }
    }
}

/// Notes the time of each report of progress. Returns the last other line, and the findings in all.
async fn follow(printed: ChildStdout, progress: &watch::Sender<Advance>) -> (String, Found) {
    let mut found = Found::default();
    let (mut printed, mut line, mut last) = (BufReader::new(printed), Vec::new(), String::new());
    while let Ok(1..) = (&mut printed).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
        match String::from_utf8_lossy(&line).trim_end_matches('\n') {
            "" => {}
            MIGRATING => progress.send_modify(|progress| progress.at = Instant::now()),
            line if line.starts_with(PROGRESS) => {
                progress.send_modify(|progress| progress.words = Some(one_line(&line[PROGRESS.len()..])));
            }
            line if line.starts_with(REPORT) => {
                found.report = serde_json::from_str(&line[REPORT.len()..]).ok();
            }
            other => {
                found.findings.read(other);
                other.clone_into(&mut last);
            }
        }
        line.clear();
    }
    (last, found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    #[test]
    fn the_answers_of_an_earlier_agent_are_read() {
        let read = |text| serde_json::from_str::<Rehearsal>(text).unwrap();
        assert_eq!(read(r#"{"failed":{"why":"no"}}"#), Rehearsal::failed("no".to_owned()));
        let passed = r#"{"passed_with":{"migrates":false,"undeclared":[]}}"#;
        assert_eq!(read(passed), Rehearsal::PassedWith(Found::default()));
    }

    #[tokio::test]
    async fn a_program_names_the_migration_to_reverse_in_its_last_line() {
        let script = format!("echo noise; echo cents; echo '{MIGRATING}'; exit {MUST_REVERSE}");
        let reverses = Rehearsal::Reverses { migration: "cents".to_owned() };
        assert_eq!(run(shell(&script), PROGRESSING_TIMEOUT, Advance::begin()).await, Ok(reverses));
    }

    #[tokio::test]
    async fn only_a_report_of_migrations_counts_as_progress() {
        for (line, counts) in [(MIGRATING, true), ("noise", false)] {
            let mut child = shell(&format!("echo '{line}'")).spawn().unwrap();
            let progress = Advance::begin();
            let seen = progress.subscribe();
            follow(child.stdout.take().unwrap(), &progress).await;
            assert_eq!(seen.has_changed().unwrap(), counts);
            child.wait().await.unwrap();
        }
    }
}
