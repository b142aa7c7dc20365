//! The store as the target of an import.

use std::collections::BTreeSet;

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
    /// Those that this run has seen.
    leases: BTreeSet<i64>,
}

impl Target<'_> {
    pub(super) fn new(store: &Store) -> Target<'_> {
        Target { store, leases: BTreeSet::new() }
    }

    pub(super) async fn progress(&self) -> Result<Option<Progress>, String> {
        Ok(self.store.call(Command::Transfer(Transfer::Progress)).await.map_err(refused)?.0)
    }

    pub(super) fn check(accounts: &Accounts) -> Result<(), String> {
        accounts.oversized().map_or(Ok(()), |name| {
            Err(format!("the user or role {:.60} is too large", name.escape_debug().to_string()))
        })
    }

    pub(super) async fn begin(&self, origin: Origin) -> Result<(), Status> {
        self.store.call::<()>(Command::Transfer(Transfer::Begin(origin))).await.map(drop)
    }

    pub(super) async fn add_leases(&mut self, leases: impl IntoIterator<Item = Terms>) -> Result<(), String> {
        let margin_ms = self.store.margin_ms();
        let new = leases.into_iter().filter(|it| it.id != 0 && self.leases.insert(it.id));
        let new = Vec::from_iter(new.map(|it| Terms { margin_ms, ..it }));
        self.transfer(batches(new).into_iter().map(Transfer::Leases)).await
    }

    /// A key whose lease has ended at the source gets the shortest one, so it soon goes here too.
    pub(super) async fn add_keys(&mut self, entries: Vec<Entry>, after: &Position) -> Result<(), String> {
        self.add_leases(entries.iter().map(|it| Terms { id: it.lease, ttl_s: 0, margin_ms: 0 })).await?;
        self.transfer(batches(entries).into_iter().map(Transfer::Keys)).await?;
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
    pub(super) async fn end(self) -> Result<u64, String> {
        let progress = self.progress().await?.ok_or("the service has lost the import; start it again")?;
        self.transfer([Transfer::End]).await.map(|()| progress.leases)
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
