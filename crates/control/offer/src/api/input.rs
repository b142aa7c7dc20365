//! What a route takes besides its path: nothing, a query, JSON, or a file.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use schemars::{JsonSchema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use smr_crypto::Digest;
use smr_offer_state::{Reason, Refusal};
use smr_text::untrusted::one_line;
use tokio::time::timeout;

use super::backend::Backend;
use super::call::Call;
use super::reply::Json;

const JSON_BYTES_MAX: usize = 128 << 10;

/// For a body in JSON, and for each part of a file.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// The weight of a request that transfers a program or a state.
pub(super) const HEAVY: u32 = 8;

pub(super) trait Input: Sized + Send {
    /// It counts as so many of its customer's requests.
    const WEIGHT: u32 = 1;

    /// Adds its parameters or its body to an operation object.
    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value);

    fn read<B: Backend>(
        call: &mut Call<B>,
        body: Incoming,
    ) -> impl Future<Output = Result<Self, Refusal>> + Send;
}

pub(super) struct Query<T, const WEIGHT: u32 = 1>(pub(super) T);

impl Input for () {
    fn describe(_: &mut SchemaGenerator, _: &mut Value) {}

    async fn read<B: Backend>(_: &mut Call<B>, _: Incoming) -> Result<(), Refusal> {
        Ok(())
    }
}

impl<T: DeserializeOwned + JsonSchema + Send, const WEIGHT: u32> Input for Query<T, WEIGHT> {
    const WEIGHT: u32 = WEIGHT;

    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value) {
        let schema = T::json_schema(schemas).to_value();
        for (name, schema) in schema["properties"].as_object().into_iter().flatten() {
            // A query has no null.
            let mut own = schema["anyOf"].get(0).unwrap_or(schema).clone();
            if let Some(kind) = own["type"].get(0).cloned() {
                own["type"] = kind;
            }
            let description = schema["description"].as_str().unwrap_or_default();
            let parameter = json!({ "name": name, "in": "query", "description": description, "schema": own });
            operation["parameters"].as_array_mut().expect("it is a list").push(parameter);
        }
    }

    async fn read<B: Backend>(call: &mut Call<B>, _: Incoming) -> Result<Self, Refusal> {
        let query = serde_urlencoded::from_str(call.head.uri.query().unwrap_or_default());
        query.map(Query).map_err(|error| malformed("query", error))
    }
}

impl<T: DeserializeOwned + JsonSchema + Send> Input for Json<T> {
    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value) {
        let content = json!({ "application/json": { "schema": schemas.subschema_for::<T>() } });
        let is_required = serde_json::from_str::<T>("{}").is_err();
        operation["requestBody"] = json!({ "required": is_required, "content": content });
    }

    /// An empty body stands for an object without fields.
    async fn read<B: Backend>(call: &mut Call<B>, body: Incoming) -> Result<Json<T>, Refusal> {
        let collected = timeout(BODY_TIMEOUT, Limited::new(body, JSON_BYTES_MAX).collect()).await;
        let bytes = collected.map_err(|late| malformed("body", late))?.map_err(|error| match error
            .is::<LengthLimitError>(
        ) {
            true => Reason::TooLarge.because(format!("a body in JSON has at most {JSON_BYTES_MAX} bytes")),
            false => malformed("body", error),
        })?;
        let bytes = bytes.to_bytes();
        let text = smr_text::decode(&bytes).map_err(|_| malformed("body", "it is not in UTF-8"))?;
        let mut value: Value = match &*text {
            "" => json!({}),
            text => serde_json::from_str(text).map_err(|error| malformed("body", error))?,
        };
        // `serde` would take an array for the fields in their order.
        if !value.is_object() {
            return Err(malformed("body", "it is no JSON object"));
        }
        normalise(&mut value);
        call.body = Digest::plain(&[value.to_string().as_bytes()]);
        serde_json::from_value(value).map(Json).map_err(|error| malformed("body", error))
    }
}

impl Input for Incoming {
    const WEIGHT: u32 = HEAVY;

    fn describe(_: &mut SchemaGenerator, operation: &mut Value) {
        let schema = json!({ "type": "string", "format": "binary" });
        operation["requestBody"] = json!({ "content": { "application/octet-stream": { "schema": schema } } });
    }

    async fn read<B: Backend>(_: &mut Call<B>, body: Incoming) -> Result<Incoming, Refusal> {
        Ok(body)
    }
}

/// Checks a number against the range that its schema states.
pub(super) fn within(field: &str, value: Option<u64>, range: &RangeInclusive<u64>) -> Result<(), Refusal> {
    let outside = || Reason::Malformed.because(format!("`{field}` is {} to {}", range.start(), range.end()));
    value.is_none_or(|value| range.contains(&value)).then_some(()).ok_or_else(outside)
}

pub(super) fn malformed(part: &str, why: impl Display) -> Refusal {
    Reason::Malformed.because(format!("cannot read the {part} of the request: {}", short(why)))
}

/// For a value that fits its schema, and breaks another rule.
pub(super) fn unfit(why: impl Display) -> Refusal {
    Reason::Unplannable.because(short(why))
}

fn short(why: impl Display) -> String {
    one_line(&why.to_string()).chars().take(300).collect()
}

/// In JSON Schema, `2.0` is an integer.
fn normalise(value: &mut Value) {
    match value {
        Value::Number(number) if let Some(whole) = number.to_string().strip_suffix(".0") => {
            whole.parse::<u64>().into_iter().for_each(|whole| *value = whole.into());
        }
        Value::Array(items) => items.iter_mut().for_each(normalise),
        Value::Object(fields) => fields.values_mut().for_each(normalise),
        _ => {}
    }
}
