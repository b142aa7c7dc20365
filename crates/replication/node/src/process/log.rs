//! The log of a replica, a line for each entry, on standard error. If this is the log file in the replica's
//! directory, the file stays short. Otherwise a faulty peer or a wrong clock could fill the disk with a line
//! for each message.
//!
//! Fields may contain text from clients and peers, which could imitate another log line. So every entry is a
//! single line, and a field is quoted unless it is one plain word. `SMRCLOUD_LOG=json` makes each entry a
//! JSON document.

mod format;

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Mutex;

use smr_os::files::nofollow;
use smr_text::untrusted::for_terminal;
use tracing::warn;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::debug_fn;

use format::Json;
pub use format::{BadFormat, LogFormat};

use crate::dir::log_file;
pub use crate::dir::log_file::LOG_FILE;

/// The message with which the entries of a process begin.
pub const BEGINS: &str = "the process begins";

/// Largest size of the log file; only its last line may exceed it.
pub const LOG_BYTES_MAX: u64 = 16 << 20;

/// Newest bytes that remain when the file is shortened.
const KEPT_BYTES: usize = 4 << 20;

/// First line of a shortened file.
const SHORTENED: &[u8] = b"(older lines were removed, as this file had become too long)\n";

enum Log {
    /// A file that stays short.
    File(File),
    /// Any other standard error.
    Other,
}

/// Logs to standard error from here on, in the format that the environment asks for. If that is the file
/// `path`, it stays short. If the process already has a subscriber, that one stays.
pub fn begin(path: &Path) {
    // A failed write to the log, for example on a full disk, must not cause a panic, here and below.
    let log = Mutex::new(Log::of(path));
    let log = tracing_subscriber::fmt().with_writer(log).with_ansi(false).log_internal_errors(false);
    let format = LogFormat::from_env();
    let _ = match format {
        Ok(LogFormat::Json) => log.event_format(Json).try_init(),
        Ok(LogFormat::Text) | Err(_) => log.fmt_fields(fields()).try_init(),
    };
    if let Err(error) = format {
        warn!(%error, "logging as text");
    }
}

impl Log {
    fn of(path: &Path) -> Log {
        Log::file(path, &io::stderr()).ok().flatten().map_or(Log::Other, Log::File)
    }

    fn file(path: &Path, error: &impl AsFd) -> io::Result<Option<File>> {
        let (error, file) =
            (File::from(error.as_fd().try_clone_to_owned()?), nofollow().read(true).append(true).open(path)?);
        let (wanted, found) = (error.metadata()?, file.metadata()?);
        Ok(((wanted.dev(), wanted.ino()) == (found.dev(), found.ino())).then_some(file))
    }
}

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Log::File(file) => {
                let _writing = log_file::lock();
                shorten(file)?;
                file.write(bytes)
            }
            Log::Other => io::stderr().write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Most characters of a field. A field may contain a whole command of a client, and the log has room for few
/// of those.
const FIELD_CHARS_MAX: usize = 4096;

/// Formats the fields of an entry.
fn fields() -> impl for<'writer> FormatFields<'writer> + Send + Sync + 'static {
    let fields = debug_fn(|line, field, value| {
        let text = shortened(&format!("{value:?}"));
        match field.name() {
            // The message is a constant of this program, or a line of a traceback with its indentation.
            "message" => write!(line, "{}", for_terminal(&text.replace('\n', " "))),
            name if is_plain(&text) => write!(line, "{name}={text}"),
            name => write!(line, "{name}={text:?}"),
        }
    });
    fields.delimited(" ")
}

fn shortened(text: &str) -> String {
    text.chars().take(FIELD_CHARS_MAX).collect()
}

/// Whether a value needs no quotes to be distinguished from the text around it.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '"' | '='))
}

