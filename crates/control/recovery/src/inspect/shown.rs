//! Stored bytes in a form for people. A state has no types, so the form follows from the kind of application
//! and from the bytes. The types of a Rust program are unknown, so a reading of its bytes is only a guess.

use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value;
use smr_exec::declared::MARK;
use smr_rows::{Datum, Encoding};
use smr_state::Key;

/// Most parts of a guess. More would not help a reader.
const GUESSED_MAX: usize = 32;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shown {
    /// JSON on one line, as it is stored.
    Json(String),
    Text(String),
    /// Other bytes. `guess` has the texts and numbers that they may encode, and may be empty.
    Hex {
        hex: String,
        guess: Vec<Value>,
    },
    /// The replicas had different values for the entry.
    Differs,
}

impl Shown {
    /// A declared command loses its mark, and its named arguments follow the verb in one line.
    pub(super) fn of_command(command: &[u8]) -> Shown {
        let declared = command.strip_prefix(MARK).and_then(|rest| str::from_utf8(rest).ok());
        declared.map_or_else(|| Shown::of_bytes(command), |text| Shown::Text(text.replacen('\n', " ", 1)))
    }

    pub(super) fn of_text(bytes: &[u8]) -> Shown {
        Shown::of(Datum::json(bytes))
    }

    pub(super) fn of_key(encoding: Encoding, key: &[u8]) -> Shown {
        match encoding.key(key) {
            Datum::Bytes(key) if encoding == Encoding::Rust => Shown::hex(key, guess_key(key, GUESSED_MAX)),
            other => Shown::of(other),
        }
    }

    pub(super) fn of_value(encoding: Encoding, key: &[u8], value: &[u8]) -> Shown {
        match encoding.value(key, value) {
            // The encoding has not recognised them.
            Datum::Bytes(bytes) if encoding != Encoding::Plain && bytes == value => {
                Shown::hex(value, guess_value(value))
            }
            other => Shown::of(other),
        }
    }

    fn of(datum: Datum<'_>) -> Shown {
        match datum {
            Datum::Json(json) => Shown::Json(json.into_owned()),
            Datum::Text(text) => Shown::Text(text.to_owned()),
            Datum::Bytes(bytes) => Shown::of_bytes(bytes),
            Datum::Differs => Shown::Differs,
        }
    }

    /// Text, if the bytes are UTF-8.
    fn of_bytes(bytes: &[u8]) -> Shown {
        str::from_utf8(bytes).map_or_else(|_| Shown::hex(bytes, None), |text| Shown::Text(text.to_owned()))
    }

    fn hex(bytes: &[u8], guess: Option<Vec<Value>>) -> Shown {
        Shown::Hex { hex: hex::encode(bytes), guess: guess.unwrap_or_default() }
    }
}

/// JSON goes to the serializer as bytes, which [`super::Inspection::to_json`] copies.
impl Serialize for Shown {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        struct Bytes<'a>(&'a str);
        impl Serialize for Bytes<'_> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_bytes(self.0.as_bytes())
            }
        }
        let mut map = serializer.serialize_map(None)?;
        match self {
            Shown::Json(json) => map.serialize_entry("json", &Bytes(json))?,
            Shown::Text(text) => map.serialize_entry("text", text)?,
            Shown::Differs => map.serialize_entry("differs", &true)?,
            Shown::Hex { hex, guess } => {
                map.serialize_entry("hex", hex)?;
                if !guess.is_empty() {
                    map.serialize_entry("guess", guess)?;
                }
            }
        }
        map.end()
    }
}

fn plain_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains(char::is_control))
}

