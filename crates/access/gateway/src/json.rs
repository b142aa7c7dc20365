//! HTTP with JSON, as `proto/openapi.yaml` defines it.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::{Code, Error};
use crate::gateway::{Answer, Call, Command, DEADLINE, DEADLINE_MAX, Gateway};
use crate::headers;
use crate::keys::Key;
use crate::proof::Proof;

pub(crate) const JSON: &str = "application/json";

pub(crate) async fn call(
    State(gateway): State<Arc<Gateway>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    // Web pages may send other types to any address without asking.
    if !headers::has_type(&headers, JSON) {
        return Err(Code::Invalid.because("a call needs the header `Content-Type: application/json`"));
    }
    let call = parse(&body, headers::idempotency_key(&headers)?)?;
    drop(body);
    Ok(response(&answer(&gateway.call(call).await?)))
}

pub(crate) async fn descriptor(State(gateway): State<Arc<Gateway>>) -> Response {
    let mut document = json!(gateway.config.descriptor);
    document["client"] = json!(gateway.client);
    document["command_bytes_max"] = gateway.command_bytes_max().await.into();
    response(&document)
}

pub(crate) async fn health(State(gateway): State<Arc<Gateway>>) -> Response {
    response(&json!(gateway.load()))
}

pub(crate) async fn not_found() -> Error {
    Code::NotFound.because(
        "there are POST /v1/call, POST /v1/commands/VERB, GET /v1/openapi.json, GET /v1/descriptor, \
         GET /v1/streams/STREAM and GET /v1/health",
    )
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        refusal(&self, None)
    }
}

pub(crate) fn refusal(error: &Error, proof: Option<&Proof>) -> Response {
    let (code, mut status, _) = error.code.forms();
    let mut document = json!({ "code": code, "error": error.text });
    if let Some((code, its_status)) = &error.refusal {
        (document["refusal_code"], status) = (json!(code), *its_status);
    }
    if let Some(proof) = proof {
        document["proof"] = json!(proof);
    }
    let mut response = response(&document);
    *response.status_mut() = status;
    if let Some(seconds) = error.code.retry_after() {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static(seconds));
    }
    if error.code == Code::Unauthorized {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CallRequest {
    command: Option<String>,
    words: Option<Vec<String>>,
    command_base64: Option<String>,
    deadline_ms: Option<u64>,
    proof: Option<bool>,
}

fn parse(body: &[u8], key: Option<Key>) -> Result<Call, Error> {
    // `serde` would also take an array, as the fields in their order.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(Code::Invalid.because("the body is no call: expected a JSON object"));
    }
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
    Ok(Call {
        command,
        key,
        deadline: deadline(request.deadline_ms)?,
        wants_proof: request.proof == Some(true),
    })
}

pub(crate) fn deadline(deadline_ms: Option<u64>) -> Result<Duration, Error> {
    let deadline = deadline_ms.map_or(DEADLINE, Duration::from_millis);
    if deadline.is_zero() || deadline > DEADLINE_MAX {
        return Err(Code::Invalid.because(format!("`deadline_ms` must be 1 to {}", DEADLINE_MAX.as_millis())));
    }
    Ok(deadline)
}

fn answer(answer: &Answer) -> Value {
    let mut document = json!({
        "reply": str::from_utf8(&answer.reply.bytes).ok(),
        "reply_base64": BASE64_STANDARD.encode(&answer.reply.bytes),
        "refused": answer.reply.is_refusal,
    });
    if let Some(code) = &answer.reply.code {
        document["refusal_code"] = json!(code);
    }
    if let Some(proof) = &answer.proof {
        document["proof"] = json!(proof);
    }
    document
}

pub(crate) fn response(document: &Value) -> Response {
    text_response(document.to_string().into_bytes())
}

/// A response with this JSON text.
pub(crate) fn text_response(mut text: Vec<u8>) -> Response {
    text.push(b'\n');
    // The budget counts the length.
    text.shrink_to_fit();
    ([(CONTENT_TYPE, HeaderValue::from_static(JSON))], text).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_has_one_command_a_possible_deadline_and_no_other_field() {
        let good = parse(br#" {"command_base64": "AP8="}"#, None).unwrap();
        assert_eq!((good.command, good.deadline), (Command::Bytes(vec![0, 255]), DEADLINE));
        for wrong in [
            "",
            "{}",
            r#"["a", null, null, null, null]"#,
            r#""a""#,
            r#"{"command": "a", "words": ["a"]}"#,
            r#"{"command": "a", "command": "b"}"#,
            r#"{"words": [1]}"#,
            r#"{"command_base64": "?"}"#,
            r#"{"command": "a", "deadline_ms": 0}"#,
            r#"{"command": "a", "deadline_ms": 3600001}"#,
            r#"{"command": "a", "idempotency_key": "k"}"#,
        ] {
            assert_eq!(parse(wrong.as_bytes(), None).unwrap_err().code, Code::Invalid, "{wrong}");
        }
    }
}
