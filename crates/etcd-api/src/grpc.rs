//! gRPC. Messages pass as bytes, so that one copy of its code serves all methods.

use std::mem::take;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri};
use axum::response::Response;
use axum::routing::post;
use futures_util::StreamExt;
use prost::bytes::{Buf, BufMut};
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;
use tonic::{Status, Streaming};
use tower::service_fn;

use crate::api::{Api, STREAMED_BYTES_MAX};
use crate::failure;
use crate::methods::{METHODS, Method, package};
use crate::pieces::{PIECE_BYTES, Pieces};
use crate::room::Claim;

pub(crate) fn routes(api: &Arc<Api>) -> Router {
    let mut router = Router::new();
    for &(method, service, _) in METHODS {
        let handler = move |State(api), request: Request| respond(api, method, request);
        router = router.route(&format!("/{}.{service}/{method:?}", package(service)), post(handler));
    }
    router.fallback(not_found).with_state(Arc::clone(api))
}

async fn respond(api: Arc<Api>, method: Method, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let (api, head) = (&api, &head);
    if method.is_streamed() {
        let open = service_fn(move |requests: tonic::Request<Streaming<Bytes>>| {
            std::future::ready(
                api.open(method, head, requests.into_inner().boxed()).map(tonic::Response::new),
            )
        });
        let mut grpc = Grpc::new(Encoded).max_decoding_message_size(STREAMED_BYTES_MAX);
        return grpc.streaming(open, Request::new(body)).await.map(Body::new);
    }
    let responded = async {
        let (request, part) = api.read(method, body).await.map(|(bytes, part)| (unframed(&bytes), part))?;
        let (response, claim) = api.call(method, head, request?, part).await?;
        framed(response, claim)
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

/// `tonic` would copy the message, and send it in one piece.
fn framed(mut message: Vec<u8>, claim: Claim) -> Result<Response, Status> {
    let length = u32::try_from(message.len());
    let length = length.map_err(|_| Status::resource_exhausted("grpc: the response exceeds 4 GiB"))?;
    let mut prefix = [&[0][..], &length.to_be_bytes()].concat();
    // A frame of its own would cost more than this copy.
    if message.len() < PIECE_BYTES {
        message = [take(&mut prefix), message].concat();
    }
    let trailers =
        Some(HeaderMap::from_iter([(HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"))]));
    let body = Pieces { prefix: prefix.into(), content: claim.hold(message), trailers };
    let mut response = Response::new(Body::new(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    Ok(response)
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
