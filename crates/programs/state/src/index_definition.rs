//! The definition of an index, as the name of its container.

pub(super) mod json;
mod scalar;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::json::{FieldDefault, JsonField, JsonRange};
pub use self::scalar::TextOrder;

/// Most bytes of the encoded fields and the key of a row in an index.
pub const INDEX_KEY_BYTES_MAX: usize = 1 << 10;

/// Encodes the fields of an encoded key and value. No result is a prefix of another one.
pub(super) type Fields = Box<dyn Fn(&[u8], &[u8]) -> Result<Option<Encoded>, Reason> + Send + Sync>;

/// The fields of a row.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Encoded {
    pub(super) bytes: Vec<u8>,
    pub(super) has_null: bool,
}

/// Marks an entry with a null, in the length of its fields.
pub(super) const HAS_NULL: u16 = 1 << 15;

/// Begins the name of the container. The definition follows as JSON.
const PREFIX: &str = "\0index";

/// All that a state records of an index. One with another definition is another index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IndexDefinition {
    /// The container of its rows.
    pub table: String,
    /// Among the indexes of that table.
    pub name: String,
    /// Whether rows must differ in their fields.
    pub is_unique: bool,
    /// Empty for a Rust program, which has a function.
    pub fields: Vec<JsonField>,
}

/// A definition as the name of its container has it.
#[derive(Serialize, Deserialize)]
struct Name(
    String,
    String,
    bool,
    Vec<(String, TextOrder)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")] Vec<Vec<FieldDefault>>,
);

impl IndexDefinition {
    pub(super) fn new(table: &str, name: &str) -> IndexDefinition {
        IndexDefinition {
            table: table.to_owned(),
            name: name.to_owned(),
            is_unique: false,
            fields: Vec::new(),
        }
    }

    /// `None` if the container is no index.
    #[must_use]
    pub fn of_container(container: &str) -> Option<IndexDefinition> {
        let Name(table, name, is_unique, fields, defaults) =
            serde_json::from_str(container.strip_prefix(PREFIX)?).ok()?;
        let fields = fields.into_iter().zip(defaults.into_iter().chain(std::iter::repeat(Vec::new())));
        let fields =
            fields.map(|((pointer, order), defaults)| JsonField { pointer, order, defaults }).collect();
        Some(IndexDefinition { table, name, is_unique, fields })
    }

    /// The key of the row of an entry. `None` if it is no entry of an index.
    #[must_use]
    pub fn row_key<'a>(key: &'a [u8], value: &[u8]) -> Option<&'a [u8]> {
        key.get(usize::from(u16::from_le_bytes(value.try_into().ok()?) & !HAS_NULL)..)
    }

    pub(super) fn container(&self) -> String {
        let has_defaults = self.fields.iter().any(|field| !field.defaults.is_empty());
        self.with(self.fields.iter().filter(|_| has_defaults).map(|field| field.defaults.clone()).collect())
    }

    /// The container that it would have without defaults.
    pub(super) fn without_defaults(&self) -> String {
        self.with(Vec::new())
    }

    fn with(&self, defaults: Vec<Vec<FieldDefault>>) -> String {
        let fields = self.fields.iter().map(|field| (field.pointer.clone(), field.order)).collect();
        let name = Name(self.table.clone(), self.name.clone(), self.is_unique, fields, defaults);
        format!("{PREFIX}{}", serde_json::json!(name))
    }

    pub(super) fn error(&self, reason: Reason) -> IndexError {
        IndexError { index: self.to_string(), reason }
    }
}

impl fmt::Display for IndexDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "index `{}` of `{}`", self.name, self.table)
    }
}

/// Whether a container holds the entries of an index.
#[must_use]
pub fn is_index(container: &str) -> bool {
    container.starts_with(PREFIX)
}

/// The name of a container for an operator: `TABLE.NAME` for an index.
pub(crate) fn shown_container(container: &Arc<str>) -> Arc<str> {
    IndexDefinition::of_container(container)
        .map_or_else(|| Arc::clone(container), |index| format!("{}.{}", index.table, index.name).into())
}

/// Why an index refuses a row or a query. Clients get the text, so it has no data of another row.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{index}{} {reason}", if *reason == Reason::Duplicate { "" } else { ":" })]
pub struct IndexError {
    index: String,
    reason: Reason,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("is unique, and another row has the same values")]
    Duplicate,
    #[error("field `{pointer}` must be {wanted}")]
    Field { pointer: String, wanted: &'static str },
    #[error(
        "a row lacks field `{0}`, whose default is computed; store it by a migration that converts the table"
    )]
    Computed(String),
    #[error("field `{0}` is not sorted as text; ask for a range")]
    NoText(String),
    #[error("the query names more fields than the index has")]
    TooManyFields,
    #[error("the fields and the key of a row have more than {INDEX_KEY_BYTES_MAX} bytes")]
    TooLong,
    #[error("a row is not of the declared types")]
    Types,
    #[error("its function panicked")]
    Panicked,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_the_container_is_the_definition() {
        let fields =
            vec![JsonField { pointer: "/a\"b".to_owned(), order: TextOrder::Time, defaults: Vec::new() }];
        let definition = IndexDefinition { fields, ..IndexDefinition::new("t", "i") };
        assert_eq!(definition.container(), concat!("\0", r#"index["t","i",false,[["/a\"b","time"]]]"#));
        assert_eq!(IndexDefinition::of_container(&definition.container()), Some(definition));
    }
}
