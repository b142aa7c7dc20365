//! Fits a [date or time](super::date) to its field. No zone is assumed, not even that of this machine.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use super::number::is_digits;
use super::options::{TimeUnit, Zone};

const MIDNIGHT: &str = "T00:00:00";

const OUT_OF_RANGE: &str = "is not within the years 0 to 9999";

/// Databases without a type for days have midnight in UTC.
pub(super) fn day(text: &str) -> Result<String, &'static str> {
    let (day, clock) = text.split_at(text.find('T').unwrap_or(text.len()));
    match clock.bytes().all(|byte| b"T0:.Z+".contains(&byte)) {
        true => Ok(day.to_owned()),
        false => Err("has a time, but the field takes only a date"),
    }
}

pub(super) fn instant(text: &str, zone: Option<&Zone>) -> Result<String, &'static str> {
    match (split(text), zone) {
        ((clock, ""), Some(Zone::None)) => Ok(clock),
        ((clock, ""), Some(Zone::Of(zone))) => in_zone(&clock, zone),
        ((_, ""), None) => {
            Err("has no offset; name its zone, as in --time-zone Europe/Berlin or UTC, or add --time-zone \
             none if the program takes times without a zone")
        }
        // RFC 3339 has no seconds in an offset. PostgreSQL writes them for times before standard time.
        ((_, offset), _) if offset.matches(':').count() == 2 => utc(parsed(text)?),
        _ => Ok(text.to_owned()),
    }
}

pub(super) fn local(text: &str, zone: Option<&Zone>) -> Result<String, &'static str> {
    match (split(text), zone) {
        ((clock, ""), _) => Ok(clock),
        (_, Some(Zone::Of(zone))) => Ok(zone.to_datetime(parsed(text)?).to_string()),
        _ => Err(
            "has an offset, but the field takes a local time; --time-zone names the zone to convert it to",
        ),
    }
}

/// The instant that a JSON number stands for, in UTC.
pub(super) fn since_1970(number: &str, unit: TimeUnit) -> Result<String, &'static str> {
    let digits = if unit == TimeUnit::Seconds { 9 } else { 6 };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    let nanoseconds = format!("{whole}{fraction:0<digits$}").parse::<i128>().ok();
    let nanoseconds = nanoseconds.filter(|_| fraction.len() <= digits && is_digits(fraction));
    let nanoseconds = nanoseconds.ok_or("is no whole number of nanoseconds in plain digits")?;
    let is_valid = (Timestamp::MIN.as_nanosecond()..=Timestamp::MAX.as_nanosecond()).contains(&nanoseconds);
    utc(is_valid.then(|| Timestamp::from_nanosecond(nanoseconds).ok()).flatten().ok_or(OUT_OF_RANGE)?)
}

pub(super) fn has_offset(text: &str) -> bool {
    offset_at(text).is_some()
}

fn offset_at(text: &str) -> Option<usize> {
    let clock = text.find('T')?;
    Some(clock + text[clock..].find(['Z', '+', '-'])?)
}

/// The date with its time, and the offset.
fn split(text: &str) -> (String, &str) {
    let (clock, offset) = text.split_at(offset_at(text).unwrap_or(text.len()));
    ([clock, if clock.contains('T') { "" } else { MIDNIGHT }].concat(), offset)
}

fn in_zone(clock: &str, zone: &TimeZone) -> Result<String, &'static str> {
    let time: DateTime = clock.parse().map_err(|_| "has more than nine digits after its seconds")?;
    match zone.to_ambiguous_timestamp(time).offset() {
        AmbiguousOffset::Unambiguous { offset: Offset::UTC } => Ok(format!("{clock}Z")),
        AmbiguousOffset::Unambiguous { offset } if offset.seconds() % 60 == 0 => {
            let (sign, minutes) = (if offset.is_negative() { '-' } else { '+' }, offset.seconds().abs() / 60);
            Ok(format!("{clock}{sign}{:02}:{:02}", minutes / 60, minutes % 60))
        }
        AmbiguousOffset::Unambiguous { offset } => {
            utc(offset.to_timestamp(time).map_err(|_| OUT_OF_RANGE)?)
        }
        AmbiguousOffset::Gap { .. } => {
            Err("does not exist in this zone, whose clocks skipped it; correct it, or write its offset")
        }
        AmbiguousOffset::Fold { .. } => {
            Err("occurs twice in this zone, whose clocks were set back; write its offset, as in +01:00")
        }
    }
}

fn parsed(text: &str) -> Result<Timestamp, &'static str> {
    text.parse().map_err(|_| OUT_OF_RANGE)
}

fn utc(instant: Timestamp) -> Result<String, &'static str> {
    Some(instant.to_string()).filter(|text| !text.starts_with('-')).ok_or(OUT_OF_RANGE)
}
