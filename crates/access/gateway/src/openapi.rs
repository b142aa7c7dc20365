//! The OpenAPI document of an application's declared commands.

use serde_json::{Map, Value, json};
use smr_crypto::Digest;
use smr_schema::{Catalog, Listed, REFERENCE_PREFIX};
use smr_wire::web::Allow;

/// The query is no parameter of the operations: a short deadline fails valid calls, and a proof changes the
/// type of the result.
const DESCRIPTION: &str = "Each operation executes one command of a replicated service. Calls with the same \
    header `Idempotency-Key` execute at most once. The query `deadline_ms=N` sets the time limit of a call.";

const KEY: &str =
    "A random text of at most 255 bytes, such as a UUID. A repeat of the call has the same one.";

/// The status of each failure that an operation lists, and its meaning.
const FAILURES: [(&str, &str); 3] = [
    ("400", "`invalid`: an argument or the request is wrong."),
    ("409", "`refused`: the application has refused the command."),
    ("default", "`fault` and `unknown`: the command may have had effects. With other codes, it did not run."),
];

/// Only the verbs that the web can reach, each with the callers that it allows.
pub(crate) fn public_document(service: &str, mut catalog: Catalog) -> Value {
    catalog.commands.retain(|_, listed| listed.allow.is_some());
    let mut document = document(service, catalog.clone());
    for (verb, listed) in &catalog.commands {
        document["paths"][path_of(verb)]["post"]["security"] = match &listed.allow {
            Some(Allow::Anyone) => json!([{}, { "bearer": [] }]),
            Some(Allow::Roles(roles)) => roles.iter().map(|role| json!({ "bearer": [role] })).collect(),
            _ => json!([{ "bearer": [] }]),
        };
    }
    let description = "An API key of the service, or an access token of its provider.";
    document["components"]["securitySchemes"] =
        json!({ "bearer": { "type": "http", "scheme": "bearer", "description": description } });
    document
}

pub(crate) fn document(service: &str, Catalog { commands, mut schemas, .. }: Catalog) -> Value {
    let mut failure = "GatewayFailure".to_owned();
    while schemas.contains_key(&failure) {
        failure.push('_');
    }
    let path = |(verb, listed): (&String, &Listed)| {
        (path_of(verb), json!({ "post": operation(verb, listed, &failure) }))
    };
    let paths: Value = commands.iter().map(path).collect::<Map<_, _>>().into();
    let version = Digest::of("SMRCLOUD-GATEWAY-OPENAPI", &[json!([paths, schemas]).to_string().as_bytes()]);
    let text = json!({ "type": "string" });
    let fields = json!({ "code": text, "error": text, "refusal_code": text });
    schemas.insert(failure, json!({ "type": "object", "required": ["code", "error"], "properties": fields }));
    json!({
        "openapi": "3.1.0",
        "info": { "title": service, "version": hex::encode(&version.0[..6]), "description": DESCRIPTION },
        "paths": paths,
        "components": { "schemas": schemas },
    })
}

fn operation(verb: &str, listed: &Listed, failure: &str) -> Value {
    let Listed { usage, description, arguments, result, .. } = listed;
    let content = |schema: &Value| json!({ "application/json": { "schema": schema } });
    let failure = content(&json!({ "$ref": format!("{REFERENCE_PREFIX}{failure}") }));
    let mut responses = json!({ "200": { "description": "The result.", "content": content(result) } });
    for (status, meaning) in FAILURES {
        responses[status] = json!({ "description": meaning, "content": failure });
    }
    let is_required = arguments["required"].as_array().is_some_and(|names| !names.is_empty());
    let (summary, rest) = description.split_once('\n').unwrap_or((description, ""));
    json!({
        "operationId": verb,
        "summary": if summary.is_empty() { usage } else { summary },
        "description": rest.trim(),
        "parameters": [
            { "name": "Idempotency-Key", "in": "header", "description": KEY, "schema": { "type": "string" } },
        ],
        "requestBody": { "required": is_required, "content": content(arguments) },
        "responses": responses,
    })
}

/// The verb is one segment.
fn path_of(verb: &str) -> String {
    let encoded = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    format!("/v1/commands/{}", String::from_iter(verb.bytes().map(encoded)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_public_document_has_only_exposed_verbs_with_their_callers_and_the_key() {
        let listed = json!({ "usage": "", "description": "", "arguments": {}, "result": {} });
        let mut commands = json!({ "hidden": listed, "look": listed, "refund": listed });
        commands["look"]["allow"] = json!("anyone");
        commands["refund"]["allow"] = json!(["boss", "clerk"]);
        let catalog = serde_json::from_value(json!({ "commands": commands, "schemas": {} })).unwrap();
        let document = public_document("shop", catalog);
        let operation = |verb| &document["paths"][path_of(verb)]["post"];
        assert!(operation("hidden").is_null());
        assert_eq!(operation("look")["security"][0], json!({}));
        assert_eq!(operation("refund")["security"], json!([{ "bearer": ["boss"] }, { "bearer": ["clerk"] }]));
        assert_eq!(operation("refund")["parameters"][0]["name"], "Idempotency-Key");
    }

    #[test]
    fn verbs_and_schemas_of_the_application_keep_their_names() {
        let listed = json!({ "usage": "a/{é}", "description": "", "arguments": {}, "result": {} });
        let catalog = json!({ "commands": { "a/{é}": listed }, "schemas": { "GatewayFailure": true } });
        let document = document("shop", serde_json::from_value(catalog).unwrap());
        let operation = &document["paths"]["/v1/commands/a%2F%7B%C3%A9%7D"]["post"];
        assert_eq!((&operation["operationId"], &operation["summary"]), (&json!("a/{é}"), &json!("a/{é}")));
        assert_eq!(document["components"]["schemas"]["GatewayFailure"], true);
        assert!(operation["responses"]["409"].to_string().contains("schemas/GatewayFailure_"));
    }
}
