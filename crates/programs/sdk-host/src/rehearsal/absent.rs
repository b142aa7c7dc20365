//! Finds the fields that a type has and a stored value lacks. A renamed field is one of them.
//!
//! The type shows a field with a default when it encodes the value again. An optional field may appear only
//! in its schema.

use std::collections::BTreeSet;

use serde_json::Value;

/// A part of the path to a field.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    Key(&'a str),
    Item(usize),
}

/// The schemas that apply to one part of a row.
pub(super) struct Schemas<'a> {
    root: &'a Value,
    all: Vec<&'a Value>,
}

impl<'a> Schemas<'a> {
    pub(super) fn of_row(root: &'a Value) -> Schemas<'a> {
        Schemas::resolved(root, vec![root])
    }

    /// Follows references and choices. The schema comes from a program, and its references may form a circle.
    fn resolved(root: &'a Value, mut open: Vec<&'a Value>) -> Schemas<'a> {
        let (mut all, mut followed) = (Vec::new(), BTreeSet::new());
        while let Some(schema) = open.pop() {
            let target = schema["$ref"].as_str().filter(|target| followed.insert(*target));
            open.extend(target.and_then(|target| root.pointer(target.strip_prefix('#')?)));
            open.extend(
                ["anyOf", "oneOf", "allOf"].iter().filter_map(|key| schema[key].as_array()).flatten(),
            );
            all.push(schema);
        }
        Schemas { root, all }
    }

    fn within(&self, part: Part<'_>) -> Schemas<'a> {
        let inner = |schema: &&'a Value| match part {
            Part::Key(key) => schema["properties"].get(key).or_else(|| schema.get("additionalProperties")),
            Part::Item(index) => schema["prefixItems"].get(index).or_else(|| schema.get("items")),
        };
        Schemas::resolved(self.root, self.all.iter().filter_map(inner).collect())
    }

    fn properties(&self) -> impl Iterator<Item = &String> {
        self.all.iter().filter_map(|schema| schema["properties"].as_object()).flat_map(|named| named.keys())
    }
}

/// Calls `found` with the path of an object in `stored`, and a field that it lacks.
pub(super) fn each_absent<'a>(
    stored: &'a Value,
    again: &Value,
    schemas: &Schemas<'_>,
    path: &mut Vec<Part<'a>>,
    found: &mut impl FnMut(&[Part<'a>], &str),
) {
    if let (Value::Object(stored), Value::Object(again)) = (stored, again) {
        let fields = again.keys().chain(schemas.properties());
        fields.filter(|field| !stored.contains_key(*field)).for_each(|field| found(path, field));
    }
    let mut visit = |part, stored: &'a Value, again: &Value| {
        if stored.is_object() || stored.is_array() {
            path.push(part);
            each_absent(stored, again, &schemas.within(part), path, found);
            path.pop();
        }
    };
    match stored {
        Value::Object(fields) => {
            fields.iter().for_each(|(key, value)| visit(Part::Key(key), value, &again[key]));
        }
        Value::Array(items) => {
            items.iter().enumerate().for_each(|(index, item)| visit(Part::Item(index), item, &again[index]));
        }
        _ => {}
    }
}
