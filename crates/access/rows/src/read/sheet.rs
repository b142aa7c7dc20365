//! CSV from a spreadsheet or a database: a header, and a column for each field.

use smr_text::words::{enumeration, quoted};

use super::checked::{Collector, Entry, Object};
use super::column::{Cell, Column, whole_float_advice};
use super::dialect::Signs;
use super::exported;
use super::header::Header;
use super::number::{is_rounded, is_whole_float};
use super::options::{Dialect, Error, Kind, Options, is_same_name};
use super::record::Record;
use super::scalar::Scalars;
use super::schema::{Field, Schema};
use super::text::Opener;
use super::value::Values;

const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

pub(super) fn read(
    text: Opener<'_>,
    header: &Header,
    schema: &Schema,
    options: &Options,
    rows: &mut Collector<'_>,
) -> Result<(), Error> {
    rows.expect_json()?;
    let key = rows.table().map(|_| position(header, options.key_column(), "--key-column")).transpose()?;
    let (columns, values) = (columns(header, key, schema, options)?, Values::new(schema, options));
    let dialect = options.dialect.unwrap_or(Dialect::Spreadsheet);
    let mut sheet = Sheet { header, key, columns, values, dialect };
    let found = sheet.observe(text)?;
    if found != dialect {
        // It has other records, values and types in this dialect.
        return read(text, header, schema, &Options { dialect: Some(found), ..options.clone() }, rows);
    }
    rows.notes.extend(sheet.notes());
    let mut records = header.records(text()?, options)?;
    while let Some(record) = records.next()? {
        rows.add(record.line, sheet.entry(&record))?;
    }
    Ok(())
}

struct Sheet<'a> {
    header: &'a Header,
    key: Option<usize>,
    columns: Vec<Column<'a>>,
    values: Values<'a>,
    dialect: Dialect,
}

impl Sheet<'_> {
    /// Shows each column its cells, and returns the dialect of the file.
    fn observe(&mut self, text: Opener<'_>) -> Result<Dialect, Error> {
        let options = self.values.options;
        let (mut records, mut last) = (self.header.records(text()?, options)?, Record::default());
        let mut signs = Signs::new(self.header, options);
        while let Some(record) = records.next()? {
            if self.check(&record).is_ok() {
                signs.observe(&record);
                for column in &mut self.columns {
                    column.observe(self.dialect.cell(&record, column.index, options));
                }
            }
            last = record;
        }
        if options.is_postgres() && records.text.lacks_end {
            return Err(exported::cut_off());
        } else if options.last_line.is_none() && !options.is_postgres() {
            refuse_totals(&last)?;
        }
        signs.dialect(&self.columns, self.key)
    }

    fn check(&self, record: &Record) -> Result<(), String> {
        let cells = record.filled().map(smr_text::unmarked);
        if cells.eq(self.header.names.filled()) {
            return Err("it repeats the header".to_owned());
        }
        self.header.check_width(record)
    }

    fn entry(&self, record: &Record) -> Result<Entry, String> {
        self.check(record)?;
        let key = self.key.map(|index| self.key_of(record, index)).transpose()?.unwrap_or_default();
        let (mut object, mut value) = (Object::default(), Vec::new());
        for column in &self.columns {
            value.clear();
            let cell = self.dialect.cell(record, column.index, self.values.options);
            if column.write(cell, &self.values, &mut value)? {
                object.field(&column.field.name).extend(&value);
            }
        }
        Ok(Entry {
            key: key.into_bytes(),
            value: if self.values.schema.is_bare { value } else { object.finish() },
        })
    }

    fn key_of(&self, record: &Record, index: usize) -> Result<String, String> {
        let (title, options) = (&self.header.names.cells[index], self.values.options);
        let key = match self.dialect.cell(record, index, options) {
            Cell::Text(key) if !key.is_empty() => key,
            _ => return Err(format!("its key in `{title}` is empty")),
        };
        let refuse = |why: &str| format!("its key {} {why}", quoted(key));
        match options.type_of(title) {
            Some(Kind::Integer) => Scalars::new(options, options.decimal).integer(key).map_err(refuse),
            None if is_whole_float(key) => Err(refuse(&whole_float_advice(title))),
            None if is_rounded(key) => {
                Err("its key was rounded by a spreadsheet; save it with all its digits".to_owned())
            }
            _ => Ok(key.to_owned()),
        }
    }

    fn notes(&self) -> impl Iterator<Item = String> {
        let line = self.header.names.line;
        let title = (line > 1).then(|| format!("the lines above the header in line {line} are left out"));
        let found = self.columns.iter().filter(|column| column.field.of.kind.is_none());
        let found = Vec::from_iter(found.map(|it| format!("`{}` as {}", it.field.name, it.kind().name())));
        title.into_iter().chain((!found.is_empty()).then(|| {
            format!(
                "without a declared type, it reads {}; --type COLUMN=TYPE states one",
                enumeration(&found)
            )
        }))
    }
}

fn position(header: &Header, name: &str, flag: &str) -> Result<usize, Error> {
    let names = &header.names.cells;
    let exact = names.iter().position(|it| it == name);
    exact.or_else(|| names.iter().position(|it| !it.is_empty() && is_same_name(it, name))).ok_or_else(|| {
        let all = Vec::from_iter(header.names.filled().take(32).map(quoted));
        Error::new(
            format!("it has no column `{name}`"),
            format!("{flag} must name one of {}", all.join(", ")),
        )
    })
}

fn columns<'a>(
    header: &'a Header,
    key: Option<usize>,
    schema: &Schema,
    options: &'a Options,
) -> Result<Vec<Column<'a>>, Error> {
    options.columns().try_for_each(|name| position(header, name, "the flag").map(drop))?;
    let mut columns: Vec<Column<'_>> = Vec::new();
    for (index, title) in header.names.cells.iter().map(|title| title.trim()).enumerate() {
        let Some(name) = options.field_of(title).filter(|_| !title.is_empty()) else { continue };
        let is_key = key == Some(index);
        let mut field = match schema.field(name) {
            Some(field) => field.clone(),
            None if is_key && (!schema.is_open || options.key_column.is_none()) => continue,
            None if schema.is_open => Field { name: name.to_owned(), ..Field::default() },
            None => {
                let help =
                    format!("{}; the fields are {}", schema.advice(title), enumeration(&schema.names()));
                return Err(Error::new(format!("the program has no field for the column `{name}`"), help));
            }
        };
        if columns.iter().any(|other| other.field.name == field.name) {
            let why = format!("two columns are for the field `{}`", field.name);
            return Err(Error::new(why, "give one of them another name"));
        }
        field.of.kind = options.type_of(title).or(field.of.kind).or(is_key.then_some(Kind::Text));
        columns.push(Column::new(index, title, field, options));
    }
    match schema
        .fields
        .iter()
        .find(|it| it.is_required && columns.iter().all(|has| has.field.name != it.name))
    {
        Some(Field { name, .. }) => Err(Error::new(
            format!("it has no column for the field `{name}`"),
            format!("add the column, or --rename COLUMN={name}"),
        )),
        None => Ok(columns),
    }
}

fn refuse_totals(last @ Record { line, .. }: &Record) -> Result<(), Error> {
    let label = last.filled().next().unwrap_or_default().trim_end_matches(':');
    if !TOTALS.iter().any(|word| word.eq_ignore_ascii_case(label)) {
        return Ok(());
    }
    Err(Error::new(
        format!("line {line} looks like a row of totals"),
        format!("--last-line {} leaves it out, and --last-line {line} takes it", line - 1),
    ))
}
