//! A bounded queue of frames for the task that writes to one connection. Its sender never waits, because the
//! event loop must not depend on how fast a peer or client reads.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutboxLimits {
    pub frames_max: usize,
    /// Size of all frames together. A single larger frame is still accepted.
    pub bytes_max: usize,
}

/// Frames to be sent, each with its size in bytes. One task takes them, and any task may put them.
#[derive(Debug)]
pub struct Outbox<T> {
    inner: Mutex<Inner<T>>,
    limits: OutboxLimits,
    changed: Notify,
}

#[derive(Debug)]
struct Inner<T> {
    frames: VecDeque<(T, usize)>,
    bytes: usize,
    /// Whether the task still writes the frames that it took last.
    is_writing: bool,
    closed: bool,
}

impl<T> Outbox<T> {
    #[must_use]
    pub fn new(limits: OutboxLimits) -> Outbox<T> {
        let inner = Inner { frames: VecDeque::new(), bytes: 0, is_writing: false, closed: false };
        Outbox { inner: Mutex::new(inner), limits, changed: Notify::new() }
    }

    /// Puts a frame and drops the oldest ones to make room. Returns the number of dropped frames. For peers:
    /// the protocol tolerates loss, and the newest messages are worth most to a peer that reconnects.
    pub fn put_newest(&self, frame: T, bytes: usize) -> usize {
        let mut inner = self.lock();
        if inner.closed {
            return 0;
        }
        let mut dropped = 0;
        while !inner.has_room(bytes, self.limits) {
            let (_, oldest) = inner.frames.pop_front().expect("an empty queue has room");
            inner.bytes -= oldest;
            dropped += 1;
        }
        inner.push(frame, bytes);
        drop(inner);
        self.changed.notify_one();
        dropped
    }

    /// Puts a frame if there is room, and closes the queue otherwise. For clients: no message may be
    /// missing between others.
    #[must_use]
    pub fn put_or_close(&self, frame: T, bytes: usize) -> Put {
        let mut inner = self.lock();
        if inner.closed {
            return Put::Closed;
        }
        let fits = inner.has_room(bytes, self.limits);
        if fits {
            inner.push(frame, bytes);
        } else {
            inner.frames.clear();
            inner.closed = true;
        }
        drop(inner);
        self.changed.notify_one();
        if fits { Put::Queued } else { Put::Overflowed }
    }

    /// Drops the oldest frames while `is_useless` holds. Returns the number of dropped frames.
    pub fn drop_while(&self, is_useless: impl Fn(&T) -> bool) -> usize {
        let mut inner = self.lock();
        let mut dropped = 0;
        while let Some((_, bytes)) = inner.frames.pop_front_if(|(frame, _)| is_useless(frame)) {
            inner.bytes -= bytes;
            dropped += 1;
        }
        dropped
    }

    /// Drops all frames and rejects further ones.
    pub fn close(&self) {
        let mut inner = self.lock();
        inner.frames.clear();
        inner.closed = true;
        drop(inner);
        self.changed.notify_one();
    }

    pub(crate) fn size(&self) -> Size {
        let inner = self.lock();
        Size { frames: inner.frames.len(), bytes: inner.bytes }
    }

    /// Whether every frame was written to the connection.
    pub fn is_written(&self) -> bool {
        let inner = self.lock();
        inner.frames.is_empty() && !inner.is_writing
    }

    /// Returns once the queue is closed. Only the task that takes frames may call this, because only one task
    /// can wait at a time.
    pub async fn closed(&self) {
        loop {
            let changed = self.changed.notified();
            if self.lock().closed {
                return;
            }
            changed.await;
        }
    }

    /// Waits for frames and takes the oldest ones, up to about `bytes_max`; `None` once the queue is closed.
    /// Cancel safe.
    pub async fn take(&self, bytes_max: usize) -> Option<Vec<T>> {
        loop {
            let changed = self.changed.notified();
            {
                let mut inner = self.lock();
                if inner.closed {
                    return None;
                }
                inner.is_writing = false;
                let mut taken = Vec::new();
                let mut bytes = 0;
                while bytes < bytes_max
                    && let Some((frame, size)) = inner.frames.pop_front()
                {
                    inner.bytes -= size;
                    bytes += size;
                    taken.push(frame);
                }
                if !taken.is_empty() {
                    inner.is_writing = true;
                    return Some(taken);
                }
            }
            changed.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner<T>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Inner<T> {
    fn has_room(&self, bytes: usize, limits: OutboxLimits) -> bool {
        self.frames.is_empty()
            || (self.frames.len() < limits.frames_max && self.bytes + bytes <= limits.bytes_max)
    }

    fn push(&mut self, frame: T, bytes: usize) {
        self.frames.push_back((frame, bytes));
        self.bytes += bytes;
    }
}

/// The frames that wait in an [`Outbox`].
pub(crate) struct Size {
    pub(crate) frames: usize,
    pub(crate) bytes: usize,
}

/// Result of [`Outbox::put_or_close`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Put {
    Queued,
    /// The frame did not fit, so the queue is closed now.
    Overflowed,
    /// The queue was closed before.
    Closed,
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: OutboxLimits = OutboxLimits { frames_max: 3, bytes_max: 10 };

    #[tokio::test]
    async fn the_oldest_frames_make_room_for_the_newest() {
        let outbox = Outbox::new(LIMITS);
        assert_eq!([1, 2, 3].map(|n| outbox.put_newest(n, 2)), [0, 0, 0]);
        assert_eq!(outbox.put_newest(4, 2), 1);
        assert_eq!(outbox.put_newest(5, 8), 2);
        assert_eq!(outbox.take(100).await, Some(vec![4, 5]));
        assert_eq!((outbox.put_newest(6, 99), outbox.put_newest(7, 1)), (0, 1));
        assert_eq!(outbox.take(100).await, Some(vec![7]));
    }

    #[tokio::test]
    async fn frames_that_became_useless_make_room_at_once() {
        let outbox = Outbox::new(LIMITS);
        (1..4).for_each(|n| assert_eq!(outbox.put_newest(n, 3), 0));
        assert_eq!(outbox.drop_while(|frame| *frame < 3), 2);
        assert_eq!(outbox.put_newest(4, 7), 0);
        assert_eq!(outbox.take(100).await, Some(vec![3, 4]));
    }

    #[tokio::test]
    async fn a_reader_that_lags_is_let_go() {
        let outbox = Outbox::new(LIMITS);
        assert_eq!(outbox.put_or_close(1, 9), Put::Queued);
        assert_eq!(outbox.put_or_close(2, 9), Put::Overflowed);
        assert_eq!(outbox.put_or_close(3, 1), Put::Closed);
        assert_eq!(outbox.take(100).await, None);
    }

    #[tokio::test]
    async fn frames_are_taken_in_portions_in_order_and_a_waiting_taker_wakes() {
        let outbox = std::sync::Arc::new(Outbox::new(LIMITS));
        let taker = tokio::spawn({
            let outbox = outbox.clone();
            async move { outbox.take(3).await }
        });
        tokio::task::yield_now().await;
        outbox.put_newest(1, 2);
        let first = taker.await.unwrap();
        assert_eq!(first, Some(vec![1]));
        (2..5).for_each(|n| assert_eq!(outbox.put_newest(n, 2), 0));
        assert_eq!(outbox.take(3).await, Some(vec![2, 3]));
        assert_eq!(outbox.take(3).await, Some(vec![4]));
        outbox.close();
        assert_eq!(outbox.take(3).await, None);
    }
}
