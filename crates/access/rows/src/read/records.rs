//! The records of a CSV file, each with its first line.
//!
//! The parser accepts any bytes, so a stray quote would swallow the next rows. This module refuses it.

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::copy_text;
use super::options::{Dialect, Error, Options};
use super::record::{Record, Written};
use super::text::{LINE_BYTES_MAX, Text};

/// As in spreadsheets.
const CELLS_MAX: usize = 1 << 14;

pub(super) struct Records<'a> {
    pub(super) text: Text<'a>,
    parser: Reader,
    spaces: Spaces,
    separator: u8,
    options: &'a Options,
}

/// Those around a cell. Spaces within quotes always stay.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spaces {
    Dropped,
    Kept,
}

impl<'a> Records<'a> {
    pub(super) fn new(text: Text<'a>, separator: u8, spaces: Spaces, options: &'a Options) -> Records<'a> {
        Records {
            text,
            parser: ReaderBuilder::new().delimiter(separator).build(),
            spaces,
            separator,
            options,
        }
    }

    /// Leaves out the records without a value, unless a database has written them.
    pub(super) fn next(&mut self) -> Result<Option<Record>, Error> {
        if self.options.dialect == Some(Dialect::PostgresText) {
            let null = self.options.null.as_deref().unwrap_or(copy_text::NULL);
            return copy_text::record(&mut self.text, self.separator, null);
        }
        loop {
            match self.any()? {
                Some(record) if !self.options.is_postgres() && record.filled().next().is_none() => {}
                found => return Ok(found),
            }
        }
    }

    fn any(&mut self) -> Result<Option<Record>, Error> {
        let (mut record, mut cell, mut bytes) = (Record::default(), Cell::default(), 0);
        while bytes <= LINE_BYTES_MAX
            && let Some((number, line)) = self.text.line()?
        {
            if bytes == 0 && self.options.is_postgres() && line.starts_with(['\r', '\n']) {
                // The NULL of a table with one column.
                return Ok(Some(Record {
                    line: number,
                    cells: vec![String::new()],
                    written: vec![Written::Plain],
                }));
            } else if bytes == 0 && !self.options.is_postgres() && line.trim().is_empty() {
                continue;
            } else if bytes == 0 {
                record.line = number;
            }
            bytes += line.len();
            let mut rest = line.as_bytes();
            while !rest.is_empty() {
                let Some(ends_record) = cell.read(&mut self.parser, &mut rest, self.spaces) else { continue };
                let finished = std::mem::take(&mut cell).finish(self.spaces);
                let (value, written) = finished.ok_or_else(|| stray(&record, self.separator))?;
                record.cells.push(value);
                record.written.push(written);
                if ends_record {
                    return Ok(Some(record));
                } else if record.cells.len() == CELLS_MAX {
                    let why = format!("line {number} has more than {CELLS_MAX} cells");
                    return Err(Error::new(why, "give each row a line of its own"));
                }
            }
        }
        if bytes == 0 { Ok(None) } else { Err(stray(&record, self.separator)) }
    }
}

#[derive(Default)]
struct Cell {
    /// As in the file, with the separator or line end.
    raw: Vec<u8>,
    value: Vec<u8>,
    /// The number of spaces before `raw`.
    indent: usize,
}

impl Cell {
    /// Consumes some of `rest`. At the end of the cell, returns whether the record ends too.
    fn read(&mut self, parser: &mut Reader, rest: &mut &[u8], spaces: Spaces) -> Option<bool> {
        if self.raw.is_empty() && spaces == Spaces::Dropped {
            self.indent = rest.iter().take_while(|byte| **byte == b' ').count();
            *rest = &rest[self.indent..];
        }
        let mut part = [0; 128];
        let (result, read, written) = parser.read_field(rest, &mut part);
        self.raw.extend(&rest[..read]);
        self.value.extend(&part[..written]);
        *rest = &rest[read..];
        if let ReadFieldResult::Field { record_end } = result { Some(record_end) } else { None }
    }

    /// `None` if text follows its closing quote.
    fn finish(mut self, spaces: Spaces) -> Option<(String, Written)> {
        let (_, raw) = self.raw.split_last()?;
        let Some(rest) = raw.strip_prefix(b"\"") else {
            let value = String::from_utf8(self.value).ok()?;
            if spaces == Spaces::Kept || value.trim().len() == self.indent + value.len() {
                return Some((value, Written::Plain));
            }
            return Some((value.trim().to_owned(), Written::Padded(" ".repeat(self.indent) + &value)));
        };
        let inner = rest.trim_ascii_end().strip_suffix(b"\"")?;
        let mut quotes = inner.split(|byte| *byte != b'"');
        quotes.all(|run| run.len() % 2 == 0).then_some(())?;
        self.value.truncate(self.value.len() - (rest.len() - inner.len() - 1));
        Some((String::from_utf8(self.value).ok()?, Written::Quoted))
    }
}

fn stray(Record { line, cells, .. }: &Record, separator: u8) -> Error {
    let why = format!("line {line}: cell {} begins with a quote, and does not end with it", cells.len() + 1);
    let or =
        if separator == b'\t' { "; or add --dialect postgres-text, in which quotes are text" } else { "" };
    Error::new(why, format!("put the whole cell in quotes, and double each quote within it{or}"))
}
