//! Finds the stored fields that a type does not know, from the values that it decodes and encodes again. It
//! also names the [absent](super::absent) ones.
//!
//! A field that does not come back may be known nevertheless: an encoder may omit empty values, or use
//! another name. And the keys of a map are data of users, not fields. So the type gets changed copies of the
//! first row with each such field:
//!
//! | question | change | yes, if |
//! | --- | --- | --- |
//! | Is the field known? | its value is [`PROBE`] | the type refuses that, or encodes it |
//! | Is the object a map? | a member is repeated under that key | the type encodes both alike |

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::absent::{Part, Schemas, each_absent};

const PROBE: &str = "smrcloud-probe";

/// Most fields of a collection that are named. Further ones count together, as [`OTHERS`].
const FIELDS_MAX: usize = 64;

const OTHERS: &str = "...";

/// Most absent fields of a collection that are noted.
const ABSENT_MAX: usize = 256;

/// Most answers of each kind that are kept. Beyond them, the type is not asked.
const ANSWERS_MAX: usize = 4096;

const NAME_CHARS_MAX: usize = 64;

/// The unknown and the absent fields of one collection.
pub(super) struct Fields<F> {
    /// Decodes a value with the type, and encodes it. `None` if the type refuses it.
    encode_again: F,
    /// Of a row. It is null if the collection has none.
    schema: Value,
    /// By the name of an object.
    is_map: BTreeMap<String, bool>,
    /// By the name of a field.
    is_known: BTreeMap<String, bool>,
    rows: BTreeMap<String, u64>,
    absent: BTreeSet<String>,
}

impl<F: Fn(Vec<u8>) -> Option<Vec<u8>>> Fields<F> {
    pub(super) fn new(encode_again: F, schema: Value) -> Fields<F> {
        let (is_map, is_known) = (BTreeMap::new(), BTreeMap::new());
        Fields { encode_again, schema, is_map, is_known, rows: BTreeMap::new(), absent: BTreeSet::new() }
    }

    /// Counts a row, which the type has encoded `again`.
    pub(super) fn compare(&mut self, stored: &[u8], again: &[u8]) {
        if stored == again && self.schema.is_null() {
            return;
        }
        let [Ok(row), Ok(again)] = [stored, again].map(serde_json::from_slice::<Value>) else { return };
        let mut unknown = BTreeSet::new();
        each_missing(&row, &again, &mut Vec::new(), &mut |path| {
            let name = self.name(&row, path);
            if !answer(&mut self.is_known, &name, || is_known(&self.encode_again, &row, path)) {
                let is_named = self.rows.len() + unknown.len() < FIELDS_MAX || self.rows.contains_key(&name);
                unknown.insert(if is_named { name } else { OTHERS.to_owned() });
            }
        });
        unknown.into_iter().for_each(|name| *self.rows.entry(name).or_default() += 1);
        self.note_absent(&row, &again);
    }

    /// The fields of the type that some row lacks.
    pub(super) fn absent(&self) -> impl Iterator<Item = &String> {
        self.absent.iter()
    }

    /// Each field, with the number of rows that have it.
    pub(super) fn unknown(self) -> impl Iterator<Item = (String, u64)> {
        self.rows.into_iter()
    }

    fn note_absent(&mut self, row: &Value, again: &Value) {
        let mut absent = Vec::new();
        each_absent(row, again, &Schemas::of_row(&self.schema), &mut Vec::new(), &mut |object, field| {
            absent.push((object.to_vec(), String::from_iter(field.chars().take(NAME_CHARS_MAX))));
        });
        for (object, field) in absent {
            let name = if object.is_empty() { field } else { format!("{}.{field}", self.name(row, &object)) };
            if self.absent.len() < ABSENT_MAX {
                self.absent.insert(name);
            }
        }
    }

