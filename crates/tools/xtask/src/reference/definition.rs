//! Writes the fields that the operator's resource shares with a description, between their marks in its
//! definition.
//!
//! Kubernetes needs a structural schema, in which a field has one type or any
//! (<https://kubernetes.io/docs/tasks/extend-kubernetes/custom-resources/custom-resource-definitions/>).
//! It would store a default in each resource, where an absent key often keeps the value of the service. So
//! defaults stand only in the descriptions of fields.

use serde_json::{Value, json};

use super::markdown::{text, toml};
use super::schema::{keys, schema, sections, types};
use super::yaml;
use crate::process::{Trouble, read};
use crate::root;

pub(super) const FILE: &str = "crates/control/operator/definition.yaml";

const ANY: &str = "x-kubernetes-preserve-unknown-fields";
const INTEGER_OR_STRING: &str = "x-kubernetes-int-or-string";

/// The keys of a section that a resource has.
enum Shared {
    /// Other keys could name a path, a host or a command for the operator itself, or have no use in a pod.
    Only(&'static [&'static str]),
    Except(&'static [&'static str]),
}

const SHARED: [(&str, Shared); 9] = [
    (
        "application",
        Shared::Only(&[
            "builtin",
            "command",
            "files",
            "env",
            "transport",
            "deterministic",
            "strict",
            "confirm",
            "fuzz",
        ]),
    ),
    ("wish", Shared::Except(&["lose_at_most", "trusted_hardware"])),
    ("protocol", Shared::Except(&[])),
    ("scheduler", Shared::Except(&[])),
    ("access", Shared::Except(&[])),
    ("settings", Shared::Except(&[])),
    ("web", Shared::Except(&[])),
    ("place", Shared::Only(&["cores", "memory", "storage", "storage_class"])),
    ("backups", Shared::Only(&["to", "keep_for", "every", "endpoint", "region"])),
];

/// What the API server checks of a field. The operator checks the rest, and reports it in the status.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Check {
    Nothing,
    Type,
    Value,
}

impl Check {
    /// A stricter check would refuse resources that clusters have stored.
    fn of(section: &str, key: &str) -> Check {
        match (section, key) {
            ("settings" | "web", _) | ("wish", "data") => Check::Nothing,
            ("protocol" | "scheduler", _) | ("application", "builtin") => Check::Type,
            _ => Check::Value,
        }
    }
}

pub(super) fn file() -> Result<String, Trouble> {
    let (schema, mut lines) = (schema()?, read(root().join(FILE))?);
    for (name, section) in sections(&schema) {
        let Some((_, shared)) = SHARED.iter().find(|(shared, _)| *shared == name) else { continue };
        let [begin, end] = ["begin", "end"].map(|mark| format!("# cargo xtask reference, {name}: {mark}\n"));
        let lacks =
            |mark: &str| Trouble::Lacks { place: FILE.to_owned(), expected: format!("the line {mark}") };
        let (before, rest) = lines.split_once(&begin).ok_or_else(|| lacks(&begin))?;
        let (_, after) = rest.split_once(&end).ok_or_else(|| lacks(&end))?;
        let indent = before.rsplit('\n').next().unwrap_or_default();
        let fields = keys(section).filter(|(key, _)| match shared {
            Shared::Only(keys) => keys.contains(key),
            Shared::Except(keys) => !keys.contains(key),
        });
        let written = fields.map(|(key, it)| format!("{indent}{key}: {}\n", field(it, Check::of(name, key))));
        lines = format!("{before}{begin}{}{indent}{end}{after}", String::from_iter(written));
    }
    Ok(lines)
}

/// The schema of the resource.
pub(super) fn resource() -> Result<Value, Trouble> {
    Ok(yaml::document(FILE, &file()?)?["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take())
}

/// The first sentence of a description holds in a cluster, too.
fn field(schema: &Value, check: Check) -> Value {
    let whole = text(&schema["description"]);
    let sentence = whole.split_once(". ").map_or(whole, |(first, _)| first).trim_end_matches('.');
    let default = schema.get("default").map(|value| format!(" Default: {}.", toml(value)));
    let mut field = structural(schema, check);
    field["description"] = format!("{sentence}.{}", default.unwrap_or_default()).into();
    field
}

fn structural(schema: &Value, check: Check) -> Value {
    let mut field = match types(schema)[..] {
        _ if check == Check::Nothing => return json!({ ANY: true }),
        ["string", "integer"] => return json!({ INTEGER_OR_STRING: true }),
        [only] => json!({ "type": only }),
        _ => return json!({ ANY: true }),
    };
    for inner in ["items", "additionalProperties"].into_iter().filter(|inner| schema[inner].is_object()) {
        field[inner] = structural(&schema[inner], check);
    }
    for rule in ["enum", "minimum", "maximum"] {
        if let Some(value) = schema.get(rule).filter(|_| check == Check::Value) {
            field[rule] = value.clone();
        }
    }
    field
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reference::markdown::members;

    fn assert_structural(field: &Value, path: &str) {
        assert!(
            field["type"].is_string() || field[ANY] == true || field[INTEGER_OR_STRING] == true,
            "{path}"
        );
        assert_eq!(field["type"] == "array", field["items"].is_object(), "{path}");
        assert!(field["properties"].is_null() || field["additionalProperties"].is_null(), "{path}");
        // Kubernetes would remove all its keys.
        let keeps_keys = field["properties"].is_object() || field["additionalProperties"].is_object();
        assert!(field["type"] != "object" || keeps_keys || field[ANY] == true, "{path}");
        let inner =
            ["items", "additionalProperties"].into_iter().filter_map(|key| Some((key, field.get(key)?)));
        for (key, inner) in members(&field["properties"]).chain(inner) {
            assert_structural(inner, &format!("{path}.{key}"));
        }
    }

    #[test]
    fn the_resource_has_a_structural_schema_with_all_shared_fields() {
        let resource = resource().unwrap();
        assert_structural(&resource, "");
        let spec = &resource["properties"]["spec"];
        for (name, shared) in SHARED {
            let fields = &spec["properties"].get(name).unwrap_or(spec)["properties"];
            assert!(fields.is_object(), "{name}");
            if let Shared::Only(keys) = shared {
                assert!(keys.iter().all(|key| fields.get(key).is_some()), "{name} lacks one of {keys:?}");
            }
        }
    }
}
