//! The target of a restore, as people type it.

use jiff::civil::Time;
use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;
use smr_archive::Until;
use smr_text::units::{Kind, MINUTE_MS, Quantity};
use smr_wire::{Slot, Timestamp};

const AGO: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: 0..=u64::MAX, example: "10 min ago" };

const FORMS: &str = "write for example 2027-03-01T14:30:05.250Z, \"2027-03-01 15:30\" in the zone of this machine, \
                     \"10 min ago\", or the number of a slot";

/// The clocks of the replicas may be ahead of this one.
const AHEAD_MS_MAX: u64 = MINUTE_MS;

/// Reads a slot or a time. A time without an offset is in the zone of this machine.
///
/// # Errors
/// In words, why the text names no single point in the past.
pub fn parse_until(text: &str, now: Timestamp) -> Result<Until, String> {
    parse_in(&TimeZone::system(), text, now)
}

/// In UTC, with milliseconds.
#[must_use]
pub fn rfc3339(time: Timestamp) -> String {
    format!("{:.3}", instant(time))
}

/// In the zone of this machine, with its offset. [`parse_until`] reads it back.
#[must_use]
pub fn in_local_zone(time: Timestamp) -> String {
    instant(time).to_zoned_datetime(TimeZone::system()).strftime("%F %T%.3f%:z").to_string()
}

fn instant(time: Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::from_millisecond(time.0.try_into().unwrap_or(i64::MAX)).unwrap_or(jiff::Timestamp::MAX)
}

fn parse_in(zone: &TimeZone, text: &str, now: Timestamp) -> Result<Until, String> {
    let text = Vec::from_iter(text.split_whitespace()).join(" ").to_ascii_lowercase();
    if let Ok(slot) = text.strip_prefix("slot ").unwrap_or(&text).parse() {
        return Ok(Until::Slot(Slot(slot)));
    }
    let time = match text.strip_suffix("ago") {
        Some(span) => Timestamp(now.0.saturating_sub(AGO.read(span).map_err(|error| error.to_string())?)),
        None if text == "now" => now,
        None => Timestamp(absolute(zone, &text, now)?.as_millisecond().try_into().unwrap_or(0)),
    };
    if time.since(now) > AHEAD_MS_MAX {
        let [time, now] = [time, now].map(rfc3339);
        return Err(format!("this is {time}, but it is only {now}; check the date and the time zone"));
    }
    Ok(Until::Time(time))
}

fn absolute(zone: &TimeZone, text: &str, now: Timestamp) -> Result<jiff::Timestamp, String> {
    let replacements = [(" utc", "z"), (" gmt", "z"), (" z", "z"), (" +", "+"), (" -", "-")];
    let mut text = replacements.iter().fold(text.to_owned(), |text, (typed, read)| text.replace(typed, read));
    if let Some(1 | 2) = text.find(':') {
        text = format!("{} {text}", zone.to_datetime(instant(now)).date());
    }
    if let Some(hour) = text.find(' ').map(|space| space + 1).filter(|hour| text.find(':') == Some(hour + 1))
    {
        text.insert(hour, '0');
    }
    let unread = |_| format!("this is neither a time nor a slot; {FORMS}");
    let pieces = Pieces::parse(&text).map_err(unread)?;
    let time: Time = pieces.time().ok_or_else(|| format!("a day needs a time; {FORMS}"))?;
    let stated = match pieces.to_numeric_offset() {
        Some(offset) => Some(TimeZone::fixed(offset)),
        None => pieces.to_time_zone().map_err(unread)?,
    };
    let meant = stated.as_ref().unwrap_or(zone).to_ambiguous_timestamp(pieces.date().to_datetime(time));
    meant
        .unambiguous()
        .map_err(|_| "the clocks were changed at this time; add its offset, such as +01:00".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In Berlin, at 2027-01-15T08:00:00Z.
    fn read(text: &str) -> String {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        match parse_in(&zone, text, Timestamp(1_800_000_000_000)) {
            Ok(Until::Time(time)) => rfc3339(time),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn a_time_is_read_as_people_type_it() {
        let same = [
            "2027-01-15T07:50:00Z",
            " 2027-01-15  07:50:00 UTC",
            "2027-01-15 02:50:00.0009 -0500",
            "2027-01-15 08:50",
            "2027-01-15 8:50",
            "8:50",
            "07:50z",
            "10 Minutes ago",
            &in_local_zone(Timestamp(1_799_999_400_000)),
        ];
        for text in same {
            assert_eq!(read(text), "2027-01-15T07:50:00.000Z", "{text}");
        }
        assert_eq!(read("2026-07-01 12:00:00,25"), "2026-07-01T10:00:00.250Z");
        assert_eq!(["4711", "Slot 4711"].map(read), [(); 2].map(|()| format!("Ok(Slot({:?}))", Slot(4711))));
    }

    #[test]
    fn a_text_that_names_no_single_past_time_is_explained() {
        for (text, why) in [
            ("2027-01-14", "needs a time"),
            ("2026-10-25 02:30", "add its offset"),
            ("2026-03-29 02:30", "add its offset"),
            ("2027-01-15 08:50Z", "time zone"),
            ("10 ago", "lacks its unit"),
            ("2027-02-30 10:00", "neither"),
            ("2027-01-14 10:00 CST", "neither"),
            ("01/02/2027 10:00", "neither"),
            ("ä:", "neither"),
            ("", "neither"),
        ] {
            assert!(read(text).contains(why), "{text}: {}", read(text));
        }
    }
}
