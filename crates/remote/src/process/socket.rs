//! The socket at which one process attaches, and its gRPC stream.

use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;

use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use smr_crypto::Digest;
use smr_proto::v1::host_server::{Host, HostServer};
use smr_proto::v1::{Declaration, FromApplication, FromHost};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::Transport;
use crate::limits::MESSAGE_BYTES_MAX;

/// Most connections before one has shown the token. Every user of the machine can reach a TCP port.
const CONNECTIONS_MAX: usize = 16;

pub(super) struct Socket {
    listener: Listener,
    /// For `SMRCLOUD_HOST`.
    pub(super) address: String,
    /// For `SMRCLOUD_TOKEN`.
    pub(super) token: String,
}

enum Listener {
    Unix { listener: UnixListener, _dir: TempDir },
    Tcp(TcpListener),
}

/// The stream of a process. Dropping it cuts the connection.
pub(super) struct Stream {
    pub(super) incoming: Streaming<FromApplication>,
    /// The dispatcher limits what is in it.
    pub(super) outgoing: mpsc::UnboundedSender<Result<FromHost, Status>>,
    _connections: JoinSet<()>,
}

impl Socket {
    pub(super) async fn open(transport: Transport) -> io::Result<Socket> {
        let mut token = [0; 32];
        getrandom::fill(&mut token).map_err(|error| io::Error::other(error.to_string()))?;
        let (address, listener) = match transport {
            Transport::Unix => {
                let private = PermissionsExt::from_mode(0o700);
                let dir = tempfile::Builder::new().prefix("smrcloud-").permissions(private).tempdir()?;
                let path = dir.path().join("socket");
                let listener = UnixListener::bind(&path)?;
                (format!("unix:{}", path.display()), Listener::Unix { listener, _dir: dir })
            }
            Transport::Tcp => {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
                (listener.local_addr()?.to_string(), Listener::Tcp(listener))
            }
        };
        Ok(Socket { listener, address, token: Digest(token).to_string() })
    }

    /// Waits for the stream whose declaration has the token. No other one is accepted after it.
    pub(super) async fn attached(self) -> io::Result<(Declaration, Stream)> {
        let (attach, mut attached) = mpsc::channel(1);
        let server = HostServer::new(Entrance { token: hashed(&self.token), attach });
        let server = TowerToHyperService::new(server.max_decoding_message_size(MESSAGE_BYTES_MAX));
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some((declaration, stream)) = attached.recv() => {
                    return Ok((declaration, Stream { _connections: connections, ..stream }));
                }
                accepted = self.accept(), if connections.len() < CONNECTIONS_MAX => {
                    let http = http2::Builder::new(TokioExecutor::new());
                    let served = http.serve_connection(TokioIo::new(accepted?), server.clone());
                    connections.spawn(async { drop(served.await) });
                }
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn accept(&self) -> io::Result<Box<dyn Connection>> {
        Ok(match &self.listener {
            Listener::Unix { listener, .. } => Box::new(listener.accept().await?.0),
            Listener::Tcp(listener) => {
                let (connection, _) = listener.accept().await?;
                connection.set_nodelay(true)?;
                Box::new(connection)
            }
        })
    }
}

trait Connection: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Connection for T {}

struct Entrance {
    token: Digest,
    attach: mpsc::Sender<(Declaration, Stream)>,
}

#[tonic::async_trait]
impl Host for Entrance {
    type AttachStream = UnboundedReceiverStream<Result<FromHost, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<FromApplication>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let refusal = || Status::permission_denied("the host takes one stream, which begins with its token");
        if self.attach.is_closed() {
            return Err(refusal());
        }
        let mut incoming = request.into_inner();
        let declaration = incoming.message().await?.and_then(|first| first.declaration);
        let declaration = declaration.filter(|it| hashed(&it.token) == self.token).ok_or_else(refusal)?;
        let (outgoing, response) = mpsc::unbounded_channel();
        let stream = Stream { incoming, outgoing, _connections: JoinSet::new() };
        self.attach.try_send((declaration, stream)).map_err(|_| refusal())?;
        Ok(Response::new(response.into()))
    }
}

/// Tokens are compared by their digests, so that the time of a comparison reveals nothing.
fn hashed(token: &str) -> Digest {
    Digest::plain(&[token.as_bytes()])
}
