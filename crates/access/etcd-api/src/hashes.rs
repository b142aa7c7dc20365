//! etcd's hash of the history up to a revision, from pages that the gateway reads.
//!
//! It is the CRC-32C of the rows of etcd's bucket `key`, in the order of their revisions. Of the compacted
//! part, it covers the entries that are still current at that revision.

use std::time::Duration;

use crc32c::{crc32c, crc32c_append};
use prost::Message;
use smr_etcd_store::{Changes, Command, Entry, Point, Range, Refusal, Span};
use smr_proto::etcd::HashResponse;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tonic::Status;

use crate::schema::ChangeKey;
use crate::store::{Answer, Store};
use crate::{failure, holds, scans};

/// Each hash in progress keeps a [`Row`] for each key.
static TURNS: Semaphore = Semaphore::const_new(2);

/// Most values in memory at once.
const VALUES_MAX: usize = 16;

/// Pause for the tombstones of a large deletion.
const PAUSE: Duration = Duration::from_millis(50);

/// The revision 0 is the current one.
pub(crate) async fn up_to(store: &Store, revision: i64) -> Result<HashResponse, Status> {
    store.demand_root().await?;
    let _turn = TURNS.acquire().await.expect("it is never closed");
    let Answer { revision: current, compacted, result } = store.ask::<()>(Command::Revision).await?;
    let checked = result.and(match revision {
        0 => Ok(current),
        1.. if revision < compacted => Err(Refusal::Compacted),
        1.. if revision > current => Err(Refusal::FutureRevision),
        _ => Ok(revision),
    });
    let revision = checked.map_err(failure::refused)?;
    let window = Window { store, compacted, revision };
    let hash = holds::during(store, compacted.max(0), Box::pin(window.hash())).await?;
    Ok(HashResponse {
        header: store.header(current),
        hash,
        compact_revision: compacted,
        hash_revision: revision,
    })
}

struct Window<'a> {
    store: &'a Store,
    compacted: i64,
    revision: i64,
}

impl Window<'_> {
    async fn hash(&self) -> Result<u32, Status> {
        let mut hash = crc32c(b"key");
        if (1..=self.revision).contains(&self.compacted) {
            // Without any key at the revision, etcd covers all that the compaction has left.
            let mut rows = match self.compacted_rows(self.revision).await? {
                Some(rows) => rows,
                None => self.compacted_rows(self.compacted).await?.unwrap_or_default(),
            };
            hash = tokio::task::block_in_place(|| {
                rows.sort_unstable_by_key(|row| row.point);
                rows.iter().fold(hash, Row::append)
            });
        }
        let mut from = Point::before(self.compacted + 1);
        while from.revision <= self.revision {
            let Changes { next, events, .. } = self.store.fetch(Command::Changes(from)).await?;
            let entries = events.into_iter().map(|event| event.entry).collect();
            hash = self.rows(entries, self.revision).await?.iter().fold(hash, Row::append);
            if next == from {
                sleep(PAUSE).await;
            }
            from = next;
        }
        Ok(hash)
    }

    /// Those that are current at `revision`. `None` if the store is empty there.
    async fn compacted_rows(&self, revision: i64) -> Result<Option<Vec<Row>>, Status> {
        let (mut rows, mut next) = (None::<Vec<Row>>, Some(Vec::new()));
        while let Some(key) = next {
            let range =
                Range { span: Span { key, end: vec![0] }, revision, limit: u64::MAX, has_values: true };
            let entries;
            (entries, next) = scans::rest(self.store, &range, Point::before(revision + 1)).await?;
            if !entries.is_empty() {
                rows.get_or_insert_default().extend(self.rows(entries, self.compacted).await?);
            }
        }
        Ok(rows)
    }

    /// Of the entries up to the revision `last`.
    async fn rows(&self, mut entries: Vec<Entry>, last: i64) -> Result<Vec<Row>, Status> {
        entries.retain(|entry| entry.modified.revision <= last);
        let mut rows = Vec::with_capacity(entries.len());
        for some in entries.chunks(VALUES_MAX) {
            for (entry, mut kv) in some.iter().zip(self.store.key_values(some.to_vec()).await?) {
                let is_deletion = entry.version == 0;
                let mut bytes = ChangeKey { point: entry.modified, is_deletion }.encode();
                if is_deletion {
                    kv.mod_revision = 0;
                }
                kv.encode(&mut bytes).expect("a vector grows");
                rows.push(Row::new(entry.modified, &bytes));
            }
        }
        Ok(rows)
    }
}

/// A CRC is linear: a row changes it like as many zeros, apart from a difference that depends on the row
/// alone. So rows can be read by key, and sorted without their bytes.
struct Row {
    point: Point,
    length: usize,
    difference: u32,
}

impl Row {
    fn new(point: Point, bytes: &[u8]) -> Row {
        Row { point, length: bytes.len(), difference: crc32c(bytes) ^ append_zeros(0, bytes.len()) }
    }

    fn append(hash: u32, row: &Row) -> u32 {
        append_zeros(hash, row.length) ^ row.difference
    }
}

fn append_zeros(hash: u32, length: usize) -> u32 {
    crc32c_append(hash, &vec![0; length])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_hash_like_their_bytes() {
        let rows = ["one", "", "another"].map(|text| Row::new(Point::default(), text.as_bytes()));
        assert_eq!(rows.iter().fold(crc32c(b"key"), Row::append), crc32c(b"keyoneanother"));
    }
}
