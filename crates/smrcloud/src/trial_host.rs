//! An application in another language as a replica of a trial.

use std::sync::Arc;
use std::time::Duration;

use smr_exec::{EventSink, HostConfig};
use smr_sdk_host::{Launch, Link, Note, Remote, StartError};
use smr_trial::server::{Hosted, Process};
use smr_trial::{Endless, NotStarted};

use crate::output;

/// Starts the application. Its output goes to standard error.
pub(crate) fn start(launch: Launch, config: HostConfig, sink: EventSink) -> Result<Hosted, StartError> {
    let remote = Remote::with_notes(launch, show_note)?;
    let (host, link) = remote.linked_host(config, sink).expect("a trial has the default settings");
    Ok(Hosted { name: remote.name().to_owned(), host, process: Some(Box::new(Linked(link))) })
}

pub(crate) fn not_started(StartError { why, output, .. }: StartError) -> NotStarted {
    NotStarted { why, output }
}

struct Linked(Arc<Link>);

impl Process for Linked {
    fn given_up(&self) -> Option<Endless> {
        self.0.given_up().map(|(place, crashes)| Endless { place, crashes })
    }

    fn trouble(&self) -> Option<String> {
        self.0.trouble()
    }

    fn kill_after(&self, steps: u32) {
        self.0.kill_after(steps);
    }

    fn close(&self, time_limit: Duration) -> bool {
        self.0.close(time_limit).recv() != Ok(false)
    }
}

fn show_note(note: Note<'_>) {
    match note {
        Note::Output(line) => output::to_stderr(line),
        Note::Failure(why) => {
            let _ = smr_state::note_failure(&smr_sdk_host::summary(why));
            output::to_stderr(&format!("the command failed: {}", why.trim_end()));
        }
        Note::Restart(why) => output::to_stderr(&format!("starting a new process: {why}")),
    }
}
