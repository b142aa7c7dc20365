//! The fields of a row, as far as a JSON Schema states them.

use std::collections::BTreeMap;

use serde_json::Value;
use smr_text::shell;
use smr_text::words::nearest;

use super::options::{Kind, is_same_name};

/// Most parts of a schema that are visited for one field. References may form a circle.
const PARTS_MAX: usize = 256;

pub(super) struct Schema {
    pub(super) fields: Vec<Field>,
    /// Whether a row may have other fields.
    pub(super) is_open: bool,
    /// Whether a value is no object. It is then the only field.
    pub(super) is_bare: bool,
    /// Of a row.
    pub(super) whole: Type,
    /// They refer to each other by their places, since they may form a circle.
    types: Vec<Type>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) is_required: bool,
    pub(super) of: Type,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Type {
    /// `None` if it may have several.
    pub(super) kind: Option<Kind>,
    pub(super) takes_null: bool,
    properties: BTreeMap<String, usize>,
    /// Of the items of a list, or the values of a map.
    others: Option<usize>,
}

impl Schema {
    pub(super) fn of(root: &Value) -> Schema {
        let mut types = Types { root, all: Vec::new(), places: BTreeMap::new() };
        let whole = types.of(root);
        let only = if let [only] = choices(root, root)[..] { only } else { &Value::Null };
        let (fields, is_open, is_bare) = match (only["properties"].as_object(), whole.kind) {
            (Some(properties), kind) if kind != Some(Kind::Bytes) => {
                let required = only["required"].as_array().map_or(&[][..], Vec::as_slice);
                let fields = properties.iter().map(|(name, schema)| Field {
                    name: name.clone(),
                    is_required: required.iter().any(|it| it == name),
                    of: types.of(schema),
                });
                let is_open = matches!(only["additionalProperties"], Value::Bool(true) | Value::Object(_));
                (fields.collect(), is_open, false)
            }
            (_, Some(kind)) if !only.is_null() && (kind == Kind::Bytes || only["type"] != "object") => {
                (vec![Field { name: "value".to_owned(), is_required: true, of: whole.clone() }], false, true)
            }
            _ => (Vec::new(), true, false),
        };
        Schema { fields, is_open, is_bare, whole, types: types.all }
    }

    /// The type of a property of `whole`, or without a name that of its items.
    pub(super) fn part(&self, whole: &Type, name: Option<&str>) -> Option<&Type> {
        let place = name.and_then(|name| whole.properties.get(name).copied()).or(whole.others)?;
        Some(&self.types[place])
    }

    pub(super) fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name).or_else(|| {
            let mut similar = self.fields.iter().filter(|field| is_same_name(&field.name, name));
            similar.next().filter(|_| similar.next().is_none())
        })
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.fields.iter().map(|field| field.name.as_str()).collect()
    }

    /// The advice for a column that is no field.
    pub(super) fn advice(&self, column: &str) -> String {
        let renamed = format!("{column}={}", nearest(column, &self.names()).unwrap_or("FIELD"));
        format!("add --rename {} or --skip {}", shell::quoted(&renamed), shell::quoted(column))
    }
}

/// Reads each nested part of a schema once.
struct Types<'a> {
    root: &'a Value,
    all: Vec<Type>,
    places: BTreeMap<*const Value, usize>,
}

impl<'a> Types<'a> {
    fn of(&mut self, schema: &'a Value) -> Type {
        let (mut kinds, mut found, mut nested) = (Vec::new(), Type::default(), Vec::new());
        for choice in choices(self.root, schema) {
            for name in types(choice) {
                found.takes_null |= name == "null";
                kinds.extend((name != "null").then(|| kind_of(name, choice["format"].as_str())));
            }
            let has_parts =
                ["properties", "items", "additionalProperties"].iter().any(|it| choice[it].is_object());
            nested.extend(has_parts.then_some(choice));
        }
        found.kind = common(&kinds);
        if let [only] = nested[..] {
            for (name, part) in only["properties"].as_object().into_iter().flatten() {
                found.properties.insert(name.clone(), self.place(part));
            }
            let others =
                [&only["items"], &only["additionalProperties"]].into_iter().find(|it| it.is_object());
            found.others = others.map(|part| self.place(part));
        }
        found
    }

    fn place(&mut self, part: &'a Value) -> usize {
        let next = self.all.len();
        let place = *self.places.entry(std::ptr::from_ref(part)).or_insert(next);
        if place == next {
            self.all.push(Type::default());
            self.all[place] = self.of(part);
        }
        place
    }
}

/// The kind that fits each of several alternatives.
fn common(kinds: &[Option<Kind>]) -> Option<Kind> {
    let covers = |wide: Kind, kind: &Option<Kind>| match (wide, *kind) {
        (Kind::Number | Kind::Decimal, Some(Kind::Integer | Kind::Number)) => true,
        (Kind::Base64, Some(Kind::Bytes)) => true,
        (Kind::Bytes, Some(Kind::Utf8 | Kind::Text | Kind::Json)) => true,
        _ => *kind == Some(wide),
    };
    kinds.iter().flatten().copied().find(|wide| kinds.iter().all(|kind| covers(*wide, kind)))
}

/// The plain schemas behind references and alternatives.
fn choices<'a>(root: &'a Value, schema: &'a Value) -> Vec<&'a Value> {
    let (mut left, mut found) = (vec![schema], Vec::new());
    for _ in 0..PARTS_MAX {
        let Some(part) = left.pop() else { return found };
        let referred = part["$ref"].as_str().and_then(|name| root.pointer(name.strip_prefix('#')?));
        let listed = ["anyOf", "oneOf", "allOf"].iter().find_map(|keyword| part[keyword].as_array());
        match (referred, listed) {
            (Some(referred), _) => left.push(referred),
            (_, Some(listed)) if part["type"].is_null() => left.extend(listed),
            _ => found.push(part),
        }
    }
    Vec::new()
}

fn types(schema: &Value) -> Vec<&str> {
    let of = |value: &Value| match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) | Value::Object(_) => "object",
    };
    match (&schema["type"], &schema["enum"]) {
        (Value::String(name), _) => vec![name],
        (Value::Array(names), _) => names.iter().filter_map(Value::as_str).collect(),
        (_, Value::Array(values)) => values.iter().map(of).collect(),
        _ => vec![schema.get("const").map_or("any", of)],
    }
}

fn kind_of(name: &str, format: Option<&str>) -> Option<Kind> {
    Some(match (name, format) {
        ("string", Some("date")) => Kind::Date,
        ("string", Some("date-time")) => Kind::DateTime,
        ("string", Some("local-date-time" | "date-time-local" | "partial-date-time")) => Kind::LocalDateTime,
        ("string", Some("byte" | "base64")) => Kind::Base64,
        ("string", Some("binary")) => Kind::Utf8,
        (_, Some("binary")) => Kind::Bytes,
        (_, Some("decimal")) => Kind::Decimal,
        ("string", _) => Kind::Text,
        ("integer", _) => Kind::Integer,
        ("number", _) => Kind::Number,
        ("boolean", _) => Kind::Boolean,
        ("array" | "object", _) => Kind::Json,
        _ => return None,
    })
}
