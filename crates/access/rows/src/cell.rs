//! The cells of an exported CSV file. Keys, values and the names of fields have one grammar:
//!
//! ```text
//!   (empty)                    absent
//!   '=1+1   '007   '           the text after the apostrophe
//!   null  12.50  [1]  "a\0"    valid JSON stands for itself
//!   Ann                        all else is text
//! ```
//!
//! So a spreadsheet neither computes nor converts a text, and an import knows the type of each cell.

use std::borrow::Cow;

use crate::json;

/// The first column. The header of a field with this name, or one of the next, has an apostrophe.
pub const KEY: &str = "_key";
pub const KEY_BASE64: &str = "_key_base64";
/// A value that is not split into fields.
pub const VALUE: &str = "_value";
pub const VALUE_BASE64: &str = "_value_base64";
pub const DIFFERS: &str = "_differs";

/// JSON, or a spreadsheet in English, German, French or Spanish, gives these a meaning.
const LITERALS: [&str; 9] = ["true", "false", "null", "wahr", "falsch", "vrai", "faux", "verdadero", "falso"];

/// In English, and in German where that differs.
#[rustfmt::skip]
const MONTHS: [&str; 18] = [
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october",
    "november", "december", "märz", "mai", "juni", "juli", "oktober", "dezember",
];

/// Appends the value of a cell that is not empty.
pub fn to_json(cell: &str, json: &mut Vec<u8>) {
    match cell.strip_prefix('\'') {
        None if json::is_valid(cell) => json.extend_from_slice(cell.as_bytes()),
        text => json::write_text(json, text.unwrap_or(cell)),
    }
}

/// The key or name in a cell.
pub fn to_text(cell: &str) -> Cow<'_, str> {
    match cell.strip_prefix('\'') {
        Some(text) => text.into(),
        None => json::text(cell).filter(|_| json::is_valid(cell)).unwrap_or(cell.into()),
    }
}

pub(crate) fn of_text(text: &str) -> Cow<'_, str> {
    let is_control = |byte: u8| byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r');
    let has_breaks = text.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b';'));
    if has_breaks && (text.bytes().any(is_control) || hides_formula(text)) {
        return of_json(&serde_json::Value::from(text).to_string()).into_owned().into();
    }
    if stays_text(text) { text.into() } else { ["'", text].concat().into() }
}

pub(crate) fn of_json(json: &str) -> Cow<'_, str> {
    // Semicolons occur only within strings, and tabs only outside.
    if hides_formula(json) { json.replace(';', "\\u003b").replace('\t', " ").into() } else { json.into() }
}

/// A spreadsheet that expects another separator than the comma ignores the quotes, and begins a cell within
/// the text. A dash alone is harmless there, and common in lists.
fn hides_formula(text: &str) -> bool {
    text.split([';', '\t', '\n', '\r']).skip(1).any(|part| {
        let part = part.trim_start_matches([' ', '"']);
        part.starts_with(['=', '@']) || part.starts_with(['+', '-']) && part.contains(['(', '|', '!'])
    })
}

/// False for formulas, and for all that may pass for a number, a date, a time or JSON.
fn stays_text(text: &str) -> bool {
    let is_among = |word: &str, all: &[&str]| all.iter().any(|it| it.eq_ignore_ascii_case(word));
    let is_month = |word: &str| {
        word.len() >= 3
            && MONTHS.iter().filter_map(|it| it.get(..word.len())).any(|it| it.eq_ignore_ascii_case(word))
    };
    let words = text.split(|char: char| !char.is_alphabetic());
    let mut words = words.filter(|word| !is_month(word) && !is_among(word, &["", "am", "pm"]));
    match text.chars().next() {
        Some(first) if first.is_alphabetic() => {
            !is_among(text.trim_end(), &LITERALS)
                && (!text.contains(char::is_numeric) || words.next().is_some())
        }
        // One word may be an exponent or a currency.
        Some('0'..='9') => words.filter(|word| !is_among(word, &["t", "z"])).nth(1).is_some(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_text_that_a_spreadsheet_would_change_is_guarded() {
        let formulas = ["=1+1", "+49 30", "-x", "@a", "\t=1", "\r=1", " =1", "＝1", "'a", "#N/A", "_key", ""];
        let values =
            ["007", "12345678901234567890", "1e5", "1/2", "9:30 PM", "MARCH1", "TRUE", "null ", "[1]"];
        for text in formulas.into_iter().chain(values).chain(["2027-01-01T10:00:00Z", "Dec 5, 2027"]) {
            assert!(of_text(text).starts_with(['\'', '"']) && of_text(text) != text, "{text:?}");
        }
        for text in ["Ann", "Maria", "Öz", "李", "p0001", "12 Main Street", "a=b; c", "list\n- milk"] {
            assert_eq!(of_text(text), text);
        }
        assert_eq!(of_text("a;=1\n-f(2)"), r#""a\u003b=1\n-f(2)""#);
        assert_eq!(of_text("a\0"), r#""a\u0000""#);
        assert_eq!(of_json(r#"["a;=1"]"#), r#"["a\u003b=1"]"#);
    }

    proptest! {
        #[test]
        fn each_text_is_read_back(text in r#"(true|null|[-01e.aä'"=;(\[\]\\ \t\n\x00]){0,5}"#) {
            let (cell, mut json) = (of_text(&text), Vec::new());
            to_json(&cell, &mut json);
            prop_assert_eq!(&serde_json::from_slice::<String>(&json).unwrap(), &text);
            prop_assert_eq!(to_text(&cell), &text[..]);
        }
    }
}
