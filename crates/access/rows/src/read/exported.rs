//! CSV that `smrcloud export` has written. Each cell shows its type, so it needs no schema.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::checked::{Collector, Entry, Object};
use super::header::Header;
use super::number;
use super::options::{Decimal, Error};
use super::record::Record;
use super::records::Records;
use crate::cell;

pub(super) const DIFFERS: &str = "it has no value, because the replicas differed on it";

pub(super) fn read(mut records: Records<'_>, header: &Header, rows: &mut Collector<'_>) -> Result<(), Error> {
    while let Some(record) = records.next()? {
        rows.add(record.line, entry(header, &record))?;
    }
    if records.text.lacks_end { Err(cut_off()) } else { Ok(()) }
}

pub(super) fn cut_off() -> Error {
    let help = "export again; if the file is complete, add a line end to it";
    Error::new("its last line has no end, so the export may have been cut off", help)
}

fn entry(header: &Header, record: &Record) -> Result<Entry, String> {
    header.check_width(record)?;
    if smr_text::unmarked(&record.cells[0]) == cell::KEY {
        return Err("it repeats the header".to_owned());
    }
    let (mut key, mut value, mut object) = (None, None, Object::default());
    for (name, text) in header.names.cells.iter().zip(&record.cells).filter(|(_, text)| !text.is_empty()) {
        match name.as_str() {
            cell::KEY => key = Some(cell::to_text(text).as_bytes().to_vec()),
            cell::KEY_BASE64 => key = Some(bytes(&cell::to_text(text))?),
            cell::VALUE => cell::to_json(as_exported(text)?, value.insert(Vec::new())),
            cell::VALUE_BASE64 => value = Some(bytes(&cell::to_text(text))?),
            cell::DIFFERS => return Err(DIFFERS.to_owned()),
            field => cell::to_json(as_exported(text)?, object.field(&cell::to_text(field))),
        }
    }
    if value.is_some() && !object.is_empty() {
        return Err("it has both a whole value and fields".to_owned());
    }
    Ok(Entry { key: key.ok_or("its key is empty")?, value: value.unwrap_or_else(|| object.finish()) })
}

/// A spreadsheet saves booleans and numbers in its own way. An export guards each text that looks like these.
fn as_exported(cell: &str) -> Result<&str, String> {
    match cell {
        "TRUE" | "WAHR" | "VRAI" | "VERDADERO" => Ok("true"),
        "FALSE" | "FALSCH" | "FAUX" | "FALSO" => Ok("false"),
        _ if cell.contains(',')
            && [Decimal::Comma, Decimal::Point].into_iter().any(|way| number::read(cell, way).is_some()) =>
        {
            Err(format!(
                "the number {cell} has a comma; write it like 1234.5, or as text after an apostrophe"
            ))
        }
        _ => Ok(cell),
    }
}

pub(super) fn bytes(base64: &str) -> Result<Vec<u8>, &'static str> {
    BASE64_STANDARD.decode(base64).map_err(|_| "its Base64 is malformed")
}