    fn name(&mut self, row: &Value, path: &[Part<'_>]) -> String {
        let mut name = String::new();
        for (depth, part) in path.iter().enumerate() {
            let Part::Key(key) = part else {
                name.push_str("[]");
                continue;
            };
            let is_map =
                answer(&mut self.is_map, &name, || is_map(&self.encode_again, row, &path[..depth], key));
            name.extend((depth > 0).then_some('.'));
            name.extend(if is_map { "*" } else { key }.chars().take(NAME_CHARS_MAX));
        }
        name
    }
}

fn answer(answers: &mut BTreeMap<String, bool>, name: &str, ask: impl FnOnce() -> bool) -> bool {
    match answers.get(name) {
        Some(answer) => *answer,
        None => answers.len() < ANSWERS_MAX && *answers.entry(name.to_owned()).or_insert(ask()),
    }
}

fn each_missing<'a>(
    stored: &'a Value,
    again: &Value,
    path: &mut Vec<Part<'a>>,
    found: &mut impl FnMut(&[Part<'a>]),
) {
    let mut visit = |part, stored, again| {
        path.push(part);
        match again {
            Some(again) => each_missing(stored, again, path, found),
            None => found(path),
        }
        path.pop();
    };
    match (stored, again) {
        (Value::Object(stored), Value::Object(again)) => {
            stored.iter().for_each(|(key, value)| visit(Part::Key(key), value, again.get(key)));
        }
        (Value::Array(stored), Value::Array(again)) => {
            for (index, (item, again)) in stored.iter().zip(again).enumerate() {
                visit(Part::Item(index), item, Some(again));
            }
        }
        _ => {}
    }
}

fn is_known(encode_again: impl Fn(Vec<u8>) -> Option<Vec<u8>>, row: &Value, field: &[Part<'_>]) -> bool {
    let again = changed(encode_again, row, field, |value| *value = PROBE.into());
    again.is_none_or(|mut again| at(&mut again, field).is_some() || again.to_string().contains(PROBE))
}

fn is_map(
    encode_again: impl Fn(Vec<u8>) -> Option<Vec<u8>>,
    row: &Value,
    object: &[Part<'_>],
    key: &str,
) -> bool {
    match changed(encode_again, row, object, |object| object[PROBE] = object[key].clone()) {
        Some(mut again) => at(&mut again, object).is_some_and(|object| {
            object.get(PROBE).is_some_and(|copy| object.get(key).is_none_or(|member| member == copy))
        }),
        // A map with keys such as numbers and dates, or a record that forbids further fields.
        None => key.starts_with(char::is_numeric) || !key.chars().all(|it| it.is_alphanumeric() || it == '_'),
    }
}

/// The row as the type encodes it after a change at `path`.
fn changed(
    encode_again: impl Fn(Vec<u8>) -> Option<Vec<u8>>,
    row: &Value,
    path: &[Part<'_>],
    change: impl FnOnce(&mut Value),
) -> Option<Value> {
    let mut row = row.clone();
    change(at(&mut row, path)?);
    serde_json::from_slice(&encode_again(row.to_string().into())?).ok()
}

fn at<'a>(value: &'a mut Value, path: &[Part<'_>]) -> Option<&'a mut Value> {
    path.iter().try_fold(value, |value, part| match part {
        Part::Key(key) => value.get_mut(key),
        Part::Item(index) => value.get_mut(index),
    })
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use serde_json::json;

    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Patient {
        #[serde(alias = "surname", skip_serializing_if = "String::is_empty")]
        name: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        children: Vec<Patient>,
        contacts: BTreeMap<String, Patient>,
        beds: BTreeMap<u32, Patient>,
    }

    #[expect(clippy::needless_pass_by_value, reason = "`Fields` takes such a function")]
    fn again(row: Vec<u8>) -> Option<Vec<u8>> {
        serde_json::to_vec(&serde_json::from_slice::<Patient>(&row).ok()?).ok()
    }

    #[test]
    fn a_field_is_absent_if_the_type_fills_it_in_or_its_schema_has_it() {
        let child = json!({"anyOf": [{"$ref": "#"}, {"type": "null"}]});
        let schema = json!({"$ref": "#", "properties": {"name": {}, "children": {"items": child}}});
        let row = br#"{"name":"Li","contacts":{},"children":[{"contacts":{},"beds":{},"children":[]}]}"#;
        let mut fields = Fields::new(again, schema);
        fields.compare(row, &again(row.to_vec()).unwrap());
        assert_eq!(Vec::from_iter(fields.absent()), ["beds", "children[].name"]);
    }

    fn unknown(rows: impl IntoIterator<Item = Value>) -> Value {
        let mut fields = Fields::new(again, Value::Null);
        for row in rows.into_iter().map(|row| row.to_string().into_bytes()) {
            fields.compare(&row, &again(row.clone()).unwrap());
        }
        fields.unknown().collect()
    }

    #[test]
    fn a_field_counts_once_for_each_row_also_if_it_is_empty() {
        let rows =
            [json!({"allergies": [], "children": [{"age": 1}, {"age": 2}]}), json!({"allergies": ["nuts"]})];
        assert_eq!(unknown(rows), json!({"allergies": 2, "children[].age": 1}));
    }

    #[test]
    fn a_field_that_the_type_omits_or_renames_is_known() {
        assert_eq!(unknown([json!({"name": "", "children": []}), json!({"surname": "Li"})]), json!({}));
    }

    #[test]
    fn the_keys_of_maps_are_not_named() {
        let row = |name: &str, bed: &str| json!({"contacts": {name: {"age": 1}}, "beds": {bed: {"age": 1}}});
        assert_eq!(
            unknown([row("ann", "1"), row("bob", "2")]),
            json!({"beds.*.age": 2, "contacts.*.age": 2})
        );
    }

    #[test]
    fn fields_beyond_the_limit_count_together() {
        let unknown = unknown((0..FIELDS_MAX + 9).map(|number| json!({format!("f{number}"): 1})));
        assert_eq!(unknown[OTHERS], 9);
    }
}
