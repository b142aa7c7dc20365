//! Reads a range in parts that need no slot. The log reads it where a key has changed thousands of times
//! since the revision.

use smr_etcd_store::{Command, Entry, Listing, Page, Point, Range, Scanned, Span};
use tonic::Status;

use crate::store::Store;

/// The first entries and the count of all, with the revision of the store.
pub(crate) async fn first(store: &Store, range: &Range) -> Result<(Listing, i64), Status> {
    if !range.is_lookup()
        && let Some(counted) = Box::pin(count(store, range)).await?
    {
        return Ok(counted);
    }
    store.call(Command::Range(range.clone())).await
}

/// Further entries, and the key with which the ones after them begin.
pub(crate) async fn rest(
    store: &Store,
    range: &Range,
    at: Point,
) -> Result<(Vec<Entry>, Option<Vec<u8>>), Status> {
    if let Some(Scanned { listing, next }) = store.fetch(Command::List { range: range.clone(), at }).await? {
        return Ok((listing.entries.items, next));
    }
    let listing: Listing = store.fetch(Command::Rest { range: range.clone(), at }).await?;
    Ok(with_next(listing.entries, range))
}

pub(crate) fn with_next(Page { items, is_cut }: Page<Entry>, range: &Range) -> (Vec<Entry>, Option<Vec<u8>>) {
    let after = |last: &Entry| [&last.key[..], &[0]].concat();
    let next = is_cut.then(|| items.last().map_or_else(|| range.span.key.clone(), after));
    (items, next)
}

async fn count(store: &Store, range: &Range) -> Result<Option<(Listing, i64)>, Status> {
    let (first, revision) = store.call(Command::Count { range: range.clone(), at: None }).await?;
    let Some(Scanned { mut listing, mut next }) = first else { return Ok(None) };
    while let Some(key) = next {
        let range = Range { span: Span { key, end: range.span.end.clone() }, limit: 0, ..*range };
        let part: Option<Scanned> = store.fetch(Command::Count { range, at: Some(listing.at) }).await?;
        let Some(part) = part else { return Ok(None) };
        listing.count += part.listing.count;
        next = part.next;
    }
    Ok(Some((listing, revision)))
}
