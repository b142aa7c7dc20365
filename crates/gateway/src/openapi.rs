//! The OpenAPI document of an application's declared commands.

use serde_json::{Map, Value, json};
use smr_commands::{Catalog, Listed, REFERENCE_PREFIX};
use smr_crypto::Digest;

/// The key and the deadline are no parameters of the operations. Their values make valid arguments fail, for
/// example with a reused key, and tools that test an API report that as a fault.
const DESCRIPTION: &str = "Each operation executes one command of a replicated service. Calls with the same \
    header `Idempotency-Key` execute at most once. The query `deadline_ms=N` sets the time limit of a call.";

/// The status of each failure that an operation lists, and its meaning.
const FAILURES: [(&str, &str); 3] = [
    ("400", "`invalid`: an argument or the request is wrong."),
    ("409", "`refused`: the application has refused the command."),
    ("default", "`fault` and `unknown`: the command may have had effects. With other codes, it did not run."),
];

pub(crate) fn document(service: &str, Catalog { commands, mut schemas }: Catalog) -> Value {
    let mut failure = "GatewayFailure".to_owned();
    while schemas.contains_key(&failure) {
        failure.push('_');
    }
    let path = |(verb, listed): (&String, &Listed)| {
        (format!("/v1/commands/{}", segment(verb)), json!({ "post": operation(verb, listed, &failure) }))
    };
    let paths: Value = commands.iter().map(path).collect::<Map<_, _>>().into();
    let version = Digest::of("SMRCLOUD-GATEWAY-OPENAPI", &[json!([paths, schemas]).to_string().as_bytes()]);
    let text = json!({ "type": "string" });
    let fields = json!({ "code": text, "error": text });
    schemas.insert(failure, json!({ "type": "object", "required": ["code", "error"], "properties": fields }));
    json!({
        "openapi": "3.1.0",
        "info": { "title": service, "version": hex::encode(&version.0[..6]), "description": DESCRIPTION },
        "paths": paths,
        "components": { "schemas": schemas },
    })
}

fn operation(verb: &str, Listed { usage, description, arguments, result }: &Listed, failure: &str) -> Value {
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
        "requestBody": { "required": is_required, "content": content(arguments) },
        "responses": responses,
    })
}

/// A verb as one segment of a path.
fn segment(verb: &str) -> String {
    let encoded = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    verb.bytes().map(encoded).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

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
