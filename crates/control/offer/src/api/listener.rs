//! The connections of the API, with TLS or on loopback.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use smr_http::{Connection, Handler, Http1, Protocols, Task, handshake};
use smr_transport::dial::prepare_for;
use smr_transport::pem::{self, Credentials};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::backend::Backend;
use super::router::Router;
use crate::server::Failure;

/// Further ones wait in the queue of the listener.
const CONNECTIONS_MAX: usize = 1024;

const HEAD_BYTES_MAX: usize = 64 << 10;

/// For the handshake, and for the head of each request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(20);

/// A caller that takes no response for so long loses its connection.
const STALL_MAX: Duration = Duration::from_secs(60);

const PROTOCOLS: Protocols = Protocols::Http1(Http1 {
    head_bytes_max: HEAD_BYTES_MAX,
    head_timeout: Some(HEAD_TIMEOUT),
    keep_alive: true,
});

/// What protects tokens on their way.
pub enum Security {
    /// Files in PEM: the certificate with its chain, and its key.
    Tls { certificate: PathBuf, key: PathBuf },
    /// Plain HTTP, which does not leave this machine.
    Loopback,
    /// Plain HTTP at any address, behind a proxy that has TLS.
    Elsewhere,
}

pub(crate) struct Listener {
    socket: TcpListener,
    address: SocketAddr,
    tls: Option<TlsAcceptor>,
}

impl Listener {
    pub(crate) async fn bind(address: SocketAddr, security: Security) -> Result<Listener, Failure> {
        let tls = match security {
            Security::Tls { certificate, key } => {
                let config = pem::server(&Credentials { certificate, key }, None);
                Some(TlsAcceptor::from(Arc::new(config.map_err(|error| Failure::of(error.to_string()))?)))
            }
            Security::Loopback if !address.ip().is_loopback() => {
                return Err(Failure::of(format!(
                    "at {address}, tokens would cross the network in plain text. Name a certificate with --tls-cert \
                     and --tls-key, or add --allow-http behind a proxy that has TLS"
                )));
            }
            Security::Loopback | Security::Elsewhere => None,
        };
        let failed = |error| {
            Failure::of(format!("cannot listen at {address}: {error}. --listen names another address"))
        };
        let socket = TcpListener::bind(address).await.map_err(failed)?;
        Ok(Listener { address: socket.local_addr().map_err(failed)?, socket, tls })
    }

    pub(crate) fn url(&self) -> String {
        format!("{}://{}", if self.tls.is_some() { "https" } else { "http" }, self.address)
    }

    pub(super) async fn serve<B: Backend>(self, router: Router<B>) {
        let router = Arc::new(router);
        let admit = |stream, _| Some(Box::pin(converse(stream, self.tls.clone(), router.clone())) as Task);
        smr_http::Listener::new(self.socket, CONNECTIONS_MAX).run(admit).await;
    }
}

async fn converse(stream: TcpStream, tls: Option<TlsAcceptor>, router: Arc<Router<impl Backend>>) {
    let _ = prepare_for(&stream, STALL_MAX);
    let Some((stream, _)) = handshake(stream, tls, HEAD_TIMEOUT).await else { return };
    let handler = Handler::new(move |request| {
        let router = router.clone();
        async move { router.respond(request).await }
    });
    Connection::new(stream, PROTOCOLS, handler).await;
}
