//! CSV from a spreadsheet or a database: a header, and a column for each field.

use smr_text::words::{enumeration, quoted};

use super::checked::{Collector, Entry, Object};
use super::column::Column;
use super::header::Header;
use super::number::is_rounded;
use super::options::{Error, Kind, Options, is_same_name};
use super::records::Record;
use super::schema::{Field, Schema};
use super::text::Opener;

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
    let mut sheet = Sheet { header, key, columns: columns(header, key, schema, options)?, schema };
    let (mut records, mut last) = (header.records(text()?)?, Record::default());
    while let Some(record) = records.next()? {
        if sheet.check(&record).is_ok() {
            sheet.columns.iter_mut().for_each(|column| column.observe(&record.cells[column.index]));
        }
        last = record;
    }
    if options.last_line.is_none() {
        refuse_totals(&last)?;
    }
    rows.notes.extend(sheet.notes());
    let mut records = header.records(text()?)?;
    while let Some(record) = records.next()? {
        rows.add(record.line, sheet.entry(&record))?;
    }
    Ok(())
}

struct Sheet<'a> {
    header: &'a Header,
    schema: &'a Schema,
    key: Option<usize>,
    columns: Vec<Column>,
}

impl Sheet<'_> {
    fn check(&self, record: &Record) -> Result<(), String> {
        let cells = record.filled().map(smr_text::unmarked);
        if cells.eq(self.header.names.filled()) {
            return Err("it repeats the header".to_owned());
        }
        self.header.check_width(record)
    }

    fn entry(&self, record: &Record) -> Result<Entry, String> {
        self.check(record)?;
        let key = match self.key {
            Some(index) if record.cells[index].is_empty() => {
                return Err(format!("its key in `{}` is empty", self.header.names.cells[index]));
            }
            Some(index) if is_rounded(&record.cells[index]) => {
                return Err("its key was rounded by a spreadsheet; save it with all its digits".to_owned());
            }
            key => key.map(|index| record.cells[index].clone().into_bytes()).unwrap_or_default(),
        };
        let (mut object, mut value) = (Object::default(), Vec::new());
        for column in &self.columns {
            value.clear();
            if column.write(&record.cells[column.index], &mut value)? {
                object.field(&column.field.name).extend(&value);
            }
        }
        Ok(Entry { key, value: if self.schema.is_bare { value } else { object.finish() } })
    }

    fn notes(&self) -> impl Iterator<Item = String> {
        let line = self.header.names.line;
        let title = (line > 1).then(|| format!("the lines above the header in line {line} are left out"));
        let found = self.columns.iter().filter(|column| column.field.kind.is_none());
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

fn columns(
    header: &Header,
    key: Option<usize>,
    schema: &Schema,
    options: &Options,
) -> Result<Vec<Column>, Error> {
    options.columns().try_for_each(|name| position(header, name, "--skip, --rename and --type").map(drop))?;
    let mut columns: Vec<Column> = Vec::new();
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
        let stated = options.types.iter().find(|(column, _)| is_same_name(column, title));
        field.kind = stated.map(|(_, kind)| *kind).or(field.kind).or(is_key.then_some(Kind::Text));
        columns.push(Column::new(index, field, options));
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
