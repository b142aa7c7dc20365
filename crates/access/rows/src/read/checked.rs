//! The converted rows, in a file without a name. So the service gets the rows that were checked, even if the
//! input changes meanwhile.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, BufWriter, Seek, Write};

use borsh::BorshDeserialize;
use smr_crypto::Digest;
use smr_crypto::digest::Hasher;
use smr_state::import::{Conflict, Form, Problem, Row, key_digest};

use super::key::{Numbered, numbered};
use super::options::{Destination, Error};
use crate::json;

/// Most bad rows that a check names.
pub const PROBLEMS_MAX: usize = 1000;

/// The rows of an input.
#[derive(Debug)]
pub struct Checked {
    file: File,
    /// Number of good rows.
    pub rows: u64,
    /// Number of bad rows.
    pub bad: u64,
    /// The first of the bad rows.
    pub problems: Vec<Problem>,
    /// What was left out or concluded, for people.
    pub notes: Vec<String>,
    /// How a table stores them.
    pub form: Form,
    /// Of the good rows.
    pub digest: Digest,
    /// The row with the highest number in its key.
    pub highest: Option<Numbered>,
}

impl Checked {
    /// The rows from `position` on.
    ///
    /// # Errors
    /// Of the temporary file.
    pub fn from(&mut self, position: u64) -> Result<Batches<'_>, Error> {
        self.file.rewind().map_err(Error::Temporary)?;
        let mut batches = Batches { file: BufReader::new(&self.file), left: self.rows, next: None };
        (0..position.min(self.rows)).try_for_each(|_| batches.row().map(drop))?;
        Ok(batches)
    }

    /// Adds the line of the [earlier row](Problem::earlier) to each reason.
    ///
    /// # Errors
    /// Of the temporary file.
    pub fn name_earlier_lines(&mut self, problems: &mut [Problem]) -> Result<(), Error> {
        let lines = self.lines_of(problems.iter().filter_map(|it| it.earlier))?;
        for problem in problems {
            let line = problem.earlier.and_then(|key| lines[&key]);
            problem.reason.extend(line.map(|line| format!(" (line {line})")));
        }
        Ok(())
    }

    /// The conflicts as problems, in the order of their lines.
    ///
    /// # Errors
    /// Of the temporary file.
    pub fn locate(&mut self, conflicts: &[Conflict]) -> Result<Vec<Problem>, Error> {
        let lines = self.lines_of(conflicts.iter().map(|it| it.key))?;
        let located = conflicts.iter().filter_map(|it| Some(Problem::new(lines[&it.key]?, &it.reason)));
        let mut problems = Vec::from_iter(located);
        problems.sort_by_key(|problem| problem.line);
        Ok(problems)
    }

    /// The first line with each of these [keys](key_digest).
    fn lines_of(
        &mut self,
        keys: impl Iterator<Item = Digest>,
    ) -> Result<BTreeMap<Digest, Option<u64>>, Error> {
        let mut lines = BTreeMap::from_iter(keys.map(|key| (key, None)));
        let mut rows = self.from(0)?;
        while !lines.is_empty()
            && let Some(row) = rows.row()?
        {
            lines.entry(key_digest(&row.key)).and_modify(|line| *line = line.or(Some(row.line)));
        }
        Ok(lines)
    }
}

/// Reads checked rows in their order.
#[derive(Debug)]
pub struct Batches<'a> {
    file: BufReader<&'a File>,
    left: u64,
    next: Option<Row>,
}

impl Batches<'_> {
    /// The next rows, with `prefix` before each value. At least one, unless none is left.
    ///
    /// # Errors
    /// Of the temporary file.
    pub fn take(&mut self, rows_max: usize, prefix: &[u8], bytes_max: usize) -> Result<Vec<Row>, Error> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < rows_max
            && let Some(mut row) = self.row()?
        {
            bytes += prefix.len() + smr_wire::encoded_len(&row);
            if bytes > bytes_max && !rows.is_empty() {
                self.next = Some(row);
                break;
            }
            row.value.splice(..0, prefix.iter().copied());
            rows.push(row);
        }
        Ok(rows)
    }

    fn row(&mut self) -> Result<Option<Row>, Error> {
        if self.next.is_some() || self.left == 0 {
            return Ok(self.next.take());
        }
        self.left -= 1;
        Row::deserialize_reader(&mut self.file).map(Some).map_err(Error::Temporary)
    }
}

