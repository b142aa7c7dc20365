//! The JSON Schema of descriptions. `texts/keys.toml` has the keys of each section, and the settings come
//! from the code.

#[cfg(test)]
mod tests;

use serde_json::{Map, Value, json};
use smr_consensus::registry::PROTOCOLS;
use smr_replica::scheduling::preset_names;

use super::constants::{Amount, Unit};
use super::markdown::{items, members, text};
use super::settings::Setting;
use super::template::{self, Facts};
use crate::process::Trouble;

const KEYS: &str = "keys.toml";

/// Names the section whose keys an object has.
const SECTION: &str = "x-section";

/// Lists these keys in the order of the manual.
const ORDER: &str = "x-order";

pub(super) fn file() -> Result<String, Trouble> {
    Ok(format!("{:#}\n", schema()?))
}

pub(super) fn schema() -> Result<Value, Trouble> {
    let names = [
        ("builtins", Value::from_iter(smr_builtins::registry().iter().map(|builtin| builtin.name))),
        ("protocols", Value::from_iter(PROTOCOLS.iter().map(|protocol| protocol.profile().name))),
        ("presets", Value::from_iter(preset_names())),
    ];
    let keys =
        template::text(KEYS, &Facts::from(names.map(|(name, list)| (name.to_owned(), list.to_string()))))?;
    let mut sections: Value = toml::from_str(&keys)
        .map_err(|error| Trouble::Lacks { place: KEYS.to_owned(), expected: format!("TOML: {error}") })?;
    let settings = Setting::of_ordering()?.into_iter().chain(Setting::of_replica()?);
    sections["settings"] =
        Map::from_iter(settings.filter_map(|it| Some((it.name.clone(), setting(&it)?)))).into();
    let mut schema = sections["schema"].clone();
    add_keys(&mut schema, &sections, &keys);
    Ok(schema)
}

/// All sections in a schema, by name.
pub(super) fn sections(schema: &Value) -> Vec<(&str, &Value)> {
    let inner = items(schema).iter().chain(members(schema).map(|(_, value)| value));
    let own = schema[SECTION].as_str().map(|name| (name, schema));
    own.into_iter().chain(inner.flat_map(sections)).collect()
}

/// The keys of a section with their schemas, in the order of the manual.
pub(super) fn keys(section: &Value) -> impl Iterator<Item = (&str, &Value)> {
    items(&section[ORDER]).iter().map(|key| (text(key), &section["properties"][text(key)]))
}

/// The types that a schema allows.
pub(super) fn types(schema: &Value) -> Vec<&str> {
    items(&schema["type"]).iter().chain([&schema["type"]]).filter_map(Value::as_str).collect()
}

/// Gives each object that names a section the keys of that section, in the order of `source`.
fn add_keys(schema: &mut Value, sections: &Value, source: &str) {
    if let Some(name) = schema[SECTION].as_str().map(str::to_owned) {
        let mut order = Vec::from_iter(members(&sections[&name]).map(|(key, _)| key));
        order.sort_by_key(|key| source.find(&format!("\n[{name}.{key}]")));
        schema["type"] = "object".into();
        schema["additionalProperties"] = false.into();
        schema["properties"] = sections[&name].clone();
        schema[ORDER] = order.into();
    }
    match schema {
        Value::Array(inner) => inner.iter_mut().for_each(|it| add_keys(it, sections, source)),
        Value::Object(inner) => inner.values_mut().for_each(|it| add_keys(it, sections, source)),
        _ => {}
    }
}

/// `None` if `[settings]` may not state it.
fn setting(setting: &Setting) -> Option<Value> {
    let ([least, most], default) = (setting.range()?, setting.number?);
    let number = match (default, most.unit) {
        (0, Unit::Count) => 1,
        (0, Unit::Bytes) => 1 << 30,
        (0, Unit::Milliseconds) => 30_000,
        _ if default == most.number => least.number,
        _ => most.number.min(2 * default),
    };
    let (types, example) = match most.unit {
        Unit::Count => (json!("integer"), json!(number)),
        Unit::Bytes | Unit::Milliseconds => {
            (json!(["string", "integer"]), Amount { number, ..most }.to_string().into())
        }
    };
    Some(json!({
        "description": setting.meaning,
        "type": types,
        "minimum": least.number,
        "maximum": most.number,
        "default": default,
        "examples": [example],
        "x-changes": setting.changes(),
    }))
}
