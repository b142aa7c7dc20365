//! The page of descriptions, with a table for each section of the schema.

use serde_json::Value;

use super::definition;
use super::markdown::{code_list, items, members, table, text, toml};
use super::schema::{keys, schema, sections};
use super::source::{Source, after, literal, until};
use super::template::{self, Facts};
use crate::process::Trouble;

pub(super) fn page() -> Result<String, Trouble> {
    let (schema, mut facts) = (schema()?, Facts::new());
    for (name, section) in sections(&schema) {
        let text = match name {
            // The page of limits explains them.
            "settings" => code_list(keys(section).map(|(key, _)| key)),
            _ => table(["key", "meaning", "default", "example"], keys(section).map(|(key, it)| row(key, it))),
        };
        facts.insert(format!("keys {name}"), text);
    }
    facts.insert("offered settings".to_owned(), offered_settings()?);
    facts.insert("resource".to_owned(), resource(&schema)?);
    template::page("description", &facts)
}

fn row(key: &str, schema: &Value) -> [String; 4] {
    let mut meaning = text(&schema["description"]).to_owned();
    if let Some(choices) = schema["enum"].as_array() {
        meaning += &format!(" One of {}.", code_list(choices.iter().map(toml)));
    }
    if let (Some(least), Some(most)) = (schema.get("minimum"), schema.get("maximum")) {
        meaning += &format!(" {least} to {most}.");
    }
    if let Some(link) = schema["x-see"].as_str() {
        meaning += &format!(" See {link}.");
    }
    let default = schema.get("default").map(|value| code_list([toml(value)]));
    let default = default.unwrap_or_else(|| text(&schema["x-default"]).to_owned());
    [format!("`{key}`"), meaning, default, code_list(items(&schema["examples"]).iter().map(toml))]
}

/// The fields of the operator's resource. Those inside of a section are left out if a description has them.
fn resource(schema: &Value) -> Result<String, Trouble> {
    let (resource, mut rows) = (definition::resource()?, Vec::new());
    let mut add = |key: &str, field: &Value| {
        let [key, meaning, default, _] = row(key, field);
        rows.push([key, if default.is_empty() { meaning } else { format!("{meaning} Default: {default}.") }]);
    };
    for (name, section) in members(&resource["properties"]["spec"]["properties"]) {
        add(name, section);
        let is_own = |(key, _): &(&str, &Value)| schema["properties"][name]["properties"].get(key).is_none();
        members(&section["properties"])
            .filter(is_own)
            .for_each(|(key, it)| add(&format!("{name}.{key}"), it));
    }
    Ok(table(["key of `spec`", "meaning"], rows))
}

/// The settings that a customer of an offer may state.
fn offered_settings() -> Result<String, Trouble> {
    let source = Source::of("plan::description::offered")?;
    let tokens = source.tokens();
    let list = after(&tokens, &["const", "SETTINGS"]).and_then(|rest| after(rest, &["=", "["]));
    let list = list.ok_or_else(|| source.lacks("the list SETTINGS"))?;
    Ok(code_list(until(list, &[]).iter().copied().filter_map(literal)))
}
