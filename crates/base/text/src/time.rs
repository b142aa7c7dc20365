//! Durations and points in time, for messages.

use smr_wire::Timestamp;

use crate::units::DAY_MS;

/// A duration, rounded down to one unit: "90 s", "3 h".
pub fn span(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// A time in UTC, as in `2026-12-27 11:30:00`.
pub fn utc(time: Timestamp) -> String {
    let seconds = time.0 / 1000;
    format!("{} {:02}:{:02}:{:02}", date(time), seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60)
}

/// A day in UTC, as in `2026-12-27`. `humantime` fails for times after the year 9999.
pub fn date(time: Timestamp) -> String {
    let leap = |year: u64| u64::from(year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 }));
    let (mut year, mut month, mut days) = (1970, 1, time.0 / DAY_MS);
    while days >= 365 + leap(year) {
        (days, year) = (days - 365 - leap(year), year + 1);
    }
    let lengths = [31, 28 + leap(year), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    while days >= lengths[month - 1] {
        (days, month) = (days - lengths[month - 1], month + 1);
    }
    format!("{year}-{month:02}-{:02}", days + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_count_leap_days() {
        let dates = ["1970-01-01", "2000-02-29", "2026-12-31", "2100-03-01"];
        assert_eq!([0, 11_016, 20_818, 47_541].map(|days| date(Timestamp(days * DAY_MS))), dates);
        assert_eq!(utc(Timestamp(11_017 * DAY_MS - 1001)), "2000-02-29 23:59:58");
    }
}
