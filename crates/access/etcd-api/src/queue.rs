//! The keys of a lock or election, in the layout of Go's package `concurrency`. Each contender has the key
//! `NAME/LEASE`, with the lease in hexadecimal. The oldest key below `NAME/` holds the lock, or leads.

use prost::Message;
use smr_proto::etcd::compare::{Field, Operand};
use smr_proto::etcd::range_request::{SortOrder, SortTarget};
use smr_proto::etcd::request_op::Request;
use smr_proto::etcd::response_op::Response;
use smr_proto::etcd::{
    CampaignRequest, Compare, DeleteRangeRequest, Done, Header, LeaderKey, LeaderResponse, LeaseGrantRequest,
    PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use tonic::Status;

use crate::room::Claim;
use crate::store::Store;
use crate::{failure, kv, leases};

/// Of the lease that a request with the lease 0 gets.
const DEFAULT_TTL_S: i64 = 60;

/// The position of a contender when it has joined.
pub(crate) struct Joined {
    pub(crate) header: Option<Header>,
    pub(crate) contender: LeaderKey,
    pub(crate) is_first: bool,
    /// The value of its key, if that has existed already.
    pub(crate) previous: Option<Vec<u8>>,
}

/// A key that exists keeps its position and its value.
pub(crate) async fn join(store: &Store, request: CampaignRequest) -> Result<Joined, Status> {
    let CampaignRequest { name, lease, value } = request;
    let lease = or_granted(store, lease).await?;
    let key = key(&name, lease);
    // A new key is the first only if it is alone, and a count is cheaper than a list.
    let count = op(Request::RequestRange(RangeRequest { count_only: true, ..all(&name) }));
    let first = op(Request::RequestRange(RangeRequest { keys_only: true, ..first(&name) }));
    let request = TxnRequest {
        compare: vec![created_at(&key, 0)],
        success: vec![put(&key, value, lease), count],
        failure: vec![
            op(Request::RequestRange(RangeRequest { key: key.clone(), ..Default::default() })),
            first,
        ],
    };
    let TxnResponse { header, responses, .. } = txn(store, request).await?;
    let mut found = responses.into_iter().map(|op| match op.response {
        Some(Response::ResponseRange(range)) => range,
        _ => RangeResponse::default(),
    });
    let (own, queue) = (found.next().and_then(|mut own| own.kvs.pop()), found.next().unwrap_or_default());
    let rev = own.as_ref().map_or(header.unwrap_or_default().revision, |own| own.create_revision);
    Ok(Joined {
        header,
        contender: LeaderKey { name, key, rev, lease },
        is_first: queue.kvs.first().map_or(queue.count == 1, |first| first.create_revision == rev),
        previous: own.map(|own| own.value),
    })
}

/// As in etcd, a contender that still waits may change its value too.
pub(crate) async fn proclaim(store: &Store, contender: &LeaderKey, value: Vec<u8>) -> Result<Done, Status> {
    let lease = or_granted(store, contender.lease).await?;
    let response = if_queued(store, contender, put(&contender.key, value, lease)).await?;
    response.succeeded.then_some(Done { header: response.header }).ok_or_else(failure::not_leader)
}

pub(crate) async fn leave(store: &Store, contender: &LeaderKey) -> Result<Done, Status> {
    Ok(Done { header: if_queued(store, contender, delete(contender.key.clone())).await?.header })
}

pub(crate) async fn remove(store: &Store, key: Vec<u8>) -> Result<Done, Status> {
    let request = TxnRequest { success: vec![delete(key)], ..Default::default() };
    Ok(Done { header: txn(store, request).await?.header })
}

pub(crate) async fn leader(
    store: &Store,
    claim: Option<&mut Claim>,
    name: &[u8],
) -> Result<LeaderResponse, Status> {
    find(store, claim, first(name)).await
}

pub(crate) async fn list(store: &Store, name: &[u8]) -> Result<RangeResponse, Status> {
    range(store, None, RangeRequest { keys_only: true, ..all(name) }).await
}

/// The header of a read that still finds the key. A key that was created again has lost its position.
pub(crate) async fn confirm(store: &Store, key: &[u8], created: i64) -> Result<Option<Header>, Status> {
    let found =
        find(store, None, RangeRequest { key: key.to_vec(), keys_only: true, ..Default::default() }).await?;
    Ok(found.kv.filter(|kv| kv.create_revision == created).and(found.header))
}

/// The lowest key of a queue, and the first key beyond it.
pub(crate) fn span(name: &[u8]) -> (Vec<u8>, Vec<u8>) {
    ([name, b"/"].concat(), [name, b"0"].concat())
}

fn key(name: &[u8], lease: i64) -> Vec<u8> {
    let sign = if lease < 0 { "-" } else { "" };
    [name, format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat()
}

async fn or_granted(store: &Store, lease: i64) -> Result<i64, Status> {
    match lease {
        0 => Ok(leases::grant(store, LeaseGrantRequest { ttl: DEFAULT_TTL_S, id: 0 }).await?.id),
        _ => Ok(lease),
    }
}

async fn if_queued(store: &Store, contender: &LeaderKey, op: RequestOp) -> Result<TxnResponse, Status> {
    let compare = vec![created_at(&contender.key, contender.rev)];
    txn(store, TxnRequest { compare, success: vec![op], failure: Vec::new() }).await
}

async fn txn(store: &Store, request: TxnRequest) -> Result<TxnResponse, Status> {
    let encoded = kv::write(store, None, Request::RequestTxn(request)).await?;
    Ok(TxnResponse::decode(&encoded[..]).expect("it is the response to a transaction"))
}

async fn find(
    store: &Store,
    claim: Option<&mut Claim>,
    request: RangeRequest,
) -> Result<LeaderResponse, Status> {
    let mut response = range(store, claim, request).await?;
    Ok(LeaderResponse { header: response.header, kv: response.kvs.pop() })
}

async fn range(
    store: &Store,
    claim: Option<&mut Claim>,
    request: RangeRequest,
) -> Result<RangeResponse, Status> {
    let encoded = kv::range(store, claim, request).await?;
    Ok(RangeResponse::decode(&encoded[..]).expect("it is the response to a range"))
}

fn all(name: &[u8]) -> RangeRequest {
    let (key, range_end) = span(name);
    RangeRequest { key, range_end, ..Default::default() }
}

fn first(name: &[u8]) -> RangeRequest {
    let (sort_order, sort_target) = (SortOrder::Ascend.into(), SortTarget::Create.into());
    RangeRequest { limit: 1, sort_order, sort_target, ..all(name) }
}

fn created_at(key: &[u8], revision: i64) -> Compare {
    let operand = Some(Operand::CreateRevision(revision));
    Compare { key: key.to_vec(), target: Field::Create.into(), operand, ..Default::default() }
}

fn put(key: &[u8], value: Vec<u8>, lease: i64) -> RequestOp {
    op(Request::RequestPut(PutRequest { key: key.to_vec(), value, lease, ..Default::default() }))
}

fn delete(key: Vec<u8>) -> RequestOp {
    op(Request::RequestDeleteRange(DeleteRangeRequest { key, ..Default::default() }))
}

fn op(request: Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_its_lease_as_go_prints_it() {
        assert_eq!(key(b"door", 255), b"door/ff");
        assert_eq!(key(b"", i64::MIN), b"/-8000000000000000");
    }
}
