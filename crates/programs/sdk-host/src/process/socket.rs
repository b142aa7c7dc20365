//! The socket at which one process attaches, by gRPC or by frames.

use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::pin::Pin;

use smr_crypto::Digest;
use smr_http::{Connection, Handler, Http2, Io, Protocols};
use smr_proto::v1::host_server::{Host, HostServer};
use smr_proto::v1::{Declaration, FromApplication, FromHost};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::codegen::Service;
use tonic::{Request, Response, Status, Streaming};

use super::{Transport, frames};
use crate::limits::MESSAGE_BYTES_MAX;

/// Most connections before one has shown the token. Every user of the machine can reach a TCP port.
const CONNECTIONS_MAX: usize = 16;

const GRPC: Protocols =
    Protocols::Http2(Http2 { head_bytes_max: 16 << 10, requests_max: 200, ping_after: None, flow: None });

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
    pub(super) incoming: Messages<FromApplication>,
    /// The dispatcher limits what is in it.
    pub(super) outgoing: mpsc::UnboundedSender<FromHost>,
    _connections: JoinSet<()>,
}

type Messages<T> = Pin<Box<dyn tokio_stream::Stream<Item = T> + Send>>;

impl Stream {
    pub(super) fn new(
        incoming: Messages<FromApplication>,
        outgoing: mpsc::UnboundedSender<FromHost>,
    ) -> Stream {
        Stream { incoming, outgoing, _connections: JoinSet::new() }
    }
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
        let entrance = Entrance { token: hashed(&self.token), attach };
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some((declaration, stream)) = attached.recv() => {
                    return Ok((declaration, Stream { _connections: connections, ..stream }));
                }
                accepted = self.accept(), if connections.len() < CONNECTIONS_MAX => {
                    connections.spawn(entrance.clone().serve(accepted?));
                }
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn accept(&self) -> io::Result<Box<dyn Io>> {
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

#[derive(Clone)]
struct Entrance {
    token: Digest,
    attach: mpsc::Sender<(Declaration, Stream)>,
}

impl Entrance {
    async fn serve(self, connection: Box<dyn Io>) {
        let mut connection = BufReader::new(connection);
        if let Ok([frames::HTTP2_FIRST_BYTE, ..]) = connection.fill_buf().await {
            let server = HostServer::new(self).max_decoding_message_size(MESSAGE_BYTES_MAX);
            let handler = Handler::new(move |request| {
                let response = server.clone().call(request);
                async { response.await.unwrap_or_else(|never| match never {}) }
            });
            Connection::new(Box::new(connection), GRPC, handler).await;
        } else {
            let (reader, writer) = tokio::io::split(connection);
            if let Some(messages) = self.admit(Box::pin(frames::read(reader))).await {
                frames::write(writer, messages).await;
            }
        }
    }

    /// The messages for the process, if it is the first one with the token.
    async fn admit(
        &self,
        mut incoming: Messages<FromApplication>,
    ) -> Option<mpsc::UnboundedReceiver<FromHost>> {
        if self.attach.is_closed() {
            return None;
        }
        let declaration = incoming.next().await?.declaration.filter(|it| hashed(&it.token) == self.token)?;
        let (outgoing, messages) = mpsc::unbounded_channel();
        let stream = Stream::new(incoming, outgoing);
        self.attach.try_send((declaration, stream)).ok().map(|()| messages)
    }
}

#[tonic::async_trait]
impl Host for Entrance {
    type AttachStream = Messages<Result<FromHost, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<FromApplication>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let refusal = || Status::permission_denied("the host takes one stream, which begins with its token");
        let incoming = Box::pin(request.into_inner().map_while(Result::ok));
        let messages = self.admit(incoming).await.ok_or_else(refusal)?;
        Ok(Response::new(Box::pin(UnboundedReceiverStream::new(messages).map(Ok))))
    }
}

/// Tokens are compared by their digests, so that the time of a comparison reveals nothing.
fn hashed(token: &str) -> Digest {
    Digest::plain(&[token.as_bytes()])
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    fn declaring(token: &str) -> Vec<u8> {
        let declaration = Some(Declaration { token: token.to_owned(), ..Declaration::default() });
        let body = FromApplication { declaration, ..FromApplication::default() }.encode_to_vec();
        [&u32::try_from(body.len()).unwrap().to_be_bytes()[..], &body].concat()
    }

    #[tokio::test]
    async fn frames_need_the_token_and_a_permitted_length() {
        let socket = Socket::open(Transport::Tcp).await.unwrap();
        let (address, token) = (socket.address.clone(), socket.token.clone());
        let attached = tokio::spawn(socket.attached());
        let send = async |bytes: Vec<u8>| {
            let mut connection = TcpStream::connect(&address).await.unwrap();
            connection.write_all(&bytes).await.unwrap();
            connection
        };
        let _silent = send(Vec::new()).await;
        for refused in [declaring("other"), vec![0x40, 0, 0, 1], vec![0, 0, 0, 1, 0xff], vec![0; 4]] {
            assert!(send(refused).await.read_u8().await.is_err());
        }

        let mut connection = send(declaring(&token)).await;
        let (_, stream) = attached.await.unwrap().unwrap();
        stream.outgoing.send(FromHost::default()).unwrap();
        assert_eq!(connection.read_u32().await.unwrap(), 0);
        drop(stream);
        assert!(connection.read_u8().await.is_err());
    }
}
