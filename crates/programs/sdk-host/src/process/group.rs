//! The process of the application with all that it starts, and their output.

use std::collections::VecDeque;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::unix::pipe;
use tokio::process::{Child, ChildStdin, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::note::{Note, OnNote};

/// Time for a process to end by itself once its stream has ended.
pub(crate) const GRACE: Duration = Duration::from_secs(2);

/// Longer lines of output are split.
const LINE_BYTES_MAX: u64 = 4096;

/// Lines that explain why a process did not start.
const LAST_LINES: usize = 30;

/// A process group. Dropping it kills all its processes.
pub(super) struct Group {
    leader: Child,
    id: Pid,
    /// Open for as long as this process lives.
    _input: Option<ChildStdin>,
    _guard: Option<Child>,
    output: Option<JoinHandle<VecDeque<String>>>,
}

impl Group {
    pub(super) fn start(mut command: Command, on_note: OnNote) -> io::Result<Group> {
        let (reader, writer) = io::pipe()?;
        let reader = pipe::Receiver::from_owned_fd(reader.into())?;
        command.process_group(0).stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer);
        let mut leader = command.spawn()?;
        let id = leader.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("it has just started");
        let output = Some(tokio::spawn(forward(reader, on_note)));
        Ok(Group { _input: leader.stdin.take(), leader, id, _guard: guard(id), output })
    }

    pub(super) fn id(&self) -> u32 {
        self.id.as_raw_nonzero().get().cast_unsigned()
    }

    pub(super) async fn ended(&mut self) -> io::Result<ExitStatus> {
        self.leader.wait().await
    }

    /// Kills all processes, and returns their last lines.
    pub(super) async fn last_output(mut self) -> Vec<String> {
        let output = self.output.take().expect("only taken here");
        drop(self);
        timeout(GRACE, output).await.ok().and_then(Result::ok).unwrap_or_default().into()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // It fails if all have ended.
        let _ = kill_process_group(self.id, Signal::KILL);
    }
}

/// A member of the group that kills it when this process is gone. An application that hangs does not notice
/// the end of its stream. `None` on a machine without a shell.
fn guard(group: Pid) -> Option<Child> {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(format!("read line; sleep {}; kill -KILL 0", GRACE.as_secs()));
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    command.process_group(group.as_raw_nonzero().get()).spawn().ok()
}

async fn forward(output: pipe::Receiver, on_note: OnNote) -> VecDeque<String> {
    let (mut output, mut last, mut bytes) = (BufReader::new(output), VecDeque::new(), Vec::new());
    while let Ok(1..) = (&mut output).take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes).await {
        let line = String::from_utf8_lossy(bytes.trim_ascii_end()).into_owned();
        bytes.clear();
        on_note(Note::Output(&line));
        if last.len() == LAST_LINES {
            last.pop_front();
        }
        last.push_back(line);
        // A flood of short lines must not keep the thread from the stream.
        tokio::task::consume_budget().await;
    }
    last
}
