//! The HTTP server of an endpoint. Each connection carries one request.

use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use smr_http::{Connection, Handler, Http1, Listener, Protocols, Task};
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::Monitored;

/// Most connections at once. Further ones wait in the queue of the system. The reserve of open files in
/// [`crate::net::limits`] has room for them.
const CONNECTIONS_MAX: usize = 8;

/// Longest head of a request. Bodies are not read.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// Time for a connection, from its acceptance to the last byte of the answer.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(5);

const PROTOCOLS: Protocols =
    Protocols::Http1(Http1 { head_bytes_max: REQUEST_BYTES_MAX, head_timeout: None, keep_alive: false });

const PAGES: &str = "there are /metrics, /healthz and /readyz";

const TEXT: &str = "text/plain; charset=utf-8";

/// Answers requests until the task is aborted.
pub(super) async fn serve(listener: TcpListener, of: Arc<impl Monitored>) {
    let admit = |stream, _| -> Option<Task> {
        let of = of.clone();
        let handler = Handler::new(move |request| answer(request, of.clone()));
        let served = timeout(CONNECTION_TIME_MAX, Connection::new(Box::new(stream), PROTOCOLS, handler));
        Some(Box::pin(async { served.await.unwrap_or(()) }))
    };
    Listener::new(listener, CONNECTIONS_MAX).run(admit).await;
}

async fn answer(request: Request<Incoming>, of: Arc<impl Monitored>) -> Response<String> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut refusal =
            page(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET and HEAD are possible\n".to_owned());
        refusal.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return refusal;
    }
    match request.uri().path() {
        "/metrics" => page(StatusCode::OK, super::Exposition::CONTENT_TYPE, of.metrics().await.into_text()),
        "/healthz" => probe(of.health().await),
        "/readyz" => probe(of.readiness().await),
        _ => page(StatusCode::NOT_FOUND, TEXT, format!("{PAGES}\n")),
    }
}

fn probe(result: Result<(), String>) -> Response<String> {
    match result {
        Ok(()) => page(StatusCode::OK, TEXT, "ok\n".to_owned()),
        Err(reason) => page(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{reason}\n")),
    }
}

fn page(status: StatusCode, content: &'static str, text: String) -> Response<String> {
    let mut page = Response::new(text);
    *page.status_mut() = status;
    page.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content));
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::monitoring::Exposition;
    use std::net::SocketAddr;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    struct Sick;

    impl Monitored for Sick {
        async fn metrics(&self) -> Exposition {
            let mut page = Exposition::new(&[("service", "kv")]);
            page.gauge("smrcloud_view", "Current view.").is(3);
            page
        }

        async fn health(&self) -> Result<(), String> {
            Ok(())
        }

        async fn readiness(&self) -> Result<(), String> {
            Err("it is healing".to_owned())
        }
    }

    async fn endpoint() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, Arc::new(Sick)));
        address
    }

    /// The whole answer to `request`.
    async fn ask(at: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(at).await.unwrap();
        // The server may refuse a long request before it has read all of it.
        let _ = stream.write_all(request.as_bytes()).await;
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        String::from_utf8(answer).unwrap()
    }

    #[tokio::test]
    async fn each_page_has_its_answer_and_all_else_a_clear_refusal() {
        let at = endpoint().await;
        for (request, status, text) in [
            ("GET /metrics", "200", "smrcloud_view{service=\"kv\"} 3\n"),
            ("GET /metrics?name=x", "200", "# TYPE smrcloud_view gauge\n"),
            ("GET /healthz", "200", "\r\n\r\nok\n"),
            ("GET /readyz", "503", "\r\n\r\nit is healing\n"),
            ("GET /", "404", PAGES),
            ("POST /metrics", "405", "allow: GET, HEAD\r\n"),
        ] {
            let answer = ask(at, &format!("{request} HTTP/1.1\r\nHost: x\r\n\r\n")).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")) && answer.contains(text), "{answer}");
        }
        let head = ask(at, "HEAD /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await;
        assert!(head.starts_with("HTTP/1.1 200 ") && head.ends_with("\r\n\r\n"), "{head}");
    }

    #[tokio::test]
    async fn a_request_that_is_too_long_or_no_http_is_refused() {
        let at = endpoint().await;
        let long = format!("GET /metrics HTTP/1.1\r\nHost: {}\r\n\r\n", "x".repeat(2 * REQUEST_BYTES_MAX));
        for request in [&long, "\u{16}\u{3}\u{1} hello\r\n\r\n"] {
            let answer = ask(at, request).await;
            assert!(!answer.contains("200 OK") && !answer.contains("smrcloud_view"), "{answer}");
        }
    }

    #[tokio::test]
    async fn silent_connections_end_and_make_room_for_others() {
        let at = endpoint().await;
        let mut silent = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            silent.push(TcpStream::connect(at).await.unwrap());
        }
        assert!(ask(at, "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await.ends_with("ok\n"));
    }
}
