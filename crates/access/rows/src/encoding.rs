//! The meaning of stored bytes. A state has no types, so it follows from the kind of application.

use std::borrow::Cow;

use smr_state::is_differing;

use crate::json;

/// The limit in the host of other languages.
const COUNTER_MAX: u64 = (1 << 53) - 1;

/// How an application encodes its entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Encoding {
    /// The bytes alone: `kv`.
    Plain,
    /// Numbers of 64 bits: `bank`.
    Numbers,
    /// The length and the bytes, or the number of a counter: the host of other languages.
    Hosted,
    /// Borsh, of unknown types.
    Rust,
}

impl Encoding {
    pub fn key(self, key: &[u8]) -> Datum<'_> {
        match Datum::text(key) {
            // The bytes of a small number are valid UTF-8.
            Datum::Text(text) if self == Encoding::Rust && text.contains(char::is_control) => {
                Datum::Bytes(key)
            }
            other => other,
        }
    }

    pub fn value<'a>(self, key: &[u8], value: &'a [u8]) -> Datum<'a> {
        match (self, self.number(key, value)) {
            _ if is_differing(value) => Datum::Differs,
            (_, Some(number)) => Datum::Json(number.to_string().into()),
            (Encoding::Plain, _) => Datum::text(value),
            (Encoding::Hosted, _) => without_length(value).map_or(Datum::Bytes(value), Datum::json),
            (Encoding::Numbers | Encoding::Rust, _) => Datum::Bytes(value),
        }
    }

    /// The value, if it is stored as that of a counter.
    pub(crate) fn number(self, key: &[u8], value: &[u8]) -> Option<u64> {
        value.try_into().ok().map(u64::from_le_bytes).filter(|number| match self {
            Encoding::Numbers => true,
            // A counter at k * 2^32 + 4 looks like a cell of four bytes. Its last is zero, unlike in JSON.
            Encoding::Hosted => *number <= COUNTER_MAX && key.is_empty() || without_length(value).is_none(),
            Encoding::Plain | Encoding::Rust => false,
        })
    }
}

/// A key or a value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Datum<'a> {
    /// Valid, and on one line.
    Json(Cow<'a, str>),
    Text(&'a str),
    Bytes(&'a [u8]),
    /// The replicas had different values for the entry.
    Differs,
}

impl Datum<'_> {
    /// JSON if possible, or else bytes.
    pub fn json(bytes: &[u8]) -> Datum<'_> {
        let is_line = || !bytes.iter().fold(false, |found, byte| found | matches!(byte, b'\n' | b'\r'));
        let json = str::from_utf8(bytes).ok().filter(|text| is_line() && json::is_valid(text));
        json.map_or(Datum::Bytes(bytes), |json| Datum::Json(json.into()))
    }

    /// Text if possible, or else bytes.
    pub fn text(bytes: &[u8]) -> Datum<'_> {
        str::from_utf8(bytes).map_or(Datum::Bytes(bytes), Datum::Text)
    }
}

fn without_length(bytes: &[u8]) -> Option<&[u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    (u32::from_le_bytes(*length) as usize == rest.len()).then_some(rest)
}
