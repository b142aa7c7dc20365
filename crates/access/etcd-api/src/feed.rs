//! The events and values for all watchers. Pushes bring them without a slot. What a push lacks is read from
//! the history, so it does not matter where a subscription begins or ends. The feed passes a large
//! deletion by the bounds of its keys, and reads its tombstones only for a watcher that asks for them.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use borsh::BorshDeserialize;
use futures_util::future::try_join_all;
use smr_etcd_store::{Changes, Command, Entry, Point, Refusal, STREAM, Survey};
use smr_wire::stream::Start;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Status;

use crate::cache::Cache;
use crate::drafts::DRAFTS_BYTES_MAX;
use crate::ring::{Batch, Ring};
use crate::silence::{Silence, TICK};
use crate::store::{Answer, Store};
use crate::{failure, holds};

/// Most parts of large values that are kept: 64 MiB.
const PARTS_MAX: usize = 256;

/// Most pages that are kept for streams behind the ring, and most pages of tombstones.
/// Each takes up to about 1 MiB.
const PAGES_MAX: usize = 32;

/// Time without a push after which the feed reads up to the revision that replies have named.
const QUIET: Duration = Duration::from_secs(3);

/// Pause before a new subscription, and before a further request for tombstones that were not written yet.
const PAUSE: Duration = Duration::from_millis(200);

/// Time for which a request for tombstones holds their history.
const HOLD: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Feeds(Mutex<Weak<Feed>>);

/// Its tasks end with its last stream of watchers.
pub(crate) struct Feed {
    pub(crate) ring: watch::Sender<Ring>,
    /// Whether the service counts as having no leader.
    pub(crate) is_silent: watch::Sender<bool>,
    /// Makes it read up to the revision that replies have named, in case a contact withholds pushes.
    pub(crate) hurry: Arc<Notify>,
    pub(crate) room_for_drafts: Arc<Semaphore>,
    store: Arc<Store>,
    parts: Cache<(Point, u8), Vec<u8>, Status>,
    pages: Cache<Point, Batch, Missing>,
    tombstones: Cache<Point, Batch, Missing>,
    /// The lowest revision whose tombstones were requested since the last hold began.
    to_hold: watch::Sender<Option<i64>>,
    tasks: JoinSet<()>,
}

impl Feeds {
    pub(crate) fn join(&self, store: &Arc<Store>) -> Arc<Feed> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.upgrade().unwrap_or_else(|| {
            let feed = Arc::new(Feed::start(store));
            *known = Arc::downgrade(&feed);
            feed
        })
    }
}

impl Feed {
    fn start(store: &Arc<Store>) -> Feed {
        let mut feed = Feed {
            ring: watch::Sender::default(),
            is_silent: watch::Sender::new(false),
            hurry: Arc::default(),
            room_for_drafts: Arc::new(Semaphore::new(DRAFTS_BYTES_MAX)),
            store: Arc::clone(store),
            parts: Cache::new(PARTS_MAX),
            pages: Cache::new(PAGES_MAX),
            tombstones: Cache::new(PAGES_MAX),
            to_hold: watch::Sender::default(),
            tasks: JoinSet::new(),
        };
        feed.tasks.spawn(run(Arc::clone(store), feed.ring.clone(), Arc::clone(&feed.hurry)));
        feed.tasks.spawn(detect_silence(Arc::clone(store), feed.is_silent.clone()));
        feed.tasks.spawn(hold_tombstones(Arc::clone(store), feed.to_hold.clone()));
        feed
    }

    /// The changes from a point before the end of the ring.
    pub(crate) async fn read(&self, from: Point) -> Result<Arc<Batch>, Missing> {
        if let Some(recent) = self.ring.borrow().read(from) {
            return Ok(Arc::new(recent));
        }
        let store = Arc::clone(&self.store);
        self.pages.get(from, Box::pin(async move { survey(&store, from).await })).await
    }

    /// The events from a point within a large deletion.
    pub(crate) async fn tombstones(&self, from: Point) -> Result<Arc<Batch>, Missing> {
        self.to_hold.send_modify(|lowest| *lowest = Some(from.revision.min(lowest.unwrap_or(i64::MAX))));
        let store = Arc::clone(&self.store);
        let fetch = async move { page::<Changes>(&store, Command::Changes, from).await };
        self.tombstones.get(from, Box::pin(fetch)).await
    }

