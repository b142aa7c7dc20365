//! The declared commands of the application over HTTP, and their OpenAPI document.
//!
//! The gateway keeps no declarations, so a release cannot outdate them. The service checks each call, and the
//! mark of [`smr_schema::form`] keeps it from any code that has not declared its verb.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, RawQuery, State};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use serde::de::IgnoredAny;
use smr_exec::declared::UNDECLARED;
use smr_schema::Catalog;
use smr_schema::form::{self, ARGUMENTS_EXCEED, NO_SUCH_VERB, WRONG_ARGUMENT, WRONG_ARGUMENTS};
use smr_wire::Descriptor;
use smr_wire::answer::{Decoded, decode};
use smr_wire::web::{Content, Envelope, Once, Sender};

use crate::envelopes::{Exchange, detached, from_now, question};
use crate::error::{Code, Error};
use crate::gateway::{Call, Command, DEADLINE, Gateway};
use crate::json::{self, JSON};
use crate::keys::Key;
use crate::refusal_statuses::RefusalStatuses;
use crate::{headers, normal_form, openapi};

pub(crate) async fn call(
    State(gateway): State<Arc<Gateway>>,
    verb: Result<Path<String>, PathRejection>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    let Path(verb) = verb.map_err(|_| Code::NotFound.because(NO_SUCH_VERB))?;
    let call = Named::parse(&verb, query.as_deref(), &headers, &body)?;
    drop(body);
    if call.wants_proof {
        return Ok(response(&gateway, proven(&gateway, call).await?));
    }
    Ok(json::text_response(ask(&gateway, call).await?))
}

pub(crate) async fn document(State(gateway): State<Arc<Gateway>>) -> Result<Response, Error> {
    let call = Named { command: form::CATALOG.to_vec(), key: None, deadline: DEADLINE, wants_proof: false };
    let catalog = catalog_in(&ask(&gateway, call).await?)?;
    Ok(json::response(&openapi::document(&gateway.config.descriptor.name, catalog)))
}

/// A request for `/v1/commands/VERB`.
pub(crate) struct Named {
    pub(crate) command: Vec<u8>,
    pub(crate) key: Option<Key>,
    pub(crate) deadline: Duration,
    pub(crate) wants_proof: bool,
}

