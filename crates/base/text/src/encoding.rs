//! Turns the bytes of a file into text, by "decode" of the WHATWG Encoding Standard.

use std::borrow::Cow;

use encoding_rs::UTF_8;

/// Reads UTF-8, or the UTF-16 that a byte-order mark announces. The text does not have the mark.
///
/// # Errors
/// The bytes are malformed. A guess at another encoding would silently change names and secrets.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Malformed> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if !is_malformed {
        return Ok(text);
    }
    let before = text.chars().take_while(|it| *it != char::REPLACEMENT_CHARACTER);
    Err(Malformed { line: 1 + before.filter(|it| *it == '\n').count(), encoding: encoding.name() })
}

/// Where files were joined or pasted, a part of a decoded text still begins with a byte-order mark.
#[must_use]
pub fn unmarked(part: &str) -> &str {
    part.trim_start_matches('\u{feff}')
}

/// It quotes nothing, since the file may contain a secret.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("line {line} is not in {encoding}; save the file as UTF-8")]
pub struct Malformed {
    line: usize,
    encoding: &'static str,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_mark_names_the_encoding() {
        for bytes in [&b"a\xc3\xa9"[..], b"\xef\xbb\xbfa\xc3\xa9", b"\xff\xfea\0\xe9\0", b"\xfe\xff\0a\0\xe9"]
        {
            assert_eq!(decode(bytes).as_deref(), Ok("aé"), "{bytes:?}");
        }
    }

    #[test]
    fn malformed_bytes_are_refused_with_their_line() {
        for (bytes, expected) in [
            (&b"a = 1\r\n# caf\xe9\r\n"[..], "line 2 is not in UTF-8; save the file as UTF-8"),
            (b"\xff\xfea", "line 1 is not in UTF-16LE; save the file as UTF-8"),
            (b"\xfe\xff\0\n\xd8\0", "line 2 is not in UTF-16BE; save the file as UTF-8"),
        ] {
            assert_eq!(decode(bytes).unwrap_err().to_string(), expected);
        }
    }

    proptest! {
        /// A changed passphrase would not open its backups.
        #[test]
        fn utf8_loses_only_its_first_mark(letters: Vec<char>) {
            let text = String::from_iter(letters);
            let (marked, plain) = (format!("\u{feff}{text}"), format!("a{text}"));
            prop_assert_eq!(decode(marked.as_bytes()).unwrap(), text);
            prop_assert_eq!(decode(plain.as_bytes()).unwrap(), plain.as_str());
        }
    }
}
