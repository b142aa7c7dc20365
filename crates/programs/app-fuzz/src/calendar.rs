//! Recognises the real date and time in the output of a program. Two processes read the same date, so they do
//! not differ until a replica executes the command on another day. Agreed time is decades away.

use std::time::{Duration, UNIX_EPOCH};

/// The agreed time at the beginning of a history: 2091-03-04, 22:30 UTC.
pub(crate) const START_MS: u64 = 3_823_885_800_000;

pub(crate) const DAY_MS: u64 = 86_400_000;

/// A program may add a period to the time, such as a month until an expiry.
const NEAR_DAYS: u64 = 400;

/// Today, and the days that programs commonly compute from it. Other dates may be constants.
const PERIODS_DAYS: [i64; 8] = [0, -1, 1, 7, 14, 30, 90, 365];

/// Bytes of a reply or value that are searched.
const SEARCHED_BYTES_MAX: usize = 1024;

pub(crate) struct Calendar {
    now_s: u64,
    /// Year, month and day for each of [`PERIODS_DAYS`].
    dates: [[u64; 3]; 8],
}

/// A value that may stem from the machine's clock.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Sighting {
    /// Seconds or milliseconds since 1970. Finer clocks make the two processes differ.
    Time(u64),
    /// A date in a common form.
    Date(String),
    /// The minutes since 1970, or the beginning of a day, hour or minute with a common period added.
    Number(u64),
    /// The year, or the days or hours since 1970. Programs also compute such numbers.
    Small(u64),
}

/// How strongly repeated sightings point to the machine's clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Evidence {
    Coincidence,
    /// No test distinguishes the value from a constant or a computed one.
    Possible,
    Clock,
}

impl Calendar {
    pub(crate) fn at(now_s: u64) -> Calendar {
        let date = |days: i64| {
            let time = UNIX_EPOCH + Duration::from_secs(now_s.saturating_add_signed(days * 86_400));
            date_in(&humantime::format_rfc3339(time).to_string()[..10]).expect("the text begins with a date")
        };
        Calendar { now_s, dates: PERIODS_DAYS.map(date) }
    }

    pub(crate) fn search(&self, bytes: &[u8]) -> Option<Sighting> {
        let bytes = &bytes[..bytes.len().min(SEARCHED_BYTES_MAX)];
        let runs = bytes.split(|byte| !(byte.is_ascii_digit() || b"-./".contains(byte)));
        let runs: Vec<&str> =
            runs.filter(|run| run.len() >= 4).filter_map(|run| str::from_utf8(run).ok()).collect();
        let mut numbers: Vec<u64> = runs
            .iter()
            .filter(|run| run.len() == 8 || date_in(run).is_none())
            .flat_map(|run| parts(run))
            .collect();
        // Rust programs store numbers in binary.
        let textual = numbers.len();
        if bytes.contains(&0) {
            numbers.extend(
                bytes.array_windows().filter(|bytes| bytes[7] == 0).map(|bytes| u64::from_le_bytes(*bytes)),
            );
        }
        let is_near = |seconds: u64| seconds.abs_diff(self.now_s) < NEAR_DAYS * DAY_MS / 1000;
        let time = numbers.iter().find(|number| is_near(**number) || is_near(**number / 1000));
        let is_listed = |[year, one, other]: [u64; 3]| {
            self.dates.contains(&[year, one, other]) || self.dates.contains(&[year, other, one])
        };
        let date = runs
            .iter()
            .find(|run| date_in(run).is_some_and(is_listed))
            .map(|run| Sighting::Date((*run).to_owned()));
        let is_alone = |it: &u64| numbers.contains(it) && !numbers.contains(&(it - 1));
        // Digits between letters are a part of a digest or an id.
        let is_word = |it: &u64| {
            let mut words = bytes.split(|byte| !byte.is_ascii_alphanumeric());
            numbers[textual..].contains(it) || words.any(|word| word == it.to_string().as_bytes())
        };
        let number = time.into_iter().flat_map(|_| self.rounded()).chain([self.now_s / 60]).find(is_alone);
        let small = [self.now_s / 86_400, self.now_s / 3600, self.dates[0][0]];
        date.or(number.map(Sighting::Number)).or(time.copied().map(Sighting::Time)).or(small
            .into_iter()
            .filter(is_alone)
            .find(is_word)
            .map(Sighting::Small))
    }

