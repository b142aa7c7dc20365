//! The one stored form of a JSON value, whichever library wrote it: no spaces, keys sorted by their bytes,
//! the fewest escapes, and numbers with the fewest digits and without an exponent.

use std::io;

use serde::Serialize;
use serde_json::ser::Formatter;
use serde_json::{Serializer, Value};

pub(crate) fn canonical(text: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut value: Value = serde_json::from_slice(text)?;
    value.sort_all_objects();
    let mut stored = Vec::with_capacity(text.len());
    value.serialize(&mut Serializer::with_formatter(&mut stored, Numbers))?;
    Ok(stored)
}

struct Numbers;

/// 2^63. An integer beyond 64 bits arrives as a rounded fraction, and storing that would change it unnoticed.
const FRACTIONS_BELOW: f64 = 9_223_372_036_854_775_808.0;

impl Formatter for Numbers {
    fn write_f64<W: io::Write + ?Sized>(&mut self, writer: &mut W, value: f64) -> io::Result<()> {
        if value.abs() >= FRACTIONS_BELOW {
            return Err(io::Error::other("a number is too large to stay exact; store it as text"));
        }
        // The sum turns -0 into 0, as JavaScript writes it.
        write!(writer, "{}", value + 0.0)
    }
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
    }

    #[test]
    fn a_number_stays_the_same_or_is_refused() {
        for exact in ["18446744073709551615", "-9223372036854775808", "0.30000000000000004"] {
            assert_eq!(stored(exact).unwrap(), exact);
        }
        for refused in ["18446744073709551617", "-9223372036854775809", "NaN", "", &"[".repeat(100_000)] {
            assert_eq!(stored(refused), None);
        }
    }
}
