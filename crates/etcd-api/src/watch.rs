//! One stream of watchers: the loop around [`Watchers`]. It runs only while its caller reads, so a slow
//! caller costs no memory. That caller later reads from the history what the feed has dropped.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use futures_util::stream::{self, Fuse};
use futures_util::{StreamExt, TryStreamExt};
use prost::Message;
use smr_etcd_store::Command;
use smr_proto::etcd::event::Kind;
use smr_proto::etcd::watch_request::Request;
use smr_proto::etcd::{Event, WatchRequest, WatchResponse};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tonic::Status;

use crate::failure;
use crate::feed::{Feed, Ring, revision};
use crate::methods::{Messages, decode};
use crate::store::{Answer, Store};
use crate::watchers::{Group, Outgoing, Watchers};

/// Time between the reports of progress to a quiet watcher that wants them.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

const GROUPS: [Group; 2] = [Group::Current, Group::Lagging];

/// If the caller `needs_leader`, the stream ends while the service does not answer.
pub(crate) fn responses(
    feed: Arc<Feed>,
    store: Arc<Store>,
    requests: Messages<Bytes>,
    needs_leader: bool,
) -> Messages<Vec<u8>> {
    let mut ticks = interval_at(Instant::now() + PROGRESS_EVERY, PROGRESS_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let watch = Watch { store, feed, requests: requests.fuse(), watchers: Watchers::default(), ticks };
    let next = move |mut watch: Watch| async move {
        let mut ring = watch.feed.ring.subscribe();
        let response = tokio::select! {
            biased;
            response = watch.next() => response?,
            _ = ring.wait_for(|ring| ring.is_silent), if needs_leader => return Err(failure::no_leader()),
        };
        Ok(Some((response, watch)))
    };
    stream::try_unfold(watch, next).map_ok(|response| response.encode_to_vec()).boxed()
}

struct Watch {
    store: Arc<Store>,
    feed: Arc<Feed>,
    requests: Fuse<Messages<Bytes>>,
    watchers: Watchers,
    ticks: Interval,
}

impl Watch {
    async fn next(&mut self) -> Result<WatchResponse, Status> {
        loop {
            if let Some(outgoing) = self.watchers.pop() {
                return response(&self.store, outgoing).await;
            }
            let (needed, mut ring) =
                (GROUPS.map(|group| self.watchers.needs(group)), self.feed.ring.subscribe());
            let has_news = |ring: &Ring| needed.iter().flatten().any(|it| *it < ring.next);
            tokio::select! {
                Some(request) = self.requests.next() => self.on_request(decode(request?)?).await?,
                _ = self.ticks.tick() => self.watchers.tick(),
                () = async { drop(ring.wait_for(has_news).await) } => self.on_news().await?,
            }
        }
    }

    async fn on_request(&mut self, WatchRequest { request }: WatchRequest) -> Result<(), Status> {
        match request {
            Some(Request::CreateRequest(create)) => {
                let Answer { revision, compacted, result } = self.store.ask::<()>(Command::Revision).await?;
                result.map_err(failure::refused)?;
                self.watchers.create(create, revision, compacted);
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
            let ring = &self.feed.ring;
            let Some(first) = self.watchers.needs(group).filter(|it| *it < ring.borrow().next) else {
                continue;
            };
            let recent = ring.borrow().revisions(first);
            let found = match recent {
                Some(recent) => Ok(recent),
                None => self
                    .store
                    .revisions(first)
                    .await?
                    .map(|(events, next)| (events.into_iter().map(Arc::new).collect(), next)),
            };
            match found {
                Ok((events, next)) => self.watchers.deliver(group, &events, next),
                Err(compacted) => self.watchers.lose(group, compacted),
            }
        }
        Ok(())
    }
}

async fn response(store: &Store, outgoing: Outgoing) -> Result<WatchResponse, Status> {
    let Outgoing { response, revision: own, events, previous_from } = outgoing;
    let previous = Vec::from_iter(
        events.iter().map(|event| event.previous.as_ref().filter(|_| revision(event) >= previous_from)),
    );
    let mut entries = Vec::from_iter(events.iter().map(|event| event.entry.clone()));
    entries.extend(previous.iter().flatten().copied().cloned());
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