    /// The start of this and the next day, hour and minute, plus each period, in seconds and milliseconds.
    fn rounded(&self) -> impl Iterator<Item = u64> {
        let beginnings = [86_400, 3600, 60]
            .into_iter()
            .flat_map(|unit| [0, 1].map(|next| (self.now_s / unit + next) * unit));
        let times =
            beginnings.flat_map(|it| PERIODS_DAYS.map(|days| it.saturating_add_signed(days * 86_400)));
        times.flat_map(|seconds| [seconds, seconds * 1000])
    }
}

impl Sighting {
    pub(crate) fn text(&self) -> String {
        match self {
            Sighting::Date(date) => date.clone(),
            Sighting::Time(number) | Sighting::Number(number) | Sighting::Small(number) => number.to_string(),
        }
    }

    /// Judges the sighting of the same history at a later real time, and at another agreed time. A random
    /// number has disappeared then, and a computed one has not followed the clock.
    pub(crate) fn followed_by(&self, next: &Sighting) -> Evidence {
        use Sighting::{Date, Number, Small, Time};
        match (self, next) {
            (Time(before), Time(now)) if now > before && now - before < before / 1_000_000 => Evidence::Clock,
            // A rounded time stands still as a constant does.
            (Time(before), Time(now)) if now == before && now.is_multiple_of(60) => Evidence::Possible,
            (Number(before), Number(now) | Time(now)) | (Time(before), Number(now)) if now >= before => {
                Evidence::Clock
            }
            (Small(before), Small(now)) if now >= before => Evidence::Possible,
            (Date(before), Date(now)) if now == before => Evidence::Clock,
            _ => Evidence::Coincidence,
        }
    }
}

/// The year, and then month and day in either order.
fn date_in(run: &str) -> Option<[u64; 3]> {
    match parts(run).collect::<Vec<_>>()[..] {
        [year @ 1000..=9999, one @ 1..=12, other @ 1..=31, ..] | [one @ 1..=31, other @ 1..=31, year] => {
            Some([year, one, other])
        }
        [packed @ 10_000_000..=99_999_999, ..] => Some([packed / 10_000, packed / 100 % 100, packed % 100]),
        _ => None,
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
        for other in ["2091-03-04", "2027-12-24", "[2026,2027,2028]", "2147483647", &START_MS.to_string()] {
            assert_eq!(seen(other.as_bytes()), None, "{other}");
        }
    }

    /// The evidence of a reply that stays the same for a second.
    fn evidence(reply: &str) -> Option<Evidence> {
        let [first, next] =
            [1_800_000_010, 1_800_000_011].map(|now_s| Calendar::at(now_s).search(reply.as_bytes()));
        Some(first?.followed_by(&next?))
    }

    #[test]
    fn the_year_may_be_a_computed_number_and_is_no_part_of_a_digest() {
        let replies = ["balance: 2027", "day 20833", "9ca2027f", "on2027-01-15T"];
        let (possible, clock) = (Some(Evidence::Possible), Some(Evidence::Clock));
        assert_eq!(replies.map(evidence), [possible, possible, None, clock]);
    }

    #[test]
    fn a_rounded_time_with_a_period_added_is_no_coincidence() {
        let midnight = |days: u64| (1_800_000_010 / 86_400 + days) * 86_400;
        let replies = [midnight(1), midnight(30) * 1000, midnight(3), midnight(3) + 7];
        assert_eq!(
            replies.map(|time| evidence(&time.to_string()).unwrap()),
            [Evidence::Clock, Evidence::Clock, Evidence::Possible, Evidence::Coincidence]
        );
    }
}
