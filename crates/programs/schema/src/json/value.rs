//! A JSON value whose numbers have all their digits.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use serde_json::{Error, Value};

use super::{Exact, NumberBytes};

/// Equal values are equal as Rust values. It is displayed in the stored form.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "the types of JSON")]
pub enum Json {
    Null,
    Bool(bool),
    /// In its stored form.
    Number(String),
    String(String),
    Array(Vec<Json>),
    Object(BTreeMap<String, Json>),
}

impl Json {
    /// Reads a text of at most 127 levels.
    ///
    /// # Errors
    /// It is malformed, or its numbers are too long.
    pub fn parse(text: &[u8]) -> Result<Json, Error> {
        Json::parse_counting(text, &mut NumberBytes::default())
    }

    /// Reads one of several texts that share the limit of their numbers. A malformed text counts too.
    pub(crate) fn parse_counting(text: &[u8], bytes: &mut NumberBytes) -> Result<Json, Error> {
        let (indexed, numbers) = Exact::extract(text, bytes)?;
        Ok(Json::of(serde_json::from_slice(&indexed)?, &numbers))
    }

    pub(crate) fn object<'a>(fields: impl IntoIterator<Item = (&'a str, Json)>) -> Json {
        Json::Object(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// The field of an object.
    pub(crate) fn get(&self, name: &str) -> Option<&Json> {
        self.fields()?.get(name)
    }

    pub(crate) fn fields(&self) -> Option<&BTreeMap<String, Json>> {
        if let Json::Object(fields) = self { Some(fields) } else { None }
    }

    pub(crate) fn items(&self) -> Option<&[Json]> {
        if let Json::Array(items) = self { Some(items) } else { None }
    }

    pub(crate) fn text(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    pub(crate) fn number(&self) -> Option<&str> {
        if let Json::Number(digits) = self { Some(digits) } else { None }
    }

    fn of(indexed: Value, numbers: &Exact) -> Json {
        match indexed {
            Value::Null => Json::Null,
            Value::Bool(is) => Json::Bool(is),
            Value::Number(index) => Json::Number(numbers.get(index.as_u64()).to_owned()),
            Value::String(text) => Json::String(text),
            Value::Array(items) => {
                Json::Array(items.into_iter().map(|item| Json::of(item, numbers)).collect())
            }
            Value::Object(fields) => Json::Object(
                fields.into_iter().map(|(name, value)| (name, Json::of(value, numbers))).collect(),
            ),
        }
    }
}

impl Display for Json {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let comma = |index| if index == 0 { "" } else { "," };
        let quoted = |text: &str| Value::from(text).to_string();
        match self {
            Json::Null => f.write_str("null"),
            Json::Bool(is) => write!(f, "{is}"),
            Json::Number(digits) => f.write_str(digits),
            Json::String(text) => f.write_str(&quoted(text)),
            Json::Array(items) => {
                f.write_str("[")?;
                items.iter().enumerate().try_for_each(|(index, item)| write!(f, "{}{item}", comma(index)))?;
                f.write_str("]")
            }
            Json::Object(fields) => {
                f.write_str("{")?;
                for (index, (name, value)) in fields.iter().enumerate() {
                    write!(f, "{}{}:{value}", comma(index), quoted(name))?;
                }
                f.write_str("}")
            }
        }
    }
}
