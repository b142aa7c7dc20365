//! The public commands of a program, as its service reports them to a gateway.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::declaration::Builds;
use crate::json::Json;
use crate::schema::Schemas;
use crate::verb::{Input, Verb};

/// The reply to [`CATALOG`](crate::form::CATALOG).
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
pub struct Catalog {
    /// By verb.
    pub commands: BTreeMap<String, Listed>,
    /// The schemas to which the commands refer.
    pub schemas: BTreeMap<String, Value>,
}

/// A public command.
#[derive(Clone, PartialEq, Debug, Deserialize)]
pub struct Listed {
    /// Such as `book SLOT [PATIENT]`.
    pub usage: String,
    /// Its first line is a summary.
    pub description: String,
    /// The schema of the object of named arguments.
    pub arguments: Value,
    /// The schema of the reply to the named form.
    pub result: Value,
}

/// The catalog as JSON text. It leaves out the schemas that only private commands use.
pub(crate) fn write<'a>(
    verbs: impl Iterator<Item = (&'a str, &'a Verb)>,
    schemas: &Schemas,
    builds: Builds,
) -> String {
    let commands: Vec<(&str, Json)> = verbs.map(|(name, verb)| (name, listed(verb, builds))).collect();
    let roots = commands.iter().flat_map(|(_, listed)| [listed.get("arguments"), listed.get("result")]);
    let used = schemas.reachable(roots.flatten().collect());
    let schemas = Json::object(used.into_iter().map(|(name, schema)| (name, schema.clone())));
    Json::object([("commands", Json::object(commands)), ("schemas", schemas)]).to_string()
}

fn listed(verb: &Verb, builds: Builds) -> Json {
    let own = (builds == Builds::One).then_some(verb);
    Json::object([
        ("usage", text(&verb.declared.usage)),
        ("description", text(own.map_or("", |verb| verb.declared.description.trim()))),
        ("arguments", arguments(verb, builds)),
        ("result", own.and_then(|verb| verb.result.clone()).unwrap_or_else(|| Json::object([]))),
    ])
}

fn arguments(verb: &Verb, builds: Builds) -> Json {
    let names = |is_optional| {
        let inputs = verb.inputs.iter().filter(move |input| input.argument.is_optional == is_optional);
        inputs.map(|input| input.argument.name.as_str())
    };
    let properties = verb.inputs.iter().map(|input| (input.argument.name.as_str(), property(input, builds)));
    let mut keywords = vec![
        ("type", text("object")),
        ("properties", Json::object(properties)),
        ("required", Json::Array(names(false).map(text).collect())),
        ("additionalProperties", Json::Bool(false)),
    ];
    if !verb.is_typed() && names(true).count() > 1 {
        let earlier = names(true).map(|name| Json::Array(vec![text(name)]));
        keywords.push(("dependentRequired", Json::object(names(true).skip(1).zip(earlier))));
    }
    Json::object(keywords)
}

fn property(Input { argument, schema, .. }: &Input, builds: Builds) -> Json {
    let schema = if builds == Builds::One { schema.clone() } else { Json::object([]) };
    if !argument.repeats {
        return schema;
    }
    let least = Json::Number(u8::from(!argument.is_optional).to_string());
    Json::object([("type", text("array")), ("items", schema), ("minItems", least)])
}

fn text(text: &str) -> Json {
    Json::String(text.to_owned())
}
