//! Generates a value of the type that a JSON schema describes.

use std::collections::BTreeMap;

use serde_json::Value;
use smr_schema::REFERENCE_PREFIX;

use super::{FRACTIONS, SMALL, Values, is_number};

/// Most values within one argument. A schema may refer to itself.
const PARTS_MAX: u32 = 300;

impl Values {
    /// A value as JSON text, since `Value` has no large numbers.
    pub(super) fn json(&mut self, name: &str, schema: &Value) -> String {
        self.parts += 1;
        if self.parts > PARTS_MAX {
            return "null".to_owned();
        }
        let referred = schema["$ref"]
            .as_str()
            .and_then(|it| self.schemas.get(it.strip_prefix(REFERENCE_PREFIX)?))
            .cloned();
        let mut one_of = |keyword: &str| self.rng.choice(schema[keyword].as_array()?);
        if let Some(value) = schema.get("const").or_else(|| one_of("enum")) {
            return value.to_string();
        }
        if let Some(other) =
            referred.as_ref().or_else(|| ["anyOf", "oneOf", "allOf"].into_iter().find_map(&mut one_of))
        {
            return self.json(name, other);
        }
        match one_of("type").unwrap_or(&schema["type"]).as_str() {
            Some("null") => "null".to_owned(),
            Some("boolean") => self.rng.bool().to_string(),
            Some("number") if self.chance(40) => self.pick(&FRACTIONS).to_owned(),
            Some("integer" | "number") => self.integer(name, schema).to_string(),
            Some("array") => self.array(name, schema),
            Some("object") => self.object(name, schema),
            _ => Value::from(self.text(name, schema)).to_string(),
        }
    }

    fn array(&mut self, name: &str, schema: &Value) -> String {
        let count = self
            .count(schema["minItems"].as_u64().unwrap_or(0), schema["maxItems"].as_u64().unwrap_or(u64::MAX));
        let item = |index| self.json(name, schema["prefixItems"].get(index).unwrap_or(&schema["items"]));
        format!("[{}]", (0..count).map(item).collect::<Vec<_>>().join(","))
    }

    fn object(&mut self, name: &str, schema: &Value) -> String {
        let mut fields = BTreeMap::new();
        for (field, inner) in schema["properties"].as_object().into_iter().flatten() {
            if schema["required"].as_array().is_some_and(|all| all.iter().any(|it| it == field))
                || self.rng.bool()
            {
                fields.insert(field.clone(), self.json(&field.to_lowercase(), inner));
            }
        }
        for _ in 0..if schema["properties"].is_null() { self.count(0, u64::MAX) } else { 0 } {
            fields.insert(
                self.text(name, &schema["propertyNames"]),
                self.json(name, &schema["additionalProperties"]),
            );
        }
        let fields: Vec<String> =
            fields.into_iter().map(|(field, json)| format!("{}:{json}", Value::from(field))).collect();
        format!("{{{}}}", fields.join(","))
    }

    pub(super) fn count(&mut self, least: u64, most: u64) -> usize {
        let count: u64 = if self.chance(self.hostile_percent) {
            self.pick(&[0, 0, 8, 40])
        } else {
            self.pick(&[1, 1, 2, 3])
        };
        usize::try_from(count.max(least).min(most).min(PARTS_MAX.into())).expect("it is small")
    }

    pub(super) fn integer(&mut self, name: &str, schema: &Value) -> i128 {
        let bound = |keyword: &str| {
            schema[keyword]
                .as_number()
                .and_then(|it| it.as_i128().or(format!("{:.0}", it.as_f64()?).parse().ok()))
        };
        let least = bound("minimum").or(bound("exclusiveMinimum").map(|it| it.saturating_add(1)));
        let most = bound("maximum").or(bound("exclusiveMaximum").map(|it| it.saturating_sub(1)));
        let number = if self.chance(self.hostile_percent) {
            self.edge()
        } else if self.chance(self.hostile_percent)
            && let Some(number) = self.literal(|it| &it.numbers)
        {
            i128::from(number) + self.pick(&[0, 0, 1, -1])
        } else {
            let known = self.id(name).filter(|id| is_number(id)).or_else(|| self.known(name, is_number));
            known.and_then(|value| value.parse().ok()).unwrap_or_else(|| self.pick(&SMALL))
        };
        number.max(least.unwrap_or(number)).min(most.unwrap_or(i128::MAX))
    }
}
