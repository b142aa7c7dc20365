//! SQL for the shell of SQLite.
//!
//! The shell drops carriage returns, stops at NUL, and has commands that begin with a dot. So each statement
//! is one line without control characters. Columns have no types, so SQLite converts no value.

use std::collections::BTreeSet;

use super::collection::Collection;
use super::columns::Columns;
use crate::{Datum, cell, json};

pub(super) struct Table {
    /// One of [`identifiers`].
    pub(super) name: String,
    pub(super) columns: Columns,
}

impl Table {
    pub(super) fn create(&self, collection: &Collection, warnings: &mut Vec<String>) -> String {
        let mut names = vec![cell::KEY];
        names.extend(self.has_values().then_some(cell::VALUE));
        names.extend(self.columns.has_differing_values.then_some(cell::DIFFERS));
        names.extend(self.columns.fields.iter().map(String::as_str));
        let mut names = identifiers(&names, warnings);
        // Many timers have the empty name.
        if !matches!(collection, Collection::Timers) {
            names[0] += " TEXT PRIMARY KEY";
        }
        format!("CREATE TABLE {}({});\n", self.name, names.join(","))
    }

    pub(super) fn insert(&self, key: &Datum<'_>, value: &Datum<'_>, to: &mut Vec<u8>) {
        let fields = self.columns.split(value);
        ["INSERT INTO ", &self.name, " VALUES("]
            .iter()
            .for_each(|part| to.extend_from_slice(part.as_bytes()));
        literal(Some(key), to);
        if self.has_values() {
            to.push(b',');
            literal(fields.is_none().then_some(value), to);
        }
        if self.columns.has_differing_values {
            to.extend(if *value == Datum::Differs { b",1" } else { b",0" });
        }
        for field in fields.unwrap_or_else(|| vec![None; self.columns.fields.len()]) {
            to.push(b',');
            literal(field.map(|json| Datum::Json(json.into())).as_ref(), to);
        }
        to.extend(b");\n");
    }

    fn has_values(&self) -> bool {
        self.columns.has_whole_values || self.columns.has_binary_values
    }
}

/// Quoted names that SQLite accepts and distinguishes. A changed name never takes that of another.
pub(super) fn identifiers(names: &[&str], warnings: &mut Vec<String>) -> Vec<String> {
    let originals = BTreeSet::from_iter(names.iter().map(|name| name.to_ascii_lowercase()));
    let mut taken = BTreeSet::new();
    let identifier = |name: &&str| {
        let is_reserved = name.is_empty() || name.to_ascii_lowercase().starts_with("sqlite_");
        let stem = [if is_reserved { "_" } else { "" }, &name.replace(char::is_control, "_")].concat();
        let mut candidates = [stem.clone()].into_iter().chain((2..).map(|number| format!("{stem}_{number}")));
        let is_free = |it: &String| {
            let folded = it.to_ascii_lowercase();
            (it == name || !originals.contains(&folded)) && taken.insert(folded)
        };
        let free = candidates.find(is_free).expect("the names are finite");
        if free != *name {
            warnings.push(format!("{name:?} has the name {free:?} in SQL"));
        }
        format!("\"{}\"", free.replace('"', "\"\""))
    };
    names.iter().map(identifier).collect()
}

fn literal(datum: Option<&Datum<'_>>, to: &mut Vec<u8>) {
    match datum {
        None | Some(Datum::Differs) => to.extend(b"NULL"),
        Some(Datum::Bytes(bytes)) => blob(bytes, to),
        Some(Datum::Text(plain)) => text(plain, to),
        Some(Datum::Json(json)) => match &**json {
            "null" => to.extend(b"NULL"),
            "true" => to.push(b'1'),
            "false" => to.push(b'0'),
            json if let Some(plain) = json::text(json) => text(&plain, to),
            json if is_exact_number(json) => to.extend_from_slice(json.as_bytes()),
            json => text(json, to),
        },
    }
}

/// Whether it is an integer of 64 bits, or a float that keeps all its digits.
fn is_exact_number(json: &str) -> bool {
    if !json.contains(['.', 'e', 'E']) {
        return json.parse::<i64>().is_ok();
    }
    let digits = |number: &str| {
        let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
        mantissa.trim_matches(['-', '0', '.']).replace('.', "")
    };
    json.parse::<f64>().is_ok_and(|float| {
        float.is_normal() && json.len() <= f64::DIGITS as usize
            || digits(json) == digits(&format!("{float:e}"))
    })
}

fn text(text: &str, to: &mut Vec<u8>) {
    if text.bytes().fold(false, |found, byte| found | (byte < b' ')) {
        to.extend(b"CAST(");
        blob(text.as_bytes(), to);
        return to.extend(b" AS TEXT)");
    }
    for part in text.split('\'') {
        to.push(b'\'');
        to.extend_from_slice(part.as_bytes());
        to.push(b'\'');
    }
}

fn blob(bytes: &[u8], to: &mut Vec<u8>) {
    to.extend(b"X'");
    to.extend(
        bytes.iter().flat_map(|byte| [byte >> 4, byte & 15].map(|it| b"0123456789abcdef"[usize::from(it)])),
    );
    to.push(b'\'');
}
