//! The queues of the event loop, one for each source. The event loop takes a few events from each source in
//! turn, so a source that floods delays only itself.
//!
//! ```text
//!   host, jobs --------- results ---\
//!   link of peer 0..n -- its queue --> a turn: some of each, peers in rotation --> event loop
//!   clients ------------ requests --/
//! ```

use std::future::poll_fn;
use std::sync::{Arc, PoisonError, RwLock};
use std::task::{Context, Poll};

use smr_replica::Event;
use smr_wire::ReplicaId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::net::limits::{Limits, Weights};
use crate::net::outbox::OutboxLimits;

/// The receiving ends of all queues.
pub(crate) struct Inbox {
    results: mpsc::UnboundedReceiver<Waiting>,
    /// By index of the peer. The replica's own queue stays empty.
    peers: Vec<mpsc::Receiver<Waiting>>,
    requests: mpsc::Receiver<Waiting>,
    weights: Weights,
    peer_queue: OutboxLimits,
    /// The peer that comes first in the next turn.
    first: usize,
}

/// The sending ends of all queues.
pub(crate) struct Sources {
    pub(crate) results: Results,
    /// By index of the peer.
    peers: RwLock<Vec<Source>>,
    pub(crate) requests: Source,
}

impl Inbox {
    /// Empty queues for a group of `size` replicas.
    pub(crate) fn new(size: usize, limits: &Limits) -> (Inbox, Sources) {
        let (results, results_end) = mpsc::unbounded_channel();
        let (requests, requests_end) = Source::new(limits.requests_queue);
        let mut inbox = Inbox {
            results: results_end,
            peers: Vec::new(),
            requests: requests_end,
            weights: limits.weights,
            peer_queue: limits.peer_queue,
            first: 0,
        };
        let sources = Sources { results: Results(results), peers: RwLock::default(), requests };
        inbox.grow(size, &sources);
        (inbox, sources)
    }

    /// Adds queues for further members, so that there are `size`.
    pub(crate) fn grow(&mut self, size: usize, sources: &Sources) {
        while self.peers.len() < size {
            let (source, end) = Source::new(self.peer_queue);
            self.peers.push(end);
            sources.peers.write().unwrap_or_else(PoisonError::into_inner).push(source);
        }
    }

    /// Waits for events, and appends one turn of them. Cancel safe.
    pub(crate) async fn turn(&mut self, taken: &mut Vec<Waiting>) {
        poll_fn(|context| self.poll_turn(context, taken)).await;
    }

    /// Polls every source, so that each empty one wakes the event loop.
    fn poll_turn(&mut self, context: &mut Context<'_>, taken: &mut Vec<Waiting>) -> Poll<()> {
        let before = taken.len();
        // The length of `taken` shows the number of events. A closed queue does not affect the others.
        let _ = self.results.poll_recv_many(context, taken, self.weights.results);
        let (early, late) = self.peers.split_at_mut(self.first);
        for peer in late.iter_mut().chain(early) {
            let _ = peer.poll_recv_many(context, taken, self.weights.peer_messages);
        }
        let _ = self.requests.poll_recv_many(context, taken, self.weights.requests);
        if taken.len() == before {
            return Poll::Pending;
        }
        self.first = (self.first + 1) % self.peers.len().max(1);
        Poll::Ready(())
    }
}

impl Sources {
    /// The queue of a peer. `None` while there is none yet for a new member.
    pub(crate) fn peer(&self, peer: ReplicaId) -> Option<Source> {
        self.peers.read().unwrap_or_else(PoisonError::into_inner).get(peer.index()).cloned()
    }
}

/// An event in a queue. Dropping it frees its room in the queue.
pub(crate) struct Waiting {
    pub(crate) event: Event,
    /// The peer that asks, if the event is a question whose answer may be much larger.
    pub(crate) asker: Option<ReplicaId>,
    _room: Option<OwnedSemaphorePermit>,
}

/// The sending end of a bounded queue. A sender waits while the queue is full.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    queue: mpsc::Sender<Waiting>,
    /// A permit for each byte.
    room: Arc<Semaphore>,
    bytes_max: u32,
}

