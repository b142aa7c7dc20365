//! The way of each request to its protocol, with the limits that hold for both.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::http::request::Parts;
use hyper::{Request, Response};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tonic::body::Body;

use crate::error::{Code, Error};
use crate::gateway::Gateway;
use crate::{grpc, headers, json};

/// Most requests in progress.
pub(crate) const REQUESTS_MAX: u32 = 2048;

/// Room for a command of 256 KiB even if JSON takes six bytes for each of its bytes.
const BODY_BYTES_MAX: usize = 2 << 20;

/// Time for a body to arrive.
const BODY_PATIENCE: Duration = Duration::from_secs(10);

pub(crate) struct Routes {
    gateway: Arc<Gateway>,
    listen: IpAddr,
    requests: Semaphore,
    is_given_up: watch::Sender<bool>,
}

impl Routes {
    pub(crate) fn new(gateway: Arc<Gateway>, listen: IpAddr) -> Routes {
        let requests = Semaphore::new(REQUESTS_MAX as usize);
        Routes { gateway, listen, requests, is_given_up: watch::Sender::new(false) }
    }

    pub(crate) async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let is_grpc = grpc::is_grpc(&head);
        let mut is_given_up = self.is_given_up.subscribe();
        let response = tokio::select! {
            response = self.route(head, body) => response,
            _ = is_given_up.wait_for(|is| *is) => Err(Code::Unknown.because(
                "the gateway ends and loses its idempotency keys; the command may have run, or may still",
            )),
        };
        response.unwrap_or_else(|error| if is_grpc { grpc::refuse(error) } else { json::refuse(&error) })
    }

    /// Ends all requests in progress.
    pub(crate) fn give_up(&self) {
        self.is_given_up.send_replace(true);
    }

    async fn route(&self, head: Parts, body: Incoming) -> Result<Response<Body>, Error> {
        headers::refuse_browsers(&head, self.listen)?;
        let _request = self.requests.try_acquire().map_err(|_| self.overloaded(&head))?;
        let body = read(body).await?;
        if grpc::is_grpc(&head) {
            Ok(grpc::respond(&self.gateway, head, body).await)
        } else {
            json::respond(&self.gateway, &head, &body).await
        }
    }

    /// `busy` promises that the command did not run, which does not hold for a repeat.
    fn overloaded(&self, head: &Parts) -> Error {
        let code = match headers::idempotency_key(&head.headers) {
            Ok(Some(key)) if self.gateway.knows(key) => Code::Unknown,
            _ => Code::Busy,
        };
        code.because(format!(
            "the gateway is at its limit of {REQUESTS_MAX} requests in progress; call later"
        ))
    }
}

async fn read(body: Incoming) -> Result<Bytes, Error> {
    match timeout(BODY_PATIENCE, Limited::new(body, BODY_BYTES_MAX).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            Err(Code::TooLarge.because(format!("a body has {BODY_BYTES_MAX} bytes at most")))
        }
        Ok(Err(error)) => Err(Code::Invalid.because(format!("the body cannot be read: {error}"))),
        Err(_) => Err(Code::Invalid.because(format!("the body did not end within {BODY_PATIENCE:?}"))),
    }
}
