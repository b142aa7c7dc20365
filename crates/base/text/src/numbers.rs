//! Shares, rates and prices as people type them: `99,99 %`, `2k/s`, `3 per year`, `40 EUR`.

use crate::words::quoted;

/// Parts of a whole in [`availability_ppb`].
pub const BILLION: u32 = 1_000_000_000;

const YEAR_S: f64 = 365.0 * 86_400.0;

/// Periods of rates in seconds, and their names.
const PERIODS: [(f64, &[&str]); 7] = [
    (1.0, &["s", "sec", "second"]),
    (60.0, &["m", "min", "minute"]),
    (3600.0, &["h", "hr", "hour"]),
    (86_400.0, &["d", "day"]),
    (7.0 * 86_400.0, &["w", "week"]),
    (YEAR_S / 12.0, &["mo", "month"]),
    (YEAR_S, &["y", "yr", "year"]),
];

const LOAD_PER_S_MAX: f64 = 1e9;
const FAILURES_PER_YEAR_MAX: f64 = 10_000.0;
const PRICE_MAX: f64 = 1e9;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{mistake}; write for example {example:?}")]
pub struct BadNumber {
    mistake: String,
    example: &'static str,
}

/// `99.99%`, `99,99 %`, `99.99` or `0.9999`, in parts per billion.
///
/// # Errors
/// What is wrong with `text`, and an example.
pub fn availability_ppb(text: &str) -> Result<u32, BadNumber> {
    let bad = |mistake: &str| BadNumber { mistake: mistake.to_owned(), example: "99.99%" };
    // A share has no thousands, so its comma is a decimal one.
    let text = text.trim().to_lowercase().replace(',', ".");
    let percents = ["%", "percent"].iter().find_map(|sign| text.strip_suffix(sign));
    let number = decimal(percents.unwrap_or(&text).trim()).ok_or_else(|| bad("it is a share of the time"))?;
    let share = if percents.is_some() || number > 1.0 { number / 100.0 } else { number };
    match u32::try_from(whole(share * f64::from(BILLION))) {
        Ok(ppb) if ppb < BILLION / 2 => Err(bad("it must be at least 50 %")),
        Ok(ppb) if ppb < BILLION => Ok(ppb),
        _ => Err(bad("it must be below 100 %: every service is down at times")),
    }
}

/// `2000/s`, `2k/s`, `120,000 per minute` or `2000`, in commands a second, rounded up.
///
/// # Errors
/// What is wrong with `text`, and an example.
pub fn load_per_s(text: &str) -> Result<u64, BadNumber> {
    let bad = |mistake| BadNumber { mistake, example: "2000/s" };
    let (count, period_s) = rate(text, &["commands", "requests", "req", "ops", "rps", "qps"]).map_err(bad)?;
    match count / period_s.unwrap_or(1.0) {
        per_s if per_s > 0.0 && per_s <= LOAD_PER_S_MAX => Ok(whole((per_s - 1e-6).ceil()).max(1)),
        _ => Err(bad("it must be above 0, and at most a billion a second".to_owned())),
    }
}

/// `3/year`, `1 per month` or `2%/year`, in failures in 1,000 years.
///
/// # Errors
/// What is wrong with `text`, and an example.
pub fn failures_per_1000_years(text: &str) -> Result<u64, BadNumber> {
    let bad = |mistake: &str| BadNumber { mistake: mistake.to_owned(), example: "3/year" };
    let (count, period_s) = rate(text, &["failures", "times"]).map_err(|mistake| bad(&mistake))?;
    match count * YEAR_S / period_s.ok_or_else(|| bad("the number lacks its period"))? {
        per_year if (0.001..=FAILURES_PER_YEAR_MAX).contains(&per_year) => Ok(whole(1000.0 * per_year)),
        _ => Err(bad("it must be 0.001 to 10000 a year")),
    }
}

/// `40`, `39,90 EUR`, `$40/month` or `0.05/h`, in hundredths a month. The currency does not count.
///
/// # Errors
/// What is wrong with `text`, and an example.
pub fn price_cents(text: &str) -> Result<u64, BadNumber> {
    let bad = |mistake| BadNumber { mistake, example: "40/month" };
    let mut text = text.to_lowercase();
    for currency in ["euros", "euro", "eur", "usd", "gbp", "chf", "€", "$", "£", "¥"] {
        text = text.replace(currency, " ");
    }
    if text.trim_end().ends_with("/m") {
        return Err(bad("`m` may be a minute or a month".to_owned()));
    }
    let (price, period_s) = rate(&text, &[]).map_err(bad)?;
    match period_s.map_or(price, |period_s| price * YEAR_S / 12.0 / period_s) {
        a_month if a_month <= PRICE_MAX => Ok(whole(100.0 * a_month)),
        _ => Err(bad("it must be at most a billion a month".to_owned())),
    }
}

/// `text` with a point for its decimal comma. A comma before three digits may mark thousands, and stays.
pub fn with_point(text: &str) -> String {
    let digits = |after: &str| after.bytes().take_while(u8::is_ascii_digit).count();
    match text.split_once(',') {
        Some((before, after)) if before.trim() == "0" || !matches!(digits(after), 0 | 3) => {
            format!("{before}.{after}")
        }
        _ => text.to_owned(),
    }
}

