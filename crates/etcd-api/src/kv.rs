//! Ranges, puts, deletions and transactions. The service lists entries by key; filters and other orders are
//! applied here.

use std::mem::take;
use std::vec;

use futures_util::future::BoxFuture;
use prost::Message;
use smr_etcd_store::{Command, Compare, Executed, Listing, Op, Put, Range, Span, Target};
use smr_proto::etcd::compare::{Field, Operand, Relation};
use smr_proto::etcd::range_request::{SortOrder, SortTarget};
use smr_proto::etcd::request_op::Request;
use smr_proto::etcd::response_op::Response;
use smr_proto::etcd::{
    self as pb, DeleteRangeRequest, DeleteRangeResponse, Header, KeyValue, PutResponse, RangeRequest,
    RangeResponse, RequestOp, ResponseOp, TxnResponse,
};
use tonic::Status;

use crate::store::Store;
use crate::{check, failure};

/// A transaction can list the whole store many times. Its response ends beyond so many bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

pub(crate) async fn range(store: &Store, request: RangeRequest) -> Result<RangeResponse, Status> {
    check::range(&request)?;
    let (listing, revision) = store.call(Command::Range(wanted(&request))).await?;
    Ok(RangeResponse { header: store.header(revision), ..ranged(store, &request, listing).await? })
}

/// Executes an operation as a transaction, and returns the encoded response.
pub(crate) async fn write(store: &Store, mut request: Request) -> Result<Vec<u8>, Status> {
    check::request(&request)?;
    let mut ops = Vec::new();
    flatten(&mut request, &mut ops);
    let (Executed { branches, listings }, revision) = store.call(Command::Txn(ops)).await?;
    let mut results =
        Results { store, branches: branches.into_iter(), listings: listings.into_iter(), bytes: 0 };
    let header = store.header(revision);
    Ok(match results.respond(&request).await? {
        Response::ResponseRange(it) => RangeResponse { header, ..it }.encode_to_vec(),
        Response::ResponsePut(it) => PutResponse { header, ..it }.encode_to_vec(),
        Response::ResponseDeleteRange(it) => DeleteRangeResponse { header, ..it }.encode_to_vec(),
        Response::ResponseTxn(it) => TxnResponse { header, ..it }.encode_to_vec(),
    })
}

/// Appends the steps of a request, and takes its values.
fn flatten(request: &mut Request, ops: &mut Vec<Op>) {
    let branch = |requests: &mut [RequestOp]| {
        let mut ops = Vec::new();
        requests.iter_mut().filter_map(|op| op.request.as_mut()).for_each(|it| flatten(it, &mut ops));
        let count = u32::try_from(ops.len()).expect("a request has fewer bytes");
        (ops, count)
    };
    match request {
        Request::RequestRange(range) => ops.push(Op::Range(wanted(range))),
        Request::RequestDeleteRange(delete) => ops.push(Op::Delete(doomed(delete))),
        Request::RequestPut(put) => ops.push(Op::Put(Put {
            key: put.key.clone(),
            value: (!put.ignore_value).then(|| take(&mut put.value)),
            lease: (!put.ignore_lease).then_some(put.lease),
            lists_previous: put.prev_kv,
        })),
        Request::RequestTxn(txn) => {
            let ((success, successes), (failure, failures)) =
                (branch(&mut txn.success), branch(&mut txn.failure));
            ops.push(Op::If(take(&mut txn.compare).into_iter().map(condition).collect(), successes + 1));
            ops.extend(success.into_iter().chain([Op::Skip(failures)]).chain(failure));
        }
    }
}

/// An operand of another field counts as zero. An unknown field equals all operands, and an unknown relation
/// holds.
fn condition(pb::Compare { result, target, key, range_end, operand }: pb::Compare) -> Compare {
    let mut holds_for = match Relation::try_from(result) {
        Ok(Relation::Equal) => [false, true, false],
        Ok(Relation::Greater) => [false, false, true],
        Ok(Relation::Less) => [true, false, false],
        Ok(Relation::NotEqual) => [true, false, true],
        Err(_) => [true; 3],
    };
    let target = match (Field::try_from(target), operand) {
        (Ok(Field::Version), Some(Operand::Version(version))) => Target::Version(version),
        (Ok(Field::Create), Some(Operand::CreateRevision(revision))) => Target::Created(revision),
        (Ok(Field::Mod), Some(Operand::ModRevision(revision))) => Target::Modified(revision),
        (Ok(Field::Lease), Some(Operand::Lease(id))) => Target::Lease(id),
        (Ok(Field::Value), Some(Operand::Value(value))) => Target::Value(value),
        (Ok(Field::Version), _) => Target::Version(0),
        (Ok(Field::Create), _) => Target::Created(0),
        (Ok(Field::Mod), _) => Target::Modified(0),
        (Ok(Field::Lease), _) => Target::Lease(0),
        (Ok(Field::Value), _) => Target::Value(Vec::new()),
        (Err(_), _) => {
            holds_for = [holds_for[1]; 3];
            Target::Version(0)
        }
    };
    Compare { span: Span { key, end: range_end }, target, holds_for }
}

