//! The schemas of rows, by which an import reads the cells of a CSV file.
//!
//! An SDK derives them from types, so a default or a bound in one may be the time of the process's start.
//! Such a program must still restart, and give the same answer on all replicas.

use std::collections::BTreeMap;

use serde_json::Value;
use smr_proto::v1::Container;

/// By the name of the table. All values are equal, so they are no part of a program's identity.
#[derive(Clone, Debug)]
pub(crate) struct RowSchemas(BTreeMap<String, String>);

impl RowSchemas {
    /// Takes them out of the containers.
    pub(crate) fn take(containers: &mut [Container]) -> RowSchemas {
        RowSchemas(
            containers.iter_mut().filter_map(|it| Some((it.name.clone(), it.row_schema.take()?))).collect(),
        )
    }

    /// With all keywords, for a rehearsal. It is null for a table without one.
    pub(crate) fn whole(&self, table: &str) -> Value {
        self.0.get(table).and_then(|schema| serde_json::from_str(schema).ok()).unwrap_or_default()
    }

    /// With only the keywords for names and types.
    pub(crate) fn of(&self, table: &str) -> Option<String> {
        let mut schema = serde_json::from_str(self.0.get(table)?).ok()?;
        reduce(&mut schema);
        schema.sort_all_objects();
        Some(schema.to_string())
    }
}

impl PartialEq for RowSchemas {
    fn eq(&self, _: &RowSchemas) -> bool {
        true
    }
}

fn reduce(schema: &mut Value) {
    let Value::Object(keywords) = schema else { return };
    keywords.retain(|keyword, value| {
        match (keyword.as_str(), value) {
            ("properties" | "$defs", Value::Object(named)) => named.values_mut().for_each(reduce),
            ("anyOf" | "oneOf" | "allOf", Value::Array(choices)) => choices.iter_mut().for_each(reduce),
            ("additionalProperties" | "items", other) => reduce(other),
            ("required" | "enum", Value::Array(set)) => set.sort_by_cached_key(Value::to_string),
            (keyword, _) => return ["$ref", "type", "format", "const"].contains(&keyword),
        }
        true
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_that_differs_between_processes_reaches_no_reply_and_no_comparison() {
        let row_schema = Some(r#"{"properties":{"default":{"type":"string","default":"10:02"}}}"#.into());
        let mut containers = [Container { row_schema, ..Container::default() }];
        let schemas = RowSchemas::take(&mut containers);
        assert_eq!(schemas.of("").unwrap(), r#"{"properties":{"default":{"type":"string"}}}"#);
        assert_eq!(containers, [Container::default()]);
    }
}
