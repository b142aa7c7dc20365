//! Dates and times as spreadsheets and databases write them.

use super::number::is_digits;
use super::options::DateOrder;

const MONTHS: &str = "january february march april may june july august september october november december";

/// The date as in RFC 3339, with its time if it has one. An offset is neither added nor changed.
pub(super) fn read(text: &str, order: DateOrder) -> Option<String> {
    let Some(colon) = text.find(':') else { return date(text, order) };
    let (day, clock) = text.split_at(text[..colon].rfind([' ', 'T', 't'])?);
    Some(format!("{}T{}", date(day, order)?, time(&clock[1..])?))
}

/// The reason why `text` is no date, if it is a usual one.
pub(super) fn advice(text: &str) -> &'static str {
    let day = text.split(' ').next().unwrap_or_default();
    match Vec::from_iter(day.split(['-', '/', '.', ',']))[..] {
        [days] | [days, _] if (1..=5).contains(&days.len()) && is_digits(days) => {
            "is no date, but may be the serial number of one; format it as a date, or see --unix-times"
        }
        [count] | [count, _] | ["", count] | ["", count, _] if !count.is_empty() && is_digits(count) => {
            "is a number, not a date such as 2024-01-31; if it counts from 1970, add --unix-times seconds or \
             --unix-times milliseconds"
        }
        [first, _, last] if first.len() <= 2 && last.len() == 2 => {
            "has no century; save years with four digits"
        }
        _ => "is no date such as 2024-01-31",
    }
}

fn date(text: &str, order: DateOrder) -> Option<String> {
    let mut parts = text.split(['-', '/', '.', ',', ' ']).filter(|part| !part.is_empty());
    let (first, second, third, None) = (parts.next()?, parts.next()?, parts.next()?, parts.next()) else {
        return None;
    };
    let (year, month, day) = match (is_digits(first), is_digits(second), order) {
        (true, ..) if first.len() == 4 => (first, second, third),
        (true, false, _) | (true, true, DateOrder::DayFirst) => (third, second, first),
        _ => (third, first, second),
    };
    let year = number(year, 4).filter(|_| year.len() == 4)?;
    let (month, day) = (number(month, 2).or_else(|| month_named(month))?, number(day, 2)?);
    let days = match month {
        2 => 28 + u32::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => 0,
    };
    (1..=days).contains(&day).then(|| format!("{year:04}-{month:02}-{day:02}"))
}

fn month_named(name: &str) -> Option<u32> {
    let name = name.to_ascii_lowercase();
    let found = (1..).zip(MONTHS.split(' ')).find(|(_, month)| name.len() >= 3 && month.starts_with(&name));
    found.map(|(number, _)| number)
}

fn time(text: &str) -> Option<String> {
    let end = text.find(|it: char| !it.is_ascii_digit() && !":.,".contains(it));
    let (clock, suffix) = text.split_at(end.unwrap_or(text.len()));
    let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, ""));
    let mut parts = clock.splitn(3, ':').map(|part| number(part, 2));
    let (hour, minute) = (parts.next()??, parts.next()??);
    let second = parts.next().unwrap_or(fraction.is_empty().then_some(0))?;
    let (hour, offset) = match suffix.trim().to_ascii_uppercase().as_str() {
        "AM" if (1..=12).contains(&hour) => (hour % 12, String::new()),
        "PM" if (1..=12).contains(&hour) => (hour % 12 + 12, String::new()),
        _ => (hour, offset(suffix.trim())?),
    };
    let point = if fraction.is_empty() { "" } else { "." };
    let is_valid = hour < 24 && minute < 60 && second < 60 && is_digits(fraction);
    is_valid.then(|| format!("{hour:02}:{minute:02}:{second:02}{point}{fraction}{offset}"))
}

/// Databases also write `+02` and `+0200`, and Java appends the zone in brackets.
fn offset(text: &str) -> Option<String> {
    let (text, zone) = text.split_at(text.find('[').unwrap_or(text.len()));
    match text {
        "" => zone.is_empty().then(String::new),
        "Z" | "z" | "UTC" | "GMT" => Some(format!("Z{zone}")),
        _ => {
            let (hours, minutes) = text.strip_prefix(['+', '-'])?.split_at_checked(2)?;
            let minutes = minutes.trim_start_matches(':');
            let (minutes, seconds) = minutes.split_at(minutes.find(':').unwrap_or(minutes.len()));
            let minutes = if minutes.is_empty() { 0 } else { number(minutes, 2)? };
            let is_valid = number(hours, 2)? < 24
                && minutes < 60
                && (seconds.is_empty() || (seconds.len() == 3 && number(&seconds[1..], 2)? < 60));
            is_valid.then(|| format!("{}:{minutes:02}{seconds}{zone}", &text[..3]))
        }
    }
}

fn number(text: &str, digits_max: usize) -> Option<u32> {
    text.parse().ok().filter(|_| text.len() <= digits_max && is_digits(text))
}
