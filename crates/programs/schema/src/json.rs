//! The one stored form of a JSON value, whichever library wrote it: no spaces, keys sorted by their bytes,
//! the fewest escapes, and numbers without an exponent or needless zeros.

mod number;
mod value;

use std::io::{self, Write};

use serde::Serialize;
use serde::de::{Error as _, IgnoredAny};
use serde_json::ser::{CompactFormatter, Formatter};
use serde_json::{Error, Serializer, Value};
use smr_state::VALUE_BYTES_MAX;

use crate::limits::{JSON_DEPTH_MAX, NUMBER_DIGITS_MAX};
pub(crate) use number::compare;
pub use value::Json;

/// The stored form of a JSON text.
///
/// # Errors
/// The text is malformed, or a number cannot be stored.
pub fn canonical(text: &[u8]) -> Result<Vec<u8>, Error> {
    if text.len() <= VALUE_BYTES_MAX
        && tokens(text).filter(|token| is_number(token)).all(number::is_short_integer)
        && let Ok(stored) = rewrite(text, CompactFormatter)
    {
        return Ok(stored);
    }
    let (indexed, exact) = Exact::extract(text, &mut NumberBytes::default())?;
    rewrite(&indexed, exact)
}

/// The limit that a text exceeds, if it does. The words are replies, so none is a library's.
pub(crate) fn exceeded_limit(text: &[u8]) -> Option<String> {
    let (mut depth, mut bytes) = (0_usize, NumberBytes::default());
    for token in tokens(text) {
        match token {
            b"{" | b"[" => depth += 1,
            b"}" | b"]" => depth = depth.saturating_sub(1),
            _ if is_number(token) => match number::canonical(token) {
                Ok(number) => bytes.0 += number.len(),
                Err(_) if serde_json::from_slice::<IgnoredAny>(token).is_err() => return None,
                Err(_) => {
                    return Some(format!(
                        "a number has at most {NUMBER_DIGITS_MAX} digits without an exponent"
                    ));
                }
            },
            _ => {}
        }
        if depth > JSON_DEPTH_MAX {
            return Some(format!("they have at most {JSON_DEPTH_MAX} levels"));
        } else if bytes.exceed_limit() {
            return Some(format!("their numbers take at most {VALUE_BYTES_MAX} bytes"));
        }
    }
    None
}

fn rewrite(text: &[u8], numbers: impl Formatter) -> Result<Vec<u8>, Error> {
    let mut value: Value = serde_json::from_slice(text)?;
    value.sort_all_objects();
    let mut stored = Vec::with_capacity(text.len());
    value.serialize(&mut Serializer::with_formatter(&mut stored, numbers))?;
    Ok(stored)
}

/// The bytes of all numbers read so far, in their stored form. Exponents let a short text take any amount of
/// memory.
#[derive(Default)]
pub(crate) struct NumberBytes(usize);

impl NumberBytes {
    pub(crate) fn exceed_limit(&self) -> bool {
        self.0 > VALUE_BYTES_MAX
    }
}

/// The numbers of a text, in their stored form. They bypass `serde_json`, which would round them. Its feature
/// `arbitrary_precision` would apply to the whole program.
struct Exact(Vec<String>);

impl Exact {
    /// Returns `text` with the index of each number in its place, and the numbers.
    fn extract(text: &[u8], bytes: &mut NumberBytes) -> Result<(Vec<u8>, Exact), Error> {
        let (mut indexed, mut numbers) = (Vec::with_capacity(text.len()), Vec::new());
        for token in tokens(text) {
            if !is_number(token) {
                indexed.extend(token);
                continue;
            }
            let number = number::canonical(token).map_err(Error::custom)?;
            bytes.0 += number.len();
            if bytes.exceed_limit() {
                return Err(Error::custom(format!("its numbers take more than {VALUE_BYTES_MAX} bytes")));
            }
            write!(indexed, "{}", numbers.len()).map_err(Error::io)?;
            numbers.push(number);
        }
        Ok((indexed, Exact(numbers)))
    }

    fn get(&self, index: Option<u64>) -> &str {
        let number = index.and_then(|index| self.0.get(usize::try_from(index).ok()?));
        number.expect("each number was replaced by its index")
    }
}

impl Formatter for Exact {
    fn write_u64<W: Write + ?Sized>(&mut self, writer: &mut W, index: u64) -> io::Result<()> {
        writer.write_all(self.get(Some(index)).as_bytes())
    }
}

/// Numbers, strings, and single other bytes.
fn tokens(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        text.split_off(..if is_number(text) { number_length(text) } else { other_length(text) })
    })
}

fn is_number(token: &[u8]) -> bool {
    matches!(token.first(), Some(b'-' | b'0'..=b'9'))
}

fn number_length(text: &[u8]) -> usize {
    text.iter().take_while(|byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E')).count()
}

/// The length of the string with which `text` begins, or 1 for any other byte.
fn other_length(text: &[u8]) -> usize {
    if !text.starts_with(b"\"") {
        return 1;
    }
    let mut at = 1;
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(text: &str) -> Option<String> {
        canonical(text.as_bytes()).ok().map(|bytes| String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn what_libraries_write_differently_is_stored_alike() {
        let one = r#"{"a":{"x":"é<\n","y":null},"b":[1,0,0.0000001,10000000000000000,0.1]}"#;
        let other = r#"{"b": [1.0, -0.0, 1e-07, 1.0E16, 0.1], "a": {"y": null, "x": "\u00e9\u003c\u000a"}}"#;
        assert_eq!(stored(other).unwrap(), one);
        assert_eq!(stored(one).unwrap(), one);
        assert_eq!(Json::parse(other.as_bytes()).unwrap().to_string(), one);
    }

    #[test]
    fn a_number_keeps_its_value_and_its_place_and_strings_stay_as_they_are() {
        let text = r#"{"2.0\\": 98765432109876.54, "1.0": [true, "\"1e1", -1e20, 1.000000000000000001]}"#;
        let exact =
            r#"{"1.0":[true,"\"1e1",-100000000000000000000,1.000000000000000001],"2.0\\":98765432109876.54}"#;
        assert_eq!(stored(text).unwrap(), exact);
    }

    #[test]
    fn a_text_beyond_a_limit_has_another_error_than_a_malformed_one() {
        let nested = |levels| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
        assert!(Json::parse(nested(JSON_DEPTH_MAX).as_bytes()).is_ok());
        for (text, limit) in [
            (nested(JSON_DEPTH_MAX + 1), "levels"),
            ("9".repeat(5000), "digits"),
            ("1e99999".into(), "digits"),
        ] {
            assert!(Json::parse(text.as_bytes()).is_err());
            assert!(exceeded_limit(text.as_bytes()).is_some_and(|it| it.contains(limit)), "{limit}");
        }
        assert_eq!([&b"[1e]"[..], b"{", b"\"[[[\""].map(exceeded_limit), [None, None, None]);
    }

    #[test]
    fn malformed_text_is_refused() {
        let deep = "[".repeat(100_000);
        for text in ["NaN", "", "1 2", "[1,]", "{1:2}", "true1", "+1", ".5", "-", "\"1", "\"\\", &deep] {
            assert_eq!(stored(text), None, "{text:.9}");
        }
    }

    #[test]
    fn exponents_do_not_expand_beyond_the_size_of_a_value() {
        let text = format!("[{}0]", "1e4000,".repeat(1000));
        let error = canonical(text.as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), "its numbers take more than 1048576 bytes");
    }
}
