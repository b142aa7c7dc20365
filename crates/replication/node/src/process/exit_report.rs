//! The exit report of a replica: a file in its directory with the reason why the process ended, for the
//! supervisor and `status`.
//!
//! The process creates the file when it starts, filled with blanks. So the report of an earlier process is
//! never taken for its own, and a report can be written even if the disk is full.

use std::error::Error;
use std::fmt;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_os::files::{self, FileError, nofollow, private_dir};
use smr_replica::CannotResume;
use smr_store::{OpenError, StoreError};
use smr_text::untrusted::one_line;

use crate::alarm::Ended;
use crate::process::serve::{NodeError, Stopped};
use crate::run::node::StartError;
use crate::store::recovery::DiskError;

/// The replica writes this file when it ends. If it could not, the process that started it does.
pub const LAST_WORD_FILE: &str = "last-word.json";

/// Constant size of [`LAST_WORD_FILE`].
const BYTES: usize = 4096;

/// The words of a report on a process that got no more memory. Its [`Cause`] says how it ended.
const OUT_OF_MEMORY: &str = "it ran out of memory";

/// The exit report of a process.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ExitReport {
    pub pid: u32,
    #[serde(flatten)]
    pub cause: Cause,
    /// The error message; empty if `cause` says everything.
    pub words: String,
}

/// Reasons for an end, distinguished by the remedy.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "cause", rename_all = "snake_case")]
pub enum Cause {
    /// A signal or the administrator stopped the replica.
    Told,
    /// The process to which the replica's lifetime is tied has ended.
    Orphaned,
    DiskFull,
    DiskFailed,
    /// The store is damaged. It contains the votes that bind the replica.
    LogDamaged,
    /// The store is missing. It contained the votes that bind the replica.
    LogLost,
    /// The state in memory was wrong. The state on disk is correct.
    StateFlawed,
    /// The trusted core ended or did not start.
    CoreLost,
    /// The process of the application did not start.
    NoApplication,
    /// The operating system refused a resource, such as an address, a file, a thread or random numbers.
    System,
    /// The replica cannot continue with its program, settings or files.
    Unfit,
    /// The replica runs another program than the one that has to execute the next commands.
    OtherProgram {
        needs: Digest,
    },
    /// A bug, or faulty memory.
    Panicked,
    /// The directory of the replica is missing. The supervisor reports this.
    DirectoryLost,
    /// The process that started the replica reports this.
    Killed {
        signal: i32,
    },
    /// The process wrote no exit report. The process that started it reports this.
    Failed {
        code: i32,
    },
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cause::Told => "it was stopped",
            Cause::Orphaned => "the `smrcloud up` that started it has ended",
            Cause::DiskFull => "its disk is full",
            Cause::DiskFailed => "its disk fails",
            Cause::LogDamaged => "its log is damaged",
            Cause::LogLost => "its log is gone",
            Cause::StateFlawed => "its state in memory was wrong",
            Cause::CoreLost => "its trusted core is gone",
            Cause::NoApplication => "its application does not start",
            Cause::System => "the operating system refused it a resource",
            Cause::Unfit => "it cannot run as it is",
            Cause::OtherProgram { .. } => "the service executes another program",
            Cause::Panicked => "a bug in its program, or faulty memory, ended it",
            Cause::DirectoryLost => "its directory is gone",
            Cause::Killed { signal } => {
                write!(f, "killed by signal {signal}")?;
                return usual_cause(*signal).map_or(Ok(()), |cause| write!(f, ", {cause}"));
            }
            Cause::Failed { code } => return write!(f, "it ended with exit code {code}"),
        })
    }
}

/// The usual cause, unless a person sent the signal.
fn usual_cause(signal: i32) -> Option<&'static str> {
    match signal {
        9 => Some("by hand, or as the machine ran out of memory: see `dmesg`"),
        11 => Some("by a mistake in its program, or by bad memory"),
        24 => Some("as it reached its limit of processor time, see `ulimit -t`"),
        25 => Some("as a file reached the limit of its size, see `ulimit -f`"),
        _ => None,
    }
}

