//! The latest revisions, for all watchers. Pushes bring them without a slot. What a push lacks is read from
//! the history, so it does not matter where a subscription begins or ends.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use smr_etcd_store::{Changes, Command, Event, PART_BYTES, Point, STREAM};
use smr_wire::stream::Start;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::store::Store;

/// Most bytes of events in the ring.
const RING_BYTES_MAX: usize = 16 << 20;

/// A watcher takes further revisions from the ring until it has so many bytes.
const BATCH_BYTES: usize = 256 << 10;

/// Time without an event after which the feed asks for the revision, and time for the answer.
const QUIET: Duration = Duration::from_secs(3);

/// Pause before a new subscription.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(crate) struct Feeds(Mutex<Weak<Feed>>);

/// Its task ends with its last stream of watchers.
pub(crate) struct Feed {
    pub(crate) ring: watch::Sender<Ring>,
    /// Makes it read up to the revision that replies have named, in case a contact withholds pushes.
    pub(crate) hurry: Arc<Notify>,
    _task: JoinSet<()>,
}

/// All events of the revisions from `first` to before `next`.
#[derive(Default)]
pub(crate) struct Ring {
    first: i64,
    pub(crate) next: i64,
    events: VecDeque<Arc<Event>>,
    bytes: usize,
    /// Whether the service has failed to answer.
    pub(crate) is_silent: bool,
}

impl Feeds {
    pub(crate) fn join(&self, store: &Arc<Store>) -> Arc<Feed> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.upgrade().unwrap_or_else(|| {
            let (ring, mut task) = (watch::Sender::new(Ring::default()), JoinSet::new());
            let hurry = Arc::new(Notify::new());
            task.spawn(run(Arc::clone(store), ring.clone(), Arc::clone(&hurry)));
            let feed = Arc::new(Feed { ring, hurry, _task: task });
            *known = Arc::downgrade(&feed);
            feed
        })
    }
}

impl Ring {
    /// Whole revisions from `first` on, and the one after them. `None` if it has dropped that one.
    pub(crate) fn revisions(&self, first: i64) -> Option<(Vec<Arc<Event>>, i64)> {
        let (mut events, mut bytes) = (Vec::<Arc<Event>>::new(), 0);
        for event in self.events.range(self.events.partition_point(|event| revision(event) < first)..) {
            if bytes >= BATCH_BYTES && events.last().is_some_and(|last| revision(last) < revision(event)) {
                return (first >= self.first).then(|| (events, revision(event)));
            }
            bytes += whole_bytes(event);
            events.push(Arc::clone(event));
        }
        (first >= self.first).then_some((events, self.next))
    }

    fn add(&mut self, events: Vec<Event>, next: i64) {
        self.bytes += events.iter().map(stored_bytes).sum::<usize>();
        self.events.extend(events.into_iter().map(Arc::new));
        (self.next, self.is_silent) = (next, false);
        while self.bytes > RING_BYTES_MAX
            && let Some(oldest) = self.events.pop_front()
        {
            (self.first, self.bytes) = (revision(&oldest) + 1, self.bytes - stored_bytes(&oldest));
        }
    }
}

pub(crate) fn revision(event: &Event) -> i64 {
    event.entry.modified.revision
}

/// With its large values, at most.
pub(crate) fn whole_bytes(event: &Event) -> usize {
    let parts = usize::from(event.entry.parts) + event.previous.as_ref().map_or(0, |it| it.parts.into());
    stored_bytes(event) + parts * PART_BYTES
}

fn stored_bytes(event: &Event) -> usize {
    size_of::<Event>() + smr_wire::encoded_len(event)
}

async fn run(store: Arc<Store>, ring: watch::Sender<Ring>, hurry: Arc<Notify>) {
    loop {
        follow(&store, &ring, &hurry).await;
        sleep(PAUSE).await;
    }
}

async fn follow(store: &Store, ring: &watch::Sender<Ring>, hurry: &Notify) -> Option<Infallible> {
    let mut events = heard(ring, store.gateway.streams().subscribe(STREAM, Start::Newest)).await.ok()?;
    loop {
        let ((), last) = heard(ring, store.call(Command::Revision)).await.ok()?;
        catch_up(store, ring, last).await?;
        let mut due = Instant::now() + QUIET;
        loop {
            let event = tokio::select! {
                event = timeout_at(due, events.next()) => event,
                () = hurry.notified() => {
                    catch_up(store, ring, store.revision()).await?;
                    continue;
                }
            };
            let Ok(event) = event else { break };
            due = Instant::now() + QUIET;
            let Changes { from, next, events } = Changes::of_event(&event.ok()?.record.value?)?;
            if from.revision == ring.borrow().next && next == Point::before(from.revision + 1) {
                ring.send_modify(|ring| ring.add(events, next.revision));
            } else {
                catch_up(store, ring, from.revision).await?;
            }
        }
    }
}

/// Reads the revisions up to `last`. If they are gone, each watcher finds that out by itself.
async fn catch_up(store: &Store, ring: &watch::Sender<Ring>, last: i64) -> Option<()> {
    loop {
        let next = ring.borrow().next;
        if next > last {
            return Some(());
        }
        match if next > 0 { heard(ring, store.revisions(next)).await.ok()?.ok() } else { None } {
            Some((events, next)) => ring.send_modify(|ring| ring.add(events, next)),
            None => _ = ring.send_replace(Ring { first: last + 1, next: last + 1, ..Ring::default() }),
        }
    }
}

/// Notes in the ring whether an answer is overdue.
async fn heard<T, E>(ring: &watch::Sender<Ring>, call: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let note = |is_silent| {
        ring.send_if_modified(|ring| std::mem::replace(&mut ring.is_silent, is_silent) != is_silent)
    };
    let mut call = std::pin::pin!(call);
    let result = match timeout(QUIET, &mut call).await {
        Ok(result) => result,
        Err(_) => {
            note(true);
            call.await
        }
    };
    note(result.is_err());
    result
}
