//! Detects a caller that takes no responses. TCP does not: in HTTP/2, a caller can read its socket and still
//! grant no window to its streams.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

/// The number of messages that wait to be written on one connection. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Unsent(watch::Sender<usize>);

impl Unsent {
    /// Counts a message until the result is dropped.
    pub(crate) fn add(&self) -> Message {
        // A further message is no progress, so only the first one starts the time.
        self.0.send_if_modified(|messages| {
            *messages += 1;
            *messages == 1
        });
        Message(self.clone())
    }

    /// Returns when messages have waited for `limit`, and none was written in that time.
    pub(crate) async fn stalled(&self, limit: Duration) {
        let mut messages = self.0.subscribe();
        while timeout(limit, messages.changed()).await.is_ok() || *messages.borrow() == 0 {}
    }
}

pub(crate) struct Message(Unsent);

impl Drop for Message {
    fn drop(&mut self) {
        self.0.0.send_modify(|messages| *messages -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_stalls_only_while_a_message_waits() {
        let (unsent, limit) = (Unsent::default(), Duration::from_millis(1));
        let message = unsent.add();
        timeout(Duration::from_secs(60), unsent.stalled(limit)).await.unwrap();
        drop(message);
        assert!(timeout(20 * limit, unsent.stalled(limit)).await.is_err());
    }
}