/// One entry beyond the limit shows that there are more. Without an order, etcd applies the limit before it
/// sorts.
fn wanted(request: &RangeRequest) -> Range {
    let (order, target) = (request.sort_order(), request.sort_target());
    let is_by_key = order == SortOrder::None || (order, target) == (SortOrder::Ascend, SortTarget::Key);
    let limit = match request.limit {
        _ if request.count_only => 0,
        limit @ 1.. if is_by_key && filters(request) == [0; 4] => limit.unsigned_abs() + 1,
        _ => u64::MAX,
    };
    Range {
        span: Span { key: request.key.clone(), end: request.range_end.clone() },
        revision: request.revision,
        limit,
        has_values: !request.keys_only || target == SortTarget::Value,
    }
}

fn doomed(DeleteRangeRequest { key, range_end, prev_kv }: &DeleteRangeRequest) -> Range {
    let (span, limit) =
        (Span { key: key.clone(), end: range_end.clone() }, if *prev_kv { u64::MAX } else { 0 });
    Range { span, revision: 0, limit, has_values: true }
}

fn filters(request: &RangeRequest) -> [i64; 4] {
    [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ]
}

async fn ranged(store: &Store, request: &RangeRequest, listing: Listing) -> Result<RangeResponse, Status> {
    let (range, header, count) = (wanted(request), nested(&listing), listing.count.cast_signed());
    let has_leases = range.has_values;
    let mut entries = store.complete(range, listing).await?;
    let [min_mod, max_mod, min_create, max_create] = filters(request);
    let within = |it: i64, min, max| (min == 0 || it >= min) && (max == 0 || it <= max);
    entries.retain(|it| {
        within(it.modified.revision, min_mod, max_mod) && within(it.created, min_create, max_create)
    });
    let mut kvs = store.key_values(entries).await?;
    let order = |one: &KeyValue, other: &KeyValue| match request.sort_target() {
        SortTarget::Key => one.key.cmp(&other.key),
        SortTarget::Version => one.version.cmp(&other.version),
        SortTarget::Create => one.create_revision.cmp(&other.create_revision),
        SortTarget::Mod => one.mod_revision.cmp(&other.mod_revision),
        SortTarget::Value => one.value.cmp(&other.value),
    };
    match request.sort_order() {
        SortOrder::Descend => kvs.sort_by(|one, other| order(other, one)),
        SortOrder::None | SortOrder::Ascend => kvs.sort_by(order),
    }
    let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let more = kvs.len() > limit;
    kvs.truncate(limit);
    for kv in kvs.iter_mut().filter(|_| request.keys_only) {
        // etcd answers from its index then, which has no leases.
        (kv.value, kv.lease) = (Vec::new(), if has_leases { kv.lease } else { 0 });
    }
    Ok(RangeResponse { header, kvs, more, count })
}

fn nested(listing: &Listing) -> Option<Header> {
    Some(Header { revision: listing.revision, ..Header::default() })
}

/// The results of a transaction that are not yet part of its response.
struct Results<'a> {
    store: &'a Store,
    branches: vec::IntoIter<bool>,
    listings: vec::IntoIter<Listing>,
    /// Of the responses so far.
    bytes: usize,
}

impl Results<'_> {
    fn respond<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Result<Response, Status>> {
        Box::pin(async move {
            let store = self.store;
            let mut listing = || self.listings.next().ok_or_else(failure::other_application);
            let before = async |range, listing| store.key_values(store.complete(range, listing).await?).await;
            Ok(match request {
                Request::RequestRange(range) => {
                    Response::ResponseRange(ranged(store, range, listing()?).await?)
                }
                Request::RequestPut(put) => {
                    let (listing, span) = (listing()?, Span { key: put.key.clone(), end: Vec::new() });
                    let (header, range) =
                        (nested(&listing), Range { span, revision: 0, limit: 1, has_values: true });
                    Response::ResponsePut(PutResponse {
                        header,
                        prev_kv: before(range, listing).await?.pop(),
                    })
                }
                Request::RequestDeleteRange(delete) => {
                    let listing = listing()?;
                    let (header, deleted) = (nested(&listing), listing.count.cast_signed());
                    let prev_kvs = before(doomed(delete), listing).await?;
                    Response::ResponseDeleteRange(DeleteRangeResponse { header, deleted, prev_kvs })
                }
                Request::RequestTxn(txn) => {
                    let succeeded = self.branches.next().ok_or_else(failure::other_application)?;
                    let mut responses = Vec::new();
                    for request in check::requests(if succeeded { &txn.success } else { &txn.failure }) {
                        let before = self.bytes;
                        let response = self.respond(request).await?;
                        self.bytes = before + response.encoded_len();
                        if self.bytes > RESPONSE_BYTES_MAX {
                            return Err(Status::data_loss(
                                "the transaction has run, but its response exceeds 1 GiB",
                            ));
                        }
                        responses.push(ResponseOp { response: Some(response) });
                    }
                    Response::ResponseTxn(TxnResponse {
                        header: Some(Header::default()),
                        succeeded,
                        responses,
                    })
                }
            })
        })
    }
}