impl Source {
    fn new(limits: OutboxLimits) -> (Source, mpsc::Receiver<Waiting>) {
        let (queue, end) = mpsc::channel(limits.frames_max);
        let bytes_max = u32::try_from(limits.bytes_max).unwrap_or(u32::MAX);
        let room = Arc::new(Semaphore::new(bytes_max as usize));
        (Source { queue, room, bytes_max }, end)
    }

    /// Puts an event that was received as `bytes` bytes, once the queue has room for it. Returns false if the
    /// event loop has ended.
    pub(crate) async fn put(&self, event: Event, bytes: usize, asker: Option<ReplicaId>) -> bool {
        // An event that is larger than the whole queue needs an empty queue.
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes_max);
        let room = self.room.clone().acquire_many_owned(bytes).await.ok();
        self.queue.send(Waiting { event, asker, _room: room }).await.is_ok()
    }
}

/// Receives results of the replica's own work. The queue needs no limit: each operation has one result, and
/// the number of operations in progress is limited.
#[derive(Clone, Debug)]
pub(crate) struct Results(mpsc::UnboundedSender<Waiting>);

impl Results {
    pub(crate) fn put(&self, event: Event) {
        // The queue is closed once the replica has ended.
        let _ = self.0.send(Waiting { event, asker: None, _room: None });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr_replica::ConnectionId;
    use std::time::Duration;
    use tokio::time::timeout;

    /// An event whose number identifies its source.
    fn event(source: u64) -> Event {
        Event::Closed(ConnectionId(source))
    }

    async fn turn(inbox: &mut Inbox) -> Vec<u64> {
        let mut taken = Vec::new();
        timeout(Duration::from_secs(60), inbox.turn(&mut taken)).await.expect("something is there");
        let number = |waiting: &Waiting| match waiting.event {
            Event::Closed(ConnectionId(number)) => number,
            _ => unreachable!("nothing else is put"),
        };
        taken.iter().map(number).collect()
    }

    fn limits() -> Limits {
        let mut limits = Limits::for_config(&smr_replica::Config::default(), 4);
        limits.peer_queue = OutboxLimits { frames_max: 8, bytes_max: 100 };
        limits.weights = Weights { results: 2, peer_messages: 1, requests: 2 };
        limits
    }

    #[tokio::test]
    async fn every_source_has_its_share_of_a_turn_however_much_another_brings() {
        let (mut inbox, sources) = Inbox::new(3, &limits());
        for _ in 0..8 {
            assert!(sources.peer(ReplicaId::at(0)).expect("a peer").put(event(0), 1, None).await);
            sources.results.put(event(9));
        }
        assert!(sources.peer(ReplicaId::at(2)).expect("a peer").put(event(2), 1, None).await);
        for _ in 0..3 {
            assert!(sources.requests.put(event(7), 1, None).await);
        }
        assert_eq!(turn(&mut inbox).await, [9, 9, 0, 2, 7, 7]);
        assert!(sources.peer(ReplicaId::at(2)).expect("a peer").put(event(2), 1, None).await);
        assert_eq!(turn(&mut inbox).await, [9, 9, 2, 0, 7], "another peer is first");
        assert_eq!(turn(&mut inbox).await, [9, 9, 0]);
    }

    #[tokio::test]
    async fn a_peer_that_fills_its_queue_or_its_bytes_waits_and_delays_no_other() {
        let (mut inbox, sources) = Inbox::new(2, &limits());
        assert!(sources.peer(ReplicaId::at(0)).expect("a peer").put(event(0), usize::MAX, None).await);
        let waits = timeout(
            Duration::from_millis(20),
            sources.peer(ReplicaId::at(0)).expect("a peer").put(event(0), 1, None),
        )
        .await;
        assert!(waits.is_err(), "all its bytes are taken");
        assert!(sources.peer(ReplicaId::at(1)).expect("a peer").put(event(1), 100, None).await);
        assert_eq!(turn(&mut inbox).await, [0, 1]);
        assert!(sources.peer(ReplicaId::at(0)).expect("a peer").put(event(0), 100, None).await);
        assert_eq!(turn(&mut inbox).await, [0]);
        drop(inbox);
        assert!(!sources.peer(ReplicaId::at(0)).expect("a peer").put(event(0), 1, None).await);
    }
}
