//! Connections: HTTP/1.1 and HTTP/2 on one port, from their arrival to the end of the gateway.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::response::Response;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use smr_http::{FlowControl, Http1, Http2, Io, Listener, Protocols, Task, handshake};
use smr_transport::dial::prepare_for;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::budget::Share;
use crate::callers::Callers;
use crate::certificate::Certificate;
use crate::common_name::CommonName;
use crate::corked::Corked;
use crate::gateway::{DEADLINE_MAX, Gateway};
use crate::routes::{Connection, IDLE, Routes};
use crate::standard::Standard;
use crate::unsent::Unsent;

/// Most open connections. Further ones wait in the queue of the listener.
const CONNECTIONS_MAX: usize = 4096;

const HEAD_BYTES_MAX: u32 = 16 << 10;

/// Time for the handshake of TLS.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// Time for which a caller may take none of its responses. Then its connection ends, and frees the budget.
const STALL_MAX: Duration = Duration::from_secs(60);

/// Time that calls in progress get when the gateway stops.
const GRACE: Duration = Duration::from_secs(5);

/// Time after that for the last responses, and to give the sessions back.
const CLOSING: Duration = Duration::from_secs(2);

/// The entrance of a private gateway.
pub struct Port {
    /// It may already have connections in its queue.
    pub listener: TcpListener,
    /// `None` for plaintext.
    pub tls: Option<Certificate>,
    /// All others are refused.
    pub callers: Callers,
}

impl Port {
    /// The address, if the port has no TLS.
    ///
    /// # Errors
    /// The address of the listener cannot be read.
    pub fn plain(&self) -> io::Result<Option<IpAddr>> {
        Ok(self.tls.is_none().then_some(self.listener.local_addr()?.ip()))
    }
}

/// Serves callers until `stop` is ready. Calls that do not end soon afterwards are answered as unknown.
///
/// # Errors
/// The address of the listener cannot be read.
pub async fn serve(gateway: Gateway, port: Port, stop: impl Future<Output = ()>) -> io::Result<()> {
    let gateway = Arc::new(gateway);
    let standard = Standard::new().await;
    let routes = Routes::new(&gateway, standard.routes.clone(), port.plain()?);
    let stop = async {
        stop.await;
        standard.stop().await;
        gateway.feeds.stop();
    };
    serve_routes(&gateway, routes, port, stop).await;
    Ok(())
}

/// Like [`serve`], with any routes.
pub async fn serve_routes(gateway: &Gateway, routes: Routes, port: Port, stop: impl Future<Output = ()>) {
    let Port { listener, tls, callers } = port;
    let Routes { idle, requests, flow, .. } = routes;
    let terms = Terms { first_request: None, head: IDLE, idle, requests, flow };
    let (tls, _reloading) = tls.map(Certificate::follow).unzip();
    let (routes, mut connections) = (Arc::new(routes), 0);
    let accept = |stream: &TcpStream, _| {
        connections += 1;
        let unproven = (!callers.admits(stream)).then_some(callers);
        let (routes, connection, share) = (Arc::clone(&routes), Connection(connections), Share::default());
        let handler: Handler = Box::new(move |mut request, unsent| {
            request.extensions_mut().insert(connection);
            request.extensions_mut().insert(share.clone());
            Arc::clone(&routes).handle(request, unsent, unproven)
        });
        Some(Accepted { handler, tls: tls.as_ref().map(|tls| tls.borrow().clone()), terms })
    };
    let close = async {
        routes.give_up();
        gateway.close().await;
    };
    listen(listener, accept, stop, close).await;
}

/// The treatment of one connection.
pub(crate) struct Accepted {
    pub(crate) handler: Handler,
    pub(crate) tls: Option<TlsAcceptor>,
    pub(crate) terms: Terms,
}

pub(crate) type Handler =
    Box<dyn Fn(Request<Incoming>, Unsent) -> BoxFuture<'static, Response> + Send + Sync>;

