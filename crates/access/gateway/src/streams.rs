//! Streams: server-sent events, their form in gRPC, and the routes of consumers.

mod bookmark;
mod reader;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Path, RawQuery, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, BoxStream, StreamExt};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use smr_crypto::Digest;
use smr_proto::v1::streams_server::{self, StreamsServer};
use smr_proto::v1::{Event, SubscribeRequest};
use smr_wire::delivery::{self, Failures, Report};
use smr_wire::stream::{Answer, ConsumerVerb, Cursor, Verb};
use tokio::time::timeout;
use tonic::Status;

use crate::error::{Code, Error};
use crate::gateway::Gateway;
use crate::headers;
use crate::json::{JSON, response};
use reader::Reader;

/// A comment after this time without an event keeps proxies from ending the response.
const QUIET_MAX: Duration = Duration::from_secs(15);

pub(crate) async fn subscribe(
    State(gateway): State<Arc<Gateway>>,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Error> {
    Ok(event_stream(events(gateway, &name, start(query.as_deref(), &headers)?, pending()).await?))
}

/// `Last-Event-ID` takes precedence, because a client that connects again repeats its first URL.
pub(crate) fn start<'a>(query: Option<&'a str>, headers: &'a HeaderMap) -> Result<&'a str, Error> {
    let from = match query.unwrap_or_default() {
        "" => "",
        query => query
            .strip_prefix("from=")
            .ok_or_else(|| Code::Invalid.because("the only parameter is `from`"))?,
    };
    let last = headers.get("last-event-id").map(|id| id.to_str().unwrap_or("?")).filter(|id| !id.is_empty());
    Ok(last.unwrap_or(from))
}

/// The server-sent events of a subscription, which lasts until `end` at most.
pub(crate) async fn events(
    gateway: Arc<Gateway>,
    name: &str,
    from: &str,
    end: impl Future<Output = Error> + Send + 'static,
) -> Result<BoxStream<'static, Bytes>, Error> {
    let reader = Reader::open(gateway, name, from).await?;
    let open = format!("id: {0}\nevent: open\ndata: {{\"cursor\":\"{0}\"}}\n\n", reader.cursor());
    let events = stream::unfold(Some((reader, Box::pin(end))), |state| async {
        let (mut reader, mut end) = state?;
        let next = tokio::select! {
            biased;
            error = &mut end => Err(error),
            next = reader.next() => next,
        };
        Some(match next {
            Ok(events) => (String::from_iter(events.iter().map(|it| it.text.as_str())), Some((reader, end))),
            Err(Error { code, text, .. }) => {
                let end = json!({ "code": code.forms().0, "error": text, "cursor": reader.cursor() });
                (format!("event: end\ndata: {end}\n\n"), None)
            }
        })
    });
    Ok(stream::iter([open]).chain(events).map(Bytes::from).boxed())
}

/// A response that proxies neither buffer nor end while it is quiet.
pub(crate) fn event_stream(events: BoxStream<'static, Bytes>) -> Response {
    let texts = stream::unfold(events, |mut events| async {
        let text = timeout(QUIET_MAX, events.next()).await.unwrap_or(Some(Bytes::from_static(b":\n\n")))?;
        Some((Ok::<_, !>(text), events))
    });
    let headers =
        [("content-type", "text/event-stream"), ("cache-control", "no-store"), ("x-accel-buffering", "no")];
    (headers, Body::from_stream(texts)).into_response()
}

