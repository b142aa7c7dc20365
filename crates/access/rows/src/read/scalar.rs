//! Turns a text into the JSON of a number, a time, a truth value or bytes.
//!
//! `1.234` and `01/02/2024` have two readings. A flag decides between them, or else the cells of the same
//! column that have only one. Without either, the text is refused.

use super::options::{DateOrder, Decimal, Kind, Options, Zone};
use super::{bytes, date, number, time};
use crate::json;

pub(super) struct Scalars<'a> {
    pub(super) options: &'a Options,
    numbers: Convention<Decimal>,
    dates: Convention<DateOrder>,
}

impl<'a> Scalars<'a> {
    pub(super) fn new(options: &'a Options, decimal: Option<Decimal>) -> Scalars<'a> {
        Scalars {
            options,
            numbers: Convention::new([Decimal::Point, Decimal::Comma], decimal, number::read),
            dates: Convention::new([DateOrder::DayFirst, DateOrder::MonthFirst], options.dates, date::read),
        }
    }

    /// Returns whether a cell without a declared type may be of this kind.
    pub(super) fn observe(&mut self, kind: Kind, cell: &str) -> bool {
        match kind {
            Kind::Boolean if self.options.is_postgres() => matches!(cell, "t" | "f"),
            Kind::Boolean => ["true", "false"].iter().any(|word| word.eq_ignore_ascii_case(cell)),
            Kind::Integer | Kind::Number | Kind::Decimal => {
                self.numbers.observe(cell) && !number::is_code(cell)
            }
            Kind::Date => self.dates.observe(cell) && !cell.contains(':'),
            Kind::DateTime | Kind::LocalDateTime => self.dates.observe(cell),
            Kind::Json => self.options.is_postgres() && cell.starts_with(['{', '[']) && json::is_valid(cell),
            Kind::Text | Kind::Bytes | Kind::Base64 | Kind::Utf8 => true,
        }
    }

    pub(super) fn write(&self, kind: Kind, text: &str, out: &mut Vec<u8>) -> Result<(), &'static str> {
        match kind {
            Kind::Text | Kind::Json => json::write_text(out, text),
            Kind::Number => out.extend(self.number(text)?.bytes()),
            Kind::Integer => out.extend(self.integer(text)?.bytes()),
            Kind::Decimal => json::write_text(out, &self.number(text)?),
            Kind::Boolean => {
                out.extend(boolean(text).ok_or("is neither true nor false")?.to_string().bytes());
            }
            Kind::Date | Kind::DateTime | Kind::LocalDateTime => {
                self.write_time(kind, &self.date(text)?, out)?;
            }
            Kind::Bytes | Kind::Base64 | Kind::Utf8 => {
                bytes::write(&bytes::read(text, self.options.bytes, kind)?, kind, out)?;
            }
        }
        Ok(())
    }

    /// `text` is as in RFC 3339, and may lack its time or offset.
    pub(super) fn write_time(&self, kind: Kind, text: &str, out: &mut Vec<u8>) -> Result<(), &'static str> {
        let zone = self.options.time_zone.as_ref();
        let fitted = match (kind, zone) {
            (Kind::Date, Some(Zone::Of(_))) if time::has_offset(text) => {
                time::day(text).or_else(|_| time::day(&time::local(text, zone)?))
            }
            (Kind::Date, _) => time::day(text),
            (Kind::LocalDateTime, _) => time::local(text, zone),
            _ => time::instant(text, zone),
        };
        fitted.map(|fitted| json::write_text(out, &fitted))
    }

    pub(super) fn integer(&self, text: &str) -> Result<String, &'static str> {
        number::integer(&self.number(text)?)
    }

    fn number(&self, text: &str) -> Result<String, &'static str> {
        self.numbers.read(text).map_err(|why| match why {
            Unread::Ambiguous => "is ambiguous; add --decimal point or --decimal comma",
            Unread::Contradicts => "does not fit --decimal",
            Unread::Malformed => "is no number of plain digits",
        })
    }

    pub(super) fn date(&self, text: &str) -> Result<String, &'static str> {
        match (self.dates.read(text), self.options.unix_times) {
            (Ok(date), _) => Ok(date),
            (Err(Unread::Ambiguous), _) => Err("is ambiguous; add --dates dmy or --dates mdy"),
            (Err(Unread::Contradicts), _) => Err("does not fit --dates"),
            (Err(Unread::Malformed), Some(unit)) if let Some(count) = number::read(text, Decimal::Point) => {
                time::since_1970(&count, unit)
            }
            (Err(Unread::Malformed), _) => Err(date::advice(text)),
        }
    }
}

/// The choice between two ways to write a value.
struct Convention<T> {
    ways: [T; 2],
    stated: Option<T>,
    read: fn(&str, T) -> Option<String>,
    /// For each way, whether a cell fits only that one.
    is_shown: [bool; 2],
}

enum Unread {
    Ambiguous,
    Contradicts,
    Malformed,
}

impl<T: Copy + PartialEq> Convention<T> {
    fn new(ways: [T; 2], stated: Option<T>, read: fn(&str, T) -> Option<String>) -> Convention<T> {
        Convention { ways, stated, read, is_shown: [false; 2] }
    }

    /// Returns whether the cell has a reading.
    fn observe(&mut self, cell: &str) -> bool {
        let [first, second] = self.ways.map(|way| (self.read)(cell, way).is_some());
        self.is_shown[usize::from(second)] |= first != second;
        first || second
    }

    fn read(&self, cell: &str) -> Result<String, Unread> {
        match (self.ways.map(|way| (self.read)(cell, way)), self.stated, self.is_shown) {
            ([None, None], ..) => Err(Unread::Malformed),
            ([first, second], Some(way), _) => {
                if way == self.ways[0] { first } else { second }.ok_or(Unread::Contradicts)
            }
            ([Some(only), None] | [None, Some(only)], ..) => Ok(only),
            ([Some(first), Some(second)], ..) if first == second => Ok(first),
            ([Some(shown), _], _, [true, false]) | ([_, Some(shown)], _, [false, true]) => Ok(shown),
            _ => Err(Unread::Ambiguous),
        }
    }
}

/// Spreadsheets write these in the language of their user.
fn boolean(cell: &str) -> Option<bool> {
    let word = cell.to_lowercase();
    let is_in = |words: &str| words.split(' ').any(|it| it == word);
    let is_true = is_in("true yes t y 1 wahr ja vrai oui verdadero verdadeiro vero waar");
    (is_true || is_in("false no f n 0 falsch nein faux non falso onwaar")).then_some(is_true)
}
