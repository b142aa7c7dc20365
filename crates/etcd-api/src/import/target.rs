//! The store as the target of an import. A service of release 0.3.0 keeps no position, and takes all leases
//! at the end.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt, stream};
use smr_etcd_store::{Accounts, Auth, Command, Entry, Origin, Position, Progress, Refusal, Terms, Transfer};
use tonic::Status;

use super::entries::batches;
use crate::failure;
use crate::store::Store;

/// Most calls in progress.
const CALLS_MAX: usize = 16;

pub(super) struct Target<'a> {
    store: &'a Store,
    pub(super) is_upgraded: bool,
    /// Those that this run has seen.
    leases: BTreeMap<i64, Terms>,
}

impl Target<'_> {
    pub(super) async fn new(store: &Store) -> Result<Target<'_>, String> {
        Ok(Target {
            store,
            is_upgraded: store.is_upgraded().await.map_err(refused)?,
            leases: BTreeMap::new(),
        })
    }

    pub(super) async fn progress(&self) -> Result<Option<Progress>, String> {
        if !self.is_upgraded {
            return Ok(None);
        }
        Ok(self.store.call(Command::Transfer(Transfer::Progress)).await.map_err(refused)?.0)
    }

    pub(super) fn check(&self, accounts: &Accounts) -> Result<(), String> {
        if let Some(name) = accounts.oversized() {
            return Err(format!("the user or role {:.60} is too large", name.escape_debug().to_string()));
        }
        let is_possible = self.is_upgraded || (accounts.users.is_empty() && accounts.roles.is_empty());
        if is_possible { Ok(()) } else { Err(refused(failure::needs_upgrade())) }
    }

    pub(super) async fn begin(&self, origin: Origin) -> Result<(), Status> {
        let begin = Command::Transfer(Transfer::Begin(origin));
        self.store.call::<()>(if self.is_upgraded { begin } else { Command::BeginImport }).await.map(drop)
    }

    pub(super) async fn add_leases(&mut self, leases: impl IntoIterator<Item = Terms>) -> Result<(), String> {
        let (margin_ms, mut new) = (self.store.margin_ms(), Vec::new());
        for terms in leases.into_iter().filter(|it| it.id != 0).map(|it| Terms { margin_ms, ..it }) {
            self.leases.entry(terms.id).or_insert_with(|| {
                new.push(terms);
                terms
            });
        }
        if self.is_upgraded {
            self.transfer(batches(new).into_iter().map(Transfer::Leases)).await
        } else {
            Ok(())
        }
    }

    /// A key whose lease has ended at the source gets the shortest one, so it soon goes here too.
    pub(super) async fn add_keys(&mut self, entries: Vec<Entry>, after: &Position) -> Result<(), String> {
        self.add_leases(entries.iter().map(|it| Terms { id: it.lease, ttl_s: 0, margin_ms: 0 })).await?;
        let batches = batches(entries).into_iter();
        if !self.is_upgraded {
            return self.send(batches.map(Command::Import)).await;
        }
        self.transfer(batches.map(Transfer::Keys)).await?;
        self.transfer([Transfer::Mark(after.clone())]).await
    }

    pub(super) async fn add_accounts(
        &self,
        Accounts { status, users, roles }: Accounts,
    ) -> Result<(), String> {
        let users = batches(users).into_iter().map(|users| Accounts { status, users, roles: Vec::new() });
        let roles = batches(roles).into_iter().map(|roles| Accounts { status, users: Vec::new(), roles });
        self.send(users.chain(roles).map(|accounts| Command::Auth(Auth::Load(accounts)))).await
    }

    /// Returns the number of leases.
    pub(super) async fn end(self, Origin { revision, .. }: Origin) -> Result<u64, String> {
        if let Some(Progress { leases, .. }) = self.progress().await? {
            return self.transfer([Transfer::End]).await.map(|()| leases);
        }
        self.send([Command::EndImport { revision, leases: self.leases.values().copied().collect() }]).await?;
        Ok(self.leases.len() as u64)
    }

    async fn transfer(&self, steps: impl IntoIterator<Item = Transfer>) -> Result<(), String> {
        self.send(steps.into_iter().map(Command::Transfer)).await
    }

    async fn send(&self, commands: impl IntoIterator<Item = Command>) -> Result<(), String> {
        let calls = stream::iter(commands).map(|command| self.store.call::<()>(command));
        calls.buffer_unordered(CALLS_MAX).map_ok(drop).try_collect().await.map_err(refused)
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub(super) fn refused(status: Status) -> String {
    if status.message() == failure::refused(Refusal::NoSpace).message() {
        return "the keys exceed the quota of the store; raise `state_bytes_max` with `smrcloud apply`"
            .into();
    }
    format!("the service does not take the keys: {}", status.message())
}
