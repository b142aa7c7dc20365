//! The public commands of a program, as its service reports them to a gateway.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use smr_wire::web::Allow;

use crate::allow;
use crate::declaration::{Builds, Stream};
use crate::json::Json;
use crate::schema::Schemas;
use crate::verb::{Input, Verb};

/// The reply to [`CATALOG`](crate::form::CATALOG).
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
pub struct Catalog {
    /// By verb.
    pub commands: BTreeMap<String, Listed>,
    /// The streams that the web can read, by name.
    #[serde(default)]
    pub streams: BTreeMap<String, ListedStream>,
    /// The schemas to which the commands and streams refer.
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
    /// `None` if the web cannot reach it.
    #[serde(default, deserialize_with = "allow::read")]
    pub allow: Option<Allow>,
    /// The catalog states this only with `allow`.
    #[serde(default)]
    pub reads_only: bool,
}

/// A stream that the web can read.
#[derive(Clone, PartialEq, Debug, Deserialize)]
pub struct ListedStream {
    /// Its readers.
    #[serde(deserialize_with = "allow::read")]
    pub allow: Allow,
    /// The schema of an event.
    pub event: Value,
}

/// A stream with `allow`, checked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Exposed {
    name: String,
    allow: Allow,
    event: Option<Json>,
}

impl Exposed {
    pub(crate) fn new(
        Stream { name, allow, event_schema }: Stream,
        schemas: &Schemas,
    ) -> Result<Exposed, String> {
        allow::check(&allow).map_err(|why| format!("stream `{name}`: {why}"))?;
        let event = (!event_schema.is_empty()).then(|| schemas.read(&event_schema)).transpose();
        let event = event.map_err(|why| format!("stream `{name}`: the schema of its events {why}"))?;
        Ok(Exposed { name, allow, event })
    }

    fn listed(&self, builds: Builds) -> Json {
        let event = self.event.clone().filter(|_| builds == Builds::One).unwrap_or_else(|| Json::object([]));
        Json::object([("allow", allow::write(&self.allow)), ("event", event)])
    }
}

/// The catalog as JSON text. It leaves out the schemas that only other verbs use.
pub(crate) fn write<'a>(
    verbs: impl Iterator<Item = (&'a str, &'a Verb)>,
    streams: &[Exposed],
    schemas: &Schemas,
    builds: Builds,
) -> String {
    let commands = Vec::from_iter(verbs.map(|(name, verb)| (name, listed(verb, builds))));
    let streams = Vec::from_iter(streams.iter().map(|stream| (stream.name.as_str(), stream.listed(builds))));
    let roots = commands.iter().flat_map(|(_, listed)| [listed.get("arguments"), listed.get("result")]);
    let roots = roots.chain(streams.iter().map(|(_, listed)| listed.get("event")));
    let used = schemas.reachable(roots.flatten().collect());
    let schemas = Json::object(used.into_iter().map(|(name, schema)| (name, schema.clone())));
    let mut fields = vec![("commands", Json::object(commands)), ("schemas", schemas)];
    fields.extend((!streams.is_empty()).then(|| ("streams", Json::object(streams))));
    Json::object(fields).to_string()
}

fn listed(verb: &Verb, builds: Builds) -> Json {
    let own = (builds == Builds::One).then_some(verb);
    let mut fields = vec![
        ("usage", text(&verb.declared.usage)),
        ("description", text(own.map_or("", |verb| verb.declared.description.trim()))),
        ("arguments", arguments(verb, builds)),
        ("result", own.and_then(|verb| verb.result.clone()).unwrap_or_else(|| Json::object([]))),
    ];
    if let Some(allow) = &verb.declared.allow {
        fields.extend([("allow", allow::write(allow)), ("reads_only", Json::Bool(verb.declared.reads_only))]);
    }
    Json::object(fields)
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
