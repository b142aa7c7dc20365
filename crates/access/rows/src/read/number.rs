//! Numbers as spreadsheets write them. Digits stay text, so none is rounded.

use super::options::Decimal;

/// They separate thousands in some countries, and a fraction in none.
const GAPS: [char; 6] = [' ', '\u{a0}', '\u{2009}', '\u{202f}', '\'', '\u{2019}'];

/// A float holds each whole number with so many digits.
const FLOAT_DIGITS: usize = 15;

/// The number as JSON, if `text` is one with this sign before its fraction.
pub(super) fn read(text: &str, decimal: Decimal) -> Option<String> {
    let (point, group) = if decimal == Decimal::Point { ('.', ',') } else { (',', '.') };
    let (sign, text) = match text.strip_prefix(['-', '\u{2212}']) {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (mantissa, exponent) = text.split_at(text.find(['e', 'E']).unwrap_or(text.len()));
    let (whole, fraction) = mantissa.split_once(point).unwrap_or((mantissa, ""));
    let gap = whole.chars().find(|it| *it == group || GAPS.contains(it));
    let is_number = gap.map_or_else(|| is_digits(whole), |gap| exponent.is_empty() && is_grouped(whole, gap))
        && is_digits(fraction)
        && whole.len() + fraction.len() > 0
        && (exponent.is_empty() || exponent[1..].parse::<i16>().is_ok());
    is_number.then(|| {
        let mut number = sign.to_owned();
        number.extend(whole.trim_start_matches('0').chars().filter(char::is_ascii_digit));
        let zero = if number == sign { "0" } else { "" };
        number.extend([zero, if fraction.is_empty() { "" } else { "." }, fraction, exponent]);
        number
    })
}

/// A result of [`read`] in plain digits, for a field of integers.
pub(super) fn integer(number: &str) -> Result<String, &'static str> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let (sign, whole) = whole.split_at(usize::from(whole.starts_with('-')));
    let significant = fraction.trim_end_matches('0');
    match exponent.parse::<usize>() {
        _ if mantissa == number && fraction.is_empty() => Ok(number.to_owned()),
        Ok(shift) if significant.len() > shift => Err("is no whole number"),
        Ok(shift) if (shift >= 11 && fraction.len() < shift) || whole.len() + shift > FLOAT_DIGITS => {
            Err("was rounded by a spreadsheet or as a float; save it with all its digits")
        }
        Ok(shift) => match format!("{whole}{significant:0<shift$}").trim_start_matches('0') {
            "" => Ok("0".to_owned()),
            digits => Ok([sign, digits].concat()),
        },
        Err(_) => Err("is no whole number"),
    }
}

/// Whether it looks like `1.23457E+11`, as a spreadsheet or pandas saves a long sequence of digits.
pub(super) fn is_rounded(text: &str) -> bool {
    let [b'1'..=b'9', fraction @ .., b'E' | b'e', b'+', b'1'..=b'9', b'0'..=b'9'] = text.as_bytes() else {
        return false;
    };
    match fraction {
        [b'.' | b',', digits @ ..] => digits.iter().all(u8::is_ascii_digit),
        other => other.is_empty(),
    }
}

/// Whether it looks like `17.0`, as pandas saves the ids of a column with a missing one.
pub(super) fn is_whole_float(text: &str) -> bool {
    text.split_once(['.', ',']).is_some_and(|(whole, fraction)| {
        let whole = whole.strip_prefix('-').unwrap_or(whole);
        !whole.is_empty() && is_digits(whole) && matches!(fraction, "0" | "00")
    })
}

/// Whether these digits rather name something, like a postal code or a telephone number.
pub(super) fn is_code(text: &str) -> bool {
    matches!(text.as_bytes(), [b'+', ..] | [b'0', b'0'..=b'9', ..])
        || (text.len() > FLOAT_DIGITS && is_digits(text))
}

pub(super) fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_grouped(whole: &str, gap: char) -> bool {
    let fits = |(index, group): (usize, &str)| {
        is_digits(group) && matches!((index, group.len()), (0, 1..=2) | (_, 3))
    };
    !whole.starts_with('0') && whole.split(gap).enumerate().all(fits)
}
