//! What a caller states about an input, and why an input is unreadable.

use std::io;
use std::str::FromStr;

use encoding_rs::Encoding;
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
    pub separator: Option<u8>,
    pub header_line: Option<u64>,
    pub last_line: Option<u64>,
    pub decimal: Option<Decimal>,
    pub dates: Option<DateOrder>,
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

    /// The columns that `--skip`, `--rename` and `--type` name.
    pub(super) fn columns(&self) -> impl Iterator<Item = &String> {
        let renamed = self.rename.iter().map(|(column, _)| column);
        self.skip.iter().chain(renamed).chain(self.types.iter().map(|(column, _)| column))
    }

    /// The rows of an export stay as they are.
    pub(super) fn refuse_columns(&self) -> Result<(), Error> {
        if self.columns().next().is_none() {
            return Ok(());
        }
        let help = "leave out --skip, --rename and --type, or add --key-column for plain rows";
        Err(Error::new("it is read as an export, whose rows stay as they are", help))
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
    Boolean,
    Date,
    DateTime,
    Json,
}

const KINDS: [(&str, Kind); 7] = [
    ("text", Kind::Text),
    ("integer", Kind::Integer),
    ("number", Kind::Number),
    ("boolean", Kind::Boolean),
    ("date", Kind::Date),
    ("date-time", Kind::DateTime),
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
        let found = KINDS.iter().find(|(name, _)| is_same_name(name, text));
        found.map(|(_, kind)| *kind).ok_or("say text, integer, number, boolean, date, date-time or json")
    }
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
