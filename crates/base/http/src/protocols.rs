//! The versions of HTTP that a connection speaks, with their limits.

use std::time::Duration;

use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::server::conn::auto;

type Builder = auto::Builder<TokioExecutor>;

/// The versions that a connection speaks.
#[derive(Clone, Copy)]
pub enum Protocols {
    /// Only HTTP/1.1.
    Http1(Http1),
    /// Only HTTP/2.
    #[cfg(feature = "http2")]
    Http2(Http2),
    /// The first bytes of the peer decide.
    #[cfg(feature = "http2")]
    Either(Http1, Http2),
}

/// The limits of a connection in HTTP/1.1.
#[derive(Clone, Copy)]
pub struct Http1 {
    /// Longest head of a request; at least 8 KiB. The connection may buffer as much.
    pub head_bytes_max: usize,
    /// Time for the head of a request, from the previous response on.
    pub head_timeout: Option<Duration>,
    /// Whether the connection carries more than one request.
    pub keep_alive: bool,
}

/// The limits of a connection in HTTP/2.
#[derive(Clone, Copy)]
pub struct Http2 {
    /// Longest head of a request.
    pub head_bytes_max: u32,
    /// Most requests in progress.
    pub requests_max: u32,
    /// Time of silence after which the peer has to answer a ping.
    pub ping_after: Option<Duration>,
    /// `None` for the defaults of `hyper`.
    pub flow: Option<FlowControl>,
}

/// The windows of HTTP/2 for requests.
#[derive(Clone, Copy)]
pub struct FlowControl {
    /// Most unread bytes of one request.
    pub stream_bytes: u32,
    /// Most unread bytes of all requests.
    pub connection_bytes: u32,
}

impl Protocols {
    pub(crate) fn builder(self) -> Builder {
        let builder = Builder::new(TokioExecutor::new());
        match self {
            Protocols::Http1(http1) => http1.configure(builder).http1_only(),
            #[cfg(feature = "http2")]
            Protocols::Http2(http2) => http2.configure(builder).http2_only(),
            #[cfg(feature = "http2")]
            Protocols::Either(http1, http2) => http2.configure(http1.configure(builder)),
        }
    }
}

impl Http1 {
    fn configure(self, mut builder: Builder) -> Builder {
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(self.head_timeout)
            .max_buf_size(self.head_bytes_max)
            .keep_alive(self.keep_alive);
        builder
    }
}

#[cfg(feature = "http2")]
impl Http2 {
    fn configure(self, mut builder: Builder) -> Builder {
        builder
            .http2()
            .timer(TokioTimer::new())
            .keep_alive_interval(self.ping_after)
            .max_header_list_size(self.head_bytes_max)
            .initial_stream_window_size(self.flow.map(|flow| flow.stream_bytes))
            .initial_connection_window_size(self.flow.map(|flow| flow.connection_bytes))
            .max_concurrent_streams(self.requests_max);
        builder
    }
}
