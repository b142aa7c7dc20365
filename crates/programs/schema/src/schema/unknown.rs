//! Finds a field that a schema allows only because it is silent about further fields. Decoders drop it.

use super::{Check, Mismatch, Reason, Step, list};
use crate::json::Json;

/// With one of these keywords, a schema says itself what becomes of further fields.
const OPEN: [&str; 3] = ["additionalProperties", "patternProperties", "unevaluatedProperties"];

impl<'a> Check<'a> {
    /// The first field of `value`, at any depth, that none of `schemas` knows. The value fits them all.
    /// Beyond the budget of the check, no field is unknown.
    pub(crate) fn unknown_field(&mut self, schemas: &[&'a Json], value: &Json) -> Option<Mismatch<'a>> {
        if !matches!(value, Json::Object(_) | Json::Array(_)) {
            return None;
        }
        let mut shapes = Vec::new();
        for schema in schemas {
            self.add_alternative(schema, value, &mut shapes)?;
        }
        let in_field = |(name, field): (&String, &Json)| {
            let of_field = |shape: &&'a Json| {
                let named = shape.get("properties").and_then(|all| all.get(name));
                named.or_else(|| shape.get("additionalProperties"))
            };
            let schemas: Vec<&Json> = shapes.iter().filter_map(of_field).collect();
            let is_open = || shapes.iter().any(|shape| OPEN.iter().any(|word| shape.get(word).is_some()));
            let found = match schemas[..] {
                [] => (!is_open()).then(|| Reason::UNKNOWN.into()),
                _ => self.unknown_field(&schemas, field),
            };
            Some(found?.within(Step::field(name)))
        };
        if let Some(fields) = value.fields() {
            return fields.iter().find_map(in_field);
        }
        value.items()?.iter().enumerate().find_map(|(index, item)| {
            let of_item =
                |shape: &&'a Json| list(shape, "prefixItems").get(index).or_else(|| shape.get("items"));
            let schemas: Vec<&Json> = shapes.iter().map(of_item).collect::<Option<_>>()?;
            Some(self.unknown_field(&schemas, item)?.within(Step::Item(index)))
        })
    }

    /// As [`Check::add_shapes`], but also `None` if `schema` has no shape, and so takes any contents.
    fn add_alternative(&mut self, schema: &'a Json, value: &Json, shapes: &mut Vec<&'a Json>) -> Option<()> {
        let before = shapes.len();
        self.add_shapes(schema, value, shapes)?;
        (shapes.len() > before).then_some(())
    }

    /// Adds the parts of `schema` that describe the fields or items of `value`. `None` if the value fits an
    /// alternative that takes any contents.
    fn add_shapes(&mut self, schema: &'a Json, value: &Json, shapes: &mut Vec<&'a Json>) -> Option<()> {
        self.depth += 1;
        let added = self.spend(1).ok().and_then(|()| {
            let own: &[&str] =
                if value.fields().is_some() { &["properties"] } else { &["items", "prefixItems"] };
            shapes.extend(own.iter().chain(&OPEN).any(|word| schema.get(word).is_some()).then_some(schema));
            for part in self.schemas.target(schema).into_iter().chain(list(schema, "allOf")) {
                self.add_shapes(part, value, shapes)?;
            }
            for branch in list(schema, "anyOf").iter().chain(list(schema, "oneOf")) {
                match self.value(branch, value) {
                    Ok(()) => self.add_alternative(branch, value, shapes)?,
                    Err(mismatch) if mismatch.reason == Reason::TooComplex => return None,
                    Err(_) => {}
                }
            }
            Some(())
        });
        self.depth -= 1;
        added
    }
}
