//! The keys of rows, and the numbers in them that a counter could give out again.

use super::mongo::{self, Wrapped};
use super::number;
use crate::json;

/// The counters of most SDKs end here, and no other gets so far.
pub const COUNT_MAX: u64 = (1 << 53) - 1;

/// An ObjectId has 24 hex digits, and a UUID 32.
const RANDOM_DIGITS_MIN: usize = 24;

/// A row with a number in its key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Numbered {
    pub number: u64,
    pub line: u64,
    /// Whether the key has further numbers, as `2024/0017` does.
    pub has_others: bool,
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

/// The highest number in a key, as in `17` and `order-17`, or the integer of a Rust program.
pub(super) fn numbered(key: &[u8], line: u64) -> Option<Numbered> {
    let mut numbers = match str::from_utf8(key).ok().filter(|text| !text.contains(char::is_control)) {
        Some(text) if is_random(text) => return None,
        Some(text) => {
            Vec::from_iter(text.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok()))
        }
        None => Vec::from_iter(key.rchunks(size_of::<u64>()).map(integer)),
    };
    numbers.retain(|number| *number <= COUNT_MAX);
    Some(Numbered { number: *numbers.iter().max()?, line, has_others: numbers.len() > 1 })
}

/// A signed integer has its first bit inverted.
fn integer(bytes: &[u8]) -> u64 {
    let unsigned = bytes.strip_prefix(&[0x80]).filter(|rest| rest.len() >= 3).unwrap_or(bytes);
    unsigned.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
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
        for key in [&b"17"[..], b"order-000017", b"17a/2", &17_u64.to_be_bytes(), b"\x80\0\0\x11"] {
            assert_eq!(numbered(key, 1).map(|it| it.number), Some(17), "{key:?}");
        }
        for key in ["", "ann", "65f1c0de0a1b2c3d4e5f6071", "99999999999999999999999"] {
            assert_eq!(numbered(key.as_bytes(), 1), None, "{key}");
        }
    }
}
