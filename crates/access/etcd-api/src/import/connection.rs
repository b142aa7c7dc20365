//! A connection to a running etcd, by gRPC.

use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;
use axum::http::uri::PathAndQuery;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::Status;
use tonic::client::Grpc;
use tower::service_fn;

use crate::grpc::Encoded;
use crate::methods::decode;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Connection {
    origin: Uri,
    sender: SendRequest<tonic::body::Body>,
}

impl Connection {
    pub(super) async fn open(origin: Uri, tls: Option<ClientConfig>) -> Result<Connection, Failure> {
        let host = origin.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let port = origin.port_u16().ok_or("the URL has no port; etcd's usual one is 2379")?;
        let connect = async {
            let stream = TcpStream::connect((&*host, port)).await?;
            stream.set_nodelay(true)?;
            let Some(mut config) = tls else { return handshake(stream).await };
            config.alpn_protocols = vec![b"h2".into()];
            let name = ServerName::try_from(host.clone())?;
            handshake(TlsConnector::from(Arc::new(config)).connect(name, stream).await?).await
        };
        Ok(Connection { sender: timeout(CONNECT_TIMEOUT, connect).await??, origin })
    }

    pub(super) async fn call<R: Message + Default>(
        &self,
        path: &'static str,
        request: &impl Message,
    ) -> Result<R, Status> {
        let mut sender = self.sender.clone();
        let send = service_fn(move |request| sender.send_request(request));
        let mut grpc = Grpc::with_origin(send, self.origin.clone()).max_decoding_message_size(usize::MAX);
        let request = tonic::Request::new(request.encode_to_vec());
        let call = timeout(CALL_TIMEOUT, grpc.unary(request, PathAndQuery::from_static(path), Encoded));
        decode(call.await.map_err(|_| Status::deadline_exceeded("it does not answer"))??.into_inner())
    }
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<tonic::body::Body>, Failure> {
    let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}
