//! The methods of leases. Only a revocation fails for a lease that does not exist.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use axum::body::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, TryStreamExt};
use prost::Message;
use smr_etcd_store::{Command, Leased, Page, RENEWED_MAX, Refusal, Terms};
use smr_proto::etcd::{
    LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use tokio::task::JoinHandle;
use tonic::Status;

use crate::failure;
use crate::store::{Answer, Store};

/// Most leases of a stream that wait for their renewal. Further requests are not read.
const WAITING_MAX: usize = 1 << 16;

/// Most batches of a stream in progress. The next one grows meanwhile.
const BATCHES_MAX: usize = 4;

pub(crate) async fn grant(store: &Store, request: LeaseGrantRequest) -> Result<LeaseResponse, Status> {
    let terms = Terms { id: request.id, ttl_s: request.ttl, margin_ms: store.margin_ms() };
    let (Terms { id, ttl_s, .. }, revision) = store.call(Command::Grant(terms)).await?;
    Ok(LeaseResponse { header: store.header(revision), id, ttl: ttl_s })
}

/// A client renews all its leases on one stream.
pub(crate) fn keep_alive(
    store: Arc<Store>,
    requests: BoxStream<'static, Result<Bytes, Status>>,
) -> BoxStream<'static, Result<Bytes, Status>> {
    let renewals =
        Renewals { store, requests, end: None, waiting: Waiting::default(), running: VecDeque::new() };
    let next = |mut it: Renewals| async { Ok::<_, Status>(it.next().await?.map(|renewed| (renewed, it))) };
    let repeat = |(response, count)| std::iter::repeat_n(response, count).map(Ok);
    let responses = move |batch: Vec<Renewed>| stream::iter(batch.into_iter().flat_map(repeat));
    stream::try_unfold(renewals, next).map_ok(responses).try_flatten().boxed()
}

pub(crate) async fn time_to_live(
    store: &Store,
    LeaseTimeToLiveRequest { id, keys: lists_keys }: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Status> {
    let mut keys: Vec<Vec<u8>> = Vec::new();
    loop {
        let keys_from =
            lists_keys.then(|| keys.last().map(|last| [last, &[0][..]].concat()).unwrap_or_default());
        let (leased, revision) = found(store.ask(Command::Lease { id, keys_from }).await?)?;
        let absent =
            LeaseTimeToLiveResponse { header: store.header(revision), id, ttl: -1, ..Default::default() };
        let Some(Leased { ttl_s, left_s, keys: page }) = leased else { return Ok(absent) };
        keys.extend(page.items);
        if !page.is_cut {
            return Ok(LeaseTimeToLiveResponse { ttl: left_s, granted_ttl: ttl_s, keys, ..absent });
        }
    }
}

pub(crate) async fn list(store: &Store) -> Result<LeaseLeasesResponse, Status> {
    let mut leases: Vec<LeaseId> = Vec::new();
    loop {
        let from = leases.last().map_or(i64::MIN, |last| last.id + 1);
        let (Page { items, is_cut }, revision) = store.call(Command::Leases { from }).await?;
        leases.extend(items.into_iter().map(|id| LeaseId { id }));
        if !is_cut {
            return Ok(LeaseLeasesResponse { header: store.header(revision), leases });
        }
    }
}

struct Renewals {
    store: Arc<Store>,
    requests: BoxStream<'static, Result<Bytes, Status>>,
    /// The end of the requests. It is reported after the responses to all of them.
    end: Option<Result<(), Status>>,
    waiting: Waiting,
    /// They are tasks, so a caller that does not read keeps no permit from other streams.
    running: VecDeque<JoinHandle<Result<Vec<Renewed>, Status>>>,
}

/// An encoded response, and the number of requests that it answers.
type Renewed = (Bytes, usize);

impl Renewals {
    async fn next(&mut self) -> Result<Option<Vec<Renewed>>, Status> {
        loop {
            while self.running.len() < BATCHES_MAX && !self.waiting.order.is_empty() {
                let batch = std::iter::from_fn(|| self.waiting.pop()).take(RENEWED_MAX).collect();
                self.running.push_back(begin(renew(Arc::clone(&self.store), batch)));
            }
            let reads = self.end.is_none() && self.waiting.order.len() < WAITING_MAX;
            tokio::select! {
                biased;
                Some(renewed) = async { Some(self.running.front_mut()?.await) } => {
                    self.running.pop_front();
                    return renewed.map_err(|_| failure::stopped())?.map(Some);
                }
                request = self.requests.next(), if reads => self.on_request(request),
                else => return self.end.take().transpose().map(|_| None),
            }
        }
    }

    fn on_request(&mut self, request: Option<Result<Bytes, Status>>) {
        let decode = |bytes| LeaseId::decode(bytes).map_err(|it| Status::invalid_argument(it.to_string()));
        match request.map(|bytes| decode(bytes?)).transpose() {
            Ok(Some(LeaseId { id })) => self.waiting.push(id),
            end => self.end = Some(end.map(drop)),
        }
    }
}

impl Drop for Renewals {
    fn drop(&mut self) {
        self.running.iter().for_each(JoinHandle::abort);
    }
}

/// Renewals that have not begun. Go's client repeats each unanswered one twice a second, so a backlog would
/// multiply itself. One renewal therefore answers all requests for its lease that came before its start.
#[derive(Default)]
struct Waiting {
    order: VecDeque<i64>,
    counts: BTreeMap<i64, usize>,
}

impl Waiting {
    fn push(&mut self, id: i64) {
        let count = self.counts.entry(id).or_default();
        self.order.extend((*count == 0).then_some(id));
        *count += 1;
    }

    fn pop(&mut self) -> Option<(i64, usize)> {
        self.counts.remove_entry(&self.order.pop_front()?)
    }
}

/// Polls `work` once before it becomes a task. A later revocation would overtake a queued task.
fn begin<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let mut work = Box::pin(work);
    match work.as_mut().now_or_never() {
        Some(output) => tokio::spawn(std::future::ready(output)),
        None => tokio::spawn(work),
    }
}

