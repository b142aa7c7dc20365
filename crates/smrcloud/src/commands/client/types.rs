//! JSON Schemas as types of TypeScript. A type may admit more than its schema: the service checks the rest.
//!
//! The text of a program is untrusted. It enters the code only by [`literal`], [`key`], [`comment`] and
//! [`identifier`].

use std::collections::BTreeMap;

use serde_json::Value;
use smr_schema::REFERENCE_PREFIX;
use smr_text::untrusted::for_terminal;

const UNKNOWN: &str = "unknown";

/// The capitalised names that the generated file uses itself.
const RESERVED: [&str; 6] = ["Awaited", "Connection", "Object", "Promise", "Record", "ReturnType"];

pub(super) struct Types<'a> {
    schemas: &'a BTreeMap<String, Value>,
    /// Each schema that a type has referred to, with its identifier. Those of hidden verbs stay out.
    used: Vec<(&'a str, String)>,
}

impl<'a> Types<'a> {
    pub(super) fn new(schemas: &'a BTreeMap<String, Value>) -> Types<'a> {
        Types { schemas, used: Vec::new() }
    }

    pub(super) fn of(&mut self, schema: &Value) -> String {
        if *schema == false {
            return "never".to_owned();
        }
        if let Some(value) = schema.get("const") {
            return constant(value);
        }
        if let Some(values) = schema["enum"].as_array() {
            return union(values.iter().map(constant));
        }
        let mut parts = Vec::from_iter(schema["$ref"].as_str().map(|reference| self.referred(reference)));
        parts.push(match &schema["type"] {
            Value::Array(kinds) => union(kinds.iter().map(|kind| self.of_kind(kind, schema))),
            kind => self.of_kind(kind, schema),
        });
        for choices in ["anyOf", "oneOf"].iter().filter_map(|keyword| schema[keyword].as_array()) {
            parts.push(union(choices.iter().map(|choice| self.of(choice))));
        }
        parts.extend(list(&schema["allOf"]).iter().map(|part| self.of(part)));
        parts.retain(|part| part != UNKNOWN);
        match parts.as_slice() {
            [] => UNKNOWN.to_owned(),
            [only] => only.clone(),
            _ => parts.iter().map(|part| operand(part)).collect::<Vec<_>>().join(" & "),
        }
    }

    /// Declares the types that others have referred to.
    pub(super) fn declarations(mut self) -> String {
        let mut declared = Vec::new();
        while let Some((name, identifier)) = self.used.get(declared.len()).cloned() {
            let schema = &self.schemas[name];
            declared.push(format!(
                "{}export type {identifier} = {};\n\n",
                described(schema),
                self.of(schema)
            ));
        }
        declared.concat()
    }

    fn referred(&mut self, reference: &str) -> String {
        let found =
            reference.strip_prefix(REFERENCE_PREFIX).and_then(|name| self.schemas.get_key_value(name));
        let Some((name, _)) = found else { return UNKNOWN.to_owned() };
        if let Some((_, identifier)) = self.used.iter().find(|(used, _)| used == name) {
            return identifier.clone();
        }
        let mut identifier = identifier(name);
        while RESERVED.contains(&identifier.as_str())
            || self.used.iter().any(|(_, taken)| *taken == identifier)
        {
            identifier.push('_');
        }
        self.used.push((name, identifier.clone()));
        identifier
    }

    fn of_kind(&mut self, kind: &Value, schema: &Value) -> String {
        match kind.as_str() {
            Some(same @ ("string" | "number" | "boolean" | "null")) => same.to_owned(),
            Some("integer") => "number".to_owned(),
            Some("array") => self.array(schema),
            Some("object") => self.object(schema),
            _ => UNKNOWN.to_owned(),
        }
    }

    fn array(&mut self, schema: &Value) -> String {
        let rest = format!("{}[]", operand(&self.of(&schema["items"])));
        let mut items: Vec<_> = list(&schema["prefixItems"]).iter().map(|item| self.of(item)).collect();
        if items.is_empty() {
            return rest;
        }
        if schema["items"] != false && schema["maxItems"] != items.len() {
            items.push(format!("...{rest}"));
        }
        format!("[{}]", items.join(", "))
    }

    fn object(&mut self, schema: &Value) -> String {
        let field = |(name, field): (&String, &Value)| {
            let mark =
                if list(&schema["required"]).iter().any(|required| required == name) { "" } else { "?" };
            format!("{}{}{mark}: {};\n", described(field), key(name), self.of(field))
        };
        let mut fields: String = schema["properties"].as_object().into_iter().flatten().map(field).collect();
        let patterns = schema["patternProperties"].as_object().into_iter().flat_map(|all| all.values());
        let mut others = patterns.chain(schema.get("additionalProperties")).peekable();
        if fields.is_empty() {
            let value = if others.peek().is_some() {
                union(others.map(|other| self.of(other)))
            } else {
                UNKNOWN.to_owned()
            };
            return format!("{{ [key: string]: {value} }}");
        }
        // An index signature has to admit the named fields, too.
        if others.any(|other| *other != false) {
            fields.push_str("[key: string]: unknown;\n");
        }
        block(&fields)
    }
}

pub(super) fn literal(text: &str) -> String {
    for_terminal(&Value::from(text).to_string()).into_owned()
}

/// The name of a property.
pub(super) fn key(name: &str) -> String {
    match name {
        // Any other form would set the prototype of an object.
        "__proto__" => format!("[{}]", literal(name)),
        _ if name.starts_with(|first: char| first.is_ascii_alphabetic()) && name.chars().all(is_of_word) => {
            name.to_owned()
        }
        _ => literal(name),
    }
}

/// Compilers and bundlers take directives that begin with `@`, so that is written as its entity.
pub(super) fn comment(text: &str) -> String {
    let text = for_terminal(text.trim()).replace("*/", "*\\/").replace('@', "&#64;");
    match text.lines().count() {
        0 => String::new(),
        1 => format!("/** {text} */\n"),
        _ => format!("/**\n * {}\n */\n", text.replace('\n', "\n * ")),
    }
}

/// Indents lines between braces.
pub(super) fn block(lines: &str) -> String {
    format!("{{\n{}}}", lines.lines().flat_map(|line| ["  ", line.trim_end(), "\n"]).collect::<String>())
}

/// No keyword begins with a capital.
fn identifier(name: &str) -> String {
    let prefix = if name.starts_with(|first: char| first.is_ascii_uppercase()) { "" } else { "Type_" };
    format!("{prefix}{}", name.replace(|character| !is_of_word(character), "_"))
}

fn is_of_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

fn described(schema: &Value) -> String {
    comment(schema["description"].as_str().unwrap_or_default())
}

fn constant(value: &Value) -> String {
    match value {
        Value::String(text) => literal(text),
        Value::Array(_) | Value::Object(_) => UNKNOWN.to_owned(),
        _ => value.to_string(),
    }
}

fn union(choices: impl Iterator<Item = String>) -> String {
    choices.reduce(|left, right| format!("{left} | {right}")).unwrap_or_else(|| "never".to_owned())
}

fn operand(code: &str) -> String {
    if code.contains(['|', '&']) { format!("({code})") } else { code.to_owned() }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_form_of_a_schema_has_its_type() {
        let text = json!({ "type": "string" });
        for (schema, code) in [
            (json!({}), "unknown"),
            (json!({ "enum": ["a\"", -1, null] }), r#""a\"" | -1 | null"#),
            (json!({ "type": "array", "items": { "type": ["integer", "null"] } }), "(number | null)[]"),
            (json!({ "type": "array", "prefixItems": [text], "maxItems": 1 }), "[string]"),
            (json!({ "type": "array", "prefixItems": [text] }), "[string, ...unknown[]]"),
            (json!({ "type": "object", "additionalProperties": text }), "{ [key: string]: string }"),
            (json!({ "type": "object", "properties": { "a-b": text } }), "{\n  \"a-b\"?: string;\n}"),
            (json!({ "allOf": [text], "oneOf": [text, false] }), "(string | never) & string"),
        ] {
            assert_eq!(Types::new(&BTreeMap::new()).of(&schema), code);
        }
    }

    #[test]
    fn only_the_schemas_in_use_are_declared_and_each_has_a_name_of_its_own() {
        let to = |name: &str| json!({ "$ref": format!("{REFERENCE_PREFIX}{name}") });
        let schemas = json!({ "Hidden": {}, "Promise": to("a.b"), "a.b": to("a-b"), "a-b": {} });
        let schemas = serde_json::from_value(schemas).unwrap();
        let mut types = Types::new(&schemas);
        assert_eq!(types.of(&to("Promise")), "Promise_");
        let declared = ["Promise_ = Type_a_b", "Type_a_b = Type_a_b_", "Type_a_b_ = unknown"];
        assert_eq!(types.declarations(), declared.map(|it| format!("export type {it};\n\n")).concat());
    }

    #[test]
    fn the_text_of_a_program_stays_text() {
        assert_eq!(comment("*/ a()\n/ @ts-ignore"), "/**\n * *\\/ a()\n * / &#64;ts-ignore\n */\n");
        assert_eq!(key("\": a(),\n\u{202e}"), r#""\": a(),\n\u202e""#);
        assert_eq!(key("__proto__"), r#"["__proto__"]"#);
    }
}
