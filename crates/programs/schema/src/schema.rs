//! Checks a value against a JSON Schema (2020-12), as far as `application.proto` lists its keywords.
//!
//! A library would round numbers, and could change its verdicts and texts with any update. Unknown and
//! malformed keywords allow every value.

mod choices;
mod mismatch;
mod types;
mod unknown;

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::collections::BTreeMap;

use crate::json::{self, Json};
use crate::limits::{CHECK_DEPTH_MAX, CHECK_STEPS_MAX};
pub(crate) use mismatch::{Mismatch, Reason, Step};
pub(crate) use types::Types;

/// The beginning of each `$ref`. The name of a schema follows.
pub const REFERENCE_PREFIX: &str = "#/components/schemas/";

/// The keywords for bounds of a number, their words in a refusal, and the orders that they allow.
const BOUNDS: [(&str, &str, &[Ordering]); 4] = [
    ("minimum", "at least", &[Greater, Equal]),
    ("exclusiveMinimum", "more than", &[Greater]),
    ("maximum", "at most", &[Less, Equal]),
    ("exclusiveMaximum", "less than", &[Less]),
];

/// The named schemas of a program.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Schemas(pub(crate) BTreeMap<String, Json>);

impl Schemas {
    pub(crate) fn new(texts: &BTreeMap<String, String>) -> Result<Schemas, String> {
        let names = Schemas(texts.keys().map(|name| (name.clone(), Json::Null)).collect());
        let read = |(name, text): (&String, &String)| match names.read(text) {
            Ok(schema) => Ok((name.clone(), schema)),
            Err(why) => Err(format!("the schema `{name}` {why}")),
        };
        texts.iter().map(read).collect::<Result<_, _>>().map(Schemas)
    }

    /// Reads a schema that may refer to these.
    pub(crate) fn read(&self, text: &str) -> Result<Json, String> {
        let schema = Json::parse(text.as_bytes()).map_err(|error| format!("is not valid JSON: {error}"))?;
        if !matches!(schema, Json::Object(_) | Json::Bool(_)) {
            return Err("is neither an object nor a boolean".to_owned());
        }
        match references(&schema).into_iter().find(|reference| self.find(reference).is_none()) {
            Some(unknown) => Err(format!("refers to `{unknown}`, which is not declared")),
            None => Ok(schema),
        }
    }

    /// The schemas to which `roots` refer, also through others.
    pub(crate) fn reachable<'a>(&'a self, mut roots: Vec<&'a Json>) -> BTreeMap<&'a str, &'a Json> {
        let mut found = BTreeMap::new();
        while let Some(schema) = roots.pop() {
            for (name, target) in references(schema).into_iter().filter_map(|one| self.find(one)) {
                if found.insert(name, target).is_none() {
                    roots.push(target);
                }
            }
        }
        found
    }

    fn find(&self, reference: &str) -> Option<(&str, &Json)> {
        let (name, schema) = self.0.get_key_value(reference.strip_prefix(REFERENCE_PREFIX)?)?;
        Some((name, schema))
    }

    fn target(&self, schema: &Json) -> Option<&Json> {
        Some(self.find(schema.get("$ref")?.text()?)?.1)
    }
}

/// Each `$ref` in a schema. Values under the keywords for data are no schemas.
fn references(schema: &Json) -> Vec<&str> {
    let mut found: Vec<&str> = schema.items().unwrap_or_default().iter().flat_map(references).collect();
    for (keyword, value) in schema.fields().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("const" | "enum" | "default" | "examples", _) => {}
            ("$ref", Json::String(reference)) => found.push(reference),
            ("properties" | "patternProperties", Json::Object(named)) => {
                found.extend(named.values().flat_map(references));
            }
            _ => found.extend(references(value)),
        }
    }
    found
}

/// The check of all arguments of one command, with its budget.
pub(crate) struct Check<'a> {
    schemas: &'a Schemas,
    steps: usize,
    depth: usize,
}

type Checked<'a> = Result<(), Mismatch<'a>>;

