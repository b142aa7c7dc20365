//! What quotes, spaces and empty cells mean. Spreadsheets and databases disagree on that, and a file does not
//! name its writer. Without `--dialect`, a file is refused where its readings differ.

use smr_text::shell;
use smr_text::words::quoted;

use super::column::{Cell, Column};
use super::copy_text::NULL;
use super::header::Header;
use super::options::{Dialect, Error, Kind, Options};
use super::record::{Record, Written};

const AS_BLANK: &str = "--dialect spreadsheet gives null or the default";

impl Dialect {
    pub(super) fn cell<'a>(self, record: &'a Record, index: usize, options: &Options) -> Cell<'a> {
        let (text, null) = (record.cells[index].as_str(), options.null.as_deref());
        match (&record.written[index], self) {
            (Written::Null, _) => Cell::Null,
            (Written::Padded(whole), Dialect::PostgresCsv) => Cell::Text(whole),
            (Written::Plain, Dialect::PostgresCsv) if text == null.unwrap_or_default() => Cell::Null,
            (Written::Plain | Written::Padded(_), _) if Some(text) == null => Cell::Null,
            (_, Dialect::Spreadsheet) if text.is_empty() && null.is_none() => Cell::Blank,
            _ => Cell::Text(text),
        }
    }
}

/// Finds the dialect of a file, from the first pass over it.
pub(super) struct Signs<'a> {
    header: &'a Header,
    options: &'a Options,
    /// Whether all names of the header have quotes.
    quotes_all: bool,
    /// For each column, the first line and cell with each sign.
    first: Vec<[Option<(u64, String)>; SIGNS.len()]>,
}

#[derive(Clone, Copy)]
enum Sign {
    /// A backslash or quotes.
    TextFormat,
    Empty,
    NullWord,
    ObjectId,
    QuotedEmpty,
    Padded,
}

const SIGNS: [Sign; 6] =
    [Sign::TextFormat, Sign::Empty, Sign::NullWord, Sign::ObjectId, Sign::QuotedEmpty, Sign::Padded];

impl<'a> Signs<'a> {
    pub(super) fn new(header: &'a Header, options: &'a Options) -> Signs<'a> {
        let quotes_all = header.names.written.iter().all(|name| *name == Written::Quoted);
        Signs { header, options, quotes_all, first: vec![Default::default(); header.names.cells.len()] }
    }

    pub(super) fn observe(&mut self, record: &Record) {
        for ((first, text), written) in self.first.iter_mut().zip(&record.cells).zip(&record.written) {
            let is_quoted = *written == Written::Quoted;
            for (sign, first) in SIGNS.iter().zip(first).filter(|(_, first)| first.is_none()) {
                let is_shown = match sign {
                    Sign::TextFormat => is_quoted || text.contains('\\'),
                    Sign::Empty => text.is_empty(),
                    // R quotes all text, and no missing value.
                    Sign::NullWord if text == "NA" => self.quotes_all && !is_quoted,
                    Sign::NullWord => !is_quoted && [NULL, "NULL", "null"].contains(&text.as_str()),
                    Sign::ObjectId => text.starts_with("ObjectId(") && text.ends_with(')'),
                    Sign::QuotedEmpty => is_quoted && text.is_empty(),
                    Sign::Padded => matches!(written, Written::Padded(_)),
                };
                let whole = if let Written::Padded(whole) = written { whole } else { text };
                *first = is_shown.then(|| (record.line, whole.clone()));
            }
        }
    }

    /// Skipped columns do not count.
    pub(super) fn dialect(&self, columns: &[Column<'_>], key: Option<usize>) -> Result<Dialect, Error> {
        if let Some(stated) = self.options.dialect {
            return Ok(stated);
        }
        let among =
            |wanted: fn(&Column<'_>) -> bool| columns.iter().filter(move |it| wanted(it)).map(|it| it.index);
        let (all, names) = (|| among(|_| true).chain(key), &self.header.names.written);
        let has_choice = |it: &Column<'_>| it.is_text() && (it.field.of.takes_null || !it.field.is_required);
        let is_padded = names.iter().any(|name| matches!(name, Written::Padded(_)));
        let is_null_open = self.options.null.is_none();
        if self.header.separator == b'\t' && !names.contains(&Written::Quoted) && !is_padded {
            self.refuse(Sign::TextFormat, all())?;
            self.refuse(Sign::Empty, among(has_choice).filter(|_| is_null_open))?;
        }
        self.refuse(Sign::NullWord, among(|it| it.kind() != Kind::Json).chain(key).filter(|_| is_null_open))?;
        self.refuse(Sign::ObjectId, all())?;
        if self.quotes_all || is_padded {
            self.refuse(Sign::QuotedEmpty, among(has_choice).filter(|_| is_null_open))?;
        } else if self.find(Sign::QuotedEmpty, 0..names.len()).is_some() {
            // No spreadsheet quotes an empty cell and not its header.
            return Ok(Dialect::PostgresCsv);
        }
        self.refuse(Sign::Padded, among(|it| it.is_text()).chain(key).filter(|_| !is_padded))?;
        Ok(Dialect::Spreadsheet)
    }

    fn find(&self, sign: Sign, columns: impl Iterator<Item = usize>) -> Option<(&(u64, String), usize)> {
        columns.filter_map(|index| Some((self.first[index][sign as usize].as_ref()?, index))).min()
    }

    fn refuse(&self, sign: Sign, columns: impl Iterator<Item = usize>) -> Result<(), Error> {
        let Some(((line, cell), index)) = self.find(sign, columns) else { return Ok(()) };
        let (what, help) = match sign {
            Sign::TextFormat => (
                "has a backslash or quotes, and the file has tabs",
                "--dialect postgres-text reads \\N as null and resolves escapes, as for COPY of PostgreSQL; \
                 --dialect spreadsheet or postgres-csv removes quotes and keeps each backslash"
                    .to_owned(),
            ),
            Sign::Empty => (
                "may be empty text or no value, since the file has tabs",
                format!("--dialect postgres-text reads it as text; {AS_BLANK}"),
            ),
            Sign::NullWord => (
                "may stand for null",
                format!(
                    "--null {} reads it as null; --dialect spreadsheet or postgres-csv reads it as text",
                    shell::quoted(cell.trim())
                ),
            ),
            Sign::ObjectId => (
                "is from the CSV of mongoexport, which loses types",
                "export with --type=json; or add --dialect spreadsheet to read it as text".to_owned(),
            ),
            Sign::QuotedEmpty => (
                "may be empty text or no value",
                format!("--dialect postgres-csv reads it as text; {AS_BLANK}"),
            ),
            Sign::Padded => (
                "has spaces around it, but no quotes",
                "--dialect postgres-csv keeps them, and reads an empty cell as null; --dialect \
                 spreadsheet drops them"
                    .to_owned(),
            ),
        };
        let name = &self.header.names.cells[index];
        Err(Error::new(format!("line {line}: {} in `{name}` {what}", quoted(cell)), help))
    }
}