impl Named {
    pub(crate) fn parse(
        verb: &str,
        query: Option<&str>,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Result<Named, Error> {
        // A form on a web page always names its type, and a script sends an `Origin`.
        if !headers::has_type(headers, JSON) && (!body.is_empty() || headers.contains_key(CONTENT_TYPE)) {
            return Err(Code::Invalid.because("a call needs the header `Content-Type: application/json`"));
        }
        let (command, key) = (named(verb, body)?, headers::idempotency_key(headers)?);
        let (deadline, wants_proof) = parameters(query)?;
        Ok(Named { command, key, deadline, wants_proof })
    }
}

/// The result or the failure of a call, with the proof if its envelope has asked for one.
pub(crate) fn response(gateway: &Gateway, exchange: Exchange) -> Response {
    let Descriptor { name, service_key, .. } = gateway.descriptor();
    let proof = exchange.proof(*service_key);
    let is_visitor = exchange.envelope.sender != Sender::Client;
    match (
        exchange.reply().and_then(|reply| accepted(decode(reply), &gateway.config.refusal_statuses)),
        proof,
    ) {
        (Ok(result), None) => json::text_response(result),
        (Ok(result), Some(proof)) => {
            let head = format!(r#"{{"proof":{},"result":"#, serde_json::json!(proof));
            json::text_response([head.as_bytes(), &result, b"}"].concat())
        }
        (Err(error), proof) if is_visitor => json::refusal(&error.for_visitor(), proof.as_ref()),
        (Err(error), proof) => json::refusal(&error.in_service(name), proof.as_ref()),
    }
}

pub(crate) fn catalog_in(reply: &[u8]) -> Result<Catalog, Error> {
    serde_json::from_slice(reply)
        .map_err(|error| Code::Fault.because(format!("the declared commands cannot be read: {error}")))
}

/// The router adds the header `Allow`.
pub(crate) async fn wrong_method() -> Error {
    Code::MethodNotAllowed.because("there are POST /v1/commands/VERB and GET /v1/openapi.json")
}

async fn ask(gateway: &Arc<Gateway>, Named { command, key, deadline, .. }: Named) -> Result<Vec<u8>, Error> {
    let call = Call { command: Command::Bytes(command), key, deadline, wants_proof: false };
    accepted(gateway.call(call).await?.reply, &gateway.config.refusal_statuses)
}

/// Sends a command in an envelope of the gateway's own client, which has the same keys as its other calls.
async fn proven(gateway: &Arc<Gateway>, call: Named) -> Result<Exchange, Error> {
    let (gateway, until) = (Arc::clone(gateway), tokio::time::Instant::now() + call.deadline);
    detached(async move {
        let kept_until = gateway.sessions.kept.map(|kept| from_now(call.deadline + kept));
        let once = call.key.map(|key| Once { key, kept_until, replaces: None });
        let content = Content::Call { once, command: call.command };
        let question = question(gateway.descriptor().service, Sender::Client, content, until);
        gateway.ask(Envelope { wants_proof: true, ..question }, None, until).await
    })
    .await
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

/// The deadline, and whether the caller wants a proof.
pub(crate) fn parameters(query: Option<&str>) -> Result<(Duration, bool), Error> {
    let wrong = || {
        Code::Invalid
            .because("the query may have `deadline_ms=N` and `proof=true`; arguments go into the body")
    };
    let (mut deadline_ms, mut proof) = (None, None);
    for parameter in query.unwrap_or_default().split_terminator('&') {
        match parameter.split_once('=') {
            Some(("deadline_ms", digits)) if deadline_ms.is_none() => {
                deadline_ms = Some(digits.parse().map_err(|_| wrong())?);
            }
            Some(("proof", word)) if proof.is_none() => {
                proof = Some(word.to_ascii_lowercase().parse().map_err(|_| wrong())?);
            }
            _ => return Err(wrong()),
        }
    }
    Ok((json::deadline(deadline_ms)?, proof == Some(true)))
}

/// The reply, or its refusal as an error.
pub(crate) fn accepted(reply: Decoded, statuses: &RefusalStatuses) -> Result<Vec<u8>, Error> {
    let Some(reason) = reply.reason() else { return Ok(reply.bytes) };
    if let Some(code) = reply.code {
        let status = statuses.of(&code).unwrap_or(Code::Refused.forms().1);
        return Err(Error { refusal: Some((code, status)), ..Code::Refused.because(reason) });
    }
    let code = if reply.bytes == UNDECLARED || reason == NO_SUCH_VERB {
        Code::NotFound
    } else if [WRONG_ARGUMENT, ARGUMENTS_EXCEED].iter().any(|it| reason.starts_with(it))
        || reason == WRONG_ARGUMENTS
    {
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
    fn the_query_has_only_a_deadline_and_the_wish_for_a_proof() {
        assert_eq!(parameters(Some("proof=True&deadline_ms=5")), Ok((Duration::from_millis(5), true)));
        assert_eq!(parameters(Some("proof=false")), Ok((DEADLINE, false)));
        let deadline = |query| parameters(query).map(|(deadline, _)| deadline);
        assert_eq!([None, Some("deadline_ms=5")].map(deadline), [Ok(DEADLINE), Ok(Duration::from_millis(5))]);
        for wrong in ["deadline_ms=0", "deadline_ms=3600001", "deadline_ms=1&a=2", "seat=7", "proof=2"] {
            assert_eq!(deadline(Some(wrong)).unwrap_err().code, Code::Invalid, "{wrong}");
        }
    }

    #[test]
    fn a_refusal_has_the_code_of_its_cause() {
        let statuses = RefusalStatuses::from_iter("gone=410".parse());
        let accepted = |reply: Vec<u8>| accepted(decode(reply), &statuses);
        for (code, status) in [("gone", 410), ("other", 409)] {
            let error = accepted(smr_wire::answer::of_refusal(NO_SUCH_VERB, Some(code))).unwrap_err();
            assert_eq!((error.code, json::refusal(&error, None).status().as_u16()), (Code::Refused, status));
        }
        let code = |reason: &str| accepted(format!("error: {reason}").into()).unwrap_err().code;
        let codes = [NO_SUCH_VERB, &form::wrong_argument("a", "no"), "sold out"].map(code);
        assert_eq!(codes, [Code::NotFound, Code::Invalid, Code::Refused]);
        assert_eq!(code(WRONG_ARGUMENTS), Code::Invalid);
        assert_eq!(accepted(UNDECLARED.to_vec()).unwrap_err().code, Code::NotFound);
        assert!(accepted(br#""error: a text""#.to_vec()).is_ok());
    }
}
