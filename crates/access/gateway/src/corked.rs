//! Joins the writes of a connection. `h2` flushes after each frame of 256 bytes or more, and a system call
//! for each response costs both sides more than a small read does.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

use crate::unsent::Unsent;

const BUFFER_BYTES: usize = 72 << 10;

/// A stream that ignores flushes. Its owner has to [drive](Corked::drive) its user.
pub(crate) struct Corked<S>(Arc<Mutex<BufWriter<S>>>);

impl<S: AsyncWrite + Unpin> Corked<S> {
    /// One for the user, and one for the owner.
    pub(crate) fn pair(stream: S) -> (Corked<S>, Corked<S>) {
        let shared = Arc::new(Mutex::new(BufWriter::with_capacity(BUFFER_BYTES, stream)));
        (Corked(Arc::clone(&shared)), Corked(shared))
    }

    /// Flushes after each poll of `user`. Each response wakes that. So it first lets the other tasks run, and
    /// one write takes their responses too.
    pub(crate) async fn drive(&self, user: impl Future<Output = ()>, unsent: &Unsent) {
        let (mut user, mut has_yielded) = (pin!(user), false);
        poll_fn(|context| {
            has_yielded = !has_yielded && unsent.is_waiting();
            if has_yielded {
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            let polled = user.as_mut().poll(context);
            match Pin::new(&mut *self.stream()).poll_flush(context) {
                Poll::Ready(Err(_)) => Poll::Ready(()),
                _ => polled,
            }
        })
        .await;
    }

    fn stream(&self) -> MutexGuard<'_, BufWriter<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Corked<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream()).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Corked<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream()).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream()).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream()).poll_shutdown(context)
    }
}
