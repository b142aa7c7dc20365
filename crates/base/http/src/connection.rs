//! Answers the requests of one connection.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll};

use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Bytes, Incoming};
use hyper::service::Service;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;

use crate::listener::Io;
use crate::protocols::Protocols;

/// Serves requests while it is polled, and is ready when the connection has ended. An error concerns only
/// the peer, which sees it itself.
#[must_use]
pub struct Connection(Pin<Box<Inner>>);

type Inner = auto::Connection<'static, TokioIo<Box<dyn Io>>, Handler, TokioExecutor>;

impl Connection {
    /// It sets no limit on the time of the whole connection.
    pub fn new(stream: Box<dyn Io>, protocols: Protocols, handler: Handler) -> Connection {
        Connection(Box::pin(protocols.builder().serve_connection(TokioIo::new(stream), handler).into_owned()))
    }

    /// Takes no further requests. Those in progress are still answered.
    pub fn finish(&mut self) {
        self.0.as_mut().graceful_shutdown();
    }
}

impl Future for Connection {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context).map(drop)
    }
}

/// Makes the response to each request.
pub struct Handler(Box<dyn Fn(Request<Incoming>) -> Responding + Send>);

type Responding = Pin<Box<dyn Future<Output = Result<Response<AnyBody>, !>> + Send>>;
type AnyBody = UnsyncBoxBody<Bytes, Box<dyn Error + Send + Sync>>;

impl Handler {
    /// An error of a response's body cuts off that response.
    pub fn new<F, B>(respond: impl Fn(Request<Incoming>) -> F + Send + 'static) -> Handler
    where
        F: Future<Output = Response<B>> + Send + 'static,
        B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
    {
        Handler(Box::new(move |request| {
            let response = respond(request);
            Box::pin(async move { Ok(response.await.map(|body| body.map_err(Into::into).boxed_unsync())) })
        }))
    }
}

impl Service<Request<Incoming>> for Handler {
    type Response = Response<AnyBody>;
    type Error = !;
    type Future = Responding;

    fn call(&self, request: Request<Incoming>) -> Responding {
        (self.0)(request)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;
    use crate::protocols::Http1;

    const LIMITS: Http1 =
        Http1 { head_bytes_max: 8 << 10, head_timeout: Some(Duration::from_millis(20)), keep_alive: true };

    const REQUEST: &str = "GET /a HTTP/1.1\r\nHost: x\r\n\r\n";

    /// All that the server sends before it closes the connection.
    async fn exchange(limits: Http1, requests: &str) -> String {
        let (mut client, server) = duplex(64 << 10);
        client.write_all(requests.as_bytes()).await.unwrap();
        let handler = Handler::new(async |request| Response::new(request.uri().to_string()));
        Connection::new(Box::new(server), Protocols::Http1(limits), handler).await;
        let mut responses = String::new();
        client.read_to_string(&mut responses).await.unwrap();
        responses
    }

    #[tokio::test]
    async fn a_connection_carries_requests_with_known_lengths_until_it_is_silent() {
        for (keep_alive, count) in [(true, 2), (false, 1)] {
            let responses = exchange(Http1 { keep_alive, ..LIMITS }, &REQUEST.repeat(2)).await;
            assert_eq!(responses.matches("content-length: 2\r\n").count(), count, "{responses}");
        }
    }

    #[tokio::test]
    async fn a_long_head_is_refused() {
        let long = REQUEST.replace('x', &"x".repeat(4 * LIMITS.head_bytes_max));
        assert!(exchange(LIMITS, &long).await.starts_with("HTTP/1.1 431 "));
    }
}
