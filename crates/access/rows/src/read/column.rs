//! Turns the cells of a column into JSON.

use smr_text::shell;
use smr_text::words::quoted;

use super::options::{Decimal, Kind, Options};
use super::scalar::Scalars;
use super::schema::Field;
use super::value::Values;
use super::{number, time};
use crate::json;

pub(super) struct Column<'a> {
    pub(super) index: usize,
    title: &'a str,
    pub(super) field: Field,
    /// The types that all cells so far have, the preferred one first. Text is the last resort.
    kinds: Vec<Kind>,
    /// Whether all cells so far look like `17.0`.
    has_only_whole_floats: bool,
    scalars: Scalars<'a>,
}

impl<'a> Column<'a> {
    pub(super) fn new(index: usize, title: &'a str, field: Field, options: &'a Options) -> Column<'a> {
        let any = || vec![Kind::Boolean, Kind::Number, Kind::Date, Kind::DateTime, Kind::Json];
        Column {
            index,
            title,
            kinds: field.of.kind.map_or_else(any, |kind| vec![kind]),
            field,
            has_only_whole_floats: options.type_of(title).is_none() && !options.is_postgres(),
            scalars: Scalars::new(
                options,
                options.decimal.or(options.is_postgres().then_some(Decimal::Point)),
            ),
        }
    }

    /// Sees each cell before the first one is converted.
    pub(super) fn observe(&mut self, cell: Cell<'_>) {
        let (Cell::Text(text), is_declared) = (cell, self.field.of.kind.is_some()) else { return };
        self.has_only_whole_floats &= text.is_empty() || number::is_whole_float(text);
        self.kinds.retain(|kind| self.scalars.observe(*kind, text.trim()) || is_declared);
    }

    pub(super) fn kind(&self) -> Kind {
        self.kinds.first().copied().unwrap_or(Kind::Text)
    }

    /// Whether spaces and an empty cell can be a part of its values.
    pub(super) fn is_text(&self) -> bool {
        matches!(self.kind(), Kind::Text | Kind::Bytes | Kind::Base64 | Kind::Utf8)
    }

    /// Appends the value of a cell. Returns false if the row lacks the field.
    pub(super) fn write(
        &self,
        cell: Cell<'_>,
        values: &Values<'_>,
        out: &mut Vec<u8>,
    ) -> Result<bool, String> {
        let (Field { name, is_required, of }, options) = (&self.field, self.scalars.options);
        let text = match cell {
            Cell::Text(text) if self.is_text() => text,
            Cell::Text(text) if !text.trim().is_empty() => text.trim(),
            _ if !is_required && options.is_default_if_null(self.title) => return Ok(false),
            _ if of.takes_null || (cell == Cell::Null && of.kind.is_none()) => {
                out.extend(b"null");
                return Ok(true);
            }
            Cell::Null if *is_required => {
                return Err(format!("`{name}` is NULL, but needs a value; export it with COALESCE"));
            }
            Cell::Null => {
                let flag = format!("--default-if-null {}", shell::quoted(self.title));
                return Err(format!(
                    "`{name}` is NULL, which the field does not take; {flag} gives its default"
                ));
            }
            _ if !is_required => return Ok(false),
            _ if self.is_text() => "",
            _ => return Err(format!("`{name}` is empty, but needs a value")),
        };
        let refuse = |why: &str| format!("`{name}`: {} {why}", quoted(text));
        match self.kind() {
            Kind::Text if self.has_only_whole_floats && !text.is_empty() => {
                return Err(refuse(&whole_float_advice(self.title)));
            }
            Kind::Json if json::is_valid(text) => values.write(self.title, text, Some(of), out)?,
            Kind::Json if text.starts_with('{') && !text.contains("\":") => {
                return Err(refuse("is no JSON; export an array of PostgreSQL with to_json(COLUMN)"));
            }
            Kind::Json => return Err(refuse("is no JSON; write a list as [\"a\", \"b\"]")),
            Kind::DateTime if of.kind.is_none() => self.write_any_time(text, out).map_err(refuse)?,
            Kind::Integer if self.is_for_text(values) => {
                json::write_text(out, &self.scalars.integer(text).map_err(refuse)?);
            }
            kind => self.scalars.write(kind, text, out).map_err(refuse)?,
        }
        Ok(true)
    }

    /// The program has not said that it takes an instant, so a time needs no zone.
    fn write_any_time(&self, text: &str, out: &mut Vec<u8>) -> Result<(), &'static str> {
        let read = self.scalars.date(text)?;
        let is_instant = time::has_offset(&read) || self.scalars.options.time_zone.is_some();
        self.scalars.write_time(if is_instant { Kind::DateTime } else { Kind::LocalDateTime }, &read, out)
    }

    /// Whether the program declares text, whatever `--type` states.
    fn is_for_text(&self, values: &Values<'_>) -> bool {
        self.scalars.options.type_of(self.title).is_some()
            && values.schema.field(&self.field.name).is_some_and(|it| it.of.kind == Some(Kind::Text))
    }
}

/// The meaning of a cell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cell<'a> {
    /// Of a spreadsheet, which has one form for null, empty text and the default.
    Blank,
    Null,
    Text(&'a str),
}

pub(super) fn whole_float_advice(title: &str) -> String {
    let flag = |kind: &str| format!("--type {}", shell::quoted(&format!("{title}={kind}")));
    format!(
        "may be an id that was saved as a float; {} drops the fraction, and {} keeps it",
        flag("integer"),
        flag("text")
    )
}
