//! Starts a program whose file this process may just have written.
//!
//! Linux refuses to execute a file that is open for writing. If another thread forks during the write, its
//! child keeps the file open until it executes its own program, also after this process has closed it.

use std::io::{self, ErrorKind};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use tokio::process::Command;

/// How long a file may stay open. Such a child only needs its turn on a core.
const BUSY_MAX: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(1);

/// Repeats `spawn` while the file of its program is open for writing.
///
/// # Errors
/// The last error of `spawn`.
pub fn once_closed<T>(mut spawn: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let began = Instant::now();
    loop {
        match spawn() {
            Err(error) if error.kind() == ErrorKind::ExecutableFileBusy && began.elapsed() < BUSY_MAX => {
                std::thread::sleep(POLL);
            }
            result => return result,
        }
    }
}

/// As [`Command::output`], with [`once_closed`].
///
/// # Errors
/// The program does not start, or its output cannot be read.
pub async fn output(command: &mut Command) -> io::Result<Output> {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    once_closed(|| command.spawn())?.wait_with_output().await
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::Write;
    use std::os::unix::fs::OpenOptionsExt;

    use super::*;

    #[test]
    fn a_program_starts_once_its_last_writer_has_closed_it() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("program");
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o700).open(&program).unwrap();
        file.write_all(b"#!/bin/sh\nexit 7\n").unwrap();
        let mut writer = Some(file);
        let status = once_closed(|| {
            let _open_in_first_attempt = writer.take();
            std::process::Command::new(&program).status()
        });
        assert_eq!(status.unwrap().code(), Some(7));
    }
}
