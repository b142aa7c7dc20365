//! The calls of an election besides Campaign. An observer watches the key of the leader, or the whole
//! [`queue`] while that is empty.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::body::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use prost::Message;
use smr_proto::etcd::watch_request::Request;
use smr_proto::etcd::{
    Done, Header, LeaderRequest, LeaderResponse, ProclaimRequest, ResignRequest, WatchCreateRequest,
    WatchRequest, WatchResponse,
};
use tonic::Status;

use crate::room::Claim;
use crate::store::Store;
use crate::{failure, queue};

type Responses = BoxStream<'static, Result<Bytes, Status>>;

pub(crate) async fn proclaim(store: &Store, request: ProclaimRequest) -> Result<Done, Status> {
    queue::proclaim(store, &request.leader.ok_or_else(failure::no_leader_key)?, request.value).await
}

pub(crate) async fn resign(store: &Store, request: ResignRequest) -> Result<Done, Status> {
    queue::leave(store, &request.leader.ok_or_else(failure::no_leader_key)?).await
}

pub(crate) async fn leader(
    store: &Store,
    claim: &mut Claim,
    request: LeaderRequest,
) -> Result<LeaderResponse, Status> {
    let response = queue::leader(store, Some(claim), &request.name).await?;
    response.kv.is_some().then_some(response).ok_or_else(failure::vacant)
}

/// `watch` opens a stream of watchers with one request.
pub(crate) fn observe(
    store: Arc<Store>,
    request: LeaderRequest,
    watch: impl Fn(Bytes) -> Responses + Send + 'static,
) -> Responses {
    let term = move |first: LeaderResponse, name: &[u8]| {
        let (term, create) = Term::begin(first, name);
        let request = WatchRequest { request: Some(Request::CreateRequest(create)) };
        stream::try_unfold((term, watch(request.encode_to_vec().into())), next)
    };
    let leader = move |name: Vec<u8>| {
        let store = Arc::clone(&store);
        async move { queue::leader(&store, None, &name).await.map(|first| (first, name)) }
    };
    let terms = stream::repeat(request.name).then(leader).map_ok(move |(first, name)| term(first, &name));
    terms.try_flatten().boxed()
}

/// The time of one leader, with the vacancy before it.
struct Term {
    key: Option<Vec<u8>>,
    unsent: VecDeque<LeaderResponse>,
    is_over: bool,
}

impl Term {
    fn begin(first: LeaderResponse, name: &[u8]) -> (Term, WatchCreateRequest) {
        let start_revision = first.header.unwrap_or_default().revision + 1;
        let leader = first.kv.as_ref().map(|kv| kv.key.clone());
        let (key, range_end) = leader.clone().map_or_else(|| queue::span(name), |key| (key, Vec::new()));
        let term = Term {
            unsent: leader.is_some().then_some(first).into_iter().collect(),
            key: leader,
            is_over: false,
        };
        (term, WatchCreateRequest { key, range_end, start_revision, ..Default::default() })
    }

    /// A compaction cancels the watcher. The next term then reads the current leader.
    fn step(&mut self, WatchResponse { header, canceled, events, .. }: WatchResponse) {
        self.is_over = canceled;
        for kv in events.into_iter().filter_map(|event| event.kv) {
            if *self.key.get_or_insert_with(|| kv.key.clone()) != kv.key {
                continue;
            }
            if kv.version == 0 {
                self.is_over = true;
                return;
            }
            let header = header.map(|header| Header { revision: kv.mod_revision, ..header });
            self.unsent.push_back(LeaderResponse { header, kv: Some(kv) });
        }
    }
}

async fn next(
    (mut term, mut watch): (Term, Responses),
) -> Result<Option<(Bytes, (Term, Responses))>, Status> {
    while term.unsent.is_empty() && !term.is_over {
        let response = watch.try_next().await?.ok_or_else(failure::stopped)?;
        term.step(WatchResponse::decode(&response[..]).expect("it is the response of a watch"));
    }
    Ok(term.unsent.pop_front().map(|response| (response.encode_to_vec().into(), (term, watch))))
}

#[cfg(test)]
mod tests {
    use smr_proto::etcd::{Event, KeyValue};

    use super::*;

    #[test]
    fn the_first_key_of_an_empty_queue_leads_until_its_deletion() {
        let event = |(key, version): (&str, _)| Event {
            kv: Some(KeyValue { key: key.into(), version, ..KeyValue::default() }),
            ..Event::default()
        };
        let (mut term, _) = Term::begin(LeaderResponse::default(), b"e");
        let events = [("e/2", 1), ("e/1", 1), ("e/1", 0), ("e/2", 2), ("e/2", 0), ("e/2", 1)].map(event);
        term.step(WatchResponse { events: events.to_vec(), ..WatchResponse::default() });
        assert!(term.is_over);
        assert_eq!(Vec::from_iter(term.unsent.iter().map(|it| &it.kv)), [&events[0].kv, &events[3].kv]);
    }
}
