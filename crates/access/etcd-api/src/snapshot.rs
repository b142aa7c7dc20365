//! Maintenance.Snapshot: the store at one revision, as the file of an etcd.
//!
//! The file has the keys as of the last compaction, and all changes since. The gateway first copies them into
//! a [`Spool`]. So a slow caller delays no sweep.

mod spool;

use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use futures_util::{StreamExt, TryFutureExt, stream};
use prost::Message;
use smr_etcd_store::{Changes, Command, Entry, Page, Point, Range, Span, Terms};
use smr_proto::etcd::SnapshotResponse;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::sleep;
use tonic::Status;

use self::spool::Spool;
use crate::bolt::writer::Layout;
use crate::methods::{Messages, VERSION};
use crate::schema::Metadata;
use crate::store::{Answer, Store};
use crate::{auth, failure, holds, scans};

/// Most snapshots of a gateway in progress. Further ones wait.
pub(crate) const SNAPSHOTS_MAX: usize = 2;

/// Most bytes of the file in one response.
const BLOB_BYTES_MAX: usize = 128 << 10;

/// Most responses that wait for the caller.
const UNSENT_MAX: usize = 8;

/// Most large values in memory.
const LARGE_VALUES_MAX: usize = 8;

/// Pause while the tombstones of a large deletion are not written yet.
const PAUSE: Duration = Duration::from_millis(50);

pub(crate) fn responses(caller: Arc<Store>, turns: Arc<Semaphore>) -> Messages<Bytes> {
    let responses = async move {
        caller.demand_root().await?;
        let (store, turn) = (caller.as_gateway(), turns.acquire_owned().await);
        let Answer { revision, compacted, result } = store.ask::<()>(Command::Revision).await?;
        result.map_err(failure::refused)?;
        let kept = compacted.max(0)..=revision;
        let spool = holds::during(&store, *kept.start(), copy(&store, kept)).await?;
        let (sender, mut receiver) = mpsc::channel(UNSENT_MAX);
        let response = SnapshotResponse {
            header: store.header(revision),
            version: VERSION.into(),
            ..Default::default()
        };
        spawn_blocking(move || {
            if let Err(error) = send(spool, Responses { sender: &sender, response }) {
                drop(sender.blocking_send(Err(of_spool(&error))));
            }
            drop(turn);
        });
        Ok(stream::poll_fn(move |context| receiver.poll_recv(context)))
    };
    responses.try_flatten_stream().boxed()
}

async fn copy(store: &Store, revisions: RangeInclusive<i64>) -> Result<Spool, Status> {
    let (compacted, revision) = revisions.into_inner();
    let metadata =
        Metadata { compacted, leases: leases(store).await?, accounts: auth::accounts(store).await? };
    let mut spool = Spool::new(metadata).map_err(|error| of_spool(&error))?;
    let mut next = (compacted > 0).then(Vec::new);
    while let Some(key) = next {
        let range =
            Range { span: Span { key, end: vec![0] }, revision: 0, limit: u64::MAX, has_values: true };
        let entries;
        (entries, next) = scans::rest(store, &range, Point::before(compacted + 1)).await?;
        add(store, &mut spool, entries, Point::before(compacted)).await?;
    }
    let (mut from, end) = (Point::before(compacted), Point::before(revision + 1));
    while from < end {
        let Changes { next, events, .. } = store.call(Command::Changes(from)).await?.0;
        add(store, &mut spool, events.into_iter().map(|event| event.entry).collect(), end).await?;
        if std::mem::replace(&mut from, next) == next {
            sleep(PAUSE).await;
        }
    }
    Ok(spool)
}

async fn leases(store: &Store) -> Result<Vec<Terms>, Status> {
    let (mut leases, mut next) = (Vec::new(), Some(i64::MIN));
    while let Some(from) = next {
        let Page::<Terms> { items, is_cut } = store.call(Command::LeaseTerms { from }).await?.0;
        next = items.last().filter(|_| is_cut).and_then(|last| last.id.checked_add(1));
        leases.extend(items);
    }
    Ok(leases)
}

/// Adds the entries before `end`. A page may name thousands of large values, so it fetches few at a time.
async fn add(store: &Store, spool: &mut Spool, mut entries: Vec<Entry>, end: Point) -> Result<(), Status> {
    entries.retain(|entry| entry.modified < end);
    while !entries.is_empty() {
        let beyond = (0..entries.len()).filter(|index| entries[*index].parts > 0).nth(LARGE_VALUES_MAX);
        let some = Vec::from_iter(entries.drain(..beyond.unwrap_or(entries.len())));
        let points = Vec::from_iter(some.iter().map(|entry| entry.modified));
        let changes = points.into_iter().zip(store.key_values(some).await?);
        block_in_place(|| spool.add(changes)).map_err(|error| of_spool(&error))?;
    }
    Ok(())
}

fn send(mut spool: Spool, mut responses: Responses<'_>) -> io::Result<()> {
    spool.finish()?;
    let layout = Layout::of(spool.buckets())?;
    responses.response.remaining_bytes = layout.bytes();
    layout.write(spool.buckets(), responses)
}

struct Responses<'a> {
    sender: &'a mpsc::Sender<Result<Bytes, Status>>,
    /// The last one. As in etcd, its remaining bytes leave out the hash.
    response: SnapshotResponse,
}

impl Write for Responses<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (response, count) = (&mut self.response, bytes.len().min(BLOB_BYTES_MAX));
        bytes[..count].clone_into(&mut response.blob);
        response.remaining_bytes = response.remaining_bytes.saturating_sub(count as u64);
        let sent = self.sender.blocking_send(Ok(response.encode_to_vec().into()));
        sent.map(|()| count).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn of_spool(error: &io::Error) -> Status {
    Status::internal(format!(
        "the gateway cannot keep the snapshot in {}: {error}; start it with another TMPDIR",
        std::env::temp_dir().display()
    ))
}
