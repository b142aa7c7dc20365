//! The JSON form: the mapping of Protocol Buffers, with the names of the definitions. A stream has one line
//! for each response.

use std::pin::Pin;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use futures_util::{Stream, StreamExt, stream};
use prost::Message;
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage, MethodDescriptor, SerializeOptions};
use serde_json::{Value, json};
use tonic::{Code, Status};

use crate::api::Api;
use crate::methods::{METHODS, Method, VERSION};
use crate::pieces::{pieces, with_room};
use crate::room::aside;
use crate::{alarms, failure};

const PREFIXES: [&str; 2] = ["/v3/", "/v3beta/"];

pub(crate) fn routes(api: &Arc<Api>) -> Router {
    let mut router = Router::new().route("/version", get(version));
    for &(method, service, paths) in METHODS {
        let types = types(service, method);
        let handler = move |State(api), request: Request| respond(api, method, types, request);
        for path in paths.iter().flat_map(|path| PREFIXES.map(|prefix| format!("{prefix}{path}"))) {
            router = router.route(&path, post(handler.clone()));
        }
    }
    let router = router.route("/health", get(health)).route("/readyz", get(ready));
    router.route("/livez", get("ok\n")).fallback(not_found).with_state(Arc::clone(api))
}

fn types(service: &str, method: Method) -> MethodDescriptor {
    static POOL: LazyLock<DescriptorPool> =
        LazyLock::new(|| DescriptorPool::decode(smr_proto::ETCD_DESCRIPTORS).expect("they are generated"));
    let service = POOL.get_service_by_name(&format!("etcdserverpb.{service}"));
    let found = service.and_then(|service| service.methods().find(|it| it.name() == method.name()));
    found.expect("the definitions have each method")
}

async fn respond(api: Arc<Api>, method: Method, types: MethodDescriptor, request: Request) -> Response {
    let responded = async {
        let (head, body) = request.into_parts();
        let (body, part) = api.read(method, &head, body).await?;
        let requests = requests(&types, &body)?;
        drop(body);
        if !method.is_streamed() {
            let request = requests.into_iter().next().unwrap_or_default();
            let (response, claim) = api.call(method, &head, request, part).await?;
            let text = aside(response.len(), || text(&types, &response));
            let length = [(CONTENT_LENGTH, text.len())];
            return Ok((length, in_pieces(stream::iter([claim.hold(text.into_bytes())]))).into_response());
        }
        let mut responses = api.open(method, &head, stream::iter(requests).map(Ok).boxed())?.peekable();
        // The head of the others must not wait for an event.
        if !matches!(method, Method::Watch | Method::Observe)
            && let Some(Err(status)) = Pin::new(&mut responses).peek().await
        {
            return Ok(document(http_code(status), last_line(status)));
        }
        Ok(in_pieces(responses.map(move |response| match response {
            Ok(response) => {
                let line = aside(response.len(), || format!("{{\"result\":{}}}\n", text(&types, &response)));
                with_room(line.into_bytes(), response)
            }
            Err(status) => last_line(&status).into(),
        })))
    };
    responded.await.unwrap_or_else(|status| refuse(&status))
}

fn in_pieces(texts: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    let all = texts.flat_map(|text| stream::iter(pieces(text)));
    document(StatusCode::OK, Body::from_stream(all.map(Ok::<_, !>)))
}

async fn version() -> Response {
    let versions = json!({ "etcdserver": VERSION, "etcdcluster": VERSION, "storage": VERSION });
    document(StatusCode::OK, versions.to_string())
}

async fn health(State(api): State<Arc<Api>>, uri: Uri) -> Response {
    let (code, reason) = match alarms::health(&api.store, uri.query().unwrap_or_default()).await {
        Ok(()) => (StatusCode::OK, String::new()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason),
    };
    document(code, json!({ "health": code.is_success().to_string(), "reason": reason }).to_string())
}

async fn ready(api: State<Arc<Api>>) -> Response {
    let health = health(api, Uri::from_static("/health?exclude=NOSPACE")).await;
    if health.status().is_success() { "ok\n".into_response() } else { health }
}

/// Clients try other versions of the API, and need "not found" for them.
async fn not_found(uri: Uri) -> Response {
    let is_of_api = PREFIXES.iter().any(|prefix| uri.path().starts_with(prefix));
    refuse(&if is_of_api { failure::unimplemented(uri.path()) } else { Status::not_found("Not Found") })
}

/// The encoded messages of the objects in a body.
fn requests(types: &MethodDescriptor, body: &[u8]) -> Result<Vec<Bytes>, Status> {
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let encode = |value: Result<Value, _>| {
        Ok(DynamicMessage::deserialize_with_options(types.input(), value?, &options)?.encode_to_vec().into())
    };
    let all: serde_json::Result<_> =
        serde_json::Deserializer::from_slice(body).into_iter().map(encode).collect();
    all.map_err(|error| Status::invalid_argument(error.to_string()))
}

fn text(types: &MethodDescriptor, response: &[u8]) -> String {
    let message = DynamicMessage::decode(types.output(), response).expect("it has the type of its method");
    let (mut text, options) = (Vec::new(), SerializeOptions::new().use_proto_field_name(true));
    message.serialize_with_options(&mut serde_json::Serializer::new(&mut text), &options).expect("memory");
    String::from_utf8(text).expect("JSON is text")
}

fn error(status: &Status) -> Value {
    json!({ "code": i32::from(status.code()), "message": status.message() })
}

fn last_line(status: &Status) -> String {
    format!("{}\n", json!({ "error": error(status) }))
}

fn refuse(status: &Status) -> Response {
    document(http_code(status), error(status).to_string())
}

fn http_code(status: &Status) -> StatusCode {
    match status.code() {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

fn document(code: StatusCode, body: impl Into<Body>) -> Response {
    (code, [(CONTENT_TYPE, "application/json")], body.into()).into_response()
}
