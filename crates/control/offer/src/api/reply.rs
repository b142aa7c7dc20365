//! What a route returns, as a response and as a part of the OpenAPI document.

use std::io;

use http_body_util::channel::Channel;
use http_body_util::{Either, Full};
use hyper::StatusCode;
use hyper::body::Bytes;
use hyper::header::{
    CONTENT_LENGTH, CONTENT_TYPE, ETAG, HeaderValue, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE,
};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::{Value, json};
use smr_node::monitoring::Exposition;
use smr_offer_state::{Operation, Reason, Refusal};
use tokio::fs::File;
use tokio::io::AsyncReadExt;

use crate::documents::{Error, Problem};
use crate::planning::Unplanned;

pub(super) type Response = hyper::Response<Either<Full<Bytes>, Channel<Bytes, io::Error>>>;

pub(super) const JSON: &str = "application/json";
const CSV: &str = "text/csv; charset=utf-8";
const BYTES: &str = "application/octet-stream";

const PART_BYTES: usize = 256 << 10;

pub(super) trait Reply {
    /// Adds its response to an operation object.
    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value);

    fn respond(self) -> Response;
}

pub(super) struct Json<T>(pub(super) T);

/// A fact about a service, and the version of that service.
pub(super) struct Versioned<T>(pub(super) u64, pub(super) T);

pub(super) struct Accepted(pub(super) Operation);

pub(super) struct Csv(pub(super) String);

/// A file and its bytes.
pub(super) struct Download(pub(super) File, pub(super) u64);

impl Reply for () {
    fn describe(_: &mut SchemaGenerator, operation: &mut Value) {
        operation["responses"]["204"] = json!({ "description": "Done" });
    }

    fn respond(self) -> Response {
        let mut response = Response::new(Either::Left(Full::default()));
        *response.status_mut() = StatusCode::NO_CONTENT;
        response
    }
}

impl<T: Serialize + JsonSchema> Reply for Json<T> {
    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value) {
        operation["responses"]["200"] = described("Done", JSON, &schemas.subschema_for::<T>());
    }

    fn respond(self) -> Response {
        json(StatusCode::OK, &self.0)
    }
}

impl<T: Serialize + JsonSchema> Reply for Versioned<T> {
    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value) {
        Json::<T>::describe(schemas, operation);
        operation["responses"]["200"]["headers"]["ETag"] =
            header("The version of the service, for `If-Match`");
    }

    fn respond(self) -> Response {
        let mut response = json(StatusCode::OK, &self.1);
        response.headers_mut().insert(ETAG, format!("\"{}\"", self.0).parse().expect("it is a number"));
        response
    }
}

impl Reply for Accepted {
    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value) {
        let mut response = described("The operation has begun", JSON, &schemas.subschema_for::<Operation>());
        response["headers"]["Location"] = header("Where its progress is");
        operation["responses"]["202"] = response;
        operation["responses"]["412"] = json!({ "$ref": "#/components/responses/Error" });
        let conditions = [
            (
                "If-Match",
                "Acts only if the service has one of these versions",
                r#"^(\*|"[0-9]+"(, ?"[0-9]+")*)$"#,
            ),
            ("If-None-Match", "Acts only if there is no such service", r"^\*$"),
        ];
        let parameters = conditions.map(|(name, description, pattern)| {
            let schema = json!({ "type": "string", "pattern": pattern });
            json!({ "name": name, "in": "header", "description": description, "schema": schema })
        });
        operation["parameters"].as_array_mut().expect("it is a list").extend(parameters);
    }

    fn respond(self) -> Response {
        let mut response = json(StatusCode::ACCEPTED, &self.0);
        response
            .headers_mut()
            .insert(LOCATION, format!("/v1/operations/{}", self.0.id).parse().expect("it is a path"));
        response
    }
}

impl Reply for Csv {
    fn describe(_: &mut SchemaGenerator, operation: &mut Value) {
        operation["responses"]["200"] = described("As in RFC 4180", "text/csv", &json!({ "type": "string" }));
    }

    fn respond(self) -> Response {
        typed(CSV, Either::Left(self.0.into()))
    }
}

