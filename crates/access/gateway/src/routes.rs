//! The way of each request to its handler. The content type chooses the protocol, and the path the handler.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Request};
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use axum::routing::{get, post};
use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::body::{Bytes, Frame, Incoming};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use smr_http::FlowControl;
use tokio::sync::watch;

use crate::admission::{Admission, REQUESTS_MAX};
use crate::budget::{Budget, keeping};
use crate::callers::Callers;
use crate::error::Code;
use crate::gateway::Gateway;
use crate::protocol::Protocol;
use crate::unread::ReadToEnd;
use crate::unsent::Unsent;
use crate::{commands, grpc, headers, json, streams};

/// Time for which a connection may be silent.
pub(crate) const IDLE: Duration = Duration::from_secs(120);

/// `h2` charges each unread small frame up to 256 bytes, and ends a connection whose charges exceed half its
/// window. A full stream of 7-byte messages costs 4.5 MiB here, so flow control stops its sender long before.
const FOR_SMALL_FRAMES: FlowControl = FlowControl { stream_bytes: 128 << 10, connection_bytes: 32 << 20 };

/// Exceeds the limits of the API itself, so requests that wait cannot use up the streams of their connection.
const STREAMS_MAX: u32 = 1 << 15;

const CONSUMER: &str = "/v1/streams/{stream}/consumers/{consumer}";

/// The handlers of one API, in both protocols.
pub struct Routes {
    json: TowerToHyperService<Router>,
    grpc: TowerToHyperService<Router>,
    /// The budget in which responses count, unless the API bounds them itself.
    bodies: Option<Budget>,
    /// The address of a port without TLS.
    plain: Option<IpAddr>,
    is_given_up: watch::Sender<bool>,
    /// Time without a new request after which a connection is closed, once its requests have ended.
    pub(crate) idle: Duration,
    /// Most requests in progress on a connection of HTTP/2.
    pub(crate) requests: u32,
    pub(crate) flow: Option<FlowControl>,
}

/// The number of a caller's connection. Each request has it as an extension.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Connection(pub u64);

impl Routes {
    /// `standard` has the further services of gRPC.
    pub(crate) fn new(gateway: &Arc<Gateway>, standard: Router, plain: Option<IpAddr>) -> Routes {
        let admission = Arc::new(Admission::new(Arc::clone(gateway)));
        let whole = from_fn_with_state(Arc::clone(&admission), Admission::whole);
        let named = post(commands::call).route_layer((whole.clone(), DefaultBodyLimit::disable()));
        let document = get(commands::document).route_layer(whole.clone());
        let json = Router::new()
            .route("/v1/call", post(json::call).route_layer((whole.clone(), DefaultBodyLimit::disable())))
            .route("/v1/descriptor", get(json::descriptor).route_layer(whole.clone()))
            .route("/v1/health", get(json::health))
            .route("/v1/streams/{stream}", get(streams::subscribe).route_layer(whole.clone()))
            .route("/v1/streams/{stream}/consumers", get(streams::consumers).route_layer(whole.clone()))
            .route(&format!("{CONSUMER}/claim"), post(streams::claim).route_layer(whole.clone()))
            .route(&format!("{CONSUMER}/attempt"), post(streams::attempt).route_layer(whole.clone()))
            .route(&format!("{CONSUMER}/acknowledge"), post(streams::acknowledge).route_layer(whole.clone()))
            .method_not_allowed_fallback(json::not_found)
            .route("/v1/commands/{verb}", named.fallback(commands::wrong_method))
            .route("/v1/openapi.json", document.fallback(commands::wrong_method))
            .fallback(json::not_found)
            .with_state(Arc::clone(gateway));
        let service = grpc::service(Arc::clone(gateway));
        let grpc = Router::new()
            .route_service("/smrcloud.v1.Gateway/Call", service.clone())
            .route_service("/smrcloud.v1.Gateway/Describe", service)
            .route_service("/smrcloud.v1.Streams/Subscribe", streams::service(Arc::clone(gateway)))
            .route_layer(whole)
            .merge(standard.route_layer(from_fn_with_state(admission, Admission::streamed)))
            .fallback(grpc::not_found)
            .with_state(());
        Routes {
            bodies: Some(gateway.bodies.clone()),
            requests: REQUESTS_MAX,
            flow: None,
            ..Routes::of(json, grpc, plain, IDLE)
        }
    }

    /// For an API with streams of requests. It has to bound its responses, since they do not count in the
    /// budget of its gateway. `plain` is the address of a port without TLS. A connection is closed after the
    /// time `idle` without a request.
    pub fn of(json: Router, grpc: Router, plain: Option<IpAddr>, idle: Duration) -> Routes {
        Routes {
            json: TowerToHyperService::new(json),
            grpc: TowerToHyperService::new(grpc),
            bodies: None,
            plain,
            idle,
            requests: STREAMS_MAX,
            flow: Some(FOR_SMALL_FRAMES),
            is_given_up: watch::Sender::new(false),
        }
    }

    /// `unproven` is the rule for the requests of a connection that is not admitted as a whole.
    pub(crate) fn handle(
        self: Arc<Self>,
        request: Request<Incoming>,
        unsent: Unsent,
        unproven: Option<Callers>,
    ) -> BoxFuture<'static, Response> {
        Box::pin(async move { self.respond(request, unsent, unproven).await })
    }

    async fn respond(
        &self,
        request: Request<Incoming>,
        unsent: Unsent,
        unproven: Option<Callers>,
    ) -> Response {
        let (head, body) = request.map(ReadToEnd::new).into_parts();
        let protocol = Protocol::of(&head.headers);
        let admitted = unproven.map_or(Ok(()), |callers| callers.check(&head));
        if let Err(error) = admitted.and_then(|()| headers::refuse_browsers(&head, self.plain)) {
            return protocol.refuse(error);
        }
        let router = match protocol {
            Protocol::Json => &self.json,
            Protocol::Grpc => &self.grpc,
        };
        let mut is_given_up = self.is_given_up.subscribe();
        tokio::select! {
            Ok(response) = router.call(Request::from_parts(head, body)) => self.count(response, unsent),
            _ = is_given_up.wait_for(|is| *is) => protocol.refuse(Code::Unknown.because(
                "the gateway ends and loses its idempotency keys; the command may have run, or may still",
            )),
        }
    }

    /// Ends all requests in progress.
    pub(crate) fn give_up(&self) {
        self.is_given_up.send_replace(true);
    }

    /// Lets the body of a response count as unsent, and against the budget, until it is written.
    fn count(&self, response: Response, unsent: Unsent) -> Response {
        let bodies = self.bodies.clone();
        let count = move |frame: Frame<Bytes>| {
            frame.map_data(|data| match &bodies {
                Some(bodies) => bodies.count(data, &unsent),
                None => keeping(data, unsent.add()),
            })
        };
        response.map(|body| Body::new(body.map_frame(count)))
    }
}
