//! The body of a single response. It leaves in pieces and without a copy. Each written piece is progress, so
//! a slow caller of a long list does not count as stalled.

use std::convert::Infallible;
use std::mem::take;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use axum::http::HeaderMap;
use hyper::body::{Frame, SizeHint};

pub(crate) const PIECE_BYTES: usize = 256 << 10;

#[derive(Default)]
pub(crate) struct Pieces {
    pub(crate) prefix: Bytes,
    pub(crate) content: Bytes,
    pub(crate) trailers: Option<HeaderMap>,
}

impl Pieces {
    pub(crate) fn body(content: Bytes) -> Body {
        Body::new(Pieces { content, ..Pieces::default() })
    }
}

impl HttpBody for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let Pieces { prefix, content, trailers } = self.get_mut();
        let frame = match content.len() {
            _ if !prefix.is_empty() => Some(Frame::data(take(prefix))),
            0 => trailers.take().map(Frame::trailers),
            left => Some(Frame::data(content.split_to(left.min(PIECE_BYTES)))),
        };
        Poll::Ready(frame.map(Ok))
    }

    fn size_hint(&self) -> SizeHint {
        match self.trailers {
            Some(_) => SizeHint::new(),
            None => SizeHint::with_exact((self.prefix.len() + self.content.len()) as u64),
        }
    }
}
