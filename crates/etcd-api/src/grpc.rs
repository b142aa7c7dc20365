//! gRPC. Messages pass as bytes, so that one copy of its code serves all methods.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::Uri;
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
use crate::methods::{METHODS, Method};

pub(crate) fn routes(api: &Arc<Api>) -> Router {
    let mut router = Router::new();
    for &(method, service, _) in METHODS {
        let handler = move |State(api), request: Request| respond(api, method, request);
        router = router.route(&format!("/etcdserverpb.{service}/{method:?}"), post(handler));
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
    let (bytes, _part) = match api.read(method, body).await {
        Ok(read) => read,
        Err(status) => return status.into_http(),
    };
    let call = service_fn(move |request: tonic::Request<Bytes>| async move {
        api.call(method, head, request.into_inner()).await.map(tonic::Response::new)
    });
    Grpc::new(Encoded).unary(call, Request::new(Body::from(bytes))).await.map(Body::new)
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
