//! Detects a caller that takes no responses. TCP does not: in HTTP/2, a caller can read its socket and still
//! grant no window to its streams.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The messages that wait to be written on one connection. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Unsent(Arc<Mutex<Waiting>>);

#[derive(Default)]
struct Waiting {
    messages: usize,
    /// The last progress, while messages wait.
    since: Option<Instant>,
}

impl Unsent {
    /// Counts a message until the result is dropped.
    pub(crate) fn add(&self) -> Message {
        let mut waiting = self.waiting();
        waiting.messages += 1;
        // A further message is no progress, so only the first one starts the time.
        waiting.since.get_or_insert_with(Instant::now);
        Message(self.clone())
    }

    /// Returns when messages have waited for `limit`, and none was written in that time. No message wakes it,
    /// since that would poll the connection once more.
    pub(crate) async fn stalled(&self, limit: Duration) {
        while let waited = self.waited()
            && waited < limit
        {
            sleep(limit.saturating_sub(waited)).await;
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.waiting().messages > 0
    }

    fn waited(&self) -> Duration {
        self.waiting().since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) struct Message(Unsent);

impl Drop for Message {
    fn drop(&mut self) {
        let mut waiting = self.0.waiting();
        waiting.messages -= 1;
        waiting.since = (waiting.messages > 0).then(Instant::now);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_connection_stalls_only_while_a_message_waits() {
        let (unsent, limit) = (Unsent::default(), Duration::from_millis(1));
        let message = unsent.add();
        timeout(Duration::from_secs(60), unsent.stalled(limit)).await.unwrap();
        drop(message);
        assert!(timeout(20 * limit, unsent.stalled(limit)).await.is_err());
    }

    #[test]
    fn only_a_written_message_is_progress() {
        let (unsent, earlier) = (Unsent::default(), Instant::now() - Duration::from_secs(1));
        let first = unsent.add();
        unsent.waiting().since = Some(earlier);
        let _second = unsent.add();
        assert_eq!(unsent.waiting().since, Some(earlier));
        drop(first);
        assert!(unsent.waiting().since > Some(earlier));
    }
}
