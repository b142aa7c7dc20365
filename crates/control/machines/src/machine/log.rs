//! Reads the log of a replica, and what is added to it.
//!
//! A replica removes the oldest lines of a log that has become too long. To find its place again, the reader
//! remembers the last bytes that it has read.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_node::log::LOG_BYTES_MAX;
use smr_os::files::{self, FileError, is_gone};

/// A complete line of a log. Its text may come from other programs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// In UTC, as in RFC 3339. A line without a time has that of the line before.
    pub time: String,
    pub text: String,
}

/// Number of bytes by which the reader recognises its place. An entry is rarely longer, and the time in it is
/// unique.
const MARK_BYTES: usize = 4096;

/// How far a log was read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Position {
    /// Always the beginning of a line.
    byte: u64,
    /// The bytes before it.
    mark: Vec<u8>,
    /// Whether the mark was missing at the last look. The replica may have been rewriting the file just then.
    is_lost: bool,
    time: String,
}

impl Position {
    /// The last lines of the log at `path` after this position, which moves behind them. A missing log is
    /// empty.
    pub(crate) fn read(&mut self, path: &Path, lines_max: usize) -> Result<Vec<Entry>, FileError> {
        let news = match files::open(path) {
            Ok(Some(file)) => self.news(&file).map_err(|error| FileError::io(path, error))?,
            Ok(None) => Vec::new(),
            // The disk of the replica is gone.
            Err(FileError::Io { error, .. }) if is_gone(&error) => Vec::new(),
            Err(error) => return Err(error),
        };
        let text = String::from_utf8_lossy(&news);
        let entry = |text: &str| {
            if let Some(time) = time_of(text) {
                time.clone_into(&mut self.time);
            }
            Entry { time: self.time.clone(), text: text.to_owned() }
        };
        let mut entries: Vec<Entry> = text.lines().map(entry).collect();
        entries.drain(..entries.len().saturating_sub(lines_max));
        Ok(entries)
    }

    /// The complete lines after this position, which moves behind them.
    fn news(&mut self, file: &File) -> io::Result<Vec<u8>> {
        let marked = self.byte - self.mark.len() as u64;
        let mut bytes = read_from(file, marked)?;
        let (mut start, mut known) = (marked, self.mark.len());
        if !bytes.starts_with(&self.mark) {
            (bytes, start) = (read_from(file, 0)?, 0);
            let found = bytes.windows(self.mark.len()).rposition(|window| window == self.mark);
            if found.is_none() && !std::mem::replace(&mut self.is_lost, true) {
                return Ok(Vec::new());
            }
            known = found.map_or(0, |at| at + self.mark.len());
        }
        self.is_lost = false;
        let end = bytes.iter().rposition(|byte| *byte == b'\n').map_or(known, |at| (at + 1).max(known));
        bytes.truncate(end);
        self.byte = start + end as u64;
        self.mark = bytes[end.saturating_sub(MARK_BYTES)..].to_vec();
        Ok(bytes.split_off(known))
    }
}

/// More than the longest log, whose last line may exceed the limit.
const READ_BYTES_MAX: u64 = 2 * LOG_BYTES_MAX;

fn read_from(file: &File, position: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut part = vec![0; 64 << 10];
    while (bytes.len() as u64) < READ_BYTES_MAX {
        match file.read_at(&mut part, position + bytes.len() as u64)? {
            0 => break,
            count => bytes.extend_from_slice(&part[..count]),
        }
    }
    Ok(bytes)
}

/// The time of an entry, which has a fixed width. Lines of other origin have none.
fn time_of(line: &str) -> Option<&str> {
    const SHAPE: &str = "0000-00-00T00:00:00.000000Z";
    let time = line.strip_prefix(r#"{"timestamp":""#).unwrap_or(line).get(..SHAPE.len())?;
    let fits =
        |(found, wanted): (u8, u8)| if wanted == b'0' { found.is_ascii_digit() } else { found == wanted };
    time.bytes().zip(SHAPE.bytes()).all(fits).then_some(time)
}
