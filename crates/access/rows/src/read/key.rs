//! The keys of rows, and the numbers in them that a counter could give out again.

use super::mongo::{self, Wrapped};
use super::number;
use crate::json;

/// The counters of most SDKs end here, and no other gets so far.
const COUNT_MAX: u64 = (1 << 53) - 1;

/// An ObjectId has 24 hex digits, and a UUID 32.
const RANDOM_DIGITS_MIN: usize = 24;

/// A row with a number in its key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Numbered {
    pub number: u64,
    pub line: u64,
}

/// The key that a JSON value stands for.
pub(super) fn of_json(value: &str) -> Result<Vec<u8>, &'static str> {
    const NO_KEY: &str = "its key is neither text nor a whole number";
    let whole =
        |digits: &str| json::is_number(digits).then(|| number::integer(digits).ok()).flatten().ok_or(NO_KEY);
    let key = match mongo::unwrap(value).map_err(|_| NO_KEY)? {
        None => json::text(value).map_or_else(|| whole(value), |text| Ok(text.into_owned()))?,
        Some(Wrapped::Text(text)) => text.into_owned(),
        Some(Wrapped::Number(digits) | Wrapped::Decimal(digits)) => whole(&digits)?,
        Some(Wrapped::Uuid(uuid)) => mongo::uuid_text(&uuid),
        Some(Wrapped::Instant(_) | Wrapped::Bytes(_)) => return Err(NO_KEY),
    };
    Ok(key.into_bytes())
}

/// The last number in a key, as in `17`, `order-17` and `2024/0017a`, or the integer of a Rust program.
pub(super) fn number_in(key: &[u8]) -> Option<u64> {
    let number = match str::from_utf8(key).ok().filter(|text| !text.contains(char::is_control)) {
        Some(text) if is_random(text) => return None,
        Some(text) => text.rsplit(|it: char| !it.is_ascii_digit()).find(|it| !it.is_empty())?.parse().ok()?,
        None if key.len() <= 8 => {
            // A signed integer has its first bit inverted.
            let (first, rest) = key.split_first()?;
            let first = if *first == 0x80 && key.len() >= 4 { 0 } else { u64::from(*first) };
            rest.iter().fold(first, |number, byte| number << 8 | u64::from(*byte))
        }
        None => u64::from_be_bytes(*key.last_chunk()?),
    };
    (number <= COUNT_MAX).then_some(number)
}

fn is_random(key: &str) -> bool {
    let digits = || key.bytes().filter(|byte| *byte != b'-');
    digits().count() >= RANDOM_DIGITS_MIN
        && digits().all(|byte| byte.is_ascii_hexdigit())
        && digits().any(|byte| byte.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_the_number_that_a_counter_could_have_given() {
        for key in [&b"17"[..], b"order-000017", b"2024/17a", &17_u64.to_be_bytes(), b"\x80\0\0\x11"] {
            assert_eq!(number_in(key), Some(17), "{key:?}");
        }
        for key in ["", "ann", "65f1c0de0a1b2c3d4e5f6071", "99999999999999999999999"] {
            assert_eq!(number_in(key.as_bytes()), None, "{key}");
        }
    }
}
