//! Connections to an engine. Each request has one of its own, so none waits for another.
//!
//! An engine behind `ssh` is reached as by Docker's own client: `docker system dial-stdio` on that machine
//! passes on what it reads and writes.

use std::error::Error as _;
use std::io::{self, Error, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream as Pair;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use bollard::BollardRequest;
use hyper::Response;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue};
use hyper_util::rt::TokioIo;
use rustix::net::sockopt;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::process::Command;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::address::Host;

/// How long a machine may take to accept a connection.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// How long a machine may be silent, while it is asked whether it is still there.
const SILENCE_MAX: Duration = Duration::from_secs(8);

/// Pause between two such questions.
const QUESTION_EVERY: Duration = Duration::from_secs(2);

/// How long `ssh` may take to end, after it has closed its output.
const SSH_END_MAX: Duration = Duration::from_secs(1);

/// How an engine is reached.
#[derive(Clone, Debug)]
pub(crate) enum Route {
    Unix(PathBuf),
    Plain(Host, u16),
    Tls(Host, u16, Arc<ClientConfig>),
    Ssh { user: Option<String>, host: Host, port: Option<u16> },
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A connection, and the last words of the program that passes it on.
struct Connection {
    stream: Box<dyn Stream>,
    ssh: Option<JoinHandle<String>>,
}

impl Route {
    /// Sends a request, and returns the beginning of the answer. Its body follows on the same connection.
    pub(crate) async fn send(&self, request: BollardRequest) -> Result<Response<Incoming>, Error> {
        let opened = timeout(CONNECT_MAX, self.open()).await;
        let opened = opened.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
        let Connection { stream, ssh } = opened.map_err(|error| match error.kind() {
            ErrorKind::PermissionDenied | ErrorKind::TimedOut | ErrorKind::InvalidData => error,
            // Whatever the reason is, no engine is there.
            _ => Error::new(ErrorKind::ConnectionRefused, error),
        })?;
        match exchange(stream, request).await {
            Ok(response) => Ok(response),
            Err(error) => Err(match ssh {
                Some(ssh) => complaint(ssh).await.unwrap_or(error),
                None => error,
            }),
        }
    }

    async fn open(&self) -> io::Result<Connection> {
        let direct = |stream| Ok(Connection { stream, ssh: None });
        match self {
            Route::Unix(path) => direct(Box::new(UnixStream::connect(path).await?)),
            Route::Plain(host, port) => direct(Box::new(dial(host, *port).await?)),
            Route::Tls(host, port, config) => {
                let name = ServerName::try_from(host.as_str().to_owned()).map_err(Error::other)?;
                let stream = dial(host, *port).await?;
                direct(Box::new(TlsConnector::from(config.clone()).connect(name, stream).await?))
            }
            Route::Ssh { user, host, port } => ssh(user.as_deref(), host, *port),
        }
    }
}

async fn exchange(stream: Box<dyn Stream>, request: BollardRequest) -> io::Result<Response<Incoming>> {
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(|error| cause(&error))?;
    // Ends with the answer, or when the answer is dropped.
    tokio::spawn(connection);
    let (mut parts, body) = request.into_parts();
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    parts.uri = path.parse().map_err(Error::other)?;
    parts.headers.insert(HOST, HeaderValue::from_static("docker"));
    sender.send_request(BollardRequest::from_parts(parts, body)).await.map_err(|error| cause(&error))
}

/// The error of the socket behind that of HTTP.
pub(crate) fn cause(error: &hyper::Error) -> Error {
    let kind = error.source().and_then(|source| source.downcast_ref::<Error>()).map(Error::kind);
    let words = error.source().map(ToString::to_string);
    Error::new(kind.unwrap_or(ErrorKind::Other), words.unwrap_or_else(|| error.to_string()))
}

/// The system asks a silent machine whether it is there. So a long answer may take its time, and a cut is
/// noticed within seconds.
async fn dial(host: &Host, port: u16) -> io::Result<TcpStream> {
    let stream = TcpStream::connect((host.as_str(), port)).await?;
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, QUESTION_EVERY)?;
    sockopt::set_tcp_keepintvl(&stream, QUESTION_EVERY)?;
    let silence_ms = u32::try_from(SILENCE_MAX.as_millis()).expect("seconds");
    sockopt::set_tcp_user_timeout(&stream, silence_ms)?;
    Ok(stream)
}

/// Starts `ssh` with one end of a socket as its input and output. It ends when the other end is closed.
fn ssh(user: Option<&str>, host: &Host, port: Option<u16>) -> io::Result<Connection> {
    let (ours, its) = Pair::pair()?;
    let mut command = Command::new("ssh");
    // Supervisors run without a terminal, where questions would wait for ever.
    command.args(["-T", "-o", "BatchMode=yes", "-o", &format!("ConnectTimeout={}", CONNECT_MAX.as_secs())]);
    command.args(["-o", &format!("ServerAliveInterval={}", QUESTION_EVERY.as_secs())]);
    command.args(["-o", "ServerAliveCountMax=3"]);
    // `ssh` refuses a command if its configuration has one, too.
    command.args(["-o", "RemoteCommand=none"]);
    if let Some(user) = user {
        command.args(["-l", user]);
    }
    if let Some(port) = port {
        command.args(["-p", &port.to_string()]);
    }
    command.args(["--", host.as_str(), "docker", "system", "dial-stdio"]);
    command.stdin(OwnedFd::from(its.try_clone()?)).stdout(OwnedFd::from(its)).stderr(Stdio::piped());
    let ssh =
        command.spawn().map_err(|error| Error::new(error.kind(), format!("cannot start `ssh`: {error}")))?;
    // The command holds the other end, and its end would not be noticed here.
    drop(command);
    let ended = tokio::spawn(async move {
        let output = ssh.wait_with_output().await;
        output.map_or_else(
            |error| error.to_string(),
            |output| String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        )
    });
    ours.set_nonblocking(true)?;
    Ok(Connection { stream: Box::new(UnixStream::from_std(ours)?), ssh: Some(ended) })
}

/// What `ssh` says about its end, if that is the reason for an error.
async fn complaint(ssh: JoinHandle<String>) -> Option<Error> {
    let said = timeout(SSH_END_MAX, ssh).await.ok()?.ok()?;
    (!said.is_empty()).then(|| Error::new(ErrorKind::ConnectionRefused, said))
}
