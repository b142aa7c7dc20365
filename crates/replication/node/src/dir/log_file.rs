//! Removes the texts of the application from the log file of a replica, since they may quote its data.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;
use smr_os::files::nofollow;

/// The log file in a replica's directory. The process that starts a replica redirects standard error to it.
pub const LOG_FILE: &str = "replica.log";

/// The fields in which entries of the platform may quote the application.
const QUOTING: [&str; 2] = ["why", "flaw"];

/// The same for a value of the field `observation`.
const QUOTING_OBSERVATION: &str = "TransferFailed";

/// Excludes the other writers of this process.
pub(crate) fn lock() -> MutexGuard<'static, ()> {
    static WRITING: Mutex<()> = Mutex::new(());
    WRITING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Rewrites the file in place, because standard error stays open on it.
pub(crate) fn purge(path: &Path) -> io::Result<()> {
    let (mut file, mut bytes) = (nofollow().read(true).append(true).open(path)?, Vec::new());
    let writing = lock();
    file.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let kept: String = text.split_inclusive('\n').filter(|line| stays(line)).collect();
    if kept != text {
        file.set_len(0)?;
        file.write_all(kept.as_bytes())?;
    }
    drop(writing);
    file.sync_all()
}

/// A Rust application can print any line, so only known ones stay.
fn stays(line: &str) -> bool {
    let is_own = |target: &str| target.starts_with("smr_") || target.starts_with("smrcloud:");
    let is_plain = match serde_json::from_str::<Value>(line) {
        Ok(entry) => {
            entry["target"].as_str().is_some_and(is_own)
                && QUOTING.iter().all(|name| entry["fields"][name].is_null())
        }
        Err(_) => {
            let mut words = line.split_whitespace();
            let quotes = |word: &str| word.split_once('=').is_some_and(|(name, _)| QUOTING.contains(&name));
            line.starts_with(char::is_numeric) && words.nth(2).is_some_and(is_own) && !words.any(quotes)
        }
    };
    is_plain && !line.contains(QUOTING_OBSERVATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_of_the_platform_stay_that_quote_nothing() {
        for (line, is_kept) in [
            ("2027-01-01T00:00:00Z  INFO smr_node::process: starting replica=0", true),
            ("2027-01-01T00:00:00Z ERROR smr_node::run: this replica ends why=ann", false),
            ("2027-01-01T00:00:00Z  WARN application: | KeyError: ann", false),
            ("no patient ann", false),
            (r#"{"target":"smr_node::process","fields":{"message":"starting"}}"#, true),
            (r#"{"target":"smr_node::run","fields":{"flaw":"ann"}}"#, false),
            (r#"{"target":"application","fields":{"line":"ann"}}"#, false),
        ] {
            assert_eq!(stays(line), is_kept, "{line}");
        }
    }
}
