//! Writes a state as JSON Lines, CSV or SQL.
//!
//! ```text
//!   State --> Collection --> rows in key order --> JSON Lines
//!                        \-> first pass: Columns --> second pass: CSV, SQL
//! ```

mod collection;
mod columns;
mod csv;
mod lines;
mod sql;

use std::io::{self, Write};

use self::collection::{Collection, Kind};
use self::columns::{Columns, FIELDS_MAX};
pub use self::csv::Audience;
use self::lines::Object;
use crate::state::{State, StateError};
use crate::{Datum, Encoding};

const BUFFER_BYTES: usize = 256 << 10;

/// Ends the output after a failure. The open quote is an error in each format.
const INCOMPLETE: &[u8] = b"\"this export has failed, and is incomplete\n";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// Only this container.
    pub table: Option<String>,
    pub format: Format,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    JsonLines,
    Csv(Audience),
    Sql,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Written {
    pub rows: u64,
    pub bytes: u64,
    pub warnings: Vec<String>,
}

/// Writes the requested rows of `state`.
///
/// # Errors
/// [`WriteError`]. `to` then has nothing, or ends with a line that is invalid in its format.
pub fn write(
    state: &mut State<'_>,
    encoding: Encoding,
    request: &Request,
    to: &mut dyn Write,
) -> Result<Written, WriteError> {
    let collections = select(state, encoding, request)?;
    let pages: usize = collections.iter().map(|it| it.pages(state)).sum();
    state.expect(if request.format == Format::JsonLines { pages } else { 2 * pages });
    let mut output = Output { to, buffer: Vec::new(), written: Written::default() };
    let result = match request.format {
        Format::JsonLines => collections.iter().try_for_each(|it| output.lines(state, it)),
        Format::Csv(audience) => output.csv(state, &collections[0], audience),
        Format::Sql => output.sql(state, &collections),
    };
    if matches!(result, Err(WriteError::State(_))) && output.written.bytes > 0 {
        output.buffer.extend(INCOMPLETE);
        // The first error is the one to report.
        let _ = output.send(0);
    }
    result.and_then(|()| output.send(0)).map(|()| output.written)
}

/// For CSV, exactly one.
fn select(
    state: &mut State<'_>,
    encoding: Encoding,
    request: &Request,
) -> Result<Vec<Collection>, WriteError> {
    let containers = match &request.table {
        Some(name) => vec![state.container(name)?],
        None => state.containers(),
    };
    let mut all = containers
        .into_iter()
        .map(|it| Collection::of(state, it, encoding))
        .collect::<Result<Vec<_>, _>>()?;
    match request.format {
        _ if request.table.is_some() => {}
        Format::JsonLines if state.is_own_snapshot() => {
            all.extend([Collection::Snapshot, Collection::Timers]);
        }
        _ if state.is_own_snapshot() => return Err(StateError::OwnSnapshot.into()),
        Format::JsonLines | Format::Sql => all.push(Collection::Timers),
        Format::Csv(_) if all.len() == 1 => {}
        Format::Csv(_) => {
            return Err(WriteError::WhichTable(all.iter().map(|it| it.name().to_owned()).collect()));
        }
    }
    Ok(all)
}

struct Output<'a> {
    to: &'a mut dyn Write,
    buffer: Vec<u8>,
    written: Written,
}

impl Output<'_> {
    fn lines(&mut self, state: &mut State<'_>, collection: &Collection) -> Result<(), WriteError> {
        let name = &Datum::Text(collection.name());
        collection.rows(state, &mut |key, value| {
            let line = Object::begin(&mut self.buffer);
            let line = match collection {
                Collection::Entries { kind: Kind::Table, .. } => line.with("table", name).with("key", key),
                Collection::Entries { kind: Kind::Stream, .. } => line.with("stream", name).with("key", key),
                Collection::Entries { kind: Kind::Cell, .. } => line.with("cell", name),
                Collection::Entries { kind: Kind::Counter, .. } => line.with("counter", name),
                Collection::Timers => line.with("timer", key),
                Collection::Snapshot => line.with("snapshot", key),
            };
            line.with("value", value).end();
            self.buffer.push(b'\n');
            self.count_row()
        })
    }

    fn csv(
        &mut self,
        state: &mut State<'_>,
        collection: &Collection,
        audience: Audience,
    ) -> Result<(), WriteError> {
        let columns = self.survey(state, collection)?;
        audience.header(&columns, &mut self.buffer);
        collection.rows(state, &mut |key, value| {
            audience.row(&columns, key, value, &mut self.buffer);
            self.count_row()
        })
    }

    fn sql(&mut self, state: &mut State<'_>, collections: &[Collection]) -> Result<(), WriteError> {
        self.buffer.extend(b"BEGIN;\n");
        let names = sql::identifiers(
            &Vec::from_iter(collections.iter().map(Collection::name)),
            &mut self.written.warnings,
        );
        for (collection, name) in collections.iter().zip(names) {
            let table = sql::Table { name, columns: self.survey(state, collection)? };
            self.buffer.extend(table.create(collection, &mut self.written.warnings).bytes());
            collection.rows(state, &mut |key, value| {
                table.insert(key, value, &mut self.buffer);
                self.count_row()
            })?;
        }
        self.buffer.extend(b"COMMIT;\n");
        Ok(())
    }

    fn survey(&mut self, state: &mut State<'_>, collection: &Collection) -> Result<Columns, WriteError> {
        let mut columns = Columns::default();
        collection.rows(state, &mut |key, value| {
            columns.add(key, value);
            Ok(())
        })?;
        if columns.is_overfull {
            let name = collection.name();
            self.written.warnings.push(format!(
                "{name:?} has more than {FIELDS_MAX} fields, so its rows are JSON in the column `_value`"
            ));
        }
        Ok(columns)
    }

    fn count_row(&mut self) -> Result<(), WriteError> {
        self.written.rows += 1;
        // The output of a killed process must not end with a whole line.
        if self.buffer.len() < BUFFER_BYTES { Ok(()) } else { self.send(2) }
    }

    /// Writes the buffer, except for its last `kept` bytes.
    fn send(&mut self, kept: usize) -> Result<(), WriteError> {
        let sent = self.buffer.drain(..self.buffer.len() - kept);
        self.written.bytes += sent.len() as u64;
        self.to.write_all(sent.as_slice()).map_err(WriteError::Output)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error("a CSV file holds one table: add --table with one of {0:?}")]
    WhichTable(Vec<String>),
    #[error("cannot write the export: {0}")]
    Output(io::Error),
    #[error(transparent)]
    State(#[from] StateError),
}

#[cfg(test)]
mod tests;
