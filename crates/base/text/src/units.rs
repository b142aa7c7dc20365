//! Durations and sizes as people type them: `10s`, `1m30s`, `2 minutes`, `512Mi`, `1.5 GB`. Every flag and
//! every key of a description reads them here.
//!
//! Letter case never counts. So `M` is a minute, which `humantime` takes for a month. As a size it is a MiB,
//! as for Docker, which `bytesize` takes for a million.

use std::ops::RangeInclusive;

use crate::words::quoted;

pub const SECOND_MS: u64 = 1000;
pub const MINUTE_MS: u64 = 60 * SECOND_MS;
pub const HOUR_MS: u64 = 60 * MINUTE_MS;
pub const DAY_MS: u64 = 24 * HOUR_MS;

pub const MIB: u64 = 1 << 20;

/// A unit in milliseconds or bytes, and its names. Messages use the first one.
type Unit = (u64, &'static [&'static str]);

const DURATIONS: &[Unit] = &[
    (1, &["ms", "msec", "msecs", "millisecond", "milliseconds"]),
    (SECOND_MS, &["s", "sec", "secs", "second", "seconds"]),
    (MINUTE_MS, &["min", "m", "mins", "minute", "minutes"]),
    (HOUR_MS, &["h", "hr", "hrs", "hour", "hours"]),
    (DAY_MS, &["d", "day", "days"]),
    (7 * DAY_MS, &["w", "week", "weeks"]),
];

/// In microseconds.
const SHORT_DURATIONS: &[Unit] = &[
    (1, &["us", "µs", "μs", "usec", "microsecond", "microseconds"]),
    (1000, DURATIONS[0].1),
    (1000 * SECOND_MS, DURATIONS[1].1),
    (1000 * MINUTE_MS, DURATIONS[2].1),
];

const SIZES: &[Unit] = &[
    (1, &["B", "byte", "bytes"]),
    (1_000, &["kB"]),
    (1 << 10, &["KiB", "Ki", "K"]),
    (1_000_000, &["MB"]),
    (MIB, &["MiB", "Mi", "M"]),
    (1_000_000_000, &["GB"]),
    (1 << 30, &["GiB", "Gi", "G"]),
    (1_000_000_000_000, &["TB"]),
    (1 << 40, &["TiB", "Ti", "T"]),
];

/// The values that one flag or key accepts. All numbers have the unit of its kind.
#[derive(Clone, Debug)]
pub struct Quantity {
    pub kind: Kind,
    /// The unit of a number that stands alone. `None`: a unit is required.
    pub bare: Option<u64>,
    pub range: RangeInclusive<u64>,
    /// A valid value, for errors.
    pub example: &'static str,
}

impl Quantity {
    /// The milliseconds or bytes that `text` stands for.
    ///
    /// # Errors
    /// What is wrong with `text`, and an example.
    pub fn read(&self, text: &str) -> Result<u64, BadQuantity> {
        let bad = |mistake| BadQuantity { mistake, example: self.example };
        let (least, most) = (*self.range.start(), *self.range.end());
        match u64::try_from(self.sum(text).map_err(bad)?) {
            Ok(value) if self.range.contains(&value) => Ok(value),
            Ok(value) if value < least => Err(bad(Mistake::Small(self.kind.show(least)))),
            _ if most == u64::MAX => Err(bad(Mistake::Overflow)),
            _ => Err(bad(Mistake::Large(self.kind.show(most)))),
        }
    }

