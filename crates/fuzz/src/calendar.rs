//! Recognises the real date and time in the output of a program. Two processes read the same date, so they do
//! not differ until a replica executes the command on another day. Agreed time is decades away.

use std::time::{Duration, UNIX_EPOCH};

/// The agreed time at the beginning of a history: 2091-03-04, 22:30 UTC.
pub(crate) const START_MS: u64 = 3_823_885_800_000;

pub(crate) const DAY_MS: u64 = 86_400_000;

/// A program may add a period to the time, such as a month until an expiry.
const NEAR_DAYS: u64 = 400;

/// Bytes of a reply or value that are searched.
const SEARCHED_BYTES_MAX: usize = 1024;

pub(crate) struct Calendar {
    now_s: u64,
    year: u64,
}

/// A value that may stem from the machine's clock.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Sighting {
    /// Seconds or milliseconds since 1970. Finer clocks make the two processes differ.
    Time(u64),
    /// A date in a common form.
    Date(String),
    /// The year, or the days, hours or minutes since 1970. Commands with large arguments compute such
    /// numbers.
    Number(u64),
}

impl Calendar {
    pub(crate) fn at(now_s: u64) -> Calendar {
        let today = humantime::format_rfc3339(UNIX_EPOCH + Duration::from_secs(now_s)).to_string();
        Calendar { now_s, year: today[..4].parse().expect("a date begins with its year") }
    }

    pub(crate) fn search(&self, bytes: &[u8]) -> Option<Sighting> {
        let bytes = &bytes[..bytes.len().min(SEARCHED_BYTES_MAX)];
        let runs = bytes.split(|byte| !(byte.is_ascii_digit() || b"-./".contains(byte)));
        let runs: Vec<&str> =
            runs.filter(|run| run.len() >= 4).filter_map(|run| str::from_utf8(run).ok()).collect();
        let mut numbers: Vec<u64> = runs.iter().flat_map(|run| parts(run)).collect();
        // Rust programs store numbers in binary.
        if bytes.contains(&0) {
            numbers.extend(
                bytes.array_windows().filter(|bytes| bytes[7] == 0).map(|bytes| u64::from_le_bytes(*bytes)),
            );
        }
        let is_near = |seconds: u64| seconds.abs_diff(self.now_s) < NEAR_DAYS * DAY_MS / 1000;
        let time = numbers.iter().find(|number| is_near(**number) || is_near(**number / 1000));
        let date = runs.iter().find(|run| self.is_date(run)).map(|run| Sighting::Date((*run).to_owned()));
        let coarse = [self.year, self.now_s / 86_400, self.now_s / 3600, self.now_s / 60];
        let number = coarse.into_iter().find(|it| numbers.contains(it) && !numbers.contains(&(it - 1)));
        date.or(number.map(Sighting::Number)).or(time.copied().map(Sighting::Time))
    }

    fn is_date(&self, run: &str) -> bool {
        match parts(run).collect::<Vec<_>>()[..] {
            [year, 1..=12, 1..=31, ..] | [1..=31, 1..=31, year] => year.abs_diff(self.year) <= 1,
            [packed, ..] => packed / 10_000 == self.year && (101..=1231).contains(&(packed % 10_000)),
            [] => false,
        }
    }
}

impl Sighting {
    pub(crate) fn text(&self) -> String {
        match self {
            Sighting::Date(date) => date.clone(),
            Sighting::Time(number) | Sighting::Number(number) => number.to_string(),
        }
    }
}

fn parts(run: &str) -> impl Iterator<Item = u64> {
    run.split(['-', '.', '/']).filter_map(|part| part.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_real_time_is_recognised_in_text_and_in_binary_and_agreed_time_is_not() {
        let seen = |bytes: &[u8]| Calendar::at(1_800_000_000).search(bytes).map(|sighting| sighting.text());
        assert_eq!(seen(br#"{"due":"2027-02-14T08:00"}"#).unwrap(), "2027-02-14");
        assert_eq!(seen(b"until 1800003600.5").unwrap(), "1800003600");
        assert_eq!(seen(b"INV-2027-1").unwrap(), "2027");
        assert_eq!(seen(&1_800_000_001_u64.to_le_bytes()).unwrap(), "1800000001");
        for other in ["2091-03-04", "[2026,2027,2028]", "2147483647", &START_MS.to_string()] {
            assert_eq!(seen(other.as_bytes()), None, "{other}");
        }
    }
}
