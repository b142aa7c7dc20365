//! Turns the cells of a column into JSON.
//!
//! `1.234` and `01/02/2024` have two readings. A flag decides between them, or else the cells of the same
//! column that have only one. Without either, the cell is refused.

use smr_text::words::quoted;

use super::options::{DateOrder, Decimal, Kind, Options};
use super::schema::Field;
use super::{date, number};
use crate::json;

pub(super) struct Column {
    pub(super) index: usize,
    pub(super) field: Field,
    /// The types that all cells so far have, the preferred one first. Text is the last resort.
    kinds: Vec<Kind>,
    numbers: Convention<Decimal>,
    dates: Convention<DateOrder>,
}

impl Column {
    pub(super) fn new(index: usize, field: Field, options: &Options) -> Column {
        let any = || vec![Kind::Boolean, Kind::Number, Kind::Date, Kind::DateTime];
        Column {
            index,
            kinds: field.kind.map_or_else(any, |kind| vec![kind]),
            field,
            numbers: Convention::new([Decimal::Point, Decimal::Comma], options.decimal, number::read),
            dates: Convention::new([DateOrder::DayFirst, DateOrder::MonthFirst], options.dates, date::read),
        }
    }

    /// Sees each cell before the first one is converted.
    pub(super) fn observe(&mut self, cell: &str) {
        let (cell, is_declared) = (cell.trim(), self.field.kind.is_some());
        if cell.is_empty() {
            return;
        }
        self.kinds.retain(|kind| {
            let fits = match kind {
                Kind::Boolean => ["true", "false"].iter().any(|word| word.eq_ignore_ascii_case(cell)),
                Kind::Integer | Kind::Number => self.numbers.observe(cell) && !number::is_code(cell),
                Kind::Date => self.dates.observe(cell) && !cell.contains(':'),
                Kind::DateTime => self.dates.observe(cell),
                Kind::Text | Kind::Json => true,
            };
            fits || is_declared
        });
    }

    pub(super) fn kind(&self) -> Kind {
        self.kinds.first().copied().unwrap_or(Kind::Text)
    }

    /// Appends the value of a cell. Returns false if the row lacks the field.
    pub(super) fn write(&self, cell: &str, out: &mut Vec<u8>) -> Result<bool, String> {
        let Field { name, is_required, takes_null, .. } = &self.field;
        let is_text = self.kind() == Kind::Text;
        match if is_text { cell } else { cell.trim() } {
            "" if !is_required => return Ok(false),
            "" if *takes_null => out.extend(b"null"),
            _ if is_text => json::write_text(out, cell),
            "" => return Err(format!("`{name}` is empty, but needs a value")),
            cell => {
                let value = self.value(cell).map_err(|why| format!("`{name}`: {} {why}", quoted(cell)))?;
                match self.kind() {
                    Kind::Date | Kind::DateTime => json::write_text(out, &value),
                    _ => out.extend(value.as_bytes()),
                }
            }
        }
        Ok(true)
    }

    fn value(&self, cell: &str) -> Result<String, &'static str> {
        match self.kind() {
            Kind::Number => self.number(cell),
            Kind::Integer => self.number(cell).and_then(|it| number::check_integer(&it).map(|()| it)),
            Kind::Boolean => boolean(cell).map(|it| it.to_string()).ok_or("is neither true nor false"),
            Kind::Date => match self.date(cell)?.trim_end_matches(MIDNIGHT) {
                date if date.contains('T') => Err("has a time, but the field takes only a date"),
                date => Ok(date.to_owned()),
            },
            Kind::DateTime => self.date(cell).map(|it| if it.contains('T') { it } else { it + MIDNIGHT }),
            _ if json::is_valid(cell) => Ok(cell.to_owned()),
            _ => Err("is no JSON; write a list as [\"a\", \"b\"]"),
        }
    }

    fn number(&self, cell: &str) -> Result<String, &'static str> {
        self.numbers.read(cell).map_err(|why| match why {
            Unread::Ambiguous => "is ambiguous; add --decimal point or --decimal comma",
            Unread::Contradicts => "does not fit --decimal",
            Unread::Malformed => "is no number of plain digits",
        })
    }

    fn date(&self, cell: &str) -> Result<String, &'static str> {
        self.dates.read(cell).map_err(|why| match why {
            Unread::Ambiguous => "is ambiguous; add --dates dmy or --dates mdy",
            Unread::Contradicts => "does not fit --dates",
            Unread::Malformed => date::advice(cell),
        })
    }
}

const MIDNIGHT: &str = "T00:00:00";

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
