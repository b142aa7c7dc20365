//! The requests that etcd refuses without a look at its keys. If several reasons apply, it names the same.

use std::collections::BTreeSet;

use prost::Message;
use smr_etcd_store::STEPS_MAX;
use smr_proto::etcd::range_request::{SortOrder, SortTarget};
use smr_proto::etcd::request_op::Request;
use smr_proto::etcd::{DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest};
use tonic::Status;

use crate::failure::{invalid, too_large};

/// Largest request that writes, in bytes.
const WRITE_BYTES_MAX: usize = 3 << 19;

/// Most comparisons of a transaction, and most operations of each branch. Nested ones get what is left.
const OPS_MAX: usize = 128;

const TOO_MANY: &str = "too many operations in txn request";

pub(crate) fn request(request: &Request) -> Result<(), Status> {
    operation(request, OPS_MAX)?;
    let (writes, bytes) = match request {
        Request::RequestRange(_) => return Ok(()),
        Request::RequestPut(put) => (true, put.encoded_len()),
        Request::RequestDeleteRange(delete) => (true, delete.encoded_len()),
        Request::RequestTxn(txn) => {
            refuse_if(steps(request) > STEPS_MAX, TOO_MANY)?;
            written(&txn.success).and_then(|_| written(&txn.failure))?;
            let reads = |request| matches!(request, &Request::RequestRange(_));
            (!requests(&txn.success).chain(requests(&txn.failure)).all(reads), txn.encoded_len())
        }
    };
    if writes && bytes > WRITE_BYTES_MAX { Err(too_large()) } else { Ok(()) }
}

pub(crate) fn requests(ops: &[RequestOp]) -> impl Iterator<Item = &Request> {
    ops.iter().filter_map(|op| op.request.as_ref())
}

pub(crate) fn range(range: &RangeRequest) -> Result<(), Status> {
    has_key(&range.key)?;
    let is_known = SortOrder::try_from(range.sort_order).and(SortTarget::try_from(range.sort_target)).is_ok();
    refuse_if(!is_known, "invalid sort option")
}

fn operation(request: &Request, ops_max: usize) -> Result<(), Status> {
    match request {
        Request::RequestRange(request) => range(request),
        Request::RequestPut(put) => {
            has_key(&put.key)?;
            refuse_if(put.ignore_value && !put.value.is_empty(), "value is provided")?;
            refuse_if(put.ignore_lease && put.lease != 0, "lease is provided")
        }
        Request::RequestDeleteRange(delete) => has_key(&delete.key),
        Request::RequestTxn(TxnRequest { compare, success, failure }) => {
            let left = ops_max.checked_sub(compare.len().max(success.len()).max(failure.len()));
            let left = left.ok_or_else(|| invalid(TOO_MANY))?;
            compare.iter().try_for_each(|compare| has_key(&compare.key))?;
            let present = |op: &RequestOp| {
                op.request.as_ref().map_or_else(|| Err(invalid("key not found")), |it| operation(it, left))
            };
            success.iter().chain(failure).try_for_each(present)
        }
    }
}

/// As the service counts them: a transaction has two jumps.
fn steps(request: &Request) -> usize {
    let Request::RequestTxn(txn) = request else { return 1 };
    2 + txn.compare.len() + requests(&txn.success).chain(requests(&txn.failure)).map(steps).sum::<usize>()
}

/// What a branch may write.
#[derive(Default)]
struct Written<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Vec<&'a DeleteRangeRequest>,
}

/// Refuses a put of a key that an earlier step writes. The steps count in etcd's order: deletions, nested
/// transactions, puts.
fn written(ops: &[RequestOp]) -> Result<Written<'_>, Status> {
    let mut own = Written::default();
    for request in requests(ops) {
        if let Request::RequestDeleteRange(delete) = request {
            own.deletes.push(delete);
        }
    }
    for request in requests(ops) {
        if let Request::RequestTxn(txn) = request {
            let (success, failure) = (written(&txn.success)?, written(&txn.failure)?);
            success.puts.union(&failure.puts).try_for_each(|key| own.put(key))?;
            own.deletes.extend(success.deletes.into_iter().chain(failure.deletes));
        }
    }
    for request in requests(ops) {
        if let Request::RequestPut(put) = request {
            own.put(&put.key)?;
        }
    }
    Ok(own)
}

impl<'a> Written<'a> {
    /// Here etcd takes a zero byte as an ordinary end.
    fn put(&mut self, key: &'a [u8]) -> Result<(), Status> {
        let covers = |DeleteRangeRequest { key: first, range_end: end, .. }: &&DeleteRangeRequest| {
            if end.is_empty() { first == key } else { (&first[..]..&end[..]).contains(&key) }
        };
        refuse_if(
            self.deletes.iter().any(covers) || !self.puts.insert(key),
            "duplicate key given in txn request",
        )
    }
}

fn has_key(key: &[u8]) -> Result<(), Status> {
    refuse_if(key.is_empty(), "key is not provided")
}

fn refuse_if(is_wrong: bool, text: &str) -> Result<(), Status> {
    if is_wrong { Err(invalid(text)) } else { Ok(()) }
}
