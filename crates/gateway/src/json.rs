//! HTTP with JSON, as `proto/openapi.yaml` defines it.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Response};
use serde::Deserialize;
use serde_json::{Value, json};
use tonic::body::Body;

use crate::error::{Code, Error};
use crate::gateway::{Answer, Call, Command, DEADLINE, DEADLINE_MAX, Gateway};
use crate::headers;
use crate::keys::Key;

const JSON: &str = "application/json";

pub(crate) async fn respond(
    gateway: &Arc<Gateway>,
    head: &Parts,
    body: &[u8],
) -> Result<Response<Body>, Error> {
    let document = match (&head.method, head.uri.path()) {
        (&Method::POST, "/v1/call") => {
            // Web pages may send other types to any address without asking.
            if !headers::has_type(&head.headers, JSON) {
                return Err(Code::Invalid.because("a call needs the header `Content-Type: application/json`"));
            }
            answer(&gateway.call(call(body, headers::idempotency_key(&head.headers)?)?).await?)
        }
        (&Method::GET, "/v1/descriptor") => descriptor(gateway),
        (&Method::GET, "/v1/health") => json!(gateway.load()),
        _ => {
            return Err(
                Code::NotFound.because("there are POST /v1/call, GET /v1/descriptor and GET /v1/health")
            );
        }
    };
    Ok(response(&document))
}

pub(crate) fn refuse(error: &Error) -> Response<Body> {
    let (code, status, _) = error.code.forms();
    let mut response = response(&json!({ "code": code, "error": error.text }));
    *response.status_mut() = status;
    response
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct CallRequest {
    command: Option<String>,
    words: Option<Vec<String>>,
    command_base64: Option<String>,
    deadline_ms: Option<u64>,
    proof: Option<bool>,
}

fn call(body: &[u8], key: Option<Key>) -> Result<Call, Error> {
    let request: CallRequest = serde_json::from_slice(body)
        .map_err(|error| Code::Invalid.because(format!("the body is no call: {error}")))?;
    let command = match (request.command, request.words, request.command_base64) {
        (Some(text), None, None) => Command::Bytes(text.into_bytes()),
        (None, Some(words), None) => Command::Words(words),
        (None, None, Some(encoded)) => BASE64_STANDARD
            .decode(encoded)
            .map(Command::Bytes)
            .map_err(|error| Code::Invalid.because(format!("`command_base64` is not Base64: {error}")))?,
        _ => return Err(Code::Invalid.because("give exactly one of `command`, `words` and `command_base64`")),
    };
    let deadline = request.deadline_ms.map_or(DEADLINE, Duration::from_millis);
    if deadline.is_zero() || deadline > DEADLINE_MAX {
        return Err(Code::Invalid.because(format!("`deadline_ms` must be 1 to {}", DEADLINE_MAX.as_millis())));
    }
    Ok(Call { command, key, deadline, wants_proof: request.proof == Some(true) })
}

fn answer(answer: &Answer) -> Value {
    let mut document = json!({
        "reply": str::from_utf8(&answer.reply).ok(),
        "reply_base64": BASE64_STANDARD.encode(&answer.reply),
        "refused": answer.refused,
    });
    if let Some(proof) = &answer.proof {
        document["proof"] = json!(proof);
    }
    document
}

fn descriptor(gateway: &Gateway) -> Value {
    let mut document = json!(gateway.config.descriptor);
    document["client"] = json!(gateway.client);
    document["command_bytes_max"] = json!(gateway.config.command_bytes_max);
    document
}

fn response(document: &Value) -> Response<Body> {
    let mut response = Response::new(Body::new(format!("{document}\n")));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_has_one_command_a_possible_deadline_and_no_other_field() {
        let good = call(br#"{"command_base64": "AP8="}"#, None).unwrap();
        assert_eq!((good.command, good.deadline), (Command::Bytes(vec![0, 255]), DEADLINE));
        for wrong in [
            "",
            "{}",
            r#"{"command": "a", "words": ["a"]}"#,
            r#"{"command": "a", "command": "b"}"#,
            r#"{"words": [1]}"#,
            r#"{"command_base64": "?"}"#,
            r#"{"command": "a", "deadline_ms": 0}"#,
            r#"{"command": "a", "deadline_ms": 3600001}"#,
            r#"{"command": "a", "idempotency_key": "k"}"#,
        ] {
            assert_eq!(call(wrong.as_bytes(), None).unwrap_err().code, Code::Invalid, "{wrong}");
        }
    }
}