impl<'a> Check<'a> {
    pub(crate) fn new(schemas: &'a Schemas) -> Check<'a> {
        Check { schemas, steps: 0, depth: 0 }
    }

    pub(crate) fn value(&mut self, schema: &'a Json, value: &Json) -> Checked<'a> {
        self.depth += 1;
        let checked = self.spend(1).and_then(|()| self.keywords(schema, value));
        self.depth -= 1;
        checked
    }

    fn spend(&mut self, steps: usize) -> Checked<'a> {
        self.steps = self.steps.saturating_add(steps);
        let is_spent = self.steps > CHECK_STEPS_MAX || self.depth > CHECK_DEPTH_MAX;
        if is_spent { Err(Reason::TooComplex.into()) } else { Ok(()) }
    }

    fn keywords(&mut self, schema: &'a Json, value: &Json) -> Checked<'a> {
        let types = Types::named_in(schema);
        if !types.include(value) {
            return Err(Reason::Type(types).into());
        }
        let constant = schema.get("const").map(std::slice::from_ref);
        for allowed in [constant, schema.get("enum").and_then(Json::items)].into_iter().flatten() {
            let position = allowed.iter().position(|one| one == value);
            self.spend(position.unwrap_or(allowed.len()))?;
            position.ok_or(Reason::Values(allowed))?;
        }
        for part in self.schemas.target(schema).into_iter().chain(list(schema, "allOf")) {
            self.value(part, value)?;
        }
        self.any(list(schema, "anyOf"), value)?;
        self.any(list(schema, "oneOf"), value)?;
        match value {
            Json::Null | Json::Bool(_) => Ok(()),
            Json::Number(number) => bounds(schema, number),
            Json::String(text) => count(schema, ["minLength", "maxLength"], "character", text.chars()),
            Json::Array(items) => self.array(schema, items),
            Json::Object(fields) => self.object(schema, fields),
        }
    }

    fn any(&mut self, branches: &'a [Json], value: &Json) -> Checked<'a> {
        let mut closest: Option<Mismatch<'a>> = None;
        for branch in branches {
            let Err(mismatch) = self.value(branch, value) else { return Ok(()) };
            if mismatch.reason == Reason::TooComplex {
                return Err(mismatch);
            }
            closest = Some(match closest {
                Some(earlier) => earlier.or(mismatch),
                None => mismatch,
            });
        }
        closest.map_or(Ok(()), Err)
    }

    fn array(&mut self, schema: &'a Json, items: &[Json]) -> Checked<'a> {
        count(schema, ["minItems", "maxItems"], "item", items.iter())?;
        let schemas = list(schema, "prefixItems").iter().chain(schema.get("items").into_iter().cycle());
        for (index, (item, schema)) in items.iter().zip(schemas).enumerate() {
            self.value(schema, item).map_err(|mismatch| mismatch.within(Step::Item(index)))?;
        }
        Ok(())
    }

    fn object(&mut self, schema: &'a Json, fields: &BTreeMap<String, Json>) -> Checked<'a> {
        let required = list(schema, "required");
        self.spend(fields.len() + required.len())?;
        // The application matches patterns, so it has to decide which fields are additional.
        let others = schema.get("additionalProperties").filter(|_| schema.get("patternProperties").is_none());
        let schema_of = |name: &str| schema.get("properties").and_then(|all| all.get(name)).or(others);
        let mut known: Vec<_> =
            fields.iter().filter_map(|(name, value)| Some((name, value, schema_of(name)?))).collect();
        // A constant distinguishes the branches of a union, so it comes first.
        known.sort_by_key(|(_, _, schema)| schema.get("const").is_none());
        for (name, value, schema) in known {
            self.value(schema, value).map_err(|mismatch| mismatch.within(Step::field(name)))?;
        }
        let missing = required.iter().filter_map(Json::text).find(|name| !fields.contains_key(*name));
        missing.map_or(Ok(()), |name| Err(Mismatch::from(Reason::Missing).within(Step::field(name))))
    }
}

fn list<'a>(schema: &'a Json, keyword: &str) -> &'a [Json] {
    schema.get(keyword).and_then(Json::items).unwrap_or_default()
}

fn bounds<'a>(schema: &'a Json, number: &str) -> Checked<'a> {
    for (keyword, words, allowed) in BOUNDS {
        if let Some(bound) = schema.get(keyword).and_then(Json::number)
            && !allowed.contains(&json::compare(number, bound))
        {
            return Err(Reason::Bound(words, bound).into());
        }
    }
    Ok(())
}

fn count<'a>(schema: &Json, keywords: [&str; 2], unit: &'static str, parts: impl Iterator) -> Checked<'a> {
    let [least, most] = keywords.map(|keyword| schema.get(keyword)?.number()?.parse::<usize>().ok());
    let Some(highest) = least.max(most) else { return Ok(()) };
    let found = parts.take(highest.saturating_add(1)).count();
    match (least, most) {
        (Some(least), _) if found < least => Err(Reason::Count("at least", least, unit).into()),
        (_, Some(most)) if found > most => Err(Reason::Count("at most", most, unit).into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