impl ExitReport {
    /// The report of this process.
    pub(crate) fn of(ended: &Result<Stopped, NodeError>) -> ExitReport {
        let (cause, words) = match ended {
            Ok(Stopped::Told) => (Cause::Told, String::new()),
            Ok(Stopped::Orphaned) => (Cause::Orphaned, String::new()),
            Err(error) => (cause(error), error.to_string()),
        };
        ExitReport::new(std::process::id(), cause, &words)
    }

    /// The report of any process. `words` are shortened to one line, so that the report fits into the file.
    #[must_use]
    pub fn new(pid: u32, cause: Cause, words: &str) -> ExitReport {
        ExitReport { pid, cause, words: one_line(words) }
    }

    /// The report of a process that ended because it got no more memory. It cannot write one itself.
    #[must_use]
    pub fn out_of_memory(pid: u32, cause: Cause) -> ExitReport {
        ExitReport::new(pid, cause, OUT_OF_MEMORY)
    }

    #[must_use]
    pub fn is_out_of_memory(&self) -> bool {
        self.words == OUT_OF_MEMORY
    }

    /// Why the process ended, in a few words.
    #[must_use]
    pub fn reason(&self) -> String {
        if self.is_out_of_memory() { self.words.clone() } else { self.cause.to_string() }
    }

    /// The report in `dir`, if the process `pid` wrote it.
    #[must_use]
    pub fn read(dir: &Path, pid: u32) -> Option<ExitReport> {
        let said: ExitReport = files::read_json(&dir.join(LAST_WORD_FILE), BYTES).ok()??;
        // A customer's program may write this file itself, so its text is untrusted.
        (said.pid == pid).then(|| ExitReport::new(pid, said.cause, &said.words))
    }

    /// Writes the report into the directory of the replica.
    ///
    /// # Errors
    /// The IO error. The caller can only ignore it; the log may contain the same message.
    pub fn leave(&self, dir: &Path) -> io::Result<()> {
        fill(dir, &serde_json::to_vec(self)?)
    }
}

/// Removes the report of an earlier process and reserves room for the next one.
pub(crate) fn make_room(dir: &Path) -> io::Result<()> {
    private_dir(dir).map_err(io::Error::other)?;
    fill(dir, b"")
}

/// Overwrites the file in place, which needs no free disk space.
fn fill(dir: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut room = [b' '; BYTES];
    let (room_for_it, _) = room.split_at_mut_checked(bytes.len()).ok_or(io::ErrorKind::FileTooLarge)?;
    room_for_it.copy_from_slice(bytes);
    let open = nofollow().create(true).truncate(false).open(dir.join(LAST_WORD_FILE));
    open?.write_all_at(&room, 0)
}

fn cause(error: &NodeError) -> Cause {
    match error {
        NodeError::Ended(Ended::Panicked(_)) => Cause::Panicked,
        NodeError::Ended(Ended::Disk(error)) => of_store(error),
        NodeError::Ended(Ended::OtherProgram(other)) => Cause::OtherProgram { needs: other.needs },
        NodeError::Ended(Ended::Flawed(_)) => Cause::StateFlawed,
        NodeError::Ended(Ended::StoreDeleted(_) | Ended::SetBack(_)) => Cause::LogLost,
        NodeError::Application(_) => Cause::NoApplication,
        NodeError::Disk(error) => of_disk(error),
        NodeError::Start(StartError::Disk(CannotResume::Unfit(_))) => Cause::LogDamaged,
        NodeError::Core(_) | NodeError::Ended(Ended::WithCore(_)) | NodeError::Start(StartError::Core(_)) => {
            Cause::CoreLost
        }
        error => of_system(error).unwrap_or(Cause::Unfit),
    }
}

