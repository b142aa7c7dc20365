//! The stored form of a JSON number. Numbers have the same form if and only if they have the same value.

use std::cmp::Ordering;

use crate::limits::NUMBER_DIGITS_MAX;

/// The texts reach the log, so they do not contain the number.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum BadNumber {
    #[error("a number is malformed")]
    Malformed,
    #[error("a number has more than {NUMBER_DIGITS_MAX} digits without its exponent; store it as text")]
    TooLong,
}

/// `token` without an exponent, without needless zeros, and without the sign of zero.
pub(super) fn canonical(token: &[u8]) -> Result<String, BadNumber> {
    if is_short_integer(token) {
        return Ok(String::from_utf8_lossy(token).into_owned());
    }
    let Parts { sign, whole, fraction, exponent } = Parts::parse(token).ok_or(BadNumber::Malformed)?;
    let all = [whole, fraction].concat();
    let digits = all.trim_matches('0');
    if digits.is_empty() {
        return Ok("0".to_owned());
    }
    // The decimal point stands `point` places behind the beginning of `digits`.
    let leading_zeros = all.len() - all.trim_start_matches('0').len();
    let point = whole.len() as i128 - leading_zeros as i128 + i128::from(exponent);
    let places = usize::try_from(point.abs()).ok().filter(|places| *places <= NUMBER_DIGITS_MAX);
    let places = places.ok_or(BadNumber::TooLong)?;
    let plain = match digits.split_at_checked(places) {
        _ if point <= 0 => format!("0.{}{digits}", "0".repeat(places)),
        Some((whole, fraction)) if !fraction.is_empty() => format!("{whole}.{fraction}"),
        _ => format!("{digits:0<places$}"),
    };
    let is_short = plain.bytes().filter(u8::is_ascii_digit).count() <= NUMBER_DIGITS_MAX;
    is_short.then(|| [sign, &plain].concat()).ok_or(BadNumber::TooLong)
}

/// Such a number has its stored form already, and fits into an `i64`.
pub(super) fn is_short_integer(token: &[u8]) -> bool {
    match token.strip_prefix(b"-").unwrap_or(token) {
        [b'1'..=b'9', rest @ ..] => rest.len() < 18 && rest.iter().all(u8::is_ascii_digit),
        _ => token == b"0",
    }
}

/// Compares two numbers in their stored form.
pub(crate) fn compare(one: &str, other: &str) -> Ordering {
    let magnitude = |number| (str::find(number, '.').unwrap_or(number.len()), number);
    match (one.strip_prefix('-'), other.strip_prefix('-')) {
        (None, None) => magnitude(one).cmp(&magnitude(other)),
        (Some(one), Some(other)) => magnitude(other).cmp(&magnitude(one)),
        (None, Some(_)) => Ordering::Greater,
        (Some(_), None) => Ordering::Less,
    }
}

/// A number by the grammar of JSON.
struct Parts<'a> {
    sign: &'a str,
    whole: &'a str,
    fraction: &'a str,
    /// `i64::MAX` if it overflows in either direction: the number is zero or too long then.
    exponent: i64,
}

impl Parts<'_> {
    fn parse(token: &[u8]) -> Option<Parts<'_>> {
        let text = str::from_utf8(token).ok()?;
        let (sign, text) = text.split_at(usize::from(text.starts_with('-')));
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        let parts = [whole, fraction, exponent.strip_prefix(['+', '-']).unwrap_or(exponent)];
        if !parts.into_iter().all(is_digits) || (whole.len() > 1 && whole.starts_with('0')) {
            return None;
        }
        Some(Parts { sign, whole, fraction, exponent: exponent.parse().unwrap_or(i64::MAX) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_have_one_form() {
        for (form, others) in [
            ("0", "-0 0.000 -0.0e-5 0e99999999999999999999"),
            ("10.5", "10.50 1.05e1 105E-1 0.00105e+04"),
            ("-1200", "-1200.0 -1.2E3 -120000e-2"),
            ("0.012", "0.0120 12e-3 1.2E-2"),
            ("0.5", "5e-1"),
            ("18446744073709551617", "1.8446744073709551617e19"),
        ] {
            for token in others.split(' ').chain([form]) {
                assert_eq!(canonical(token.as_bytes()).unwrap(), form, "{token}");
            }
        }
    }

    #[test]
    fn a_float_has_the_form_that_earlier_versions_stored() {
        let spread = (1..5000u64).map(|step| f64::from_bits(step.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        for float in spread.chain([f64::MAX, 5e-324]).filter(|float| float.is_finite()) {
            assert_eq!(canonical(format!("{float:e}").as_bytes()).unwrap(), float.to_string());
        }
    }

    #[test]
    fn numbers_compare_by_their_value() {
        let ascending = ["-10", "-9.5", "-9", "-0.05", "0", "0.05", "0.5", "9", "9.01", "10"];
        for (at, one) in ascending.iter().enumerate() {
            for (other_at, other) in ascending.iter().enumerate() {
                assert_eq!(compare(one, other), at.cmp(&other_at), "{one} and {other}");
            }
        }
    }

    #[test]
    fn a_number_has_at_most_4096_digits() {
        let nines = |count| format!("9.{}", "9".repeat(count));
        for token in ["1e4095", "-1e-4095", &nines(4095)] {
            assert_eq!(canonical(token.as_bytes()).unwrap().replace(['-', '.'], "").len(), 4096);
        }
        for token in ["1e4096", "1e-4096", "1e9223372036854775807", "1e-99999999999999999999", &nines(4096)] {
            assert_eq!(canonical(token.as_bytes()), Err(BadNumber::TooLong), "{token:.30}");
        }
    }

    #[test]
    fn only_the_grammar_of_json_is_accepted() {
        for token in ["-", "--1", "01", "-01.5", "1.", "1.e1", "1.2.3", "1e", "1e+", "1e+-1", "1e1.5", "1-1"]
        {
            assert_eq!(canonical(token.as_bytes()), Err(BadNumber::Malformed), "{token}");
        }
    }
}
