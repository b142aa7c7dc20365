//! The OpenAPI 3.1 document of the routes.

use hyper::Method;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Value, json};
use smr_offer_state::Name;

use super::call::KEY_BYTES_MAX;
use super::reply::{Json, Reply, described_json};
use super::route::Route;
use crate::documents::{Error, Health};

pub(super) const DOCUMENT_PATH: &str = "/v1/openapi.json";

pub(super) const HEALTH_PATH: &str = "/v1/health";

pub(super) fn document<B>(routes: &[Route<B>]) -> Value {
    let settings =
        SchemaSettings::draft2020_12().with(|it| it.definitions_path = "/components/schemas".into());
    let (mut schemas, mut paths) =
        (settings.with_transform(RecursiveTransform(bounded)).into_generator(), json!({}));
    for route in routes {
        paths[&route.path][route.method.as_str().to_lowercase()] = operation(route, &mut schemas);
    }
    let summary = "Whether this server reaches the ledger, for a load balancer";
    let mut health = json!({ "operationId": "get_health", "summary": summary, "security": [] });
    Json::<Health>::describe(&mut schemas, &mut health);
    Error::describe(&mut schemas, &mut health);
    paths[HEALTH_PATH]["get"] = health;
    let error = described_json("Refused, or not done", &schemas.subschema_for::<Error>());
    json!({
        "openapi": "3.1.0",
        "info": { "title": "SMRCloud offer", "version": env!("CARGO_PKG_VERSION") },
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas.take_definitions(true),
            "responses": { "Error": error },
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

fn operation<B>(route: &Route<B>, schemas: &mut SchemaGenerator) -> Value {
    let subject = route.path.split(['{', '}']).nth(1).map(|name| {
        let schema = match name {
            "service" | "customer" => schemas.subschema_for::<Name>(),
            "place" => schemas.subschema_for::<String>(),
            _ => schemas.subschema_for::<u64>(),
        };
        json!({ "name": name, "in": "path", "required": true, "schema": schema })
    });
    let key = (route.method != Method::GET).then(|| {
        json!({
            "name": "Idempotency-Key",
            "in": "header",
            "description": "For a day, the same request of this token gets its first reply, and does nothing more",
            "schema": { "type": "string", "pattern": format!("^[!-~]{{1,{KEY_BYTES_MAX}}}$") },
        })
    });
    let mut operation = json!({
        "operationId": route.name,
        "summary": route.summary,
        "description": format!("Needs the role `{}`.", route.role),
        "x-role": route.role,
        "parameters": Vec::from_iter(subject.into_iter().chain(key)),
    });
    route.describe.iter().for_each(|describe| describe(schemas, &mut operation));
    Error::describe(schemas, &mut operation);
    for parameter in operation["parameters"].as_array_mut().into_iter().flatten() {
        <&mut Schema>::try_from(&mut parameter["schema"]).into_iter().for_each(bounded);
    }
    operation
}

/// `schemars` states the largest value only for small integers.
fn bounded(schema: &mut Schema) {
    let most = match schema.get("format").and_then(Value::as_str) {
        Some("uint32") => u32::MAX.into(),
        Some("uint64") => u64::MAX,
        _ => return,
    };
    schema.ensure_object().entry("maximum").or_insert(most.into());
}
