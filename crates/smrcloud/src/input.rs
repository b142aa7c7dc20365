//! Reads files from users, with a limit on their length and a check of their encoding.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether a name stands for standard input or output.
pub(crate) fn is_dash(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// The directory that contains a file.
pub(crate) fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Opens a file, or standard input for `-`.
pub(crate) fn open(path: &Path) -> Result<File, BadFile> {
    static IS_STDIN_TAKEN: AtomicBool = AtomicBool::new(false);
    if !is_dash(path) {
        return File::open(path).map_err(|error| bad(path, &error));
    }
    if IS_STDIN_TAKEN.swap(true, Ordering::Relaxed) {
        return Err(bad(path, &"standard input can be read only once; name a file for the other input"));
    }
    io::stdin().as_fd().try_clone_to_owned().map(File::from).map_err(|error| bad(path, &error))
}

/// The text of the file that was opened at `path`.
pub(crate) fn text_in(file: File, path: &Path, bytes_max: usize) -> Result<String, BadFile> {
    let bytes = up_to(bytes_max + 1, file).map_err(|error| bad(path, &error))?;
    if bytes.len() > bytes_max {
        return Err(bad(path, &format!("it has more than {bytes_max} bytes; is this the right file?")));
    }
    Ok(smr_text::decode(&bytes).map_err(|error| bad(path, &error))?.into_owned())
}

/// The text of a file, which has no zero characters.
pub(crate) fn text(path: &Path, bytes_max: usize) -> Result<String, BadFile> {
    let text = text_in(open(path)?, path, bytes_max)?;
    if text.contains('\0') {
        return Err(bad(path, &"it has zero bytes, so it is no text in UTF-8; save the file as UTF-8"));
    }
    Ok(text)
}

/// Reads at most `bytes_max` bytes, so that an endless source does no harm.
pub(crate) fn up_to(bytes_max: usize, source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(bytes_max as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn bad(path: &Path, why: &dyn Display) -> BadFile {
    BadFile(format!("{}: {why}", path.display()))
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct BadFile(String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_as_editors_save_it_and_other_encodings_are_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("f");
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).expect("a file");
            text(&path, 20).map_err(|error| error.to_string().replace(&path.display().to_string(), "f"))
        };
        assert_eq!(read("a = \"ä\"".as_bytes()), Ok("a = \"ä\"".to_owned()));
        assert_eq!(read(b"\xef\xbb\xbfa = 1"), Ok("a = 1".to_owned()));
        assert_eq!(read(b"\xff\xfea\0\xe9\0"), Ok("aé".to_owned()));
        for unmarked in [b"a\0 \0", b"\0a\0 "] {
            assert!(read(unmarked).expect_err("no text").ends_with("save the file as UTF-8"));
        }
        let latin = read(b"a = 1\n# caf\xe9\n");
        assert_eq!(latin, Err("f: line 2 is not in UTF-8; save the file as UTF-8".to_owned()));
        let long = "f: it has more than 20 bytes; is this the right file?";
        assert_eq!(read(&[b'a'; 21]), Err(long.to_owned()));
    }
}
