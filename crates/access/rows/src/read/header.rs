//! Finds the separator and the header of a CSV file: those that give the most names of known columns.

use std::cmp::Reverse;

use smr_text::words::enumeration;

use super::options::{Error, Options, is_same_name};
use super::record::Record;
use super::records::{Records, Spaces};
use super::schema::Schema;
use super::text::{Opener, Text};
use crate::cell;

const SEPARATORS: &[u8] = b",;\t|";

/// The header is searched among this many records.
const RECORDS_MAX: usize = 32;

pub(super) struct Header {
    pub(super) names: Record,
    pub(super) separator: u8,
    /// The line of an earlier record that has a value for each column.
    row_above: Option<u64>,
    /// Whether the options ask for plain rows.
    is_plain: bool,
}

impl Header {
    pub(super) fn find(text: Opener<'_>, schema: &Schema, options: &Options) -> Result<Header, Error> {
        let is_known = |name: &&str| {
            *name == cell::KEY
                || schema.field(name).is_some()
                || is_same_name(name, options.key_column())
                || options.columns().any(|column| is_same_name(column, name))
        };
        let known = |names: &Record| names.filled().filter(is_known).count();
        let rank = |names: &Record| (known(names), names.filled().count(), Reverse(names.line));
        // `--key-column _key` alone only describes an export.
        let is_other = |name: &str| name != cell::KEY || options.columns().next().is_some();
        let is_plain = options.is_postgres() || options.key_column.as_deref().is_some_and(is_other);
        // A database writes no title.
        let header_line = options.header_line.or(options.is_postgres().then_some(1));
        let stated = options.separator.or(announced(text()?)?);
        let (mut best, mut failure) = (None::<Header>, None);
        for &separator in stated.as_ref().map_or(SEPARATORS, std::slice::from_ref) {
            let first = header_line.unwrap_or(1);
            let (mut records, mut above) =
                (from_line(text()?, first, separator, Spaces::Dropped, options)?, Vec::new());
            while above.len() < header_line.map_or(RECORDS_MAX, |_| 1)
                && let Ok(Some(names)) = records.next().map_err(|error| failure.get_or_insert(error))
            {
                let width = names.filled().count();
                let row_above = above.iter().find(|(_, cells)| *cells >= width.max(2)).map(|(line, _)| *line);
                above.push((names.line, width));
                if best.as_ref().is_none_or(|best| !best.is_exported() && rank(&names) > rank(&best.names)) {
                    best = Some(Header { names, separator, row_above, is_plain });
                }
            }
        }
        match (best, failure) {
            (Some(header), _) if known(&header.names) > 0 => header.checked(text, options),
            (_, Some(failure)) => Err(failure),
            (Some(header), _) if schema.fields.is_empty() => header.checked(text, options),
            _ => Err(Error::new(
                "it has no header that names a field",
                format!(
                    "the fields are {}; see --rename, --separator and --header-line. COPY of \
                     PostgreSQL writes a header only with HEADER",
                    enumeration(&schema.names())
                ),
            )),
        }
    }

    pub(super) fn is_exported(&self) -> bool {
        !self.is_plain && self.names.cells[0] == cell::KEY
    }

    /// Those below it.
    pub(super) fn records<'a>(&self, text: Text<'a>, options: &'a Options) -> Result<Records<'a>, Error> {
        let mut records = self.with_records(text, options)?;
        records.next()?;
        Ok(records)
    }

    /// Fails unless each named column has a cell, and each value a name.
    pub(super) fn check_width(&self, Record { cells, .. }: &Record) -> Result<(), String> {
        let names = &self.names.cells;
        let named = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        if cells.len() < named || cells.iter().skip(names.len()).any(|cell| !cell.is_empty()) {
            let (count, separator) = (cells.len(), char::from(self.separator));
            return Err(format!(
                "it has {count} cells with the separator {separator:?}, and the header has {named}"
            ));
        }
        match names.iter().zip(cells).position(|(name, cell)| name.is_empty() && !cell.is_empty()) {
            Some(index) => Err(format!("column {} has a value, but no name in the header", index + 1)),
            None => Ok(()),
        }
    }

    fn with_records<'a>(&self, text: Text<'a>, options: &'a Options) -> Result<Records<'a>, Error> {
        let spaces = if self.is_exported() { Spaces::Kept } else { Spaces::Dropped };
        from_line(text, self.names.line, self.separator, spaces, options)
    }

    /// Sorting a sheet can move its header among the rows.
    fn checked(self, text: Opener<'_>, options: &Options) -> Result<Header, Error> {
        let line = self.names.line;
        if let Some(above) = self.row_above {
            return Err(Error::new(
                format!("line {above} looks like a row, but the header is in line {line}"),
                format!("add --header-line {line} to leave out all lines above it"),
            ));
        }
        // The names of an export keep their spaces.
        let names = self.with_records(text()?, options)?.next()?;
        Ok(Header { names: names.unwrap_or(self.names), ..self })
    }
}

fn from_line<'a>(
    mut text: Text<'a>,
    line: u64,
    separator: u8,
    spaces: Spaces,
    options: &'a Options,
) -> Result<Records<'a>, Error> {
    while line > 1 && text.line()?.is_some_and(|(number, _)| number + 1 < line) {}
    Ok(Records::new(text, separator, spaces, options))
}

/// The separator in a first line such as `sep=;`.
fn announced(mut text: Text<'_>) -> Result<Option<u8>, Error> {
    let first = text.line()?.map_or("", |(_, line)| line.trim_matches(['\r', '\n', '"', ' ']));
    Ok(match first.to_ascii_lowercase().as_bytes() {
        [b's', b'e', b'p', b'=', separator] => Some(*separator),
        _ => None,
    })
}