/// The bytes behind a length of 32 bits, and the rest.
fn with_length(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

/// Reads a key as a text, an unsigned number, or a pair of such keys.
fn guess_key(key: &[u8], depth: usize) -> Option<Vec<Value>> {
    if let Some(text) = plain_text(key) {
        return Some(vec![text.into()]);
    }
    let pair = || {
        let (first, second) =
            <(Vec<u8>, Vec<u8>)>::from_key_bytes(key).filter(|(first, _)| !first.is_empty())?;
        let depth = depth.checked_sub(1)?;
        Some([guess_key(&first, depth)?, guess_key(&second, depth)?].concat())
    };
    pair().or_else(|| number(key.iter()).map(|number| vec![number]))
}

/// Reads a value as texts with their lengths, and unsigned numbers between them.
fn guess_value(value: &[u8]) -> Option<Vec<Value>> {
    let (mut guess, mut rest) = (Vec::new(), value);
    while !rest.is_empty() && guess.len() <= GUESSED_MAX {
        let text_at = |at| {
            let (text, after) = with_length(&rest[at..]).filter(|(text, _)| !text.is_empty())?;
            let is_plain =
                |text: &&str| !text.contains(|char: char| char.is_control() && !char.is_whitespace());
            Some((at, Some(str::from_utf8(text).ok().filter(is_plain)?), after))
        };
        let mut near = 0..rest.len().min(8 * GUESSED_MAX);
        let (at, text, after) = near.find_map(text_at).unwrap_or((rest.len(), None, &[]));
        let numbers = rest[..at].chunks(8).take(GUESSED_MAX + 1);
        // Other lengths have several fields, whose boundaries are unknown.
        let has_fields = at > 8 && at % 8 != 0 || matches!(at, 3 | 5..=7);
        if has_fields {
            guess.push("...".into());
        } else {
            guess.extend(numbers.filter_map(|bytes| number(bytes.iter().rev())));
        }
        guess.extend(text.map(Value::from));
        rest = after;
    }
    (guess.len() <= GUESSED_MAX && guess != ["..."]).then_some(guess)
}

/// The number with these bytes, the highest first, if an integer type has as many.
fn number<'a>(bytes: impl ExactSizeIterator<Item = &'a u8>) -> Option<Value> {
    matches!(bytes.len(), 1 | 2 | 4 | 8)
        .then(|| bytes.fold(0, |number, byte| number << 8 | u64::from(*byte)).into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use smr_state::KeyBytes;
    use smr_wire::encode;

    use super::*;

    fn guess(shown: Shown) -> Value {
        let Shown::Hex { guess, .. } = shown else { panic!("{shown:?} is no guess") };
        guess.into()
    }

    #[test]
    fn values_of_other_languages_are_json_text_or_hex() {
        let shown = |bytes: &[u8]| Shown::of_value(Encoding::Hosted, b"k", &encode(bytes));
        let exact = r#"{"cents":98765432109876.54321}"#;
        assert_eq!(shown(exact.as_bytes()), Shown::Json(exact.to_owned()));
        assert_eq!(shown(b"1234"), Shown::Json("1234".to_owned()));
        for text in ["", "two words", "1\n", "[1,\n2]", "1} , {"] {
            assert_eq!(shown(text.as_bytes()), Shown::Text(text.to_owned()));
        }
        assert_eq!(shown(&[255, 0]), Shown::Hex { hex: "ff00".to_owned(), guess: Vec::new() });
        for count in [0_u64, 4, 1 << 52] {
            assert_eq!(
                Shown::of_value(Encoding::Hosted, b"", &encode(&count)),
                Shown::Json(count.to_string())
            );
        }
    }

    #[test]
    fn a_command_with_named_arguments_is_text() {
        let shown = Shown::of_command(&[MARK, b"book\n{\"seats\":2}"].concat());
        assert_eq!(shown, Shown::Text(r#"book {"seats":2}"#.to_owned()));
    }

    #[test]
    fn entries_of_a_rust_program_are_hex_with_a_guess() {
        let value = |bytes: Vec<u8>| guess(Shown::of_value(Encoding::Rust, b"k", &bytes));
        assert_eq!(value(encode(&7_u64)), json!([7]));
        assert_eq!(value(encode(&("House", Some("Ann"), 9_u64, 2_u64))), json!(["House", 1, "Ann", 9, 2]));
        assert_eq!(value(encode(&("Ann", 1_u8, 300_u16))), json!(["Ann", "..."]));
        assert_eq!((value(vec![0; 3]), value(vec![0; 1 << 20])), (json!([]), json!([])));
        assert_eq!(Shown::of_key(Encoding::Rust, b"mon 9"), Shown::Text("mon 9".to_owned()));
        assert_eq!(guess(Shown::of_key(Encoding::Rust, &1_u64.key_bytes())), json!([1]));
        assert_eq!(guess(Shown::of_key(Encoding::Rust, &("Ann", 258_u32).key_bytes())), json!(["Ann", 258]));
    }
}
