//! The flags that settle what a file leaves open.

use std::fmt::Display;
use std::str::FromStr;

use clap::{Args, value_parser};
use smr_rows::read::{BytesForm, Charset, DateOrder, Decimal, Dialect, Kind, Options, TimeUnit, Zone};

#[derive(Args, Clone)]
#[command(next_help_heading = "Reading the file")]
pub(super) struct Reading {
    /// The column or field with the keys; not needed for `key`, or for an export.
    #[arg(long, value_name = "COLUMN", conflicts_with = "via")]
    key_column: Option<String>,
    /// Read a column as this field; may be repeated.
    #[arg(long, value_name = "COLUMN=FIELD", value_parser = pair::<String>)]
    rename: Vec<(String, String)>,
    /// Leave a column out; may be repeated.
    #[arg(long, value_name = "COLUMN")]
    skip: Vec<String>,
    /// Give the default of the field in place of a null or an empty cell; may be repeated.
    #[arg(long, value_name = "COLUMN")]
    default_if_null: Vec<String>,
    /// Read a column as text, integer, number, decimal, boolean, date, date-time, local-date-time, bytes or
    /// json.
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = pair::<Kind>)]
    types: Vec<(String, Kind)>,
    /// The zone of times without an offset, such as Europe/Berlin or UTC; none keeps them without one.
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<Zone>,
    /// Read a number for a date or a time as seconds or milliseconds since 1970.
    #[arg(long, value_name = "UNIT")]
    unix_times: Option<TimeUnit>,
    /// How a text stands for bytes: base64, hex or text; not needed for bytea.
    #[arg(long, value_name = "FORM")]
    bytes: Option<BytesForm>,
    /// CSV: the program that has written it: spreadsheet, postgres-csv or postgres-text.
    #[arg(long, value_name = "NAME")]
    dialect: Option<Dialect>,
    /// CSV: the text that stands for null, such as NULL.
    #[arg(long, value_name = "TEXT")]
    null: Option<String>,
    /// CSV: the sign before a fraction, point or comma.
    #[arg(long, value_name = "SIGN")]
    decimal: Option<Decimal>,
    /// The order in 01/02/2024, dmy or mdy.
    #[arg(long, value_name = "ORDER")]
    dates: Option<DateOrder>,
    /// CSV: the sign between cells, or tab.
    #[arg(long, value_name = "SIGN", value_parser = separator)]
    separator: Option<u8>,
    /// CSV: the line with the names of the columns.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    header_line: Option<u64>,
    /// Leave out all lines after this one.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    last_line: Option<u64>,
    /// Such as windows-1252; not needed for UTF-8.
    #[arg(long, value_name = "LABEL")]
    encoding: Option<Charset>,
}

impl Reading {
    pub(super) fn options(&self) -> Options {
        let Reading { key_column, rename, skip, default_if_null, types, time_zone, null, .. } = self.clone();
        let Reading { unix_times, bytes, dialect, .. } = *self;
        let Reading { decimal, dates, separator, header_line, last_line, encoding, .. } = *self;
        Options {
            key_column,
            encoding,
            dialect,
            null,
            separator,
            header_line,
            last_line,
            decimal,
            dates,
            time_zone,
            unix_times,
            bytes,
            default_if_null,
            skip,
            rename,
            types,
        }
    }
}

fn pair<T: FromStr<Err: Display>>(text: &str) -> Result<(String, T), String> {
    match text.rsplit_once('=').map(|(column, value)| (column.trim(), value.trim())) {
        None | Some(("", _) | (_, "")) => Err("say the column, `=` and the value".to_owned()),
        Some((column, value)) => Ok((column.to_owned(), value.parse().map_err(|why| format!("{why}"))?)),
    }
}

fn separator(text: &str) -> Result<u8, &'static str> {
    match text.to_ascii_lowercase().as_bytes() {
        b"tab" | b"\\t" | b"\t" => Ok(b'\t'),
        b"comma" => Ok(b','),
        b"semicolon" => Ok(b';'),
        [sign] if sign.is_ascii_punctuation() && *sign != b'"' => Ok(*sign),
        _ => Err("say one sign such as ';', or tab"),
    }
}
