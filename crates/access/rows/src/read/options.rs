//! What a caller states about an input, and why an input is unreadable.

use std::io;
use std::str::FromStr;

use encoding_rs::Encoding;
use jiff::tz::TimeZone;
use serde_json::Value;

/// What the rows must fit.
#[derive(Clone, Debug)]
pub struct Destination {
    /// `None` if each row is the arguments of a command.
    pub table: Option<String>,
    /// Otherwise values are bytes, which only an export has.
    pub is_json: bool,
    /// The JSON Schema of a value, with all that it refers to. Null if it is not known.
    pub schema: Value,
    /// Most bytes of a key and its value.
    pub row_bytes_max: usize,
}

/// Each field settles what an input may leave open, and has the flag of its name.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub key_column: Option<String>,
    pub encoding: Option<Charset>,
    pub dialect: Option<Dialect>,
    pub null: Option<String>,
    pub separator: Option<u8>,
    pub header_line: Option<u64>,
    pub last_line: Option<u64>,
    pub decimal: Option<Decimal>,
    pub dates: Option<DateOrder>,
    pub time_zone: Option<Zone>,
    pub unix_times: Option<TimeUnit>,
    pub bytes: Option<BytesForm>,
    pub default_if_null: Vec<String>,
    pub skip: Vec<String>,
    pub rename: Vec<(String, String)>,
    pub types: Vec<(String, Kind)>,
}

impl Options {
    /// The name of the field in a column. `None` if it is skipped.
    pub(super) fn field_of<'a>(&'a self, column: &'a str) -> Option<&'a str> {
        let renamed = self.rename.iter().find(|(from, _)| is_same_name(from, column));
        let is_skipped = self.skip.iter().any(|skipped| is_same_name(skipped, column));
        (!is_skipped).then(|| renamed.map_or(column, |(_, to)| to))
    }

    pub(super) fn type_of(&self, column: &str) -> Option<Kind> {
        self.types.iter().find(|(name, _)| is_same_name(name, column)).map(|(_, kind)| *kind)
    }

    pub(super) fn is_default_if_null(&self, column: &str) -> bool {
        self.default_if_null.iter().any(|name| is_same_name(name, column))
    }

    pub(super) fn converts_times(&self) -> bool {
        self.time_zone.is_some() || self.unix_times.is_some()
    }

    pub(super) fn is_postgres(&self) -> bool {
        matches!(self.dialect, Some(Dialect::PostgresCsv | Dialect::PostgresText))
    }

    /// The columns that flags name.
    pub(super) fn columns(&self) -> impl Iterator<Item = &String> {
        let renamed = self.rename.iter().map(|(column, _)| column);
        let typed = self.types.iter().map(|(column, _)| column);
        self.skip.iter().chain(renamed).chain(typed).chain(&self.default_if_null)
    }

    /// The rows of an export stay as they are.
    pub(super) fn refuse_columns(&self) -> Result<(), Error> {
        if self.columns().next().is_none() {
            return Ok(());
        }
        let help = "leave out the flags that name columns, or add --key-column for plain rows";
        Err(Error::new("it is read as an export, whose rows stay as they are", help))
    }

    pub(super) fn refuse_dialect(&self) -> Result<(), Error> {
        let refusal =
            || Error::new("it is JSON Lines, which has no dialects", "leave out --dialect and --null");
        if self.dialect.is_some() || self.null.is_some() { Err(refusal()) } else { Ok(()) }
    }

    pub(super) fn key_column(&self) -> &str {
        self.key_column.as_deref().unwrap_or("key")
    }
}

/// `Date of birth` is `date_of_birth` and `dateOfBirth`.
pub(super) fn is_same_name(one: &str, other: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(|it| !it.is_whitespace() && !"_-".contains(*it)).flat_map(char::to_lowercase)
    }
    letters(one).eq(letters(other))
}

/// An encoding of text.
#[derive(Clone, Copy, Debug)]
pub struct Charset(pub(super) &'static Encoding);

/// The program that has written a file with cells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dialect {
    /// Quotes have no meaning, and spaces around a cell are layout.
    Spreadsheet,
    /// `COPY` with `FORMAT csv`: an empty cell is NULL, `""` is text, and each space counts.
    PostgresCsv,
    /// The default of `COPY`: tabs, `\N` and escapes with a backslash, but no quotes.
    PostgresText,
}

/// The meaning of a time without an offset.
#[derive(Clone, Debug)]
pub enum Zone {
    /// It is a reading of a clock, and no instant.
    None,
    Of(TimeZone),
}

/// Of a number that counts from 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimeUnit {
    Seconds,
    Milliseconds,
}

/// How a text stands for bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BytesForm {
    Base64,
    Hex,
    /// They are its UTF-8.
    Text,
}

