//! Ranges, puts, deletions and transactions.

use std::mem::take;
use std::{slice, vec};

use futures_util::future::BoxFuture;
use prost::Message;
use smr_etcd_store::{Command, Compare, Executed, Listing, Op, Put, Range, Span, Target};
use smr_proto::etcd::compare::{Field, Operand, Relation};
use smr_proto::etcd::request_op::Request;
use smr_proto::etcd::response_op::Response;
use smr_proto::etcd::{
    self as pb, DeleteRangeRequest, DeleteRangeResponse, Header, PutResponse, RangeRequest, RangeResponse,
    RequestOp, ResponseOp, TxnResponse,
};
use tonic::Status;

use crate::lists::{self, ranged, wanted};
use crate::room::{Claim, Expected, aside};
use crate::store::Store;
use crate::{check, failure, holds, relists, scans};

/// A transaction can list the whole store many times. Its response ends beyond so many bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// Most memory for a range on the strength of an estimate.
const RESERVED_BYTES_MAX: usize = 256 << 20;

/// Room for the header and the count of a response.
const FRAME_BYTES: usize = 64;

/// Returns the encoded response. Concatenated messages merge, so each page is encoded as it arrives.
pub(crate) async fn range(
    store: &Store,
    claim: Option<&mut Claim>,
    request: RangeRequest,
) -> Result<Vec<u8>, Status> {
    check::range(&request)?;
    let serializable = request.serializable.then(|| store.for_serializable_reads());
    let store = serializable.as_ref().unwrap_or(store);
    let range = wanted(&request);
    let limit = range.limit;
    let size = |listing: &Listing| lists::expected(slice::from_ref(listing), limit);
    let (listing, revision) = read_in_turn(claim, || scans::first(store, &range), size).await?;
    let (count, expected) = (listing.count.cast_signed(), size(&listing).bytes);
    if relists::applies(&request, &listing, expected)
        && let Some(rows) = Box::pin(relists::rows(store, &request, &listing, expected)).await?
    {
        let frame = RangeResponse { header: store.header(revision), count, ..RangeResponse::default() }
            .encode_to_vec();
        let parts = std::iter::once(&frame[..]).chain(rows.by_key.values().map(|row| &row[..]));
        return Ok(aside(expected, || Vec::from_iter(parts).concat()));
    }
    // A vector that grows would copy a long list again and again.
    let mut bytes = Vec::with_capacity(expected.min(RESERVED_BYTES_MAX) + FRAME_BYTES);
    let mut append = |part: RangeResponse| {
        let length = part.encoded_len();
        bytes.reserve(length);
        aside(length, || part.encode(&mut bytes)).expect("a vector grows");
    };
    let mut header = store.header(revision);
    let page = |kvs| append(RangeResponse { header: header.take(), kvs, ..RangeResponse::default() });
    let more = ranged(store, &request, listing, page).await?;
    append(RangeResponse { more, count, ..RangeResponse::default() });
    // Only its length counts in its room.
    bytes.shrink_to(2 * bytes.len() + FRAME_BYTES);
    Ok(bytes)
}

/// Executes an operation as a transaction, and returns the encoded response.
pub(crate) async fn write(
    store: &Store,
    claim: Option<&mut Claim>,
    mut request: Request,
) -> Result<Vec<u8>, Status> {
    check::request(&request)?;
    let mut ops = Vec::new();
    flatten(&mut request, &mut ops);
    let limit = |op: &Op| if let Op::Range(range) | Op::Delete(range) = op { range.limit } else { 1 };
    let limit = ops.iter().map(limit).max().unwrap_or(0);
    let size = |executed: &Executed| lists::expected(&executed.listings, limit);
    let txn = Command::Txn(ops);
    let (Executed { branches, listings }, revision) = if txn.only_reads() {
        read_in_turn(claim, || store.call(txn.clone()), size).await?
    } else {
        let (executed, revision) = store.call(txn).await?;
        if let Some(claim) = claim
            && !claim.enter(size(&executed))
        {
            // The write has had its effect, so no failure may say otherwise.
            Box::pin(holds::during(store, revision - 1, claim.wait()))
                .await
                .map_err(|_| failure::timed_out())?;
        }
        (executed, revision)
    };
    let oldest = listings.iter().map(|it| it.at.revision - 1).min().unwrap_or(revision);
    let mut results =
        Results { store, branches: branches.into_iter(), listings: listings.into_iter(), bytes: 0 };
    let header = store.header(revision);
    let response = holds::during(store, oldest, results.respond(&request)).await?;
    Ok(aside(response.encoded_len(), || match response {
        Response::ResponseRange(it) => RangeResponse { header, ..it }.encode_to_vec(),
        Response::ResponsePut(it) => PutResponse { header, ..it }.encode_to_vec(),
        Response::ResponseDeleteRange(it) => DeleteRangeResponse { header, ..it }.encode_to_vec(),
        Response::ResponseTxn(it) => TxnResponse { header, ..it }.encode_to_vec(),
    }))
}

/// The result of a read, once its response has room. If it has to wait, it runs again afterwards. So it keeps
/// no page meanwhile, and no compaction overtakes it. The gateway's own reads have no claim.
async fn read_in_turn<T, F: Future<Output = Result<(T, i64), Status>>>(
    claim: Option<&mut Claim>,
    read: impl Fn() -> F,
    size: impl FnOnce(&T) -> Expected,
) -> Result<(T, i64), Status> {
    let (result, revision) = read().await?;
    if let Some(claim) = claim
        && !claim.enter(size(&result))
    {
        drop(result);
        claim.wait().await?;
        return read().await;
    }
    Ok((result, revision))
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

fn doomed(DeleteRangeRequest { key, range_end, prev_kv }: &DeleteRangeRequest) -> Range {
    let (span, limit) =
        (Span { key: key.clone(), end: range_end.clone() }, if *prev_kv { u64::MAX } else { 0 });
    Range { span, revision: 0, limit, has_values: true }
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
            Ok(match request {
                Request::RequestRange(range) => {
                    let (listing, mut kvs) = (listing()?, Vec::new());
                    let (header, count) = (nested(&listing), listing.count.cast_signed());
                    let more = ranged(store, range, listing, |page| kvs.extend(page)).await?;
                    Response::ResponseRange(RangeResponse { header, kvs, more, count })
                }
                Request::RequestPut(put) => {
                    let (listing, span) = (listing()?, Span { key: put.key.clone(), end: Vec::new() });
                    let (header, range) =
                        (nested(&listing), Range { span, revision: 0, limit: 1, has_values: true });
                    Response::ResponsePut(PutResponse {
                        header,
                        prev_kv: lists::all(store, range, listing).await?.pop(),
                    })
                }
                Request::RequestDeleteRange(delete) => {
                    let listing = listing()?;
                    let (header, deleted) = (nested(&listing), listing.count.cast_signed());
                    let prev_kvs = lists::all(store, doomed(delete), listing).await?;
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