impl Reply for Exposition {
    fn describe(_: &mut SchemaGenerator, operation: &mut Value) {
        operation["responses"]["200"] =
            described("In the text format of Prometheus", "text/plain", &json!({ "type": "string" }));
    }

    fn respond(self) -> Response {
        typed(Exposition::CONTENT_TYPE, Either::Left(self.into_text().into()))
    }
}

impl Reply for Download {
    fn describe(_: &mut SchemaGenerator, operation: &mut Value) {
        operation["responses"]["200"] =
            described("The file", BYTES, &json!({ "type": "string", "format": "binary" }));
    }

    fn respond(self) -> Response {
        let (Download(mut file, bytes), (mut sender, body)) = (self, Channel::new(1));
        tokio::spawn(async move {
            loop {
                let mut part = Vec::with_capacity(PART_BYTES);
                match file.read_buf(&mut part).await {
                    Ok(1..) if sender.send_data(part.into()).await.is_ok() => {}
                    Ok(_) => return,
                    Err(error) => return sender.abort(error),
                }
            }
        });
        let mut response = typed(BYTES, Either::Right(body));
        response.headers_mut().insert(CONTENT_LENGTH, bytes.into());
        response
    }
}

impl Reply for Error {
    fn describe(_: &mut SchemaGenerator, operation: &mut Value) {
        for status in ["400", "401", "403", "404", "409", "413", "429", "503"] {
            operation["responses"][status] = json!({ "$ref": "#/components/responses/Error" });
        }
    }

    fn respond(self) -> Response {
        let (status, header) = match self.reason {
            Reason::Malformed => (StatusCode::BAD_REQUEST, None),
            Reason::Unauthenticated => (StatusCode::UNAUTHORIZED, Some((WWW_AUTHENTICATE, "Bearer"))),
            Reason::Forbidden => (StatusCode::FORBIDDEN, None),
            Reason::NotFound => (StatusCode::NOT_FOUND, None),
            Reason::Conflict
            | Reason::KeyReused
            | Reason::Unplannable
            | Reason::OverQuota
            | Reason::NoRoom => (StatusCode::CONFLICT, None),
            Reason::Changed => (StatusCode::PRECONDITION_FAILED, None),
            Reason::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, None),
            Reason::TooMany => (StatusCode::TOO_MANY_REQUESTS, None),
            Reason::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, Some((RETRY_AFTER, "2"))),
        };
        let mut response = json(status, &self);
        response.headers_mut().extend(header.map(|(name, value)| (name, HeaderValue::from_static(value))));
        response
    }
}

impl From<Refusal> for Error {
    fn from(Refusal { reason, message }: Refusal) -> Error {
        Error { error: message, reason, problems: Vec::new() }
    }
}

impl From<Unplanned> for Error {
    fn from(Unplanned { refusal, problems }: Unplanned) -> Error {
        let problem = |it: smr_text::problem::Problem| Problem {
            line: it.line,
            column: it.column,
            message: it.message,
            advice: it.help,
        };
        Error {
            problems: problems.unwrap_or_default().problems.into_iter().map(problem).collect(),
            ..refusal.into()
        }
    }
}

/// The error of a disk of this server. Only its log has the cause, which may name a path.
pub(super) fn internal(error: impl std::fmt::Display) -> Error {
    tracing::warn!(%error, "a request fails");
    Reason::Unavailable.because("this server cannot use its files; the provider has the cause").into()
}

/// A response object with JSON of this schema.
pub(super) fn described_json(description: &str, schema: &impl Serialize) -> Value {
    described(description, JSON, schema)
}

fn described(description: &str, media_type: &str, schema: &impl Serialize) -> Value {
    json!({ "description": description, "content": { media_type: { "schema": schema } } })
}

fn header(description: &str) -> Value {
    json!({ "description": description, "required": true, "schema": { "type": "string" } })
}

fn json(status: StatusCode, value: &impl Serialize) -> Response {
    let mut response = typed(JSON, Either::Left(serde_json::to_vec(value).expect("plain data").into()));
    *response.status_mut() = status;
    response
}

pub(super) fn typed(
    media_type: &'static str,
    body: Either<Full<Bytes>, Channel<Bytes, io::Error>>,
) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}