/// Refuses a text that begins with a number such as `2.000`, which many people read as two thousand.
///
/// # Errors
/// The text can be read as two different numbers.
pub fn unambiguous(text: &str) -> Result<(), String> {
    let (before, after) = text.trim().split_once('.').unwrap_or_default();
    let may_be_thousands = before.len() <= 3 && before.parse::<u16>().is_ok_and(|thousands| thousands > 0);
    match may_be_thousands && after.bytes().take_while(u8::is_ascii_digit).count() == 3 {
        true => Err("its point may mark thousands or decimals".to_owned()),
        false => Ok(()),
    }
}

/// The nearest whole number, which saturates.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
#[must_use]
pub fn whole(number: f64) -> u64 {
    number.round() as u64
}

/// A count, and the seconds of its period if it has one. One of the `nouns` may follow the count.
fn rate(text: &str, nouns: &[&str]) -> Result<(f64, Option<f64>), String> {
    let text = text.trim().to_lowercase();
    let parts = ["/", " per ", " a ", " an "].iter().find_map(|mark| text.split_once(mark));
    let (count, period) = parts.map_or((&*text, None), |(count, period)| (count.trim(), Some(period.trim())));
    let count = nouns.iter().find_map(|noun| count.strip_suffix(noun)).unwrap_or(count).trim();
    let factors = [("k", 1e3), ("m", 1e6), ("million", 1e6), ("%", 0.01), ("", 1.0)];
    let (count, factor) = (factors.iter())
        .find_map(|(sign, factor)| Some((count.strip_suffix(sign)?, factor)))
        .expect("every text ends with the empty one");
    let seconds = |name: &str| {
        let known = PERIODS.iter().find(|(_, names)| names.contains(&name));
        let unknown = || format!("{} is no period; there are s, min, h, day, month and year", quoted(name));
        known.map(|(seconds, _)| *seconds).ok_or_else(unknown)
    };
    Ok((grouped(count.trim())? * factor, period.map(seconds).transpose()?))
}

/// A number whose thousands may be set apart: `2 000`, `2,000`, `2_000`.
fn grouped(text: &str) -> Result<f64, String> {
    let text = with_point(text);
    let (before, decimals) = text.split_once('.').unwrap_or((&text, "0"));
    let groups: Vec<&str> = before.split(|c: char| c.is_whitespace() || ",_'".contains(c)).collect();
    unambiguous(&text)?;
    let number = decimal(&format!("{}.{decimals}", groups.concat()));
    let is_number = !text.is_empty() && groups[1..].iter().all(|group| group.len() == 3);
    number.filter(|_| is_number).ok_or_else(|| "it needs a number that is not negative".to_owned())
}

/// Digits with at most one point. Rust's parser would accept `inf` and `1e9`, too.
pub fn decimal(text: &str) -> Option<f64> {
    text.parse().ok().filter(|_| text.bytes().all(|b| b.is_ascii_digit() || b == b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_rates_and_prices_are_read_as_people_type_them() {
        for text in ["99.99%", "99,99 %", " 99.99\u{a0}% ", "99.99", "0.9999", "99.990 Percent"] {
            assert_eq!(availability_ppb(text), Ok(999_900_000), "{text:?}");
        }
        for text in [
            "2000/s",
            "2k/s",
            "2 K / S",
            "2,000/s",
            "2 000 per second",
            "2000",
            "120k/min",
            "2000 rps",
            "7,2M/h",
        ] {
            assert_eq!(load_per_s(text), Ok(2000), "{text:?}");
        }
        assert_eq!((load_per_s("500 a day"), load_per_s("1,1k req/s")), (Ok(1), Ok(1100)));
        for (text, failures) in [("3/year", 3000), ("1 per month", 12_000), ("2 %/y", 20), ("0,125/yr", 125)]
        {
            assert_eq!(failures_per_1000_years(text), Ok(failures), "{text:?}");
        }
        for (text, cents) in [("40", 4000), ("39,90 €", 3990), ("$1,200/month", 120_000), ("0.05/h", 3650)]
        {
            assert_eq!(price_cents(text), Ok(cents), "{text:?}");
        }
    }

    #[test]
    fn an_error_names_the_mistake() {
        let errors = [
            (availability_ppb("100%").err(), "below 100 %"),
            (availability_ppb("1").err(), "below 100 %"),
            (availability_ppb("0.99%").err(), "at least 50 %"),
            (availability_ppb("nan").err(), "a share of the time"),
            (load_per_s("2.000/s").err(), "thousands or decimals"),
            (load_per_s("20 00/s").err(), "needs a number"),
            (load_per_s("-1/s").err(), "not negative"),
            (load_per_s("/s").err(), "needs a number"),
            (load_per_s("0/s").err(), "above 0"),
            (load_per_s("5/fortnight").err(), "is no period"),
            (failures_per_1000_years("3").err(), "lacks its period"),
            (price_cents("cheap").err(), "needs a number"),
        ];
        for (error, mistake) in errors {
            assert!(error.as_ref().is_some_and(|error| error.to_string().contains(mistake)), "{error:?}");
        }
    }
}
