//! Accepts a limited number of connections, and runs a task for each.

use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// Pause after a failed `accept`, which would fail again at once while no file can be opened.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// A port with its connections. Dropping it cuts them.
pub struct Listener {
    socket: TcpListener,
    connections_max: usize,
    connections: JoinSet<()>,
}

impl Listener {
    /// Connections beyond `connections_max` wait in the queue of `socket`.
    #[must_use]
    pub fn new(socket: TcpListener, connections_max: usize) -> Listener {
        Listener { socket, connections_max, connections: JoinSet::new() }
    }

    /// Runs the task that `admit` returns for a connection and its peer. `None` closes the connection.
    pub async fn run(&mut self, mut admit: impl FnMut(TcpStream, IpAddr) -> Option<Task>) -> ! {
        loop {
            tokio::select! {
                Some(_) = self.connections.join_next() => {}
                accepted = self.socket.accept(), if self.connections.len() < self.connections_max => {
                    match accepted {
                        Ok((stream, peer)) => self.spawn(admit(stream, peer.ip().to_canonical())),
                        Err(_) => sleep(ACCEPT_PAUSE).await,
                    }
                }
            }
        }
    }

    /// Closes the port. The connections continue until the result is dropped.
    #[must_use]
    pub fn close(self) -> JoinSet<()> {
        self.connections
    }

    /// Neither generic nor async, so tasks are polled by code of this crate. The caller may be unoptimised.
    fn spawn(&mut self, task: Option<Task>) {
        if let Some(task) = task {
            self.connections.spawn(task);
        }
    }
}

/// Serves one connection.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The bytes of a connection.
pub trait Io: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

/// Begins TLS, if the server has it. Returns also the peer's verified certificate, if it has shown one.
/// `None` if the handshake fails, or takes longer than `limit`.
pub async fn handshake(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    limit: Duration,
) -> Option<(Box<dyn Io>, Option<CertificateDer<'static>>)> {
    let Some(tls) = tls else { return Some((Box::new(stream), None)) };
    let stream = timeout(limit, tls.accept(stream)).await.ok()?.ok()?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
    Some((Box::new(stream), certificate))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_connection_beyond_the_limit_waits_until_another_ends() {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let greet = |mut stream: TcpStream, _| -> Option<Task> {
            Some(Box::pin(async move {
                stream.write_u8(7).await.unwrap();
                let _closed = stream.read_u8().await;
            }))
        };
        tokio::spawn(async move { Listener::new(socket, 1).run(greet).await });
        let mut first = TcpStream::connect(address).await.unwrap();
        let mut second = TcpStream::connect(address).await.unwrap();
        assert_eq!(first.read_u8().await.unwrap(), 7);
        assert!(timeout(Duration::from_millis(20), second.read_u8()).await.is_err());
        drop(first);
        assert_eq!(second.read_u8().await.unwrap(), 7);
    }
}
