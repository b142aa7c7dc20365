//! Holds the schema to the parser of descriptions, and the manual and the examples to the schema.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use smr_plan::Description;

use super::{keys, schema, sections, types};
use crate::process::read;
use crate::reference::markdown::{self, items, members, text};
use crate::reference::source::files;
use crate::root;

/// No key or value is so similar to it that the parser would suggest one. It then lists them all.
const UNKNOWN: &str = "zzzzzzzzzzzzzzzzzzzzzzzzzzzzzz";

const PUBLIC_KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

/// Sections of TOML files that are no descriptions.
const FOREIGN: [&str; 6] = ["package", "dependencies", "dev-dependencies", "profile", "project", "tool"];

/// Contents of a section. Each key of the section makes sense in at least one of them.
fn surroundings(section: &str) -> Value {
    match section {
        "application" => json!([{}, { "command": ["app"] }]),
        "scheduler" => json!([{}, { "primaries": 4 }]),
        "client" => json!([{ "key": PUBLIC_KEY, "may": "all" }]),
        "place" => json!([{ "name": "a" }, { "name": "a", "kubernetes": "a", "image": "a:1" }]),
        "backups" => json!([
            { "every": "1 h" },
            { "every": "1 h", "keep": 1, "folder": "a" },
            { "to": "s3://a", "passphrase_file": "a" },
        ]),
        "web" => json!([{ "issuer": "https://id.example.org", "client_id": "a" }]),
        "webhook" => json!([{ "stream": "a", "url": "https://example.org" }]),
        _ => json!([{}]),
    }
}

/// What the parser says about `key = value`, in each of the surroundings. `None` if it accepts one.
fn refusal(section: &str, key: &str, value: &Value) -> Option<String> {
    let builtins = Vec::from_iter(smr_builtins::registry().iter().map(|builtin| builtin.name));
    let mut said = String::new();
    for mut table in items(&surroundings(section)).iter().cloned() {
        table[key] = value.clone();
        let mut whole = json!({ "name": "a", "application": { "builtin": "kv" }, "wish": {}, "access": { "clients": [] } });
        match section {
            "root" => whole[key] = value.clone(),
            "client" => whole["access"]["clients"] = json!({ "a": table }),
            "place" | "webhook" => whole[section] = json!([table]),
            _ => whole[section] = table,
        }
        let lines = members(&whole).map(|(key, value)| format!("{key} = {}\n", markdown::toml(value)));
        for problem in Description::parse(&String::from_iter(lines), "", &builtins).err()?.problems {
            said += &format!("{}: {}\n", problem.message, problem.help);
        }
    }
    Some(said)
}

/// The texts between the `marks` in the advice that follows [`UNKNOWN`].
fn listed(refusal: &str, mark: char) -> BTreeSet<&str> {
    let advice = refusal.split_once(UNKNOWN).and_then(|(_, rest)| rest.lines().next()?.split_once(": "));
    advice.map_or("", |(_, advice)| advice).split(mark).skip(1).step_by(2).collect()
}

/// Calls `check` with the section, the name and the schema of each key that is no section itself.
fn for_each_key(check: impl Fn(&str, &str, &Value)) {
    for (name, section) in sections(&schema().unwrap()) {
        let plain = keys(section).filter(|(key, _)| name != "root" || *key == "name");
        plain.for_each(|(key, schema)| check(name, key, schema));
    }
}

#[test]
fn the_parser_and_the_schema_know_the_same_keys_in_each_section() {
    let schema = schema().unwrap();
    let sections = sections(&schema);
    for (name, section) in &sections {
        let refusal = refusal(name, UNKNOWN, &json!(1)).unwrap();
        assert_eq!(listed(&refusal, '`'), BTreeSet::from_iter(keys(section).map(|(key, _)| key)), "{name}");
    }
    // Each key of the root but `name` begins a section. The root and a client are two more.
    assert_eq!(sections.len(), keys(&schema).count() + 1, "a section has no keys in the schema");
}

#[test]
fn each_key_has_a_description_a_default_and_examples_that_the_parser_accepts() {
    for_each_key(|section, key, schema| {
        assert!(text(&schema["description"]).ends_with('.'), "{section}.{key} lacks a description");
        assert!(
            schema.get("default").or(schema.get("x-default")).is_some(),
            "{section}.{key} lacks a default"
        );
        assert!(!items(&schema["examples"]).is_empty(), "{section}.{key} lacks an example");
        for value in items(&schema["examples"]).iter().chain(schema.get("default")) {
            assert_eq!(refusal(section, key, value), None, "{section}.{key} = {value}");
            assert_eq!(violations(schema, value, key), Vec::<String>::new());
        }
    });
}