/// Removes the oldest lines of a log file that exceeds its limit. The file is open for appending.
fn shorten(file: &mut File) -> io::Result<()> {
    let bytes = file.metadata()?.len();
    if bytes <= LOG_BYTES_MAX {
        return Ok(());
    }
    let mut kept = vec![0; KEPT_BYTES];
    file.read_exact_at(&mut kept, bytes - KEPT_BYTES as u64)?;
    let line = kept.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    file.set_len(0)?;
    file.write_all(SHORTENED)?;
    file.write_all(&kept[line..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, OpenOptions};
    use std::sync::{Arc, Mutex};

    #[test]
    fn however_much_is_said_the_file_is_short_and_has_the_newest_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(LOG_FILE);
        let theirs = OpenOptions::new().create(true).append(true).open(&path).unwrap();
        let mut log = Log::File(Log::file(&path, &theirs).unwrap().unwrap());
        let line = |number: usize| format!("{number:0999}\n");
        let lines = 3 * usize::try_from(LOG_BYTES_MAX).unwrap() / 1000;
        for number in 0..lines {
            log.write_all(line(number).as_bytes()).unwrap();
            assert!(fs::metadata(&path).unwrap().len() <= LOG_BYTES_MAX + 1000);
        }
        // A panic message is written to standard error without [`Log`].
        (&theirs).write_all(b"the end\n").unwrap();
        let text = fs::read_to_string(&path).unwrap();
        let mut found = text.lines();
        assert_eq!(found.next().unwrap().as_bytes(), SHORTENED.trim_ascii_end());
        let first: usize = found.next().unwrap().parse().unwrap();
        let rest = (first + 1..lines).map(line).collect::<String>() + "the end\n";
        assert!(text.ends_with(&rest) && lines - first >= KEPT_BYTES / 1000);
    }

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn foreign_words_are_one_quoted_field_in_one_line() {
        let lines = Lines::default();
        let to = lines.clone();
        let log = tracing_subscriber::fmt().with_writer(move || to.clone()).fmt_fields(fields());
        tracing::subscriber::with_default(log.with_ansi(false).without_time().finish(), || {
            let words = "no\n2026-01-01T00:00:00Z ERROR the disk is full \u{1b}[2J \" slot=7";
            tracing::warn!(%words, slot = 8, "a thread panicked");
        });
        let said = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        let expected = r#"a thread panicked words="no\n2026-01-01T00:00:00Z ERROR the disk is full \u{1b}[2J \" slot=7" slot=8"#;
        assert!(said.ends_with(&format!("{expected}\n")) && said.lines().count() == 1, "{said}");
    }

    #[test]
    fn an_entry_in_json_is_one_line_with_short_fields_of_their_own_types() {
        let lines = Lines::default();
        let to = lines.clone();
        let log = tracing_subscriber::fmt().with_writer(move || to.clone()).event_format(Json);
        tracing::subscriber::with_default(log.finish(), || {
            let words = format!("no\n{}", "x".repeat(2 * FIELD_CHARS_MAX));
            tracing::warn!(%words, slot = 8, is_late = true, "a thread panicked");
        });
        let said = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        assert!(said.ends_with('\n') && said.lines().count() == 1, "{said}");
        let entry: serde_json::Value = serde_json::from_str(&said).unwrap();
        let fields = &entry["fields"];
        assert_eq!((&entry["level"], &fields["message"]), (&"WARN".into(), &"a thread panicked".into()));
        assert_eq!((&fields["slot"], &fields["is_late"]), (&8.into(), &true.into()));
        assert_eq!(fields["words"].as_str().unwrap().len(), FIELD_CHARS_MAX);
        assert!(entry["timestamp"].as_str().unwrap().ends_with('Z') && said.starts_with("{\"timestamp\":\""));
    }

    #[test]
    fn a_log_file_outside_the_directory_is_left_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let other = File::create(dir.path().join("other")).unwrap();
        assert!(Log::file(&dir.path().join(LOG_FILE), &other).is_err(), "there is none");
        File::create(dir.path().join(LOG_FILE)).unwrap();
        assert!(Log::file(&dir.path().join(LOG_FILE), &other).unwrap().is_none());
    }
}
