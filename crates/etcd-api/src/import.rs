//! Copies the keys of a running etcd at one revision, and their leases.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use prost::Message;
use serde::Serialize;
use smr_etcd_store::{Command, Entry, KEY_BYTES_MAX, Point, Terms};
use smr_gateway::Gateway;
use smr_proto::etcd::{
    KeyValue, LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, Nothing, RangeRequest,
    RangeResponse,
};
use tonic::{Code, Status};

use crate::source::Source;
use crate::store::Store;

/// The bytes at which a page of the source aims. etcd counts all later keys for each, so pages are large.
const PAGE_BYTES: usize = 16 << 20;

/// A command takes further entries until it has so many bytes.
const COMMAND_BYTES: usize = 128 << 10;

/// Most calls in progress.
const CALLS_MAX: usize = 16;

/// How far an import has come.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Imported {
    /// At which the source is read.
    pub source_revision: i64,
    /// All keys of the source.
    pub source_keys: u64,
    /// Those that were copied.
    pub keys: u64,
    /// The leases that were copied.
    pub leases: u64,
    /// That of the store at the end.
    pub revision: i64,
}

/// The reason why an import has failed.
#[derive(Debug)]
pub struct ImportError {
    /// In words.
    pub why: String,
    /// Whether the store may have a part of the keys. It serves no client then.
    pub has_begun: bool,
}

/// Fills a store that was never used. It is closed until it has all keys.
///
/// # Errors
/// The source or the service refuses, or does not answer.
pub async fn import(
    gateway: Gateway,
    source: &Source,
    on_progress: impl FnMut(Imported),
) -> Result<Imported, ImportError> {
    let store = Store::new(Arc::new(gateway));
    let imported = async {
        let first = page(source, vec![0], 0, 1).await.map_err(|why| ImportError { why, has_begun: false })?;
        let begun = store.call::<()>(Command::BeginImport).await;
        begun.map_err(|it| ImportError { has_begun: it.code() == Code::Unavailable, why: of_store(it) })?;
        copy(&store, source, first, on_progress).await.map_err(|why| ImportError { why, has_begun: true })
    };
    let imported = imported.await;
    store.gateway.close().await;
    imported
}

async fn copy(
    store: &Store,
    source: &Source,
    mut read: RangeResponse,
    mut on_progress: impl FnMut(Imported),
) -> Result<Imported, String> {
    let revision = read.header.unwrap_or_default().revision;
    let mut done =
        Imported { source_revision: revision, source_keys: read.count.unsigned_abs(), ..Imported::default() };
    let listed: LeaseLeasesResponse =
        source.call("/etcdserverpb.Lease/LeaseLeases", &Nothing {}).await.map_err(of_source)?;
    let mut leases = BTreeSet::from_iter(listed.leases.iter().map(|lease| lease.id));
    loop {
        let (count, bytes) = (read.kvs.len(), read.encoded_len());
        let next = read.kvs.last().filter(|_| read.more).map(|last| [&last.key[..], &[0]].concat());
        leases.extend(read.kvs.iter().map(|kv| kv.lease).filter(|id| *id != 0));
        let calls = stream::iter(commands(read.kvs)?).map(|command| store.call::<()>(command));
        calls.buffer_unordered(CALLS_MAX).map_ok(drop).try_collect::<()>().await.map_err(of_store)?;
        done.keys += count as u64;
        on_progress(done);
        let Some(next) = next else { break };
        read = page(source, next, revision, (count * PAGE_BYTES / bytes).clamp(1, 4 * count)).await?;
    }
    let terms = stream::iter(leases).map(|id| terms(store, source, id));
    let leases: Vec<Terms> = terms.buffered(CALLS_MAX).try_collect().await?;
    done.leases = leases.len() as u64;
    ((), done.revision) = store.call(Command::EndImport { revision, leases }).await.map_err(of_store)?;
    Ok(done)
}

async fn page(source: &Source, key: Vec<u8>, revision: i64, limit: usize) -> Result<RangeResponse, String> {
    let limit = i64::try_from(limit).unwrap_or(i64::MAX);
    let request = RangeRequest { key, range_end: vec![0], revision, limit, ..RangeRequest::default() };
    source.call("/etcdserverpb.KV/Range", &request).await.map_err(of_source)
}

fn commands(kvs: Vec<KeyValue>) -> Result<Vec<Command>, String> {
    let (mut commands, mut entries, mut bytes) = (Vec::new(), Vec::new(), 0);
    for KeyValue { key, create_revision: created, mod_revision, version, value, lease } in kvs {
        if key.len() > KEY_BYTES_MAX {
            return Err(format!(
                "the key {}... has more than {KEY_BYTES_MAX} bytes",
                key[..40].escape_ascii()
            ));
        }
        let entry =
            Entry { key, created, modified: Point::before(mod_revision), version, lease, value, parts: 0 };
        bytes += smr_wire::encoded_len(&entry);
        entries.push(entry);
        if bytes >= COMMAND_BYTES {
            commands.push(Command::Import(std::mem::take(&mut entries)));
            bytes = 0;
        }
    }
    commands.push(Command::Import(entries));
    Ok(commands)
}

/// A lease that has ended meanwhile has the time 0, so its keys soon go here too.
async fn terms(store: &Store, source: &Source, id: i64) -> Result<Terms, String> {
    let request = LeaseTimeToLiveRequest { id, keys: false };
    let lease: LeaseTimeToLiveResponse =
        source.call("/etcdserverpb.Lease/LeaseTimeToLive", &request).await.map_err(of_source)?;
    Ok(Terms { id, ttl_s: lease.granted_ttl, margin_ms: store.margin_ms() })
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn of_source(status: Status) -> String {
    format!("etcd cannot be read: {}", smr_text::untrusted::one_line(status.message()))
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn of_store(status: Status) -> String {
    format!("the service does not take the keys: {}", status.message())
}