/// Each lease of `batch` has the number of its requests.
async fn renew(store: Arc<Store>, batch: Vec<(i64, usize)>) -> Result<Vec<Renewed>, Status> {
    let ids = Vec::from_iter(batch.iter().map(|it| it.0));
    let responses = match ids[..] {
        [id] => vec![renew_one(&store, id).await?],
        _ => renew_all(&store, ids).await?,
    };
    Ok(responses.iter().zip(batch).map(|(it, (_, count))| (it.encode_to_vec().into(), count)).collect())
}

async fn renew_all(store: &Store, ids: Vec<i64>) -> Result<Vec<LeaseResponse>, Status> {
    let _permit = store.renewals.acquire().await;
    let command = Command::RenewAll { ids: ids.clone(), margin_ms: store.margin_ms() };
    let (ttls_s, revision) = Box::pin(store.call::<Vec<i64>>(command)).await?;
    let header = store.header(revision);
    Ok(ids.into_iter().zip(ttls_s).map(|(id, ttl)| LeaseResponse { header, id, ttl }).collect())
}

async fn renew_one(store: &Store, id: i64) -> Result<LeaseResponse, Status> {
    let _permit = store.renewals.acquire().await;
    // The box keeps a task small while it waits for its permit.
    let answer = Box::pin(store.ask(Command::Renew { id, margin_ms: store.margin_ms() })).await?;
    let (terms, revision) = found::<Terms>(answer)?;
    Ok(LeaseResponse { header: store.header(revision), id, ttl: terms.map_or(0, |terms| terms.ttl_s) })
}

fn found<T>(Answer { revision, result, .. }: Answer<T>) -> Result<(Option<T>, i64), Status> {
    match result {
        Err(Refusal::LeaseNotFound) => Ok((None, revision)),
        other => Ok((Some(other.map_err(failure::refused)?), revision)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_answers_only_the_requests_from_before_its_start() {
        let mut waiting = Waiting::default();
        for id in [7, 3, 7] {
            waiting.push(id);
        }
        assert_eq!(waiting.pop(), Some((7, 2)));
        waiting.push(7);
        assert_eq!([waiting.pop(), waiting.pop(), waiting.pop()], [Some((3, 1)), Some((7, 1)), None]);
    }
}