    /// Replaces the parts of an entry by its value.
    pub(crate) async fn fill(&self, entry: &mut Entry) -> Result<(), Status> {
        let point = entry.modified;
        let parts = (0..std::mem::take(&mut entry.parts)).map(|index| {
            let store = Arc::clone(&self.store);
            self.parts.get((point, index), async move { store.fetch(Command::Part(point, index)).await })
        });
        for part in try_join_all(parts).await? {
            entry.value.extend_from_slice(&part);
        }
        Ok(())
    }
}

/// The reason why the history has given no page.
#[derive(Clone)]
pub(crate) enum Missing {
    /// With the revision of the compaction.
    Compacted(i64),
    /// The next tombstone was not written yet. A pause has passed since, so the reader may ask again.
    Pending,
    Failed(Status),
}

impl From<Status> for Missing {
    fn from(status: Status) -> Missing {
        Missing::Failed(status)
    }
}

async fn run(store: Arc<Store>, ring: watch::Sender<Ring>, hurry: Arc<Notify>) {
    loop {
        follow(&store, &ring, &hurry).await;
        sleep(PAUSE).await;
    }
}

async fn follow(store: &Store, ring: &watch::Sender<Ring>, hurry: &Notify) -> Option<!> {
    let mut events = store.gateway.streams().subscribe(STREAM, Start::Newest).await.ok()?;
    let mut last = store.probe().await?;
    loop {
        catch_up(store, ring, last).await?;
        let event = tokio::select! {
            event = timeout(QUIET, events.next()) => event.ok(),
            () = hurry.notified() => None,
        };
        let Some(event) = event else {
            last = store.revision();
            continue;
        };
        let pushed = Changes::of_event(&event.ok()?.record.value?)?;
        store.note_answer();
        last = pushed.from.revision;
        if pushed.from == ring.borrow().next {
            ring.send_modify(|ring| ring.add(pushed.into()));
        }
    }
}

/// Reads the revisions up to `last`. If they are gone, each watcher finds that out by itself.
async fn catch_up(store: &Store, ring: &watch::Sender<Ring>, last: i64) -> Option<()> {
    loop {
        let next = ring.borrow().next;
        if next.revision > last {
            return Some(());
        }
        match if next.revision > 0 { Some(survey(store, next).await) } else { None } {
            Some(Ok(page)) => ring.send_modify(|ring| ring.add(page)),
            None | Some(Err(Missing::Compacted(_))) => {
                ring.send_replace(Ring::at(Point::before(last + 1)));
            }
            Some(_) => return None,
        }
    }
}

async fn survey(store: &Store, from: Point) -> Result<Batch, Missing> {
    page::<Survey>(store, Command::Survey, from).await
}

/// It ends after `from`. A cache keeps no failure, and all its readers share the pause.
async fn page<T: BorshDeserialize + Into<Batch>>(
    store: &Store,
    command: fn(Point) -> Command,
    from: Point,
) -> Result<Batch, Missing> {
    let Answer { compacted, result, .. } = store.ask::<T>(command(from)).await?;
    match result.map(T::into) {
        Ok(batch) if batch.next > from => Ok(batch),
        Ok(_) => {
            sleep(PAUSE).await;
            Err(Missing::Pending)
        }
        Err(Refusal::Compacted) => Err(Missing::Compacted(compacted)),
        Err(other) => Err(failure::refused(other).into()),
    }
}

/// A compaction must not end a watcher that keeps reading a large deletion. A stalled stream holds nothing.
async fn hold_tombstones(store: Arc<Store>, to_hold: watch::Sender<Option<i64>>) {
    while to_hold.subscribe().wait_for(Option::is_some).await.is_ok() {
        let revision = to_hold.send_replace(None).expect("only this task clears it");
        // The state before it has the previous values.
        holds::during(&store, revision - 1, sleep(HOLD)).await;
    }
}

async fn detect_silence(store: Arc<Store>, is_silent: watch::Sender<bool>) {
    let (mut silence, mut probe) = (Silence::default(), JoinSet::new());
    loop {
        sleep(TICK).await;
        silence.tick(store.activity());
        is_silent.send_if_modified(|is| std::mem::replace(is, silence.is_outage()) != *is);
        probe.try_join_next();
        if !silence.needs_probe() {
            probe.abort_all();
        } else if probe.is_empty() {
            let store = Arc::clone(&store);
            probe.spawn(async move { store.probe().await });
        }
    }
}
