//! What the author of an application wants to read.

use tracing::{info, warn};

/// News of the application's process.
#[derive(Clone, Copy, Debug)]
pub enum Note<'a> {
    /// A line that it printed.
    Output(&'a str),
    /// Why a command has failed, often with a stack trace.
    Failure(&'a str),
    /// Why the host starts another process.
    Restart(&'a str),
}

/// Receives notes.
pub(crate) type OnNote = fn(Note<'_>);

/// Lines of a failure that reach the log.
pub(crate) const LINES_MAX: usize = 100;

/// Writes a note to the log of the replica.
pub(crate) fn log(note: Note<'_>) {
    match note {
        Note::Output(line) => info!(target: "application", %line),
        // The replica logs the failure of a command when its slot ends, with the verb.
        Note::Failure(why) if smr_state::note_failure(why) => {}
        Note::Failure(why) => {
            warn!(target: "application", "the application failed");
            why.lines().take(LINES_MAX).for_each(|line| warn!(target: "application", "| {line}"));
        }
        Note::Restart(why) => warn!(target: "application", %why, "starting a new process"),
    }
}
