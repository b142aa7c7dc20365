//! Encodes JSON values so that their bytes sort as they do. No encoding is a prefix of another one.
//!
//! States hold these bytes, so no library parses numbers or times here: its next version might take others.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};

use crate::key::{escaped, pair};

/// How an index compares the text in a field.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TextOrder {
    /// By its UTF-8 bytes.
    Bytes,
    /// By the instant of an RFC 3339 time.
    Time,
    /// As the decimal number that it spells.
    Number,
}

/// The first byte of an encoding.
enum Tag {
    False = 1,
    True,
    Negative,
    Zero,
    Positive,
    Time,
    Text,
}

/// It sorts first.
pub(super) const NULL: &[u8] = &[0];

/// No other value sorts before it.
pub(super) const AFTER_NULL: &[u8] = &[Tag::False as u8];

/// Bytes in JSON. They sort like the text that has them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Binary {
    base64: String,
}

/// `None` unless `json` is a boolean, a number, bytes, or text of the form that `order` needs.
pub(super) fn encode(json: &[u8], order: TextOrder) -> Option<Vec<u8>> {
    match json {
        b"false" => Some(vec![Tag::False as u8]),
        b"true" => Some(vec![Tag::True as u8]),
        [b'"', ..] => {
            let text: String = serde_json::from_slice(json).ok()?;
            match order {
                TextOrder::Bytes => Some(bytes(text.as_bytes())),
                TextOrder::Time => time(&text),
                TextOrder::Number => number(&text),
            }
        }
        [b'{', ..] => {
            let Binary { base64 } =
                serde_json::from_slice(json).ok().filter(|_| order == TextOrder::Bytes)?;
            Some(bytes(&BASE64_STANDARD.decode(base64).ok()?))
        }
        _ => number(str::from_utf8(json).ok()?),
    }
}

fn bytes(text: &[u8]) -> Vec<u8> {
    [&[Tag::Text as u8], &pair(text, &[])[..]].concat()
}

/// The bytes with which the encodings of all texts with this prefix begin.
pub(super) fn text_prefix(prefix: &str) -> Vec<u8> {
    [&[Tag::Text as u8], &escaped(prefix.as_bytes(), 0)[..]].concat()
}

/// The place of the point, the significant digits, and a zero. All are inverted in a negative number.
fn number(text: &str) -> Option<Vec<u8>> {
    let (tag, mask) = if text.starts_with('-') { (Tag::Negative, u8::MAX) } else { (Tag::Positive, 0) };
    let text = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let (all, exponent) = ([whole, fraction].concat(), exponent.parse::<i32>().ok()?);
    let significant = digits(&all)?.trim_start_matches('0');
    if significant.is_empty() {
        return Some(vec![Tag::Zero as u8]);
    }
    let point = i32::try_from(significant.len()).ok()? - i32::try_from(fraction.len()).ok()?;
    let point = (point.checked_add(exponent)? ^ i32::MIN).to_be_bytes();
    let bytes = point.into_iter().chain(significant.trim_end_matches('0').bytes()).chain([0]);
    Some([tag as u8].into_iter().chain(bytes.map(|byte| byte ^ mask)).collect())
}

/// The seconds, the digits of their fraction, and a zero. Java appends the name of a zone in brackets.
fn time(text: &str) -> Option<Vec<u8>> {
    let text = text.strip_suffix(']').and_then(|text| text.split_once('[')).map_or(text, |(time, _)| time);
    let (date, rest) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let (clock, offset) = rest.split_at(rest.find(['Z', 'z', '+', '-']).unwrap_or(rest.len()));
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let offset = match offset.split_at_checked(1) {
        None | Some(("Z" | "z", "")) => 0,
        Some(("+", offset)) => seconds(offset)?,
        Some(("-", offset)) => -seconds(offset)?,
        Some(_) => return None,
    };
    let seconds = ((days(date)? * 86_400 + seconds(clock)? - offset) ^ i64::MIN).to_be_bytes();
    Some(
        [&[Tag::Time as u8], &seconds[..], digits(fraction)?.trim_end_matches('0').as_bytes(), &[0]].concat(),
    )
}

