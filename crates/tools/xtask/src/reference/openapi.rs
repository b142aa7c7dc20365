//! The routes and types of an OpenAPI document, in Markdown.

use serde_json::Value;

use super::markdown::{code_list, items, members, one_line, table, text};
use super::schema::types;

/// A larger maximum is that of the type, and no limit of the route.
const MAXIMUM_SHOWN: u64 = (1 << 31) - 1;

pub(super) struct Api {
    /// Keeps the headings of its types apart from those of other APIs on the page.
    pub(super) name: &'static str,
    pub(super) document: Value,
    /// Parameters that the page explains once.
    pub(super) common: &'static [&'static str],
}

impl Api {
    /// Method and path of each operation, the object of that path, and its own.
    pub(super) fn operations(&self) -> impl Iterator<Item = (String, &Value, &Value)> {
        members(&self.document["paths"]).flat_map(|(path, shared)| {
            let methods = members(shared).filter(|(method, _)| *method != "parameters");
            methods.map(move |(method, operation)| {
                (format!("{} {path}", method.to_uppercase()), shared, operation)
            })
        })
    }

    pub(super) fn routes(&self) -> String {
        String::from_iter(self.operations().map(|(route, shared, operation)| {
            let about = [&operation["summary"], &operation["description"]].map(sentence).join(" ");
            let rows = self.request(shared, operation).into_iter().chain(self.responses(operation));
            section(&format!("`{route}`"), &about, &table(["part", "name", "type", "meaning"], rows))
        }))
    }

    pub(super) fn types(&self) -> String {
        String::from_iter(members(&self.document["components"]["schemas"]).map(|(name, schema)| {
            let choices = items(&schema["oneOf"]).iter().filter(|choice| choice.get("type").is_some());
            let choices = table(["one of", "meaning"], choices.map(|it| [self.kind(it), meaning(it)]));
            let fields = table(["field", "type", "meaning"], self.fields(schema));
            let mut about = meaning(schema);
            if choices.is_empty() && fields.is_empty() {
                about += &format!(" Type: {}.", self.kind(schema));
            }
            section(&format!("{name} ({})", self.name), &about, &(choices + &fields))
        }))
    }

    fn request(&self, shared: &Value, operation: &Value) -> Vec<[String; 4]> {
        let mut rows = Vec::new();
        for parameter in items(&shared["parameters"]).iter().chain(items(&operation["parameters"])) {
            let parameter = self.resolved(parameter);
            let [place, name] = ["in", "name"].map(|key| text(&parameter[key]));
            let is_obvious = place == "path" && parameter.get("description").is_none();
            if !is_obvious && !self.common.contains(&name) {
                let about = [sentence(&parameter["description"]), rules(&parameter["schema"])].join(" ");
                rows.push([place.to_owned(), format!("`{name}`"), self.kind(&parameter["schema"]), about]);
            }
        }
        rows.extend(self.content("body", &operation["requestBody"]));
        rows
    }

    /// The page of errors has the other responses.
    fn responses(&self, operation: &Value) -> Vec<[String; 4]> {
        let mut rows = Vec::new();
        for (status, response) in
            members(&operation["responses"]).filter(|(status, _)| status.starts_with('2'))
        {
            let part = format!("response {status}");
            if response.get("content").is_none() {
                rows.push([part.clone(), String::new(), String::new(), sentence(&response["description"])]);
            }
            rows.extend(self.content(&part, response));
            for (name, header) in members(&response["headers"]) {
                let header = self.resolved(header);
                let (kind, about) = (self.kind(&header["schema"]), sentence(&header["description"]));
                rows.push([format!("{part}, header"), format!("`{name}`"), kind, about]);
            }
        }
        rows
    }

    /// A row for each media type of a body, and for each field of an object that has no name of its own.
    fn content(&self, part: &str, body: &Value) -> Vec<[String; 4]> {
        let mut rows = Vec::new();
        for (media_type, content) in members(&body["content"]) {
            let schema = &content["schema"];
            let about = sentence(schema.get("description").unwrap_or(&body["description"]));
            rows.push([part.to_owned(), format!("`{media_type}`"), self.kind(schema), about]);
            rows.extend(
                self.fields(schema).map(|[name, kind, about]| [format!("{part}, field"), name, kind, about]),
            );
        }
        rows
    }

    fn fields(&self, schema: &Value) -> impl Iterator<Item = [String; 3]> {
        members(&schema["properties"]).map(move |(name, field)| {
            let is_required = items(&schema["required"]).iter().any(|required| required == name);
            let kind = self.kind(field) + if is_required { "" } else { ", optional" };
            [format!("`{name}`"), kind, meaning(field)]
        })
    }

    /// The type of a value, in a few words.
    fn kind(&self, schema: &Value) -> String {
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            return format!("[{name}](#{}-{})", name.to_lowercase(), self.name);
        }
        let values = Vec::from_iter(items(&schema["enum"]).iter().chain(schema.get("const")));
        if !values.is_empty() {
            return code_list(values.iter().map(ToString::to_string));
        }
        let named = types(schema).into_iter().map(|name| match name {
            "array" => format!("list of {}", self.kind(&schema["items"])),
            "object" if schema["additionalProperties"].is_object() => {
                format!("map of {}", self.kind(&schema["additionalProperties"]))
            }
            "object" if members(&schema["properties"]).count() == 1 => {
                format!("object with {}", code_list(members(&schema["properties"]).map(|(name, _)| name)))
            }
            other => other.to_owned(),
        });
        let kinds = Vec::from_iter(named.chain(items(&schema["anyOf"]).iter().map(|it| self.kind(it))));
        if kinds.is_empty() { "any".to_owned() } else { kinds.join(" or ") }
    }

    fn resolved<'a>(&'a self, value: &'a Value) -> &'a Value {
        let pointer = value["$ref"].as_str().and_then(|path| path.strip_prefix('#'));
        pointer.and_then(|pointer| self.document.pointer(pointer)).unwrap_or(value)
    }
}

fn section(heading: &str, about: &str, table: &str) -> String {
    let (heading, about) = (format!("### {heading}"), one_line(about));
    let parts = [heading.as_str(), about.as_str(), table.trim_end()];
    String::from_iter(parts.iter().filter(|part| !part.is_empty()).map(|part| format!("{part}\n\n")))
}

fn meaning(schema: &Value) -> String {
    [sentence(&schema["description"]), rules(schema)].join(" ")
}

/// The range, the form and the default of a value.
fn rules(schema: &Value) -> String {
    let most = schema["maximum"].as_u64().filter(|most| *most < MAXIMUM_SHOWN);
    let rules = [
        most.map(|most| format!("{} to {most}.", schema["minimum"].as_u64().unwrap_or(0))),
        schema.get("maxLength").map(|most| format!("At most {most} characters.")),
        schema.get("maxItems").map(|most| format!("At most {most} items.")),
        schema["pattern"].as_str().map(|pattern| format!("Matches `{pattern}`.")),
        schema.get("default").filter(|value| !value.is_null()).map(|value| format!("Default: `{value}`.")),
    ];
    Vec::from_iter(rules.into_iter().flatten()).join(" ")
}

/// With its full stop. Empty if the value is no text.
fn sentence(value: &Value) -> String {
    let words = one_line(text(value));
    if words.is_empty() || words.ends_with('.') { words } else { words + "." }
}
