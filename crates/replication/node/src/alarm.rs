//! Ends a replica when one of its threads fails or panics, so that no thread dies unnoticed.

use std::any::Any;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::panic::{self, AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::thread;

use smr_crypto::Digest;
use smr_os::files::FileError;
use smr_replica::Halt;
use smr_replica::programs::OtherProgram;
use smr_store::StoreError;
use tokio::sync::mpsc;
use tracing::error;

use crate::dir::delivered;
use crate::trusted::CoreError;

/// Why a replica ended without an order to stop.
#[derive(Debug, thiserror::Error)]
pub enum Ended {
    #[error("a bug in this program ended the replica: {0}")]
    Panicked(String),
    /// The trusted core has ended.
    #[error(transparent)]
    WithCore(#[from] CoreError),
    /// Promises cannot be written to disk.
    #[error(
        "the replica ended because it cannot write its votes to disk: {0}. Its earlier votes are safe. Repair the disk, then \
         start the replica again"
    )]
    Disk(#[source] StoreError),
    /// The store directory was deleted while the replica ran.
    #[error(
        "the store {0} was deleted while the replica was running. Start the replica again: it then fetches its state from \
         the others"
    )]
    StoreDeleted(PathBuf),
    /// The state in memory is wrong, but the state on disk is correct.
    #[error(
        "{0}. The state on its disk is correct: start the replica again, and have the memory of its machine tested"
    )]
    Flawed(Halt),
    /// A command does not end, and the system starts no threads to continue without it.
    #[error(
        "{0}. A command of the application does not end, and there is no other way to continue without it"
    )]
    NoHost(String),
    /// The disk was set back, so votes are lost.
    #[error("{0}")]
    SetBack(Halt),
    /// Another program has to execute the next commands.
    #[error(transparent)]
    OtherProgram(#[from] OtherProgram),
    /// The incarnation cannot be written to the store.
    #[error(transparent)]
    Unnamed(#[from] FileError),
}

impl Ended {
    /// The program that continues the replica in `dir` within this process.
    pub(crate) fn replacement(&self, dir: &Path) -> Option<Digest> {
        if let Ended::OtherProgram(other) = self { delivered::among(dir, &[other.needs]) } else { None }
    }
}

/// Ends the replica. Only the first reason counts, because later failures mostly follow from it.
#[derive(Clone, Debug)]
pub(crate) struct Alarm(mpsc::Sender<Ended>);

impl Alarm {
    /// The event loop receives the reason from the second value.
    pub(crate) fn new() -> (Alarm, mpsc::Receiver<Ended>) {
        let (raise, raised) = mpsc::channel(1);
        (Alarm(raise), raised)
    }

    pub(crate) fn raise(&self, why: Ended) {
        // The queue is full if there is a reason already, and closed if the replica has ended.
        let _ = self.0.try_send(why);
    }

    /// Whether the replica has ended.
    pub(crate) fn is_over(&self) -> bool {
        self.0.is_closed()
    }

    /// Runs `work`, and raises the alarm if it panics.
    pub(crate) fn over(&self, work: impl FnOnce()) {
        if let Err(what) = caught(work) {
            self.raise(Ended::Panicked(what));
        }
    }
}

/// Runs `work`. If it panics, returns the name of the thread and the panic message.
pub(crate) fn caught(work: impl FnOnce()) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let thread = thread::current();
        format!("the thread `{}` panicked: {:?}", thread.name().unwrap_or("unnamed"), words(&*payload))
    })
}

/// Logs every panic of this process as one line. By default, a panic is printed with all line breaks, which
/// may come from a client.
pub(crate) fn log_panics() {
    panic::set_hook(Box::new(|panic| {
        let thread = thread::current();
        let at = panic.location().map(ToString::to_string).unwrap_or_default();
        let (thread, words) = (thread.name().unwrap_or("unnamed"), words(panic.payload()));
        // Made only if the environment asks for it; it has no untrusted text.
        let backtrace = Some(Backtrace::capture()).filter(|it| it.status() == BacktraceStatus::Captured);
        let frames = backtrace.as_ref().map(ToString::to_string).unwrap_or_default();
        // The panic of a command is logged when its slot ends, with its verb.
        if cfg!(panic = "unwind") && smr_state::note_failure(&format!("panicked at {at}:\n{words}\n{frames}"))
        {
            return;
        }
        error!(%thread, %at, %words, "a thread panicked");
        if let Some(backtrace) = backtrace {
            let _ = writeln!(io::stderr(), "{backtrace}");
        }
    }));
}

fn words(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_reason_counts_and_a_panic_is_one() {
        let (alarm, mut raised) = Alarm::new();
        alarm.over(|| {});
        assert!(raised.try_recv().is_err());
        alarm.over(|| panic!("{} is too much", 7));
        alarm.raise(Ended::Panicked("later".to_owned()));
        let why = raised.try_recv().unwrap().to_string();
        assert!(why.ends_with("panicked: \"7 is too much\""), "{why}");
        assert!(raised.try_recv().is_err());
    }
}