/// Of `HH:MM` or `HH:MM:SS`.
fn seconds(clock: &str) -> Option<i64> {
    let (hours, rest) = clock.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "00"));
    Some(part(hours, 0, 23)? * 3600 + part(minutes, 0, 59)? * 60 + part(seconds, 0, 60)?)
}

/// The number of the day `YYYY-MM-DD` in the Gregorian calendar.
fn days(date: &str) -> Option<i64> {
    let (year, rest) = date.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let (year, month) = (part(year, 0, 9999)?, part(month, 1, 12)?);
    // Years begin in March, so that a leap day is their last one.
    let before = |months: i64| {
        let (year, month) = (months.div_euclid(12), months.rem_euclid(12));
        year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) + (153 * month + 2) / 5
    };
    let months = year * 12 + month - 3;
    Some(before(months) + part(day, 1, before(months + 1) - before(months))?)
}

/// A number with as many digits as `most`.
fn part(text: &str, least: i64, most: i64) -> Option<i64> {
    let is_valid = |number: &i64| (least..=most).contains(number) && text.len() == most.ilog10() as usize + 1;
    digits(text)?.parse().ok().filter(is_valid)
}

fn digits(text: &str) -> Option<&str> {
    (!text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a chain of values with `<` and `=` between them.
    fn ascend(order: TextOrder, chain: &str) {
        let encoded = |json: &str| encode(json.trim().as_bytes(), order).expect(json);
        let mut previous = vec![0];
        for equal in chain.split('<') {
            let all: Vec<_> = equal.split('=').map(encoded).collect();
            assert!(all.iter().all(|one| *one == all[0]), "{equal}");
            assert!(previous < all[0] && !all[0].starts_with(&previous), "{equal}");
            previous.clone_from(&all[0]);
        }
    }

    #[test]
    fn booleans_precede_exact_numbers_which_precede_text() {
        let chain = r#"false < true < -1e400 < -10 < -1.55 < -1.5 < -1 < -0.01 < 0 = -0.0 = 0e9 < 1e-400
            < 0.05 = 5E-2 < 1 = 1.00 < 1.5 < 1.55 < 9 < 10 = 1e+1 < 9007199254740992 < 9007199254740993
            < "" < "\u0000" < "10" < "9" < "Z" < "a" = "\u0061" < "a\u0000" < "ab" < "\uffff" < "\ud83d\ude00""#;
        ascend(TextOrder::Bytes, chain);
        ascend(TextOrder::Number, r#""-2" < "9.50" = 9.5 < "10" = "1E+1""#);
    }

    #[test]
    fn times_sort_by_their_instants() {
        let chain = r#""0000-01-01" < "2000-02-29" < "2023-12-31T23:00:00-01:00" = "2024-01-01"
            < "2024-02-29T23:30Z" = "2024-03-01T01:30:00+02:00[Africa/Cairo]" = "2024-02-29 23:30:00.000"
            < "2024-02-29T23:30:00.05Z" < "2024-02-29T23:30:00.5Z" < "2024-03-01""#;
        ascend(TextOrder::Time, chain);
    }

    #[test]
    fn other_values_have_no_encoding() {
        for json in ["null", "[]", "{}", "", "-", "1e", "1e9999999999", "\"a", "\"NaN\""] {
            assert_eq!(encode(json.as_bytes(), TextOrder::Number), None, "{json}");
        }
        for text in
            ["2100-02-29", "2024-04-31", "24-01-01", "2024-01", "2024-01-01T24:00", "2024-01-01T10:00Zé"]
        {
            assert_eq!(time(text), None, "{text}");
        }
    }

    #[test]
    fn encodings_keep_their_bytes() {
        assert_eq!(number("12.5").unwrap(), b"\x05\x80\0\0\x02125\0");
        assert_eq!(time("0000-03-01T00:00:01.5Z").unwrap(), b"\x06\x80\0\0\0\0\x01\x51\x815\0");
        assert_eq!(encode(b"\"a\"", TextOrder::Bytes).unwrap(), b"\x07a\0\x01");
    }
}
