//! The columns that the rows of a collection need.

use std::collections::BTreeMap;

use crate::{Datum, json};

/// Objects with more names are maps. SQLite takes 2,000 columns.
pub(super) const FIELDS_MAX: usize = 1990;

/// A row with a longer name of a field stays whole.
const NAME_BYTES_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Columns {
    /// In the order of their first appearance.
    pub(super) fields: Vec<String>,
    places: BTreeMap<String, usize>,
    pub(super) has_binary_keys: bool,
    /// Texts, or JSON that is not split.
    pub(super) has_whole_values: bool,
    pub(super) has_binary_values: bool,
    pub(super) has_differing_values: bool,
    /// The rows have too many fields, so none is split.
    pub(super) is_overfull: bool,
}

impl Columns {
    pub(super) fn add(&mut self, key: &Datum<'_>, value: &Datum<'_>) {
        self.has_binary_keys |= matches!(key, Datum::Bytes(_));
        match value {
            Datum::Json(_) if self.is_overfull || self.split(value).is_some() => {}
            Datum::Json(json) => {
                self.add_fields(json);
                self.has_whole_values |= self.split(value).is_none();
            }
            Datum::Text(_) => self.has_whole_values = true,
            Datum::Bytes(_) => self.has_binary_values = true,
            Datum::Differs => self.has_differing_values = true,
        }
    }

    /// The JSON for each of the fields. `None` if the columns would lose something: the value is no object,
    /// is empty, or has a field twice or without a column.
    pub(super) fn split<'a>(&self, value: &'a Datum<'_>) -> Option<Vec<Option<&'a str>>> {
        let Datum::Json(json) = value else { return None };
        let (mut cells, mut next) = (vec![None; self.fields.len()], 0);
        for (name, value) in json::fields(json) {
            let name = json::text(name)?;
            let is_next = self.fields.get(next).is_some_and(|field| *field == name);
            let place = if is_next { next } else { *self.places.get(&*name)? };
            if cells[place].replace(value).is_some() {
                return None;
            }
            next = place + 1;
        }
        (next > 0).then_some(cells)
    }

    fn add_fields(&mut self, json: &str) {
        for name in json::fields(json).filter_map(|(name, _)| json::text(name)) {
            if name.len() > NAME_BYTES_MAX || self.places.contains_key(&*name) {
                continue;
            }
            if self.fields.len() == FIELDS_MAX {
                (self.fields, self.places, self.is_overfull) = (Vec::new(), BTreeMap::new(), true);
                return;
            }
            self.places.insert(name.to_string(), self.fields.len());
            self.fields.push(name.into_owned());
        }
    }
}
