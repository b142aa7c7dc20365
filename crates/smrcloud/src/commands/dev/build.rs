//! Runs the build command of a project.

use std::path::PathBuf;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::process::Command;

use super::events::{Event, Events};
use super::project::Project;
use crate::output::Trouble;
use crate::stop::Stop;

/// A longer line of output is shown in parts.
const LINE_BYTES_MAX: u64 = 64 << 10;

pub(super) async fn run(project: &Project, events: &Events, stop: &Stop) -> Result<(), Trouble> {
    let (words, line) = (&project.dev.build, project.dev.build.join(" "));
    let unstarted = |error| {
        Trouble::new(format!("cannot run the build command `{}`: {error}", words[0]))
            .help("install it, or correct `build` below [dev]")
    };
    let dir = std::path::absolute(project.dir()).map_err(unstarted)?;
    let program = if words[0].contains('/') { dir.join(&words[0]) } else { PathBuf::from(&words[0]) };
    let mut command = Command::new(program);
    command.args(&words[1..]).current_dir(dir).stdin(Stdio::null());
    // In a group of its own, it can be ended with all that it has started.
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    events.show(&Event::Building { command: words });
    let mut child = command.spawn().map_err(unstarted)?;
    let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    let (out, err) = (child.stdout.take().expect("a pipe"), child.stderr.take().expect("a pipe"));
    let ended = async {
        let status = tokio::select! {
            status = child.wait() => Some(status),
            () = stop.asked() => None,
        };
        // A process that outlives the build would keep its pipes open.
        let _ = group.map(|group| kill_process_group(group, Signal::KILL));
        status
    };
    let shown = async { tokio::join!(show(out, events), show(err, events)) };
    let shown = async {
        tokio::select! {
            _ = shown => {}
            () = stop.asked() => {}
        }
    };
    match tokio::join!(ended, shown).0 {
        Some(Ok(status)) if status.success() => Ok(()),
        Some(Ok(status)) => Err(Trouble::new(format!("`{line}` failed ({status})"))),
        Some(Err(error)) => Err(Trouble::new(format!("`{line}` was lost: {error}"))),
        None => Err(Trouble::new(format!("`{line}` was interrupted"))),
    }
}

async fn show(pipe: impl AsyncRead + Unpin, events: &Events) {
    let (mut pipe, mut line) = (BufReader::new(pipe), Vec::new());
    while (&mut pipe).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await.is_ok_and(|bytes| bytes > 0) {
        events.show(&Event::BuildOutput { line: String::from_utf8_lossy(&line).trim_end() });
        line.clear();
    }
}