#[test]
fn the_parser_has_the_choices_and_the_ranges_of_the_schema() {
    for_each_key(|section, key, schema| {
        for value in items(&schema["enum"]) {
            assert_eq!(refusal(section, key, value), None, "{section}.{key} = {value}");
        }
        // These choices come from the registries.
        if schema["enum"].is_array() && section != "protocol" && key != "builtin" {
            let refusal = refusal(section, key, &json!(UNKNOWN)).unwrap();
            let choices = BTreeSet::from_iter(items(&schema["enum"]).iter().map(text));
            assert_eq!(listed(&refusal, '"'), choices, "{section}.{key}");
        }
        for (bound, step) in [("minimum", -1), ("maximum", 1)] {
            let Some(last) = schema[bound].as_i64() else { continue };
            assert_eq!(refusal(section, key, &json!(last)), None, "{section}.{key} = {last}");
            assert!(
                refusal(section, key, &json!(last + step)).is_some(),
                "{section}.{key} has another {bound}"
            );
        }
    });
}

#[test]
fn the_schema_allows_each_type_that_the_parser_accepts() {
    let values = json!([true, 0, 2, 90, 1 << 30, 0.5, "a", [], ["a"], [["a"]], {}, { "a": "a" }]);
    for_each_key(|section, key, schema| {
        for value in items(&values).iter().filter(|value| refusal(section, key, value).is_none()) {
            // The planner knows the protocols, and the parser does not.
            if section != "protocol" {
                assert_eq!(violations(schema, value, key), Vec::<String>::new(), "in {section}");
            }
        }
    });
}

/// The places in `value` that do not fit. Keys may be missing, as in the excerpts of the manual.
fn violations(schema: &Value, value: &Value, path: &str) -> Vec<String> {
    let has_type = |name: &&str| match *name {
        "string" => value.is_string(),
        "integer" => value.is_i64(),
        "number" => value.is_number(),
        "boolean" => value.is_boolean(),
        "array" => value.is_array(),
        _ => value.is_object(),
    };
    let is_below =
        |low: &Value, high: &Value| low.as_i64().zip(high.as_i64()).is_some_and(|(low, high)| low < high);
    let fits = |other| violations(other, value, path).is_empty();
    if schema.as_bool() == Some(false) {
        return vec![format!("there is no key {path}")];
    }
    if schema.get("type").is_some() && !types(schema).iter().any(has_type)
        || schema["enum"].as_array().is_some_and(|choices| !choices.contains(value))
        || schema["anyOf"].as_array().is_some_and(|choices| !choices.iter().any(fits))
        || is_below(value, &schema["minimum"])
        || is_below(&schema["maximum"], value)
    {
        return vec![format!("{path} cannot be {value}")];
    }
    let of_items = items(value).iter().flat_map(|item| violations(&schema["items"], item, path));
    let of_members = members(value).flat_map(|(key, member)| {
        let inner = schema["properties"].get(key).unwrap_or(&schema["additionalProperties"]);
        violations(inner, member, &format!("{path}.{key}"))
    });
    of_items.chain(of_members).collect()
}

/// What is wrong with a description, or with some lines of one of its sections.
fn mistakes(schema: &Value, toml: &str) -> Vec<String> {
    match toml::from_str::<Value>(toml) {
        Err(error) => vec![error.to_string()],
        Ok(value) if FOREIGN.iter().any(|key| value.get(key).is_some()) => Vec::new(),
        Ok(value) if sections(schema).iter().any(|(_, it)| violations(it, &value, "").is_empty()) => {
            Vec::new()
        }
        Ok(value) => violations(schema, &value, ""),
    }
}

#[test]
fn a_wrong_key_or_value_in_an_excerpt_is_noticed() {
    let schema = schema().unwrap();
    assert!(
        mistakes(&schema, "pod.spec.a = 1").is_empty() && mistakes(&schema, "[wish]\nfaults = 1").is_empty()
    );
    assert_eq!(mistakes(&schema, "[[place]]\nzones = 'a'"), ["there is no key .place.zones"]);
    assert_eq!(mistakes(&schema, "[wish]\nfaults = 6"), [".wish.faults cannot be 6"]);
}

#[test]
fn the_descriptions_in_the_manual_and_in_the_examples_fit_the_schema() {
    let mut descriptions = Vec::new();
    let pages = ["docs", "sdk", "examples"].into_iter().flat_map(|folder| files(&root().join(folder), ".md"));
    for page in pages.chain([root().join("README.md")]) {
        let text = read(&page).unwrap();
        let blocks = text.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next());
        descriptions.extend(blocks.map(|block| (page.clone(), block.to_owned())));
    }
    for file in files(&root().join("examples"), ".toml") {
        descriptions.push((file.clone(), read(file).unwrap()));
    }
    assert!(descriptions.len() > 40, "the check looks in the wrong place");
    let (schema, mut found) = (schema().unwrap(), String::new());
    for (file, toml) in descriptions {
        found.extend(
            mistakes(&schema, &toml).iter().map(|mistake| format!("{}: {mistake}\n", file.display())),
        );
    }
    assert!(found.is_empty(), "{found}");
}
