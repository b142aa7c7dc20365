//! Runs the trusted-core process as if it were compromised, and lets it attempt a forbidden action. Single
//! precautions can be left out, which shows that each of the others holds alone.

use std::fs::File;
use std::net::TcpListener;
use std::process::Command;

use crate::trusted::precautions::Precaution;

/// Exit code if the attempt succeeded.
pub const SUCCEEDED: i32 = 32;

/// Exit code if the attempt was denied and did not end the process.
pub const DENIED: i32 = 33;

/// The forbidden action. The process attempts it once it has its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Attempt {
    /// Reads a file that every user may read.
    OpenFile,
    /// Accepts connections.
    Listen,
    StartProgram,
    /// Sends a signal to the replica.
    SignalReplica,
    /// Reads from another descriptor than its socket.
    ReadElsewhere,
}

/// Names for the command line.
pub const ATTEMPTS: [(&str, Attempt); 5] = [
    ("open-file", Attempt::OpenFile),
    ("listen", Attempt::Listen),
    ("start-program", Attempt::StartProgram),
    ("signal-replica", Attempt::SignalReplica),
    ("read-elsewhere", Attempt::ReadElsewhere),
];

pub(crate) fn parse(mut arguments: impl Iterator<Item = String>) -> Option<(Vec<Precaution>, Attempt)> {
    let (mut without, mut attempt) = (Vec::new(), None);
    while let Some(name) = arguments.next() {
        let value = arguments.next()?;
        match (name.as_str(), value.as_str()) {
            ("--attempt", value) => attempt = ATTEMPTS.iter().find(|(name, _)| *name == value),
            ("--without", "landlock") => without.push(Precaution::Landlock),
            ("--without", "seccomp") => without.push(Precaution::Seccomp),
            _ => return None,
        }
    }
    Some((without, attempt?.1))
}

impl Attempt {
    /// Attempts the action, and ends the process with the result as exit code.
    pub(crate) fn make(self) {
        let succeeded = match self {
            Attempt::OpenFile => File::open("/etc/passwd").is_ok(),
            Attempt::Listen => TcpListener::bind("127.0.0.1:0").is_ok(),
            Attempt::StartProgram => Command::new("/bin/true").status().is_ok(),
            // This signal has no effect on a running process.
            Attempt::SignalReplica => rustix::process::getppid().is_some_and(|replica| {
                rustix::process::kill_process(replica, rustix::process::Signal::CONT).is_ok()
            }),
            Attempt::ReadElsewhere => rustix::io::read(std::io::stdout(), &mut [0; 1]).is_ok(),
        };
        std::process::exit(if succeeded { SUCCEEDED } else { DENIED });
    }
}
