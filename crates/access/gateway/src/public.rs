//! The gateway for browsers and other callers from the web. It carries their calls, and the replicas decide
//! about them. `docs/coding/web.md` has its routes and limits.
//!
//! ```text
//!   entrance -> sites -> cors -> routes -+- signed by a browser: signatures -+-> envelopes -> windows
//!   TLS,        by host            |     `- JSON with a token: callers ------'
//!   proxies                        `- meter -> limits (pure): address, then user and service
//! ```

mod callers;
mod clock;
mod cors;
mod entrance;
mod following;
mod limits;
mod meter;
mod recent;
mod routes;
mod signatures;
mod sites;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::HOST;
use axum::http::uri::Authority;
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
pub use smr_transport::outbound::Network;
use tokio::sync::watch;

use self::entrance::Proxies;
pub use self::entrance::{BadEntrance, Entrance};
pub use self::limits::{Limits, Setting};
use self::limits::{Party, Resource};
use self::meter::Meter;
pub use self::sites::{Service, Sites};
use crate::certificate::Certificate;
use crate::envelopes::detached;
use crate::error::Code;
use crate::json;
use crate::server::{Accepted, Handler, Terms, listen};
use crate::unread::ReadToEnd;
use crate::unsent::Unsent;

/// Load balancers reuse a connection for a minute.
const IDLE: Duration = Duration::from_secs(75);

const TERMS: Terms =
    Terms { first_request: Some(Duration::from_secs(10)), head: IDLE, idle: IDLE, requests: 256, flow: None };

/// Serves callers until `stop` is ready. Calls that do not end soon afterwards are answered as unknown.
pub async fn serve(sites: Sites, entrance: Entrance, stop: impl Future<Output = ()>) {
    let Entrance { listener, certificate, proxies, .. } = entrance;
    let (tls, _reloading) = certificate.map(Certificate::follow).unzip();
    let connections = Meter::new(sites.limits);
    let server =
        Arc::new(Server { sites, proxies, connections, tls, is_given_up: watch::Sender::new(false) });
    let stop = async {
        stop.await;
        server.sites.stop_streams();
    };
    let close = async {
        server.is_given_up.send_replace(true);
        server.sites.close().await;
    };
    listen(listener, |_, peer| Arc::clone(&server).accept(peer), stop, close).await;
}

struct Server {
    sites: Sites,
    proxies: Proxies,
    connections: Meter,
    tls: Option<watch::Receiver<tokio_rustls::TlsAcceptor>>,
    is_given_up: watch::Sender<bool>,
}

impl Server {
    fn accept(self: Arc<Self>, peer: IpAddr) -> Option<Accepted> {
        let party = if self.proxies.contains(peer) { Party::All } else { Party::address(peer) };
        let permit = self.connections.take(party, Resource::Connection).ok()?;
        let tls = self.tls.as_ref().map(|tls| tls.borrow().clone());
        let handler: Handler = Box::new(move |request, unsent| {
            let _ = &permit;
            Box::pin(Arc::clone(&self).respond(peer, request, unsent))
        });
        Some(Accepted { handler, tls, terms: TERMS })
    }

    async fn respond(self: Arc<Self>, peer: IpAddr, request: Request<Incoming>, unsent: Unsent) -> Response {
        let (head, body) = request.map(|body| Body::new(ReadToEnd::new(body))).into_parts();
        let host = || Authority::try_from(head.headers.get(HOST)?.as_bytes()).ok();
        let authority = head.uri.authority().cloned().or_else(host);
        let site = self.sites.find(authority.as_ref().map_or("", Authority::host));
        let origin = cors::origin(&head.headers, site.as_ref().map_or(&[], |site| &site.service.origins));
        let response = match (site, &origin) {
            _ if head.uri.path() == "/v1/health" => Ok(json::response(&serde_json::json!({}))),
            (None, _) => Err(Code::NotFound.because("no service has this host name")),
            (_, Err(error)) => Err(error.clone()),
            _ if head.method == "OPTIONS" => Ok(cors::preflight()),
            (Some(site), _) => {
                let address = Party::address(self.proxies.caller(peer, &head.headers));
                let mut is_given_up = self.is_given_up.subscribe();
                tokio::select! {
                    response = detached(routes::respond(site, address, head, body, unsent)) => response,
                    _ = is_given_up.wait_for(|is| *is) => {
                        Err(Code::Unknown.because("the gateway ends; the command may have run, or may still"))
                    }
                }
            }
        };
        cors::finish(response.into_response(), origin.ok().flatten())
    }
}
