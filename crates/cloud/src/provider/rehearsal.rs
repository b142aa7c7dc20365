//! Lets a program try a copy of the service's state, before the service changes to it. The program does that
//! in a process of its own (`smr_node::rehearsal`), and the service continues meanwhile.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_node::rehearsal::{Findings, MIGRATING, MUST_REVERSE, NO_STATE, REVERSE, REVERSED, VERB};
use smr_node::store::{newest_slot, stored_bytes};
use smr_transport::untrusted::one_line;
use smr_wire::Slot;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{ChildStdout, Command};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// Assumed throughput of a slow disk. A program reads a whole store before it executes.
pub(crate) const READ_BYTES_PER_SECOND: u64 = 20 << 20;

/// Longest time by which migrations that make progress extend a rehearsal.
pub(crate) const MIGRATIONS_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Time for a replica to write a stable checkpoint to its disk, besides that for its size.
const KEEP_TIMEOUT: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(10);

/// Longer lines of a program's output are read in parts.
const LINE_BYTES_MAX: u64 = 4096;

/// Exit code of programs that do not know this command, because they were built with an earlier release.
const UNKNOWN: i32 = 2;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rehearsal {
    /// The program can continue, or it was built with an earlier release and cannot try.
    Passed,
    /// The program can continue, but differs from the state.
    PassedWith(Findings),
    /// There is no state on disk yet, or no current one.
    NoState,
    /// The program is an earlier version. The current one has to reverse this migration and the later ones.
    Reverses {
        migration: String,
    },
    Failed {
        why: String,
    },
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

/// An earlier release names no stage.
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
    run(command, time_limit + reading).await.unwrap_or_else(|why| Rehearsal::Failed { why })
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

/// The time limit begins again whenever migrations have made progress.
async fn run(mut command: Command, time_limit: Duration) -> Result<Rehearsal, String> {
    let mut child = command.kill_on_drop(true).spawn().map_err(|error| error.to_string())?;
    let (printed, began) = (child.stdout.take().expect("it is piped"), Instant::now());
    let progress = watch::Sender::new(began);
    let overdue = async {
        loop {
            let deadline = progress.borrow().min(began + MIGRATIONS_TIMEOUT) + time_limit;
            if Instant::now() >= deadline {
                return Duration::from_secs((deadline - began).as_secs());
            }
            sleep_until(deadline).await;
        }
    };
    let (output, (last, findings)) = tokio::select! {
        ended = async { tokio::join!(child.wait_with_output(), follow(printed, &progress)) } => ended,
        limit = overdue => {
            return Err(format!("its migrations, waiting and timed commands did not come to rest within {limit:?}"));
        }
    };
    let output = output.map_err(|error| error.to_string())?;
    match output.status.code() {
        Some(0) if findings != Findings::default() => Ok(Rehearsal::PassedWith(findings)),
        Some(0 | UNKNOWN) => Ok(Rehearsal::Passed),
        Some(code) if code == i32::from(NO_STATE) => Ok(Rehearsal::NoState),
        Some(code) if code == i32::from(MUST_REVERSE) => Ok(Rehearsal::Reverses { migration: last }),
        _ => {
            let said = String::from_utf8_lossy(&output.stderr);
            let last = said.lines().rfind(|line| !line.trim().is_empty());
            Err(last.map_or_else(|| format!("it ended with {}", output.status), one_line))
        }
    }
}

/// Notes the time of each report of progress. Returns the last other line, and the findings in all.
async fn follow(printed: ChildStdout, progress: &watch::Sender<Instant>) -> (String, Findings) {
    let mut findings = Findings::default();
    let (mut printed, mut line, mut last) = (BufReader::new(printed), Vec::new(), String::new());
    while let Ok(1..) = (&mut printed).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
        match String::from_utf8_lossy(&line).trim_end_matches('\n') {
            "" => {}
            MIGRATING => _ = progress.send_replace(Instant::now()),
            other => {
                findings.read(other);
                other.clone_into(&mut last);
            }
        }
        line.clear();
    }
    (last, findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    #[tokio::test]
    async fn a_program_names_the_migration_to_reverse_in_its_last_line() {
        let script = format!("echo noise; echo cents; echo '{MIGRATING}'; exit {MUST_REVERSE}");
        let reverses = Rehearsal::Reverses { migration: "cents".to_owned() };
        assert_eq!(run(shell(&script), MIGRATIONS_TIMEOUT).await, Ok(reverses));
    }

    #[tokio::test]
    async fn only_a_report_of_migrations_counts_as_progress() {
        for (line, counts) in [(MIGRATING, true), ("noise", false)] {
            let mut child = shell(&format!("echo '{line}'")).spawn().unwrap();
            let progress = watch::Sender::new(Instant::now());
            let seen = progress.subscribe();
            follow(child.stdout.take().unwrap(), &progress).await;
            assert_eq!(seen.has_changed().unwrap(), counts);
            child.wait().await.unwrap();
        }
    }
}