    /// Adds the parts of `text`, each a number and a unit. Saturates, so that the range refuses an overflow.
    fn sum(&self, text: &str) -> Result<u128, Mistake> {
        let text = text.trim();
        if text.starts_with(['-', '−', '–']) {
            return Err(Mistake::Negative(self.kind));
        }
        if text.contains(',') {
            return Err(Mistake::Comma);
        }
        let (mut rest, mut sum, mut previous) = (text.strip_prefix('+').unwrap_or(text), 0_u128, None);
        loop {
            let (number, after) = word(rest, |c| c.is_ascii_digit() || c == '.');
            let (name, after) = word(after, char::is_alphabetic);
            let number = Decimal::new(number).ok_or(Mistake::Form(self.kind))?;
            let unit = match name {
                "" if !after.is_empty() => return Err(Mistake::Form(self.kind)),
                "" => self.bare.filter(|_| previous.is_none()).ok_or(Mistake::NoUnit)?,
                name => self.kind.unit(name)?,
            };
            if previous.replace(unit).is_some_and(|previous| previous <= unit) {
                return Err(Mistake::Order);
            }
            // `1.2G` is no whole number of bytes either, but its meaning is plain.
            let may_round = self.kind != Kind::Duration && unit > 1;
            let product = number.times(unit).filter(|(_, rest)| may_round || *rest == 0);
            sum = sum.saturating_add(product.ok_or(Mistake::Fraction(self.kind))?.0);
            rest = after;
            if rest.is_empty() {
                return Ok(sum);
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// In milliseconds.
    Duration,
    /// In microseconds.
    ShortDuration,
    /// In bytes.
    Size,
}

impl Kind {
    /// `value` in the largest unit that divides it. [`Quantity::read`] reads it back.
    #[must_use]
    pub fn show(self, value: u64) -> String {
        let divides = |(unit, _): &&Unit| *unit <= value && value.is_multiple_of(*unit);
        let (unit, names) = self.units().iter().rfind(divides).unwrap_or(&self.units()[0]);
        format!("{} {}", value / unit, names[0])
    }

    /// Its name in a message.
    pub fn noun(self) -> &'static str {
        self.choose("duration", "duration", "size")
    }

    fn units(self) -> &'static [Unit] {
        self.choose(DURATIONS, SHORT_DURATIONS, SIZES)
    }

    fn choose<T>(self, of_duration: T, of_short_duration: T, of_size: T) -> T {
        match self {
            Kind::Duration => of_duration,
            Kind::ShortDuration => of_short_duration,
            Kind::Size => of_size,
        }
    }

    fn unit(self, name: &str) -> Result<u64, Mistake> {
        let is_named = |(_, names): &&Unit| names.iter().any(|known| known.eq_ignore_ascii_case(name));
        let other = self.choose(Kind::Size, Kind::Size, Kind::Duration);
        match (self.units().iter().find(is_named), other.units().iter().find(is_named)) {
            (Some((unit, _)), _) => Ok(*unit),
            (None, Some(_)) => Err(Mistake::Kind { given: other, wanted: self }),
            (None, None) => Err(Mistake::Unit(quoted(name), self)),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{mistake}; write for example {example:?}")]
pub struct BadQuantity {
    mistake: Mistake,
    example: &'static str,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum Mistake {
    #[error("a {} is a number and a unit", .0.noun())]
    Form(Kind),
    #[error("a {} cannot be negative", .0.noun())]
    Negative(Kind),
    #[error("a number has no comma, and a point before its decimals")]
    Comma,
    #[error("a number lacks its unit")]
    NoUnit,
    #[error("{} is no unit; there are {}", .0, .1.choose("ms, s, m, h, d and w", "us, ms, s and m", "B, KiB, MiB, GiB and TiB"))]
    Unit(String, Kind),
    #[error("this is a {}, not a {}", given.noun(), wanted.noun())]
    Kind { given: Kind, wanted: Kind },
    #[error("each unit stands once, the largest first")]
    Order,
    #[error("this is no whole number of {}", .0.choose("milliseconds", "microseconds", "bytes"))]
    Fraction(Kind),
    #[error("it must be at least {0}")]
    Small(String),
    #[error("it must be at most {0}")]
    Large(String),
    #[error("this is too large")]
    Overflow,
}

/// The digits before and after the point. Floating point would round `1.1s`.
struct Decimal<'a> {
    whole: &'a str,
    fraction: &'a str,
}

impl Decimal<'_> {
    /// `text` consists of digits and points.
    fn new(text: &str) -> Option<Decimal<'_>> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let is_number = text.ends_with(|c: char| c.is_ascii_digit()) && !fraction.contains('.');
        is_number.then(|| Decimal { whole, fraction: fraction.trim_end_matches('0') })
    }

    /// The whole part of the product, which saturates, and the rest. `None` if there are too many decimals.
    fn times(&self, unit: u64) -> Option<(u128, u128)> {
        let value = |digits: &str| {
            let append = |sum: u128, digit| sum.saturating_mul(10).saturating_add(u128::from(digit - b'0'));
            digits.bytes().fold(0, append)
        };
        let scale = 10_u128.checked_pow(self.fraction.len().try_into().ok()?)?;
        let part = value(self.fraction).checked_mul(unit.into())?;
        let whole = value(self.whole).saturating_mul(unit.into());
        Some((whole.saturating_add(part / scale), part % scale))
    }
}

/// The leading characters of `text` that `belong`, and the rest without spaces before it.
fn word(text: &str, belong: fn(char) -> bool) -> (&str, &str) {
    let (word, rest) = text.split_at(text.find(|c| !belong(c)).unwrap_or(text.len()));
    (word, rest.trim_start())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECONDS: Quantity =
        Quantity { kind: Kind::Duration, bare: Some(SECOND_MS), range: 1..=30 * DAY_MS, example: "10s" };
    const BYTES: Quantity =
        Quantity { kind: Kind::Size, bare: Some(1), range: 0..=u64::MAX, example: "1 MiB" };

    #[test]
    fn durations_are_read_as_people_type_them() {
        for (texts, ms) in [
            (
                &["10", "+10", "010", "10s", "10 s", " 10\u{a0}S\n", "10\u{202f}sec", "10.0 Seconds"][..],
                10_000,
            ),
            (&["1m30s", "1 min 30 s", "1.5m", "1.5M", "90"], 90_000),
            (&["500ms", "500 MS", "0.5", ".5s"], 500),
            (&["1.5h", "1h30m", "90 minutes"], 5_400_000),
            (&["1.1s"], 1100),
            (&["1w", "7D", "6 days 24 hours"], 604_800_000),
        ] {
            texts.iter().for_each(|text| assert_eq!(SECONDS.read(text), Ok(ms), "{text:?}"));
        }
    }

    #[test]
    fn a_single_letter_is_a_binary_size_and_only_a_letter_with_b_is_decimal() {
        for (texts, bytes) in [
            (&["512Mi", "512m", "512M", "512 MiB", "512mib", "0.5G", "536870912"][..], 512 << 20),
            (&["1G", "1g", "1Gi", "1\u{a0}GiB"], 1 << 30),
            (&["100 KiB", "100k", "102400 B", "102400 bytes"], 100 << 10),
            (&["1500 MB", "1500mb", "1.5 GB", "1500000 kB"], 1_500_000_000),
            (&["1.2G", "1.2 GiB"], 1_288_490_188),
            (&["18446744073709551615"], u64::MAX),
        ] {
            texts.iter().for_each(|text| assert_eq!(BYTES.read(text), Ok(bytes), "{text:?}"));
        }
    }

    #[test]
    fn an_error_names_the_mistake_and_shows_an_example() {
        let (huge, tiny) = ("9".repeat(60), format!("0.{}1s", "0".repeat(60)));
        for (quantity, texts, mistake) in [
            (
                &SECONDS,
                &["", "s", "ten", "1.", "1.2.3s", "1 000", "1:30", "1s!", "++1"][..],
                "a number and a unit",
            ),
            (&SECONDS, &["-1", "-1s", "−1s"], "a duration cannot be negative"),
            (&SECONDS, &["1,5h", "1,000"], "no comma"),
            (&SECONDS, &["1m30"], "lacks its unit"),
            (&Quantity { bare: None, ..SECONDS }, &["30"], "lacks its unit"),
            (&SECONDS, &["1 month", "5µs", "1e3"], "is no unit; there are ms, s,"),
            (&SECONDS, &["10MiB", "1G"], "this is a size, not a duration"),
            (&BYTES, &["10s", "5 min"], "this is a duration, not a size"),
            (&SECONDS, &["30s1m", "1m1m"], "the largest first"),
            (&SECONDS, &["0.5ms", "0.0001", &tiny], "no whole number of milliseconds"),
            (&BYTES, &["1.5", "0.1 B"], "no whole number of bytes"),
            (&SECONDS, &["0", "0s"], "at least 1 ms"),
            (&SECONDS, &["31d", "30d1ms", &huge], "at most 30 d"),
            (&BYTES, &["18446744073709551616", "16777216T", &huge], "too large"),
        ] {
            for text in texts {
                let error = quantity.read(text).expect_err(text).to_string();
                assert!(error.contains(mistake) && error.contains(quantity.example), "{text:?}: {error}");
            }
        }
    }

    proptest! {
        #[test]
        fn a_shown_value_is_read_back(number in 0..100_000_u64, unit in 0..SIZES.len()) {
            for kind in [Kind::Duration, Kind::Size] {
                let value = number * kind.units()[unit % kind.units().len()].0;
                prop_assert_eq!(Quantity { kind, ..BYTES }.read(&kind.show(value)), Ok(value));
            }
        }

        #[test]
        fn a_text_gives_a_value_in_the_range_or_an_error(text in "[-+0-9.,smhdwµ \u{a0}]{0,12}") {
            prop_assert!(SECONDS.read(&text).ok().is_none_or(|ms| SECONDS.range.contains(&ms)));
        }
    }
}
