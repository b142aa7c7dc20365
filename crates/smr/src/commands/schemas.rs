//! The JSON Schemas of the types that handlers take and return.

use std::any::TypeId;
use std::collections::BTreeMap;

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::Value;
use smr_schema::{Argument, Command, Parameter, REFERENCE_PREFIX, arguments_of};

/// The ranges that `schemars` states only by a `format`.
const RANGES: [(&str, i64, u64); 6] = [
    ("int32", i32::MIN as i64, i32::MAX as u64),
    ("uint32", 0, u32::MAX as u64),
    ("int64", i64::MIN, i64::MAX as u64),
    ("uint64", 0, u64::MAX),
    ("int", i64::MIN, i64::MAX as u64),
    ("uint", 0, u64::MAX),
];

pub(super) struct Schemas(SchemaGenerator);

impl Schemas {
    pub(super) fn new() -> Schemas {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = REFERENCE_PREFIX.trim_matches('#').trim_end_matches('/').into();
        Schemas(settings.into_generator())
    }

    /// Gives `command` the fields of `I` as its parameters, and `O` as its result.
    pub(super) fn add_types<I: JsonSchema, O: JsonSchema + 'static>(
        &mut self,
        command: &mut Command,
    ) -> Result<(), String> {
        let input = I::json_schema(&mut self.0).to_value();
        command.parameters = parameters(&command.usage, &input)?;
        let answers_ok = TypeId::of::<O>() == TypeId::of::<()>();
        command.result_schema = if answers_ok { self.of::<String>() } else { self.of::<O>() };
        Ok(())
    }

    /// The schema of `T`, as JSON text.
    pub(super) fn of<T: JsonSchema + ?Sized>(&mut self) -> String {
        text(self.0.subschema_for::<T>().as_value())
    }

    /// The schemas to which the commands refer.
    pub(super) fn named(&self) -> BTreeMap<String, String> {
        self.0.definitions().iter().map(|(name, schema)| (name.clone(), text(schema))).collect()
    }
}

fn parameters(usage: &str, input: &Value) -> Result<Vec<Parameter>, String> {
    if input["type"] != "object" && input["type"] != "null" {
        return Err("the handler must take a struct with named fields, or `()`".to_owned());
    }
    let mut fields = input["properties"].as_object().cloned().unwrap_or_default();
    let mut parameters = Vec::new();
    for Argument { name, is_optional, repeats } in arguments_of(usage) {
        let field = fields.keys().find(|field| field.eq_ignore_ascii_case(&name)).cloned();
        let field = field.and_then(|field| fields.remove_entry(&field));
        let (name, schema) = field.ok_or_else(|| format!("the arguments have no field `{name}`"))?;
        let is_required = input["required"].as_array().is_some_and(|all| all.contains(&name.as_str().into()));
        if is_optional && is_required && !repeats {
            return Err(format!("`{name}` is optional, so it must be an `Option` or have a default"));
        }
        let schema = if repeats { schema.get("items") } else { Some(&schema) };
        let schema = text(schema.ok_or_else(|| format!("`{name}` repeats, so it must be a `Vec`"))?);
        parameters.push(Parameter { name, schema });
    }
    fields.keys().next().map_or(Ok(parameters), |name| Err(format!("the field `{name}` has no argument")))
}

fn text(schema: &Value) -> String {
    let mut schema = Schema::try_from(schema.clone()).expect("`schemars` has made it");
    RecursiveTransform(add_range).transform(&mut schema);
    schema.as_value().to_string()
}

fn add_range(schema: &mut Schema) {
    let range = RANGES.iter().find(|(format, ..)| schema.get("format").is_some_and(|own| own == format));
    if let Some(&(_, least, most)) = range {
        schema.ensure_object().entry("minimum").or_insert(least.into());
        schema.ensure_object().entry("maximum").or_insert(most.into());
    }
}
