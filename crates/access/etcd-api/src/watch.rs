//! One stream of watchers: the loop around [`Watchers`]. It runs only while its caller reads, so a slow
//! caller costs no further memory. That caller later reads from the history what the feed has dropped.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use futures_util::StreamExt;
use futures_util::future::try_join_all;
use futures_util::stream::{self, Fuse};
use smr_etcd_store::Point;
use smr_proto::etcd::event::Kind;
use smr_proto::etcd::watch_request::Request;
use smr_proto::etcd::{Event, WatchRequest, WatchResponse};
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tonic::Status;

use crate::auth::{Admission, admit_watcher};
use crate::drafts::Drafts;
use crate::failure;
use crate::feed::{Feed, Missing};
use crate::methods::{Messages, decode};
use crate::ring::{Batch, Ring, revision};
use crate::store::Store;
use crate::watchers::{Group, Outgoing, Watchers};

/// Time between the reports of progress to a quiet watcher that wants them.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// The groups that follow the ring.
const GROUPS: [Group; 2] = [Group::Current, Group::Lagging];

/// If the caller `needs_leader`, the stream ends while the service does not answer.
pub(crate) fn responses(
    feed: Arc<Feed>,
    store: Arc<Store>,
    requests: Messages<Bytes>,
    needs_leader: bool,
) -> Messages<Bytes> {
    let mut ticks = interval_at(Instant::now() + PROGRESS_EVERY, PROGRESS_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let drafts = Drafts::new(Arc::clone(&feed.room_for_drafts));
    let watch = Watch {
        store,
        feed,
        requests: requests.fuse(),
        watchers: Watchers::default(),
        drafts,
        ticks,
        tombstones: JoinSet::new(),
    };
    let next = move |mut watch: Watch| async move {
        let mut is_silent = watch.feed.is_silent.subscribe();
        let response = tokio::select! {
            biased;
            response = watch.next() => response?,
            _ = is_silent.wait_for(|is| *is), if needs_leader => return Err(failure::no_leader()),
        };
        Ok(Some((response, watch)))
    };
    stream::try_unfold(watch, next).boxed()
}

struct Watch {
    store: Arc<Store>,
    feed: Arc<Feed>,
    requests: Fuse<Messages<Bytes>>,
    watchers: Watchers,
    drafts: Drafts,
    ticks: Interval,
    /// The read for [`Group::Deleted`], with its point. The other groups continue meanwhile.
    tombstones: JoinSet<(Point, Found)>,
}

type Found = Result<Arc<Batch>, Missing>;

impl Watch {
    async fn next(&mut self) -> Result<Bytes, Status> {
        loop {
            if let Some(response) = self.drafts.pop() {
                return Ok(response);
            }
            if let Some(outgoing) = self.watchers.pop() {
                self.draft(outgoing).await?;
                continue;
            }
            self.request_tombstones();
            let (needed, mut ring) =
                (GROUPS.map(|group| self.watchers.needs(group)), self.feed.ring.subscribe());
            let has_news = |ring: &Ring| needed.iter().flatten().any(|it| *it < ring.next);
            tokio::select! {
                Some(request) = self.requests.next() => self.on_request(decode(request?)?).await?,
                _ = self.ticks.tick() => self.watchers.tick(),
                () = async { drop(ring.wait_for(has_news).await) } => self.on_news().await?,
                Some(Ok((first, found))) = self.tombstones.join_next() => {
                    // Watchers may have joined or left the group since the request.
                    if self.watchers.needs(Group::Deleted) == Some(first) {
                        self.on_found(Group::Deleted, found)?;
                    }
                }
            }
        }
    }

    async fn on_request(&mut self, WatchRequest { request }: WatchRequest) -> Result<(), Status> {
        match request {
            Some(Request::CreateRequest(create)) => {
                let Admission { revision, compacted, denial } = admit_watcher(&self.store, &create).await?;
                match denial {
                    Some(reason) => self.watchers.refuse(reason, revision),
                    None => self.watchers.create(create, revision, compacted),
                }
            }
            Some(Request::CancelRequest(cancel)) => {
                self.watchers.cancel(cancel.watch_id, self.store.revision());
            }
            Some(Request::ProgressRequest(_)) => {
                self.watchers.request_progress(self.store.revision());
                self.feed.hurry.notify_one();
            }
            None => {}
        }
        Ok(())
    }

    async fn on_news(&mut self) -> Result<(), Status> {
        for group in GROUPS {
            if let Some(first) = self.watchers.needs(group).filter(|it| *it < self.feed.ring.borrow().next) {
                let found = self.feed.read(first).await;
                self.on_found(group, found)?;
            }
        }
        Ok(())
    }

    fn request_tombstones(&mut self) {
        if self.tombstones.is_empty()
            && let Some(first) = self.watchers.needs(Group::Deleted)
        {
            let feed = Arc::clone(&self.feed);
            self.tombstones.spawn(async move { (first, feed.tombstones(first).await) });
        }
    }

    fn on_found(&mut self, group: Group, found: Found) -> Result<(), Status> {
        match found {
            Ok(batch) => match &batch.deleted {
                Some(keys) => self.watchers.pass(group, keys, batch.next),
                None => self.watchers.deliver(group, &batch.events, batch.next),
            },
            Err(Missing::Pending) => {}
            Err(Missing::Compacted(compacted)) => self.watchers.lose(group, compacted),
            Err(Missing::Failed(status)) => return Err(status),
        }
        Ok(())
    }

    async fn draft(&mut self, outgoing: Outgoing) -> Result<(), Status> {
        let (id, bytes_max) = (outgoing.response.watch_id, outgoing.bytes_max);
        let last = outgoing.events.last().map_or(0, |event| revision(event));
        let response = response(&self.store, &self.feed, outgoing).await?;
        let is_fragment = response.fragment;
        if self.drafts.push(response, bytes_max).is_err() {
            self.watchers.abandon(id, last);
        }
        if is_fragment {
            // Otherwise a large revision would occupy a thread of the runtime.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

async fn response(store: &Store, feed: &Feed, outgoing: Outgoing) -> Result<WatchResponse, Status> {
    let Outgoing { response, revision: own, events, previous_from, .. } = outgoing;
    let previous = Vec::from_iter(
        events.iter().map(|event| event.previous.as_ref().filter(|_| revision(event) >= previous_from)),
    );
    let mut entries = Vec::from_iter(events.iter().map(|event| event.entry.clone()));
    entries.extend(previous.iter().flatten().copied().cloned());
    let large = Vec::from_iter(entries.iter_mut().filter(|it| it.parts > 0).map(|it| feed.fill(it)));
    try_join_all(large).await?;
    let mut kvs = store.key_values(entries).await?;
    let mut prev_kvs = kvs.split_off(events.len()).into_iter();
    let event = |(kv, previous): (smr_proto::etcd::KeyValue, Option<_>)| Event {
        r#type: if kv.version > 0 { Kind::Put } else { Kind::Delete }.into(),
        kv: Some(kv),
        prev_kv: previous.and_then(|_| prev_kvs.next()),
    };
    Ok(WatchResponse {
        header: store.header(own),
        events: kvs.into_iter().zip(previous).map(event).collect(),
        ..response
    })
}
