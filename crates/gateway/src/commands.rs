//! The declared commands of the application over HTTP, and their OpenAPI document.
//!
//! The gateway keeps no declarations, so a release cannot outdate them. The service checks each call, and the
//! mark of [`smr_commands::form`] keeps it from any code that has not declared its verb.

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, RawQuery, State};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use serde::de::IgnoredAny;
use smr_app::declared::UNDECLARED;
use smr_commands::form::{self, NO_SUCH_VERB, WRONG_ARGUMENT, WRONG_ARGUMENTS};
use smr_wire::client::ERROR_PREFIX;

use crate::error::{Code, Error};
use crate::gateway::{Call, Command, DEADLINE, Gateway};
use crate::json::{self, JSON};
use crate::{headers, normal_form, openapi};

pub(crate) async fn call(
    State(gateway): State<Arc<Gateway>>,
    verb: Result<Path<String>, PathRejection>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    // A form on a web page always names its type, and a script sends an `Origin`.
    if !headers::has_type(&headers, JSON) && (!body.is_empty() || headers.contains_key(CONTENT_TYPE)) {
        return Err(Code::Invalid.because("a call needs the header `Content-Type: application/json`"));
    }
    let Path(verb) = verb.map_err(|_| Code::NotFound.because(NO_SUCH_VERB))?;
    let command = Command::Bytes(named(&verb, &body)?);
    drop(body);
    let (key, deadline) = (headers::idempotency_key(&headers)?, deadline(query.as_deref())?);
    Ok(json::text_response(ask(&gateway, Call { command, key, deadline, wants_proof: false }).await?))
}

pub(crate) async fn document(State(gateway): State<Arc<Gateway>>) -> Result<Response, Error> {
    let command = Command::Bytes(form::CATALOG.to_vec());
    let reply = ask(&gateway, Call { command, key: None, deadline: DEADLINE, wants_proof: false }).await?;
    let catalog = serde_json::from_slice(&reply)
        .map_err(|error| Code::Fault.because(format!("the declared commands cannot be read: {error}")))?;
    Ok(json::response(&openapi::document(&gateway.config.descriptor.name, catalog)))
}

/// The router adds the header `Allow`.
pub(crate) async fn wrong_method() -> Error {
    Code::MethodNotAllowed.because("there are POST /v1/commands/VERB and GET /v1/openapi.json")
}

/// Sends a marked command, if the service knows the mark.
async fn ask(gateway: &Arc<Gateway>, call: Call) -> Result<Vec<u8>, Error> {
    let began = Instant::now();
    if !gateway.follows_0_3(call.deadline).await.map_err(|failure| Error::from(&failure))? {
        return Err(Code::NotFound.because(
            "the service behaves as under release 0.2.0, and has only POST /v1/call; `smrcloud up` upgrades it",
        ));
    }
    let deadline = call.deadline.saturating_sub(began.elapsed()).max(Duration::from_millis(1));
    accepted(gateway.call(Call { deadline, ..call }).await?.reply)
}

/// The body is only scanned: as a tree, or with its numbers written out, it could take 100 times its size.
fn named(verb: &str, body: &[u8]) -> Result<Vec<u8>, Error> {
    // The service would read such a path as a verb with arguments.
    if verb.contains(char::is_whitespace) {
        return Err(Code::NotFound.because(NO_SUCH_VERB));
    }
    let wrong = |why: &dyn Display| Code::Invalid.because(format!("{WRONG_ARGUMENTS}: {why}"));
    let object = str::from_utf8(if body.is_empty() { b"{}" } else { body }).map_err(|error| wrong(&error))?;
    match serde_json::from_str(object) {
        Ok(IgnoredAny) if object.trim_start().starts_with('{') => {
            Ok(form::named(verb, normal_form::of(object).as_deref().unwrap_or(object)))
        }
        Ok(_) => Err(Code::Invalid.because(WRONG_ARGUMENTS)),
        Err(error) => Err(wrong(&error)),
    }
}

fn deadline(query: Option<&str>) -> Result<Duration, Error> {
    let Some(query) = query.filter(|query| !query.is_empty()) else { return Ok(DEADLINE) };
    let wrong = || Code::Invalid.because("the query may only be `deadline_ms=N`; arguments go into the body");
    let number = query.strip_prefix("deadline_ms=").and_then(|digits| digits.parse().ok());
    json::deadline(Some(number.ok_or_else(wrong)?))
}

/// The reply, or its refusal as an error.
fn accepted(reply: Vec<u8>) -> Result<Vec<u8>, Error> {
    let Some(reason) = reply.strip_prefix(ERROR_PREFIX).map(String::from_utf8_lossy) else {
        return Ok(reply);
    };
    let code = if reply == UNDECLARED || reason == NO_SUCH_VERB {
        Code::NotFound
    } else if reason.starts_with(WRONG_ARGUMENT) || reason == WRONG_ARGUMENTS {
        Code::Invalid
    } else {
        Code::Refused
    };
    Err(code.because(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_body_is_passed_in_its_normal_form_and_a_path_adds_no_argument() {
        let object = r#" {"y": 2.0, "x": 1e4095} "#;
        assert_eq!(named("a", object.as_bytes()), Ok(form::named("a", r#"{"x":1e4095,"y":2.0}"#)));
        assert_eq!(named("a", b""), Ok(form::named("a", "{}")));
        for wrong in ["[]", "null", "{", " "] {
            assert_eq!(named("a", wrong.as_bytes()).unwrap_err().code, Code::Invalid, "{wrong}");
        }
        assert_eq!(named("a b", b"{}").unwrap_err().code, Code::NotFound);
    }

    #[test]
    fn the_query_has_only_a_deadline() {
        assert_eq!([None, Some("deadline_ms=5")].map(deadline), [Ok(DEADLINE), Ok(Duration::from_millis(5))]);
        for wrong in ["deadline_ms=0", "deadline_ms=3600001", "deadline_ms=1&a=2", "seat=7"] {
            assert_eq!(deadline(Some(wrong)).unwrap_err().code, Code::Invalid, "{wrong}");
        }
    }

    #[test]
    fn a_refusal_has_the_code_of_its_cause() {
        let code = |reason: &str| accepted(format!("error: {reason}").into()).unwrap_err().code;
        let codes = [NO_SUCH_VERB, &form::wrong_argument("a", "no"), "sold out"].map(code);
        assert_eq!(codes, [Code::NotFound, Code::Invalid, Code::Refused]);
        assert_eq!(code(WRONG_ARGUMENTS), Code::Invalid);
        assert_eq!(accepted(UNDECLARED.to_vec()).unwrap_err().code, Code::NotFound);
        assert!(accepted(br#""error: a text""#.to_vec()).is_ok());
    }
}
