//! CSV after RFC 4180, in UTF-8.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::columns::Columns;
use crate::{Datum, cell, json};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Audience {
    /// Also an import. See [`cell`].
    Spreadsheet,
    /// It gets each text unchanged, and cannot distinguish it from a number or from JSON.
    Program,
}

impl Audience {
    pub(super) fn header(self, columns: &Columns, to: &mut Vec<u8>) {
        // Excel needs the mark to read UTF-8. An import takes the other name as that of a plain column.
        let key = match self {
            Audience::Spreadsheet => ["\u{feff}", cell::KEY].concat(),
            Audience::Program => (0..)
                .map(|count| format!("key{}", "_".repeat(count)))
                .find(|it| !columns.fields.contains(it))
                .expect("the fields are finite"),
        };
        to.extend(key.bytes());
        for name in further(columns, [cell::KEY_BASE64, cell::VALUE, cell::VALUE_BASE64, cell::DIFFERS]) {
            to.push(b',');
            to.extend(name.bytes());
        }
        for field in &columns.fields {
            to.push(b',');
            self.text(field, to);
        }
        to.extend(b"\r\n");
    }

    pub(super) fn row(self, columns: &Columns, key: &Datum<'_>, value: &Datum<'_>, to: &mut Vec<u8>) {
        let fields = columns.split(value);
        let is_binary = |datum: &&Datum<'_>| matches!(datum, Datum::Bytes(_));
        let cells = [
            Some(key).filter(is_binary),
            Some(value).filter(|it| fields.is_none() && matches!(it, Datum::Json(_) | Datum::Text(_))),
            Some(value).filter(is_binary),
            Some(value).filter(|it| matches!(it, Datum::Differs)),
        ];
        self.cell(Some(key).filter(|key| !is_binary(key)), to);
        for cell in further(columns, cells) {
            to.push(b',');
            self.cell(cell, to);
        }
        for field in fields.unwrap_or_else(|| vec![None; columns.fields.len()]) {
            to.push(b',');
            self.cell(field.map(|json| Datum::Json(json.into())).as_ref(), to);
        }
        to.extend(b"\r\n");
    }

    fn cell(self, datum: Option<&Datum<'_>>, to: &mut Vec<u8>) {
        match datum {
            None => {}
            Some(Datum::Text(text)) => self.text(text, to),
            Some(Datum::Json(json)) if let Some(text) = json::text(json) => self.text(&text, to),
            Some(Datum::Json(json)) if self == Audience::Program && json == "null" => {}
            Some(Datum::Json(json)) => quote(&cell::of_json(json), to),
            Some(Datum::Bytes(bytes)) => self.text(&BASE64_STANDARD.encode(bytes), to),
            Some(Datum::Differs) => quote("true", to),
        }
    }

    fn text(self, text: &str, to: &mut Vec<u8>) {
        match self {
            Audience::Spreadsheet => quote(&cell::of_text(text), to),
            Audience::Program => quote(text, to),
        }
    }
}

/// Those of the four optional columns that a row needs.
fn further<T>(columns: &Columns, all: [T; 4]) -> impl Iterator<Item = T> {
    let needed = [
        columns.has_binary_keys,
        columns.has_whole_values,
        columns.has_binary_values,
        columns.has_differing_values,
    ];
    all.into_iter().zip(needed).filter_map(|(column, is_needed)| is_needed.then_some(column))
}

fn quote(cell: &str, to: &mut Vec<u8>) {
    let is_special = |byte| (byte < b' ') | matches!(byte, b'"' | b',' | b';');
    if !cell.bytes().fold(cell.is_empty() || cell.ends_with(' '), |found, byte| found | is_special(byte)) {
        return to.extend_from_slice(cell.as_bytes());
    }
    for part in cell.split('"') {
        to.push(b'"');
        to.extend_from_slice(part.as_bytes());
        to.push(b'"');
    }
}
