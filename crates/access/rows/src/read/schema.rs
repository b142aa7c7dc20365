//! The fields of a row, as far as a JSON Schema states them.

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
}

#[derive(Clone, Debug, Default)]
pub(super) struct Field {
    pub(super) name: String,
    /// `None` if it may have several.
    pub(super) kind: Option<Kind>,
    pub(super) is_required: bool,
    pub(super) takes_null: bool,
}

impl Schema {
    pub(super) fn of(root: &Value) -> Schema {
        let whole = Field { is_required: true, ..Field::of("value", root, root) };
        let [only] = choices(root, root)[..] else { return Schema::open() };
        let Some(properties) = only["properties"].as_object() else {
            return match whole.kind.is_some() && only["type"] != "object" {
                true => Schema { fields: vec![whole], is_open: false, is_bare: true },
                false => Schema::open(),
            };
        };
        let required = only["required"].as_array().map_or(&[][..], Vec::as_slice);
        let field = |(name, schema): (&String, _)| Field {
            is_required: required.iter().any(|it| it == name),
            ..Field::of(name, root, schema)
        };
        let is_open = matches!(only["additionalProperties"], Value::Bool(true) | Value::Object(_));
        Schema { fields: properties.iter().map(field).collect(), is_open, is_bare: false }
    }

    fn open() -> Schema {
        Schema { fields: Vec::new(), is_open: true, is_bare: false }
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

impl Field {
    fn of(name: &str, root: &Value, schema: &Value) -> Field {
        let (mut kinds, mut takes_null) = (Vec::new(), false);
        for choice in choices(root, schema) {
            for name in types(choice) {
                takes_null |= name == "null";
                kinds.extend((name != "null").then(|| kind_of(name, choice["format"].as_str())));
            }
        }
        kinds.dedup();
        let kind = match kinds[..] {
            [only] => only,
            [Some(Kind::Integer | Kind::Number), Some(Kind::Integer | Kind::Number)] => Some(Kind::Number),
            _ => None,
        };
        Field { name: name.to_owned(), kind, is_required: false, takes_null }
    }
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
        ("string", Some("date-time" | "date-time-local" | "partial-date-time")) => Kind::DateTime,
        ("string", _) => Kind::Text,
        ("integer", _) => Kind::Integer,
        ("number", _) => Kind::Number,
        ("boolean", _) => Kind::Boolean,
        ("array" | "object", _) => Kind::Json,
        _ => return None,
    })
}
