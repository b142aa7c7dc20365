//! Waits for the deletion of keys. One waiter at a time reads the feed for all, so a revision wakes only that
//! one and the waiters of the keys that it deletes.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use smr_etcd_store::Point;
use tokio::sync::watch;

use crate::feed::Feed;
use crate::ring::Batch;

type Signals = BTreeMap<Vec<u8>, watch::Sender<()>>;

#[derive(Default)]
pub(crate) struct Deletions {
    signals: Mutex<Signals>,
    /// The position in the feed. The waiter that reads the feed holds this lock.
    next: tokio::sync::Mutex<Point>,
}

/// It misses no deletion after its creation.
pub(crate) struct Subscription<'a> {
    deletions: &'a Deletions,
    key: &'a [u8],
    signal: watch::Receiver<()>,
}

impl Deletions {
    pub(crate) fn subscribe<'a>(&'a self, key: &'a [u8]) -> Subscription<'a> {
        let signal = self.signals().entry(key.to_vec()).or_default().subscribe();
        Subscription { deletions: self, key, signal }
    }

    async fn follow(&self, feed: &Feed) {
        let (mut next, mut ring) = (self.next.lock().await, feed.ring.subscribe());
        loop {
            let (batch, end) = {
                let ring = ring.wait_for(|ring| ring.next > *next).await.expect("the feed has its sender");
                (ring.read(*next), ring.next)
            };
            self.wake(batch.as_ref());
            *next = batch.map_or(end, |batch| batch.next);
        }
    }

    /// `None` stands for events that the feed does not have. They may have deleted any key.
    fn wake(&self, batch: Option<&Batch>) {
        let signals = self.signals();
        let Some(batch) = batch else { return signals.values().for_each(|it| it.send_replace(())) };
        if let Some(keys) = batch.deleted.as_deref() {
            signals.range(keys.clone()).for_each(|(_, signal)| signal.send_replace(()));
        }
        let deleted = batch.events.iter().filter(|event| event.entry.version == 0);
        deleted.filter_map(|event| signals.get(&event.entry.key)).for_each(|it| it.send_replace(()));
    }

    fn signals(&self) -> MutexGuard<'_, Signals> {
        self.signals.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscription<'_> {
    /// Returns when the key may have been deleted.
    pub(crate) async fn next(&mut self, feed: &Feed) {
        tokio::select! {
            _ = self.signal.changed() => {}
            () = self.deletions.follow(feed) => {}
        }
    }
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        let mut signals = self.deletions.signals();
        // The receiver goes under the lock, or two last subscriptions could each count the other.
        self.signal = watch::channel(()).1;
        if signals.get(self.key).is_some_and(watch::Sender::is_closed) {
            signals.remove(self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_etcd_store::{Entry, Event};

    use super::*;

    fn change(key: &str, version: i64) -> Arc<Event> {
        Arc::new(Event { entry: Entry { key: key.into(), version, ..Entry::default() }, previous: None })
    }

    #[test]
    fn a_deletion_wakes_only_the_waiters_of_its_key_and_a_gap_wakes_all() {
        let deletions = Deletions::default();
        let waiters = [b"a", b"a", b"b", b"c"].map(|key| deletions.subscribe(key));
        drop(deletions.subscribe(b"a"));
        let woken = || waiters.each_ref().map(|waiter| waiter.signal.has_changed().unwrap());
        let wake = |events, deleted| deletions.wake(Some(&Batch { events, next: Point::default(), deleted }));
        wake(vec![change("a", 0), change("b", 2)], None);
        assert_eq!(woken(), [true, true, false, false]);
        wake(Vec::new(), Some(Arc::new("ab".into()..="b".into())));
        assert_eq!(woken(), [true, true, true, false]);
        deletions.wake(None);
        assert_eq!(woken(), [true; 4]);
        drop(waiters);
        assert!(deletions.signals().is_empty());
    }
}
