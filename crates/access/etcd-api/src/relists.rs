//! A large list that callers repeat is brought up to date from the history, so the replicas send only what
//! has changed. Its first page still comes from them, with the check of rights, the point and the count.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use smr_etcd_store::{Changes, Command, Listing, Point, Span};
use smr_proto::etcd::{KeyValue, RangeRequest, RangeResponse};
use tonic::Status;

use crate::kept_lists::{BYTES_MAX, Content, ROW_BYTES, Rows};
use crate::lists::{is_plain, ranged, wanted};
use crate::store::Store;

/// The history is read for at most one page per so many bytes of the list. No smaller list is kept.
const BYTES_PER_PAGE: usize = 2 << 20;

/// Whether a list of about so many bytes may be kept. The history needs a quorum.
pub(crate) fn applies(request: &RangeRequest, listing: &Listing, bytes: usize) -> bool {
    let fits = || bytes as u64 + listing.count * ROW_BYTES as u64 <= BYTES_MAX as u64;
    (BYTES_PER_PAGE..BYTES_MAX).contains(&bytes) && fits() && is_plain(request) && !request.serializable
}

/// All rows of a listing, unless its span is new or too large, or the kept rows are of a later point.
pub(crate) async fn rows(
    store: &Store,
    request: &RangeRequest,
    listing: &Listing,
    bytes: usize,
) -> Result<Option<Arc<Rows>>, Status> {
    let (span, at) = (wanted(request).span, listing.at);
    let Some(kept) = store.lists.get(&span) else {
        store.lists.keep(span, Content::Unread);
        return Ok(None);
    };
    let updated = match kept.content {
        Content::TooLarge => return Ok(None),
        Content::Rows(rows) if rows.at > at => return Ok(None),
        Content::Rows(rows) => update(store, &span, &rows, at, bytes / BYTES_PER_PAGE).await,
        Content::Unread => None,
    };
    let rows = Arc::new(if let Some(rows) = updated {
        rows
    } else {
        let mut rows = Rows { at, by_key: BTreeMap::new() };
        ranged(store, request, listing.clone(), |page| apply(&mut rows, page)).await?;
        rows
    });
    store.lists.keep(span, Content::Rows(Arc::clone(&rows)));
    Ok(Some(rows))
}

/// `None` if the history up to `at` is compacted, too long, or lacks the tombstones of a large deletion.
async fn update(store: &Store, span: &Span, rows: &Rows, at: Point, mut pages: usize) -> Option<Rows> {
    let (mut from, mut latest) = (rows.at, BTreeMap::new());
    while from < at {
        pages = pages.checked_sub(1)?;
        let Changes { next, events, .. } = store.fetch(Command::Changes(from)).await.ok()?;
        let entries = events.into_iter().map(|event| event.entry);
        latest.extend(
            entries.filter(|it| it.modified < at && span.contains(&it.key)).map(|it| (it.key.clone(), it)),
        );
        from = Some(next).filter(|next| *next > from)?;
    }
    let mut rows = Rows { at, ..rows.clone() };
    apply(&mut rows, store.key_values(latest.into_values().collect()).await.ok()?);
    Some(rows)
}

fn apply(rows: &mut Rows, changes: Vec<KeyValue>) {
    for change in changes {
        if change.version == 0 {
            rows.by_key.remove(&change.key);
        } else {
            let key = change.key.clone();
            rows.by_key.insert(
                key,
                RangeResponse { kvs: vec![change], ..RangeResponse::default() }.encode_to_vec().into(),
            );
        }
    }
}
