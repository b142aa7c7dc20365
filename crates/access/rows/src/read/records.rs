//! The records of a CSV file, each with its first line.
//!
//! The parser accepts any bytes, so a stray quote would swallow the next rows. This module refuses it.

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::options::Error;
use super::text::{LINE_BYTES_MAX, Text};

/// As in spreadsheets.
const CELLS_MAX: usize = 1 << 14;

pub(super) struct Records<'a> {
    pub(super) text: Text<'a>,
    parser: Reader,
    spaces: Spaces,
}

/// Those around a cell. Spaces within quotes always stay.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spaces {
    Dropped,
    Kept,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) line: u64,
    pub(super) cells: Vec<String>,
}

impl Record {
    pub(super) fn filled(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(String::as_str).filter(|cell| !cell.is_empty())
    }
}

impl<'a> Records<'a> {
    pub(super) fn new(text: Text<'a>, separator: u8, spaces: Spaces) -> Records<'a> {
        Records { text, parser: ReaderBuilder::new().delimiter(separator).build(), spaces }
    }

    /// Leaves out the records without a value.
    pub(super) fn next(&mut self) -> Result<Option<Record>, Error> {
        loop {
            match self.any()? {
                Some(record) if record.filled().next().is_none() => {}
                found => return Ok(found),
            }
        }
    }

    fn any(&mut self) -> Result<Option<Record>, Error> {
        let (mut record, mut cell, mut bytes) = (Record::default(), Cell::default(), 0);
        while bytes <= LINE_BYTES_MAX
            && let Some((number, line)) = self.text.line()?
        {
            if bytes == 0 && line.trim().is_empty() {
                continue;
            } else if bytes == 0 {
                record.line = number;
            }
            bytes += line.len();
            let mut rest = line.as_bytes();
            while !rest.is_empty() {
                let Some(ends_record) = cell.read(&mut self.parser, &mut rest, self.spaces) else { continue };
                record
                    .cells
                    .push(std::mem::take(&mut cell).finish(self.spaces).ok_or_else(|| stray(&record))?);
                if ends_record {
                    return Ok(Some(record));
                } else if record.cells.len() == CELLS_MAX {
                    let why = format!("line {number} has more than {CELLS_MAX} cells");
                    return Err(Error::new(why, "give each row a line of its own"));
                }
            }
        }
        if bytes == 0 { Ok(None) } else { Err(stray(&record)) }
    }
}

#[derive(Default)]
struct Cell {
    /// As in the file, with the separator or line end.
    raw: Vec<u8>,
    value: Vec<u8>,
}

impl Cell {
    /// Consumes some of `rest`. At the end of the cell, returns whether the record ends too.
    fn read(&mut self, parser: &mut Reader, rest: &mut &[u8], spaces: Spaces) -> Option<bool> {
        if self.raw.is_empty() && spaces == Spaces::Dropped {
            *rest = &rest[rest.iter().take_while(|byte| **byte == b' ').count()..];
        }
        let mut part = [0; 128];
        let (result, read, written) = parser.read_field(rest, &mut part);
        self.raw.extend(&rest[..read]);
        self.value.extend(&part[..written]);
        *rest = &rest[read..];
        if let ReadFieldResult::Field { record_end } = result { Some(record_end) } else { None }
    }

    /// `None` if text follows its closing quote.
    fn finish(mut self, spaces: Spaces) -> Option<String> {
        let (_, raw) = self.raw.split_last()?;
        let Some(rest) = raw.strip_prefix(b"\"") else {
            let value = String::from_utf8(self.value).ok()?;
            let is_whole = spaces == Spaces::Kept || value.trim().len() == value.len();
            return Some(if is_whole { value } else { value.trim().to_owned() });
        };
        let inner = rest.trim_ascii_end().strip_suffix(b"\"")?;
        let mut quotes = inner.split(|byte| *byte != b'"');
        quotes.all(|run| run.len() % 2 == 0).then_some(())?;
        self.value.truncate(self.value.len() - (rest.len() - inner.len() - 1));
        String::from_utf8(self.value).ok()
    }
}

fn stray(Record { line, cells }: &Record) -> Error {
    let why = format!("line {line}: cell {} begins with a quote, and does not end with it", cells.len() + 1);
    Error::new(why, "put the whole cell in quotes, and double each quote within it")
}
