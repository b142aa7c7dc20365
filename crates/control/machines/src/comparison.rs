//! Lets two programs run the recent commands of a replica, on its machine; see [`smr_node::comparison`].

use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rustix::fs::statvfs;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use smr_node::comparison::{Comparison, PLAY, RECORD, VERB};
use smr_node::store::stored_bytes;
use smr_pack::confinement::Limits;
use smr_pack::{PACKAGES_DIR, PACKAGES_FLAG, Scratch};
use smr_text::untrusted::one_line;
use smr_wire::ReplicaId;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{ChildStderr, Command};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::spawn;

/// For both programs together. Each one gives up much earlier if it makes no progress.
pub(crate) const COMPARISON_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// In the directory of the replica.
const SCRATCH_DIR: &str = "comparison";

/// Free disk space that is needed, in sizes of the store. The recordings may have each part of it three
/// times, and the replica must not run out of space.
const ROOM_STORES: u64 = 4;

/// Longer lines of a program's output are read in parts.
const LINE_BYTES_MAX: u64 = 4096;

const RESULT_BYTES_MAX: u64 = 1 << 20;

/// The lock of the service keeps other commands away. But an agent continues after its command has ended.
static TURN: Mutex<()> = Mutex::const_new(());

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Compare {
    pub replica: ReplicaId,
    /// The current program, and the next one.
    pub programs: [PathBuf; 2],
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NotCompared {
    #[error("the {0} cannot compare replies: it has an earlier release of SMRCloud")]
    Outdated(Side),
    #[error("the {side} fails: {}", one_line(.why))]
    Fails { side: Side, why: String },
    #[error("{}", one_line(.0))]
    Machine(String),
    #[error("the programs took more than {COMPARISON_TIMEOUT:?}")]
    Late,
    #[error("the {0} was killed, probably for lack of memory")]
    Killed(Side),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    #[error("program of the service")]
    Current,
    #[error("new program")]
    Next,
}

impl Compare {
    /// Performs the request for the replica in `dir`.
    ///
    /// # Errors
    /// A program fails, or the time is over.
    pub async fn perform(&self, dir: &Path) -> Result<Comparison, NotCompared> {
        timeout(COMPARISON_TIMEOUT, self.run_both(dir)).await.unwrap_or(Err(NotCompared::Late))
    }

    async fn run_both(&self, dir: &Path) -> Result<Comparison, NotCompared> {
        let _turn = TURN.lock().await;
        let failed = |error| NotCompared::Machine(format!("{}: {error}", dir.display()));
        let (scratch, mut file) = prepare(dir).map_err(failed)?;
        let [mut current, mut next] =
            self.programs.each_ref().map(|it| Command::from(smr_docker::command(it)));
        current.arg(VERB).arg(scratch.path()).arg(RECORD).arg(dir).arg(self.replica.0.to_string());
        next.arg(VERB).arg(scratch.path()).args([PLAY, PACKAGES_FLAG]).arg(scratch.path().join(PACKAGES_DIR));
        for (side, mut command) in [(Side::Current, current), (Side::Next, next)] {
            run(side, command.stdin(file.try_clone().map_err(failed)?)).await?;
        }
        file.rewind().map_err(failed)?;
        let result = serde_json::from_reader(io::BufReader::new(file.take(RESULT_BYTES_MAX)));
        result.map_err(|_| NotCompared::Outdated(Side::Next))
    }
}

/// A temporary directory, and a file without a name.
fn prepare(dir: &Path) -> io::Result<(Scratch, File)> {
    let (disk, needed) = (statvfs(dir)?, ROOM_STORES * stored_bytes(dir));
    if disk.f_bavail.saturating_mul(disk.f_frsize) < needed {
        return Err(io::Error::other(format!("a comparison needs {} MiB of free disk space", needed >> 20)));
    }
    let scratch = Scratch::create(dir.join(SCRATCH_DIR)).map_err(io::Error::other)?;
    Limits::read(dir)?.write(scratch.path()).map_err(io::Error::other)?;
    let path = scratch.path().join("recordings");
    let file = File::create_new(&path)?;
    fs::remove_file(path).map(|()| (scratch, file))
}

async fn run(side: Side, command: &mut Command) -> Result<(), NotCompared> {
    let fails = |why| NotCompared::Fails { side, why };
    command.stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let child = spawn::once_closed(|| command.spawn());
    let mut child = child.map_err(|error| fails(format!("it does not start: {error}")))?;
    // For lack of memory, Linux must kill this process and not the replica.
    let _ = child.id().map(|id| fs::write(format!("/proc/{id}/oom_score_adj"), "1000"));
    let said = last_line(child.stderr.take().expect("it is piped")).await;
    let status = child.wait().await.map_err(|error| fails(error.to_string()))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(_) if !said.is_empty() => Err(fails(said)),
        None if status.signal() == Some(Signal::KILL.as_raw()) => Err(NotCompared::Killed(side)),
        _ => Err(fails(format!("it ended with {status}"))),
    }
}

async fn last_line(printed: ChildStderr) -> String {
    let (mut printed, mut line, mut last) = (BufReader::new(printed), Vec::new(), Vec::new());
    while let Ok(1..) = (&mut printed).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
        // A panic ends with a note.
        if !line.trim_ascii().is_empty() && !line.starts_with(b"note:") {
            last.clone_from(&line);
        }
        line.clear();
    }
    one_line(&String::from_utf8_lossy(&last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_that_is_killed_is_distinguished_from_one_that_fails() {
        let ran = async |script: &str| run(Side::Next, Command::new("sh").args(["-c", script])).await;
        assert_eq!(ran("kill -KILL $$").await, Err(NotCompared::Killed(Side::Next)));
        let failed = ran("echo noise >&2; echo why >&2; exit 1").await.unwrap_err();
        assert_eq!(failed.to_string(), "the new program fails: why");
    }
}