/// The sign before the fraction of a number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decimal {
    /// 1,234.5
    Point,
    /// 1.234,5
    Comma,
}

/// The order in a date that ends with its year.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DateOrder {
    /// 31/01/2024
    DayFirst,
    /// 01/31/2024
    MonthFirst,
}

/// The type of a column.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Text,
    Integer,
    Number,
    /// A number as text, which keeps its scale.
    Decimal,
    Boolean,
    Date,
    /// An instant.
    DateTime,
    LocalDateTime,
    /// `{"base64": "..."}`.
    Bytes,
    /// Bytes as Base64 text.
    Base64,
    /// Bytes as the text whose UTF-8 they are. The Python SDK of release 0.4 takes no others.
    Utf8,
    Json,
}

const KINDS: [(&str, Kind); 12] = [
    ("text", Kind::Text),
    ("integer", Kind::Integer),
    ("number", Kind::Number),
    ("decimal", Kind::Decimal),
    ("boolean", Kind::Boolean),
    ("date", Kind::Date),
    ("date-time", Kind::DateTime),
    ("local-date-time", Kind::LocalDateTime),
    ("bytes", Kind::Bytes),
    ("base64", Kind::Base64),
    ("utf-8", Kind::Utf8),
    ("json", Kind::Json),
];

impl Kind {
    pub(super) fn name(self) -> &'static str {
        KINDS.iter().find(|(_, kind)| *kind == self).expect("all are listed").0
    }
}

impl FromStr for Kind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Kind, &'static str> {
        named(&KINDS, text).ok_or(
            "say text, integer, number, decimal, boolean, date, date-time, local-date-time, bytes or json",
        )
    }
}

impl FromStr for Dialect {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Dialect, &'static str> {
        let all = [
            ("spreadsheet", Dialect::Spreadsheet),
            ("postgres-csv", Dialect::PostgresCsv),
            ("postgres-text", Dialect::PostgresText),
        ];
        named(&all, text).ok_or("say spreadsheet, postgres-csv or postgres-text")
    }
}

impl FromStr for Zone {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Zone, &'static str> {
        match text.trim() {
            name if name.eq_ignore_ascii_case("none") => Ok(Zone::None),
            // This one needs no database of zones.
            name if name.eq_ignore_ascii_case("utc") => Ok(Zone::Of(TimeZone::UTC)),
            name => TimeZone::get(name).map(Zone::Of).map_err(
                |_| "this machine knows no such zone; say a name such as Europe/Berlin, UTC, or none",
            ),
        }
    }
}

impl FromStr for TimeUnit {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<TimeUnit, &'static str> {
        let all = [("seconds", TimeUnit::Seconds), ("milliseconds", TimeUnit::Milliseconds)];
        named(&all, text).ok_or("say seconds or milliseconds")
    }
}

impl FromStr for BytesForm {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<BytesForm, &'static str> {
        let all = [("base64", BytesForm::Base64), ("hex", BytesForm::Hex), ("text", BytesForm::Text)];
        named(&all, text).ok_or("say base64, hex or text")
    }
}

fn named<T: Copy>(all: &[(&str, T)], text: &str) -> Option<T> {
    all.iter().find(|(name, _)| is_same_name(name, text)).map(|(_, value)| *value)
}

impl FromStr for Charset {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Charset, &'static str> {
        let named = |label: &str| Encoding::for_label_no_replacement(label.as_bytes());
        let found = named(text).or_else(|| named(&text.replace('-', "")));
        found.map(Charset).ok_or("say a name such as utf-8, utf-16le, windows-1252, macintosh or shift_jis")
    }
}

impl FromStr for Decimal {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Decimal, &'static str> {
        match text.trim().to_lowercase().as_str() {
            "point" | "dot" | "." => Ok(Decimal::Point),
            "comma" | "," => Ok(Decimal::Comma),
            _ => Err("say point or comma"),
        }
    }
}

impl FromStr for DateOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<DateOrder, &'static str> {
        let mut letters = Vec::from_iter(text.to_lowercase().bytes().filter(u8::is_ascii_alphabetic));
        letters.dedup();
        match &letters[..] {
            b"dmy" => Ok(DateOrder::DayFirst),
            b"mdy" => Ok(DateOrder::MonthFirst),
            _ => Err("say dmy or mdy; a date that begins with its year needs neither"),
        }
    }
}

/// The reason why an input cannot be read at all.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("cannot use a temporary file in TMPDIR: {0}")]
    Temporary(io::Error),
    #[error("{why}")]
    Content { why: String, help: String },
}

impl Error {
    pub(super) fn new(why: impl Into<String>, help: impl Into<String>) -> Error {
        Error::Content { why: why.into(), help: help.into() }
    }
}
