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

/// The content of the file that was opened at `path`, without a UTF-8 byte-order mark.
pub(crate) fn bytes_in(file: File, path: &Path, bytes_max: usize) -> Result<Vec<u8>, BadFile> {
    without_mark(all_bytes(file, path, bytes_max)?, path)
}

fn all_bytes(file: File, path: &Path, bytes_max: usize) -> Result<Vec<u8>, BadFile> {
    let bytes = up_to(bytes_max + 1, file).map_err(|error| bad(path, &error))?;
    if bytes.len() > bytes_max {
        return Err(bad(path, &format!("it has more than {bytes_max} bytes; is this the right file?")));
    }
    Ok(bytes)
}

fn without_mark(mut bytes: Vec<u8>, path: &Path) -> Result<Vec<u8>, BadFile> {
    if is_utf16(&bytes) {
        return Err(bad(path, &"it is in UTF-16; save it in UTF-8"));
    }
    if bytes.starts_with(b"\xef\xbb\xbf") {
        bytes.drain(..3);
    }
    Ok(bytes)
}

/// The content of a UTF-8 file.
pub(crate) fn text(path: &Path, bytes_max: usize) -> Result<String, BadFile> {
    utf8(bytes_in(open(path)?, path, bytes_max)?, path)
}

/// The content of a file in UTF-8, or in UTF-16 as Windows PowerShell writes it.
pub(crate) fn unicode_text(path: &Path, bytes_max: usize) -> Result<String, BadFile> {
    let bytes = all_bytes(open(path)?, path, bytes_max)?;
    if !is_utf16(&bytes) {
        return utf8(without_mark(bytes, path)?, path);
    }
    let unit = if matches!(bytes[0], 0 | 0xfe) { u16::from_be_bytes } else { u16::from_le_bytes };
    let (pairs, rest) = bytes.as_chunks();
    let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
    let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
    let text = text.ok_or_else(|| bad(path, &"it is neither in UTF-8 nor in UTF-16; save it in UTF-8"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn utf8(bytes: Vec<u8>, path: &Path) -> Result<String, BadFile> {
    String::from_utf8(bytes).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        BadFile(format!("{}: line {line} is not in UTF-8; save the file in UTF-8", path.display()))
    })
}

/// The content of a Java properties file, in UTF-8 or ISO-8859-1. All its lines end with a newline.
pub(crate) fn java_text(path: &Path, bytes_max: usize) -> Result<String, BadFile> {
    let text = String::from_utf8(bytes_in(open(path)?, path, bytes_max)?)
        .unwrap_or_else(|latin| latin.as_bytes().iter().copied().map(char::from).collect());
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Reads at most `bytes_max` bytes, so that an endless source does no harm.
pub(crate) fn up_to(bytes_max: usize, source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(bytes_max as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Detects UTF-16 by its byte-order mark, or by a zero byte in the first character. No text in another
/// encoding has one.
fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 1..=255, ..] | [1..=255, 0, ..])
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
    fn text_is_read_in_utf8_with_or_without_its_mark_and_other_encodings_are_named() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("f");
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).expect("a file");
            text(&path, 20).map_err(|error| error.to_string().replace(&path.display().to_string(), "f"))
        };
        assert_eq!(read("a = \"ä\"".as_bytes()), Ok("a = \"ä\"".to_owned()));
        assert_eq!(read(b"\xef\xbb\xbfa = 1"), Ok("a = 1".to_owned()));
        for utf16 in [&b"\xff\xfea\0"[..], b"\xfe\xff\0a", b"a\0 \0", b"\0a\0 "] {
            assert_eq!(read(utf16), Err("f: it is in UTF-16; save it in UTF-8".to_owned()));
        }
        let latin = read(b"a = 1\n# caf\xe9\n");
        assert_eq!(latin, Err("f: line 2 is not in UTF-8; save the file in UTF-8".to_owned()));
        let long = "f: it has more than 20 bytes; is this the right file?";
        assert_eq!(read(&[b'a'; 21]), Err(long.to_owned()));
    }

    #[test]
    fn unicode_text_may_be_in_utf16_of_both_byte_orders() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("f");
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).expect("a file");
            unicode_text(&path, 20).ok()
        };
        for text in [&b"\xff\xfea\0\xe9\0"[..], b"\xfe\xff\0a\0\xe9", b"a\0\xe9\0", b"\xef\xbb\xbfa\xc3\xa9"]
        {
            assert_eq!(read(text).as_deref(), Some("aé"), "{text:?}");
        }
        assert_eq!([read(b"\xff\xfea"), read(b"\xff\xfe\0\xd8"), read(b"a\xe9")], [None, None, None]);
    }

    #[test]
    fn text_of_java_may_be_in_latin_letters_and_have_the_lines_of_any_system() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("f");
        for text in [&b"a\n\xe9\n"[..], b"a\r\n\xc3\xa9\r\n", b"\xef\xbb\xbfa\r\xe9\r"] {
            std::fs::write(&path, text).expect("a file");
            assert_eq!(java_text(&path, 20).expect("text"), "a\né\n", "{text:?}");
        }
    }
}