pub(super) struct Entry {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
}

/// Writes a JSON object.
#[derive(Default)]
pub(super) struct Object(Vec<u8>);

impl Object {
    /// The caller appends the value.
    pub(super) fn field(&mut self, name: &str) -> &mut Vec<u8> {
        self.0.push(if self.is_empty() { b'{' } else { b',' });
        json::write_text(&mut self.0, name);
        self.0.push(b':');
        &mut self.0
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        self.0.extend(if self.is_empty() { &b"{}"[..] } else { b"}" });
        self.0
    }
}

/// Makes a [`Checked`].
pub(super) struct Collector<'a> {
    to: &'a Destination,
    on_rows: &'a dyn Fn(u64),
    file: BufWriter<File>,
    hasher: Hasher,
    rows: u64,
    bad: u64,
    problems: Vec<Problem>,
    highest: Option<Numbered>,
    pub(super) notes: Vec<String>,
}

impl<'a> Collector<'a> {
    pub(super) fn new(to: &'a Destination, on_rows: &'a dyn Fn(u64)) -> Result<Collector<'a>, Error> {
        let file = BufWriter::new(tempfile::tempfile().map_err(Error::Temporary)?);
        let hasher = Hasher::new("SMRCLOUD-IMPORTED-ROWS-V1");
        Ok(Collector {
            to,
            on_rows,
            file,
            hasher,
            rows: 0,
            bad: 0,
            problems: Vec::new(),
            highest: None,
            notes: Vec::new(),
        })
    }

    pub(super) fn table(&self) -> Option<&'a str> {
        self.to.table.as_deref()
    }

    pub(super) fn expect_json(&self) -> Result<(), Error> {
        let help = "give the lines of `smrcloud export`, or use --via with a command of the program";
        if self.to.is_json { Ok(()) } else { Err(Error::new("the table takes bytes, not fields", help)) }
    }

    pub(super) fn add(&mut self, line: u64, entry: Result<Entry, String>) -> Result<(), Error> {
        let fitting = |entry: Entry| match (entry.key.len() + entry.value.len(), self.to.row_bytes_max) {
            (bytes, most) if bytes <= most => Ok(entry),
            (bytes, most) => {
                Err(format!("it has {bytes} bytes; the setting `command_bytes_max` allows {most}"))
            }
        };
        match entry.and_then(fitting) {
            Ok(Entry { key, value }) => {
                self.highest = self.highest.max(numbered(&key, line));
                let bytes = smr_wire::encode(&Row { line, key, value });
                self.hasher.part(&bytes);
                self.file.write_all(&bytes).map_err(Error::Temporary)?;
                self.rows += 1;
            }
            Err(why) => {
                self.problems.extend((self.problems.len() < PROBLEMS_MAX).then(|| Problem::new(line, why)));
                self.bad += 1;
            }
        }
        if (self.rows + self.bad).is_multiple_of(4096) {
            (self.on_rows)(self.rows + self.bad);
        }
        Ok(())
    }

    /// An input without rows is refused, since a failed export must not empty a table.
    pub(super) fn finish(self, form: Form) -> Result<Checked, Error> {
        let Collector { to, file, hasher, rows, bad, problems, highest, notes, .. } = self;
        if rows + bad == 0 {
            let of = to.table.as_ref().map(|table| format!(" of `{table}`")).unwrap_or_default();
            return Err(Error::new(format!("it has no rows{of}"), "check the program that has written it"));
        }
        let file = file.into_inner().map_err(|error| Error::Temporary(error.into_error()))?;
        Ok(Checked { file, rows, bad, problems, notes, form, digest: hasher.finish(), highest })
    }
}
