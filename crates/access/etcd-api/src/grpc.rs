//! gRPC. Messages pass as bytes, so that one copy of its code serves all methods.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use axum::routing::post;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use prost::bytes::{Buf, BufMut};
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Status, Streaming};

use crate::api::{Api, STREAMED_BYTES_MAX};
use crate::failure;
use crate::methods::{METHODS, Messages, Method, package};
use crate::pieces::{pieces, with_room};

/// Most bytes of a message that share a frame with its prefix.
const COPIED_BYTES_MAX: usize = 8 << 10;

pub(crate) fn routes(api: &Arc<Api>) -> Router {
    let mut router = Router::new();
    for &(method, service, _) in METHODS {
        let handler = move |State(api), request: Request| respond(api, method, request);
        router = router.route(&format!("/{}.{service}/{}", package(service), method.name()), post(handler));
    }
    router.fallback(not_found).with_state(Arc::clone(api))
}

async fn respond(api: Arc<Api>, method: Method, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let responded = async {
        if method.is_streamed() {
            let requests = Streaming::new_request(Encoded, body, None, Some(STREAMED_BYTES_MAX));
            let mut responses = Box::pin(api.open(method, &head, requests.boxed())?.peekable());
            if matches!(method, Method::LeaseKeepAlive) {
                // etcd sends the head with the first renewal. A test of npm's `etcd3` loses an earlier one.
                responses.as_mut().peek().await;
            }
            return Ok(response(responses));
        }
        let (request, part) =
            api.read(method, &head, body).await.map(|(bytes, part)| (unframed(&bytes), part))?;
        let (message, claim) = api.call(method, &head, request?, part).await?;
        Ok(response(stream::iter([Ok(claim.hold(message))]).boxed()))
    };
    responded.await.unwrap_or_else(Status::into_http)
}

/// The message in the body of a call. A flag of compression and its length precede it.
fn unframed(body: &Bytes) -> Result<Bytes, Status> {
    match body.split_first_chunk::<5>() {
        Some(([0, length @ ..], message)) if u32::from_be_bytes(*length) as usize == message.len() => {
            Ok(body.slice_ref(message))
        }
        Some(([1, ..], _)) => Err(Status::unimplemented("grpc: the gateway takes no compressed messages")),
        _ => Err(Status::internal("grpc: the body of the call is not one whole message")),
    }
}

/// `tonic` would copy each message out of its room, and send it in one piece.
fn response(messages: Messages<Bytes>) -> Response {
    let data = messages.map(|message| framed(message?).map(|it| stream::iter(it).map(Ok))).try_flatten();
    let frames = stream::unfold(Some(data), |data| async {
        let mut data = data?;
        Some(match data.next().await.unwrap_or_else(|| Err(Status::ok(""))) {
            Ok(piece) => (Ok(Frame::data(piece)), Some(data)),
            Err(status) => {
                let mut trailers = HeaderMap::new();
                (status.add_header(&mut trailers).map(|()| Frame::trailers(trailers)), None)
            }
        })
    });
    let mut response = Response::new(Body::new(StreamBody::new(frames.fuse())));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

fn framed(message: Bytes) -> Result<impl Iterator<Item = Bytes>, Status> {
    let length = u32::try_from(message.len());
    let length = length.map_err(|_| Status::resource_exhausted("grpc: the response exceeds 4 GiB"))?;
    // A frame for the prefix alone would cost more than this copy.
    let copied = message.len().min(COPIED_BYTES_MAX);
    let (first, rest) =
        ([&[0][..], &length.to_be_bytes(), &message[..copied]].concat(), message.slice(copied..));
    Ok(std::iter::once(with_room(first, message)).chain(pieces(rest)))
}

async fn not_found(uri: Uri) -> Response {
    failure::unimplemented(uri.path()).into_http()
}

/// The codec of messages that are encoded already.
#[derive(Clone, Copy)]
pub(crate) struct Encoded;

/// Most messages are small, and each request has buffers of its own.
fn buffers() -> BufferSettings {
    BufferSettings::new(256, 32 << 10)
}

impl Codec for Encoded {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Encoded;
    type Decoder = Encoded;

    fn encoder(&mut self) -> Encoded {
        Encoded
    }

    fn decoder(&mut self) -> Encoded {
        Encoded
    }
}

impl Encoder for Encoded {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_has_exactly_one_uncompressed_message() {
        let message = |body| unframed(&Bytes::from_static(body)).ok().map(Vec::from);
        assert_eq!((message(&[0; 5]), message(&[0, 0, 0, 0, 1, 7])), (Some(vec![]), Some(vec![7])));
        for body in [&[][..], &[0; 4], &[0; 10], &[0, 0, 0, 0, 2, 7], &[1, 0, 0, 0, 1, 7]] {
            assert_eq!(message(body), None, "{body:?}");
        }
    }
}
