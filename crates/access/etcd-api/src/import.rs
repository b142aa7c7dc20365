//! Copies an etcd at one revision into a store. The store keeps the source and the position of the copy, so a
//! further run continues there.

mod connection;
mod entries;
mod file;
mod running;
mod target;

use std::sync::Arc;

use serde::Serialize;
use smr_etcd_store::{Entry, Origin, Position, Progress};
use smr_gateway::Gateway;
use tonic::Code;

pub use self::file::SnapshotFile;
pub use self::running::Running;
use self::target::{Target, refused};
use crate::schema::Metadata;
use crate::store::Store;

/// The etcd from which an [`import`] reads.
pub enum Source {
    /// Its API gives no passwords, so this copies no users and roles.
    Running(Running),
    /// A snapshot, or the file of a member.
    File(SnapshotFile),
}

/// How far an import has come.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Imported {
    /// At which the source is read.
    pub source_revision: i64,
    /// All keys of the source.
    pub source_keys: u64,
    /// Those that were copied.
    pub keys: u64,
    /// Those of them that earlier runs have copied.
    pub earlier_keys: u64,
    /// The leases that were copied.
    pub leases: u64,
    /// The users that were copied.
    pub users: usize,
    /// The roles that were copied.
    pub roles: usize,
    /// That of the store at the end.
    pub revision: i64,
}

/// The reason why an import has failed.
#[derive(Debug)]
pub struct ImportError {
    /// In words.
    pub why: String,
    /// What it has left behind.
    pub store: Aftermath,
}

/// The store after an import has failed.
#[derive(Clone, Copy, Debug)]
pub enum Aftermath {
    /// As before.
    Unchanged,
    /// It serves no client, and the import can continue.
    Resumable,
}

/// Fills a store that was never used, or continues to. It is closed until it has all keys.
///
/// # Errors
/// The source or the service refuses, or does not answer.
pub async fn import(
    gateway: Gateway,
    source: Source,
    on_progress: impl FnMut(Imported),
) -> Result<Imported, ImportError> {
    let (store, mut aftermath) = (Store::new(Arc::new(gateway)), Aftermath::Unchanged);
    let imported = copy(&store, source, &mut aftermath, on_progress).await;
    store.gateway.close().await;
    imported.map_err(|why| ImportError { why, store: aftermath })
}

async fn copy(
    store: &Store,
    mut source: Source,
    aftermath: &mut Aftermath,
    mut on_progress: impl FnMut(Imported),
) -> Result<Imported, String> {
    let mut target = Target::new(store);
    let open = target.progress().await?.filter(|it| it.position.is_some()).map(|it| it.origin);
    if open.is_some() {
        *aftermath = Aftermath::Resumable;
    }
    let origin = source.origin(open).await?;
    if let Some(Origin { revision, keys, .. }) = open.filter(|open| *open != origin) {
        return Err(format!("the import began with another source, of {keys} keys at revision {revision}"));
    }
    let Metadata { leases, accounts, .. } = source.metadata().await?;
    Target::check(&accounts)?;
    let begun = target.begin(origin).await;
    if begun.as_ref().err().is_none_or(|status| status.code() == Code::Unavailable) {
        *aftermath = Aftermath::Resumable;
    }
    begun.map_err(refused)?;
    let first = Progress { origin, position: Some(Position::default()), leases: 0 };
    let progress = target.progress().await?.unwrap_or(first);
    let done = Imported {
        source_revision: origin.revision,
        source_keys: origin.keys,
        keys: origin.keys,
        earlier_keys: progress.position.as_ref().map_or(origin.keys, |it| it.keys),
        leases: progress.leases,
        users: accounts.users.len(),
        roles: accounts.roles.len(),
        revision: origin.revision + 1,
    };
    let Some(mut position) = progress.position else { return Ok(done) };
    target.add_leases(leases).await?;
    while position.keys < origin.keys {
        on_progress(Imported { keys: position.keys, ..done });
        let entries = source.page(origin, &position).await?;
        let last_key = entries.last().ok_or("etcd has fewer keys than it has counted")?.key.clone();
        position = Position { keys: position.keys + entries.len() as u64, last_key };
        target.add_keys(entries, &position).await?;
    }
    target.add_accounts(accounts).await?;
    Ok(Imported { leases: target.end().await?, ..done })
}

impl Source {
    /// `open` is that of an import that has begun.
    async fn origin(&self, open: Option<Origin>) -> Result<Origin, String> {
        match self {
            Source::Running(etcd) => etcd.origin(open.map(|it| it.revision)).await,
            Source::File(file) => Ok(file.origin),
        }
    }

    async fn metadata(&mut self) -> Result<Metadata, String> {
        match self {
            Source::Running(etcd) => Ok(Metadata { leases: etcd.leases().await?, ..Metadata::default() }),
            Source::File(file) => Ok(std::mem::take(&mut *file.metadata)),
        }
    }

    async fn page(&mut self, origin: Origin, from: &Position) -> Result<Vec<Entry>, String> {
        match self {
            Source::Running(etcd) => etcd.page(origin.revision, from).await,
            Source::File(file) => {
                file.page(from).map_err(|error| format!("the file cannot be read: {error}"))
            }
        }
    }
}
