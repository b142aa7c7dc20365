//! The state that both protocols share, and the limits of requests in progress.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::http::header::HOST;
use axum::http::request::Parts;
use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use smr_gateway::{Code, Part};
use tokio::sync::{Semaphore, watch};
use tonic::Status;

use crate::feed::Feeds;
use crate::locks::{Contest, Locks};
use crate::methods::{Messages, Method, decode};
use crate::room::{Claim, Rooms};
use crate::snapshot::{self, SNAPSHOTS_MAX};
use crate::store::Store;
use crate::{callers, failure};

/// Most open streams.
const STREAMS_MAX: usize = 8192;

/// Room for the largest request in Base64.
const BODY_BYTES_MAX: usize = 4 << 20;

/// Largest request within a stream, and largest body of a stream in JSON. The budget does not count these.
pub(crate) const STREAMED_BYTES_MAX: usize = 128 << 10;

pub(crate) struct Api {
    /// It calls as the gateway, which passes each check.
    pub(crate) store: Arc<Store>,
    feeds: Arc<Feeds>,
    locks: Arc<Locks>,
    listen: SocketAddr,
    scheme: &'static str,
    rooms: Arc<Rooms>,
    streams: Arc<Semaphore>,
    snapshots: Arc<Semaphore>,
    is_stopped: watch::Sender<bool>,
}

impl Api {
    pub(crate) fn new(store: Store, listen: SocketAddr, scheme: &'static str) -> Api {
        let (store, feeds) = (Arc::new(store), Arc::new(Feeds::default()));
        let is_stopped = watch::Sender::new(false);
        Api {
            locks: Arc::new(Locks::new(Arc::clone(&store), Arc::clone(&feeds), is_stopped.subscribe())),
            store,
            feeds,
            listen,
            scheme,
            rooms: Rooms::new(),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            snapshots: Arc::new(Semaphore::new(SNAPSHOTS_MAX)),
            is_stopped,
        }
    }

    /// Ends all streams, and all waits for locks.
    pub(crate) fn stop(&self) {
        self.is_stopped.send_replace(true);
    }

    /// A whole body, which counts against the budget until its part is dropped.
    pub(crate) async fn read(
        &self,
        method: Method,
        head: &Parts,
        body: Body,
    ) -> Result<(Bytes, Part), Status> {
        let bytes_max = if method.is_streamed() { STREAMED_BYTES_MAX } else { BODY_BYTES_MAX };
        let read = self.store.gateway.read_body_within_share(head, body, bytes_max).await;
        read.map_err(|error| match error.code {
            Code::Busy => failure::too_many_requests(),
            Code::TooLarge => Status::resource_exhausted(error.text),
            _ => failure::of_call(&error),
        })
    }

    /// The encoded response, and the claim that has to hold it in the form of its protocol.
    pub(crate) async fn call(
        &self,
        method: Method,
        head: &Parts,
        request: Bytes,
        body: Part,
    ) -> Result<(Vec<u8>, Claim), Status> {
        /// As in etcd.
        const BYTES_MAX: usize = 2 << 20;
        if request.len() > BYTES_MAX {
            let text = format!("grpc: received message larger than max ({} vs. {BYTES_MAX})", request.len());
            return Err(Status::resource_exhausted(text));
        }
        let connection = *head.extensions.get().expect("the server numbers each connection");
        let store = self.store.as_caller(callers::of(head));
        let contest = match method {
            Method::Lock => Contest::Lock(decode(request)?),
            Method::Campaign => Contest::Campaign(decode(request)?),
            _ => {
                let mut claim = self.rooms.claim(connection).await?;
                return Ok((method.call(&store, &mut claim, request, || self.url(head)).await?, claim));
            }
        };
        let response = Box::pin(Arc::clone(&self.locks).acquire(store, contest, body)).await?;
        Ok((response, self.rooms.claim_in_turn(connection).await))
    }

    /// The responses end with the first failure.
    pub(crate) fn open(
        &self,
        method: Method,
        head: &Parts,
        requests: Messages<Bytes>,
    ) -> Result<Messages<Bytes>, Status> {
        let permit =
            Arc::clone(&self.streams).try_acquire_owned().map_err(|_| failure::too_many_requests())?;
        let store = Arc::new(self.store.as_caller(callers::of(head)));
        let is_true = |name| head.headers.get(name).is_some_and(|value| value == "true");
        let needs_leader = is_true("hasleader") || is_true("grpc-metadata-hasleader");
        let responses = if method == Method::Observe {
            self.observe(store, requests, needs_leader)
        } else if method == Method::Snapshot {
            snapshot::responses(store, Arc::clone(&self.snapshots))
        } else if method == Method::Watch {
            super::watch::responses(self.feeds.join(&self.store), store, requests, needs_leader)
        } else {
            super::leases::keep_alive(store, requests)
        };
        let state = Some((responses, self.is_stopped.subscribe(), permit));
        let next = stream::unfold(state, |state| async move {
            let (mut responses, mut is_stopped, permit) = state?;
            let response = tokio::select! {
                response = responses.next() => response?,
                _ = is_stopped.wait_for(|is| *is) => Err(failure::stopped()),
            };
            let rest = response.is_ok().then_some((responses, is_stopped, permit));
            Some((response, rest))
        });
        Ok(next.boxed())
    }

    fn observe(
        &self,
        store: Arc<Store>,
        mut requests: Messages<Bytes>,
        needs_leader: bool,
    ) -> Messages<Bytes> {
        let feed = self.feeds.join(&self.store);
        let responses = async move {
            let request = decode(requests.try_next().await?.unwrap_or_default())?;
            Ok(super::elections::observe(Arc::clone(&store), request, move |create| {
                let requests = stream::iter([Ok(create)]).boxed();
                super::watch::responses(Arc::clone(&feed), Arc::clone(&store), requests, needs_leader)
            }))
        };
        responses.try_flatten_stream().boxed()
    }

    fn url(&self, head: &Parts) -> String {
        let host = || head.headers.get(HOST)?.to_str().ok();
        let authority = head.uri.authority().map(|it| it.as_str()).or_else(host);
        format!("{}://{}", self.scheme, authority.map_or_else(|| self.listen.to_string(), str::to_owned))
    }
}