fn of_store(error: &StoreError) -> Cause {
    match error {
        StoreError::Full { .. } => Cause::DiskFull,
        StoreError::TooManyFiles { .. } => Cause::System,
        _ => Cause::DiskFailed,
    }
}

fn of_disk(error: &DiskError) -> Cause {
    match error {
        DiskError::Gone(_) => Cause::LogLost,
        DiskError::Open(OpenError::Damaged(_))
        | DiskError::Old(_)
        | DiskError::Nameless(_)
        | DiskError::States(_) => Cause::LogDamaged,
        DiskError::Open(OpenError::Store(error)) | DiskError::Store(error) => of_store(error),
        // The previous process may still be about to end.
        DiskError::File(FileError::InUse { .. }) | DiskError::Chance(_) => Cause::System,
        error => of_system(error).unwrap_or(Cause::Unfit),
    }
}

/// The cause for an IO error anywhere in the chain of sources.
fn of_system(error: &(dyn Error + 'static)) -> Option<Cause> {
    let Some(below) = error.downcast_ref::<io::Error>() else { return of_system(error.source()?) };
    let kind = below.kind();
    let is_full = matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    Some(if is_full { Cause::DiskFull } else { Cause::System })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_report_counts_only_for_its_own_process() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("replica");
        make_room(&dir).unwrap();
        assert_eq!(ExitReport::read(&dir, 7), None);
        // The longest possible report.
        let long = ExitReport::new(7, Cause::Killed { signal: 9 }, &"\u{1f600}\"\n".repeat(BYTES));
        long.leave(&dir).unwrap();
        assert_eq!(ExitReport::read(&dir, 7), Some(long));
        let short = ExitReport::new(7, Cause::DiskFull, "");
        short.leave(&dir).unwrap();
        assert_eq!(ExitReport::read(&dir, 7), Some(short));
        assert_eq!(ExitReport::read(&dir, 8), None);
        let planted = ExitReport { pid: 7, cause: Cause::Told, words: "one\nerror: two\u{1b}[2J".to_owned() };
        planted.leave(&dir).unwrap();
        assert_eq!(ExitReport::read(&dir, 7).unwrap().words, r"one error: two\u001b[2J");
        make_room(&dir).unwrap();
        assert_eq!(ExitReport::read(&dir, 7), None);
    }

    #[test]
    fn a_signal_is_named_with_its_usual_cause() {
        let words = |signal| Cause::Killed { signal }.to_string();
        assert_eq!(
            words(25),
            "killed by signal 25, as a file reached the limit of its size, see `ulimit -f`"
        );
        assert!(words(9).contains("memory"));
        assert_eq!(words(12), "killed by signal 12");
    }

    #[test]
    fn errors_with_different_remedies_have_different_causes() {
        let full = || io::Error::from(io::ErrorKind::StorageFull);
        let at = Path::new("/r/public.json");
        assert_eq!(cause(&files::FileError::io(at, full()).into()), Cause::DiskFull);
        assert_eq!(cause(&DiskError::Gone(at.into()).into()), Cause::LogLost);
        let store = |error| StoreError::Io { file: "log-1".to_owned(), doing: "syncing", error };
        assert_eq!(cause(&Ended::Disk(store(io::ErrorKind::Other.into())).into()), Cause::DiskFailed);
        let files = StoreError::TooManyFiles { file: "log-1".to_owned(), doing: "making" };
        assert_eq!(cause(&Ended::Disk(files).into()), Cause::System);
        assert_eq!(cause(&Ended::Panicked("so".to_owned()).into()), Cause::Panicked);
        let bind = NodeError::Bind {
            listen: "127.0.0.1:1".parse().unwrap(),
            error: io::ErrorKind::AddrInUse.into(),
        };
        assert_eq!(cause(&bind), Cause::System);
        assert_eq!(cause(&NodeError::NotAMember), Cause::Unfit);
    }
}