/// The limits of one connection.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    /// Time for the head of the first request, if that is shorter.
    pub(crate) first_request: Option<Duration>,
    /// Time for the head of a request in HTTP/1.1, from the previous response on.
    pub(crate) head: Duration,
    /// Time without a new request after which the connection is closed, once its requests have ended.
    pub(crate) idle: Duration,
    /// Most requests in progress in HTTP/2.
    pub(crate) requests: u32,
    /// `None` for the defaults of `hyper`.
    pub(crate) flow: Option<FlowControl>,
}

/// Serves the peers that `accept` admits until `stop`. After a time for the calls in progress, `close` has to
/// end the remaining ones.
pub(crate) async fn listen(
    listener: TcpListener,
    mut accept: impl FnMut(&TcpStream, IpAddr) -> Option<Accepted>,
    stop: impl Future<Output = ()>,
    close: impl Future<Output = ()>,
) {
    let stopping = watch::Sender::new(());
    let mut listener = Listener::new(listener, CONNECTIONS_MAX);
    let admit = |stream, peer| accept(&stream, peer).map(|it| task(stream, it, stopping.subscribe()));
    tokio::select! {
        () = stop => {}
        never = listener.run(admit) => never,
    }
    let _connections = listener.close();
    stopping.send_replace(());
    // Each connection holds a receiver until it ends.
    let _unfinished = timeout(GRACE, stopping.closed()).await;
    // The service drops a session that is not given back.
    let _late = timeout(CLOSING, async { tokio::join!(stopping.closed(), close) }).await;
}

/// Neither generic nor async, so calls run in code of this crate. The caller of [`serve`] may be unoptimised.
fn task(stream: TcpStream, accepted: Accepted, stopping: watch::Receiver<()>) -> Task {
    let (Accepted { handler, tls, terms }, unsent) = (accepted, Unsent::default());
    Box::pin(async move {
        let _ = prepare_for(&stream, STALL_MAX);
        let Some((stream, certificate)) = handshake(stream, tls, HANDSHAKE_MAX).await else { return };
        let handler = with_name(handler, certificate.as_deref().and_then(CommonName::of));
        let served = async {
            // Only an API with many small frames is worth a buffer for each connection.
            if terms.flow.is_none() {
                return converse(stream, handler, terms, &unsent, stopping).await;
            }
            let (stream, owner) = Corked::pair(stream);
            owner.drive(converse(Box::new(stream), handler, terms, &unsent, stopping), &unsent).await;
        };
        tokio::select! {
            () = served => {}
            () = unsent.stalled(STALL_MAX) => {}
        }
    })
}

fn with_name(handler: Handler, name: Option<CommonName>) -> Handler {
    let Some(name) = name else { return handler };
    Box::new(move |mut request, unsent| {
        request.extensions_mut().insert(name.clone());
        handler(request, unsent)
    })
}

/// Serves one connection, until it is idle or the gateway stops.
async fn converse(
    stream: Box<dyn Io>,
    handler: Handler,
    terms: Terms,
    unsent: &Unsent,
    mut stopping: watch::Receiver<()>,
) {
    let requested = Arc::new(Notify::new());
    let (notify, unsent) = (Arc::clone(&requested), unsent.clone());
    let handler = smr_http::Handler::new(move |request| {
        notify.notify_one();
        handler(request, unsent.clone())
    });
    let mut connection = smr_http::Connection::new(stream, protocols(terms), handler);
    let idle = async {
        if let Some(limit) = terms.first_request {
            timeout(limit, requested.notified()).await?;
        }
        while timeout(terms.idle, requested.notified()).await.is_ok() {}
        Ok::<_, Elapsed>(())
    };
    tokio::select! {
        () = &mut connection => return,
        _ = stopping.changed() => {}
        idle = idle => if idle.is_err() { return },
    }
    connection.finish();
    let _ = timeout(DEADLINE_MAX, connection).await;
}

fn protocols(Terms { head, requests, flow, .. }: Terms) -> Protocols {
    Protocols::Either(
        Http1 { head_bytes_max: HEAD_BYTES_MAX as usize, head_timeout: Some(head), keep_alive: true },
        Http2 { head_bytes_max: HEAD_BYTES_MAX, requests_max: requests, ping_after: Some(IDLE), flow },
    )
}
