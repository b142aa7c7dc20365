//! Durations and points in time, for messages.

use smr_wire::Timestamp;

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
    let leap = |year: u64| u64::from(year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 }));
    let (mut year, mut month, mut days) = (1970, 1, seconds / 86_400);
    while days >= 365 + leap(year) {
        (days, year) = (days - 365 - leap(year), year + 1);
    }
    let lengths = [31, 28 + leap(year), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    while days >= lengths[month - 1] {
        (days, month) = (days - lengths[month - 1], month + 1);
    }
    let (hour, minute, second) = (seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
    format!("{year}-{month:02}-{:02} {hour:02}:{minute:02}:{second:02}", days + 1)
}