pub(crate) async fn consumers(
    State(gateway): State<Arc<Gateway>>,
    Path(name): Path<String>,
) -> Result<Response, Error> {
    answer(&gateway, &name, Verb::Consumers).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Claim {
    worker: String,
    lease_ms: u64,
}

pub(crate) async fn claim(
    State(gateway): State<Arc<Gateway>>,
    Path((name, consumer)): Path<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    let Claim { worker, lease_ms } = parse(&headers, &body)?;
    let (lease, backlog) = gateway.streams().claim(&name, &consumer, number(&worker), lease_ms).await?;
    let cursor = if backlog.has_redeliveries {
        bookmark::write(Cursor::default(), Some(&consumer))
    } else {
        lease.cursor.to_string()
    };
    // Workers report their attempts only if `counts_attempts` says so.
    Ok(response(&json!({ "epoch": lease.epoch, "cursor": cursor, "counts_attempts": true })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Attempt {
    worker: String,
    epoch: u64,
    cursor: String,
    failure: Option<String>,
}

pub(crate) async fn attempt(
    State(gateway): State<Arc<Gateway>>,
    Path((name, consumer)): Path<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    let Attempt { worker, epoch, cursor, failure } = parse(&headers, &body)?;
    let report = failure.map_or(Report::Begins, |reason| Report::Failed { reason, pause_ms: 0 });
    let (worker, number) = (number(&worker), cursor_in(&cursor)?.number);
    match gateway
        .streams()
        .delivery(&name, &consumer, delivery::Verb::Attempt { worker, epoch, number, report })
        .await?
    {
        delivery::Answer::Failures(Failures { count, reason }) => {
            Ok(response(&json!({ "failures": count, "reason": reason })))
        }
        _ => {
            Err(Code::LeaseLost.because("the service has not counted the attempt; claim the consumer again"))
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acknowledge {
    worker: String,
    epoch: u64,
    cursor: String,
    aside: Option<String>,
}

pub(crate) async fn acknowledge(
    State(gateway): State<Arc<Gateway>>,
    Path((name, consumer)): Path<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    let Acknowledge { worker, epoch, cursor, aside } = parse(&headers, &body)?;
    let cursor = cursor_in(&cursor)?;
    let verb = ConsumerVerb::Acknowledge { worker: number(&worker), epoch, cursor, aside };
    answer(&gateway, &name, Verb::Consumer(consumer, verb)).await
}

pub(crate) fn service(gateway: Arc<Gateway>) -> StreamsServer<Methods> {
    StreamsServer::new(Methods(gateway))
}

pub(crate) struct Methods(Arc<Gateway>);

#[tonic::async_trait]
impl streams_server::Streams for Methods {
    type SubscribeStream = BoxStream<'static, Result<Event, Status>>;

    async fn subscribe(
        &self,
        request: tonic::Request<SubscribeRequest>,
    ) -> Result<tonic::Response<Self::SubscribeStream>, Status> {
        let SubscribeRequest { stream, from } = request.into_inner();
        let reader = Reader::open(Arc::clone(&self.0), &stream, &from).await?;
        let cursor = reader.cursor().parse().expect("a cursor is ASCII");
        let events = stream::unfold(Some(reader), async |reader| {
            let mut reader = reader?;
            Some(match reader.next().await {
                Ok(events) => (Vec::from_iter(events.iter().map(|event| Ok(event.message()))), Some(reader)),
                Err(error) => (vec![Err(error.into())], None),
            })
        });
        let mut response = tonic::Response::new(events.flat_map(stream::iter).boxed());
        response.metadata_mut().insert("smrcloud-cursor", cursor);
        Ok(response)
    }
}

async fn answer(gateway: &Gateway, stream: &str, verb: Verb) -> Result<Response, Error> {
    Ok(response(&match gateway.streams().stream(stream, verb).await? {
        Answer::Consumers(consumers) => json!({ "consumers": consumers }),
        _ => json!({}),
    }))
}

fn cursor_in(text: &str) -> Result<Cursor, Error> {
    bookmark::split(text).0.parse().map_err(|why| Code::Invalid.because(why))
}

fn parse<T: DeserializeOwned>(headers: &HeaderMap, body: &[u8]) -> Result<T, Error> {
    if !headers::has_type(headers, JSON) || !body.trim_ascii_start().starts_with(b"{") {
        return Err(
            Code::Invalid.because("send a JSON object, with the header `Content-Type: application/json`")
        );
    }
    serde_json::from_slice(body)
        .map_err(|error| Code::Invalid.because(format!("the body does not fit: {error}")))
}

/// The number by which the service knows a worker.
fn number(worker: &str) -> u64 {
    let Digest(bytes) = Digest::of("SMRCLOUD-GATEWAY-WORKER", &[worker.as_bytes()]);
    u64::from_le_bytes(std::array::from_fn(|index| bytes[index]))
}
