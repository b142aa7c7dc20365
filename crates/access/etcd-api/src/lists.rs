//! The entries of a range, page by page. The service lists them by key; filters and other orders are applied
//! here.

use smr_etcd_store::{Entry, Listing, PART_BYTES, Range, Span};
use smr_proto::etcd::range_request::{SortOrder, SortTarget};
use smr_proto::etcd::{KeyValue, RangeRequest};
use tonic::Status;

use crate::room::Expected;
use crate::store::Store;
use crate::{holds, scans};

/// The guess for an entry that has not fitted into an empty page.
const UNSEEN_BYTES: usize = 16 << 10;

/// One entry beyond the limit shows that there are more. Without an order, etcd applies the limit before it
/// sorts.
pub(crate) fn wanted(request: &RangeRequest) -> Range {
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

/// Whether it asks for all entries of its span, whole and in the order of their keys.
pub(crate) fn is_plain(request: &RangeRequest) -> bool {
    is_in_order(request)
        && request.limit <= 0
        && !request.keys_only
        && !request.count_only
        && filters(request) == [0; 4]
}

/// Passes the entries of a response to `emit`, in order. Returns whether the limit has left some out.
pub(crate) async fn ranged(
    store: &Store,
    request: &RangeRequest,
    listing: Listing,
    mut emit: impl FnMut(Vec<KeyValue>),
) -> Result<bool, Status> {
    let range = wanted(request);
    let (has_leases, [min_mod, max_mod, min_create, max_create]) = (range.has_values, filters(request));
    let within = |it: i64, min, max| (min == 0 || it >= min) && (max == 0 || it <= max);
    let passes = |it: &Entry| {
        within(it.modified.revision, min_mod, max_mod) && within(it.created, min_create, max_create)
    };
    let mut left = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let mut more = false;
    let mut show = |mut kvs: Vec<KeyValue>| {
        more |= kvs.len() > left;
        kvs.truncate(left);
        left -= kvs.len();
        for kv in kvs.iter_mut().filter(|_| request.keys_only) {
            // etcd answers from its index then, which has no leases.
            (kv.value, kv.lease) = (Vec::new(), if has_leases { kv.lease } else { 0 });
        }
        emit(kvs);
    };
    if is_in_order(request) {
        pages(store, range, listing, passes, show).await?;
    } else {
        let mut kvs = Vec::new();
        pages(store, range, listing, passes, |page| kvs.extend(page)).await?;
        sort(&mut kvs, request);
        show(kvs);
    }
    Ok(more)
}

/// All entries of `range`, whose first ones are in `listing`.
pub(crate) async fn all(store: &Store, range: Range, listing: Listing) -> Result<Vec<KeyValue>, Status> {
    let mut kvs = Vec::new();
    pages(store, range, listing, |_| true, |page| kvs.extend(page)).await?;
    Ok(kvs)
}

/// The size of listings with at most `limit` entries each. A missing entry counts like the average of its
/// page.
pub(crate) fn expected(listings: &[Listing], limit: u64) -> Expected {
    let size = |entry: &Entry| smr_wire::encoded_len(entry) + usize::from(entry.parts) * PART_BYTES;
    let bytes = |Listing { count, entries: page, .. }: &Listing| {
        let known: usize = page.items.iter().map(size).sum();
        let count = usize::try_from(limit.min(*count)).unwrap_or(usize::MAX);
        // The listing of a put has no count.
        let missing = if page.is_cut { count.saturating_sub(page.items.len()).max(1) } else { 0 };
        let average = known.checked_div(page.items.len()).unwrap_or(UNSEEN_BYTES);
        known.saturating_add(missing.saturating_mul(average))
    };
    Expected {
        bytes: listings.iter().map(bytes).fold(0, usize::saturating_add),
        is_whole: listings.iter().all(is_whole),
    }
}

/// Whether nothing has to be fetched for it.
fn is_whole(listing: &Listing) -> bool {
    !listing.entries.is_cut && listing.entries.items.iter().all(|entry| entry.parts == 0)
}

async fn pages(
    store: &Store,
    range: Range,
    listing: Listing,
    passes: impl Fn(&Entry) -> bool,
    emit: impl FnMut(Vec<KeyValue>),
) -> Result<(), Status> {
    if is_whole(&listing) {
        return fetch(store, range, listing, passes, emit).await;
    }
    Box::pin(holds::during(store, listing.at.revision - 1, fetch(store, range, listing, passes, emit))).await
}

async fn fetch(
    store: &Store,
    mut range: Range,
    Listing { at, entries: page, .. }: Listing,
    passes: impl Fn(&Entry) -> bool,
    mut emit: impl FnMut(Vec<KeyValue>),
) -> Result<(), Status> {
    let (mut entries, mut next) = scans::with_next(page, &range);
    loop {
        range.limit -= entries.len() as u64;
        entries.retain(&passes);
        emit(store.key_values(entries).await?);
        let Some(key) = next else { return Ok(()) };
        range.span.key = key;
        (entries, next) = Box::pin(scans::rest(store, &range, at)).await?;
    }
}

fn is_in_order(request: &RangeRequest) -> bool {
    request.sort_target() == SortTarget::Key && request.sort_order() != SortOrder::Descend
}

fn sort(kvs: &mut [KeyValue], request: &RangeRequest) {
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
}

fn filters(request: &RangeRequest) -> [i64; 4] {
    [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ]
}

#[cfg(test)]
mod tests {
    use smr_etcd_store::Page;

    use super::*;

    #[test]
    fn the_size_of_a_list_follows_from_its_first_page_and_its_limit() {
        let entry = Entry { value: vec![0; 5000], ..Entry::default() };
        let size = smr_wire::encoded_len(&entry);
        let of = |items: &[Entry], is_cut, limit| {
            let entries = Page { items: items.to_vec(), is_cut };
            let found = expected(&[Listing { count: 1000, entries, ..Listing::default() }], limit);
            (found.bytes, found.is_whole)
        };
        let page = [entry.clone(), entry.clone()];
        assert_eq!(of(&page, false, 2), (2 * size, true));
        assert_eq!(of(&page, true, 500), (500 * size, false));
        assert_eq!(of(&page, true, u64::MAX), (1000 * size, false));
        assert_eq!(of(&[], true, u64::MAX), (1000 * UNSEEN_BYTES, false));
        assert_eq!(of(&[Entry { parts: 2, ..entry }], false, 1), (size + 2 * PART_BYTES, false));
    }
}
