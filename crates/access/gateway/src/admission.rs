//! The limits of requests in progress, as middleware for both protocols.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::BodyExt;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use crate::budget::{BODIES_BYTES_MAX, Part};
use crate::error::{Code, Error};
use crate::gateway::Gateway;
use crate::protocol::Protocol;
use crate::{headers, receipts};

/// Most requests in progress.
pub(crate) const REQUESTS_MAX: u32 = 2048;

/// Most open requests for health and reflection. They have their own limit, so a gateway at its other limits
/// is not taken for dead. Requests for [`CHECK`] count separately, so open streams cannot keep them out.
const STREAMS_MAX: usize = 1024;

/// The method that probes call.
pub(crate) const CHECK: &str = "/grpc.health.v1.Health/Check";

/// Room for a command of 256 KiB even if JSON takes six bytes for each of its bytes, and for any command in
/// Base64.
const BODY_BYTES_MAX: usize = 2 << 20;

/// Time for a body to arrive, besides the time for its bytes.
const BODY_GRACE: Duration = Duration::from_secs(10);

/// Slowest accepted caller. A lower rate lets a caller occupy the budget for longer.
const BYTES_PER_MS_MIN: u64 = 16;

pub(crate) struct Admission {
    gateway: Arc<Gateway>,
    requests: Semaphore,
    streams: Arc<Semaphore>,
    checks: Arc<Semaphore>,
}

impl Admission {
    pub(crate) fn new(gateway: Arc<Gateway>) -> Admission {
        let requests = Semaphore::new(REQUESTS_MAX as usize);
        let [streams, checks] = [STREAMS_MAX; 2].map(|permits| Arc::new(Semaphore::new(permits)));
        Admission { gateway, requests, streams, checks }
    }

    /// Passes a request on once its body is complete. The body counts until the response begins.
    pub(crate) async fn whole(State(this): State<Arc<Admission>>, request: Request, next: Next) -> Response {
        let (head, body) = request.into_parts();
        let admitted = match this.requests.try_acquire() {
            Ok(permit) => {
                this.gateway.read_body(body, BODY_BYTES_MAX).await.map(|(body, part)| (body, (permit, part)))
            }
            Err(_) => Err(full(&format!("{REQUESTS_MAX} requests in progress"))),
        };
        match admitted {
            Ok((body, _room)) => this.with_receipts(Request::from_parts(head, body.into()), next).await,
            Err(error) => Protocol::of(&head.headers).refuse(this.for_repeats(error, &head.headers)),
        }
    }

    /// Passes a request on at once, and counts it until its response ends. Its service must limit the size of
    /// each message, because the budget does not count them.
    pub(crate) async fn streamed(
        State(this): State<Arc<Admission>>,
        request: Request,
        next: Next,
    ) -> Response {
        let permits = if request.uri().path() == CHECK { &this.checks } else { &this.streams };
        let Ok(permit) = Arc::clone(permits).try_acquire_owned() else {
            return Protocol::Grpc.refuse(full(&format!("{STREAMS_MAX} requests for health and reflection")));
        };
        let keep_permit = move |frame| {
            let _ = &permit;
            frame
        };
        next.run(request).await.map(|body| Body::new(body.map_frame(keep_permit)))
    }

    async fn with_receipts(&self, request: Request, next: Next) -> Response {
        let head = request.headers();
        receipts::returned(head).into_iter().for_each(|returned| self.gateway.acknowledge(returned));
        // gRPC has the status 200 for its errors, too.
        let key = headers::idempotency_key(head).ok().flatten();
        let key = key.filter(|_| matches!(Protocol::of(head), Protocol::Json));
        let mut response = next.run(request).await;
        if matches!(response.status(), StatusCode::OK | StatusCode::CONFLICT)
            && let Some(receipt) = key.and_then(|key| self.gateway.receipt(key))
        {
            response.headers_mut().insert(receipts::RECEIPT, receipt);
        }
        response
    }

    /// `busy` promises that the command did not run, which does not hold for a repeat.
    fn for_repeats(&self, error: Error, headers: &HeaderMap) -> Error {
        match (error.code, headers::idempotency_key(headers)) {
            (Code::Busy, Ok(Some(key))) if self.gateway.knows(key) => Code::Unknown.because(error.text),
            _ => error,
        }
    }
}

impl Gateway {
    /// Reads a whole body, which counts against the budget until its part is dropped.
    ///
    /// # Errors
    /// The body is too large or too slow, or the budget has no room for it.
    pub async fn read_body(&self, body: Body, bytes_max: usize) -> Result<(Bytes, Part), Error> {
        read(body, self.bodies.part(), bytes_max).await
    }

    /// Like [`Gateway::read_body`], but the connection of `head` leaves a part of the budget to others.
    ///
    /// # Errors
    /// As [`Gateway::read_body`].
    pub async fn read_body_within_share(
        &self,
        head: &Parts,
        body: Body,
        bytes_max: usize,
    ) -> Result<(Bytes, Part), Error> {
        read(body, self.bodies.part_within(head.extensions.get().cloned()), bytes_max).await
    }
}

async fn read(mut body: Body, mut part: Part, bytes_max: usize) -> Result<(Bytes, Part), Error> {
    let too_large = || Code::TooLarge.because(format!("a body has {bytes_max} bytes at most"));
    let announced = body.size_hint().exact().map(|length| usize::try_from(length).unwrap_or(usize::MAX));
    let length_max = announced.unwrap_or(bytes_max);
    if length_max > bytes_max {
        return Err(too_large());
    }
    let (mut bytes, began) = (Vec::new(), Instant::now());
    let no_room = || full(&format!("{} MiB for bodies", BODIES_BYTES_MAX >> 20));
    // A request without a body has a response too.
    if !part.grow_to(0) {
        return Err(no_room());
    }
    loop {
        let time = BODY_GRACE + Duration::from_millis(bytes.len() as u64 / BYTES_PER_MS_MIN);
        let data = match timeout_at(began + time, body.frame()).await {
            Ok(None) => return Ok((bytes.into(), part)),
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
            Ok(Some(Err(error))) => {
                return Err(Code::Invalid.because(format!("the body cannot be read: {error}")));
            }
            Err(_) => return Err(Code::Invalid.because(format!("the body did not end within {time:.0?}"))),
        };
        let length = bytes.len() + data.len();
        if length > length_max {
            return Err(too_large());
        }
        if length > bytes.capacity() {
            let capacity = length.next_power_of_two().min(length_max);
            if !part.grow_to(capacity) {
                return Err(no_room());
            }
            bytes.reserve_exact(capacity - bytes.len());
        }
        bytes.extend_from_slice(&data);
    }
}

fn full(limit: &str) -> Error {
    Code::Busy.because(format!("the gateway is at its limit of {limit}; call later"))
}
